//! Sends the commits of one claim to the storage, and renews this claim.
//!
//! Callers check the first version of the claim, and the guard puts the present one in its place.
//! No commit waits for a renewal. A commit that a renewal has overtaken is sent again.

use std::{
    collections::HashSet,
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
};

use parking_lot::Mutex;
use plugin_api::{Check, Error, ErrorKind, Result, Version, Write};

use super::{
    RollbackOptions, Stamp,
    recent::{RecentWrites, Tick},
};
use crate::{
    Barrier, Claim, Store,
    barrier::Inner,
    claim::encode,
    keyring::{KEYRING, Keyring},
    store::op,
    stream::LOG,
};

/// Maximum number of checks in one call of a verification.
const CHECKS_MAX: usize = 256;
/// Number of its last commits that a node looks for if it cannot renew its claim.
const LAST_COMMITS: usize = 32;

pub(crate) struct Guard {
    pub(super) claim: Claim,
    barrier: Mutex<Weak<Inner>>,
    pub(crate) options: RollbackOptions,
    /// The last renewal.
    stored: Mutex<(Stamp, Version)>,
    /// Serializes the renewals.
    renewing: tokio::sync::Mutex<()>,
    /// A repeated commit holds this lock for reading, so that renewals cannot overtake it for ever.
    repeating: tokio::sync::RwLock<()>,
    pub(super) recent: RecentWrites,
    needs_renewal: AtomicBool,
    has_lost_commit: AtomicBool,
}

impl Guard {
    pub(super) fn new(barrier: &Barrier, claim: &Claim, options: RollbackOptions) -> Self {
        Self {
            claim: claim.clone().with_stream(None),
            barrier: Mutex::new(Arc::downgrade(&barrier.inner)),
            options,
            stored: Mutex::new((claim.stamp, claim.version)),
            renewing: tokio::sync::Mutex::default(),
            repeating: tokio::sync::RwLock::default(),
            recent: RecentWrites::default(),
            needs_renewal: AtomicBool::new(false),
            has_lost_commit: AtomicBool::new(false),
        }
    }

    pub(super) fn stamp(&self) -> Stamp {
        self.stored.lock().0
    }

    /// Returns the stamp of the last renewal, and the check that the storage has it.
    pub(crate) fn present(&self) -> (Stamp, Check) {
        let (stamp, version) = *self.stored.lock();
        (stamp, Check::VersionIs(self.claim.key.clone(), version))
    }

    /// Applies a batch like the storage. After a rollback, the check of the claim fails.
    pub(crate) async fn apply(
        &self,
        store: &Store,
        checks: &[Check],
        writes: &[Write],
    ) -> Result<Vec<Version>> {
        let replaces_claim = writes.iter().any(|write| write.key() == self.claim.key);
        let others = checks.strip_prefix(&[self.claim.check()]).filter(|_| !replaces_claim);
        let began = self.recent.begin(writes);
        let deleted = match others.and_then(|checks| blind_deletion(checks, writes)) {
            Some(key) => {
                let entry = store.storage.get(op(), key).await.ok().flatten();
                entry.map(|entry| Check::VersionIs(key.to_owned(), entry.version))
            }
            None => None,
        };
        let result = match others {
            None => store.storage.apply(op(), checks, writes).await,
            Some(_) if self.has_lost_commit.load(SeqCst) => Err(Error::check_failed(0)),
            Some(others) => self.commit(store, others, writes).await,
        };
        if self.recent.end(began, deleted.iter().chain(checks), writes, &result) {
            self.note_loss(store);
        }
        // A handler that runs again would overwrite the only trace of the loss.
        if let Some(failed) = others.and_then(|it| it.get(failed_check(&result)?.checked_sub(1)?)) {
            self.judge(store, failed, began).await?;
        }
        result
    }

    /// Commits a batch under the claim, with a renewal if later commits depend on the batch.
    async fn commit(
        &self,
        store: &Store,
        checks: &[Check],
        writes: &[Write],
    ) -> Result<Vec<Version>> {
        let is_structure = |key: &str| key == KEYRING || (self.options.is_structure)(key);
        let structure =
            writes.iter().rposition(|it| matches!(it, Write::Put(key, _) if is_structure(key)));
        if structure.is_some()
            && let Some(versions) = self.renew(store, checks, writes).await?
        {
            return Ok(versions);
        }
        let versions = self.send(store, checks, writes).await?;
        self.needs_renewal.store(true, SeqCst);
        // The batch had no room for the renewal, so the renewal checks the batch.
        if let Some((write, version)) =
            structure.and_then(|at| writes.get(at).zip(versions.get(at)))
        {
            let is_stored = Check::VersionIs(write.key().to_owned(), *version);
            self.renew(store, &[is_stored], &[]).await.map_err(|cause| {
                let text = format!("cannot confirm that the storage has kept a write: {cause}");
                Error::new(ErrorKind::Unavailable, text).maybe_applied()
            })?;
        }
        Ok(versions)
    }

