//! The members of the cluster with their addresses, and the detection that this node was removed.

use std::sync::{
    Arc, OnceLock,
    atomic::{AtomicBool, Ordering},
};

use openraft::async_runtime::WatchReceiver as _;
use parking_lot::Mutex;

use crate::{
    message::{MemberList, Refusal},
    types::{LogId, Metrics, NodeId, StoredMembership},
};

/// The members of the cluster, and whether this node was removed from it.
///
/// A removed node receives the log entry that removes it only by chance. But the members refuse its
/// connections, and tell it which log entry has the present members. A member that has not
/// received the latest entries yet may refuse a new node by mistake. The entry in such a refusal is
/// older than the last entry that lists the new node.
#[derive(Default)]
pub(crate) struct Members {
    /// Raft metrics of this node. They exist after openraft was started.
    metrics: OnceLock<Metrics>,
    /// The newest Raft membership that another member has reported. It counts only while this
    /// node's log has an older one, and never for a majority.
    reported: Mutex<Arc<StoredMembership>>,
    /// ID of the last Raft log entry that was seen to list this node as a member.
    listed_at: Mutex<Option<LogId>>,
    is_removed: AtomicBool,
}

impl Members {
    pub(crate) fn observe(&self, metrics: Metrics) {
        self.metrics.get_or_init(|| metrics);
    }

    /// Returns the present address of a Raft member.
    pub(crate) fn address(&self, id: &NodeId) -> Option<String> {
        Some(self.newest().get_node(id)?.address.clone())
    }

    /// Returns the members in this node's Raft log, or the list that another member has reported if
    /// it is newer.
    pub(crate) fn newest(&self) -> Arc<StoredMembership> {
        let reported = self.reported.lock().clone();
        let own = self.metrics.get().map(|it| it.borrow_watched().membership_config.clone());
        own.filter(|own| own.log_id() >= reported.log_id()).unwrap_or(reported)
    }

    /// Stores the list of Raft members that another member has reported, unless an earlier report
    /// was newer.
    pub(crate) fn record(&self, list: MemberList) {
        let log_id = list.log_id.map(LogId::from);
        let mut reported = self.reported.lock();
        if log_id > *reported.log_id() {
            *reported = Arc::new(StoredMembership::new(log_id, list.members.into()));
        }
    }

    /// Returns the ID of the last Raft log entry that lists this node as a member, even if a later
    /// entry removes the node. Returns `None` while the node joins the cluster.
    pub(crate) fn listed_at(&self) -> Option<LogId> {
        let metrics = self.metrics.get()?.borrow_watched();
        let mut last = self.listed_at.lock();
        for members in [&metrics.committed_membership_config, &metrics.membership_config] {
            if members.get_node(&metrics.id).is_some() {
                *last = *members.log_id();
            }
        }
        *last
    }

    pub(crate) fn is_removed(&self) -> bool {
        self.is_removed.load(Ordering::Relaxed)
    }

    /// Marks this node as removed from the cluster, if another member's refusal proves the removal.
    pub(crate) fn detect_removal(&self, refusal: &Refusal) {
        let Some(theirs) = refusal.members_at.map(LogId::from) else { return };
        let Some(own) = self.listed_at() else { return };
        if own < theirs && !self.is_removed.swap(true, Ordering::Relaxed) {
            tracing::error!(
                "this node was removed from the cluster; to join again, stop the server, delete \
                 the folder of its storage and start it"
            );
        }
    }
}
