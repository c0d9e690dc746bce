//! Format of the stored root key: a JSON list with one base64 string, wrapped by the seal.

use std::time::Duration;

use base64::{Engine, engine::general_purpose::STANDARD};
use crypto::{RootKey, Secret};
use plugin_api::Op;

use crate::{Error, Result};

/// Timeout of a call to the storage or the seal provider.
const CALL_TIME_MAX: Duration = Duration::from_secs(30);

/// Encodes the root key for wrapping.
pub(crate) fn encode(root_key: &RootKey) -> Secret<Vec<u8>> {
    let text = Secret::new(STANDARD.encode(root_key.expose()));
    // The exact capacity prevents reallocations, which would leave copies of the key in memory.
    let mut json = Vec::with_capacity(text.expose().len() + 4);
    json.extend_from_slice(b"[\"");
    json.extend_from_slice(text.expose().as_bytes());
    json.extend_from_slice(b"\"]");
    Secret::new(json)
}

/// Decodes an unwrapped root key. `key` is its storage key, for errors.
pub(crate) fn decode(key: &str, plaintext: &Secret<Vec<u8>>) -> Result<RootKey> {
    let malformed = || Error::corrupt(key, "its decrypted value is not a valid root key");
    let texts: Vec<&str> = serde_json::from_slice(plaintext.expose()).map_err(|_| malformed())?;
    let [text] = texts.as_slice() else { return Err(malformed()) };
    let bytes = STANDARD.decode(text).map_err(|_| malformed())?;
    RootKey::new(Secret::new(bytes)).map_err(|_| malformed())
}

/// Returns the deadline for one call to the storage or the seal provider.
pub(crate) fn op() -> Op {
    Op::within(CALL_TIME_MAX)
}
