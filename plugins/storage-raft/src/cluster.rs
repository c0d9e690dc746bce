//! The members of the cluster, and the import and export of all entries.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use openraft::{
    ChangeMembers, Instant as _, ServerState,
    async_runtime::WatchReceiver as _,
    errors::{ClientWriteError, RaftError},
    membership::RaftMembershipEdit as _,
    raft::Precondition,
};
use outlined::outlined;
use plugin_api::{
    Candidate, ClusteredStorage, Describe, EntryStream, Error, ErrorKind, Member, Membership,
    NodeIdentity, Op, Probe, Progress, Result, Storage, async_trait,
};
use tokio::{sync::MutexGuard, time::timeout};

use crate::{
    command::Change,
    node::Node,
    recovery::Recovery,
    types::{self, NodeId, NodeInfo, Outcome, Payload, TypeConfig},
};

/// Timeout of each Raft write during a snapshot import.
const IMPORT_STEP_MAX: Duration = Duration::from_secs(60);

/// Management of the Raft cluster through this node: members, leadership and snapshots.
pub(crate) struct RaftCluster(pub(crate) Arc<Node>);

/// Role that a member has after a change.
#[derive(Clone, Copy, Eq, PartialEq)]
enum Role {
    Voter,
    NonVoter,
    Removed,
}

#[async_trait]
#[outlined]
impl ClusteredStorage for RaftCluster {
    fn this_node(&self) -> NodeIdentity {
        self.0.identity()
    }

    fn membership(&self) -> Membership {
        if self.0.known_members.is_removed() {
            Membership::Removed
        } else if self.0.is_member(&self.0.id) {
            Membership::Member
        } else {
            Membership::None
        }
    }

    async fn bootstrap(&self, op: Op) -> Result<()> {
        let node = &self.0;
        let members =
            BTreeMap::from([(node.id.clone(), node_info(&node.identity(), Candidate::Voter))]);
        node.raft.initialize(members).await.map_err(|error| {
            Error::new(ErrorKind::Conflict, format!("cannot create a storage cluster: {error}"))
        })?;
        node.become_leader(op).await
    }

    async fn join(&self, _: Op, members: Vec<NodeIdentity>) -> Result<()> {
        if self.membership() != Membership::None {
            let problem = "this node already belongs to a storage cluster";
            return Err(Error::new(ErrorKind::Conflict, problem));
        }
        *self.0.join_peers.lock() = members;
        Ok(())
    }

    async fn add(&self, op: Op, node: NodeIdentity, candidate: Candidate) -> Result<()> {
        let id = NodeId::new(node.fingerprint.clone());
        // A node that does not respond must not delay other changes, so the lock comes second.
        let reply = self.0.ping(&id, &node.address).await;
        let changing = self.0.lock_members(op).await?;

        let present = self.0.member_with_name(&node.id);
        if present.as_ref().is_some_and(|(present, _)| *present != id) {
            let problem = format!(
                "the cluster has another member with the ID \"{0}\": if its data is lost, remove it \
                 with \"strongroom operator raft remove-peer {0}\"; otherwise choose another node_id",
                node.id
            );
            return Err(Error::new(ErrorKind::Conflict, problem));
        }
        if let Err(error) = reply {
            let problem = format!(
                "the leader cannot reach the cluster port of {:?} at its cluster_addr {}: {}",
                node.id, node.address, error.message
            );
            return Err(Error::new(ErrorKind::Conflict, problem));
        }

        let change = match present {
            None => ChangeMembers::AddNodes([(id, node_info(&node, candidate))].into()),
            Some((_, member)) if member.address == node.address => return Ok(()),
            Some((_, member)) => {
                ChangeMembers::SetNodes([(id, NodeInfo { address: node.address, ..member })].into())
            }
        };
        self.0.change_locked(&changing, op, change, true).await
    }

    async fn members(&self, _: Op) -> Result<Vec<Member>> {
        let leader_contact = self.0.leader_contact.lock().elapsed();
        let metrics = self.0.metrics.borrow_watched();
        let members = &metrics.membership_config;
        let voters: Vec<_> = match members.membership().get_joint_config().as_slice() {
            // Until a change of the voters is complete, writes need a majority of the earlier ones.
            [earlier, _] => earlier.iter().cloned().collect(),
            _ => members.voter_ids().collect(),
        };
        // After a restart, `current_leader` names the last known leader, which may be this node.
        let leader =
            metrics.current_leader.as_ref().filter(|_| self.0.election.lock().has_had_leader());
        let member = |(id, info): (&NodeId, &NodeInfo)| {
            let is_self = *id == self.0.id;
            let contact = metrics.heartbeat.as_ref().and_then(|times| (*times.get(id)?).as_ref());
            let matching = metrics.replication.as_ref().and_then(|logs| logs.get(id)?.as_ref());
            Member {
                node: NodeIdentity {
                    id: info.name.clone(),
                    address: info.address.clone(),
                    fingerprint: id.to_string(),
                },
                leader: match is_self {
                    true => metrics.state == ServerState::Leader,
                    false => leader == Some(id),
                },
                voter: voters.contains(id),
                candidate: match info.is_non_voter {
                    true => Candidate::NonVoter,
                    false => Candidate::Voter,
                },
                last_contact: match is_self {
                    true => Some(Duration::ZERO),
                    // A follower knows only when it has heard from its leader.
                    false if leader == Some(id) => Some(leader_contact),
                    false => contact.map(|time| time.elapsed()),
                },
                last_index: match is_self {
                    true => metrics.last_log_index,
                    false => matching.map(|log_id| log_id.index),
                },
            }
        };
        let mut members: Vec<_> = members.nodes().map(member).collect();
        members.sort_by(|a, b| a.node.id.cmp(&b.node.id));
        Ok(members)
    }

