//! The identifiers of signature algorithms in certificates, requests and revocation lists.

use der::{
    Any, Decode, Sequence, Tag, Tagged,
    asn1::{AnyRef, ObjectIdentifier},
};
use x509_cert::spki::AlgorithmIdentifierOwned;

use crate::{Digest, Error, KeyKind, Padding, PublicKey, Result, Salt, Scheme, salt};

const fn oid(text: &str) -> ObjectIdentifier {
    ObjectIdentifier::new_unwrap(text)
}

const ED25519: ObjectIdentifier = oid("1.3.101.112");
/// Identifier of RSA-PSS signatures, and of keys that may make no others.
pub const PSS: ObjectIdentifier = oid("1.2.840.113549.1.1.10");
const MGF1: ObjectIdentifier = oid("1.2.840.113549.1.1.8");
/// Length of the salt if the parameters of RSA-PSS have none.
const SALT_BYTES_DEFAULT: u16 = 20;

type Table = [(Digest, ObjectIdentifier)];

const HASHES: &Table = &[
    (Digest::Sha1, oid("1.3.14.3.2.26")),
    (Digest::Sha224, oid("2.16.840.1.101.3.4.2.4")),
    (Digest::Sha256, oid("2.16.840.1.101.3.4.2.1")),
    (Digest::Sha384, oid("2.16.840.1.101.3.4.2.2")),
    (Digest::Sha512, oid("2.16.840.1.101.3.4.2.3")),
    (Digest::Sha3_256, oid("2.16.840.1.101.3.4.2.8")),
    (Digest::Sha3_384, oid("2.16.840.1.101.3.4.2.9")),
    (Digest::Sha3_512, oid("2.16.840.1.101.3.4.2.10")),
];
const RSA: &Table = &[
    (Digest::Sha1, oid("1.2.840.113549.1.1.5")),
    (Digest::Sha224, oid("1.2.840.113549.1.1.14")),
    (Digest::Sha256, oid("1.2.840.113549.1.1.11")),
    (Digest::Sha384, oid("1.2.840.113549.1.1.12")),
    (Digest::Sha512, oid("1.2.840.113549.1.1.13")),
];
const ECDSA: &Table = &[
    (Digest::Sha1, oid("1.2.840.10045.4.1")),
    (Digest::Sha224, oid("1.2.840.10045.4.3.1")),
    (Digest::Sha256, oid("1.2.840.10045.4.3.2")),
    (Digest::Sha384, oid("1.2.840.10045.4.3.3")),
    (Digest::Sha512, oid("1.2.840.10045.4.3.4")),
];

/// `RSASSA-PSS-params` of RFC 4055. The default hash algorithm, SHA-1, is not supported.
#[derive(Sequence)]
struct PssParameters {
    #[asn1(context_specific = "0", tag_mode = "EXPLICIT")]
    hash: AlgorithmIdentifierOwned,
    #[asn1(context_specific = "1", tag_mode = "EXPLICIT")]
    mask: AlgorithmIdentifierOwned,
    #[asn1(context_specific = "2", tag_mode = "EXPLICIT", optional = "true")]
    salt_bytes: Option<u16>,
}

/// Returns the identifier of the signatures that a key of this kind makes with a scheme.
pub fn algorithm(kind: KeyKind, scheme: Scheme) -> Result<AlgorithmIdentifierOwned> {
    let (oid, parameters) = match (kind, scheme.padding) {
        (KeyKind::Ed25519, _) => (ED25519, None),
        (KeyKind::Ecdsa(_), _) => (oid_of(ECDSA, kind, scheme.digest)?, None),
        (KeyKind::Rsa(_), Padding::Pkcs1) => (oid_of(RSA, kind, scheme.digest)?, Some(Any::null())),
        (KeyKind::Rsa(bits), Padding::Pss(length)) => {
            (PSS, Some(Any::encode_from(&pss_parameters(bits, scheme.digest, length)?)?))
        }
    };

    Ok(AlgorithmIdentifierOwned { oid, parameters })
}

