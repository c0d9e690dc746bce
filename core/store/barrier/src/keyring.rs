//! The keyring: one key for each term, and the root key that encrypts them in the store. The newest
//! key encrypts entries, the older ones only decrypt.
//!
//! A keyring is immutable. Each change creates a new keyring, which shares the unchanged keys.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering::Relaxed},
};

use bytes::Bytes;
use crypto::{
    Aead, RootKey, Secret,
    random::{self, Nonces},
};
use jiff::Timestamp;

use crate::{
    Corruption, Error, KeyInfo, Result, RotationConfig, SavedCount, Term,
    entry::{self, Entry},
    record::{self, KEY_VERSION, KeyRecord, KeyringRecord, NO_TIME},
};

#[cfg(test)]
mod tests;

/// Storage path of the keyring, which is encrypted with the root key.
pub(crate) const KEYRING: &str = "core/keyring";
/// Entry of the new keyring while the root key is changed on a storage without atomic batches. See
/// `root_key.rs`.
pub(crate) const NEXT_KEYRING: &str = "core/keyring-next";
/// Storage path of the root key, which is encrypted with the active barrier key. Standbys read it
/// after the root key was changed.
pub(crate) const ROOT_KEY: &str = "core/root-key";
/// Folder of upgrade entries. `core/upgrade/<term>` is the key of the next term, encrypted with the
/// key of `<term>`. Standbys read it after a rotation.
pub(crate) const UPGRADES: &str = "core/upgrade/";

/// Length of a barrier encryption key in bytes.
const KEY_BYTES: usize = 32;
/// Maximum length of a key record in JSON, in bytes.
const KEY_RECORD_BYTES: usize = 256;

/// The encryption keys of the barrier. Clones share the keys and their encryption counts.
#[derive(Clone)]
pub(crate) struct Keyring {
    root_key: RootKey,
    /// Encryption keys of the keyring, in ascending order of their terms. The last key is the
    /// active one.
    keys: Vec<Arc<TermKey>>,
    active: Arc<TermKey>,
    rotation: RotationConfig,
}

/// An entry below [`UPGRADES`], which gives the next key to nodes that have only the previous one.
pub(crate) struct UpgradeEntry {
    pub(crate) key: String,
    pub(crate) value: Bytes,
}

/// One encryption key of the keyring, with its term (key number).
struct TermKey {
    term: Term,
    value: Secret<Vec<u8>>,
    aead: Aead,
    install_time: Timestamp,
    encryptions: AtomicU64,
    /// Value of `encryptions` when the keyring was last stored.
    persisted: AtomicU64,
}

// === impl Keyring ===

impl Keyring {
    /// Creates a keyring with one new key.
    pub(crate) fn generate(root_key: RootKey, now: Timestamp) -> Result<Self> {
        let active = Arc::new(TermKey::generate(Term::FIRST, now)?);
        let keys = vec![Arc::clone(&active)];
        Ok(Self { root_key, keys, active, rotation: RotationConfig::default() })
    }

    /// Decrypts a stored keyring.
    pub(crate) fn open(root_key: &RootKey, key: &str, stored: &[u8]) -> Result<Self> {
        let entry = entry::with_key_in_error(key, Entry::parse(stored))?;
        if entry.term != Term::FIRST.get() {
            return Err(Error::corrupt(key, Corruption::Term(entry.term)));
        }

        let plaintext = entry
            .open(&root_key.aead()?, KEYRING.as_bytes())
            .map(Secret::new)
            .map_err(|_| Error::WrongRootKey)?;
        entry::with_key_in_error(key, Self::decode(root_key, plaintext.expose()))
    }

