//! Deliberate bugs, each of which removes one safeguard of the write gate or the Raft lock. They
//! show that the simulation needs the safeguard. Only tests enable the feature `deliberate-bugs`.

/// A deliberate bug of a cluster on a shared storage.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Bug {
    /// A node writes although it has not read its ID for longer than the window.
    EndlessWindow,
    /// The window begins with the answer to a read.
    WindowFromAnswer,
    /// The next node waits only for delayed writes.
    NoWaitForWindow,
    /// The next node waits only for the end of the window.
    NoWaitForDelay,
    /// A node continues to write while one of its writes is in doubt.
    OwnDoubtIgnored,
    /// A node frees the gate while a write is in doubt.
    FreedInDoubt,
    /// Nodes free the gate on a storage that cannot compare and swap.
    HandoverWithoutSwap,
    /// A put has no check, although the storage can compare and swap.
    PutWithoutCheck,
    /// A node keeps the unfinished journal work of its last activation.
    UnfinishedWorkKept,
    /// The next node does not replay the journal.
    JournalNotReplayed,
    /// The next node replays a journal record of an earlier claim.
    StampIgnored,
    /// A change of the root key has no journal record.
    RootKeyInSteps,
    /// A conditional journal record is applied although its first write is missing.
    ConditionIgnored,
    /// A node becomes active although the data belongs to another lock cluster.
    OtherLockClusterIgnored,
    /// A node of another lock cluster notices that only after it has taken the gate and the claim.
    LockClusterCheckedLate,
    /// A node of a new lock cluster retries at once when another node has taken the gate from it.
    GateTakenInTurn,
    /// A node creates a lock cluster although the data belongs to one.
    SecondBootstrap,
    /// A node creates a lock cluster although a node with another HA lock is active.
    BootstrapBesideActiveNode,
    /// An active node without a lock cluster keeps the marker of the former one.
    FormerLockClusterKept,
}

#[cfg(feature = "deliberate-bugs")]
static PLANTED: std::sync::OnceLock<Bug> = std::sync::OnceLock::new();

/// Switches a bug on for the whole process.
#[cfg(feature = "deliberate-bugs")]
pub fn plant(bug: Bug) {
    PLANTED.get_or_init(|| bug);
}

/// Reports whether a test has switched a bug on.
#[cfg(feature = "deliberate-bugs")]
pub fn is_planted(bug: Bug) -> bool {
    PLANTED.get() == Some(&bug)
}

/// Reports whether a test has switched a bug on.
#[cfg(not(feature = "deliberate-bugs"))]
pub const fn is_planted(_: Bug) -> bool {
    false
}
