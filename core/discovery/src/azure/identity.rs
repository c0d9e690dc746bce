//! Chooses an Azure identity, and gets its access tokens.

use std::{error::Error as StdError, iter::successors, path::PathBuf, sync::Arc};

use azure_core::{
    cloud::CustomConfiguration,
    credentials::TokenCredential,
    http::{ClientOptions, RetryOptions, Transport, Url},
};
use azure_identity::{
    ClientAssertionCredentialOptions, ClientSecretCredential, ClientSecretCredentialOptions,
    ManagedIdentityCredential, ManagedIdentityCredentialOptions, UserAssignedId,
    WorkloadIdentityCredential, WorkloadIdentityCredentialOptions,
};
use plugin_api::{Result, Secret};

use super::transport::TokenClient;
use crate::{
    cloud::{self, Http, reason},
    keys::Keys,
    provider::{Variables, failed, invalid},
};

/// Variable with a URL that replaces the address of the managed-identity endpoint.
const IDENTITY_HOST: &str = "AZURE_POD_IDENTITY_AUTHORITY_HOST";

/// The settings for getting access tokens.
pub(super) struct Login {
    identity: Identity,
    /// URL of Microsoft Entra.
    authority: String,
    scope: String,
}

enum Identity {
    Secret { tenant: String, client: String, secret: Secret<String> },
    Workload { tenant: String, client: String, token_file: PathBuf },
    Managed { client: Option<String>, endpoint: Option<Url> },
}

impl Login {
    pub(super) fn new(
        keys: &mut Keys,
        variables: &Variables,
        authority: &str,
        audience: &str,
    ) -> Result<Self> {
        let authority = variables.get("AZURE_AUTHORITY_HOST").map_or(authority, String::as_str);
        Ok(Self {
            identity: Identity::choose(keys, variables)?,
            authority: cloud::endpoint(authority, "AZURE_AUTHORITY_HOST", &["https"])?,
            scope: format!("{audience}/.default"),
        })
    }

    pub(super) async fn token(&self, http: &Http) -> Result<Secret<String>> {
        let token = async { self.credential(http)?.get_token(&[&self.scope], None).await };
        let token = token.await.map_err(|error| {
            let cause = successors(Some(&error as &dyn StdError), |&error| error.source()).last();
            let cause = reason(&cause.unwrap_or(&error).to_string());
            let remedy = match self.identity {
                Identity::Secret { .. } => "check tenant_id, client_id and secret_access_key",
                Identity::Workload { .. } => "check the workload identity of the pod",
                Identity::Managed { .. } => {
                    "give the machine a managed identity, or add the keys tenant_id, client_id and \
                     secret_access_key"
                }
            };
            failed(format!("cannot get an access token ({cause}); {remedy}"))
        })?;
        Ok(Secret::new(token.token.secret().to_owned()))
    }

    fn credential(&self, http: &Http) -> azure_core::Result<Arc<dyn TokenCredential>> {
        let credential: Arc<dyn TokenCredential> = match &self.identity {
            Identity::Secret { tenant, client, secret } => ClientSecretCredential::new(
                tenant,
                client.clone(),
                secret.expose().clone().into(),
                Some(ClientSecretCredentialOptions { client_options: self.options(http, None) }),
            )?,
            Identity::Workload { tenant, client, token_file } => {
                let client_options = self.options(http, None);
                WorkloadIdentityCredential::new(Some(WorkloadIdentityCredentialOptions {
                    credential_options: ClientAssertionCredentialOptions { client_options },
                    client_id: Some(client.clone()),
                    tenant_id: Some(tenant.clone()),
                    token_file_path: Some(token_file.clone()),
                }))?
            }
            Identity::Managed { client, endpoint } => {
                ManagedIdentityCredential::new(Some(ManagedIdentityCredentialOptions {
                    user_assigned_id: client.clone().map(UserAssignedId::ClientId),
                    client_options: self.options(http, endpoint.clone()),
                }))?
            }
        };
        Ok(credential)
    }

    fn options(&self, http: &Http, endpoint: Option<Url>) -> ClientOptions {
        let mut cloud = CustomConfiguration::default();
        cloud.authority_host.clone_from(&self.authority);
        ClientOptions {
            // The node repeats a failed search.
            retry: RetryOptions::none(),
            transport: Some(Transport::new(Arc::new(TokenClient { http: http.clone(), endpoint }))),
            cloud: Some(Arc::new(cloud.into())),
            ..ClientOptions::default()
        }
    }
}

impl Identity {
    /// Chooses the identity in the same order as Vault: the keys or the variables `ARM_…`, then the
    /// variables `AZURE_…`, then the managed identity.
    fn choose(keys: &mut Keys, variables: &Variables) -> Result<Self> {
        let variable = |name: &str| variables.get(name).cloned();
        let tenant = keys.take("tenant_id").or(variable("ARM_TENANT_ID"));
        let client = keys.take("client_id").or(variable("ARM_CLIENT_ID"));
        if let Some(secret) = keys.take("secret_access_key").or(variable("ARM_CLIENT_SECRET")) {
            let missing = || invalid("a client secret needs the keys tenant_id and client_id");
            let (tenant, client) = tenant.zip(client).ok_or_else(missing)?;
            return Ok(Self::Secret { tenant, client, secret: secret.into() });
        }
        let client = variable("AZURE_CLIENT_ID");
        if let Some((tenant, client)) = variable("AZURE_TENANT_ID").zip(client.clone()) {
            if let Some(secret) = variable("AZURE_CLIENT_SECRET") {
                return Ok(Self::Secret { tenant, client, secret: secret.into() });
            }
            if let Some(file) = variable("AZURE_FEDERATED_TOKEN_FILE") {
                return Ok(Self::Workload { tenant, client, token_file: file.into() });
            }
            if variable("AZURE_CLIENT_CERTIFICATE_PATH").is_some() {
                return Err(invalid(
                    "provider=azure cannot log in with the certificate in \
                     AZURE_CLIENT_CERTIFICATE_PATH; add the keys tenant_id, client_id and \
                     secret_access_key",
                ));
            }
        }
        let endpoint = variable(IDENTITY_HOST).map(|url| Url::parse(&url)).transpose();
        let endpoint = endpoint.map_err(|_| invalid(format!("{IDENTITY_HOST} is not a URL")))?;
        Ok(Self::Managed { client, endpoint })
    }
}
