//! Detection of a storage that has returned to an earlier state, as after the restore of its database.
//!
//! The active node *renews* its claim (see `claim.rs`): it writes the claim again with a higher
//! number. A storage that loses a commit also loses all later ones. So while the storage has a
//! renewal, it has all commits that it had at the time of that renewal.
//!
//! 1. Each commit checks the last renewal. A *structural* commit, on which later ones depend, also
//!    includes a renewal. Examples are a new mount and a new key (`writer.rs`).
//! 2. The node remembers the versions that its commits have written (`recent.rs`). It regularly
//!    calls [`Barrier::confirm_claim`], which renews the claim and verifies them (`verify.rs`).
//! 3. Each read of the claim, on any node, compares it with the last one that the process has seen
//!    ([`Evidence::note_read`], `stamp.rs`).
//! 4. A node that is no longer active verifies its last commits in [`Barrier::look_for_rollback`].
//!
//! A rollback has two effects. Commits fail with [`Error::Deposed`], so the activation ends and
//! drops its caches. And [`Store::take_rollback`] returns `true`, so the node reports the rollback
//! until an operator acknowledges it (`supervision/src/health/rollback.rs`). The next activation serves the
//! earlier state, and restores nothing.
//!
//! All evidence is in memory: a new process notices no earlier loss.
//!
//! `ha/tests/model/rollback.rs` checks the first two rules.

mod recent;
mod stamp;
mod verify;
mod writer;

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
use storage::WriteGate;

pub(crate) use self::stamp::Stamp;
use self::writer::ClaimWriter;
use crate::{
    Barrier, Claim, Error, Result, Store, commit::convert_error_under_claim, detached::detached,
    keyring::KEYRING,
};

/// Time for which a read of the claim shows that the storage is idle. Nodes read it every second.
const POLL_AGE_MAX: Duration = Duration::from_secs(2);

/// What the barrier must know to protect a claim against a rollback.
#[derive(Clone, Copy)]
pub struct RollbackOptions {
    /// Recognizes the keys besides the keyring on which later commits depend.
    pub is_structure: fn(&str) -> bool,
    /// Whether the server has no HA lock. It may then replace any claim that a rollback brings back.
    pub is_alone: bool,
}

/// The claims and commits with which a process detects a rollback. They outlast activations and sealing.
#[derive(Default)]
pub(crate) struct Evidence {
    seen: Mutex<SeenClaims>,
    /// The writer of the last claim of this process. It stays after the end of its activation, until
    /// this process writes another claim.
    pub(crate) writer: ArcSwapOption<ClaimWriter>,
    /// The recent reads of the claim, for [`Store::is_idle_since`].
    polls: Mutex<Option<Polls>>,
    /// Whether a rollback was noticed since the last call of [`Store::take_rollback`].
    has_rollback: AtomicBool,
    /// Whether a rollback was noticed since this process has last opened the commit log.
    /// `History::append` reads and clears this flag.
    pub(crate) affects_log: AtomicBool,
}

/// The claims that this process has read or written.
#[derive(Default)]
struct SeenClaims {
    /// The last claim that was read or written. After a rollback this is the older claim, so that
    /// later reads do not report the rollback again.
    last: Option<Stamp>,
    /// The highest stamp in the series of `last`, even if the storage has lost it. A series is a
    /// sequence of claims whose numbers can be compared (`stamp.rs`).
    highest: Option<Stamp>,
}

/// The latest sequence of reads that have found the same version of the claim, with the times of
/// its first and its last read.
struct Polls {
    version: Check,
    first: Instant,
    last: Instant,
}

impl Evidence {
    /// Records the version that a read of the claim has found.
    pub(crate) fn note_poll(&self, version: &Check) {
        let now = Instant::now();
        match &mut *self.polls.lock() {
            Some(polls) if polls.version == *version => polls.last = now,
            polls => *polls = Some(Polls { version: version.clone(), first: now, last: now }),
        }
    }

    /// Returns the stamp of the claim that this process has last read or written.
    pub(crate) fn last(&self) -> Option<Stamp> {
        self.seen.lock().last
    }

    /// Remembers a claim that this process has stored.
    pub(crate) fn note_written(&self, stamp: Stamp) {
        *self.seen.lock() = SeenClaims { last: Some(stamp), highest: Some(stamp) };
    }

    /// Remembers a claim that was read, and notices a rollback. `before` is the result of
    /// [`last`](Self::last) before the read, because the read may miss a later renewal.
    pub(crate) fn note_read(&self, before: Option<Stamp>, stored: Stamp) {
        if before.is_some_and(|before| stored.proves_loss_of(before)) {
            self.note_rollback();
        }

        // A slow read must not replace a newer claim.
        let mut seen = self.seen.lock();
        if seen.last == before {
            seen.last = Some(stored);
            seen.highest = Some(stored.or_higher(seen.highest));
        }
    }

    /// Returns the stamp of a claim that replaces `stored`. Its number is also higher than the
    /// numbers that the storage has lost.
    pub(crate) fn successor(&self, stored: Option<Stamp>, owner: [u8; 16]) -> Stamp {
        let stored = stored.unwrap_or_else(Stamp::new_series);
        stored.or_higher(self.seen.lock().highest).successor(owner)
    }

