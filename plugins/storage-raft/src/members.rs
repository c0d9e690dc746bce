//! The members of the cluster with their addresses, and the detection that this node was removed.

use std::sync::{
    Arc, OnceLock,
    atomic::{AtomicBool, Ordering},
};

use openraft::{Instant as _, ServerState, async_runtime::WatchReceiver as _};
use parking_lot::Mutex;

use crate::{
    folder::NodeFolder,
    message::{MemberList, Refusal},
    settings::TIMEOUT_MAX,
    types::{LogId, Metrics, NodeId, StoredMembership},
};

/// File that a removed node writes. It names the last log entry that lists the node.
const REMOVED_FILE: &str = "removed";

/// The members of the cluster, and whether this node was removed from it.
///
/// A removed node rarely receives the log entry that removes it. Instead, the members refuse its
/// connections, and each refusal names the log entry with the present members.
///
/// The node counts as removed only if that entry is newer than the last entry that lists the node.
/// An older entry only shows that the refusing member does not know this node yet.
#[derive(Default)]
pub(crate) struct KnownMembers {
    /// Raft metrics of this node. They exist after openraft was started.
    metrics: OnceLock<Metrics>,
    /// The newest Raft membership that another member has reported. It is used only while this
    /// node's log has an older one, and never to count a majority.
    reported: Mutex<Arc<StoredMembership>>,
    /// ID of the last Raft log entry that was seen to list this node as a member.
    listed_at: Mutex<Option<LogId>>,
    is_removed: AtomicBool,
    removal_file: OnceLock<RemovalFile>,
}

/// The [`REMOVED_FILE`] of this node.
struct RemovalFile {
    folder: NodeFolder,
    /// `None` if the file did not exist when the node was started.
    content_at_start: Option<Vec<u8>>,
}

impl KnownMembers {
    /// Sets the source of the members in this node's log, once openraft has started.
    pub(crate) fn observe(&self, metrics: Metrics) {
        self.metrics.get_or_init(|| metrics);
    }

    /// Reads whether this node has learned of its removal before this start.
    pub(crate) fn load_removal(&self, folder: NodeFolder) -> plugin_api::Result<()> {
        let content_at_start = folder.read(REMOVED_FILE)?;
        self.removal_file.get_or_init(|| RemovalFile { folder, content_at_start });
        Ok(())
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

    /// Updates and returns the ID of the last Raft log entry that lists this node as a member. The
    /// ID stays after a later entry removes the node. Returns `None` while the node joins the
    /// cluster.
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

    /// Reports whether this node has learned of its removal since it was started.
    pub(crate) fn is_removed(&self) -> bool {
        self.is_removed.load(Ordering::Relaxed)
    }

    /// Reports whether this node has learned of its removal, even before a restart. A later list of
    /// members with this node, such as that of a recovery, ends this state.
    pub(crate) fn was_removed(&self) -> bool {
        if self.is_removed() {
            return true;
        }

        let stored = self.removal_file.get().and_then(|file| file.content_at_start.as_ref());
        let Some(stored) = stored else { return false };
        self.listed_at().is_some_and(|listed_at| removal_text(listed_at) == *stored)
    }

    /// Reports whether this node leads, and a majority has answered it recently.
    fn is_confirmed_leader(&self) -> bool {
        let Some(metrics) = self.metrics.get() else { return false };
        let metrics = metrics.borrow_watched();
        metrics.state == ServerState::Leader
            && metrics
                .last_quorum_acked
                .is_some_and(|time| time.into_inner().elapsed() < TIMEOUT_MAX)
    }

    /// Marks this node as removed from the cluster, if another member's refusal proves the removal.
    pub(crate) fn detect_removal(&self, refusal: &Refusal) {
        let Some(refusal_entry) = refusal.members_at.map(LogId::from) else { return };
        let Some(listed_at) = self.listed_at() else { return };

        // While a majority confirms this leader, a later list of members can only come from a
        // take-over or a recovery with `peers.json`. That is a split brain, and no removal.
        if self.is_confirmed_leader() {
            return;
        }

        if listed_at < refusal_entry {
            self.record_removal(listed_at);
        }
    }

    /// Stores and logs that this node was removed after the log entry `listed_at`, unless that is
    /// known already.
    fn record_removal(&self, listed_at: LogId) {
        let was_known = self.is_removed.swap(true, Ordering::Relaxed);
        if was_known {
            return;
        }

        // This blocks for one sync, once in the life of the process.
        if let Some(file) = self.removal_file.get()
            && let Err(error) = file.folder.write(REMOVED_FILE, &removal_text(listed_at))
        {
            tracing::warn!(%error, "cannot store that this node was removed from the cluster");
        }

        tracing::error!(
            "this node was removed from the cluster; to join again, stop the server, delete the \
             folder of its storage and start it"
        );
    }
}

/// Returns the ID of a log entry as the content of [`REMOVED_FILE`].
fn removal_text(id: LogId) -> Vec<u8> {
    format!("{} {}\n", *id.leader_id, id.index).into_bytes()
}
