//! What the followers report to the leader with each reply: their promise, the state of their
//! disks, and the end of their logs.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

use parking_lot::Mutex;

use crate::{
    message::FollowerReport,
    settings::{TIMEOUT_MAX, TIMEOUT_MIN},
    space::Space,
    types::{LogId, Membership, NodeId},
};

/// The last report of each member that has answered this node as its leader.
#[derive(Default)]
pub(crate) struct Followers {
    reports: Mutex<BTreeMap<NodeId, Report>>,
    confirmations: Mutex<BTreeMap<NodeId, Confirmation>>,
    /// The last entry that each member has acknowledged, after the term of this node at that time.
    acknowledged: Mutex<BTreeMap<NodeId, (u64, LogId)>>,
}

/// What the replies of a follower prove to the leader of one term.
#[derive(Clone, Copy)]
pub(crate) struct Confirmation {
    term: u64,
    /// Time at which the latest answered request was sent. Until then, the follower had voted for no
    /// later leader.
    pub(crate) sent_at: Instant,
    /// Start and end of the promise that ends last.
    pub(crate) promised_at: Instant,
    pub(crate) promised_until: Instant,
}

impl Confirmation {
    fn merge(&mut self, other: Self) {
        let (_, sent_at) = (self.term, self.sent_at).max((other.term, other.sent_at));
        if (other.term, other.promised_until) > (self.term, self.promised_until) {
            *self = other;
        }
        self.sent_at = sent_at;
    }
}

struct Report {
    sync_time: Option<Duration>,
    space: Space,
    received_at: Instant,
}

impl Followers {
    /// Records the reply to a request that this node has sent as the leader of `term`. A node of an
    /// older release reports nothing, but keeps the shortest possible promise.
    pub(crate) fn record(
        &self,
        id: &NodeId,
        term: u64,
        sent_at: Instant,
        report: Option<FollowerReport>,
    ) {
        let millis = report.map(|it| it.promise_millis.max(it.longer_promise_millis));
        let promise = millis.map_or(TIMEOUT_MIN, Duration::from_millis).min(TIMEOUT_MAX);
        let new =
            Confirmation { term, sent_at, promised_at: sent_at, promised_until: sent_at + promise };
        self.confirmations.lock().entry(id.clone()).or_insert(new).merge(new);

        let report = Report {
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
        self.reports.lock().insert(id.clone(), report);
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

    /// Forgets the reports of nodes that have left the cluster.
    pub(crate) fn retain(&self, is_member: impl Fn(&NodeId) -> bool) {
        self.reports.lock().retain(|id, _| is_member(id));
        self.confirmations.lock().retain(|id, _| is_member(id));
        self.acknowledged.lock().retain(|id, _| is_member(id));
    }

    /// Returns the latest time that a majority of each group of voters has reached. `time_of` takes
    /// the time from a confirmation of `term`, and `leader` has reached any time.
    pub(crate) fn of_majority(
        &self,
        members: &Membership,
        leader: &NodeId,
        term: u64,
        time_of: impl Fn(Confirmation) -> Option<Instant>,
    ) -> Option<Instant> {
        let confirmations = self.confirmations.lock();
        let reached = |id: &NodeId| time_of(*confirmations.get(id).filter(|it| it.term == term)?);
        let has_majority = |voters: &BTreeSet<NodeId>, time| {
            let agreeing = voters.iter().filter(|id| *id == leader || reached(id) >= Some(time));
            agreeing.count() > voters.len() / 2
        };

        let groups = members.get_joint_config();
        let times = groups.iter().flatten().filter_map(reached);
        times.filter(|time| groups.iter().all(|voters| has_majority(voters, *time))).max()
    }

    /// Returns the followers that have last reported less disk space than `needed`.
    pub(crate) fn with_less_space(&self, needed: Space) -> Vec<NodeId> {
        let reports = self.reports.lock();
        reports.iter().filter(|(_, it)| it.space < needed).map(|(id, _)| id.clone()).collect()
    }

    /// Returns how long a follower's disk takes for a sync, if the follower has reported it within
    /// `age_max`. Returns `None` for a full disk.
    pub(crate) fn sync_time(&self, id: &NodeId, age_max: Duration) -> Option<Duration> {
        let reports = self.reports.lock();
        reports.get(id).filter(|report| report.received_at.elapsed() < age_max)?.sync_time
    }
}
