//! HMAC-SHA256 with a prepared key, because audit entries hash many strings with one key.

use aws_lc_rs::hmac as lc;

#[cfg(test)]
mod tests;

/// A prepared HMAC-SHA256 key.
#[derive(Clone)]
pub struct Hmac {
    key: lc::Key,
}

impl Hmac {
    /// Prepares an HMAC-SHA256 key of any length.
    pub fn new(key: &[u8]) -> Self {
        Self { key: lc::Key::new(lc::HMAC_SHA256, key) }
    }

    /// Returns the HMAC of a message.
    pub fn sign(&self, message: &[u8]) -> [u8; 32] {
        let mut out = [0; 32];
        out.copy_from_slice(lc::sign(&self.key, message).as_ref());
        out
    }

    /// Returns the HMAC of a message in lower-case hex.
    pub fn sign_hex(&self, message: &[u8]) -> String {
        crate::hash::to_hex(&self.sign(message))
    }

    /// Returns the HMAC of a message as ASCII hex digits, without an allocation.
    pub fn sign_digits(&self, message: &[u8]) -> [u8; 64] {
        let mut digits = [0; 64];
        // The buffer has the right length, so this cannot fail.
        let _ = hex::encode_to_slice(self.sign(message), &mut digits);
        digits
    }

    /// Reports in constant time whether `tag` is the HMAC of a message.
    pub fn verify(&self, message: &[u8], tag: &[u8]) -> bool {
        crate::ct_eq(&self.sign(message), tag)
    }
}
