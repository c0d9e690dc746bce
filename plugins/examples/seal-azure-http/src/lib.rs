//! `seal "azure-http"`: a seal for Azure Key Vault that runs in a sandbox, without the SDK of the
//! cloud.
//!
//! It sends its requests to the name of a grant "azure-key-vault". The server authorizes them and
//! forwards them to the key, so the seal has no credentials. With `vault_url`, it instead gets its
//! own access tokens (`own_login.rs`). Its blobs are those of the seal `azurekeyvault`, so either of
//! them unwraps the secrets of the other.
//!
//! The provider `AzureHttp` reads the settings and opens an `AzureSeal`, which wraps and unwraps
//! secrets. Start with `AzureSeal::request`.

#![cfg(target_family = "wasm")]

#[path = "../../seal-rust-http/src/http.rs"]
mod http;
mod own_login;

use std::{
    sync::Arc,
    time::{SystemTime, UNIX_EPOCH},
};

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use plugin_api::{
    Blob, Declaration, Error, ErrorKind, Op, Opened, Provider, Result, Seal, SealStatus, Secret,
    Setting, Settings, WrapMode, async_trait, settings::optional,
};
use serde_json::{Value, json};

use crate::{http::Method, own_login::OwnLogin};

const DEFAULT_GRANT: &str = "key";
/// Length of the longest secret that RSA-OAEP-256 encrypts with a key of 2048 bits, in bytes.
const SECRET_BYTES_MAX: usize = 190;

const SETTINGS: &[Setting] = &[
    optional("grant", "The name of the plugin's azure-key-vault grant.").or(DEFAULT_GRANT),
    optional("vault_url", "The URL of the vault, to use an http grant instead."),
    optional("key_name", "With vault_url, the name of the key."),
    optional("identity_url", "With vault_url, a proxy for the managed-identity endpoint."),
];
const DECLARATION: Declaration =
    Declaration::new("A key in Azure Key Vault unseals the server.", SETTINGS)
        .with_wrap_mode(WrapMode::Envelope)
        .rejecting_unknown_settings()
        .with_retry_of_rejected_credentials(true);

struct AzureHttp;

/// An open seal, with its way to the key.
enum AzureSeal {
    /// The server accepts the requests for the granted key at this URL.
    Granted(String),
    OwnLogin(OwnLogin),
}

plugin_api::export! {
    provider = AzureHttp,
    manifest = {
        name: "azure-http",
        kinds: [seal],
        license: "Apache-2.0",
        description: "Wraps with a key in Azure Key Vault.",
    },
    declaration = DECLARATION,
    shareable = true
}

#[async_trait]
impl Provider for AzureHttp {
    fn name(&self) -> &str {
        "azure-http"
    }

    fn declaration(&self) -> Declaration {
        DECLARATION
    }

    async fn open(&self, mut settings: Settings) -> Result<Opened> {
        let seal = match settings.take("vault_url") {
            Some(vault_url) => AzureSeal::OwnLogin(OwnLogin::new(&vault_url, &mut settings)?),
            None => {
                let grant = settings.take_filled("grant");
                AzureSeal::Granted(format!("https://{}", grant.as_deref().unwrap_or(DEFAULT_GRANT)))
            }
        };
        settings.finish()?;

        Ok(Opened { seal: Some(Arc::new(seal)), ..Opened::default() })
    }
}

/// A value that Azure Key Vault has wrapped or unwrapped.
struct Converted {
    value: Secret<Vec<u8>>,
    key_version: String,
}

impl AzureSeal {
    /// Sends a request to a path below the URL of the key. Returns the JSON of the response.
    fn request(&self, op: Op, method: Method, path: &str, body: &str) -> Result<Value> {
        match self {
            Self::Granted(url) => send(op, method, &format!("{url}{path}"), &[], body),
            Self::OwnLogin(login) => login.request(op, method, path, body),
        }
    }

    /// Wraps or unwraps a value with Azure Key Vault.
    fn convert(&self, op: Op, path: &str, value: &[u8]) -> Result<Converted> {
        let body = json!({ "alg": "RSA-OAEP-256", "value": URL_SAFE_NO_PAD.encode(value) });
        let response = self.request(op, Method::Post, path, &body.to_string())?;

        let value = URL_SAFE_NO_PAD.decode(text(&response["value"])?).map_err(|_| unreadable())?;
        Ok(Converted { value: Secret::new(value), key_version: version(&response["kid"])? })
    }
}