    /// Sends a batch with the check of the claim before its own checks.
    async fn send(
        &self,
        store: &Store,
        checks: &[Check],
        writes: &[Write],
    ) -> Result<Vec<Version>> {
        let mut turn = None;
        loop {
            let (stamp, claim) = self.present();
            let result = store.storage.apply(op(), &[&[claim], checks].concat(), writes).await;
            if failed_check(&result) != Some(0) || !self.is_renewed(store, stamp).await? {
                return result;
            }
            if turn.is_none() {
                turn = Some(self.repeating.read().await);
            }
        }
    }

    /// Sends a batch together with a renewal. Sends nothing and returns `None` if the two do not fit
    /// into one call, or if the barrier is sealed.
    async fn renew(
        &self,
        store: &Store,
        checks: &[Check],
        writes: &[Write],
    ) -> Result<Option<Vec<Version>>> {
        let _renewing = self.renewing.lock().await;
        drop(self.repeating.write().await);
        loop {
            let (stamp, claim) = self.present();
            let Some(renewal) = self.renewal(stamp.renewed(), writes) else { return Ok(None) };
            let (checks, writes) = ([&[claim], checks].concat(), [writes, &[renewal]].concat());
            if store.check_limits(&checks, &writes).is_err() {
                return Ok(None);
            }
            let result = store.storage.apply(op(), &checks, &writes).await;
            // The storage may have applied an earlier renewal without an answer.
            if failed_check(&result) != Some(0) || !self.is_renewed(store, stamp).await? {
                let mut versions = result?;
                *self.stored.lock() = (stamp.renewed(), versions.pop().unwrap_or(Version::NONE));
                store.rollback.note_written(stamp.renewed());
                return Ok(Some(versions));
            }
        }
    }

    /// Returns the write of a renewal that accompanies `writes`.
    fn renewal(&self, stamp: Stamp, writes: &[Write]) -> Option<Write> {
        let (key, value) = (&self.claim.key, encode(stamp, self.claim.lineage));
        let keyring = self.keyring()?;
        // Storing the number of encryptions must not raise it, or an idle node would store it for ever.
        let encrypted = match writes.iter().any(|write| write.key() == KEYRING) {
            true => keyring.encrypt_uncounted(key.as_bytes(), &value),
            false => keyring.encrypt(key.as_bytes(), &value),
        };
        Some(Write::Put(key.clone(), encrypted.ok()?.into()))
    }

    /// Reports whether the claim was renewed after `used`. The answer to that renewal may be missing.
    async fn is_renewed(&self, store: &Store, used: Stamp) -> Result<bool> {
        if self.stamp() == used
            && let Some((found, version)) = self.read_claim(store).await?
        {
            let mut stored = self.stored.lock();
            if found.continues(stored.0.renewed()) {
                *stored = (found, version);
            }
        }
        Ok(self.stamp() != used)
    }

    /// Returns the stamp and the version of the stored claim, if this node can decrypt it.
    async fn read_claim(&self, store: &Store) -> Result<Option<(Stamp, Version)>> {
        let key = &self.claim.key;
        let entry = store.storage.get(op(), key).await?;
        Ok(entry.and_then(|entry| {
            let value = self.keyring()?.decrypt(key, &entry.value).ok()?;
            Some((Stamp::parse(&value)?.0, entry.version))
        }))
    }

    /// Renews the claim if that is necessary, and then verifies the commits before the renewal.
    pub(super) async fn confirm(&self, store: &Store) -> Result<()> {
        let (until, mut uncovered) = (self.recent.now(), 0);
        if self.needs_renewal.swap(false, SeqCst)
            && let Err(error) = self.renew(store, &[], &[]).await
        {
            self.needs_renewal.store(true, SeqCst);
            // A full storage may still have accepted deletions.
            if error.kind != ErrorKind::Full {
                return Err(error);
            }
            uncovered = LAST_COMMITS as Tick;
        }
        self.verify(store, until).await?;
        self.recent.forget(until.saturating_sub(uncovered));
        if self.has_lost_commit.load(SeqCst) { Err(Error::check_failed(0)) } else { Ok(()) }
    }

