//! Periodic maintenance of a Raft node: checkpoints, free space, contact with the cluster, and
//! incomplete changes of the members.

use std::{collections::BTreeSet, fs, sync::Weak, time::Duration};

use futures_util::future::join_all;
use openraft::{ChangeMembers, Instant as _, async_runtime::WatchReceiver as _};
use plugin_api::Op;
use tokio::time::{MissedTickBehavior, interval, sleep};

use crate::{
    message::ReplyBody,
    node::Node,
    probe::PING,
    types::{LogId, NodeId, NodeInfo},
};

const PERIOD: Duration = Duration::from_secs(1);
/// Time after which a member that does not respond is reported in the log.
const SILENCE_MAX: Duration = Duration::from_secs(3);
/// Size limit of the Raft log, as a multiple of the size that triggers a checkpoint. Above the
/// limit, entries are deleted even if fewer than `trailing_logs` remain.
const CHECKPOINTS_MAX: u64 = 8;

/// Runs a Raft node's periodic maintenance until the node is dropped. It begins after `pause`.
pub(crate) async fn run(node: Weak<Node>, pause: Duration) {
    sleep(pause).await;
    let mut ticks = interval(PERIOD);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut silent = BTreeSet::new();

    loop {
        ticks.tick().await;
        let Some(node) = node.upgrade() else { return };

        node.update_free_space();
        node.make_checkpoint().await;
        node.request_members().await;
        node.complete_repair().await;
        node.complete_member_change(Op::within(2 * node.peers.timeout())).await;
        node.complete_recovery().await;
        node.log_silent_members(&mut silent);
        node.forget_former_members();
    }
}

/// The indexes of the last log entries that were saved and deleted, or 0 if there are none.
struct LogProgress {
    /// The last entry that a checkpoint contains.
    saved: u64,
    purged: u64,
}

impl Node {
    /// Makes a checkpoint if the Raft log has grown enough. openraft then deletes old log entries.
    async fn make_checkpoint(&self) {
        let LogProgress { saved, purged } = self.log_progress();
        let checkpoint_bytes = self.settings.checkpoint_bytes;

        // A trigger fails only if openraft has stopped. `Storage::health` reports that.
        if self.log.bytes_since(saved) > checkpoint_bytes && !self.is_full() {
            self.raft.trigger().snapshot().await.ok();
        }
        // The log is too large even after a checkpoint, so the entries that `trailing_logs` keeps
        // are deleted too.
        if saved > purged && self.log.bytes_since(purged) > CHECKPOINTS_MAX * checkpoint_bytes {
            self.raft.trigger().purge_log(saved).await.ok();
        }
    }

    fn log_progress(&self) -> LogProgress {
        let metrics = self.metrics.borrow_watched();
        LogProgress {
            saved: metrics.snapshot.map_or(0, |id| id.index),
            purged: metrics.purged.map_or(0, |id| id.index),
        }
    }

    /// Completes a change of the voters that has stopped halfway, if this node is the leader. Such
    /// a change has left several groups of voters, because the previous leader has failed or a
    /// recovery is running.
    async fn complete_member_change(&self, op: Op) {
        let is_incomplete = self.members().get_joint_config().len() > 1;
        // If the mutex is locked, the change is still running, and has not stopped.
        if self.is_leader() && is_incomplete && self.member_change.try_lock().is_ok() {
            let same_voters = ChangeMembers::AddVoterIds(BTreeSet::new());
            let keep_removed_voters = true;
            if let Err(error) = self.change_members(op, same_voters, keep_removed_voters).await {
                tracing::warn!(
                    "cannot complete a change of the cluster members, retrying: {error}"
                );
            }
        }
    }

