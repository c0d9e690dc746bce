//! Detection of a storage that has returned to an earlier state, as after the restore of its database.
//!
//! The active node *renews* its claim: it writes the claim again with a higher number (`stamp`).
//! Each commit checks the last renewal, so it fails on a storage that has lost this renewal.
//!
//! 1. A commit on which later ones depend, such as a new mount or key, includes a renewal (`guard`).
//! 2. A periodic renewal covers all other commits. Afterwards the node verifies that the storage
//!    still has those since the previous one (`recent`).
//! 3. Each node remembers the newest claim that it has seen, and compares the stored one with it.
//!    The claim of an older release has no number, so an entry records that the numbers have begun.
//!
//! `ha/tests/model/rollback.rs` checks the first two rules.

mod guard;
mod recent;
mod stamp;

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use arc_swap::ArcSwapOption;
use parking_lot::Mutex;
use plugin_api::Check;

use self::guard::Guard;
pub(crate) use self::stamp::Stamp;
use crate::{
    Barrier, Claim, Error, Result, Store, commit::explain, detached::detached, keyring::KEYRING,
};

/// Time for which a read of the claim shows that the storage is idle. Nodes read it every second.
const POLL_AGE_MAX: Duration = Duration::from_secs(2);

/// What the barrier must know to guard a claim.
#[derive(Clone, Copy)]
pub struct RollbackOptions {
    /// Recognizes the keys besides the keyring on which later commits depend.
    pub is_structure: fn(&str) -> bool,
    /// Whether the server has no HA lock. It may then replace any claim that a rollback brings back.
    pub is_alone: bool,
}

/// What a process remembers of its storage. This outlasts activations and sealing.
#[derive(Default)]
pub(crate) struct Memory {
    /// The last stored claim, and the highest number in its series.
    seen: Mutex<Option<(Stamp, u32)>>,
    /// The guard of the last claim of this process.
    pub(crate) guard: ArcSwapOption<Guard>,
    polls: Mutex<Option<Polls>>,
    has_rollback: AtomicBool,
    /// Whether a rollback was noticed since this process has last opened the commit log.
    pub(crate) affects_log: AtomicBool,
}

/// The latest series of reads that have found the same version of the claim.
struct Polls {
    version: Check,
    first: Instant,
    last: Instant,
}

impl Memory {
    /// Records the version that a read of the claim has found.
    pub(crate) fn note_poll(&self, version: &Check) {
        let now = Instant::now();
        match &mut *self.polls.lock() {
            Some(polls) if polls.version == *version => polls.last = now,
            polls => *polls = Some(Polls { version: version.clone(), first: now, last: now }),
        }
    }

    pub(crate) fn last(&self) -> Option<Stamp> {
        self.seen.lock().map(|(stamp, _)| stamp)
    }

    /// Remembers a claim that this process has stored.
    pub(crate) fn note_written(&self, stamp: Stamp) {
        *self.seen.lock() = Some((stamp, stamp.number));
    }

    /// Remembers a claim that was read. `before` is the result of [`last`](Self::last) before the read.
    pub(crate) fn note_read(&self, before: Option<Stamp>, stored: Stamp) {
        if before.is_some_and(|before| stored.lacks(before)) {
            self.note_rollback();
        }
        let mut seen = self.seen.lock();
        // A slow read must not replace a newer claim.
        if seen.map(|(stamp, _)| stamp) == before {
            *seen = Some((stored, stored.highest(*seen)));
        }
    }

    /// Returns the stamp of a claim that replaces `stored`. It repeats no number that was lost.
    pub(crate) fn successor(&self, stored: Option<Stamp>, owner: [u8; 16]) -> Stamp {
        let stored = stored.unwrap_or_else(Stamp::new_series);
        stored.successor(owner, stored.highest(*self.seen.lock()))
    }

    fn note_rollback(&self) {
        self.affects_log.store(true, Ordering::SeqCst);
        self.has_rollback.store(true, Ordering::SeqCst);
    }

