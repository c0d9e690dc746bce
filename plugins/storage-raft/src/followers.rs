//! What the followers report to the leader with each reply: their [promise](crate::promise) not to
//! vote, the state of their disks, and the end of their logs.
//!
//! The leader computes its [lease](crate::lease) from the promises.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

use parking_lot::Mutex;

use crate::{
    message::FollowerReport,
    settings::TIMEOUT_MAX,
    space::Space,
    types::{LogId, Membership, NodeId},
};

/// The last report of each member that has answered this node as its leader.
#[derive(Default)]
pub(crate) struct Followers {
    reports: Mutex<BTreeMap<NodeId, DiskReport>>,
    /// The evidence for the leader's lease.
    confirmations: Mutex<BTreeMap<NodeId, Confirmation>>,
    /// How far each member has stored the log. This reveals [lost entries](crate::lost_entries).
    acknowledged: Mutex<BTreeMap<NodeId, Acknowledgement>>,
}

/// The last entry that a member has acknowledged. The derived order compares the terms first.
#[derive(Clone, Copy, Eq, Ord, PartialEq, PartialOrd)]
struct Acknowledgement {
    /// Term in which this node, as the leader, has received the acknowledgement.
    term: u64,
    last: LogId,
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
    /// Keeps the latest request and the promise that ends last. A later term always wins.
    ///
    /// The two can come from different replies, because promises differ in their duration.
    fn merge(&mut self, other: Self) {
        let was_sent_later = (other.term, other.sent_at) > (self.term, self.sent_at);
        let sent_at = if was_sent_later { other.sent_at } else { self.sent_at };

        let ends_later = (other.term, other.promised_until) > (self.term, self.promised_until);
        if ends_later {
            *self = other;
        }
        self.sent_at = sent_at;
        debug_assert!(
            self.promised_at <= self.sent_at,
            "a promise begins with an answered request"
        );
    }
}

/// The state of a follower's disk, according to its last reply.
struct DiskReport {
    /// Duration of a sync. `None` if the disk is full, or if the reply had no report.
    sync_time: Option<Duration>,
    space: Space,
    received_at: Instant,
}

impl DiskReport {
    /// Converts a report. A reply without a report counts as one of a disk with enough space.
    fn new(report: Option<FollowerReport>) -> Self {
        let with_space = report.filter(|report| !report.is_full);
        let sync_time = with_space.map(|report| Duration::from_millis(report.sync_millis));
        let space = match report {
            Some(report) if report.has_reserve => Space::Reserve,
            Some(report) if report.is_full => Space::Exhausted,
            _ => Space::Enough,
        };

        Self { sync_time, space, received_at: Instant::now() }
    }
}

impl Followers {
    /// Records the reply to a request that this node has sent as the leader of `term`.
    pub(crate) fn record(
        &self,
        id: &NodeId,
        term: u64,
        sent_at: Instant,
        report: Option<FollowerReport>,
    ) {
        // The promise counts from the sending, because the follower cannot have given it earlier.
        let FollowerReport { promise_millis, longer_promise_millis, .. } =
            report.unwrap_or_default();
        let promise =
            Duration::from_millis(promise_millis.max(longer_promise_millis)).min(TIMEOUT_MAX);
        let new =
            Confirmation { term, sent_at, promised_at: sent_at, promised_until: sent_at + promise };
        self.confirmations.lock().entry(id.clone()).or_insert(new).merge(new);

        let disk = DiskReport::new(report);
        self.reports.lock().insert(id.clone(), disk);
    }

    /// Records that a member has stored the log that this node has as the leader of `term`, up to
    /// the entry `last`.
    pub(crate) fn acknowledge(&self, id: &NodeId, term: u64, last: LogId) {
        let new = Acknowledgement { term, last };
        let mut all = self.acknowledged.lock();
        let known = all.entry(id.clone()).or_insert(new);
        *known = (*known).max(new);
    }

    /// Returns the last entry that a member has acknowledged in this term. Another leader may have
    /// replaced the entries of earlier terms.
    pub(crate) fn acknowledged(&self, id: &NodeId, term: u64) -> Option<LogId> {
        let known = *self.acknowledged.lock().get(id)?;
        (known.term == term).then_some(known.last)
    }

    /// Forgets the reports of nodes that have left the cluster.
    pub(crate) fn retain(&self, is_member: impl Fn(&NodeId) -> bool) {
        self.reports.lock().retain(|id, _| is_member(id));
        self.confirmations.lock().retain(|id, _| is_member(id));
        self.acknowledged.lock().retain(|id, _| is_member(id));
    }

    /// Returns the latest time that a majority of each group of voters has reached or passed. There
    /// are two groups while the voters change.
    ///
    /// `time_of` selects a follower's time from its confirmation of `term`, for example the end of
    /// its promise. The `leader` counts for every majority. So with five voters, the result is the
    /// second latest time of the four followers.
    pub(crate) fn latest_time_of_majority(
        &self,
        members: &Membership,
        leader: &NodeId,
        term: u64,
        time_of: impl Fn(Confirmation) -> Option<Instant>,
    ) -> Option<Instant> {
        let confirmations = self.confirmations.lock();
        let time_of_voter =
            |id: &NodeId| time_of(*confirmations.get(id).filter(|it| it.term == term)?);
        let has_reached = |id: &NodeId, time| id == leader || time_of_voter(id) >= Some(time);

        // The result is always the time of some follower, so each of these times is tried.
        let groups = members.get_joint_config();
        let times = groups.iter().flatten().filter_map(time_of_voter);
        times.filter(|time| has_majority_in_each(groups, |id| has_reached(id, *time))).max()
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

/// Reports whether more than half of each group agrees.
pub(crate) fn has_majority_in_each(
    groups: &[BTreeSet<NodeId>],
    agrees: impl Fn(&NodeId) -> bool,
) -> bool {
    groups.iter().all(|group| group.iter().filter(|id| agrees(id)).count() > group.len() / 2)
}
