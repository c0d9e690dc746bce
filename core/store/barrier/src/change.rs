//! Changes of the stored keyring, one at a time.
//!
//! Each change first reads the stored keyring again, and its commit checks that the keyring is
//! unchanged. So a change of another node is never overwritten, nor one whose response was lost.

use std::sync::Arc;

use bytes::Bytes;
use crypto::RootKey;
use plugin_api::{Entry, ErrorKind, Version, Write};
use tokio::sync::MutexGuard;

use crate::{
    Barrier, Error, Result, SavedCount, Store, Term, Transaction,
    barrier::KeyState,
    claim::entry_with_version,
    commit::{Batch, check_unchanged, put},
    keyring::{KEYRING, Keyring, ROOT_KEY, UPGRADES},
    open::{OpenedKeyring, next_keyring, open_keyring},
};

/// Lock guard for one change of the keyring. While it exists, this node makes no other change.
pub(crate) struct KeyringGuard<'a> {
    pub(crate) barrier: &'a Barrier,
    state: MutexGuard<'a, KeyState>,
}

// === impl Barrier ===

impl Barrier {
    /// Rereads the keyring to get the active node's key rotations and root key changes. Returns the
    /// active term. Standbys call this.
    pub async fn refresh(&self) -> Result<Term> {
        let mut state = self.inner.change.lock().await;
        let keyring = self.reread(&mut state).await?;
        Ok(keyring.info().term)
    }

    /// Adds the keyring in memory to a transaction, if the stored one is missing or cannot be
    /// decrypted. Only the active node is sure to have all keys, so the transaction needs its claim.
    pub async fn repair_keyring(&self, transaction: &Transaction) -> Result<()> {
        // The entry is read before `refresh` tests it. The repair checks this version, so it cannot
        // replace a keyring that was stored after the test.
        let stored = self.inner.store.get(KEYRING).await;
        match self.refresh().await {
            Err(Error::NotInitialized | Error::WrongRootKey) => {}
            Err(error) if error.is_damage() => {}
            refreshed => return refreshed.map(drop),
        }

        let keyring = put(KEYRING, self.keyring()?.encrypted(SavedCount::Estimate)?);
        match stored {
            Err(error) if error.is_damage() => transaction.overwrite_plain(keyring),
            stored => {
                transaction.write_plain(check_unchanged(KEYRING.into(), stored?.as_ref()), keyring)
            }
        }
        Ok(())
    }

    /// Reports whether this barrier has the root key and the newest key of the storage, without
    /// reading the keyring.
    pub async fn has_stored_keys(&self) -> Result<bool> {
        let Some(stored) = self.inner.store.get(ROOT_KEY).await? else { return Ok(false) };
        self.with_keyring(|keyring| {
            Ok(keyring.open_root_key(&stored.value).is_ok_and(|key| key == *keyring.root_key()))
        })
    }

    /// Reports whether the storage applies several writes in one step, without the journal.
    pub fn has_atomic_batches(&self) -> bool {
        self.inner.store.storage.capabilities().atomic_batch()
    }

    /// Opens a second barrier on a copy of this barrier's store. The copy may have a newer keyring
    /// or root key. Does not wait for the store of this barrier. Sealing affects only one of the two.
    pub async fn open_copy(&self, copy: Store) -> Result<Self> {
        // The empty entry differs from each stored keyring, so `refresh` decrypts the keyring of
        // the copy.
        let unread = Entry { value: Bytes::new(), version: Version::NONE };
        let barrier = Self::from_parts(copy, Keyring::clone(&*self.keyring()?), unread);
        barrier.refresh().await?;
        Ok(barrier)
    }

    /// Begins a change of the keyring. If an earlier change of the root key has failed, it is
    /// undone first.
    pub(crate) async fn lock_keyring(&self) -> Result<KeyringGuard<'_>> {
        let mut state = self.inner.change.lock().await;
        self.keyring()?;

        // A step is removed only after it has succeeded, so the next change retries a failed one.
        while let Some(step) = state.undo.first() {
            if self.commit_step(step).await.is_err() {
                let message = "a failed change of the root key could not be undone yet";
                let error = plugin_api::Error::new(ErrorKind::Unavailable, message);
                return Err(Error::Storage(error));
            }
            state.undo.remove(0);
        }

