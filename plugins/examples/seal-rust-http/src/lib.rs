//! `seal "transit-http"`: an example of a seal that uses the transit engine of another server as
//! KMS.
//!
//! The provider `TransitHttp` reads the settings and opens a `TransitSeal`, which wraps and unwraps
//! secrets. Start with `TransitHttp::open`, then read the implementation of `Seal`. `http.rs` sends
//! the HTTP requests.

#![cfg(target_family = "wasm")]

mod http;

use std::sync::Arc;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use plugin_api::{
    Blob, Error, ErrorKind, Op, Opened, Provider, Result, Seal, SealStatus, Secret, Settings,
    async_trait,
};
use serde_json::{Value, json};

use crate::http::Method;

/// Maximum length of a secret to wrap, in bytes. The server wraps only data keys, which are
/// shorter.
const PLAINTEXT_BYTES_MAX: usize = 64 << 10;

struct TransitHttp;

/// An open seal with the settings of its stanza.
struct TransitSeal {
    address: String,
    token: Secret<String>,
    mount: String,
    key: String,
}

plugin_api::export! {
    provider = TransitHttp,
    manifest = {
        name: "transit-http",
        kinds: [seal],
        license: "Apache-2.0",
        description: "Wraps with a key of another server's transit engine.",
    },
    shareable = true
}

#[async_trait]
impl Provider for TransitHttp {
    fn name(&self) -> &str {
        "transit-http"
    }

    async fn open(&self, mut settings: Settings) -> Result<Opened> {
        let address = settings.require("address")?;
        let seal = TransitSeal {
            address: address.trim_end_matches('/').to_owned(),
            token: settings.require("token")?.into(),
            mount: settings.take("mount_path").unwrap_or_else(|| "transit".to_owned()),
            key: settings.require("key_name")?,
        };
        settings.finish()?;

        if !seal.address.starts_with("http://") && !seal.address.starts_with("https://") {
            let message = "the setting \"address\" must begin with http:// or https://";
            return Err(Error::new(ErrorKind::ConfigInvalid, message));
        }
        Ok(Opened { seal: Some(Arc::new(seal)), ..Opened::default() })
    }
}

impl TransitSeal {
    /// Sends a request about the seal's key to the transit engine. Returns the JSON of the
    /// response.
    fn request(&self, op: Op, method: Method, path: &str, body: Option<Value>) -> Result<Value> {
        let url = format!("{}/v1/{}/{path}/{}", self.address, self.mount, self.key);
        let headers = [("x-vault-token", self.token.expose().as_str())];
        let body = body.map(|body| body.to_string()).unwrap_or_default();
        let response = http::request(op, method, &url, &headers, body.as_bytes())?;

        // Only the KMS sends these fields. Any other response is from a proxy, and is an outage.
        let json: Value = serde_json::from_slice(&response.body).unwrap_or_default();
        let error = match response.status {
            200 if json["data"].is_object() => return Ok(json),
            status if json["errors"].is_array() => refusal(status),
            status => {
                let message = format!("the response (status {status}) is not from the KMS");
                Error::new(ErrorKind::Unavailable, message)
            }
        };
        // `maybe_applied` tells a sealed server to wait before its next attempt.
        Err(error.maybe_applied())
    }

    fn text<'a>(&self, response: &'a Value, field: &str) -> Result<&'a str> {
        response["data"][field].as_str().ok_or_else(unreadable)
    }
}

/// Returns the error for an error response of the KMS.
fn refusal(status: u16) -> Error {
    match status {
        400 => Error::new(ErrorKind::Corrupt, "the KMS cannot decrypt this blob"),
        401 | 403 => {
            let message = "the KMS refuses the token; see \"token\" and its policies";
            Error::new(ErrorKind::PermissionDenied, message)
        }
        404 => {
            let message = "the KMS has no such key; see \"key_name\" and \"mount_path\"";
            Error::new(ErrorKind::ConfigInvalid, message)
        }
        429 => Error::new(ErrorKind::RateLimited, "the KMS received too many requests"),
        other => Error::new(ErrorKind::Unavailable, format!("the KMS answered {other}")),
    }
}

fn unreadable() -> Error {
    Error::new(ErrorKind::Internal, "the response of the KMS cannot be decoded")
}

/// Returns the key version in a ciphertext such as `vault:v3:…`. The seal uses it as key ID.
fn version(ciphertext: &str) -> Result<String> {
    let version = ciphertext.split(':').nth(1).and_then(|it| it.strip_prefix('v'));
    version.map(str::to_owned).ok_or_else(unreadable)
}

#[async_trait]
impl Seal for TransitSeal {
    async fn status(&self, op: Op) -> Result<SealStatus> {
        match self.request(op, Method::Get, "keys", None) {
            Ok(response) => {
                let version = response["data"]["latest_version"].as_u64().ok_or_else(unreadable)?;
                Ok(SealStatus { healthy: true, key_id: version.to_string(), detail: String::new() })
            }
            Err(error) => {
                Ok(SealStatus { healthy: false, key_id: String::new(), detail: error.message })
            }
        }
    }

    async fn wrap(&self, op: Op, plaintext: &Secret<Vec<u8>>, aad: &[u8]) -> Result<Blob> {
        let length = plaintext.expose().len();
        if length > PLAINTEXT_BYTES_MAX {
            let message =
                format!("the secret has {length} bytes, the limit is {PLAINTEXT_BYTES_MAX}");
            return Err(Error::new(ErrorKind::TooLarge, message));
        }

        let body = json!({
            "plaintext": STANDARD.encode(plaintext.expose()),
            "associated_data": STANDARD.encode(aad),
        });
        let response = self.request(op, Method::Post, "encrypt", Some(body))?;
        let ciphertext = self.text(&response, "ciphertext")?;

        Ok(Blob {
            key_id: version(ciphertext)?,
            ciphertext: ciphertext.as_bytes().to_vec(),
            ..Blob::default()
        })
    }

    async fn unwrap(&self, op: Op, blob: &Blob, aad: &[u8]) -> Result<Secret<Vec<u8>>> {
        let corrupt =
            || Error::new(ErrorKind::Corrupt, "the blob was not made by the transit engine");
        let ciphertext = std::str::from_utf8(&blob.ciphertext).map_err(|_not_text| corrupt())?;
        if !ciphertext.starts_with("vault:v") {
            return Err(corrupt());
        }

        let body = json!({
            "ciphertext": ciphertext,
            "associated_data": STANDARD.encode(aad),
        });
        let response = self.request(op, Method::Post, "decrypt", Some(body))?;

        let plaintext = STANDARD.decode(self.text(&response, "plaintext")?);
        plaintext.map(Secret::new).map_err(|_bad| unreadable())
    }
}
