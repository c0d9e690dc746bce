//! Support for the wrapped secrets of older releases of Vault.

use azure_core::base64;

/// Returns the bytes of a stored ciphertext. Old versions of Vault stored it as base64url text.
pub(crate) fn decode_ciphertext(stored: &[u8]) -> Vec<u8> {
    let text = std::str::from_utf8(stored).ok();
    let decoded = text.and_then(|text| base64::decode_url_safe(text).ok());
    decoded.unwrap_or_else(|| stored.to_vec())
}