    fn note_rollback(&self) {
        self.affects_log.store(true, Ordering::SeqCst);
        self.has_rollback.store(true, Ordering::SeqCst);
    }

    /// Returns the writer that protects a claim against a rollback, if this claim has one.
    pub(crate) fn writer_of(&self, claim: &Claim) -> Option<Arc<ClaimWriter>> {
        self.writer.load_full().filter(|writer| writer.claim.stamp == claim.stamp)
    }
}

impl Store {
    /// Reports whether the storage responds, and its claim is unchanged since `time`. The active
    /// node renews the claim at its next periodic check after a commit. So an unchanged claim
    /// suggests that nothing was committed, and a task that polls other entries can skip its read.
    ///
    /// This is only a hint: it lags by seconds, and misses writes outside the barrier. So the
    /// result is `false` once `time` is older than `age_max`.
    ///
    /// Behind a write gate, no claim is renewed, and [`WriteGate::is_unchanged_since`] decides.
    pub fn is_idle_since(&self, time: Instant, age_max: Duration) -> bool {
        if let Some(gate) = &self.gate {
            return time.elapsed() < age_max && gate.is_unchanged_since(time);
        }

        let is_idle = |polls: &Polls| polls.first <= time && polls.last.elapsed() < POLL_AGE_MAX;
        time.elapsed() < age_max && self.rollback.polls.lock().as_ref().is_some_and(is_idle)
    }

    /// Returns the write gate in front of the storage, if there is one.
    pub fn gate(&self) -> Option<&WriteGate> {
        self.gate.as_deref()
    }

    /// Reports whether this process has noticed a rollback since the last call.
    pub fn take_rollback(&self) -> bool {
        self.rollback.has_rollback.swap(false, Ordering::SeqCst)
    }

    /// Forgets the claims and commits of a failed initialization. Its entries are deleted on purpose,
    /// so the data of the next initialization is no rollback.
    pub fn forget_commits(&self) {
        self.rollback.writer.store(None);
        *self.rollback.seen.lock() = SeenClaims::default();
        self.rollback.has_rollback.store(false, Ordering::SeqCst);
        self.rollback.affects_log.store(false, Ordering::SeqCst);
    }

    /// Stops the verification of commits until the next claim. Call this before entries are
    /// replaced without the barrier, as in the restore of a snapshot.
    pub fn expect_restore(&self) {
        if let Some(writer) = &*self.rollback.writer.load() {
            writer.recent.close();
        }
    }
}

impl Barrier {
    /// Protects the commits under a new claim against a rollback. The storage must have checks.
    pub async fn protect_claim(&self, claim: &Claim, options: RollbackOptions) -> Result<()> {
        // Only claims of one *series* have comparable numbers (`stamp.rs`), and an older release
        // begins a new series with each claim. So each series gets an entry. If this entry is
        // missing later, the storage has returned to a state before the series.
        let store = &self.inner.store;
        let key = claim.stamp.series_key();
        if !matches!(store.get(&key).await, Ok(Some(_))) {
            store.put(&key, "1".into()).await?;
        }

        self.start_writer(claim, options);
        Ok(())
    }

    /// Sends all further commits through a new [`ClaimWriter`] for this claim.
    pub(crate) fn start_writer(&self, claim: &Claim, options: RollbackOptions) {
        let writer = ClaimWriter::new(self, claim, options);
        self.inner.store.rollback.writer.store(Some(Arc::new(writer)));
    }

    /// Renews a protected claim if there were commits since the last call, and verifies them. Fails
    /// with [`Error::Deposed`] if the claim was replaced, or the storage has lost a commit. No other
    /// error ends the activation.
    pub async fn confirm_claim(&self, claim: &Claim) -> Result<()> {
        let store = self.inner.store.clone();
        let Some(writer) = store.rollback.writer_of(claim) else { return Ok(()) };

        // An idle node sends no commit that could fail, so it reads the claim.
        let expected = writer.last_renewal().stamp;
        let found = self.find_claim(&claim.key).await?;
        let is_deleted = matches!(found.unchanged, Check::Absent(_));
        let is_replaced = found.stamp.is_some_and(|stored| !stored.continues(expected));
        if is_deleted || is_replaced {
            return Err(Error::Deposed);
        }

        let confirmed =
            async move { writer.renew_and_verify(&store).await.map_err(Error::Storage) };
        detached(confirmed).await.map_err(convert_error_under_claim)
    }

    /// Compares the storage with what this process remembers. A node that is not active calls this,
    /// and then [`Store::take_rollback`]. `key` is the storage key of the claim.
    ///
    /// Fails with [`Error::NotInitialized`] on an empty storage, whose restore a write would disturb.
    pub async fn look_for_rollback(&self, key: &str) -> Result<()> {
        let store = &self.inner.store;
        let writer = store.rollback.writer.load_full();
        // The last renewal of this process is noted before the claim is read, because the read may
        // miss a later renewal.
        let own = writer.as_ref().map(|writer| writer.last_renewal().stamp);

        let stored = self.find_claim(key).await?.stamp;
        if stored.is_none() && store.get(KEYRING).await?.is_none() {
            return Err(Error::NotInitialized);
        }

        let Some((writer, own)) = writer.zip(own) else { return Ok(()) };
        writer.verify_ended_activation(self, own, stored).await.map_err(Error::Storage)
    }
}