fn pss_parameters(bits: u32, digest: Digest, length: Salt) -> Result<PssParameters> {
    let oid = oid_of(HASHES, KeyKind::Rsa(bits), digest)?;
    let hash = AlgorithmIdentifierOwned { oid, parameters: Some(Any::null()) };
    let mask = AlgorithmIdentifierOwned { oid: MGF1, parameters: Some(Any::encode_from(&hash)?) };

    let bytes_max = salt::bytes_max(bits, digest);
    let bytes = match length {
        Salt::Auto => bytes_max,
        Salt::Digest => digest.bytes(),
        Salt::Bytes(bytes) => bytes,
    };
    let bytes = u16::try_from(bytes).map_err(|_| Error::SaltLength(bytes_max))?;
    let salt_bytes = if bytes == SALT_BYTES_DEFAULT { None } else { Some(bytes) };
    Ok(PssParameters { hash, mask, salt_bytes })
}

/// Returns the scheme that an identifier names, or `None` if it is not one for this kind of key.
pub fn scheme(kind: KeyKind, algorithm: &AlgorithmIdentifierOwned) -> Option<Scheme> {
    match kind {
        KeyKind::Ed25519 => (algorithm.oid == ED25519).then_some(Scheme::new(Digest::Sha512)),
        KeyKind::Ecdsa(_) => digest_of(ECDSA, algorithm).map(Scheme::new),
        KeyKind::Rsa(_) if algorithm.oid == PSS => {
            let pss: PssParameters = algorithm.parameters.as_ref()?.decode_as().ok()?;
            let mask: AlgorithmIdentifierOwned = pss.mask.parameters.as_ref()?.decode_as().ok()?;
            let digest = digest_of(HASHES, &pss.hash)?;
            let salt = Salt::Bytes(pss.salt_bytes.unwrap_or(SALT_BYTES_DEFAULT).into());
            let scheme = Scheme { padding: Padding::Pss(salt), ..Scheme::new(digest) };
            (pss.mask.oid == MGF1 && mask.oid == pss.hash.oid).then_some(scheme)
        }
        KeyKind::Rsa(_) => digest_of(RSA, algorithm).map(Scheme::new),
    }
}

/// Reports whether a signature with this algorithm is valid. It accepts SHA-1, so a caller that
/// must refuse SHA-1 checks [`scheme`] too.
pub fn verify(
    key: &PublicKey,
    algorithm: &AlgorithmIdentifierOwned,
    message: &[u8],
    signature: &[u8],
) -> bool {
    scheme(key.kind(), algorithm).is_some_and(|scheme| key.verify(scheme, message, signature))
}

/// Returns the algorithm and the hash in a `DigestInfo`, which the padding of PKCS #1 1.5 signs.
pub fn digest_info(der: &[u8]) -> Option<(Digest, &[u8])> {
    let fields = Vec::<AnyRef<'_>>::from_der(der).ok()?;
    let [algorithm, hash] = fields.as_slice() else { return None };
    let algorithm: AlgorithmIdentifierOwned = algorithm.decode_as().ok()?;
    // `aws-lc-rs` builds the `DigestInfo` itself, always with `NULL` parameters. So it cannot sign
    // any other form.
    let is_standard = algorithm.parameters == Some(Any::null()) && hash.tag() == Tag::OctetString;
    Some((digest_of(HASHES, &algorithm)?, hash.value())).filter(|_| is_standard)
}

fn oid_of(table: &Table, kind: KeyKind, digest: Digest) -> Result<ObjectIdentifier> {
    let row = table.iter().find(|(known, _)| *known == digest);
    row.map(|(_, oid)| *oid).ok_or(Error::UnsupportedDigest(kind, digest))
}

fn digest_of(table: &Table, algorithm: &AlgorithmIdentifierOwned) -> Option<Digest> {
    table.iter().find(|(_, oid)| *oid == algorithm.oid).map(|(digest, _)| *digest)
}
