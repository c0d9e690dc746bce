//! The creation and the verification of signatures.

use aws_lc_rs::{
    digest,
    rsa::{self, KeySize},
    signature::{
        self, EcdsaVerificationAlgorithm, RsaParameters, RsaPssSaltLength, RsaSignatureEncoding,
        RsaSignaturePadding, VerificationAlgorithm,
    },
};

use crate::{
    Components, Curve, Digest, Error, Format, KeyKind, Padding, PrivateKey, PublicKey, Result,
    Salt, Scheme, private_key::Pair, salt, scheme::ecdsa_signer,
};

/// Length of the longest hash.
const HASH_BYTES_MAX: usize = 64;

impl PrivateKey {
    /// Signs a message.
    pub fn sign(&self, scheme: Scheme, message: &[u8]) -> Result<Vec<u8>> {
        match self.pair() {
            Pair::Ed25519(pair) => Ok(pair.try_sign(message)?.as_ref().to_vec()),
            _ => self.sign_prehashed(scheme, &scheme.digest.hash(message)),
        }
    }

    /// Signs the hash of a message. ECDSA ignores the digest of the scheme and takes a hash of any
    /// algorithm, as in Vault.
    pub fn sign_prehashed(&self, scheme: Scheme, hash: &[u8]) -> Result<Vec<u8>> {
        match self.pair() {
            Pair::Rsa(pair, _) => sign_rsa(pair, self.kind(), scheme, hash),
            Pair::Ecdsa(curve, pair) => {
                let hash = ecdsa_hash(*curve, scheme.digest, hash)?;
                let signature = match scheme.format {
                    Format::Der => pair.sign_digest(&hash),
                    format => pair.with_algorithm(ecdsa_signer(*curve, format))?.sign_digest(&hash),
                };
                Ok(signature?.as_ref().to_vec())
            }
            Pair::Ed25519(_) => Err(Error::Prehashed),
        }
    }
}

impl PublicKey {
    /// Reports whether a signature is valid for a message.
    pub fn verify(&self, scheme: Scheme, message: &[u8], signature: &[u8]) -> bool {
        match self.kind() {
            KeyKind::Ed25519 => {
                signature::ED25519.verify_sig(self.key_bytes(), message, signature).is_ok()
            }
            _ => self.verify_prehashed(scheme, &scheme.digest.hash(message), signature),
        }
    }

    /// Reports whether a signature is valid for the hash of a message. With Ed25519, it never is.
    pub fn verify_prehashed(&self, scheme: Scheme, hash: &[u8], signature: &[u8]) -> bool {
        self.check_prehashed(scheme, hash, signature).is_ok()
    }

    /// Fails if this key cannot verify any signature of the scheme. A caller can then report the
    /// cause, instead of calling a valid signature invalid.
    pub fn check_scheme(&self, scheme: Scheme) -> Result<()> {
        match self.kind() {
            kind @ KeyKind::Rsa(bits) => {
                rsa_verifier(kind, scheme)?;
                salt_length(bits, scheme).map(drop)
            }
            _ => Ok(()),
        }
    }

    /// Fails unless a signature is valid for the hash of a message.
    fn check_prehashed(&self, mut scheme: Scheme, hash: &[u8], signature: &[u8]) -> Result<()> {
        let kind = self.kind();
        let key = self.key_bytes();

        match self.components() {
            Components::Rsa { n, e } => {
                let hash = rsa_hash(kind, scheme.digest, hash)?;
                if scheme.padding == Padding::Pss(Salt::Auto) {
                    let bytes = salt::detect(n, e, scheme.digest, signature);
                    scheme.padding = Padding::Pss(Salt::Bytes(bytes.ok_or(Error::Library)?));
                }

                let salt = salt_length(kind.bits(), scheme)?;
                let verifier = rsa_verifier(kind, scheme)?.copy_with_pss_salt_length(salt);
                Ok(verifier.verify_digest_sig(key, &hash, signature)?)
            }
            Components::Ecdsa { curve, .. } => {
                let hash = ecdsa_hash(*curve, scheme.digest, hash)?;
                let verifier: &EcdsaVerificationAlgorithm =
                    ecdsa_signer(*curve, scheme.format).verification_algorithm();
                Ok(verifier.verify_digest_sig(key, &hash, signature)?)
            }
            Components::Ed25519(_) => Err(Error::Prehashed),
        }
    }
}

