//! ES512 signatures (ECDSA with P-521 and SHA-512) for JSON web tokens.

use aws_lc_rs::{
    rand::SystemRandom,
    signature::{
        ECDSA_P521_SHA512_FIXED, ECDSA_P521_SHA512_FIXED_SIGNING, EcdsaKeyPair, KeyPair,
        UnparsedPublicKey,
    },
};

use crate::{Error, Result, Secret};

#[cfg(test)]
mod tests;

/// Length in bytes of one coordinate of a point on the curve P-521.
const COORDINATE_BYTES: usize = 66;

/// A private key for ES512 signatures.
pub struct SigningKey {
    pair: EcdsaKeyPair,
}

impl SigningKey {
    /// Generates an ES512 signing key. Also returns the key as PKCS #8 in DER, for storing.
    pub fn generate() -> Result<(Self, Secret<Vec<u8>>)> {
        let random = SystemRandom::new();
        let made = EcdsaKeyPair::generate_pkcs8(&ECDSA_P521_SHA512_FIXED_SIGNING, &random);
        let stored = Secret::new(made.map_err(|_| Error::SigningKey)?.as_ref().to_vec());
        Ok((Self::from_pkcs8(&stored)?, stored))
    }

    /// Loads an ES512 signing key that [`generate`](Self::generate) returned for storing.
    pub fn from_pkcs8(stored: &Secret<Vec<u8>>) -> Result<Self> {
        let pair = EcdsaKeyPair::from_pkcs8(&ECDSA_P521_SHA512_FIXED_SIGNING, stored.expose());
        Ok(Self { pair: pair.map_err(|_| Error::SigningKey)? })
    }

    /// Signs a message with ES512. The signature is `r` and `s`, 66 bytes each.
    pub fn sign(&self, message: &[u8]) -> Result<Vec<u8>> {
        let signature = self.pair.sign(&SystemRandom::new(), message);
        Ok(signature.map_err(|_| Error::SigningKey)?.as_ref().to_vec())
    }

    /// Reports whether `signature` is a valid ES512 signature of `message` by this key.
    pub fn verify(&self, message: &[u8], signature: &[u8]) -> bool {
        let key = UnparsedPublicKey::new(&ECDSA_P521_SHA512_FIXED, self.pair.public_key().as_ref());
        key.verify(message, signature).is_ok()
    }

    /// Returns the coordinates `x` and `y` of the ES512 public key, big-endian, 66 bytes each.
    pub fn public_point(&self) -> (&[u8], &[u8]) {
        // An uncompressed point starts with the byte 4.
        let point = self.pair.public_key().as_ref();
        let point = point.split_first().map_or(&[][..], |(_, point)| point);
        point.split_at_checked(COORDINATE_BYTES).unwrap_or_default()
    }
}
