//! Private keys, their types, and the signatures that they make.

use std::sync::Arc;

use keypair::{Curve, Digest, KeyKind, Padding, PrivateKey, PublicKey, Salt};
use sdk::{Context, Error, Result};
use x509_cert::{
    AlgorithmIdentifier,
    der::{Decode, Tag, asn1::BitStringRef},
    spki::SubjectPublicKeyInfoOwned,
};
use zeroize::Zeroizing;

use super::{PEM_BYTES_MAX, check_size, encode, invalid, wrap};

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum KeyType {
    Rsa,
    Ec,
    Ed25519,
}

impl KeyType {
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Rsa => "rsa",
            Self::Ec => "ec",
            Self::Ed25519 => "ed25519",
        }
    }
}

/// The type and size of a key.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) struct KeySpec {
    pub(crate) kind: KeyType,
    /// Zero for Ed25519.
    pub(crate) bits: u16,
}

impl KeySpec {
    /// Checks the parameters `key_type` and `key_bits`. Zero bits select the default size.
    pub(crate) fn new(key_type: &str, key_bits: i64) -> Result<Self> {
        match key_type {
            "rsa" => Ok(Self { kind: KeyType::Rsa, bits: rsa_bits(key_bits)? }),
            "ec" => Ok(Self { kind: KeyType::Ec, bits: ec_bits(key_bits)? }),
            "ed25519" => Ok(Self { kind: KeyType::Ed25519, bits: 0 }),
            _ => {
                let name = key_type.escape_debug();
                Err(Error::invalid(format!("unknown key type {name}; use rsa, ec or ed25519")))
            }
        }
    }

    /// Returns the type and size of a `SubjectPublicKeyInfo`.
    pub(crate) fn of_public(public_key: &[u8]) -> Result<Self> {
        let key = PublicKey::from_der(public_key).map_err(|error| invalid("public key", error))?;
        Ok(Self::of(key.kind()))
    }

    fn of(kind: KeyKind) -> Self {
        let bits = kind.bits().try_into().unwrap_or(u16::MAX);
        match kind {
            KeyKind::Rsa(_) => Self { kind: KeyType::Rsa, bits },
            KeyKind::Ecdsa(_) => Self { kind: KeyType::Ec, bits },
            KeyKind::Ed25519 => Self { kind: KeyType::Ed25519, bits: 0 },
        }
    }

    /// Reports whether generating such a key, or signing with it, must run on another thread. That
    /// holds for RSA, P-384 and P-521.
    pub(crate) fn is_slow(self) -> bool {
        self.bits > 256
    }

    fn generate(&self) -> Result<Key> {
        let kind = match (self.kind, self.bits) {
            (KeyType::Rsa, bits) => KeyKind::Rsa(bits.into()),
            (KeyType::Ec, 384) => KeyKind::Ecdsa(Curve::P384),
            (KeyType::Ec, 521) => KeyKind::Ecdsa(Curve::P521),
            (KeyType::Ec, _) => KeyKind::Ecdsa(Curve::P256),
            (KeyType::Ed25519, _) => KeyKind::Ed25519,
        };
        PrivateKey::generate(kind).map(Key).map_err(Error::internal)
    }
}

fn rsa_bits(key_bits: i64) -> Result<u16> {
    match key_bits {
        0 => Ok(2048),
        2048 | 3072 | 4096 | 8192 => key_bits.try_into().map_err(Error::internal),
        ..2048 => Err(Error::invalid(format!(
            "RSA keys < 2048 bits are unsafe and not supported: got {key_bits}"
        ))),
        _ => Err(Error::invalid(format!(
            "unsupported bit length for RSA key: {key_bits}; use 2048, 3072, 4096 or 8192"
        ))),
    }
}

fn ec_bits(key_bits: i64) -> Result<u16> {
    match key_bits {
        0 => Ok(256),
        256 | 384 | 521 => key_bits.try_into().map_err(Error::internal),
        _ => Err(Error::invalid(format!(
            "unsupported bit length for EC key: {key_bits}; use 256, 384 or 521"
        ))),
    }
}

/// The digest and the padding of a signature.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub(crate) struct Scheme {
    /// Size of the digest, or zero for the default of the key.
    pub(crate) bits: u16,
    pub(crate) use_pss: bool,
    /// Whether `bits` also holds for ECDSA, whose digest otherwise follows the curve.
    pub(crate) overrides_curve: bool,
}

impl Scheme {
    /// Checks the parameters `signature_bits` and `use_pss`.
    pub(crate) fn new(signature_bits: i64, use_pss: bool) -> Result<Self> {
        match u16::try_from(signature_bits) {
            Ok(bits @ (0 | 256 | 384 | 512)) => Ok(Self { bits, use_pss, overrides_curve: false }),
            _ => Err(Error::invalid(format!(
                "unsupported hash signature algorithm: {signature_bits}; set signature_bits to \
                 256, 384 or 512"
            ))),
        }
    }

