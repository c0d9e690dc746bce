//! Verifies that the storage still has the recent commits of a claim.
//!
//! A verification is a batch with checks and no writes. While the claim is stored, only this node
//! writes, so an entry with an unexpected version proves a loss. After a takeover it proves nothing.

use std::sync::{Arc, atomic::Ordering::SeqCst};

use plugin_api::{Check, ErrorKind, Result};

use super::{
    ClaimWriter, Stamp,
    recent::{Phase, Tick},
    writer::Renewal,
};
use crate::{
    Barrier, Store,
    commit::{FailedCheck, deposed},
    store::op,
};

/// Maximum number of checks in one call of a verification.
const CHECKS_MAX: usize = 256;
/// Number of its last commits that a node looks for if it cannot renew its claim.
const LAST_COMMITS: usize = 32;

impl ClaimWriter {
    /// Renews the claim if there were commits, and then verifies and forgets these commits.
    ///
    /// The order matters. The verification finds a rollback before the renewal. A later rollback
    /// that loses one of the commits also loses the renewal, which each further commit checks.
    pub(super) async fn renew_and_verify(&self, store: &Store) -> Result<()> {
        // A commit sets `needs_renewal` before it gets its tick. So a renewal follows each commit
        // up to `until`.
        let until = self.recent.now();

        let mut forget_until = until;
        if self.needs_renewal.swap(false, SeqCst) {
            let renewal = self.send_with_renewal(store, &[], &[]).await;
            if !matches!(renewal, Ok(Renewal::Stored(_))) {
                self.needs_renewal.store(true, SeqCst);
                // A sealed barrier sends no renewal, and a full storage accepts only deletions. The
                // last commits are then the only evidence, so later checks verify them again.
                forget_until = until.saturating_sub(LAST_COMMITS as Tick);
            }
            if let Err(error) = renewal
                && error.kind != ErrorKind::Full
            {
                return Err(error);
            }
        }

        self.verify(store, until).await?;
        self.recent.forget(forget_until);

        match self.recent.phase() {
            Phase::LostCommit => Err(deposed()),
            Phase::Recording | Phase::Closed => Ok(()),
        }
    }

    /// Verifies the commits of an activation that has ended, and notes a loss. `own` is the last
    /// renewal of that activation, as known before the claim `stored` was read.
    pub(super) async fn verify_ended_activation(
        &self,
        barrier: &Barrier,
        own: Stamp,
        stored: Option<Stamp>,
    ) -> Result<()> {
        if self.recent.phase() != Phase::Recording {
            return Ok(());
        }

        // The node may have been sealed and unsealed, which creates a new barrier.
        *self.barrier.lock() = Arc::downgrade(&barrier.inner);
        let store = &barrier.inner.store;

        let is_replaced = !stored.is_some_and(|stored| stored.continues(own));
        if is_replaced {
            // Each of three things can prove a loss: the stamp of the stored claim, the absence of
            // the entry of our series, and the return of a replaced version. The entry is needed
            // because the numbers of different series cannot be compared.
            if stored.is_some_and(|stored| stored.proves_loss_of(own))
                || store.storage.get(op(), &own.series_key()).await?.is_none()
                || self.finds_replaced_version(store).await?
            {
                self.note_lost_commit(store);
            }
            self.recent.close();
            return Ok(());
        }

        let verified = self.verify(store, self.recent.now()).await;
        if FailedCheck::of(&verified).is_none() {
            return verified;
        }

        // The check of the claim has failed, although `stored` was still this node's claim. Either
        // a node has taken over since that read, or a restore has given the same claim a new
        // version. If the claim still has this node's stamp, it was a restore.
        if self.read_claim(store).await?.is_some_and(|stored| stored.stamp == own) {
            self.note_lost_commit(store);
        }
        Ok(())
    }

    /// Reports whether an entry has a version again that one of the last commits has replaced.
    /// Another node may have changed any entry, but never back to such a version.
    async fn finds_replaced_version(&self, store: &Store) -> Result<bool> {
        for check in self.recent.replaced_versions(LAST_COMMITS) {
            // Here a failed check is the normal result. A check that holds has found the old
            // version.
            let result = store.storage.apply(op(), &[check], &[]).await;
            if FailedCheck::of(&result).is_none() {
                return result.map(|_| true);
            }
        }
        Ok(false)
    }

    /// Checks that the storage has the claim and the commits up to a time.
    async fn verify(&self, store: &Store, until: Tick) -> Result<()> {
        // The check of the claim needs room in each call.
        let size = store.limits.max_batch_ops.saturating_sub(1).clamp(1, CHECKS_MAX);
        for checks in self.recent.expected_versions(until).chunks(size) {
            let mut checks = checks.to_vec();
            loop {
                // Commits continue meanwhile, and may replace the expected versions.
                checks.retain(|check| self.recent.guarantees(check, until));
                if checks.is_empty() {
                    break;
                }

                let result = self.send(store, &checks, &[]).await;
                match (FailedCheck::of(&result), result) {
                    (Some(FailedCheck::Entry(index)), _) if index < checks.len() => {
                        self.fail_if_commit_lost(store, &checks.remove(index), until).await?;
                    }
                    // `operator verify` reports an entry that the storage cannot read.
                    (_, Err(error)) if error.kind != ErrorKind::Corrupt => return Err(error),
                    _ => break,
                }
            }
        }
        Ok(())
    }

    /// Fails with [`deposed`] if only a lost commit explains a failed check. `since` is a time
    /// before the check was sent.
    pub(super) async fn fail_if_commit_lost(
        &self,
        store: &Store,
        failed: &Check,
        since: Tick,
    ) -> Result<()> {
        // Another commit of this node may have changed the entry.
        if !self.recent.guarantees(failed, since) {
            return Ok(());
        }

        // An entry that does not decrypt is corrupt, and proves no loss. Corruption changes the
        // version too, if the version is a digest of the value.
        if let Some(stored) = store.storage.get(op(), failed.key()).await?
            && let Some(keyring) = self.keyring()
            && keyring.decrypt(failed.key(), &stored.value).is_err()
        {
            return Ok(());
        }

        self.note_lost_commit(store);
        Err(deposed())
    }

    /// Reports a rollback, and makes all further commits under this claim fail.
    pub(super) fn note_lost_commit(&self, store: &Store) {
        store.rollback.note_rollback();
        self.recent.close_after_loss();
    }
}
