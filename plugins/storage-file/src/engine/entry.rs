//! The content of an entry's file: Vault's JSON object with the value in base64.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use serde::Deserialize;

const HEAD: &[u8] = b"{\"Value\":\"";
const TAIL: &[u8] = b"\"}\n";

/// The JSON object in the file of a storage entry. Older versions of Vault write further fields.
#[derive(Deserialize)]
struct Entry {
    /// Encoded value of the storage entry. Vault writes `null` for an empty value.
    #[serde(rename = "Value")]
    value: Option<String>,
}

/// Encodes a value as the content of a storage entry's file.
pub(crate) fn encode(value: &[u8]) -> Vec<u8> {
    let text = STANDARD.encode(value);
    [HEAD, text.as_bytes(), TAIL].concat()
}

/// Decodes the file of a storage entry. Returns the value, or the reason why it cannot be decoded.
pub(crate) fn decode(content: &[u8]) -> Result<Bytes, &'static str> {
    // Files that `encode` has written need no JSON parser.
    let plain = content.strip_prefix(HEAD).and_then(|rest| rest.strip_suffix(TAIL));
    if let Some(value) = plain.and_then(|text| STANDARD.decode(text).ok()) {
        return Ok(value.into());
    }
    if content.is_empty() {
        return Err("its file is empty");
    }
    let Ok(entry) = serde_json::from_slice::<Entry>(content) else {
        return Err("its file is not a JSON object with a \"Value\"");
    };
    match STANDARD.decode(entry.value.unwrap_or_default()) {
        Ok(value) => Ok(value.into()),
        Err(_) => Err("its \"Value\" is not base64"),
    }
}
