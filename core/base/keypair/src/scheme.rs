//! Parameters of a signature.

use aws_lc_rs::signature::{self, EcdsaSigningAlgorithm};

use crate::{Curve, Digest};

/// The parameters of a signature. A key ignores those of other algorithms, and Ed25519 has none.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Scheme {
    /// Hash algorithm of the message, and of the mask of RSA-PSS.
    pub digest: Digest,
    /// Padding of RSA.
    pub padding: Padding,
    /// Encoding of an ECDSA signature.
    pub format: Format,
}

/// The padding of an RSA signature.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Padding {
    /// PKCS #1 1.5.
    Pkcs1,
    /// RSA-PSS.
    Pss(Salt),
}

/// The length of the salt of RSA-PSS.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Salt {
    /// A new signature has the longest possible salt. Verification accepts any length.
    Auto,
    /// The length of the hash.
    Digest,
    /// This number of bytes.
    Bytes(usize),
}

/// The encoding of an ECDSA signature.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Format {
    /// A sequence of `r` and `s` in DER, as in certificates.
    Der,
    /// `r` and `s`, each with the length of a coordinate, as in JSON web signatures.
    Fixed,
}

impl Scheme {
    /// Returns the scheme with the padding of PKCS #1 1.5 and signatures in DER.
    pub const fn new(digest: Digest) -> Self {
        Self { digest, padding: Padding::Pkcs1, format: Format::Der }
    }

    /// Returns the scheme with RSA-PSS and a salt that is as long as the hash.
    pub const fn pss(digest: Digest) -> Self {
        Self { digest, padding: Padding::Pss(Salt::Digest), format: Format::Der }
    }
}

/// Returns the ECDSA algorithm of `aws-lc-rs` for a curve and a format. It has the default digest
/// of the curve, so `signing.rs` adapts other hashes to that length.
pub(crate) fn ecdsa_signer(curve: Curve, format: Format) -> &'static EcdsaSigningAlgorithm {
    match (curve, format) {
        (Curve::P256, Format::Der) => &signature::ECDSA_P256_SHA256_ASN1_SIGNING,
        (Curve::P384, Format::Der) => &signature::ECDSA_P384_SHA384_ASN1_SIGNING,
        (Curve::P521, Format::Der) => &signature::ECDSA_P521_SHA512_ASN1_SIGNING,
        (Curve::P256, Format::Fixed) => &signature::ECDSA_P256_SHA256_FIXED_SIGNING,
        (Curve::P384, Format::Fixed) => &signature::ECDSA_P384_SHA384_FIXED_SIGNING,
        (Curve::P521, Format::Fixed) => &signature::ECDSA_P521_SHA512_FIXED_SIGNING,
    }
}