        if self.inner.store.has_gate() {
            // The journal may still have to complete or drop a change of the root key.
            drop(self.inner.store.finish_and_lock_commits().await?);
        }
        self.reread(&mut state).await?;
        Ok(KeyringGuard { barrier: self, state })
    }

    /// Commits one write of a root key change that takes several commits. After the barrier was
    /// sealed this fails, and the next [`Barrier::open`] completes the change.
    pub(crate) async fn commit_step(&self, step: &Write) -> Result<Version> {
        self.keyring()?;
        let batch = Batch { writes: vec![step.clone()], ..Batch::default() };
        Ok(self.commit_detached(batch).await?.first().copied().unwrap_or(Version::NONE))
    }

    /// Reads the stored keyring, and replaces the keyring in memory if the stored one has changed.
    async fn reread(&self, state: &mut KeyState) -> Result<Arc<Keyring>> {
        let stored = self.inner.store.get(KEYRING).await?.ok_or(Error::NotInitialized)?;
        let current = self.keyring()?;
        if stored.value == state.stored.value {
            state.stored = stored;
            return Ok(current);
        }

        let opened = match Keyring::open(current.root_key(), KEYRING, &stored.value) {
            Err(Error::WrongRootKey) => {
                // Behind a write gate, the change to the root key in memory may be unfinished. The
                // node that next opens the gate completes it, so the keyring in memory stays in
                // use.
                let store = &self.inner.store;
                if store.has_gate() && next_keyring(store, current.root_key()).await?.is_some() {
                    return Ok(current);
                }

                let root_key = self.read_new_root_key(&current).await?;
                open_keyring(store, &root_key, stored).await?
            }
            other => OpenedKeyring { keyring: other?, stored },
        };

        opened.keyring.adopt_counts(&current);
        state.stored = opened.stored;
        self.install(Arc::new(opened.keyring))
    }

    /// Reads the new root key that another node has stored. It is encrypted with that node's active
    /// barrier key, so the keyring's upgrade entries are read first.
    async fn read_new_root_key(&self, current: &Keyring) -> Result<RootKey> {
        let mut keyring = current.clone();
        loop {
            let key = format!("{UPGRADES}{}", keyring.info().term);
            let Some(stored) = self.inner.store.get(&key).await? else { break };
            keyring = keyring.with_upgrade(&key, &stored.value)?;
        }

        let stored = self.inner.store.get(ROOT_KEY).await?.ok_or(Error::WrongRootKey)?;
        keyring.open_root_key(&stored.value)
    }

    /// Replaces the keyring in memory, unless the barrier is sealed.
    fn install(&self, next: Arc<Keyring>) -> Result<Arc<Keyring>> {
        let before = self.inner.keyring.rcu(|now| now.as_ref().map(|_| Arc::clone(&next)));
        if before.is_some() { Ok(next) } else { Err(Error::Sealed) }
    }
}

// === impl KeyringGuard ===

impl KeyringGuard<'_> {
    /// Returns the barrier's current keyring, which this change will replace.
    pub(crate) fn keyring(&self) -> Result<Arc<Keyring>> {
        self.barrier.keyring()
    }

    /// Commits the new keyring together with a batch, then uses it.
    pub(crate) async fn replace(&mut self, next: Keyring, mut batch: Batch) -> Result<()> {
        let stored = next.encrypted(SavedCount::Estimate)?;
        let counted = next.info().encryptions;
        batch.checks.push(check_unchanged(KEYRING.to_owned(), Some(&self.state.stored)));
        batch.writes.push(put(KEYRING, stored.clone()));
        let keyring_position = batch.writes.len() - 1;

        let next_slot = &self.barrier.inner.next;
        next_slot.store(Some(Arc::new(next)));
        // `Barrier::seal` takes the keyring first and `next` after it. If this finds a keyring, a
        // later `seal` also wipes `next`.
        self.keyring().inspect_err(|_| next_slot.store(None))?;

        let committed = self.barrier.commit(batch).await;
        // The slot is emptied also after an error, so that no unused keyring stays in memory.
        let next = next_slot.swap(None);
        let stored = entry_with_version(stored, committed?.get(keyring_position))?;

        match next {
            Some(next) => {
                next.mark_saved(counted);
                self.set_current(next, stored);
            }
            // The barrier was sealed during the commit.
            None => self.state.stored = stored,
        }
        Ok(())
    }

    /// Makes a stored keyring the current one. If the barrier is sealed by now, only the cached
    /// storage entry changes.
    pub(crate) fn set_current(&mut self, next: Arc<Keyring>, stored: Entry) {
        self.state.stored = stored;
        self.barrier.install(next).ok();
    }

    /// Returns the encrypted keyring before the change.
    pub(crate) fn stored(&self) -> Bytes {
        self.state.stored.value.clone()
    }

    /// Ends a failed change of the keyring. The next change begins with the writes in `undo`.
    pub(crate) fn abort(mut self, undo: Vec<Write>) {
        self.state.undo = undo;
    }
}
