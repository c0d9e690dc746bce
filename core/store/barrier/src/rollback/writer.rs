//! Sends the commits of one claim to the storage, and renews this claim.
//!
//! A *renewal* writes the claim again with a higher number (`rollback.rs`). Callers always check
//! the first storage version of the claim. Each renewal changes that version, so the writer checks
//! the version of the last renewal instead.
//!
//! An ordinary commit does not wait for a renewal. A renewal *overtakes* a commit if it reaches the
//! storage first. The commit's check of the claim then fails, and the writer sends it again.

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
    recent::{Finding, Phase, RecentWrites},
};
use crate::{
    Barrier, Claim, Store,
    barrier::Inner,
    claim::encode,
    commit::{FailedCheck, deposed},
    keyring::{KEYRING, Keyring},
    store::op,
    stream::LOG,
};

/// Sends all commits to the storage while a claim is protected against a rollback.
pub(crate) struct ClaimWriter {
    /// The claim before any renewal.
    pub(super) claim: Claim,
    /// The check that callers put first in each batch under `claim`.
    original_check: Check,
    /// The source of the keyring. It is weak, because the writer outlasts sealing.
    pub(super) barrier: Mutex<Weak<Inner>>,
    pub(crate) options: RollbackOptions,
    /// The newest renewal that the storage is known to have had. It never goes back, so every
    /// commit fails on a storage that has lost this renewal.
    last_renewal: Mutex<StoredClaim>,
    /// Allows only one renewal at a time.
    renewing: tokio::sync::Mutex<()>,
    /// An overtaken commit holds this lock for reading while it is sent again. The next renewal
    /// waits for such commits, so that renewals cannot overtake them for ever.
    resending: tokio::sync::RwLock<()>,
    /// Whether a commit without a renewal has succeeded since the last periodic renewal began.
    pub(super) needs_renewal: AtomicBool,
    pub(super) recent: RecentWrites,
}

/// One state of the claim in the storage.
#[derive(Clone, Copy)]
pub(crate) struct StoredClaim {
    pub(crate) stamp: Stamp,
    version: Version,
}

/// The outcome of [`ClaimWriter::send_with_renewal`].
pub(super) enum Renewal {
    /// The storage has the renewal and the batch, whose writes have got these versions.
    Stored(Vec<Version>),
    /// Nothing was sent: the batch and the renewal do not fit into one call, or the barrier is
    /// sealed.
    NotSent,
}

impl StoredClaim {
    /// Returns the check that the entry `key` still has this state.
    pub(crate) fn check(self, key: &str) -> Check {
        Check::VersionIs(key.to_owned(), self.version)
    }
}

impl From<&Claim> for StoredClaim {
    fn from(claim: &Claim) -> Self {
        Self { stamp: claim.stamp, version: claim.version }
    }
}

impl ClaimWriter {
    pub(super) fn new(barrier: &Barrier, claim: &Claim, options: RollbackOptions) -> Self {
        Self {
            claim: claim.clone().with_stream(None),
            original_check: claim.check(),
            barrier: Mutex::new(Arc::downgrade(&barrier.inner)),
            options,
            last_renewal: Mutex::new(claim.into()),
            renewing: tokio::sync::Mutex::default(),
            resending: tokio::sync::RwLock::default(),
            needs_renewal: AtomicBool::new(false),
            recent: RecentWrites::default(),
        }
    }

    pub(crate) fn last_renewal(&self) -> StoredClaim {
        *self.last_renewal.lock()
    }

    /// Applies a batch like the storage. After a rollback, the check of the claim fails.
    pub(crate) async fn apply(
        &self,
        store: &Store,
        checks: &[Check],
        writes: &[Write],
    ) -> Result<Vec<Version>> {
        // Batches outside the claim are registered too, or their changes would look like a loss.
        let began = self.recent.begin(writes);

        let entry_checks = self.entry_checks(checks, writes);
        let mut deleted = None;
        let result = match entry_checks {
            Some(entry_checks) => {
                deleted = read_deleted_version(store, entry_checks, writes).await;
                self.commit(store, entry_checks, writes).await
            }
            None => store.storage.apply(op(), checks, writes).await,
        };

        let versions_before = deleted.iter().chain(checks);
        if self.recent.end(began, versions_before, writes, &result) == Finding::LostCommit {
            self.note_lost_commit(store);
        }

        // A failed check may reveal a lost commit. If that counted as an ordinary conflict, the
        // handler would run again and overwrite the only trace of the loss.
        if let Some(FailedCheck::Entry(index)) = FailedCheck::of(&result)
            && let Some(failed) = entry_checks.and_then(|checks| checks.get(index))
        {
            self.fail_if_commit_lost(store, failed, began).await?;
        }
        result
    }

