//! Public keys, and the verification of signatures.

use std::ops::RangeInclusive;

use aws_lc_rs::{
    encoding::{AsDer, PublicKeyX509Der},
    rsa,
    signature::{self, ParsedPublicKey, UnparsedPublicKey, VerificationAlgorithm},
};
use der::{Decode, asn1::UintRef};

use super::{Algorithm, Curve};
use crate::{Error, Result};

/// Lengths of an RSA modulus in bytes: 2048 to 8192 bits.
const MODULUS_BYTES: RangeInclusive<usize> = 256..=1024;
/// First byte of an uncompressed point on a curve.
const UNCOMPRESSED: u8 = 4;
const ED25519_BYTES: usize = 32;

/// A valid public key.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct PublicKey {
    components: Components,
    /// `SubjectPublicKeyInfo` in DER.
    der: Vec<u8>,
}

/// The numbers of a public key, in big-endian bytes.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum Components {
    /// An RSA key.
    Rsa {
        /// Modulus.
        n: Vec<u8>,
        /// Exponent.
        e: Vec<u8>,
    },
    /// A point on a curve. Both coordinates have the full length of the curve.
    Ecdsa {
        /// The curve.
        curve: Curve,
        /// First coordinate.
        x: Vec<u8>,
        /// Second coordinate.
        y: Vec<u8>,
    },
    /// An Ed25519 key in its standard encoding.
    Ed25519(Vec<u8>),
}

impl PublicKey {
    /// Checks the numbers of a key. Leading zeros may be missing or superfluous.
    pub fn new(components: Components) -> Result<Self> {
        match components {
            Components::Rsa { n, e } => {
                Self::rsa(without_leading_zeros(&n), without_leading_zeros(&e))
            }
            Components::Ecdsa { curve, x, y } => Self::ecdsa(curve, &x, &y),
            Components::Ed25519(bytes) => Self::ed25519(&bytes),
        }
        .ok_or(Error::PublicKey)
    }

    /// Reads a `SubjectPublicKeyInfo`, or an RSA key in the form of PKCS #1.
    pub fn from_der(der: &[u8]) -> Result<Self> {
        Self::rsa_from_der(der)
            .or_else(|| Curve::ALL.into_iter().find_map(|curve| Self::ecdsa_from_der(curve, der)))
            .or_else(|| Self::ed25519(&key_bytes(&signature::ED25519, der, ED25519_BYTES)?))
            .ok_or(Error::PublicKey)
    }

    fn rsa_from_der(der: &[u8]) -> Option<Self> {
        let key = rsa::PublicKey::from_der(der).ok()?;
        let [n, e] = <[UintRef<'_>; 2]>::from_der(key.as_ref()).ok()?;
        Self::rsa(n.as_bytes(), e.as_bytes())
    }

    fn ecdsa_from_der(curve: Curve, der: &[u8]) -> Option<Self> {
        let point = key_bytes(verifier_of(curve), der, 2 * curve.coordinate_bytes())?;
        let (x, y) = point.split_at_checked(curve.coordinate_bytes())?;
        Self::ecdsa(curve, x, y)
    }

    /// Returns the key as a `SubjectPublicKeyInfo` in DER.
    pub fn der(&self) -> &[u8] {
        &self.der
    }

    /// Returns the numbers of the key.
    pub fn components(&self) -> &Components {
        &self.components
    }

    /// Reports whether `signature` is valid for `message`. It is not if the algorithm belongs to
    /// another type of key.
    pub fn verify(&self, algorithm: Algorithm, message: &[u8], signature: &[u8]) -> bool {
        let verifier: &'static dyn VerificationAlgorithm = match (&self.components, algorithm) {
            (Components::Rsa { .. }, Algorithm::Rs256) => &signature::RSA_PKCS1_2048_8192_SHA256,
            (Components::Rsa { .. }, Algorithm::Rs384) => &signature::RSA_PKCS1_2048_8192_SHA384,
            (Components::Rsa { .. }, Algorithm::Rs512) => &signature::RSA_PKCS1_2048_8192_SHA512,
            (Components::Rsa { .. }, Algorithm::Ps256) => &signature::RSA_PSS_2048_8192_SHA256,
            (Components::Rsa { .. }, Algorithm::Ps384) => &signature::RSA_PSS_2048_8192_SHA384,
            (Components::Rsa { .. }, Algorithm::Ps512) => &signature::RSA_PSS_2048_8192_SHA512,
            (Components::Ecdsa { curve, .. }, _) if algorithm.curve() == Some(*curve) => {
                verifier_of(*curve)
            }
            (Components::Ed25519(_), Algorithm::EdDsa) => &signature::ED25519,
            _ => return false,
        };
        UnparsedPublicKey::new(verifier, &self.der).verify(message, signature).is_ok()
    }

    fn rsa(n: &[u8], e: &[u8]) -> Option<Self> {
        if !MODULUS_BYTES.contains(&n.len()) {
            return None;
        }
        let der: PublicKeyX509Der<'_> = rsa::PublicKeyComponents { n, e }.as_der().ok()?;
        let components = Components::Rsa { n: n.to_vec(), e: e.to_vec() };
        Some(Self { components, der: der.as_ref().to_vec() })
    }

    fn ecdsa(curve: Curve, x: &[u8], y: &[u8]) -> Option<Self> {
        let x = padded(x, curve.coordinate_bytes())?;
        let y = padded(y, curve.coordinate_bytes())?;
        let point = [&[UNCOMPRESSED][..], &x, &y].concat();
        let der = normalized(verifier_of(curve), &point)?;
        Some(Self { components: Components::Ecdsa { curve, x, y }, der })
    }

    fn ed25519(bytes: &[u8]) -> Option<Self> {
        if bytes.len() != ED25519_BYTES {
            return None;
        }

        let der = normalized(&signature::ED25519, bytes)?;
        Some(Self { components: Components::Ed25519(bytes.to_vec()), der })
    }
}

fn verifier_of(curve: Curve) -> &'static dyn VerificationAlgorithm {
    match curve {
        Curve::P256 => &signature::ECDSA_P256_SHA256_FIXED,
        Curve::P384 => &signature::ECDSA_P384_SHA384_FIXED,
        Curve::P521 => &signature::ECDSA_P521_SHA512_FIXED,
    }
}

/// Returns a key as a `SubjectPublicKeyInfo`, or `None` if it is no valid key for the algorithm.
fn normalized(algorithm: &'static dyn VerificationAlgorithm, key: &[u8]) -> Option<Vec<u8>> {
    let der: PublicKeyX509Der<'_> = ParsedPublicKey::new(algorithm, key).ok()?.as_der().ok()?;
    Some(der.as_ref().to_vec())
}

/// Returns the raw bytes of a key, which are the last `length` bytes of its `SubjectPublicKeyInfo`.
fn key_bytes(
    algorithm: &'static dyn VerificationAlgorithm,
    der: &[u8],
    length: usize,
) -> Option<Vec<u8>> {
    let mut der = normalized(algorithm, der)?;
    Some(der.split_off(der.len().checked_sub(length)?))
}

/// Returns a number in exactly `length` bytes, or `None` if it is too large.
fn padded(number: &[u8], length: usize) -> Option<Vec<u8>> {
    let number = without_leading_zeros(number);
    let zeros = vec![0; length.checked_sub(number.len())?];
    Some([zeros.as_slice(), number].concat())
}

fn without_leading_zeros(mut number: &[u8]) -> &[u8] {
    while let [0, rest @ ..] = number {
        number = rest;
    }
    number
}