    /// Encrypts the keyring with its root key.
    pub(crate) fn encrypted(&self, saved: SavedCount) -> Result<Bytes> {
        let record = KeyringRecord {
            root_key: Secret::new(self.root_key.expose().to_vec()),
            keys: self.keys.iter().map(|key| key.record(self.count_to_save(key, saved))).collect(),
            rotation: self.rotation.into(),
        };
        // The two additional records are room for the root key and the rotation settings.
        let size = KEY_RECORD_BYTES * (self.keys.len() + 2);
        let plaintext = entry::with_key_in_error(KEYRING, record::encode(&record, size))?;

        let aead = self.root_key.aead()?;
        entry::seal(&aead, Term::FIRST, KEYRING.as_bytes(), plaintext.expose()).map(Bytes::from)
    }

    /// Encrypts the root key with the keyring's active key.
    pub(crate) fn encrypted_root_key(&self) -> Result<Bytes> {
        let record = KeyRecord {
            term: Term::FIRST.get(),
            version: KEY_VERSION,
            value: Secret::new(self.root_key.expose().to_vec()),
            install_time: NO_TIME,
            encryptions: 0,
        };
        self.active.encrypt_record(ROOT_KEY, &record)
    }

    /// Decrypts a root key that another node has stored.
    pub(crate) fn open_root_key(&self, stored: &[u8]) -> Result<RootKey> {
        let record = self.open_record(ROOT_KEY, stored)?;
        let length = Corruption::Content("the root key has an invalid length");
        entry::with_key_in_error(ROOT_KEY, RootKey::new(record.value).map_err(|_| length))
    }

    /// Encrypts the active barrier key with the active key of the keyring `from`, which is one
    /// rotation older.
    pub(crate) fn encrypted_upgrade(&self, from: &Self) -> Result<UpgradeEntry> {
        let key = format!("{UPGRADES}{}", from.active.term);
        let value = from.active.encrypt_record(&key, &self.active.record(0))?;
        Ok(UpgradeEntry { key, value })
    }

    /// Returns this keyring with the key of an upgrade entry, which another node has stored.
    pub(crate) fn with_upgrade(&self, key: &str, stored: &[u8]) -> Result<Self> {
        let record = self.open_record(key, stored)?;
        let added = entry::with_key_in_error(key, TermKey::decode(record))?;
        if Some(added.term) != self.active.term.next() {
            return Err(Error::corrupt(key, Corruption::Term(added.term.get())));
        }
        Ok(self.with_key(added))
    }

    /// Returns this keyring with a new active key.
    pub(crate) fn rotated(&self, now: Timestamp) -> Result<Self> {
        let term = self.active.term.next().ok_or(Error::TermsExhausted)?;
        Ok(self.with_key(TermKey::generate(term, now)?))
    }

    /// Returns the same keyring with another root key.
    pub(crate) fn with_root_key(&self, root_key: RootKey) -> Self {
        Self { root_key, ..self.clone() }
    }

    /// Returns a copy of the keyring with other key rotation settings.
    pub(crate) fn with_rotation(&self, rotation: RotationConfig) -> Self {
        Self { rotation, ..self.clone() }
    }

    pub(crate) fn root_key(&self) -> &RootKey {
        &self.root_key
    }

    /// Returns the encryption keys, the oldest first.
    pub(crate) fn keys(&self) -> impl DoubleEndedIterator<Item = (Term, &[u8])> {
        self.keys.iter().map(|key| (key.term, key.value.expose().as_slice()))
    }

    /// Returns the time at which the next key has replaced the key of this term.
    pub(crate) fn replacement_time(&self, term: u32) -> Option<Timestamp> {
        if term == self.active.term.get() {
            return None;
        }

        self.key(term)?;
        let next = self.keys.partition_point(|key| key.term.get() <= term);
        Some(self.keys.get(next)?.install_time)
    }

    pub(crate) fn rotation(&self) -> RotationConfig {
        self.rotation
    }

    pub(crate) fn info(&self) -> KeyInfo {
        KeyInfo {
            term: self.active.term,
            install_time: self.active.install_time,
            encryptions: self.active.encryptions.load(Relaxed),
        }
    }

