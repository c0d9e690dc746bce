//! Gets the tokens of a virtual machine's managed identity if the process has the variable
//! `MSI_ENDPOINT`.
//!
//! With this variable, the SDK assumes that it runs in Cloud Shell, which it does not support. It
//! reads the variable from the process itself, so this module replaces the SDK's credential.

use std::{
    env,
    sync::{Arc, Once},
};

use async_trait::async_trait;
use azure_core::{
    Error, Result,
    credentials::{AccessToken, TokenCredential, TokenRequestOptions},
    error::ErrorKind,
    http::{HttpClient, Method, Request, Url},
};

use super::{ManagedIdentity, arc::parse_token, transport::METADATA_HOST};

/// Gets access tokens from the instance metadata service. The caller caches them.
#[derive(Debug)]
pub(super) struct MetadataCredential {
    identity: ManagedIdentity,
    /// Client that returns a response with an error status as an error.
    client: Arc<dyn HttpClient>,
}

impl MetadataCredential {
    /// Reports whether the SDK would reject the variables of this process.
    pub(super) fn is_needed() -> bool {
        env::var("MSI_ENDPOINT").is_ok() && env::var("IDENTITY_ENDPOINT").is_err()
    }

    /// Logs once that `MSI_ENDPOINT` is ignored. `new` cannot log this, because logging is off
    /// during a login.
    pub(super) fn warn_if_needed() {
        static WARNING: Once = Once::new();
        if !Self::is_needed() {
            return;
        }

        WARNING.call_once(|| {
            tracing::warn!(
                "the variable MSI_ENDPOINT has no effect, so the login to Azure uses the managed \
                 identity of the virtual machine; remove the variable, or set IDENTITY_ENDPOINT"
            );
        });
    }

    pub(super) fn new(identity: ManagedIdentity, client: Arc<dyn HttpClient>) -> Self {
        Self { identity, client }
    }
}

#[async_trait]
impl TokenCredential for MetadataCredential {
    async fn get_token(
        &self,
        scopes: &[&str],
        _: Option<TokenRequestOptions<'_>>,
    ) -> Result<AccessToken> {
        let resource = scopes.first().copied().unwrap_or_default().trim_end_matches("/.default");
        let mut query = vec![("api-version", "2019-08-01"), ("resource", resource)];
        match &self.identity {
            ManagedIdentity::SystemAssigned => {}
            ManagedIdentity::ClientId(id) => query.push(("client_id", id.as_str())),
            ManagedIdentity::ResourceId(id) => query.push(("msi_res_id", id.as_str())),
        }

        let url = format!("http://{METADATA_HOST}/metadata/identity/oauth2/token");
        let mut request = Request::new(Url::parse_with_params(&url, query)?, Method::Get);
        request.insert_header("metadata", "true");

        let failed =
            |error: Error| Error::with_error(ErrorKind::Credential, error, "managed identity");
        let response = self.client.execute_request(&request).await.map_err(failed)?;
        let response = response.try_into_raw_response().await?;

        parse_token(response.body()).ok_or_else(|| {
            Error::with_message(ErrorKind::Credential, "the response has no access token")
        })
    }
}
