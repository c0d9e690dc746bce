//! Private keys: their generation and their formats.

use std::{
    fmt,
    sync::{Arc, OnceLock},
};

use aws_lc_rs::{
    encoding::{AsDer, EcPrivateKeyRfc5915Der, Pkcs8V1Der},
    rsa::{self, KeySize, PrivateDecryptingKey},
    signature::{EcdsaKeyPair, Ed25519KeyPair, KeyPair},
};
use der::{Decode, Tag, Tagged, asn1::AnyRef};
use zeroize::Zeroizing;

use crate::{
    Components, Curve, Error, Format, KeyKind, PublicKey, Result, pem, public_key::SEQUENCE,
    scheme::ecdsa_signer,
};

/// A private key with its public key. Clones share the key.
#[derive(Clone)]
pub struct PrivateKey(Arc<Halves>);

struct Halves {
    pair: Pair,
    public: PublicKey,
}

/// The key pair in the types of `aws-lc-rs`.
pub(crate) enum Pair {
    /// The library has another type for decryption, which is made at its first use.
    Rsa(rsa::KeyPair, OnceLock<PrivateDecryptingKey>),
    Ecdsa(Curve, EcdsaKeyPair),
    Ed25519(Ed25519KeyPair),
}

impl Pair {
    pub(crate) fn rsa(pair: rsa::KeyPair) -> Self {
        Self::Rsa(pair, OnceLock::new())
    }
}

impl PrivateKey {
    /// Generates a key. An RSA key has 2048, 3072, 4096 or 8192 bits, and can take seconds.
    pub fn generate(kind: KeyKind) -> Result<Self> {
        let rsa = |size| rsa::KeyPair::generate(size).map(Pair::rsa);
        Self::new(match kind {
            KeyKind::Rsa(2048) => rsa(KeySize::Rsa2048)?,
            KeyKind::Rsa(3072) => rsa(KeySize::Rsa3072)?,
            KeyKind::Rsa(4096) => rsa(KeySize::Rsa4096)?,
            KeyKind::Rsa(8192) => rsa(KeySize::Rsa8192)?,
            KeyKind::Rsa(bits) => return Err(Error::RsaBits(bits)),
            KeyKind::Ecdsa(curve) => {
                Pair::Ecdsa(curve, EcdsaKeyPair::generate(ecdsa_signer(curve, Format::Der))?)
            }
            KeyKind::Ed25519 => Pair::Ed25519(Ed25519KeyPair::generate()?),
        })
    }

    /// Reads the first private key of PEM input, or a key in DER. Refuses an encrypted key.
    pub fn parse(input: &[u8]) -> Result<Self> {
        if !tls::is_pem(input) {
            let is_der = input.first() == Some(&SEQUENCE);
            return if is_der { Self::from_der(input) } else { Err(Error::NoPrivateKey) };
        }
        let is_key = |block: &pem::Block| {
            block.label.ends_with("PRIVATE KEY") && !block.label.starts_with("OPENSSH")
        };
        let block = pem::blocks(input)?.into_iter().find(is_key).ok_or(Error::NoPrivateKey)?;
        if block.is_encrypted { Err(Error::Encrypted) } else { Self::from_der(&block.der) }
    }

    /// Reads a key in PKCS #8, PKCS #1 or SEC 1.
    pub fn from_der(der: &[u8]) -> Result<Self> {
        // This also reads PKCS #8 with the identifier of RSA-PSS, as some HSMs export it.
        let rsa = || rsa::KeyPair::from_der(inner_key(der).unwrap_or(der));
        let ecdsa = |curve| {
            let pair = EcdsaKeyPair::from_private_key_der(ecdsa_signer(curve, Format::Der), der);
            Some(Pair::Ecdsa(curve, pair.ok()?))
        };
        let pair = (rsa().ok().map(Pair::rsa))
            .or_else(|| Ed25519KeyPair::from_pkcs8(der).ok().map(Pair::Ed25519))
            .or_else(|| Curve::ALL.into_iter().find_map(ecdsa));
        Self::new(pair.ok_or(Error::InvalidKey)?)
    }

