//! The seal, whose secrets Cloud KMS encrypts and decrypts.

use async_trait::async_trait;
use base64::{Engine, engine::general_purpose::STANDARD};
use plugin_api::{Blob, Error, ErrorKind, Op, Result, Seal, SealStatus, Secret};
use serde_json::{Value, json};

use crate::{api::Api, checksum::crc32c};

/// Maximum size of a secret, in bytes. This is the limit for keys in an HSM, which is the lowest.
const PLAINTEXT_BYTES_MAX: usize = 8 << 10;
/// Vault's number for envelope encryption: a data key encrypts the secret, and KMS encrypts the
/// data key. Vault's number 0 means that KMS encrypts the secret itself. KMS needs the same call to
/// decrypt both.
const ENVELOPE: u64 = 1;

/// A seal that wraps secrets with a key in Cloud KMS.
pub(crate) struct KmsSeal(pub(crate) Api);

impl KmsSeal {
    /// Checks the response to `encrypt`, and converts it to a blob.
    fn read_blob(&self, response: &Value) -> Result<Blob> {
        let ciphertext = checked_field(response, "ciphertext")?.expose().clone();
        if response.get("verifiedPlaintextCrc32c") != Some(&Value::Bool(true)) {
            return Err(damaged("Cloud KMS has not received the checksum of the request"));
        }

        let version = response.get("name").and_then(Value::as_str);
        let version = version.filter(|name| is_version_of(&self.0.config.key, name));
        let key_id = version.ok_or_else(|| damaged("the response names another key"))?.into();
        Ok(Blob { ciphertext, iv: Vec::new(), key_id, mechanism: ENVELOPE })
    }
}

/// Wraps and unwraps secrets with Cloud KMS, and ignores the additional authenticated data `aad`.
///
/// KMS could authenticate `aad`, but Vault does not use that feature, and Vault's blobs must remain
/// valid. The server authenticates `aad` with the data key.
#[async_trait]
impl Seal for KmsSeal {
    /// Encrypts a test value, because reading the key would need a second role.
    async fn status(&self, op: Op) -> Result<SealStatus> {
        let blob = self.wrap(op, &Secret::new(b"status".to_vec()), &[]).await?;
        Ok(SealStatus { healthy: true, key_id: blob.key_id, detail: String::new() })
    }

    async fn wrap(&self, op: Op, plaintext: &Secret<Vec<u8>>, _: &[u8]) -> Result<Blob> {
        let plaintext = plaintext.expose();
        if plaintext.len() > PLAINTEXT_BYTES_MAX {
            let message = format!("the seal encrypts at most {PLAINTEXT_BYTES_MAX} bytes");
            return Err(Error::new(ErrorKind::TooLarge, message));
        }

        let body = with_checksum("plaintext", plaintext);
        self.0.call(op, "encrypt", body, |response| self.read_blob(&response)).await
    }

    /// Decrypts with the configured key, in which KMS finds the version. The key ID of the blob has
    /// no effect, because whoever can write to the storage could name a key of their own.
    async fn unwrap(&self, op: Op, blob: &Blob, _: &[u8]) -> Result<Secret<Vec<u8>>> {
        if blob.mechanism > ENVELOPE || blob.ciphertext.is_empty() {
            let message = "the wrapped secret is no ciphertext of Cloud KMS";
            return Err(Error::new(ErrorKind::Corrupt, message));
        }

        let body = with_checksum("ciphertext", &blob.ciphertext);
        self.0.call(op, "decrypt", body, |response| checked_field(&response, "plaintext")).await
    }
}

/// Returns a request with one field and its checksum.
fn with_checksum(field: &str, bytes: &[u8]) -> Value {
    json!({ field: STANDARD.encode(bytes), format!("{field}Crc32c"): crc32c(bytes).to_string() })
}

/// Returns the bytes of a field in a response, if they match its checksum.
fn checked_field(response: &Value, field: &str) -> Result<Secret<Vec<u8>>> {
    let text = |name: &str| response.get(name).and_then(Value::as_str);
    let bytes = text(field).and_then(|text| STANDARD.decode(text).ok()).map(Secret::new);
    // Google writes numbers of 64 bits as strings.
    let checksum = text(&format!("{field}Crc32c")).and_then(|number| number.parse().ok());
    bytes
        .filter(|bytes| Some(crc32c(bytes.expose())) == checksum)
        .ok_or_else(|| damaged(&format!("the {field} in the response does not match its checksum")))
}

/// Reports whether `name` is the resource name of a version of `key`. Ignores the project, because
/// it has both an ID and a number.
fn is_version_of(key: &str, name: &str) -> bool {
    let below_project = |name: &'_ str| name.splitn(3, '/').nth(2).map(str::to_owned);
    name.rsplit_once("/cryptoKeyVersions/")
        .is_some_and(|(parent, _)| below_project(parent) == below_project(key))
}

/// Returns the error for a failed integrity check, after which Google advises a few retries.
fn damaged(message: &str) -> Error {
    Error::new(ErrorKind::Unavailable, message).maybe_applied()
}
