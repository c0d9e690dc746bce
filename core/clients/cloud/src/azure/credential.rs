//! Creates the credential with which the Azure SDK gets the access tokens of an identity.

use std::sync::Arc;

use azure_core::{
    cloud::CustomConfiguration,
    credentials::TokenCredential,
    http::{ClientOptions, HttpClient, RetryOptions, Transport},
};
use azure_identity::{
    ClientAssertionCredential, ClientAssertionCredentialOptions, ClientSecretCredential,
    ClientSecretCredentialOptions, ManagedIdentityCredential, ManagedIdentityCredentialOptions,
    UserAssignedId, WorkloadIdentityCredential, WorkloadIdentityCredentialOptions,
};

use super::{
    Identity, ManagedIdentity, arc::ArcCredential, certificate::CertificateAssertion,
    metadata::MetadataCredential,
};

impl Identity {
    /// Creates the SDK's credential for this identity. Reads its files, but requests no token yet.
    /// `entra` is the client for Microsoft Entra at `authority`. `machine` is the
    /// [`IdentityClient`](super::IdentityClient) for the endpoint of managed identities.
    pub fn credential(
        &self,
        authority: &str,
        entra: &Arc<dyn HttpClient>,
        machine: &Arc<dyn HttpClient>,
    ) -> azure_core::Result<Arc<dyn TokenCredential>> {
        let client_options = self::client_options(authority, entra);

        let credential: Arc<dyn TokenCredential> = match self {
            Self::Secret(application, secret) => ClientSecretCredential::new(
                &application.tenant_id,
                application.client_id.clone(),
                secret.get().expose().clone().into(),
                Some(ClientSecretCredentialOptions { client_options }),
            )?,
            Self::Certificate(application, source) => ClientAssertionCredential::new(
                application.tenant_id.clone(),
                application.client_id.clone(),
                CertificateAssertion::load(source, application, authority)?,
                Some(ClientAssertionCredentialOptions { client_options }),
            )?,
            Self::Workload(application, token_file) => {
                WorkloadIdentityCredential::new(Some(WorkloadIdentityCredentialOptions {
                    credential_options: ClientAssertionCredentialOptions { client_options },
                    client_id: Some(application.client_id.clone()),
                    tenant_id: Some(application.tenant_id.clone()),
                    token_file_path: Some(token_file.clone()),
                }))?
            }
            Self::Arc(agent) => Arc::new(ArcCredential::new(agent, machine.clone())?),
            Self::Managed(identity) if MetadataCredential::is_needed() => {
                Arc::new(MetadataCredential::new(identity.clone(), machine.clone()))
            }
            Self::Managed(identity) => {
                ManagedIdentityCredential::new(Some(ManagedIdentityCredentialOptions {
                    user_assigned_id: user_assigned_id(identity),
                    client_options: self::client_options(authority, machine),
                }))?
            }
        };
        Ok(credential)
    }
}

fn user_assigned_id(identity: &ManagedIdentity) -> Option<UserAssignedId> {
    match identity {
        ManagedIdentity::SystemAssigned => None,
        ManagedIdentity::ClientId(id) => Some(UserAssignedId::ClientId(id.clone())),
        ManagedIdentity::ResourceId(id) => Some(UserAssignedId::ResourceId(id.clone())),
    }
}

/// Returns the options of a client of the Azure SDK. The caller repeats failed calls.
pub fn client_options(authority: &str, client: &Arc<dyn HttpClient>) -> ClientOptions {
    let mut cloud = CustomConfiguration::default();
    cloud.authority_host = authority.to_owned();
    ClientOptions {
        retry: RetryOptions::none(),
        transport: Some(Transport::new(client.clone())),
        cloud: Some(Arc::new(cloud.into())),
        ..ClientOptions::default()
    }
}
