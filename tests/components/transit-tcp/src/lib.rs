//! A seal with the main settings and the key IDs of the bundled seal `transit`. It uses only
//! `std::net`, so the same small source builds as a component and as a native library.
//!
//! Like a plugin that logs in, it cannot open without its KMS, unless `disable_renewal` is set.

use std::{
    fs,
    io::{self, Read, Write},
    net::TcpStream,
    sync::Arc,
    time::Duration,
};

use base64::{Engine, engine::general_purpose::STANDARD};
use plugin_api::{
    Blob, Error, ErrorKind, Op, Opened, Provider, Result, Seal, SealStatus, Secret, Settings,
    async_trait,
};
use serde_json::{Value, json};

/// Maximum size of a response, in bytes.
const RESPONSE_BYTES_MAX: u64 = 1 << 20;
const RENEWAL_TIMEOUT: Duration = Duration::from_secs(30);

plugin_api::export! {
    provider = TransitTcp,
    manifest = {
        name: "transit-tcp",
        kinds: [seal],
        license: "Apache-2.0",
        description: "A transit seal for tests.",
    },
    shareable = true
}

struct TransitTcp;

struct TransitSeal {
    /// Host and port of the KMS. Only a component has TLS, through its grant.
    address: String,
    /// The token, or `file://PATH`. The file is read for each request.
    token: String,
    mount_path: String,
    key_name: String,
    key_id_prefix: String,
}

#[async_trait]
impl Provider for TransitTcp {
    fn name(&self) -> &str {
        "transit-tcp"
    }

    async fn open(&self, mut settings: Settings) -> Result<Opened> {
        let url = settings.require("address")?;
        let seal = TransitSeal {
            address: url.rsplit('/').next().unwrap_or_default().to_owned(),
            token: settings.require("token")?,
            mount_path: settings.require("mount_path")?.trim_end_matches('/').to_owned(),
            key_name: settings.require("key_name")?,
            key_id_prefix: settings.take("key_id_prefix").unwrap_or_else(|| "transit".to_owned()),
        };
        let renews = settings.take("disable_renewal").as_deref() != Some("true");
        settings.finish()?;

        if renews {
            seal.post(RENEWAL_TIMEOUT, "auth/token/renew-self", &json!({}))?;
        }
        Ok(Opened { seal: Some(Arc::new(seal)), ..Opened::default() })
    }
}

#[async_trait]
impl Seal for TransitSeal {
    async fn status(&self, op: Op) -> Result<SealStatus> {
        let blob = self.wrap(op, &Secret::new(b"status".to_vec()), &[]).await?;
        Ok(SealStatus { healthy: true, key_id: blob.key_id, detail: String::new() })
    }

    async fn wrap(&self, op: Op, plaintext: &Secret<Vec<u8>>, _: &[u8]) -> Result<Blob> {
        let path = format!("{}/encrypt/{}", self.mount_path, self.key_name);
        let body = json!({ "plaintext": STANDARD.encode(plaintext.expose()) });
        let response = self.post(op.remaining(), &path, &body)?;

        let ciphertext = response["data"]["ciphertext"].as_str().ok_or_else(unreadable)?;
        let version = ciphertext.split(':').nth(1).ok_or_else(unreadable)?;
        let key_id = format!("{}/{version}", self.key_id_prefix);
        Ok(Blob { ciphertext: ciphertext.into(), key_id, ..Blob::default() })
    }

    async fn unwrap(&self, op: Op, blob: &Blob, _: &[u8]) -> Result<Secret<Vec<u8>>> {
        let path = format!("{}/decrypt/{}", self.mount_path, self.key_name);
        let body = json!({ "ciphertext": String::from_utf8_lossy(&blob.ciphertext) });
        let response = self.post(op.remaining(), &path, &body)?;

        let plaintext = response["data"]["plaintext"].as_str().ok_or_else(unreadable)?;
        STANDARD.decode(plaintext).map(Secret::new).map_err(|_bad| unreadable())
    }
}

impl TransitSeal {
    fn post(&self, timeout: Duration, path: &str, body: &Value) -> Result<Value> {
        let body = body.to_string();
        // With HTTP/1.0, the response is not chunked and ends with the connection.
        let request = format!(
            "POST /v1/{path} HTTP/1.0\r\nx-vault-token: {}\r\ncontent-length: {}\r\n\r\n{body}",
            self.token()?,
            body.len()
        );
        let response = self.exchange(timeout, &request).map_err(|error| {
            Error::new(ErrorKind::Unavailable, format!("the KMS cannot be reached: {error}"))
        })?;

        let (head, body) = response.split_once("\r\n\r\n").unwrap_or_default();
        let kind = match head.split(' ').nth(1) {
            Some("200") => return serde_json::from_str(body).map_err(|_cut| unreadable()),
            Some("400") => ErrorKind::Corrupt,
            Some("403" | "404") => ErrorKind::PermissionDenied,
            _ => ErrorKind::Unavailable,
        };
        Err(Error::new(kind, format!("the request for {path} failed: {}", body.trim())))
    }

    fn token(&self) -> Result<String> {
        let Some(path) = self.token.strip_prefix("file://") else { return Ok(self.token.clone()) };
        fs::read_to_string(path).map_err(|error| {
            Error::new(ErrorKind::ConfigInvalid, format!("cannot read {path}: {error}"))
        })
    }

    fn exchange(&self, timeout: Duration, request: &str) -> io::Result<String> {
        let mut stream = TcpStream::connect(&self.address)?;
        // The server can interrupt a component at its deadline, but not a library.
        if cfg!(not(target_family = "wasm")) {
            stream.set_read_timeout(Some(timeout.max(Duration::from_millis(1))))?;
        }
        stream.write_all(request.as_bytes())?;

        let mut response = String::new();
        stream.take(RESPONSE_BYTES_MAX).read_to_string(&mut response)?;
        Ok(response)
    }
}

fn unreadable() -> Error {
    Error::new(ErrorKind::Internal, "the response of the KMS cannot be decoded")
}
