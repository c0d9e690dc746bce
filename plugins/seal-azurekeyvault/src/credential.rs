//! Creates the clients of the Azure SDK.

use std::sync::Arc;

use async_trait::async_trait;
use azure_core::{
    credentials::{AccessToken, TokenCredential, TokenRequestOptions},
    error::ErrorKind as SdkErrorKind,
};
use azure_security_keyvault_keys::{KeyClient, KeyClientOptions};
use plugin_api::{Error, Result};
use reqwest::{
    Url,
    header::{HeaderMap, WWW_AUTHENTICATE},
};

use crate::{config::Config, http::HttpClients};

/// A credential that returns no empty token. The SDK reads one from any JSON with status 200, such
/// as a proxy's. Key Vault would reject that token, which looks like wrong credentials.
#[derive(Debug)]
struct CheckedCredential(Arc<dyn TokenCredential>);

#[async_trait]
impl TokenCredential for CheckedCredential {
    async fn get_token(
        &self,
        scopes: &[&str],
        options: Option<TokenRequestOptions<'_>>,
    ) -> azure_core::Result<AccessToken> {
        let token = self.0.get_token(scopes, options).await?;
        if token.token.secret().is_empty() {
            let message = "the response to the login is not from Azure; check the proxy";
            return Err(azure_core::Error::with_message(SdkErrorKind::DataConversion, message));
        }
        Ok(token)
    }
}

/// Creates an Azure Key Vault client with a new credential, which has no access token yet. Reads
/// the files of the credential.
pub(crate) fn connect(config: &Config, http: &HttpClients) -> Result<KeyClient> {
    let credential = credential(config, http).map_err(unusable)?;

    let client_options = cloud::azure::client_options(&config.authority, &http.azure);
    let default = KeyClientOptions::default();
    let options = KeyClientOptions {
        api_version: config.api_version.clone().unwrap_or(default.api_version),
        client_options,
        verify_challenge_resource: Some(config.checks_audience),
    };
    KeyClient::new(&config.vault_url, credential, Some(options)).map_err(unusable)
}

/// Returns the error for a credential that cannot be created or sent.
pub(crate) fn unusable(error: impl std::fmt::Display) -> Error {
    Error::config(format!("the credential for Azure cannot be used: {error}"))
}

/// Creates the credential of the configured identity, and reads its files.
pub(crate) fn credential(
    config: &Config,
    http: &HttpClients,
) -> azure_core::Result<Arc<dyn TokenCredential>> {
    let credential = config.identity.credential(&config.authority, &http.azure, &http.identity)?;
    Ok(Arc::new(CheckedCredential(credential)))
}

/// Returns the OAuth scope that the vault at `url` asks for in the header `WWW-Authenticate` of a
/// 401 response.
///
/// With `checks_audience`, returns `None` unless the scope's host is a parent domain of the vault.
/// So a wrong URL gets no access token for another service.
pub(crate) fn scope(config: &Config, url: &str, headers: &HeaderMap) -> Option<String> {
    let challenge = headers.get(WWW_AUTHENTICATE)?.to_str().ok()?;
    let parameter = |name: &str| challenge.split_once(name)?.1.split('"').next();
    let resource = || Some(format!("{}/.default", parameter("resource=\"")?));
    let scope = parameter("scope=\"").map(str::to_owned).or_else(resource)?;

    let host = |url: &str| Some(Url::parse(url).ok()?.host_str()?.to_owned());
    let is_allowed =
        !config.checks_audience || host(url)?.ends_with(&format!(".{}", host(&scope)?));
    is_allowed.then_some(scope)
}