    /// Verifies the commits of an activation that has ended. `own` is its stamp before the claim
    /// `stored` was read.
    pub(super) async fn verify_last_commits(
        &self,
        barrier: &Barrier,
        own: Stamp,
        stored: Option<Stamp>,
    ) -> Result<()> {
        if self.recent.is_closed() {
            return Ok(());
        }
        // The node may have been sealed in the meantime.
        *self.barrier.lock() = Arc::downgrade(&barrier.inner);
        let store = &barrier.inner.store;
        if stored.is_some_and(|stored| stored.continues(own)) {
            let verified = self.verify(store, self.recent.now()).await;
            if failed_check(&verified).is_none() {
                return verified;
            }

            // A restore has given the same claim a new version, so no version proves a commit.
            if self.read_claim(store).await?.is_some_and(|(found, _)| found == own) {
                self.note_loss(store);
            }
            return Ok(());
        }
        if stored.is_some_and(|stored| stored.lacks(own))
            || store.storage.get(op(), &own.series_key()).await?.is_none()
        {
            self.note_loss(store);
        }
        // Another node may have changed any entry, but never back to a replaced version.
        for check in self.recent.evidence_of_loss(LAST_COMMITS) {
            let result = store.storage.apply(op(), &[check], &[]).await;
            if failed_check(&result).is_none() {
                result?;
                self.note_loss(store);
                break;
            }
        }
        self.recent.close();
        Ok(())
    }

    /// Checks that the storage has the commits up to a time.
    async fn verify(&self, store: &Store, until: Tick) -> Result<()> {
        let size = store.limits.max_batch_ops.saturating_sub(1).clamp(1, CHECKS_MAX);
        for checks in self.recent.evidence(until).chunks(size) {
            let mut checks = checks.to_vec();
            loop {
                checks.retain(|check| self.recent.guarantees(check, until));
                if checks.is_empty() {
                    break;
                }
                let result = self.send(store, &checks, &[]).await;
                let Some(end) = failed_check(&result).filter(|it| (1..=checks.len()).contains(it))
                else {
                    // `operator verify` reports an entry that the storage cannot read.
                    if !result.as_ref().is_err_and(|error| error.kind == ErrorKind::Corrupt) {
                        result?;
                    }
                    break;
                };
                self.judge(store, &checks.remove(end - 1), until).await?;
            }
        }
        Ok(())
    }

    /// Fails like a replaced claim if a check has failed, although nothing was written since `since`.
    async fn judge(&self, store: &Store, failed: &Check, since: Tick) -> Result<()> {
        if !self.recent.guarantees(failed, since) {
            return Ok(());
        }
        // Damage changes the version too, if that is a digest of the value.
        let stored = store.storage.get(op(), failed.key()).await?;
        if stored
            .zip(self.keyring())
            .is_some_and(|(stored, keyring)| keyring.decrypt(failed.key(), &stored.value).is_err())
        {
            return Ok(());
        }
        self.note_loss(store);
        Err(Error::check_failed(0))
    }

    fn note_loss(&self, store: &Store) {
        store.rollback.note_rollback();
        self.has_lost_commit.store(true, SeqCst);
        self.recent.close();
    }

    /// Reports whether the next claim may replace that of another owner without the HA lock.
    pub(crate) fn may_replace_any(&self) -> bool {
        self.options.is_alone && self.has_lost_commit.load(SeqCst)
    }

    fn keyring(&self) -> Option<Arc<Keyring>> {
        self.barrier.lock().upgrade()?.keyring.load_full()
    }
}

/// Returns a key that a commit deletes, if the commit knows no version that it replaces.
/// After a failover, only the return of such a version proves the loss of the commit.
fn blind_deletion<'w>(checks: &[Check], writes: &'w [Write]) -> Option<&'w str> {
    let mut changes = writes.iter().filter(|write| !write.key().starts_with(LOG));
    let key = changes.clone().find(|write| matches!(write, Write::Delete(_)))?.key();
    let existing = checks.iter().filter(|check| matches!(check, Check::VersionIs(..)));
    let known: HashSet<&str> = existing.map(Check::key).collect();
    (!changes.any(|write| known.contains(write.key()))).then_some(key)
}

/// Returns the index of the check that has kept the storage from applying a batch.
fn failed_check<T>(result: &Result<T>) -> Option<usize> {
    let error = result.as_ref().err().filter(|error| !error.maybe_applied)?;
    error.failed_check.map(|index| index as usize)
}
