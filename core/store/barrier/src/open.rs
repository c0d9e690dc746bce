//! Initialization of an empty store, and opening of an initialized one with its root key.

use bytes::Bytes;
use crypto::RootKey;
use jiff::Timestamp;
use plugin_api::{Check, Entry, Version, Write};

use crate::{
    Barrier, Error, Result, SavedCount, Store,
    commit::{Batch, put},
    journal,
    keyring::{KEYRING, Keyring, NEXT_KEYRING, ROOT_KEY},
    store::Mode,
};

/// A decrypted keyring, and the storage entry against which its next change is checked.
pub(crate) struct OpenedKeyring {
    pub(crate) keyring: Keyring,
    pub(crate) stored: Entry,
}

impl Barrier {
    /// Reports whether a store holds a keyring. Fails with [`Error::Foreign`] if it contains data
    /// of Vault or OpenBao, which the server can neither use nor replace.
    pub async fn is_initialized(store: &Store) -> Result<bool> {
        store.check_origin().await?;
        Ok(store.get(KEYRING).await?.is_some())
    }

    /// Initializes a store with a new keyring.
    pub async fn initialize(
        store: impl Into<Store>,
        root_key: &RootKey,
        now: Timestamp,
    ) -> Result<Self> {
        Self::initialize_with(store, root_key, Vec::new(), now).await
    }

    /// Initializes a store with a new keyring and the records of the seal, in one commit. On a
    /// storage without atomic batches the keyring is written last, so an interrupted initialization
    /// leaves an uninitialized store.
    pub async fn initialize_with(
        store: impl Into<Store>,
        root_key: &RootKey,
        records: Vec<Write>,
        now: Timestamp,
    ) -> Result<Self> {
        let store = store.into();
        store.reset().await?;

        let keyring = Keyring::generate(root_key.clone(), now)?;
        let mut writes = records;
        writes.push(put(ROOT_KEY, keyring.encrypted_root_key()?));
        let stored = keyring.encrypted(SavedCount::Exact)?;
        writes.push(put(KEYRING, stored.clone()));

        let version = write_first_entries(&store, &keyring, writes).await?;
        Ok(Self::from_parts(store, keyring, Entry { value: stored, version }))
    }

    /// Opens the barrier of a store.
    ///
    /// On a storage without checks (preconditions), this function first waits for commits of an
    /// earlier barrier on the same store.
    ///
    /// It also completes the commits that a crash has interrupted on a storage without atomic
    /// batches. A migration may have copied them to any other storage. Behind a write gate, it
    /// writes nothing, and leaves that to [`recover`](Self::recover).
    pub async fn open(store: impl Into<Store>, root_key: &RootKey) -> Result<Self> {
        let store = store.into();
        if store.has_gate() {
            let stored = store.get(KEYRING).await?.ok_or(Error::NotInitialized)?;
            let OpenedKeyring { keyring, stored } = open_keyring(&store, root_key, stored).await?;
            return Ok(Self::from_parts(store, keyring, stored));
        }

        // Another node may do the recovery at the same time. That can cause two conflicts: one for
        // the journal, and one for the change of the root key. So there are up to three attempts.
        for _ in 0..2 {
            match Self::try_open(store.clone(), root_key).await {
                Err(Error::Conflict) if store.mode == Mode::Checked => {}
                opened => return opened,
            }
        }
        Self::try_open(store, root_key).await
    }

    async fn try_open(store: Store, root_key: &RootKey) -> Result<Self> {
        // On a storage without checks, this guard blocks the commits of an earlier barrier.
        let commit_lock = store.finish_and_lock_commits().await?;
        let mut stored = store.get(KEYRING).await?.ok_or(Error::NotInitialized)?;
        let mut opened = Keyring::open(root_key, KEYRING, &stored.value);

        if store.mode == Mode::Journaled || has_interrupted_commit(&store).await? {
            // The journal comes first, because its record may complete a change of the root key.
            let keyring = match opened {
                Err(Error::WrongRootKey) => next_keyring(&store, root_key).await?,
                opened => Some(opened?),
            };
            // Each of the two recovery steps may replace the stored keyring, so it is read again
            // after each.
            journal::recover(&store, &keyring.ok_or(Error::WrongRootKey)?).await?;

            stored = store.get(KEYRING).await?.ok_or(Error::NotInitialized)?;
            opened = Keyring::open(root_key, KEYRING, &stored.value);
            finish_root_key_change(&store, root_key, opened).await?;

            stored = store.get(KEYRING).await?.ok_or(Error::NotInitialized)?;
            opened = Keyring::open(root_key, KEYRING, &stored.value);
        }

        let keyring = opened?;
        drop(commit_lock);
        Ok(Self::from_parts(store, keyring, stored))
    }
}

