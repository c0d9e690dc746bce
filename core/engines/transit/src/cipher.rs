//! Encryption and decryption of one value, in Vault's format.
//!
//! A ciphertext is `vault:v<version>:` and then base64. For a symmetric cipher, the bytes are the
//! nonce, the encrypted data and the tag. For RSA they are the encrypted block.

use std::sync::Arc;

use aws_lc_rs::aead::{self, Aad, LessSafeKey, Nonce, UnboundKey};
use base64::Engine as _;
use chacha20poly1305::{
    KeyInit as _, XChaCha20Poly1305, XNonce,
    aead::{Aead as _, Payload},
};
use keypair::{Digest, Encryption};
use sdk::{Error, Result};
use zeroize::Zeroizing;

use crate::{
    batch,
    key::PREFIX,
    kind::{KeyType, escaped_excerpt},
    record::{Record, Version},
};

const TAG_BYTES: usize = 16;
/// Size of the derived key from which scheme 3 of convergent encryption computes nonces.
const NONCE_KEY_BYTES: usize = 32;

/// The parameters that encryption and decryption must agree on. Each may be empty.
#[derive(Clone, Copy)]
pub(crate) struct Options<'a> {
    pub(crate) context: &'a [u8],
    pub(crate) associated_data: &'a [u8],
    /// Only scheme 1 of convergent encryption takes a nonce from the client.
    pub(crate) nonce: &'a [u8],
    pub(crate) padding_scheme: &'a str,
}

/// The result of an encryption.
pub(crate) struct Encrypted {
    pub(crate) ciphertext: String,
    pub(crate) key_version: u32,
}

/// Encrypts with the version `requested`, or with the latest for 0.
pub(crate) fn encrypt(
    key: &Record,
    requested: i64,
    plaintext: &[u8],
    options: Options<'_>,
) -> Result<Encrypted> {
    let padding = check_options(key.kind, "encryption", options)?;
    let number = key.version_for(requested, "encryption")?;
    let version = key.version(number)?;
    if !options.nonce.is_empty() && convergent_scheme(key, version) != Some(1) {
        return Err(Error::invalid("provided nonce not allowed for this key"));
    }

    // A convergent nonce does not depend on the associated data. Two tags under one nonce reveal
    // the authentication key.
    if key.convergent && !options.associated_data.is_empty() {
        return Err(Error::invalid(
            "a convergent key cannot encrypt with associated_data, because its nonce would repeat \
             and allow forgeries; put that data into context, or use a key without \
             convergent_encryption",
        ));
    }

    let bytes = match key.kind.secret_bytes() {
        Some(size) => encrypt_symmetric(key, version, size, plaintext, options)?,
        None => version.public()?.encrypt(padding, plaintext).map_err(|error| {
            Error::invalid(format!("failed to RSA encrypt the plaintext: {error}"))
        })?,
    };

    let digits = number.to_string();
    let encoded = batch::BASE64.encode(bytes);
    let ciphertext = [PREFIX, digits.as_str(), ":", encoded.as_str()].concat();
    Ok(Encrypted { ciphertext, key_version: number })
}

/// Decrypts a ciphertext with the version that it names.
pub(crate) fn decrypt(
    key: &Record,
    ciphertext: &str,
    options: Options<'_>,
) -> Result<Zeroizing<Vec<u8>>> {
    if ciphertext.is_empty() {
        return Err(Error::invalid("missing ciphertext to decrypt"));
    }
    let padding = check_options(key.kind, "decryption", options)?;
    let (number, encoded) = key.split(ciphertext, "ciphertext")?;
    let bytes = batch::decode(encoded)
        .map_err(|_| Error::invalid("invalid ciphertext: could not decode base64"))?;

    let Some(size) = key.kind.secret_bytes() else {
        // One text for all causes, so that the error tells as little as possible about the padding.
        let failed = |_| Error::invalid("failed to RSA decrypt the ciphertext: decryption error");
        return key.private_key(number, &[])?.decrypt(padding, &bytes).map_err(failed);
    };

    let version = key.version(number)?;
    let derived =
        if key.derived { Some(key.derive(&version.secret, options.context, size)?) } else { None };
    let secret = derived.as_ref().map_or(&*version.secret, |it| it.as_slice());

    let (nonce, sealed) = match convergent_scheme(key, version) {
        Some(1) => (client_nonce(key.kind, options)?, bytes.as_slice()),
        _ => bytes
            .split_at_checked(nonce_bytes(key.kind))
            .ok_or_else(|| Error::invalid("invalid ciphertext length"))?,
    };
    open(key, version, secret, nonce, Payload { msg: sealed, aad: options.associated_data })
        .ok_or_else(|| Error::invalid("cipher: message authentication failed"))
}

/// Checks that the options fit the type of the key, and returns the padding for RSA.
fn check_options(kind: KeyType, operation: &str, options: Options<'_>) -> Result<Encryption> {
    if !kind.can_encrypt() {
        let text = format!("message {operation} not supported for key type {kind}");
        return Err(Error::invalid(text));
    }
    if kind.is_rsa() && !options.associated_data.is_empty() {
        let text = format!("associated_data provided for non-AEAD cipher suite {kind}");
        return Err(Error::invalid(text));
    }

    match options.padding_scheme {
        "" => Ok(Encryption::Oaep(Digest::Sha256)),
        _ if !kind.is_rsa() => {
            Err(Error::invalid(format!("unsupported key type {kind} for padding scheme")))
        }
        "oaep" => Ok(Encryption::Oaep(Digest::Sha256)),
        "pkcs1v15" => Ok(Encryption::Pkcs1),
        other => {
            let text =
                format!("unknown padding scheme: {}; use oaep or pkcs1v15", escaped_excerpt(other));
            Err(Error::invalid(text))
        }
    }
}