    /// Adapts the scheme to the `SubjectPublicKeyInfo` of an issuer. An RSA-PSS key demands that
    /// padding, and may demand a digest and a minimum salt length (RFC 4055, section 3.3).
    pub(crate) fn for_issuer(self, public_key: &[u8]) -> Result<Self> {
        let algorithm = SubjectPublicKeyInfoOwned::from_der(public_key).ok().map(|it| it.algorithm);
        let Some(algorithm) = algorithm.filter(|it| it.oid == keypair::x509::PSS) else {
            return Ok(self);
        };
        if algorithm.parameters.is_none() {
            return Ok(Self { use_pss: true, ..self });
        }

        let key = PublicKey::from_der(public_key).ok();
        let demanded = key.and_then(|key| keypair::x509::scheme(key.kind(), &algorithm));
        let bits = match demanded.map(|it| (it.digest, it.padding)) {
            Some((Digest::Sha256, Padding::Pss(Salt::Bytes(..=32)))) => 256,
            Some((Digest::Sha384, Padding::Pss(Salt::Bytes(..=48)))) => 384,
            Some((Digest::Sha512, Padding::Pss(Salt::Bytes(..=64)))) => 512,
            _ => {
                return Err(Error::invalid(
                    "the CA cannot sign, because its RSA-PSS key has unsupported parameters; use \
                     SHA-256, SHA-384 or SHA-512 for both the message and the mask, and a salt no \
                     longer than the hash",
                ));
            }
        };
        Ok(Self { bits, use_pss: true, ..self })
    }

    /// Returns the digest and the padding with which a key of this kind signs.
    fn for_key(self, kind: KeyKind) -> keypair::Scheme {
        let is_rsa = matches!(kind, KeyKind::Rsa(_));
        let bits = if is_rsa || self.overrides_curve { self.bits } else { 0 };
        let digest = match bits {
            256 => Digest::Sha256,
            384 => Digest::Sha384,
            512 => Digest::Sha512,
            _ => kind.default_digest(),
        };

        if is_rsa && self.use_pss {
            keypair::Scheme::pss(digest)
        } else {
            keypair::Scheme::new(digest)
        }
    }
}

/// The structure in which a private key is encoded.
#[derive(Clone, Copy)]
pub(crate) enum KeyStructure {
    Pkcs8,
    /// The traditional form of the key's type, such as PKCS #1 or SEC 1.
    Traditional,
}

/// A private key. Two keys are equal if their public keys are.
#[derive(Clone)]
pub(crate) struct Key(PrivateKey);

impl PartialEq for Key {
    fn eq(&self, other: &Self) -> bool {
        self.public_key() == other.public_key()
    }
}

impl Key {
    /// Generates a key. Keys of P-256 and Ed25519 take less time than a change of threads.
    pub(crate) async fn generate(cx: &Context<'_>, spec: KeySpec) -> Result<Arc<Self>> {
        match spec.is_slow() {
            true if spec.kind == KeyType::Rsa => cx.generate_rsa(spec, KeySpec::generate).await,
            true => cx.compute(spec, KeySpec::generate).await,
            false => spec.generate().map(Arc::new),
        }
    }

    /// Reads the first key of a PEM text.
    pub(crate) fn from_pem(field: &str, text: &str) -> Result<Self> {
        check_size(field, text.len(), PEM_BYTES_MAX)?;
        PrivateKey::parse(text.as_bytes()).map(Self).map_err(|error| invalid(field, error))
    }

    /// Reads a key in the form of PKCS #8, PKCS #1 or SEC 1.
    pub(crate) fn from_der(field: &str, der: &[u8]) -> Result<Self> {
        PrivateKey::from_der(der).map(Self).map_err(|error| invalid(field, error))
    }

    /// Returns the `SubjectPublicKeyInfo`.
    pub(crate) fn public_key(&self) -> &[u8] {
        self.0.public_key().der()
    }

    pub(crate) fn spec(&self) -> KeySpec {
        KeySpec::of(self.0.kind())
    }

    /// Returns the private key in DER.
    pub(crate) fn to_der(&self, structure: KeyStructure) -> Result<Zeroizing<Vec<u8>>> {
        let der = match structure {
            KeyStructure::Pkcs8 => self.0.to_pkcs8_der(),
            KeyStructure::Traditional => self.0.to_traditional_der(),
        };
        der.map_err(Error::internal)
    }

    /// Returns the key like [`to_der`](Self::to_der), as PEM without a final line end.
    pub(crate) fn to_pem(&self, structure: KeyStructure) -> Result<Zeroizing<String>> {
        let pem = match structure {
            KeyStructure::Pkcs8 => self.0.to_pkcs8_pem(),
            KeyStructure::Traditional => self.0.to_traditional_pem(),
        };
        let mut pem = pem.map_err(Error::internal)?;

        let length = pem.trim_end().len();
        pem.truncate(length);
        Ok(pem)
    }

    pub(crate) fn algorithm(&self, scheme: Scheme) -> Result<AlgorithmIdentifier> {
        let kind = self.0.kind();
        keypair::x509::algorithm(kind, scheme.for_key(kind)).map_err(Error::internal)
    }

    /// Signs `content`, and returns the DER sequence of the content, the algorithm and the
    /// signature, as in a certificate. Blocks the thread if the key is slow.
    pub(crate) fn sign_and_wrap(&self, scheme: Scheme, content: &[u8]) -> Result<Vec<u8>> {
        let signature =
            self.0.sign(scheme.for_key(self.0.kind()), content).map_err(Error::internal)?;
        let signature = encode(&BitStringRef::from_bytes(&signature).map_err(Error::internal)?)?;
        wrap(Tag::Sequence, &[content, &encode(&self.algorithm(scheme)?)?, &signature])
    }
}