    /// Deletes the Raft recovery file `peers.json` once this node has received the new members. If
    /// the checkpoint or the clearing of lost entries fails, the next round tries again.
    async fn complete_recovery(&self) {
        let stored = self.state.position().membership_log_id.map(LogId::from);
        if self.recovery.lock().as_ref().is_none_or(|recovery| stored <= recovery.last) {
            return;
        }

        // Without the file, the node must find the new members after a crash.
        if self.state.checkpoint_async().await.is_err() {
            return;
        }
        if self.lost_entries.clear().is_err() {
            return;
        }

        let Some(recovery) = self.recovery.lock().take() else { return };
        let file = recovery.file.display();
        match fs::remove_file(&recovery.file) {
            Ok(()) => tracing::info!("the storage cluster is recovered; {file} was deleted"),
            Err(error) => tracing::error!(
                "cannot delete {file} after the recovery of the cluster; delete it now, or the \
                 next start repeats the recovery: {error}"
            ),
        }
    }

    /// Drops the reports and the idle connections of nodes that have left the cluster. This does
    /// not touch the list in `former_members.rs`.
    fn forget_former_members(&self) {
        let members = self.known_members.newest();
        self.followers.retain(|id| members.get_node(id).is_some());
        self.peers.retain(|id| members.get_node(id).is_some());
    }

    /// Logs which members no longer respond to this leader, and which ones respond again. `silent`
    /// has the members that were already logged as not responding.
    fn log_silent_members(&self, silent: &mut BTreeSet<NodeId>) {
        // While openraft waits for this node's disk, its metrics are outdated.
        if self.is_openraft_blocked() {
            return;
        }

        let metrics = self.metrics.borrow_watched();
        let Some(heartbeats) = &metrics.heartbeat else { return silent.clear() };

        let others = metrics.membership_config.nodes().filter(|(id, _)| **id != self.id);
        for (id, info) in others {
            let last_reply = heartbeats.get(id).and_then(|time| time.as_ref());
            let silence = last_reply.map(|time| time.elapsed());
            let responds = silence.is_some_and(|time| time < SILENCE_MAX.max(self.peers.timeout()));

            if responds && silent.remove(id) {
                tracing::info!(
                    node = info.name,
                    "the member of the storage cluster responds again"
                );
            } else if !responds && silence.is_some() && silent.insert(id.clone()) {
                let NodeInfo { name, address, .. } = info;
                tracing::warn!(
                    node = name,
                    address,
                    "a member of the storage cluster does not respond; check that it runs and that \
                     its cluster port is reachable"
                );
            }
        }
    }

    /// Reports whether this node leads, or a leader has reached it in the last second.
    pub(crate) fn has_leader(&self) -> bool {
        self.leadership().is_some() || self.leader_contact.lock().elapsed() < PERIOD
    }

    /// Asks the other members for the present members, if no leader is in contact with this node.
    ///
    /// The leader may have joined or moved while this node was down, or this node may have been
    /// removed. In these cases, this node cannot rely on receiving the change in its log.
    async fn request_members(&self) {
        // A joining node does not ask, because it knows only old lists of members. A node with a
        // damaged log may only look like a joining one, if it has lost the entry that added it.
        //
        // `listed_at` is called even while a leader is in contact. It records the last log entry
        // that lists this node, which is needed to detect a later removal.
        let is_joining = self.known_members.listed_at().is_none() && !self.lost_entries.has_loss();

        if !self.has_leader() && !is_joining && !self.known_members.is_removed() {
            self.ask_members().await;
        }
    }

    /// Asks each other member for its list of members, and records the replies.
    pub(crate) async fn ask_members(&self) {
        let members = self.known_members.newest();
        let others = members.nodes().filter(|(id, _)| **id != self.id);
        let replies: Vec<_> = others.map(|(id, _)| self.peers.call(id, PING)).collect();

        for reply in join_all(replies).await {
            match reply {
                Ok(ReplyBody::Members(list)) => {
                    if let Some(last) = list.leader_last {
                        self.lost_entries.limit_unknown_loss(last.into());
                    }
                    self.known_members.record(list);
                }
                Ok(ReplyBody::Refused(refused)) => self.known_members.detect_removal(&refused),
                _ => {}
            }
        }
    }
}
