//! Deliberate bugs, which show that the tests find such bugs. They exist only in builds for tests.

#[cfg(test)]
use std::{cell::Cell, sync::OnceLock};

/// Reports whether a test has enabled a deliberate bug, for the current thread or for the whole
/// process of a simulation.
#[cfg(test)]
macro_rules! bug_enabled {
    ($bug:ident) => {
        $crate::bugs::is_enabled($crate::bugs::Bug::$bug)
    };
}

#[cfg(not(test))]
macro_rules! bug_enabled {
    ($bug:ident) => {
        false
    };
}

#[cfg(test)]
thread_local! {
    /// The deliberate bug in the Raft log that the test on this thread has switched on.
    pub(crate) static ACTIVE: Cell<Option<Bug>> = const { Cell::new(None) };
}

#[cfg(test)]
static PLANTED: OnceLock<Bug> = OnceLock::new();

/// Switches a bug on for all threads of this process.
#[cfg(test)]
pub(crate) fn plant(bug: Bug) {
    PLANTED.get_or_init(|| bug);
}

#[cfg(test)]
pub(crate) fn is_enabled(bug: Bug) -> bool {
    ACTIVE.get() == Some(bug) || PLANTED.get() == Some(&bug)
}

/// A deliberate bug in the Raft storage, which the tests must detect.
#[cfg(test)]
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Bug {
    // Found by `log::tests::the_tests_find_deliberate_bugs`.
    /// Deliberate bug: `save_vote` returns before the vote is synced.
    VoteNotSynced,
    /// Deliberate bug: Raft log entries are acknowledged before they are synced.
    EarlyAcknowledgement,
    /// Deliberate bug: Raft log records with a wrong checksum are accepted.
    NoChecksum,
    /// Deliberate bug: the file name of a new Raft log segment is not synced.
    FolderNotSynced,
    /// Deliberate bug: the Raft log does not store up to which entry it was purged.
    PurgeNotStored,
    /// Deliberate bug: Raft log segments are deleted before the purge is synced.
    EarlyDeletion,
    /// Deliberate bug: recovery uses a group of Raft log records from the page cache without
    /// syncing it.
    TailNotSynced,
    /// Deliberate bug: recovery leaves an incomplete group of records in the Raft log file.
    TailNotCleared,

    // Found by `state::tests::the_deliberate_bug_in_checks_is_found`.
    /// Deliberate bug: the checks of a write ignore earlier writes in the same group of Raft log
    /// entries.
    StaleChecks,

    // Found by `state::tests::power::the_deliberate_bug_in_checkpoints_is_found`.
    /// Deliberate bug: Raft log entries are deleted before the resulting state is synced to disk.
    CheckpointWithoutSync,

    // Found by `snapshot::tests::the_deliberate_bug_in_snapshots_is_found`.
    /// Deliberate bug: a Raft follower does not store the versions of the entries in a snapshot.
    SnapshotWithoutVersions,

    // Found by `tests::simulation::each_deliberate_bug_is_found`.
    /// Deliberate bug: the Raft leader keeps its lease although no majority confirms it.
    LeaseWithoutMajority,
    /// Deliberate bug: the Raft leader gives the HA lock to its own server while it transfers the
    /// leadership.
    LockDuringTransfer,
    /// Deliberate bug: a restarted Raft node votes at once, although it may have confirmed a leader
    /// lease that has not ended.
    VoteAfterRestart,
    /// Deliberate bug: the Raft leader's lease is longer than the promises of the voters.
    LeaseOfOwnSettings,
}

#[cfg(test)]
impl Bug {
    /// The bugs that the simulation finds. `TailNotCleared` needs two torn writes of the same shape.
    pub(crate) const SIMULATED: [Self; 14] = [
        Self::VoteNotSynced,
        Self::EarlyDeletion,
        Self::TailNotSynced,
        Self::EarlyAcknowledgement,
        Self::NoChecksum,
        Self::FolderNotSynced,
        Self::PurgeNotStored,
        Self::StaleChecks,
        Self::CheckpointWithoutSync,
        Self::SnapshotWithoutVersions,
        Self::LeaseWithoutMajority,
        Self::LockDuringTransfer,
        Self::VoteAfterRestart,
        Self::LeaseOfOwnSettings,
    ];
}