    async fn remove(&self, op: Op, id: &str) -> Result<()> {
        self.0.change_role(op, id, Role::Removed).await
    }

    async fn promote(&self, op: Op, id: &str) -> Result<()> {
        self.0.change_role(op, id, Role::Voter).await
    }

    async fn demote(&self, op: Op, id: &str) -> Result<()> {
        self.0.change_role(op, id, Role::NonVoter).await
    }

    async fn transfer_leadership(&self, _: Op) -> Result<()> {
        if self.0.lock.is_held() {
            let problem = "this node is active; let it step down instead";
            return Err(Error::new(ErrorKind::Conflict, problem));
        }
        self.0.hand_over(None).await;
        Ok(())
    }

    async fn preview_take_over(&self, op: Op) -> Result<Option<Arc<dyn Storage>>> {
        let preview = self.0.preview_take_over(op).await?;
        Ok(preview.map(|preview| Arc::new(preview) as Arc<dyn Storage>))
    }

    async fn take_over(&self, op: Op, dry_run: bool) -> Result<Option<NodeIdentity>> {
        self.0.take_over(op, dry_run).await
    }

    fn restart_alone(&self) -> Result<()> {
        Recovery::request_alone(&self.0.former_members.folder, self.0.identity())
    }

    fn has_split_brain(&self) -> bool {
        self.0.former_members.has_split_brain()
    }

    fn problem(&self) -> Option<String> {
        self.0.problem().map(str::to_owned)
    }

    fn progress(&self) -> Progress {
        // openraft updates its metrics only after it has acknowledged a write. Standbys wait for the
        // leader's index, so it must include every acknowledged write.
        let applied = self.0.state.applied_index();
        let metrics = self.0.metrics.borrow_watched();
        let committed = metrics.local_committed.map_or(0, |id| id.index).max(applied);
        Progress { term: metrics.current_term, committed, applied }
    }

    async fn export(&self, op: Op) -> Result<Box<dyn EntryStream>> {
        self.0.confirm_state(op).await?;
        self.0.update_free_space();
        // A checkpoint keeps the copy of the unsaved changes small, but needs disk space.
        if !self.0.is_full() {
            self.0.state.checkpoint_async().await?;
        }
        Ok(Box::new(self.0.state.export().await?))
    }

    async fn import(&self, _: Op, mut entries: Box<dyn EntryStream>) -> Result<()> {
        let import = self.0.metrics.borrow_watched().last_log_index.unwrap_or_default() + 1;
        let step = |change| self.0.write(Op::within(IMPORT_STEP_MAX), change);
        let stage = async {
            let mut count = 0;
            loop {
                let entries = entries.next().await?;
                let is_end = entries.is_empty();
                count += entries.len() as u64;
                // An import without entries needs one `Stage` command too, which sets its ID.
                if !is_end || count == 0 {
                    // An import can fill the disk between two regular checks.
                    self.0.update_free_space();
                    step(Change::Stage { import, entries }).await?;
                }
                if is_end {
                    return Ok(count);
                }
            }
        };
        match stage.await {
            Ok(entries) => match step(Change::Import { import, entries }).await? {
                (_, Outcome::Applied) => Ok(()),
                (_, Outcome::CheckFailed(_)) => {
                    let problem = "another snapshot was being restored at the same time";
                    Err(Error::new(ErrorKind::Conflict, problem))
                }
            },
            Err(error) => {
                step(Change::Discard).await.ok();
                // Readers never see staged entries, so the import certainly had no effect.
                Err(Error { maybe_applied: false, ..error })
            }
        }
    }

    fn set_witness(&self, is_witness: bool) {
        self.0.is_witness.get_or_init(|| is_witness);
    }

    fn witnesses(&self) -> Vec<String> {
        let members = self.0.members();
        let witnesses = members.nodes().filter(|(_, info)| info.is_witness);
        witnesses.map(|(_, info)| info.name.clone()).collect()
    }

    fn set_description(&self, describe: Describe) {
        self.0.describe.get_or_init(|| describe);
    }

    async fn probe(&self, op: Op, id: &str) -> Result<Probe> {
        self.0.probe(op, id).await
    }
}