    /// Returns the algorithm and the size of the key.
    pub fn kind(&self) -> KeyKind {
        self.public_key().kind()
    }

    /// Returns the key that verifies the signatures of this key.
    pub fn public_key(&self) -> &PublicKey {
        &self.0.public
    }

    /// Returns the key in PKCS #8.
    pub fn to_pkcs8_der(&self) -> Result<Zeroizing<Vec<u8>>> {
        Ok(Zeroizing::new(match self.pair() {
            Pair::Rsa(pair, _) => AsDer::<Pkcs8V1Der<'_>>::as_der(pair)?.as_ref().to_vec(),
            Pair::Ecdsa(_, pair) => pair.to_pkcs8v1()?.as_ref().to_vec(),
            Pair::Ed25519(pair) => pair.to_pkcs8v1()?.as_ref().to_vec(),
        }))
    }

    /// Returns an RSA key in PKCS #1, an ECDSA key in SEC 1, and an Ed25519 key in PKCS #8.
    pub fn to_traditional_der(&self) -> Result<Zeroizing<Vec<u8>>> {
        match self.pair() {
            Pair::Rsa(..) => {
                let pkcs8 = self.to_pkcs8_der()?;
                Ok(Zeroizing::new(inner_key(&pkcs8).ok_or(Error::Library)?.to_vec()))
            }
            Pair::Ecdsa(_, pair) => {
                let sec1: EcPrivateKeyRfc5915Der<'_> = pair.private_key().as_der()?;
                Ok(Zeroizing::new(sec1.as_ref().to_vec()))
            }
            Pair::Ed25519(_) => self.to_pkcs8_der(),
        }
    }

    /// Returns the key as a PEM block in PKCS #8.
    pub fn to_pkcs8_pem(&self) -> Result<Zeroizing<String>> {
        Ok(Zeroizing::new(pem::encode("PRIVATE KEY", &self.to_pkcs8_der()?)))
    }

    /// Returns the key as a PEM block, in the format of [`Self::to_traditional_der`].
    pub fn to_traditional_pem(&self) -> Result<Zeroizing<String>> {
        let label = match self.pair() {
            Pair::Rsa(..) => "RSA PRIVATE KEY",
            Pair::Ecdsa(..) => "EC PRIVATE KEY",
            Pair::Ed25519(_) => "PRIVATE KEY",
        };
        Ok(Zeroizing::new(pem::encode(label, &self.to_traditional_der()?)))
    }

    pub(crate) fn pair(&self) -> &Pair {
        &self.0.pair
    }

    /// Derives the public key of a pair. Fails if [`PublicKey`] rejects that key.
    pub(crate) fn new(pair: Pair) -> Result<Self> {
        let public = match &pair {
            Pair::Rsa(pair, _) => PublicKey::from_der(pair.public_key().as_ref()),
            Pair::Ecdsa(curve, pair) => {
                // An uncompressed point has one byte before its two coordinates.
                let point = pair.public_key().as_ref().get(1..).unwrap_or_default();
                let (x, y) = point.split_at(point.len() / 2);
                PublicKey::from_components(Components::Ecdsa {
                    curve: *curve,
                    x: x.to_vec(),
                    y: y.to_vec(),
                })
            }
            Pair::Ed25519(pair) => {
                PublicKey::from_components(Components::Ed25519(pair.public_key().as_ref().to_vec()))
            }
        }?;
        Ok(Self(Arc::new(Halves { pair, public })))
    }
}

impl fmt::Debug for PrivateKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PrivateKey({})", self.kind())
    }
}

/// Returns the key inside PKCS #8, which follows the version and the algorithm.
fn inner_key(pkcs8: &[u8]) -> Option<&[u8]> {
    let key = *Vec::<AnyRef<'_>>::from_der(pkcs8).ok()?.get(2)?;
    (key.tag() == Tag::OctetString).then(|| key.value())
}
