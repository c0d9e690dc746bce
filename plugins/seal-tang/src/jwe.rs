//! The stored format: a compact JSON Web Encryption (RFC 7516) with the header of Clevis's pin `tang`.
//!
//! The compact form has no field for additional data. So the protected header, which AES-GCM
//! authenticates, contains the hash of that data.

use aes_gcm::{AeadInOut, Aes256Gcm, KeyInit, Tag};
use p521::{PublicKey, elliptic_curve::point::AffineCoordinates};
use plugin_api::Secret;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use zeroize::Zeroizing;

use crate::jwk::{self, decode, encode};

/// Maximum size of a secret.
pub(crate) const PLAINTEXT_BYTES_MAX: usize = 4 << 10;
/// Maximum size of a JWE, which leaves room for the longest secret and URL.
const JWE_BYTES_MAX: usize = 16 << 10;
const CIPHER: &str = "A256GCM";
/// Name of the header parameter with the SHA-256 hash of the additional data.
const AAD_HASH: &str = "strongroom_aad";

/// The two public keys whose shared point encrypts a JWE.
pub(crate) struct Parties {
    /// The exchange key of the Tang server.
    pub(crate) server: PublicKey,
    /// The ephemeral key, whose private part is discarded after the encryption.
    pub(crate) client: PublicKey,
}

/// A parsed JWE.
pub(crate) struct Jwe<'a> {
    pub(crate) parties: Parties,
    /// The encoded header.
    protected: &'a str,
    nonce: [u8; 12],
    ciphertext: Vec<u8>,
    tag: Tag,
}

/// Encrypts a secret with the shared point of the parties. Only Clevis reads the `url` in the result.
pub(crate) fn encrypt(
    parties: &Parties,
    shared: &PublicKey,
    nonce: [u8; 12],
    url: &str,
    plaintext: &Secret<Vec<u8>>,
    aad: &[u8],
) -> Option<String> {
    let tang = json!({ "url": url, "adv": { "keys": [jwk::to_json(&parties.server)] } });
    let header = json!({
        "alg": "ECDH-ES",
        "enc": CIPHER,
        "kid": jwk::thumbprint(&parties.server),
        "epk": jwk::to_json(&parties.client),
        "clevis": { "pin": "tang", "tang": tang },
        AAD_HASH: encode(Sha256::digest(aad)),
    });
    let protected = encode(header.to_string());

    let mut buffer = Zeroizing::new(plaintext.expose().clone());
    let tag = cipher(shared)?
        .encrypt_inout_detached(&nonce.into(), protected.as_bytes(), buffer.as_mut_slice().into())
        .ok()?;
    Some(format!("{protected}..{}.{}.{}", encode(nonce), encode(&*buffer), encode(tag)))
}

impl<'a> Jwe<'a> {
    /// Parses a result of [`encrypt`]. Returns `None` if it is malformed, or is for another `aad`.
    pub(crate) fn parse(stored: &'a [u8], aad: &[u8]) -> Option<Self> {
        let text = str::from_utf8(stored).ok().filter(|text| text.len() <= JWE_BYTES_MAX)?;
        let [protected, "", nonce, ciphertext, tag] = text.split('.').collect::<Vec<_>>()[..]
        else {
            return None;
        };

        let header: Value = serde_json::from_slice(&decode(protected)?).ok()?;
        let server = jwk::parse(header.pointer("/clevis/tang/adv/keys/0")?)?;
        let client = jwk::parse(header.get("epk")?)?;
        if header.get(AAD_HASH)?.as_str()? != encode(Sha256::digest(aad)) {
            return None;
        }

        Some(Self {
            parties: Parties { server, client },
            protected,
            nonce: decode(nonce)?.try_into().ok()?,
            ciphertext: decode(ciphertext)?,
            tag: Tag::try_from(decode(tag)?.as_slice()).ok()?,
        })
    }

    /// Decrypts the secret with the shared point of the parties.
    pub(crate) fn decrypt(self, shared: &PublicKey) -> Option<Secret<Vec<u8>>> {
        let Self { protected, nonce, ciphertext: mut buffer, tag, .. } = self;
        let (nonce, header) = (nonce.into(), protected.as_bytes());

        let cipher = cipher(shared)?;
        cipher.decrypt_inout_detached(&nonce, header, buffer.as_mut_slice().into(), &tag).ok()?;
        Some(Secret::new(buffer))
    }
}

/// Derives the cipher with the Concat KDF, which needs one hash here (RFC 7518, section 4.6.2).
fn cipher(shared: &PublicKey) -> Option<Aes256Gcm> {
    const ROUND: u32 = 1;
    const KEY_BITS: u32 = 256;
    /// The lengths of the absent parameters `apu` and `apv`.
    const NO_PARTY_INFO: [u8; 8] = [0; 8];

    let hash = Sha256::new()
        .chain_update(ROUND.to_be_bytes())
        .chain_update(shared.as_affine().x())
        .chain_update((CIPHER.len() as u32).to_be_bytes())
        .chain_update(CIPHER)
        .chain_update(NO_PARTY_INFO)
        .chain_update(KEY_BITS.to_be_bytes());
    let key = Zeroizing::new(<[u8; 32]>::from(hash.finalize()));
    Aes256Gcm::new_from_slice(key.as_slice()).ok()
}
