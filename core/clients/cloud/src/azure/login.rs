//! Gets the access tokens of an Azure identity.

use std::{
    error::Error as StdError,
    iter::successors,
    sync::Arc,
    time::{Duration, SystemTime},
};

use azure_core::{
    error::ErrorKind as SdkErrorKind,
    http::{HttpClient, Url},
};
use bytes::Bytes;
use plugin_api::{Result, Secret};
use tokio::time::timeout;
use tracing::{instrument::WithSubscriber, subscriber::NoSubscriber};

use super::{
    Identity, IdentityClient,
    transport::{IDENTITY_HOST, METADATA_HOST, variable_url},
};
use crate::{Http, Variables, endpoint, failed, reason};

/// Time after which a metadata service that does not answer counts as absent.
const METADATA_TIME_MAX: Duration = Duration::from_secs(10);

/// The settings for getting access tokens.
pub struct Login {
    identity: Identity,
    /// URL of Microsoft Entra.
    authority: String,
    scope: String,
    /// URL that replaces the address of the managed-identity endpoint.
    identity_url: Option<Url>,
    /// Whether `identity_url` also replaces the path.
    replaces_path: bool,
}

/// An access token.
#[derive(Clone)]
pub struct AccessToken {
    /// The token.
    pub secret: Secret<String>,
    /// End of its validity.
    pub expires: SystemTime,
}

impl Login {
    /// Creates the settings. `authority` is the URL of Microsoft Entra, which the variable
    /// `AZURE_AUTHORITY_HOST` replaces. `audience` is the resource that takes the tokens.
    pub fn new(
        identity: Identity,
        variables: &Variables,
        authority: &str,
        audience: &str,
    ) -> Result<Self> {
        let authority = variables.get("AZURE_AUTHORITY_HOST").map_or(authority, String::as_str);
        let host =
            variables.get(IDENTITY_HOST).filter(|_| matches!(identity, Identity::Managed(_)));
        Ok(Self {
            identity,
            identity_url: host.map(|host| variable_url(IDENTITY_HOST, host)).transpose()?,
            replaces_path: false,
            authority: endpoint(authority, "AZURE_AUTHORITY_HOST", &["https"])?,
            scope: format!("{audience}/.default"),
        })
    }

    /// Asks this URL instead of the metadata service for the tokens of a managed identity. It is the
    /// value of the variable `IDENTITY_ENDPOINT`.
    pub fn with_identity_endpoint(self, url: &str) -> Result<Self> {
        let identity_url = Some(variable_url("IDENTITY_ENDPOINT", url)?);
        Ok(Self { identity_url, replaces_path: true, ..self })
    }

    /// Returns the URL of Microsoft Entra.
    pub fn authority(&self) -> &str {
        &self.authority
    }

    /// Gets a new access token. An error advises the user to check `secret_settings`, the names of
    /// the settings for a client secret.
    pub async fn token(&self, http: &Http, secret_settings: &str) -> Result<AccessToken> {
        let client: Arc<dyn HttpClient> = Arc::new(IdentityClient {
            client: Arc::new(http.clone()),
            endpoint: self.identity_url.clone(),
            replaces_path: self.replaces_path,
        });

        let token = async {
            let credential = self.identity.credential(&self.authority, &client, &client)?;
            credential.get_token(&[&self.scope], None).await
        };
        // The SDK would write its requests to the log.
        let token = token.with_subscriber(NoSubscriber::new()).await.map_err(|error| {
            let cause = cause(&error);
            let remedy = self.remedy(secret_settings);
            failed(format!("cannot get an access token ({cause}); {remedy}"))
        })?;

        let secret = Secret::new(token.token.secret().to_owned());
        Ok(AccessToken { secret, expires: token.expires_on.into() })
    }

    /// Returns the advice for a failed login.
    fn remedy(&self, secret_settings: &str) -> String {
        match self.identity {
            Identity::Secret(..) => format!("check {secret_settings}"),
            Identity::Certificate(..) => "check the certificate of the application".to_owned(),
            Identity::Workload(..) => "check the workload identity of the pod".to_owned(),
            Identity::Arc(_) => "check the agent of Azure Arc".to_owned(),
            Identity::Managed(_) => {
                format!("give the machine a managed identity, or set {secret_settings}")
            }
        }
    }

    /// Returns the object `compute` from the metadata of the virtual machine. Returns `None` if the
    /// identity is not a managed one, or if the process runs elsewhere.
    pub async fn machine(&self, http: &Http) -> Option<serde_json::Value> {
        let Identity::Managed(_) = &self.identity else { return None };

        let origin = self.identity_url.as_ref().map(|url| url.origin().ascii_serialization());
        let origin = origin.unwrap_or_else(|| format!("http://{METADATA_HOST}"));
        let url = format!("{origin}/metadata/instance/compute?api-version=2021-02-01");

        let request = http::Request::get(url).header("metadata", "true").body(Bytes::new()).ok()?;
        let response = timeout(METADATA_TIME_MAX, http.send(request)).await.ok()?.ok()?;
        serde_json::from_slice(response.body()).ok().filter(|_| response.status().is_success())
    }
}

/// Describes the innermost cause of an error of the SDK.
fn cause(error: &azure_core::Error) -> String {
    let cause = successors(Some(error as &dyn StdError), |&error| error.source()).last();
    let cause = cause.unwrap_or(error);
    match cause.downcast_ref().map(azure_core::Error::kind) {
        Some(SdkErrorKind::HttpResponse { status, .. }) => {
            reason(&format!("status {}: {cause}", u16::from(*status)))
        }
        _ => reason(&cause.to_string()),
    }
}
