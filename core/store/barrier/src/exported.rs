//! A copy of the keys of a barrier, with which another cluster decrypts the data that this barrier
//! has encrypted for clients, such as batch tokens.

use crypto::{Aead, Secret};
use jiff::Timestamp;

use crate::{Barrier, Result, barrier::blob_aad, entry::Entry};

/// Size of the term and the length that precede each exported key, in bytes.
const KEY_HEADER_BYTES: usize = 4 + 1;

/// Keys of another barrier, by their terms. They only decrypt.
#[derive(Default)]
pub struct ExportedKeys(Vec<(u32, Aead)>);

impl Barrier {
    /// Returns at most `count` of the newest keys, in the format of [`ExportedKeys::parse`]. Leaves
    /// out the keys that were replaced before `since`. The keys also decrypt the entries of this
    /// storage and of its snapshots.
    pub fn export_keys(&self, count: usize, since: Timestamp) -> Result<Secret<Vec<u8>>> {
        self.with_keyring(|keyring| {
            let is_recent = |term| keyring.replacement_time(term).is_none_or(|time| time >= since);
            let keys =
                || keyring.keys().rev().filter(|(term, _)| is_recent(term.get())).take(count);

            // A buffer that grows would leave copies of the keys in freed memory.
            let size = keys().map(|(_, key)| KEY_HEADER_BYTES + key.len()).sum();
            let mut out = Vec::with_capacity(size);
            for (term, key) in keys() {
                out.extend(term.get().to_be_bytes());
                out.push(u8::try_from(key.len()).unwrap_or_default());
                out.extend(key);
            }
            Ok(Secret::new(out))
        })
    }
}

impl ExportedKeys {
    /// Parses keys, each with its term (4 bytes, big-endian) and its length (1 byte).
    pub fn parse(mut bytes: &[u8]) -> Option<Self> {
        let mut keys = Vec::new();
        while !bytes.is_empty() {
            let (term, rest) = bytes.split_first_chunk()?;
            let (length, rest) = rest.split_first()?;
            let (key, rest) = rest.split_at_checked(usize::from(*length))?;
            keys.push((u32::from_be_bytes(*term), Aead::new(key).ok()?));
            bytes = rest;
        }
        Some(Self(keys))
    }

    /// Works like [`Barrier::decrypt_blob`] of the barrier that has exported the keys.
    pub fn decrypt_blob(&self, aad: &[u8], blob: &[u8]) -> Option<Vec<u8>> {
        self.open(&blob_aad(aad), blob)
    }

    /// Works like [`Barrier::decrypt_entry`] of the barrier that has exported the keys.
    pub fn decrypt_entry(&self, key: &str, stored: &[u8]) -> Option<Vec<u8>> {
        self.open(key.as_bytes(), stored)
    }

    fn open(&self, aad: &[u8], sealed: &[u8]) -> Option<Vec<u8>> {
        let entry = Entry::parse(sealed).ok()?;
        let (_, key) = self.0.iter().find(|(term, _)| *term == entry.term)?;
        entry.open(key, aad).ok()
    }
}