    pub(crate) fn guard_of(&self, claim: &Claim) -> Option<Arc<Guard>> {
        self.guard.load_full().filter(|guard| guard.claim.stamp == claim.stamp)
    }
}

impl Store {
    /// Reports whether the storage responds, and its claim is unchanged since `time`. A renewal
    /// follows each commit, so a task that polls other entries can skip its read.
    ///
    /// This is only a hint: it lags by seconds, and misses writes outside the barrier. So the
    /// result is `false` once `time` is older than `age_max`.
    pub fn is_idle_since(&self, time: Instant, age_max: Duration) -> bool {
        let is_idle = |polls: &Polls| polls.first <= time && polls.last.elapsed() < POLL_AGE_MAX;
        time.elapsed() < age_max && self.rollback.polls.lock().as_ref().is_some_and(is_idle)
    }

    /// Reports whether this process has noticed a rollback since the last call.
    pub fn take_rollback(&self) -> bool {
        self.rollback.has_rollback.swap(false, Ordering::SeqCst)
    }

    /// Forgets the claims and commits of a failed initialization. Its entries are deleted on purpose,
    /// so the data of the next initialization is no rollback.
    pub fn forget_commits(&self) {
        self.rollback.guard.store(None);
        *self.rollback.seen.lock() = None;
        self.rollback.has_rollback.store(false, Ordering::SeqCst);
        self.rollback.affects_log.store(false, Ordering::SeqCst);
    }

    /// Stops the verification of commits until the next claim. Call this before entries are
    /// replaced without the barrier, as in the restore of a snapshot.
    pub fn expect_restore(&self) {
        if let Some(guard) = &*self.rollback.guard.load() {
            guard.recent.close();
        }
    }
}

impl Barrier {
    /// Protects the commits under a new claim against a rollback. The storage must have checks.
    pub async fn protect_claim(&self, claim: &Claim, options: RollbackOptions) -> Result<()> {
        let (store, key) = (&self.inner.store, claim.stamp.series_key());
        if !matches!(store.get(&key).await, Ok(Some(_))) {
            store.put(&key, "1".into()).await?;
        }
        self.start_guard(claim, options);
        Ok(())
    }

    pub(crate) fn start_guard(&self, claim: &Claim, options: RollbackOptions) {
        self.inner.store.rollback.guard.store(Some(Arc::new(Guard::new(self, claim, options))));
    }

    /// Renews a guarded claim if there were commits since the last call, and verifies them. Fails
    /// with [`Error::Deposed`] if the claim was replaced, or the storage has lost a commit. No other
    /// error ends the activation.
    pub async fn confirm_claim(&self, claim: &Claim) -> Result<()> {
        let store = self.inner.store.clone();
        let Some(guard) = store.rollback.guard_of(claim) else { return Ok(()) };
        let expected = guard.stamp();
        let found = self.find_claim(&claim.key).await?;
        if matches!(found.unchanged, Check::Absent(_))
            || found.stamp.is_some_and(|stored| !stored.continues(expected))
        {
            return Err(Error::Deposed);
        }
        let confirmed = async move { guard.confirm(&store).await.map_err(Error::Storage) };
        detached(confirmed).await.map_err(|error| explain(error, true))
    }

    /// Compares the storage with what this process remembers. A node that is not active calls this,
    /// and then [`Store::take_rollback`]. `key` is the storage key of the claim.
    ///
    /// Fails with [`Error::NotInitialized`] on an empty storage, whose restore a write would disturb.
    pub async fn look_for_rollback(&self, key: &str) -> Result<()> {
        let store = &self.inner.store;
        let guard = store.rollback.guard.load_full().map(|guard| (guard.stamp(), guard));
        let stored = self.find_claim(key).await?.stamp;
        if stored.is_none() && store.get(KEYRING).await?.is_none() {
            return Err(Error::NotInitialized);
        }
        let Some((own, guard)) = guard else { return Ok(()) };
        guard.verify_last_commits(self, own, stored).await.map_err(Error::Storage)
    }
}