    /// Encrypts a value with the active key.
    pub(crate) fn encrypt(&self, aad: &[u8], plaintext: &[u8]) -> Result<Vec<u8>> {
        self.encrypt_with(&mut Nonces::default(), aad, plaintext)
    }

    /// Works like [`encrypt`](Self::encrypt), and takes one of `nonces`.
    pub(crate) fn encrypt_with(
        &self,
        nonces: &mut Nonces,
        aad: &[u8],
        plaintext: &[u8],
    ) -> Result<Vec<u8>> {
        self.active.encryptions.fetch_add(1, Relaxed);
        entry::seal_with(nonces, &self.active.aead, self.active.term, aad, plaintext)
    }

    /// Encrypts a value that is stored together with the keyring, and so with the count.
    pub(crate) fn encrypt_uncounted(&self, aad: &[u8], plaintext: &[u8]) -> Result<Vec<u8>> {
        entry::seal(&self.active.aead, self.active.term, aad, plaintext)
    }

    /// Encrypts a storage entry with the encryption key of the entry `sample`.
    pub(crate) fn encrypt_like(&self, key: &str, plaintext: &[u8], sample: &[u8]) -> Result<Bytes> {
        let term = entry::with_key_in_error(key, Entry::parse(sample))?.term;
        let found = self.key(term).ok_or_else(|| Error::corrupt(key, Corruption::Term(term)))?;
        entry::seal(&found.aead, found.term, key.as_bytes(), plaintext).map(Bytes::from)
    }

    /// Decrypts the storage entry that is stored under `key`.
    pub(crate) fn decrypt(&self, key: &str, stored: &[u8]) -> Result<Bytes> {
        self.open_entry(key, stored).map(Bytes::from)
    }

    /// Decrypts a blob with the barrier's keyring. Returns `None` if it was changed or has other
    /// associated data.
    pub(crate) fn decrypt_blob(&self, aad: &[u8], blob: &[u8]) -> Option<Vec<u8>> {
        let entry = Entry::parse(blob).ok()?;
        entry.open(&self.key(entry.term)?.aead, aad).ok()
    }

    /// Reports whether the number of encryptions has changed since the keyring was last stored.
    pub(crate) fn has_unsaved_count(&self) -> bool {
        self.active.encryptions.load(Relaxed) != self.active.persisted.load(Relaxed)
    }

    /// Remembers the encryption count of the active key that was just written to the storage.
    pub(crate) fn mark_saved(&self, encryptions: u64) {
        self.active.persisted.store(encryptions, Relaxed);
    }

    /// Copies each key's encryption count from an older keyring if that count is higher.
    pub(crate) fn adopt_counts(&self, old: &Self) {
        for key in &self.keys {
            if let Some(before) = old.key(key.term.get()) {
                key.encryptions.fetch_max(before.encryptions.load(Relaxed), Relaxed);
            }
        }
    }

    /// Returns the number of encryptions to store for a key. An estimate for the active key counts
    /// the encryptions since the last save twice, as a margin for those that a crash would lose.
    fn count_to_save(&self, key: &Arc<TermKey>, saved: SavedCount) -> u64 {
        let total = key.encryptions.load(Relaxed);
        match saved {
            SavedCount::Estimate if Arc::ptr_eq(key, &self.active) => {
                let unsaved = total.saturating_sub(key.persisted.load(Relaxed));
                total.saturating_add(unsaved)
            }
            SavedCount::Estimate | SavedCount::Exact => total,
        }
    }

    fn key(&self, term: u32) -> Option<&Arc<TermKey>> {
        if self.active.term.get() == term {
            return Some(&self.active);
        }

        let index = self.keys.binary_search_by_key(&term, |key| key.term.get()).ok()?;
        self.keys.get(index)
    }

