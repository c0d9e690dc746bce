//! Changes of the members: additions, promotions, demotions and removals.

use std::collections::{BTreeMap, BTreeSet};

use openraft::{
    ChangeMembers,
    errors::{ClientWriteError, RaftError},
    membership::RaftMembershipEdit as _,
    raft::Precondition,
};
use plugin_api::{Candidate, Error, ErrorKind, NodeIdentity, Op, Result};
use tokio::{sync::MutexGuard, time::timeout};

use crate::{
    node::Node,
    types::{Membership, NodeId, NodeInfo, Payload, StoredMembership, TypeConfig},
};

/// Role that a member has after a change.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(super) enum NewRole {
    Voter,
    NonVoter,
    Removed,
}

impl Node {
    /// Adds a node as a member without a vote, or updates its address if it is a member already.
    /// `candidate` says whether autopilot may promote the new member to a voter later.
    pub(super) async fn add_member(
        &self,
        op: Op,
        node: NodeIdentity,
        candidate: Candidate,
    ) -> Result<()> {
        let id = NodeId::new(node.fingerprint.clone());
        // The ping runs before the lock is taken, so a node that does not respond delays no other
        // change.
        let reply = self.ping(&id, &node.address).await;
        let changing = self.lock_members(op).await?;

        let present = self.member_with_name(&node.id);
        if present.as_ref().is_some_and(|(existing_id, _)| *existing_id != id) {
            let problem = format!(
                "the cluster has another member with the ID \"{0}\": if its data is lost, remove it \
                 with \"strongroom operator raft remove-peer {0}\"; otherwise choose another node_id",
                node.id
            );
            return Err(Error::new(ErrorKind::Conflict, problem));
        }
        let reply = reply.map_err(|error| {
            let problem = format!(
                "the leader cannot reach the cluster port of {:?} at its cluster_addr {}: {}",
                node.id, node.address, error.message
            );
            Error::new(ErrorKind::Conflict, problem)
        })?;

        let change = match present {
            None => ChangeMembers::AddNodes([(id, node_info(&node, candidate))].into()),
            Some((_, member)) if member.address == node.address => return Ok(()),
            Some((_, member)) => {
                self.check_move(&id, &node.address, reply.process()).await?;
                let moved = NodeInfo { address: node.address, ..member };
                ChangeMembers::SetNodes([(id, moved)].into())
            }
        };
        let keep_removed_voters = true;
        self.change_locked(&changing, op, change, keep_removed_voters).await
    }

    /// Replaces the record of a member. Fails if the record differs from `expected`, on which the
    /// caller has based its checks.
    pub(crate) async fn replace_member(
        &self,
        op: Op,
        id: &NodeId,
        expected: &NodeInfo,
        changed: NodeInfo,
    ) -> Result<()> {
        let changing = self.lock_members(op).await?;
        if self.members().get_node(id) != Some(expected) {
            return Err(Error::new(ErrorKind::Conflict, "the member has changed in the meantime"));
        }

        let change = ChangeMembers::SetNodes([(id.clone(), changed)].into());
        let keep_removed_voters = true;
        self.change_locked(&changing, op, change, keep_removed_voters).await
    }

    /// Promotes, demotes or removes a member, unless the cluster could lose its quorum.
    pub(super) async fn change_role(&self, op: Op, name: &str, role: NewRole) -> Result<()> {
        if name == self.name && role != NewRole::Voter {
            let problem = format!(
                "\"{name}\" is the leader: run \"strongroom operator step-down\" first, and repeat \
                 this command"
            );
            return Err(Error::new(ErrorKind::InvalidArgument, problem));
        }

        // The lock covers the checks too: two changes that are each safe can cost the quorum together.
        let changing = self.lock_members(op).await?;
        let Some((id, member)) = self.member_with_name(name) else {
            if role == NewRole::Removed {
                return Ok(());
            }
            let problem = format!("the cluster has no member with the ID \"{name}\"");
            return Err(Error::new(ErrorKind::InvalidArgument, problem));
        };

        let members = self.members();
        let ids = BTreeSet::from([id.clone()]);
        if !has_role(&members, &id, role) {
            let groups = groups_needing_majority(&members, &ids, role);
            self.check_quorums(&groups).await?;
        }

        // `is_non_voter` forbids autopilot to promote the member. It is stored before the vote
        // changes. An interrupted removal leaves a member without a vote, which autopilot would
        // otherwise promote again.
        let is_non_voter = role != NewRole::Voter;
        if member.is_non_voter != is_non_voter {
            let changed = [(id.clone(), NodeInfo { is_non_voter, ..member })].into();
            let keep_removed_voters = true;
            let change = ChangeMembers::SetNodes(changed);
            self.change_locked(&changing, op, change, keep_removed_voters).await?;
        }

        let is_voter = members.voter_ids().any(|voter| voter == id);
        let change = match role {
            NewRole::Voter => {
                // A single voter has an unlimited lease, which must end before a second voter
                // exists.
                self.limit_lease(op).await?;
                ChangeMembers::AddVoterIds(ids)
            }
            NewRole::NonVoter | NewRole::Removed if is_voter => ChangeMembers::RemoveVoters(ids),
            NewRole::NonVoter => return Ok(()),
            NewRole::Removed => ChangeMembers::RemoveNodes(ids),
        };
        let keep_removed_voters = role != NewRole::Removed;
        self.change_locked(&changing, op, change, keep_removed_voters).await
    }

