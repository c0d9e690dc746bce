//! What the followers report to the leader with each reply: their promise, the state of their
//! disks, and the end of their logs.

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicU64, Ordering::SeqCst},
    time::{Duration, Instant},
};

use parking_lot::Mutex;

use crate::{
    message::{FollowerReport, millis},
    settings::Timing,
    space::Space,
    types::{LogId, NodeId},
};

/// Age after which a report says nothing about the follower's disk.
const REPORT_AGE_MAX: Duration = Duration::from_secs(1);

/// The last report of each member that has answered this node as its leader.
pub(crate) struct Followers {
    reports: Mutex<BTreeMap<NodeId, Report>>,
    /// Shortest promise in `reports`, in milliseconds. Each read of the storage needs it.
    shortest_promise: AtomicU64,
    /// The last entry that each member has acknowledged, after the term of this node at that time.
    acknowledged: Mutex<BTreeMap<NodeId, (u64, LogId)>>,
}

struct Report {
    promise: Duration,
    sync_time: Option<Duration>,
    space: Space,
    received_at: Instant,
}

impl Followers {
    pub(crate) fn new() -> Self {
        Self {
            reports: Mutex::default(),
            shortest_promise: AtomicU64::new(u64::MAX),
            acknowledged: Mutex::default(),
        }
    }

    /// Records the report of a reply. This must happen before openraft counts the reply for the
    /// lease. A node of an older release reports nothing, but keeps the shortest possible promise.
    pub(crate) fn record(&self, id: &NodeId, report: Option<FollowerReport>) {
        let shortest = Timing::with_multiplier(1).election_max;
        let report = Report {
            promise: report.map_or(shortest, |it| Duration::from_millis(it.promise_millis)),
            sync_time: report
                .filter(|it| !it.is_full)
                .map(|it| Duration::from_millis(it.sync_millis)),
            space: match report {
                Some(it) if it.has_reserve => Space::Reserve,
                Some(it) if it.is_full => Space::Exhausted,
                _ => Space::Enough,
            },
            received_at: Instant::now(),
        };
        self.change(|reports| reports.extend([(id.clone(), report)]));
    }

    /// Records that a member has stored the log that this node has as the leader of `term`, up to
    /// the entry `last`.
    pub(crate) fn acknowledge(&self, id: &NodeId, term: u64, last: LogId) {
        let mut all = self.acknowledged.lock();
        let known = all.entry(id.clone()).or_insert((term, last));
        *known = (*known).max((term, last));
    }

    /// Returns the last entry that a member has acknowledged in this term. Another leader may have
    /// replaced the entries of earlier terms.
    pub(crate) fn acknowledged(&self, id: &NodeId, term: u64) -> Option<LogId> {
        self.acknowledged.lock().get(id).filter(|known| known.0 == term).map(|known| known.1)
    }

    /// Assumes the shortest possible promise for a member that has not answered yet.
    pub(crate) fn expect(&self, id: &NodeId) {
        if !self.reports.lock().contains_key(id) {
            self.record(id, None);
        }
    }

    /// Forgets the reports of nodes that have left the cluster.
    pub(crate) fn retain(&self, is_member: impl Fn(&NodeId) -> bool) {
        self.change(|reports| reports.retain(|id, _| is_member(id)));
        self.acknowledged.lock().retain(|id, _| is_member(id));
    }

    fn change(&self, change: impl FnOnce(&mut BTreeMap<NodeId, Report>)) {
        let mut reports = self.reports.lock();
        change(&mut reports);
        let shortest = reports.values().map(|report| millis(report.promise)).min();
        self.shortest_promise.store(shortest.unwrap_or(u64::MAX), SeqCst);
    }

    /// Returns the time for which no follower votes after it has confirmed the leader.
    pub(crate) fn shortest_promise(&self) -> Duration {
        Duration::from_millis(self.shortest_promise.load(SeqCst))
    }

    /// Returns the followers that have last reported less disk space than `needed`.
    pub(crate) fn with_less_space(&self, needed: Space) -> Vec<NodeId> {
        let reports = self.reports.lock();
        reports.iter().filter(|(_, it)| it.space < needed).map(|(id, _)| id.clone()).collect()
    }

    /// Returns how long a follower's disk takes for a sync, if the follower has just reported it.
    /// Returns `None` for a full disk.
    pub(crate) fn sync_time(&self, id: &NodeId) -> Option<Duration> {
        let reports = self.reports.lock();
        reports.get(id).filter(|report| report.received_at.elapsed() < REPORT_AGE_MAX)?.sync_time
    }
}