// === ECDSA ===

/// Pads or cuts a hash to the length of the curve's default digest, which `aws-lc-rs` requires.
///
/// ECDSA reads a hash as a number, from at most as many leading bits as the curve has (FIPS 186-5,
/// section 6.4.1). So adding leading zeros or cutting the end does not change the signature.
fn ecdsa_hash(curve: Curve, digest: Digest, hash: &[u8]) -> Result<digest::Digest> {
    if hash.is_empty() || hash.len() > HASH_BYTES_MAX {
        return Err(Error::HashLength { digest, bytes: hash.len() });
    }
    let algorithm = ecdsa_signer(curve, Format::Der).digest_algorithm();
    let mut number = vec![0; algorithm.output_len().saturating_sub(hash.len())];
    number.extend(hash.iter().take(algorithm.output_len()));
    Ok(digest::Digest::import_less_safe(&number, algorithm)?)
}

// === RSA ===

fn sign_rsa(pair: &rsa::KeyPair, kind: KeyKind, scheme: Scheme, hash: &[u8]) -> Result<Vec<u8>> {
    let hash = rsa_hash(kind, scheme.digest, hash)?;
    let encoding = RsaSignatureEncoding::get(rsa_padding(scheme), hash.algorithm())
        .ok_or(Error::UnsupportedDigest(kind, scheme.digest))?
        .copy_with_pss_salt_length(salt_length(kind.bits(), scheme)?);
    let mut signature = vec![0; pair.public_modulus_len()];
    pair.sign_digest(&encoding, &hash, &mut signature)?;
    Ok(signature)
}

fn rsa_hash(kind: KeyKind, digest: Digest, hash: &[u8]) -> Result<digest::Digest> {
    let algorithm = digest.algorithm().ok_or(Error::UnsupportedDigest(kind, digest))?;
    digest::Digest::import_less_safe(hash, algorithm)
        .map_err(|_| Error::HashLength { digest, bytes: hash.len() })
}

fn rsa_verifier(kind: KeyKind, scheme: Scheme) -> Result<&'static RsaParameters> {
    if scheme.digest == Digest::Sha1 && scheme.padding == Padding::Pkcs1 {
        return Ok(&signature::RSA_PKCS1_2048_8192_SHA1_FOR_LEGACY_USE_ONLY);
    }
    let verifier = |digest| RsaParameters::get(rsa_padding(scheme), digest, KeySize::Rsa2048);
    (scheme.digest.algorithm().and_then(verifier))
        .ok_or(Error::UnsupportedDigest(kind, scheme.digest))
}

fn rsa_padding(scheme: Scheme) -> RsaSignaturePadding {
    match scheme.padding {
        Padding::Pkcs1 => RsaSignaturePadding::PKCS1,
        Padding::Pss(_) => RsaSignaturePadding::PSS,
    }
}

/// Returns the salt length of a scheme in the form of `aws-lc-rs`. Fails if the salt is too long
/// for a modulus of `bits` bits.
fn salt_length(bits: u32, scheme: Scheme) -> Result<RsaPssSaltLength> {
    match scheme.padding {
        Padding::Pkcs1 | Padding::Pss(Salt::Digest) => Ok(RsaPssSaltLength::Digest),
        Padding::Pss(Salt::Auto) => Ok(RsaPssSaltLength::Max),
        Padding::Pss(Salt::Bytes(bytes)) => {
            let bytes_max = salt::bytes_max(bits, scheme.digest);
            let length = u16::try_from(bytes).ok().filter(|_| bytes <= bytes_max);
            length.map(RsaPssSaltLength::Custom).ok_or(Error::SaltLength(bytes_max))
        }
    }
}
