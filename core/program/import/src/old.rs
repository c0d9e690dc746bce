//! The decrypted entries of the source.

use std::{cell::RefCell, collections::BTreeMap, io::Read, ops::Bound};

use barrier::{Barrier, Corruption};
use bytes::Bytes;
use flate2::read::GzDecoder;

use crate::{Error, Result, scratch::Scratch, shown};

/// Maximum size of an entry after decompression, in bytes.
const DECOMPRESSED_BYTES_MAX: u64 = 256 << 20;
/// Maximum number of entries that cannot be decrypted. With more, the whole source is in doubt.
const HIDDEN_MAX: usize = 1000;

/// Reason why an entry of Vault Enterprise cannot move.
pub(crate) const SEAL_WRAPPED: &str = "is seal-wrapped by Vault Enterprise, and Strongroom cannot \
     unwrap it; migrate the source to a Shamir seal first";

/// Read access to the source: its copy in a temporary file, with the keys that decrypt it.
pub(crate) struct Old {
    scratch: Scratch,
    barrier: Barrier,
    /// Keys of unreadable entries. The report names them once, and converters do not see them.
    hidden: RefCell<BTreeMap<String, Unreadable>>,
}

/// Why an entry is hidden.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(crate) enum Unreadable {
    /// The old server has used the entry, so its content is lost.
    Damaged,
    /// The old server has never used the entry.
    UnfinishedWrite,
}

impl Old {
    /// `barrier` must have the keyring of the source.
    pub(crate) fn new(scratch: Scratch, barrier: Barrier) -> Self {
        Self { scratch, barrier, hidden: RefCell::default() }
    }

    /// Returns the decrypted value of a key. Some values also need [`decompress`].
    pub(crate) fn get(&self, key: &str) -> Result<Option<Bytes>> {
        if self.hidden.borrow().contains_key(key) {
            return Ok(None);
        }
        self.scratch.get(key)?.map(|stored| self.decrypt(key, &stored)).transpose()
    }

    /// Returns all whole keys that begin with `prefix`, in byte order.
    pub(crate) fn keys(&self, prefix: String) -> impl Iterator<Item = Result<String>> {
        let is_hidden = |key: &String| self.hidden.borrow().contains_key(key);
        self.scratch.keys(prefix).filter(move |key| !key.as_ref().is_ok_and(is_hidden))
    }

    /// Reports whether any key begins with `prefix`.
    pub(crate) fn has_any(&self, prefix: &str) -> Result<bool> {
        Ok(self.keys(prefix.to_owned()).next().transpose()?.is_some())
    }

    /// Decrypts a value that the source has encrypted for this key.
    ///
    /// If that fails, tries the keys that some storage backends turn into this key.
    pub(crate) fn decrypt(&self, key: &str, stored: &[u8]) -> Result<Bytes> {
        let mut decrypted = self.barrier.decrypt_entry(key, stored);

        // Some storages drop a final slash of the key with which the value was encrypted.
        if decrypted.is_err() {
            decrypted = self.barrier.decrypt_entry(&format!("{key}/"), stored);
        }
        if decrypted.is_err()
            && let Some(folder) = repeated_folder(key)
        {
            decrypted = self.barrier.decrypt_entry(folder, stored);
        }

        decrypted.map_err(|error| explain_failed_decryption(key, stored, &error))
    }

    /// Reports whether an entry is left from a write that a crash has ended. The storage `file` writes
    /// a value under a name with `.temp`, and then renames it.
    pub(crate) fn is_unfinished_write(&self, key: &str) -> Result<bool> {
        let Some(intended) = key.strip_suffix(".temp") else { return Ok(false) };
        let stored = self.scratch.get(key)?.unwrap_or_default();
        Ok(stored.is_empty() || self.decrypt(intended, &stored).is_ok())
    }

    /// Reports whether this entry is hidden as damaged, or any entry below a key with a final slash.
    pub(crate) fn has_damaged(&self, key: &str) -> bool {
        let hidden = self.hidden.borrow();
        if !key.ends_with('/') {
            return hidden.get(key) == Some(&Unreadable::Damaged);
        }

        hidden
            .range::<str, _>((Bound::Included(key), Bound::Unbounded))
            .take_while(|(found, _)| found.starts_with(key))
            .any(|(_, why)| *why == Unreadable::Damaged)
    }

    /// Hides an unreadable entry from all later calls.
    pub(crate) fn hide(&self, key: String, why: Unreadable, reason: &str) -> Result {
        let mut hidden = self.hidden.borrow_mut();
        if hidden.len() == HIDDEN_MAX {
            return Err(Error::fatal(format!(
                "more than {HIDDEN_MAX} entries of the source cannot be read; for example, {reason}"
            )));
        }
        hidden.insert(key, why);
        Ok(())
    }

    /// Fails if the temporary file has had an I/O error.
    pub(crate) fn check(&self) -> Result {
        self.scratch.check()
    }
}

/// Returns the folder of a key whose last two segments are equal. In DynamoDB, Vault stores the key
/// `a/b/` as `a/b/b`.
fn repeated_folder(key: &str) -> Option<&str> {
    let folder = key.trim_end_matches(|c: char| c != '/');
    let is_repeated = folder.rsplit('/').nth(1) == key.rsplit('/').next();
    if is_repeated { Some(folder) } else { None }
}

/// Returns the error for an entry that cannot be decrypted, with the likely cause.
fn explain_failed_decryption(key: &str, stored: &[u8], error: &barrier::Error) -> Error {
    let problem = match error {
        _ if is_seal_wrapped(stored) => SEAL_WRAPPED.to_owned(),
        barrier::Error::Corrupt { reason: Corruption::Version(version), .. } => format!(
            "has the unknown format version {version}; it is damaged, or a newer server has \
             written it"
        ),
        _ => "is damaged: its decryption fails; restore it from a backup".to_owned(),
    };
    Error::item(format!("the entry {} {problem}", shown(key)))
}

/// Reports whether a stored value is a protobuf message of a seal, which ends in the mark `s`. An
/// entry of the barrier begins with a zero byte instead.
pub(crate) fn is_seal_wrapped(stored: &[u8]) -> bool {
    stored.ends_with(b"s") && (stored.starts_with(b"\n") || stored.starts_with(b"multiwrapvalue"))
}

/// Decompresses a value that begins with `G` (gzip) or `S` (snappy). Returns other values unchanged.
pub(crate) fn decompress(value: Bytes) -> Result<Bytes> {
    let reader: Box<dyn Read + '_> = match value.split_first() {
        Some((b'G', rest)) => Box::new(GzDecoder::new(rest)),
        Some((b'S', rest)) => Box::new(snap::read::FrameDecoder::new(rest)),
        _ => return Ok(value.clone()),
    };

    let mut plain = Vec::new();
    match reader.take(DECOMPRESSED_BYTES_MAX + 1).read_to_end(&mut plain) {
        Ok(length) if length as u64 <= DECOMPRESSED_BYTES_MAX => Ok(plain.into()),
        Ok(_) => Err(Error::item(format!(
            "it has more than {} MiB after decompression",
            DECOMPRESSED_BYTES_MAX >> 20
        ))),
        Err(_) => Err(Error::item("its compressed content is damaged")),
    }
}
