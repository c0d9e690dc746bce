//! Format of an encrypted entry: term (4 bytes, big-endian), version (1 byte), nonce, ciphertext,
//! tag.
//!
//! In version 2 the storage key is associated data, so an entry cannot be moved to another key.
//! For version 1, see `vault.rs`.

use crypto::{
    Aead,
    aead::{NONCE_BYTES, Nonce, TAG_BYTES},
    random::Nonces,
};

use crate::{Corruption, Error, Result, Term, vault};

#[cfg(test)]
mod tests;

/// Number of bytes that encryption adds to a value.
pub(crate) const OVERHEAD: usize = HEADER_BYTES + TAG_BYTES;

const TERM_BYTES: usize = 4;
const HEADER_BYTES: usize = TERM_BYTES + 1 + NONCE_BYTES;
const VERSION_WITH_AAD: u8 = 2;

/// A parsed barrier entry that is not decrypted yet.
#[derive(Debug, Eq, PartialEq)]
pub(crate) struct Entry<'a> {
    pub(crate) term: u32,
    version: u8,
    nonce: Nonce,
    sealed: &'a [u8],
}

/// Encrypts a value into the format of a barrier entry.
pub(crate) fn seal(aead: &Aead, term: Term, aad: &[u8], plaintext: &[u8]) -> Result<Vec<u8>> {
    seal_with(&mut Nonces::default(), aead, term, aad, plaintext)
}

/// Works like [`seal`], and takes one of `nonces`.
pub(crate) fn seal_with(
    nonces: &mut Nonces,
    aead: &Aead,
    term: Term,
    aad: &[u8],
    plaintext: &[u8],
) -> Result<Vec<u8>> {
    let nonce = nonces.take();

    let mut out = Vec::with_capacity(plaintext.len() + OVERHEAD);
    out.extend_from_slice(&term.get().to_be_bytes());
    out.push(VERSION_WITH_AAD);
    out.extend_from_slice(&nonce);

    aead.seal_onto(nonce, aad, plaintext, &mut out)?;
    Ok(out)
}

impl<'a> Entry<'a> {
    /// Parses the stored bytes of an encrypted barrier entry.
    pub(crate) fn parse(bytes: &'a [u8]) -> Result<Self, Corruption> {
        if bytes.len() < OVERHEAD {
            return Err(Corruption::Short(bytes.len()));
        }

        let short = Corruption::Short(bytes.len());
        let (term, rest) = bytes.split_first_chunk::<TERM_BYTES>().ok_or(short)?;
        let (&version, rest) = rest.split_first().ok_or(short)?;
        let (&nonce, sealed) = rest.split_first_chunk::<NONCE_BYTES>().ok_or(short)?;

        if version != VERSION_WITH_AAD && version != vault::VERSION_WITHOUT_AAD {
            return Err(Corruption::Version(version));
        }
        Ok(Self { term: u32::from_be_bytes(*term), version, nonce, sealed })
    }

    /// Decrypts the barrier entry. `aead` must have the key of the entry's term.
    pub(crate) fn open(&self, aead: &Aead, aad: &[u8]) -> Result<Vec<u8>, Corruption> {
        let aad = vault::aad_of_version(self.version, aad);
        aead.open(self.nonce, aad, self.sealed).map_err(|_| Corruption::Authentication)
    }
}

/// Converts the error of a barrier entry into [`Error::Corrupt`], which names its key.
pub(crate) fn with_key_in_error<T>(key: &str, result: Result<T, Corruption>) -> Result<T> {
    result.map_err(|reason| Error::corrupt(key, reason))
}
