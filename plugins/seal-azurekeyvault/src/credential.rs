//! Creates the clients of the Azure SDK.

use std::sync::Arc;

use azure_core::credentials::TokenCredential;
use azure_security_keyvault_keys::{KeyClient, KeyClientOptions};
use plugin_api::{Error, Result};

use crate::{config::Config, http::HttpClients};

/// Creates an Azure Key Vault client with a new credential, which has no access token yet. Reads
/// the files of the credential.
pub(crate) fn connect(config: &Config, http: &HttpClients) -> Result<KeyClient> {
    let client = credential(config, http).and_then(|credential| {
        let client_options = cloud::azure::client_options(&config.authority, &http.azure);
        let default = KeyClientOptions::default();
        let options = KeyClientOptions {
            api_version: config.api_version.clone().unwrap_or(default.api_version),
            client_options,
            verify_challenge_resource: Some(config.checks_audience),
        };
        KeyClient::new(&config.vault_url, credential, Some(options))
    });
    client.map_err(|error| {
        let message = format!("the credential for Azure cannot be used: {error}");
        Error::config(message)
    })
}

/// Creates the credential of the configured identity, and reads its files.
pub(crate) fn credential(
    config: &Config,
    http: &HttpClients,
) -> azure_core::Result<Arc<dyn TokenCredential>> {
    config.identity.credential(&config.authority, &http.azure, &http.identity)
}