/// Returns how a convergent key gets its nonces: from the client (1), from an HMAC of the plaintext
/// under the context (2), or from an HMAC under a derived key (3).
fn convergent_scheme(key: &Record, version: &Version) -> Option<u8> {
    if key.convergent { version.convergent_scheme.or(key.old_convergent_scheme) } else { None }
}

/// Encrypts with a symmetric key of `size` bytes. [`convergent_scheme`] explains the scheme
/// numbers.
fn encrypt_symmetric(
    key: &Record,
    version: &Version,
    size: usize,
    plaintext: &[u8],
    options: Options<'_>,
) -> Result<Vec<u8>> {
    let scheme = convergent_scheme(key, version);
    let wanted = size + if scheme == Some(3) { NONCE_KEY_BYTES } else { 0 };
    let derived = if key.derived {
        Some(key.derive(&version.secret, options.context, wanted)?)
    } else {
        None
    };
    let material = derived.as_ref().map_or(&*version.secret, |it| it.as_slice());
    let (secret, nonce_key) = material.split_at_checked(size).ok_or_else(refused_key)?;

    let payload = Payload { msg: plaintext, aad: options.associated_data };
    let nonce_size = nonce_bytes(key.kind);
    // The buffer has the size of an HMAC-SHA256. The nonce is its first bytes.
    let mut generated = [0; 32];
    match scheme {
        None => crypto::random::fill(generated.get_mut(..nonce_size).ok_or_else(refused_key)?),
        Some(1) => {
            // The client sends its nonce again for the decryption, so the ciphertext has none.
            let nonce = client_nonce(key.kind, options)?;
            return seal(key, version, secret, nonce, &[], payload).ok_or_else(refused_key);
        }
        Some(2) => generated = crypto::Hmac::new(options.context).sign(plaintext),
        Some(_) => generated = crypto::Hmac::new(nonce_key).sign(plaintext),
    }

    let nonce = generated.get(..nonce_size).ok_or_else(refused_key)?;
    seal(key, version, secret, nonce, nonce, payload).ok_or_else(refused_key)
}

fn refused_key() -> Error {
    Error::internal("the cipher has refused the stored key")
}

/// Returns the nonce that the client has sent for scheme 1, after checking its size.
fn client_nonce(kind: KeyType, options: Options<'_>) -> Result<&[u8]> {
    let size = nonce_bytes(kind);
    if options.nonce.len() != size {
        return Err(Error::invalid(format!("this key needs a nonce of {size} bytes")));
    }
    Ok(options.nonce)
}

const fn nonce_bytes(kind: KeyType) -> usize {
    if matches!(kind, KeyType::XChaCha20) { 24 } else { aead::NONCE_LEN }
}

/// Returns `prefix`, the encrypted message and the tag.
fn seal(
    key: &Record,
    version: &Version,
    secret: &[u8],
    nonce: &[u8],
    prefix: &[u8],
    payload: Payload<'_, '_>,
) -> Option<Vec<u8>> {
    let mut out = Vec::with_capacity(prefix.len() + payload.msg.len() + TAG_BYTES);
    out.extend_from_slice(prefix);
    if key.kind == KeyType::XChaCha20 {
        let cipher = XChaCha20Poly1305::new_from_slice(secret).ok()?;
        out.extend(cipher.encrypt(&XNonce::try_from(nonce).ok()?, payload).ok()?);
        return Some(out);
    }

    out.extend_from_slice(payload.msg);
    let nonce = Nonce::try_assume_unique_for_key(nonce).ok()?;
    let cipher = cipher_for(key, version, secret)?;
    let message = out.get_mut(prefix.len()..)?;
    let tag = cipher.seal_in_place_separate_tag(nonce, Aad::from(payload.aad), message).ok()?;
    out.extend_from_slice(tag.as_ref());
    Some(out)
}

/// Decrypts a message that ends with its tag. Returns `None` if it is not authentic.
fn open(
    key: &Record,
    version: &Version,
    secret: &[u8],
    nonce: &[u8],
    payload: Payload<'_, '_>,
) -> Option<Zeroizing<Vec<u8>>> {
    if key.kind == KeyType::XChaCha20 {
        let cipher = XChaCha20Poly1305::new_from_slice(secret).ok()?;
        return cipher.decrypt(&XNonce::try_from(nonce).ok()?, payload).ok().map(Zeroizing::new);
    }

    let nonce = Nonce::try_assume_unique_for_key(nonce).ok()?;
    let cipher = cipher_for(key, version, secret)?;
    let mut out = Zeroizing::new(payload.msg.to_vec());
    let size = cipher.open_in_place(nonce, Aad::from(payload.aad), &mut out).ok()?.len();
    out.truncate(size);
    Some(out)
}

/// Returns the cipher for `secret`, which is the secret of `version` or is derived from it.
fn cipher_for(key: &Record, version: &Version, secret: &[u8]) -> Option<Arc<LessSafeKey>> {
    // A derived secret depends on the context of the request, so its cipher is not cached.
    let is_cached = !key.derived;
    if is_cached && let Some(cipher) = version.cipher.get() {
        return Some(Arc::clone(cipher));
    }

    let algorithm = match key.kind {
        KeyType::Aes128 => &aead::AES_128_GCM,
        KeyType::Aes256 => &aead::AES_256_GCM,
        KeyType::ChaCha20 => &aead::CHACHA20_POLY1305,
        _ => return None,
    };
    let cipher = Arc::new(LessSafeKey::new(UnboundKey::new(algorithm, secret).ok()?));

    if is_cached {
        version.cipher.get_or_init(|| Arc::clone(&cipher));
    }
    Some(cipher)
}
