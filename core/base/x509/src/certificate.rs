//! The fields of an X.509 certificate of any version (RFC 5280, section 4.1).

use std::ops::RangeInclusive;

use aws_lc_rs::digest::{SHA256, digest};

use crate::{
    Extension, Name, Signed,
    der::{FIELD_0, INTEGER, OID, PLAIN_0, SEQUENCE, content, fields, items, optional, time},
    signed::key_parts,
};

/// Minimum size of an RSA key. The TLS library refuses shorter keys.
pub const RSA_BITS_MIN: usize = 2048;
/// Maximum length of a serial number. RFC 5280 allows 20 bytes, but some authorities use more.
pub(crate) const SERIAL_BYTES_MAX: usize = 64;

/// The identifier `rsaEncryption` (1.2.840.113549.1.1.1) in DER.
const RSA_ENCRYPTION: &[u8] = &[OID, 9, 0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 1];
/// The field `version` of an X.509 version 3 certificate in DER. Versions count from 0.
const VERSION_3: &[u8] = &[FIELD_0, 3, INTEGER, 1, 2];
/// The tags of the fields of a `TBSCertificate`: version, serial number, signature algorithm,
/// issuer, validity, subject, public key, the two unique IDs, and extensions.
const TAGS: [u8; 10] = [
    FIELD_0,
    INTEGER,
    SEQUENCE,
    SEQUENCE,
    SEQUENCE,
    SEQUENCE,
    SEQUENCE,
    PLAIN_0 + 1,
    PLAIN_0 + 2,
    FIELD_0 + 3,
];

/// A certificate whose signature and extensions are not verified.
#[derive(Clone, Debug, PartialEq)]
pub struct Certificate {
    /// The original bytes.
    pub der: Vec<u8>,
    /// Whether the certificate has the version that allows extensions.
    pub is_version_3: bool,
    /// Content of the DER integer.
    pub serial: Vec<u8>,
    /// Name of the authority that has signed the certificate.
    pub issuer: Name,
    /// The times `notBefore` and `notAfter`.
    pub validity: RangeInclusive<i64>,
    /// Name of the holder.
    pub subject: Name,
    /// `SubjectPublicKeyInfo` in DER.
    pub public_key: Vec<u8>,
    /// The extensions, in their order.
    pub extensions: Vec<Extension>,
    /// Signature algorithm as named inside the signed part.
    pub(crate) algorithm: Vec<u8>,
}

impl Certificate {
    /// Parses a certificate in DER.
    pub fn parse(der: &[u8]) -> Option<Self> {
        let signed = Signed::parse(der).filter(|it| it.appendix.is_none())?;
        let [version, serial, algorithm, issuer, validity, subject, key, _, _, extensions] =
            fields(TAGS, signed.data)?;
        let [start, end] = items(validity?)?.try_into().ok()?;
        let extensions = optional(extensions, |field| Extension::parse_all(content(field)?))?;
        Some(Self {
            der: der.to_vec(),
            is_version_3: version == Some(VERSION_3),
            serial: content(serial?).filter(|it| it.len() <= SERIAL_BYTES_MAX)?.to_vec(),
            issuer: Name::parse(issuer?)?,
            validity: time(start)?..=time(end)?,
            subject: Name::parse(subject?)?,
            public_key: key?.to_vec(),
            extensions: extensions.unwrap_or_default(),
            algorithm: algorithm?.to_vec(),
        })
    }

    /// Reports whether this certificate names `issuer`, and has its signature.
    pub fn is_issued_by(&self, issuer: &Self) -> bool {
        let is_valid =
            |it: Signed<'_>| it.algorithm == self.algorithm && it.is_by(&issuer.public_key);
        self.issuer == issuer.subject && Signed::parse(&self.der).is_some_and(is_valid)
    }

    /// Reports whether the certificate may issue others once it is trusted. Roots of version 1
    /// have no extensions that could say so.
    pub fn can_be_root(&self) -> bool {
        self.is_authority() || !self.is_version_3 && self.is_self_issued()
    }

    pub(crate) fn is_self_issued(&self) -> bool {
        self.issuer == self.subject
    }

    /// Returns the number of bits of the key, if it is an RSA key that is too short.
    pub fn short_key_bits(&self) -> Option<usize> {
        let (_, key) = key_parts(&self.public_key).filter(|it| it.0.starts_with(RSA_ENCRYPTION))?;
        let modulus = content(items(key)?.first()?)?;
        let bits = modulus.len() * 8 - modulus.first()?.leading_zeros() as usize;
        // The TLS library counts whole bytes.
        (bits.next_multiple_of(8) < RSA_BITS_MIN).then_some(bits)
    }

    /// Returns the SHA-256 of the certificate in hex.
    pub fn fingerprint(&self) -> String {
        hex::encode(digest(&SHA256, &self.der))
    }
}