impl Node {
    /// Promotes, demotes or removes a member, unless the cluster could lose its quorum.
    async fn change_role(&self, op: Op, name: &str, role: Role) -> Result<()> {
        if name == self.name && role != Role::Voter {
            let problem = format!(
                "\"{name}\" is the leader: run \"strongroom operator step-down\" first, and repeat \
                 this command"
            );
            return Err(Error::new(ErrorKind::InvalidArgument, problem));
        }

        // Two changes that are each safe can cost the quorum together.
        let changing = self.lock_members(op).await?;
        let Some((id, member)) = self.member_with_name(name) else {
            if role == Role::Removed {
                return Ok(());
            }
            let problem = format!("the cluster has no member with the ID \"{name}\"");
            return Err(Error::new(ErrorKind::InvalidArgument, problem));
        };

        // The change needs a majority of the present voters, and one of the future voters. A new
        // voter that works always completes the second majority.
        let members = self.members();
        let ids = BTreeSet::from([id.clone()]);
        let mut groups = members.get_joint_config().clone();
        groups.extend(match role {
            Role::Voter => Some(ids.clone()),
            Role::NonVoter | Role::Removed => groups.last().map(|voters| voters - &ids),
        });
        let has_role = members.get_joint_config().iter().all(|voters| match role {
            Role::Voter => voters.contains(&id),
            Role::NonVoter => !voters.contains(&id),
            Role::Removed => false,
        });
        if !has_role {
            self.check_quorums(&groups).await?;
        }

        // An interrupted removal leaves a member without a vote, which autopilot must not promote.
        let is_non_voter = role != Role::Voter;
        if member.is_non_voter != is_non_voter {
            let changed = [(id.clone(), NodeInfo { is_non_voter, ..member })].into();
            self.change_locked(&changing, op, ChangeMembers::SetNodes(changed), true).await?;
        }

        let change = match role {
            Role::Voter => {
                self.limit_lease(op).await?;
                ChangeMembers::AddVoterIds(ids)
            }
            _ if members.voter_ids().any(|voter| voter == id) => ChangeMembers::RemoveVoters(ids),
            Role::NonVoter => return Ok(()),
            Role::Removed => ChangeMembers::RemoveNodes(ids),
        };
        self.change_locked(&changing, op, change, role != Role::Removed).await
    }

    /// Waits until no other change of the members is running.
    async fn lock_members(&self, op: Op) -> Result<MutexGuard<'_, ()>> {
        timeout(op.remaining(), self.member_change.lock()).await.map_err(|_| {
            Error::new(ErrorKind::Timeout, "another change of the members is still running")
        })
    }

    /// Changes the Raft members. If `retain` is set, removed voters stay as members without a vote.
    pub(crate) async fn change_members(
        &self,
        op: Op,
        change: ChangeMembers<NodeId, NodeInfo>,
        retain: bool,
    ) -> Result<()> {
        self.change_locked(&self.lock_members(op).await?, op, change, retain).await
    }

    /// Works like [`change_members`](Self::change_members) for a caller that holds the lock.
    async fn change_locked(
        &self,
        _changing: &MutexGuard<'_, ()>,
        op: Op,
        change: ChangeMembers<NodeId, NodeInfo>,
        retain: bool,
    ) -> Result<()> {
        match timeout(op.remaining(), self.change_jointly(change, retain)).await {
            Ok(changed) => changed.map_err(|error| self.write_error(&error)),
            Err(_) => {
                let problem = "a majority of the members has not confirmed the change in time";
                Err(Error::new(ErrorKind::Timeout, problem).maybe_applied())
            }
        }
    }

    /// Changes the members, and uses joint consensus for each change of the voters.
    ///
    /// openraft would add or remove one voter in a single step. The leader of two voters could then
    /// commit without the other one, whose take-over would lose these writes.
    async fn change_jointly(
        &self,
        change: ChangeMembers<NodeId, NodeInfo>,
        retain: bool,
    ) -> Result<(), RaftError<TypeConfig, ClientWriteError<TypeConfig>>> {
        let stored =
            self.raft.with_raft_state(|it| it.membership_state.effective().clone()).await?;
        let steps = change.clone().apply(stored.membership(), retain).ok().and_then(|target| {
            let (old, new) = (stored.get_joint_config().last()?, target.get_joint_config().last()?);
            let nodes = stored.nodes().map(|(id, info)| (id.clone(), info.clone()));
            let voters = (old != new).then(|| vec![old.clone(), new.clone()])?;
            Some([types::Membership::new(voters, nodes.collect::<BTreeMap<_, _>>()).ok()?, target])
        });
        // The voters stay the same, or openraft explains why the change is invalid.
        let Some(steps) = steps else {
            return self.raft.change_membership(change, retain).await.map(drop);
        };
        let mut last_membership_log_id = *stored.log_id();
        for members in steps {
            let unchanged = [Precondition::LastMembershipLogId { last_membership_log_id }];
            let written = self.raft.append_membership(members, Payload::Blank, unchanged).await?;
            last_membership_log_id = Some(written.log_id);
        }
        Ok(())
    }
}

fn node_info(node: &NodeIdentity, candidate: Candidate) -> NodeInfo {
    NodeInfo {
        name: node.id.clone(),
        address: node.address.clone(),
        is_non_voter: candidate == Candidate::NonVoter,
        is_witness: false,
    }
}