#[async_trait]
impl Seal for AzureSeal {
    async fn status(&self, op: Op) -> Result<SealStatus> {
        let key = self.request(op, Method::Get, "", "")?;
        let problem = problem(&key["attributes"]);

        Ok(SealStatus {
            healthy: problem.is_none(),
            key_id: version(&key["key"]["kid"])?,
            detail: problem.unwrap_or_default().to_owned(),
        })
    }

    async fn wrap(&self, op: Op, plaintext: &Secret<Vec<u8>>, _: &[u8]) -> Result<Blob> {
        if plaintext.expose().is_empty() {
            let message = "Azure Key Vault cannot encrypt empty data";
            return Err(Error::new(ErrorKind::InvalidArgument, message));
        }
        if plaintext.expose().len() > SECRET_BYTES_MAX {
            let message = format!("a secret may have at most {SECRET_BYTES_MAX} bytes");
            return Err(Error::new(ErrorKind::TooLarge, message));
        }

        let Converted { value, key_version } = self.convert(op, "/wrapkey", plaintext.expose())?;
        Ok(Blob { ciphertext: value.expose().clone(), key_id: key_version, ..Blob::default() })
    }

    async fn unwrap(&self, op: Op, blob: &Blob, _: &[u8]) -> Result<Secret<Vec<u8>>> {
        // The key ID becomes a part of the URL.
        if !blob.key_id.bytes().all(|byte| byte.is_ascii_alphanumeric()) {
            return Err(Error::new(ErrorKind::Corrupt, "the wrapped secret is malformed"));
        }
        let path = match blob.key_id.as_str() {
            "" => "/unwrapkey".to_owned(),
            version => format!("/{version}/unwrapkey"),
        };

        // Old versions of Vault stored the ciphertext as base64url text.
        let text = std::str::from_utf8(&blob.ciphertext).ok();
        let decoded = text.and_then(|text| URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).ok());
        let ciphertext = decoded.as_ref().unwrap_or(&blob.ciphertext);

        self.convert(op, &path, ciphertext).map(|unwrapped| unwrapped.value)
    }
}

/// Sends a request with a JSON body. Returns the JSON of the response.
fn send(op: Op, method: Method, url: &str, headers: &[(&str, &str)], body: &str) -> Result<Value> {
    let headers = [headers, &[("content-type", "application/json")]].concat();
    let http::Response { status, body } =
        http::request(op, method, url, &headers, body.as_bytes())?;

    let response: Value = serde_json::from_slice(&body).unwrap_or_default();
    let is_from_azure =
        response["error"]["code"].is_string() || response["error_description"].is_string();
    let kind = match status {
        200 => return Ok(response),
        // The response of a proxy says nothing about the key.
        _ if !is_from_azure => ErrorKind::Unavailable,
        400 => ErrorKind::Corrupt,
        401 => ErrorKind::Unauthenticated,
        403 | 404 => ErrorKind::PermissionDenied,
        429 => ErrorKind::RateLimited,
        _ => ErrorKind::Unavailable,
    };

    // With a granted key, the server keeps the message of Azure, and appends it to this error.
    let error = &response["error"];
    let reason = error["message"].as_str().or(error["code"].as_str()).unwrap_or_default();
    let message = format!("Azure answered with status {status} {reason}");
    // `maybe_applied` tells a sealed server to wait before its next attempt.
    Err(Error::new(kind, message.trim_end()).maybe_applied())
}

/// Returns why a key cannot be used, or `None` if it is usable.
fn problem(attributes: &Value) -> Option<&'static str> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();

    if attributes["enabled"] == false {
        Some("the key is disabled; enable it")
    } else if attributes["exp"].as_u64().is_some_and(|time| time <= now) {
        Some("the key has expired; rotate it, or set a later expiration date")
    } else if attributes["nbf"].as_u64().is_some_and(|time| time > now) {
        Some("the key is not active yet; set an earlier activation date")
    } else {
        None
    }
}

fn text(value: &Value) -> Result<&str> {
    value.as_str().ok_or_else(unreadable)
}

/// Returns the key version at the end of an Azure key's URL.
fn version(kid: &Value) -> Result<String> {
    Ok(text(kid)?.rsplit('/').next().unwrap_or_default().to_owned())
}

/// Returns the error for a success that Azure would not send, such as a page of a proxy.
fn unreadable() -> Error {
    Error::new(ErrorKind::Unavailable, "the response is not from Azure").maybe_applied()
}