/// Stores the entries of an initialization. Returns the version of the last one, the keyring.
async fn write_first_entries(
    store: &Store,
    keyring: &Keyring,
    writes: Vec<Write>,
) -> Result<Version> {
    if store.mode == Mode::Journaled {
        // The journal cannot be used: after a crash there would be no keyring to decrypt it.
        let mut version = Version::NONE;
        for write in &writes {
            version = store.write(write).await?;
        }
        return Ok(version);
    }

    let checks = vec![Check::Absent(KEYRING.to_owned())];
    let batch = Batch { checks, writes, ..Batch::default() };
    match store.commit(store.prepare(batch, Some(keyring))?).await {
        Err(Error::Conflict) => Err(Error::AlreadyInitialized),
        versions => Ok(versions?.last().copied().unwrap_or(Version::NONE)),
    }
}

/// Opens the stored keyring. Behind a write gate, only the next writer ends an interrupted change
/// of the root key. Until then, this returns the keyring of that change. Its entry is then empty,
/// so it differs from each stored keyring, and the next refresh reads the keyring again.
pub(crate) async fn open_keyring(
    store: &Store,
    root_key: &RootKey,
    stored: Entry,
) -> Result<OpenedKeyring> {
    match Keyring::open(root_key, KEYRING, &stored.value) {
        Err(Error::WrongRootKey) if store.has_gate() => {
            let keyring = next_keyring(store, root_key).await?.ok_or(Error::WrongRootKey)?;
            let stored = Entry { value: Bytes::new(), version: Version::NONE };
            Ok(OpenedKeyring { keyring, stored })
        }
        opened => Ok(OpenedKeyring { keyring: opened?, stored }),
    }
}

/// Returns the keyring of an unfinished change to this root key.
pub(crate) async fn next_keyring(store: &Store, root_key: &RootKey) -> Result<Option<Keyring>> {
    let next = store.get(NEXT_KEYRING).await?;
    Ok(next.and_then(|next| Keyring::open(root_key, NEXT_KEYRING, &next.value).ok()))
}

/// Reports whether the storage has an unfinished change of the root key, or anything in its journal.
async fn has_interrupted_commit(store: &Store) -> Result<bool> {
    Ok(store.get(NEXT_KEYRING).await?.is_some() || !store.names(journal::FOLDER).await?.is_empty())
}

/// Completes or drops a change of the root key that a crash has interrupted. Returns the keyring
/// that belongs to `root_key`.
pub(crate) async fn finish_root_key_change(
    store: &Store,
    root_key: &RootKey,
    opened: Result<Keyring>,
) -> Result<Keyring> {
    let Some(next) = store.get(NEXT_KEYRING).await? else { return opened };
    let is_pending = Check::VersionIs(NEXT_KEYRING.to_owned(), next.version);

    let keyring = match (opened, Keyring::open(root_key, NEXT_KEYRING, &next.value)) {
        // The seal still returns the old root key, so the change is dropped.
        (Ok(keyring), Err(Error::WrongRootKey)) => keyring,
        // The seal returns the new root key, but the stored keyring is still the old one.
        (Err(Error::WrongRootKey), Ok(keyring)) => {
            store.write_if(&is_pending, put(KEYRING, next.value)).await?;
            store.write_if(&is_pending, put(ROOT_KEY, keyring.encrypted_root_key()?)).await?;
            keyring
        }
        // The new keyring is stored, but the entry of the root key may still be the old one.
        (Ok(keyring), Ok(_)) => {
            store.write_if(&is_pending, put(ROOT_KEY, keyring.encrypted_root_key()?)).await?;
            keyring
        }
        (Err(error), _) | (_, Err(error)) => return Err(error),
    };

    // This entry is deleted last, so that a crash before it makes the next unseal repeat the steps.
    store.write_if(&is_pending, Write::Delete(NEXT_KEYRING.to_owned())).await?;
    Ok(keyring)
}
