//! The store of a cluster whose storage cannot fence writes, so that a [`WriteGate`] does.
//!
//! Only the node behind the open gate writes, so the journal works as on a single server. But other
//! nodes may have written since this node last held the HA lock. A node that has acquired the lock
//! therefore forgets its own unfinished work ([`Store::take_over`]). Then it completes the
//! unfinished work that it finds in the storage ([`Barrier::recover`]).

use std::sync::Arc;

use futures_util::future::join;
use storage::WriteGate;

use crate::{
    Barrier, Error, Result, Store,
    journal::{self, names},
    keyring::{KEYRING, Keyring, NEXT_KEYRING},
    open::finish_root_key_change,
    store::UnfinishedWork,
};

impl Store {
    /// Tells the store that its storage is behind this gate.
    #[must_use]
    pub fn behind(mut self, gate: Option<Arc<WriteGate>>) -> Self {
        self.gate = gate;
        self
    }

    /// Reports whether only the node that has called [`take_over`](Self::take_over) can write.
    pub const fn has_gate(&self) -> bool {
        self.gate.is_some()
    }

    /// Opens the gate, if there is one. Commits then fail until a barrier recovers or initializes
    /// the store. The caller has just acquired the HA lock.
    pub async fn take_over(&self) -> plugin_api::Result<()> {
        let Some(gate) = &self.gate else { return Ok(()) };

        let mut unfinished = self.commits.lock().await;
        *unfinished = UnfinishedWork::Unknown;
        self.set_pending(None);
        drop(unfinished);

        gate.open(crypto::random::uuid()).await
    }
}

impl Barrier {
    /// Reports whether a snapshot with this entry can be restored only while all servers are
    /// stopped. This applies to a journal record that a running server would never replay.
    ///
    /// Without a gate, only an unseal replays records, and the server stores a new claim before
    /// that. A record with a stamp is then outdated. If the new claim has slots, recovery does not
    /// find any other record either (`journal/names.rs`).
    pub fn needs_offline_restore(&self, key: &str) -> bool {
        let store = &self.inner.store;
        let is_missed = names::is_stamped(key) || (store.wants_slots && names::is_record(key));
        is_missed && !store.has_gate()
    }

    /// Deletes the journal records that have arrived after a failover. Call this before the claim is
    /// deleted, because the next recovery could not tell them from a valid one.
    pub async fn discard_outdated_records(&self) -> Result<()> {
        journal::discard_outdated(&self.inner.store).await
    }

    /// Completes the last commit of the previous writer, after [`Store::take_over`]. The caller has
    /// refreshed the keys, and replaces the claim next.
    pub async fn recover(&self) -> Result<()> {
        let store = &self.inner.store;
        if !store.has_gate() {
            return Ok(());
        }

        let keyring = self.keyring()?;
        let replay = journal::recover(store, &keyring);
        let (has_replayed, next_keyring) = join(replay, store.get(NEXT_KEYRING)).await;

        if has_replayed? || next_keyring?.is_some() {
            self.refresh().await?;

            let root_key = self.with_keyring(|keyring| Ok(keyring.root_key().clone()))?;
            let stored = store.get(KEYRING).await?.ok_or(Error::NotInitialized)?;
            let opened = Keyring::open(&root_key, KEYRING, &stored.value);
            finish_root_key_change(store, &root_key, opened).await?;
        }

        let mut unfinished = store.commits.lock().await;
        if matches!(*unfinished, UnfinishedWork::Unknown) {
            *unfinished = UnfinishedWork::None;
        }
        Ok(())
    }
}
