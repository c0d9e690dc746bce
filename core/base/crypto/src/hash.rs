//! Hash functions.

use aws_lc_rs::digest;

#[cfg(test)]
mod tests;

/// Returns the SHA-256 hash of `bytes`.
pub fn sha256(bytes: &[u8]) -> [u8; 32] {
    to_array(&digest::digest(&digest::SHA256, bytes))
}

/// Returns the SHA-256 hash of `bytes` in lower-case hex.
pub fn sha256_hex(bytes: &[u8]) -> String {
    to_hex(&sha256(bytes))
}

/// Works like `hex::encode`, which appends each digit separately and takes longer than the hash.
pub(crate) fn to_hex(hash: &[u8; 32]) -> String {
    let mut digits = vec![0; 2 * hash.len()];
    // The length fits and the digits are ASCII, so neither call can fail.
    hex::encode_to_slice(hash, &mut digits).ok();
    String::from_utf8(digits).unwrap_or_default()
}

/// Returns the SHA-384 hash of `bytes`.
pub fn sha384(bytes: &[u8]) -> [u8; 48] {
    to_array(&digest::digest(&digest::SHA384, bytes))
}

/// Returns the SHA-512 hash of `bytes`.
pub fn sha512(bytes: &[u8]) -> [u8; 64] {
    to_array(&digest::digest(&digest::SHA512, bytes))
}

/// Returns the SHA-1 hash of `bytes`. Only for storage keys of token accessors, whose format is
/// Vault's; no security depends on SHA-1.
pub fn sha1(bytes: &[u8]) -> [u8; 20] {
    to_array(&digest::digest(&digest::SHA1_FOR_LEGACY_USE_ONLY, bytes))
}

/// Returns the hash of `bytes` with an algorithm that the API names, such as `sha2-256` or `sha3-512`.
/// Returns `None` for an unknown algorithm.
pub fn by_name(algorithm: &str, bytes: &[u8]) -> Option<Vec<u8>> {
    let algorithm = match algorithm {
        "sha2-224" => &digest::SHA224,
        "sha2-256" => &digest::SHA256,
        "sha2-384" => &digest::SHA384,
        "sha2-512" => &digest::SHA512,
        // `aws-lc-rs` lacks this algorithm.
        "sha3-224" => return Some(<sha3::Sha3_224 as sha3::Digest>::digest(bytes).to_vec()),
        "sha3-256" => &digest::SHA3_256,
        "sha3-384" => &digest::SHA3_384,
        "sha3-512" => &digest::SHA3_512,
        _ => return None,
    };
    Some(digest::digest(algorithm, bytes).as_ref().to_vec())
}

/// Computes a SHA-256 hash of data that arrives in parts.
pub struct Sha256 {
    context: digest::Context,
}

impl Sha256 {
    /// Creates a SHA-256 hasher with an empty input.
    pub fn new() -> Self {
        Self { context: digest::Context::new(&digest::SHA256) }
    }

    /// Appends bytes to the input of the hash.
    pub fn update(&mut self, bytes: &[u8]) {
        self.context.update(bytes);
    }

    /// Returns the SHA-256 hash of the whole input.
    pub fn finish(self) -> [u8; 32] {
        to_array(&self.context.finish())
    }
}

impl Default for Sha256 {
    fn default() -> Self {
        Self::new()
    }
}

/// Copies a hash into an array. `N` must be the length of the algorithm's output.
fn to_array<const N: usize>(digest: &digest::Digest) -> [u8; N] {
    let mut out = [0; N];
    out.copy_from_slice(digest.as_ref());
    out
}
