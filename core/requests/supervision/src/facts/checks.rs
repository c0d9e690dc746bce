//! The last results of the checks of the storage, the active node and the audit devices.

use std::{ops::Range, time::Duration};

use sys::Fault;
use tokio::time::Instant;

/// Time for which a failed attempt to become active counts. The next one begins after a second.
pub(crate) const FAILED_ACTIVATION: Duration = Duration::from_secs(3);
/// Time after which failing calls of the HA lock are the problem of a standby. An outage of the whole
/// lock service has ended the activation by then.
const LOCK_FAILURES_MAX: Duration = Duration::from_secs(30);

/// What the tasks of a server have last found out about the storage and the other nodes.
#[derive(Default)]
pub struct Checks {
    /// The number of failed checks of the storage in a row, and the last error.
    pub storage: Option<(u32, plugin_api::Error)>,
    /// The time until which a standby expects an active node, and the outages of that node.
    pub active_node: Option<(Instant, Vec<Fault>)>,
    /// Whether a majority has been missing for longer than an election takes.
    pub(crate) lacks_majority: bool,
    /// The last attempt to become active, if it has failed.
    failed_activation: Option<FailedActivation>,
    /// The current series of failed attempts to acquire the HA lock. The range begins at the first
    /// failure. It ends when the next attempt should have failed too, if the series continues.
    pub lock_failures: Option<Range<Instant>>,
    /// End of the last attempt to acquire the HA lock, if another process has held the lock.
    pub lock_refused_at: Option<Instant>,
    /// Whether no node has written heartbeats to the storage while this standby had no active node.
    pub(crate) lacks_heartbeats: bool,
    /// Whether the last reload of the state has failed, and no storage outage has ended since.
    pub has_failed_reload: bool,
    /// What decides whether this node or another one should replace the active node.
    pub succession: Succession,
}

#[derive(Clone, Copy)]
struct FailedActivation {
    ended_at: Instant,
    /// Whether the attempt before this one has failed too.
    is_repeated: bool,
}

/// What a node knows about its fitness to replace the active node.
#[derive(Default)]
pub struct Succession {
    /// Whether the audit devices of this standby work.
    pub(crate) audit: StandbyTest,
    /// Whether the storage answers this standby quickly enough for the write gate.
    pub(crate) gate: StandbyTest,
    /// Whether the active node has last said that another standby is a better successor.
    pub is_outranked: bool,
    /// The outage for which this node has stepped down, if a standby cannot test it, and the time
    /// of the step-down.
    pub(crate) last_outage: Option<(Fault, Instant)>,
    /// Number of nodes that are in the stored list or have sent heartbeats, including this node.
    pub(crate) known_nodes: usize,
}

/// A test that a standby repeats while the active node has the corresponding fault.
#[derive(Default)]
pub(crate) struct StandbyTest {
    /// `None` unless the active node has the fault. `Some(false)` before the first result.
    pub(crate) has_passed: Option<bool>,
    pub(crate) is_running: bool,
}

impl Checks {
    /// Reports whether this node gets the HA lock, but cannot become active. Then no node is active.
    pub fn cannot_activate(&self) -> bool {
        self.failed_activation
            .is_some_and(|last| last.is_repeated && last.ended_at.elapsed() < FAILED_ACTIVATION)
    }

    /// Returns the time since which a standby should have found an active node, once it has passed.
    pub(crate) fn lacks_active_node_since(&self) -> Option<Instant> {
        self.active_node.as_ref().map(|(end, _)| *end).filter(|end| *end < Instant::now())
    }

    /// Reports whether this node's calls of the HA lock have been failing for a long time.
    pub(crate) fn cannot_use_lock(&self) -> bool {
        let is_lasting = |failures: &Range<Instant>| {
            failures.contains(&Instant::now()) && failures.start.elapsed() >= LOCK_FAILURES_MAX
        };
        self.lock_failures.as_ref().is_some_and(is_lasting)
    }

    /// Records that the attempt to acquire the HA lock which began at `start` has failed.
    pub fn note_lock_failure(&mut self, start: Instant) {
        let earlier = self.lock_failures.take().filter(|failures| failures.contains(&start));
        let first = earlier.map_or_else(Instant::now, |failures| failures.start);

        // The series continues if the next attempt begins within this range. The range allows for
        // the duration of this attempt once more, because a call that hangs takes as long the next
        // time.
        self.lock_failures = Some(first..Instant::now() + start.elapsed() + FAILED_ACTIVATION);
    }

    /// Records the result of an attempt to become active with the HA lock.
    pub fn note_activation(&mut self, has_failed: bool) {
        self.has_failed_reload = false;

        let is_repeated = self.failed_activation.is_some();
        self.failed_activation =
            has_failed.then(|| FailedActivation { ended_at: Instant::now(), is_repeated });
    }
}
