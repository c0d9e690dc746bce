//! Public keys and their formats.

use der::Decode;
use x509_cert::spki::SubjectPublicKeyInfoRef;

use crate::{Components, Error, KeyKind, Result, pem};

const RSA_BITS_MIN: u32 = 2048;
/// Maximum length of an RSA exponent. `aws-lc-rs` takes 33 bits.
const EXPONENT_BYTES_MAX: usize = 5;
/// First byte of a sequence in DER.
pub(crate) const SEQUENCE: u8 = 0x30;

/// A valid public key.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct PublicKey {
    key: crypto::signature::PublicKey,
    kind: KeyKind,
    /// Length of the raw key bytes, which are at the end of the DER form.
    key_length: usize,
}

impl PublicKey {
    /// Reads the first public key or certificate of PEM input, or a public key in DER.
    pub fn parse(input: &[u8]) -> Result<Self> {
        if !tls::is_pem(input) {
            let is_der = input.first() == Some(&SEQUENCE);
            return if is_der { Self::from_der(input) } else { Err(Error::NoPublicKey) };
        }
        // Only the error matters here: a damaged block gets its own message instead of
        // `NoPublicKey`.
        pem::blocks(input)?;
        Self::from_der(&tls::public_key(input).map_err(|_| Error::NoPublicKey)?)
    }

    /// Reads a `SubjectPublicKeyInfo`, or an RSA key in the form of PKCS #1.
    pub fn from_der(der: &[u8]) -> Result<Self> {
        // The library would also take any 32 bytes, as a raw Ed25519 key.
        if der.first() != Some(&SEQUENCE) || der.len() == 32 {
            return Err(Error::InvalidKey);
        }
        Self::new(crypto::signature::PublicKey::from_der(der).map_err(|_| Error::InvalidKey)?)
    }

    /// Checks the numbers of a key. Leading zeros may be missing or superfluous.
    pub fn from_components(components: Components) -> Result<Self> {
        Self::new(crypto::signature::PublicKey::new(components).map_err(|_| Error::InvalidKey)?)
    }

    /// Returns the algorithm and the size of the key.
    pub fn kind(&self) -> KeyKind {
        self.kind
    }

    /// Returns the key as a `SubjectPublicKeyInfo` in DER.
    pub fn der(&self) -> &[u8] {
        self.key.der()
    }

    /// Returns the key as a PEM block with the label `PUBLIC KEY`.
    pub fn to_pem(&self) -> String {
        tls::public_key_pem(self.der())
    }

    /// Returns the numbers of the key.
    pub fn components(&self) -> &Components {
        self.key.components()
    }

    /// Returns the key without its algorithm: PKCS #1, an uncompressed point, or the 32 bytes of
    /// Ed25519.
    pub fn key_bytes(&self) -> &[u8] {
        let der = self.der();
        der.get(der.len().saturating_sub(self.key_length)..).unwrap_or_default()
    }

    fn new(key: crypto::signature::PublicKey) -> Result<Self> {
        let kind = match key.components() {
            Components::Rsa { n, e } => KeyKind::Rsa(rsa_bits(n, e).ok_or(Error::InvalidKey)?),
            Components::Ecdsa { curve, .. } => KeyKind::Ecdsa(*curve),
            Components::Ed25519(_) => KeyKind::Ed25519,
        };
        let info = SubjectPublicKeyInfoRef::from_der(key.der())?;
        let key_length = info.subject_public_key.raw_bytes().len();
        Ok(Self { key, kind, key_length })
    }
}

/// Returns the size of the modulus, or `None` if the key is too weak or its exponent is invalid.
fn rsa_bits(n: &[u8], e: &[u8]) -> Option<u32> {
    let bits = u32::try_from(8 * n.len()).ok()? - n.first()?.leading_zeros();
    let is_odd = |number: &[u8]| number.last().is_some_and(|byte| byte % 2 == 1);
    let is_valid = is_odd(n) && is_odd(e) && e != [1] && e.len() <= EXPONENT_BYTES_MAX;
    (is_valid && bits >= RSA_BITS_MIN).then_some(bits)
}