    /// Returns the checks after that of the claim. Returns `None` for a batch that does not check
    /// this claim, or that replaces it.
    fn entry_checks<'c>(&self, checks: &'c [Check], writes: &[Write]) -> Option<&'c [Check]> {
        let (first, rest) = checks.split_first()?;
        let replaces_claim = writes.iter().any(|write| write.key() == self.claim.key);
        (*first == self.original_check && !replaces_claim).then_some(rest)
    }

    /// Commits a batch under the claim. A batch with a structural write also renews the claim before
    /// its caller learns of the success. So no later commit succeeds on a storage without that write.
    async fn commit(
        &self,
        store: &Store,
        checks: &[Check],
        writes: &[Write],
    ) -> Result<Vec<Version>> {
        // The storage may still have the claim, but the caches of this activation are wrong.
        if self.recent.phase() == Phase::LostCommit {
            return Err(deposed());
        }

        let structural = writes.iter().enumerate().rfind(|(_, write)| self.is_structural(write));
        if structural.is_some()
            && let Renewal::Stored(versions) = self.send_with_renewal(store, checks, writes).await?
        {
            return Ok(versions);
        }

        let versions = self.send(store, checks, writes).await?;
        self.needs_renewal.store(true, SeqCst);

        // The batch had no room for the renewal, so a separate renewal checks the structural write.
        if let Some((index, write)) = structural
            && let Some(version) = versions.get(index)
        {
            let is_stored = Check::VersionIs(write.key().to_owned(), *version);
            // `NotSent` here means a sealed barrier, which begins no commit that could depend on the write.
            self.send_with_renewal(store, &[is_stored], &[]).await.map_err(|cause| {
                let text = format!("cannot confirm that the storage has kept a write: {cause}");
                Error::new(ErrorKind::Unavailable, text).maybe_applied()
            })?;
        }
        Ok(versions)
    }

    /// Reports whether later commits depend on a write. A deletion never counts: later entries need
    /// their mount or key to exist, and stay readable if a deleted one returns. The periodic
    /// verification finds a lost deletion.
    fn is_structural(&self, write: &Write) -> bool {
        matches!(write, Write::Put(key, _) if key == KEYRING || (self.options.is_structure)(key))
    }

    /// Sends a batch, with the check of the last renewal before its own checks.
    pub(super) async fn send(
        &self,
        store: &Store,
        checks: &[Check],
        writes: &[Write],
    ) -> Result<Vec<Version>> {
        let mut resending = None;
        loop {
            let last = self.last_renewal();
            let checks = [&[last.check(&self.claim.key)], checks].concat();

            let result = store.storage.apply(op(), &checks, writes).await;
            if !self.catch_up_with_renewal(store, last.stamp, &result).await? {
                return result;
            }

            if resending.is_none() {
                resending = Some(self.resending.read().await);
            }
        }
    }

    /// Sends a batch like [`send`](Self::send), with a renewal as its last write.
    pub(super) async fn send_with_renewal(
        &self,
        store: &Store,
        checks: &[Check],
        writes: &[Write],
    ) -> Result<Renewal> {
        debug_assert!(
            writes.iter().all(|write| write.key() != self.claim.key),
            "a batch that renews the claim does not replace it"
        );

        let _renewing = self.renewing.lock().await;
        // Waits for the commits that the previous renewal has overtaken.
        drop(self.resending.write().await);

        loop {
            let last = self.last_renewal();
            let stamp = last.stamp.renewed();
            let Some(renewal) = self.encrypt_renewal(stamp, writes) else {
                return Ok(Renewal::NotSent);
            };

            let checks = [&[last.check(&self.claim.key)], checks].concat();
            let writes = [writes, &[renewal]].concat();
            if store.check_limits(&checks, &writes).is_err() {
                return Ok(Renewal::NotSent);
            }

            // Only an earlier renewal whose response was lost can overtake this one.
            let result = store.storage.apply(op(), &checks, &writes).await;
            if self.catch_up_with_renewal(store, last.stamp, &result).await? {
                continue;
            }

            let mut versions = result?;
            let version = versions.pop().unwrap_or(Version::NONE);
            debug_assert!(stamp.continues(self.last_renewal().stamp), "the claim never goes back");
            *self.last_renewal.lock() = StoredClaim { stamp, version };
            store.rollback.note_written(stamp);
            return Ok(Renewal::Stored(versions));
        }
    }

    /// Returns the write of a renewal that accompanies `writes`.
    fn encrypt_renewal(&self, stamp: Stamp, writes: &[Write]) -> Option<Write> {
        let keyring = self.keyring()?;
        let key = &self.claim.key;
        let value = encode(stamp, self.claim.lineage);

        // A write of the keyring saves the number of encryptions. If its renewal raised that
        // number, an idle node would always have a new number to save.
        let encrypted = if writes.iter().any(|write| write.key() == KEYRING) {
            keyring.encrypt_uncounted(key.as_bytes(), &value)
        } else {
            keyring.encrypt(key.as_bytes(), &value)
        };
        Some(Write::Put(key.clone(), encrypted.ok()?.into()))
    }

    /// Reports whether a batch has failed because this writer has renewed the claim after `checked`.
    /// Updates `last_renewal` from the storage if necessary, so that the caller can send the batch again.
    /// Any other failure of the claim's check is final: it means a takeover or a rollback.
    async fn catch_up_with_renewal(
        &self,
        store: &Store,
        checked: Stamp,
        result: &Result<Vec<Version>>,
    ) -> Result<bool> {
        if FailedCheck::of(result) != Some(FailedCheck::Claim) {
            return Ok(false);
        }

        // The response to a renewal may be late or lost, and then only the storage knows of it.
        if self.last_renewal().stamp == checked
            && let Some(stored) = self.read_claim(store).await?
        {
            let mut last = self.last_renewal.lock();
            if stored.stamp.continues(last.stamp.renewed()) {
                *last = stored;
            }
        }
        Ok(self.last_renewal().stamp != checked)
    }

    /// Returns the stored claim, if this node can decrypt it.
    pub(super) async fn read_claim(&self, store: &Store) -> Result<Option<StoredClaim>> {
        let entry = store.storage.get(op(), &self.claim.key).await?;
        Ok(entry.and_then(|entry| {
            let value = self.keyring()?.decrypt(&self.claim.key, &entry.value).ok()?;
            let (stamp, _) = Stamp::parse(&value)?;
            Some(StoredClaim { stamp, version: entry.version })
        }))
    }

    /// Reports whether the next claim may replace the claim of any owner. A server without an HA
    /// lock may do this after a rollback, which can bring back an older claim.
    pub(crate) fn may_replace_any(&self) -> bool {
        self.options.is_alone && self.recent.phase() == Phase::LostCommit
    }

    pub(super) fn keyring(&self) -> Option<Arc<Keyring>> {
        self.barrier.lock().upgrade()?.keyring.load_full()
    }
}

/// Reads the version of an entry that a batch deletes, if the batch checks no version that it
/// replaces. After a failover, only the return of such a version proves the loss of the commit.
async fn read_deleted_version(store: &Store, checks: &[Check], writes: &[Write]) -> Option<Check> {
    let key = unchecked_deletion(checks, writes)?;
    let entry = store.storage.get(op(), key).await.ok()??;
    Some(Check::VersionIs(key.to_owned(), entry.version))
}

/// Returns the first deleted key, unless the batch checks the version of a key that it writes.
/// Writes of the commit log do not count.
fn unchecked_deletion<'w>(checks: &[Check], writes: &'w [Write]) -> Option<&'w str> {
    let mut changes = writes.iter().filter(|write| !write.key().starts_with(LOG));
    let key = changes.clone().find(|write| matches!(write, Write::Delete(_)))?.key();

    let existing = checks.iter().filter(|check| matches!(check, Check::VersionIs(..)));
    let known: HashSet<&str> = existing.map(Check::key).collect();
    let replaces_known_version = changes.any(|write| known.contains(write.key()));
    (!replaces_known_version).then_some(key)
}
