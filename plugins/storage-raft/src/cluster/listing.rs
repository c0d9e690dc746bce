//! The list of the members with their roles and their progress, as this node sees them.

use std::time::Duration;

use openraft::{Instant as _, RaftMetrics, ServerState, async_runtime::WatchReceiver as _};
use plugin_api::{Candidate, Member, NodeIdentity};

use crate::{
    node::Node,
    types::{NodeId, NodeInfo, StoredMembership, TypeConfig},
};

/// What this node knows about its cluster at one moment.
struct ClusterView<'a> {
    own_id: &'a NodeId,
    metrics: &'a RaftMetrics<TypeConfig>,
    voters: Vec<NodeId>,
    leader: Option<&'a NodeId>,
    /// Time since this node last heard from its leader.
    leader_contact: Duration,
}

impl Node {
    /// Returns the members, sorted by name.
    pub(super) fn list_members(&self) -> Vec<Member> {
        let leader_contact = self.leader_contact.lock().elapsed();
        let metrics = self.metrics.borrow_watched();
        let voters = present_voters(&metrics.membership_config);
        // After a restart, `current_leader` names the last known leader, which may be this node. So
        // it counts only after this process has seen a leader.
        let leader =
            metrics.current_leader.as_ref().filter(|_| self.election.lock().has_had_leader());
        let view =
            ClusterView { own_id: &self.id, metrics: &metrics, voters, leader, leader_contact };

        let nodes = metrics.membership_config.nodes();
        let mut members: Vec<_> = nodes.map(|(id, info)| view.describe(id, info)).collect();
        members.sort_by(|a, b| a.node.id.cmp(&b.node.id));
        members
    }
}

/// Returns the voters to show. While the voters change, these are the voters before the change.
fn present_voters(members: &StoredMembership) -> Vec<NodeId> {
    match members.membership().get_joint_config().as_slice() {
        // Until a change of the voters is complete, writes need a majority of the earlier ones.
        [earlier, _] => earlier.iter().cloned().collect(),
        _ => members.voter_ids().collect(),
    }
}

impl ClusterView<'_> {
    fn describe(&self, id: &NodeId, info: &NodeInfo) -> Member {
        Member {
            node: NodeIdentity {
                id: info.name.clone(),
                address: info.address.clone(),
                fingerprint: id.to_string(),
            },
            leader: self.is_leader(id),
            voter: self.voters.contains(id),
            candidate: if info.is_non_voter { Candidate::NonVoter } else { Candidate::Voter },
            last_contact: self.last_contact(id),
            last_index: self.last_index(id),
        }
    }

    fn is_leader(&self, id: &NodeId) -> bool {
        if id == self.own_id {
            return self.metrics.state == ServerState::Leader;
        }
        self.leader == Some(id)
    }

    /// Returns the time since this node has heard from a member, or `None` if it does not know.
    fn last_contact(&self, id: &NodeId) -> Option<Duration> {
        if id == self.own_id {
            return Some(Duration::ZERO);
        }

        // A follower knows only when it has heard from its leader.
        if self.leader == Some(id) {
            return Some(self.leader_contact);
        }

        let heartbeats = self.metrics.heartbeat.as_ref()?;
        let answered_at = heartbeats.get(id)?.as_ref()?;
        Some(answered_at.elapsed())
    }

    /// Returns the index of the last log entry that a member has stored. Only the leader knows this
    /// for other members.
    fn last_index(&self, id: &NodeId) -> Option<u64> {
        if id == self.own_id {
            return self.metrics.last_log_index;
        }

        let replication = self.metrics.replication.as_ref()?;
        let last_stored = replication.get(id)?.as_ref()?;
        Some(last_stored.index)
    }
}
