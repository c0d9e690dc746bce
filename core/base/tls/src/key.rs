//! Private keys in PKCS#8, PKCS#1 and SEC 1, with or without a passphrase.

use std::{
    env,
    sync::{Mutex, PoisonError},
};

use cbc::cipher::{BlockCipher, BlockDecryptMut, KeyInit, KeyIvInit, block_padding::Pkcs7};
use der::Decode;
use md5::{Digest, Md5};
use pkcs5::EncryptionScheme;
use rustls::pki_types::PrivateKeyDer;
use x509::der::{content, items};
use zeroize::Zeroizing;

use crate::{
    Error, Result,
    pem::{self, Block},
};

/// Environment variable with the passphrase of private keys.
pub(crate) const PASSPHRASE_VARIABLE: &str = "STRONGROOM_TLS_KEY_PASSPHRASE";

/// Passphrases that the operator has entered. Reloads and new connections need them again.
static ENTERED: Mutex<Vec<Zeroizing<String>>> = Mutex::new(Vec::new());

/// Keeps a passphrase until the process ends, for all later calls of [`private_key`].
pub fn remember_passphrase(passphrase: Zeroizing<String>) {
    ENTERED.lock().unwrap_or_else(PoisonError::into_inner).push(passphrase);
}

/// Returns the passphrases to try on an encrypted key.
fn passphrases(given: Option<&str>) -> Vec<Zeroizing<String>> {
    let mut all = match given {
        Some(given) => vec![Zeroizing::new(given.to_owned())],
        None => {
            let mut known = ENTERED.lock().unwrap_or_else(PoisonError::into_inner).clone();
            known.extend(env::var(PASSPHRASE_VARIABLE).ok().map(Zeroizing::new));
            known
        }
    };
    all.retain(|passphrase| !passphrase.is_empty());
    all
}

/// Returns the first private key of PEM or DER input.
///
/// An encrypted key needs a passphrase. With `None`, the function tries those of
/// [`remember_passphrase`] and of the variable `STRONGROOM_TLS_KEY_PASSPHRASE`. Pass an empty
/// passphrase for a key from the network: an encrypted key is then rejected without any costly
/// decryption.
pub fn private_key(input: &[u8], passphrase: Option<&str>) -> Result<PrivateKeyDer<'static>> {
    if let Some(key) = parse(input) {
        return Ok(key);
    }

    let text = pem::ascii(input);
    let blocks = pem::blocks(&text)?;
    let is_key = |block: &&Block<'_>| {
        block.label.ends_with("PRIVATE KEY") && !block.label.starts_with("OPENSSH")
    };
    let block = blocks.iter().find(is_key).ok_or_else(|| Error::NoKey(pem::describe(&blocks)))?;
    let der = block.decode()?;

    // OpenSSL's traditional encryption has this header. PKCS #8 has the label ENCRYPTED instead.
    let traditional = block.header("DEK-Info:");
    if traditional.is_none() && !block.label.starts_with("ENCRYPTED") {
        return parse(&der).ok_or(Error::UnsupportedKey);
    }

    let mut failure = Error::PassphraseMissing;
    for passphrase in passphrases(passphrase) {
        let plain = match traditional {
            Some(parameters) => decrypt_traditional(&der, parameters, &passphrase),
            None => decrypt_pkcs8(&der, &passphrase),
        };
        // A wrong passphrase gives a correct padding in one of 256 cases. So a plaintext that is no
        // key also means a wrong passphrase.
        match plain.and_then(|plain| parse(&plain).ok_or(Error::PassphraseWrong)) {
            Ok(key) => return Ok(key),
            Err(error) => failure = error,
        }
    }
    Err(failure)
}

/// Returns the private key of the input as standard PEM without a passphrase, for libraries that
/// accept only this form.
pub fn private_key_pem(input: &[u8], passphrase: Option<&str>) -> Result<Zeroizing<String>> {
    let key = private_key(input, passphrase)?;
    let label = match key {
        PrivateKeyDer::Pkcs1(_) => "RSA PRIVATE KEY",
        PrivateKeyDer::Sec1(_) => "EC PRIVATE KEY",
        _ => "PRIVATE KEY",
    };
    Ok(Zeroizing::new(pem::encode(label, key.secret_der())))
}

/// Parses an unencrypted key in DER. The content decides the format, because some tools write a
/// wrong PEM label.
fn parse(der: &[u8]) -> Option<PrivateKeyDer<'static>> {
    items(der)?;
    Some(PrivateKeyDer::try_from(der).ok()?.clone_key())
}

/// Decrypts an `EncryptedPrivateKeyInfo` of RFC 5958.
fn decrypt_pkcs8(der: &[u8], passphrase: &str) -> Result<Zeroizing<Vec<u8>>> {
    let Some(&[scheme, data]) = items(der).as_deref() else { return Err(Error::UnsupportedKey) };
    let scheme = EncryptionScheme::from_der(scheme).map_err(|_| Error::UnsupportedEncryption)?;
    match scheme.decrypt(passphrase, content(data).ok_or(Error::UnsupportedKey)?) {
        Ok(plain) => Ok(Zeroizing::new(plain)),
        // The library reports wrong padding as a failure to encrypt.
        Err(pkcs5::Error::DecryptFailed | pkcs5::Error::EncryptFailed) => {
            Err(Error::PassphraseWrong)
        }
        Err(_) => Err(Error::UnsupportedEncryption),
    }
}

/// Decrypts a block whose header `DEK-Info` has the cipher and the IV, as in RFC 1423.
fn decrypt_traditional(
    data: &[u8],
    parameters: &str,
    passphrase: &str,
) -> Result<Zeroizing<Vec<u8>>> {
    let (cipher, iv) = parameters.split_once(',').ok_or(Error::UnsupportedKey)?;
    let iv = hex::decode(iv).map_err(|_| Error::UnsupportedKey)?;
    match cipher {
        "AES-128-CBC" => decrypt_cbc::<aes::Aes128>(data, &iv, passphrase),
        "AES-192-CBC" => decrypt_cbc::<aes::Aes192>(data, &iv, passphrase),
        "AES-256-CBC" => decrypt_cbc::<aes::Aes256>(data, &iv, passphrase),
        "DES-EDE3-CBC" => decrypt_cbc::<des::TdesEde3>(data, &iv, passphrase),
        "DES-CBC" => decrypt_cbc::<des::Des>(data, &iv, passphrase),
        _ => Err(Error::UnsupportedEncryption),
    }
}

/// Derives the key like OpenSSL's `EVP_BytesToKey` with MD5, and decrypts the data.
fn decrypt_cbc<C>(data: &[u8], iv: &[u8], passphrase: &str) -> Result<Zeroizing<Vec<u8>>>
where
    C: BlockCipher + BlockDecryptMut + KeyInit,
{
    let salt = iv.get(..8).ok_or(Error::UnsupportedKey)?;
    let mut key = Zeroizing::new(Vec::new());
    while key.len() < C::key_size() {
        // Each round hashes the result of the previous round, which has 16 bytes.
        let previous = key.rchunks(16).next().unwrap_or_default();
        let hash = Md5::new().chain_update(previous).chain_update(passphrase).chain_update(salt);
        key.extend_from_slice(&hash.finalize());
    }
    key.truncate(C::key_size());

    let cipher = cbc::Decryptor::<C>::new_from_slices(&key, iv);
    let plain = cipher.map_err(|_| Error::UnsupportedKey)?.decrypt_padded_vec_mut::<Pkcs7>(data);
    plain.map(Zeroizing::new).map_err(|_| Error::PassphraseWrong)
}
