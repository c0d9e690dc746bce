//! The seal, whose secrets the transit engine encrypts and decrypts.

use std::sync::Arc;

use async_trait::async_trait;
use base64::{Engine, engine::general_purpose::STANDARD};
use plugin_api::{Blob, Error, ErrorKind, Op, Result, Seal, SealStatus, Secret};
use serde_json::{Value, json};
use tokio::task::JoinSet;

use crate::{api::Api, config::Config, renewal};

/// Maximum size of a secret, in bytes.
const PLAINTEXT_BYTES_MAX: usize = 64 << 10;
/// An invalid key type for the requests to encrypt. The engine reads the type only to create a
/// missing key, and then fails.
///
/// That failure is intended. A new key would pass the health checks, but decrypt no stored secret.
const NO_KEY_TYPE: &str = "existing";

/// A seal that wraps secrets with a key in a transit engine.
pub(crate) struct TransitSeal {
    api: Arc<Api>,
    /// Task that renews the token. It ends when the seal is dropped.
    _renewal: JoinSet<()>,
}

impl TransitSeal {
    pub(crate) fn new(config: Config) -> Result<Self> {
        let api = Arc::new(Api::new(config)?);
        let mut renewal = JoinSet::new();
        if !api.config.disable_renewal {
            renewal.spawn(renewal::run(Arc::clone(&api)));
        }
        Ok(Self { api, _renewal: renewal })
    }

    /// Calls `encrypt` or `decrypt`, and returns a field of the response.
    async fn call(&self, op: Op, verb: &str, body: Value, field: &str) -> Result<Secret<String>> {
        let Config { mount_path, key_name, .. } = &self.api.config;
        let action = format!("{verb} with the transit key \"{key_name}\"");
        let path = format!("{mount_path}/{verb}/{key_name}");
        let mut response = self.api.call(op, &action, &path, Some(body)).await?.into_body();
        match response.pointer_mut(&format!("/data/{field}")).map(Value::take) {
            Some(Value::String(text)) => Ok(Secret::new(text)),
            _ => Err(self.invalid_response(field)),
        }
    }

    fn invalid_response(&self, field: &str) -> Error {
        let message = format!(
            "the response of {} has no valid {field}; check that \"mount_path\" names a transit \
             engine",
            self.api.config.address.name()
        );
        Error::new(ErrorKind::Internal, message)
    }
}

/// Wraps and unwraps secrets with the transit engine. Ignores `aad`, as Vault's seal does.
#[async_trait]
impl Seal for TransitSeal {
    /// Encrypts a test value, because the usual policy does not permit reading the key.
    async fn status(&self, op: Op) -> Result<SealStatus> {
        let blob = self.wrap(op, &Secret::new(b"status".to_vec()), &[]).await?;
        Ok(SealStatus { healthy: true, key_id: blob.key_id, detail: String::new() })
    }

    async fn wrap(&self, op: Op, plaintext: &Secret<Vec<u8>>, _: &[u8]) -> Result<Blob> {
        if plaintext.expose().len() > PLAINTEXT_BYTES_MAX {
            let message = format!("the seal encrypts at most {PLAINTEXT_BYTES_MAX} bytes");
            return Err(Error::new(ErrorKind::TooLarge, message));
        }

        let body = json!({ "plaintext": STANDARD.encode(plaintext.expose()), "type": NO_KEY_TYPE });
        let ciphertext = self.call(op, "encrypt", body, "ciphertext").await?;
        let ciphertext = ciphertext.expose();

        let version = version(ciphertext).ok_or_else(|| self.invalid_response("ciphertext"))?;
        Ok(Blob {
            ciphertext: ciphertext.as_bytes().to_vec(),
            key_id: format!("{}{version}", self.api.config.key_id_prefix),
            ..Blob::default()
        })
    }

    async fn unwrap(&self, op: Op, blob: &Blob, _: &[u8]) -> Result<Secret<Vec<u8>>> {
        let text = str::from_utf8(&blob.ciphertext).ok().filter(|text| version(text).is_some());
        let text = text.ok_or_else(|| {
            Error::new(
                ErrorKind::Corrupt,
                "the wrapped secret is no ciphertext of a transit engine",
            )
        })?;

        let body = json!({ "ciphertext": text });
        let plaintext = match self.call(op, "decrypt", body, "plaintext").await {
            Err(error) if error.kind == ErrorKind::InvalidArgument => {
                let remedy = "check that this is the key that has encrypted the secret";
                return Err(Error::new(ErrorKind::Corrupt, format!("{}; {remedy}", error.message)));
            }
            other => other?,
        };

        let decoded = STANDARD.decode(plaintext.expose());
        decoded.map(Secret::new).map_err(|_| self.invalid_response("plaintext"))
    }
}

/// Returns the key version in a ciphertext: `v1` for `vault:v1:…`. Refuses `v0`, which no engine
/// writes, but which Vault decrypts like `v1`.
fn version(ciphertext: &str) -> Option<&str> {
    match ciphertext.split(':').collect::<Vec<_>>()[..] {
        [_, version, _] if version != "v0" => Some(version),
        _ => None,
    }
}
