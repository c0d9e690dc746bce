//! Calls Key Vault through a grant "http", with access tokens from a proxy for the managed identity.

use plugin_api::{Error, Op, Result, Secret, Settings};
use serde_json::Value;

use crate::{http::Method, send, text};

/// Address at which Azure gives access tokens to the machines that it runs.
const IDENTITY_URL: &str = "http://169.254.169.254";
const TOKEN_PATH: &str = "metadata/identity/oauth2/token?api-version=2018-02-01\
                          &resource=https%3A%2F%2Fvault.azure.net";
const API_VERSION: &str = "api-version=7.4";

/// The addresses of a seal that gets its own access tokens.
pub(crate) struct OwnLogin {
    key_url: String,
    identity_url: String,
}

impl OwnLogin {
    /// Removes the settings that belong to `vault_url`.
    pub(crate) fn new(vault_url: &str, settings: &mut Settings) -> Result<Self> {
        if !vault_url.starts_with("https://") && !vault_url.starts_with("http://") {
            return Err(Error::config("the setting \"vault_url\" must begin with https://"));
        }

        let key_name = settings.require("key_name")?;
        Ok(Self {
            key_url: format!("{}/keys/{key_name}", vault_url.trim_end_matches('/')),
            identity_url: settings.take("identity_url").unwrap_or_else(|| IDENTITY_URL.to_owned()),
        })
    }

    /// Sends a request to a path below the URL of the key. A seal makes few requests, so each one
    /// gets a new access token.
    pub(crate) fn request(&self, op: Op, method: Method, path: &str, body: &str) -> Result<Value> {
        let url = format!("{}/{TOKEN_PATH}", self.identity_url);
        let token = send(op, Method::Get, &url, &[("metadata", "true")], "")?;
        let token = Secret::new(format!("Bearer {}", text(&token["access_token"])?));

        let url = format!("{}{path}?{API_VERSION}", self.key_url);
        send(op, method, &url, &[("authorization", token.expose())], body)
    }
}