    /// Waits until no other change of the members is running.
    async fn lock_members(&self, op: Op) -> Result<MutexGuard<'_, ()>> {
        timeout(op.remaining(), self.member_change.lock()).await.map_err(|_| {
            Error::new(ErrorKind::Timeout, "another change of the members is still running")
        })
    }

    /// Changes the Raft members. With `keep_removed_voters`, a voter that loses its vote stays a
    /// member. Without it, the voter leaves the cluster.
    pub(crate) async fn change_members(
        &self,
        op: Op,
        change: ChangeMembers<NodeId, NodeInfo>,
        keep_removed_voters: bool,
    ) -> Result<()> {
        let changing = self.lock_members(op).await?;
        self.change_locked(&changing, op, change, keep_removed_voters).await
    }

    /// Works like [`change_members`](Self::change_members) for a caller that holds the lock.
    async fn change_locked(
        &self,
        _changing: &MutexGuard<'_, ()>,
        op: Op,
        change: ChangeMembers<NodeId, NodeInfo>,
        keep_removed_voters: bool,
    ) -> Result<()> {
        match timeout(op.remaining(), self.change_jointly(change, keep_removed_voters)).await {
            Ok(changed) => changed.map_err(|error| self.write_error(&error)),
            Err(_) => {
                let problem = "a majority of the members has not confirmed the change in time";
                Err(Error::new(ErrorKind::Timeout, problem).maybe_applied())
            }
        }
    }

    /// Changes the members, and uses Raft's joint consensus for each change of the voters. During
    /// joint consensus, a commit needs a majority of both the old and the new voters.
    ///
    /// openraft would add or remove one voter in a single step. The leader of two voters could then
    /// commit without the other one, whose take-over would lose these writes.
    async fn change_jointly(
        &self,
        change: ChangeMembers<NodeId, NodeInfo>,
        keep_removed_voters: bool,
    ) -> Result<(), RaftError<TypeConfig, ClientWriteError<TypeConfig>>> {
        let stored =
            self.raft.with_raft_state(|state| state.membership_state.effective().clone()).await?;
        let Some(steps) = joint_steps(&stored, &change, keep_removed_voters) else {
            // The voters stay the same, or openraft explains why the change is invalid.
            return self.raft.change_membership(change, keep_removed_voters).await.map(drop);
        };

        // The steps are computed from `stored`, so each fails if another change has come between.
        let mut last_membership_log_id = *stored.log_id();
        for members in steps {
            let unchanged = [Precondition::LastMembershipLogId { last_membership_log_id }];
            let written = self.raft.append_membership(members, Payload::Blank, unchanged).await?;
            last_membership_log_id = Some(written.log_id);
        }
        Ok(())
    }
}

/// Reports whether a member has this role already, in each group of voters. There are two groups,
/// the old and the new one, while the voters change. A member never has the role `Removed`.
fn has_role(members: &Membership, id: &NodeId, role: NewRole) -> bool {
    members.get_joint_config().iter().all(|voters| match role {
        NewRole::Voter => voters.contains(id),
        NewRole::NonVoter => !voters.contains(id),
        NewRole::Removed => false,
    })
}

/// Returns the groups that each need a working majority before the members `ids` get a role.
///
/// The change needs a majority of the present voters, and a majority of the future voters. For a
/// promotion, it is enough to check the new voter itself: together with a majority of the present
/// voters, it forms a majority of the future ones.
fn groups_needing_majority(
    members: &Membership,
    ids: &BTreeSet<NodeId>,
    role: NewRole,
) -> Vec<BTreeSet<NodeId>> {
    let mut groups = members.get_joint_config().clone();
    let future_group = match role {
        NewRole::Voter => Some(ids.clone()),
        NewRole::NonVoter | NewRole::Removed => groups.last().map(|voters| voters - ids),
    };

    groups.extend(future_group);
    groups
}

/// Returns the memberships to write for a change of the voters: the joint one, then the final one.
/// Returns `None` if the voters stay the same, or if the change is invalid.
fn joint_steps(
    stored: &StoredMembership,
    change: &ChangeMembers<NodeId, NodeInfo>,
    keep_removed_voters: bool,
) -> Option<[Membership; 2]> {
    let target = change.clone().apply(stored.membership(), keep_removed_voters).ok()?;
    let old_voters = stored.get_joint_config().last()?;
    let new_voters = target.get_joint_config().last()?;
    if old_voters == new_voters {
        return None;
    }

    let groups = vec![old_voters.clone(), new_voters.clone()];
    let nodes: BTreeMap<_, _> =
        stored.nodes().map(|(id, info)| (id.clone(), info.clone())).collect();
    let joint = Membership::new(groups, nodes).ok()?;
    Some([joint, target])
}

/// Returns the record of a new member. If the member is a witness, it reports that later (see
/// [`announcement`](crate::announcement)).
pub(super) fn node_info(node: &NodeIdentity, candidate: Candidate) -> NodeInfo {
    NodeInfo {
        name: node.id.clone(),
        address: node.address.clone(),
        is_non_voter: candidate == Candidate::NonVoter,
        is_witness: false,
    }
}
