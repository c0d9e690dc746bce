//! An example of a seal that encrypts secrets with a key of a KMS, over HTTP.
//!
//! The KMS has the API of the transit engine of Vault and OpenBao. `kms.py` is a small one for
//! development. For another service, change `KmsSeal::call` and its callers. The trait
//! `plugin_api::Seal` documents what each method must do.

mod http;

use std::sync::Arc;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use plugin_api::{
    Blob, Declaration, Error, ErrorKind, Op, Opened, Provider, Result, Seal, SealStatus, Secret,
    Setting, Settings, async_trait,
    settings::{invalid, required},
};
use serde_json::{Value, json};

use crate::http::{Client, Method};

/// Maximum length of a secret that the seal wraps, in bytes.
const SECRET_BYTES_MAX: usize = 64 << 10;

const SETTINGS: &[Setting] = &[
    required("address", "The URL of the KMS."),
    required("token", "The token for the KMS.").secret().resolved(),
    required("key_name", "The name of the key."),
];
const DECLARATION: Declaration = Declaration::new("A seal for Strongroom.", SETTINGS);

/// The seal provider that the server opens.
pub struct Plugin;

plugin_api::export! {
    provider = Plugin,
    manifest = {
        name: "{{name}}",
        kinds: [seal],
        license: "Apache-2.0",
        description: "A seal for Strongroom.",
    },
    declaration = DECLARATION,
    shareable = true,
}

#[async_trait]
impl Provider for Plugin {
    fn name(&self) -> &str {
        "{{name}}"
    }

    fn declaration(&self) -> Declaration {
        DECLARATION
    }

    async fn open(&self, mut settings: Settings) -> Result<Opened> {
        settings.declare(SETTINGS);
        let address = settings.require_filled("address")?.trim_end_matches('/').to_owned();
        let token = Secret::new(settings.require_filled("token")?);
        let key_name = settings.require_filled("key_name")?;
        settings.finish()?;

        if !address.starts_with("https://") && !address.starts_with("http://") {
            return invalid("address", "must begin with https:// or http://");
        }
        let seal = KmsSeal { client: Client::new()?, address, token, key_name };
        Ok(Opened { seal: Some(Arc::new(seal)), ..Opened::default() })
    }
}

/// An open seal.
struct KmsSeal {
    client: Client,
    address: String,
    token: Secret<String>,
    key_name: String,
}

impl KmsSeal {
    /// Sends a request about the seal's key to the KMS, and returns the data of the response.
    async fn call(&self, op: Op, action: &str, body: Option<Value>) -> Result<Value> {
        let url = format!("{}/v1/transit/{action}/{}", self.address, self.key_name);
        let headers = [("x-vault-token", self.token.expose().as_str())];
        let method = if body.is_some() { Method::Post } else { Method::Get };
        let body = Secret::new(body.map(|body| body.to_string()).unwrap_or_default());
        let sent = self.client.request(op, method, &url, &headers, body.expose().as_bytes());
        let response = sent.await?;

        // Only the KMS sends these fields. Any other response is from a proxy, and is an outage.
        let mut json: Value = serde_json::from_slice(&response.body).unwrap_or_default();
        match response.status {
            200 if json["data"].is_object() => Ok(json["data"].take()),
            status if json["errors"].is_array() => Err(refusal(action, status)),
            status => Err(foreign(&format!("has the status {status}"))),
        }
    }
}

/// Returns the error for an error response of the KMS.
fn refusal(action: &str, status: u16) -> Error {
    let (kind, reason) = match status {
        400 if action == "decrypt" => (ErrorKind::Corrupt, "it cannot decrypt this secret"),
        400 => (ErrorKind::InvalidArgument, "it rejects the request; see \"key_name\""),
        401 => (ErrorKind::Unauthenticated, "it does not accept the token; see \"token\""),
        403 => (ErrorKind::PermissionDenied, "it denies access; see the policies of \"token\""),
        404 => (ErrorKind::PermissionDenied, "it has no such key; see \"key_name\""),
        429 => (ErrorKind::RateLimited, "it received too many requests"),
        _ => (ErrorKind::Unavailable, "it cannot serve the request"),
    };
    // A server has responded, so a sealed server must wait longer before it retries.
    Error::new(kind, format!("the KMS answered {status}: {reason}")).maybe_applied()
}

/// Returns the error for a response that the KMS would not send.
fn foreign(detail: &str) -> Error {
    let message = format!("the response {detail}, and is not from the KMS");
    Error::new(ErrorKind::Unavailable, message).maybe_applied()
}

#[async_trait]
impl Seal for KmsSeal {
    async fn status(&self, op: Op) -> Result<SealStatus> {
        let version = self.call(op, "keys", None).await.and_then(|key| {
            key["latest_version"].as_u64().ok_or_else(|| foreign("has no key version"))
        });
        Ok(match version {
            Ok(it) => SealStatus { healthy: true, key_id: it.to_string(), detail: String::new() },
            Err(it) => SealStatus { healthy: false, key_id: String::new(), detail: it.message },
        })
    }

    async fn wrap(&self, op: Op, plaintext: &Secret<Vec<u8>>, aad: &[u8]) -> Result<Blob> {
        if plaintext.expose().len() > SECRET_BYTES_MAX {
            let message = format!("the secret is longer than {SECRET_BYTES_MAX} bytes");
            return Err(Error::new(ErrorKind::TooLarge, message));
        }

        let body = json!({
            "plaintext": STANDARD.encode(plaintext.expose()),
            "associated_data": STANDARD.encode(aad),
        });
        let data = self.call(op, "encrypt", Some(body)).await?;

        // The ciphertext contains the version of the key: vault:v3:…
        let ciphertext = data["ciphertext"].as_str().unwrap_or_default();
        let parts = ciphertext.strip_prefix("vault:v").and_then(|rest| rest.split_once(':'));
        let (version, _) = parts.ok_or_else(|| foreign("has no ciphertext"))?;
        Ok(Blob { ciphertext: ciphertext.into(), key_id: version.into(), ..Blob::default() })
    }

    async fn unwrap(&self, op: Op, blob: &Blob, aad: &[u8]) -> Result<Secret<Vec<u8>>> {
        let Ok(ciphertext) = str::from_utf8(&blob.ciphertext) else {
            return Err(Error::new(ErrorKind::Corrupt, "the blob was not made by this seal"));
        };

        let body = json!({ "ciphertext": ciphertext, "associated_data": STANDARD.encode(aad) });
        let data = self.call(op, "decrypt", Some(body)).await?;

        let plaintext = data["plaintext"].as_str().and_then(|text| STANDARD.decode(text).ok());
        plaintext.map(Secret::new).ok_or_else(|| foreign("has no plaintext"))
    }
}