    /// Returns this keyring with `added` as its active key.
    fn with_key(&self, added: TermKey) -> Self {
        debug_assert_eq!(Some(added.term), self.active.term.next(), "a new key has the next term");

        let mut next = Self { active: Arc::new(added), ..self.clone() };
        next.keys.push(Arc::clone(&next.active));
        next
    }

    fn decode(root_key: &RootKey, plaintext: &[u8]) -> Result<Self, Corruption> {
        let record: KeyringRecord =
            serde_json::from_slice(plaintext).map_err(|_| Corruption::Content("not a keyring"))?;
        if !crypto::ct_eq(record.root_key.expose(), root_key.expose()) {
            return Err(Corruption::Content("the keyring names another root key"));
        }

        let mut keys = Vec::with_capacity(record.keys.len());
        for key in record.keys {
            keys.push(Arc::new(TermKey::decode(key)?));
        }

        // Vault stores the keys in no particular order.
        keys.sort_by_key(|key| key.term);
        if !keys.is_sorted_by(|a, b| a.term < b.term) {
            return Err(Corruption::Content("two keys in the keyring have the same number"));
        }

        let active = Arc::clone(keys.last().ok_or(Corruption::Content("the keyring is empty"))?);
        Ok(Self { root_key: root_key.clone(), keys, active, rotation: record.rotation.into() })
    }

    fn open_entry(&self, key: &str, stored: &[u8]) -> Result<Vec<u8>> {
        let entry = entry::with_key_in_error(key, Entry::parse(stored))?;
        let term_key = self.key(entry.term).ok_or_else(|| match entry.term {
            0 => Error::corrupt(key, Corruption::Term(0)),
            term => Error::UnknownTerm { key: key.to_owned(), term },
        })?;
        entry::with_key_in_error(key, entry.open(&term_key.aead, key.as_bytes()))
    }

    fn open_record(&self, key: &str, stored: &[u8]) -> Result<KeyRecord> {
        let plaintext = Secret::new(self.open_entry(key, stored)?);
        let record = serde_json::from_slice(plaintext.expose());
        entry::with_key_in_error(key, record.map_err(|_| Corruption::Content("not a key record")))
    }
}

// === impl TermKey ===

impl TermKey {
    fn generate(term: Term, now: Timestamp) -> Result<Self> {
        Ok(Self::new(term, random::secret(KEY_BYTES), now, 0)?)
    }

    fn new(
        term: Term,
        value: Secret<Vec<u8>>,
        install_time: Timestamp,
        encryptions: u64,
    ) -> Result<Self, crypto::Error> {
        let aead = Aead::new(value.expose())?;
        let persisted = AtomicU64::new(encryptions);
        let encryptions = AtomicU64::new(encryptions);
        Ok(Self { term, value, aead, install_time, encryptions, persisted })
    }

    fn decode(record: KeyRecord) -> Result<Self, Corruption> {
        let term = Term::new(record.term).ok_or(Corruption::Term(record.term))?;
        if record.version != KEY_VERSION {
            return Err(Corruption::Content(
                "a key record of an unknown version; if a newer server has written it, use that \
                 server",
            ));
        }

        Self::new(term, record.value, record.install_time, record.encryptions)
            .map_err(|_| Corruption::Content("a key of an impossible length"))
    }

    fn record(&self, encryptions: u64) -> KeyRecord {
        KeyRecord {
            term: self.term.get(),
            version: KEY_VERSION,
            value: self.value.clone(),
            install_time: self.install_time,
            encryptions,
        }
    }

    /// Encrypts a key record with this term's key. The key's encryption counter does not change, so
    /// a new term starts at zero.
    fn encrypt_record(&self, key: &str, record: &KeyRecord) -> Result<Bytes> {
        let plaintext = entry::with_key_in_error(key, record::encode(record, KEY_RECORD_BYTES))?;
        entry::seal(&self.aead, self.term, key.as_bytes(), plaintext.expose()).map(Bytes::from)
    }
}
