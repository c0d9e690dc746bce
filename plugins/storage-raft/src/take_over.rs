//! Take-over: the survivor of two voters continues as the only voter, without a restart.
//!
//! Each majority of two voters contains both. So each voter has all acknowledged writes in its log,
//! even if it does not know that they are committed.
//!
//! openraft changes the members only with a majority. So the survivor acts as the follower of an
//! imaginary leader, under the usual rules of Raft:
//!
//! 1. It votes for this leader in a new term. It grants this vote only after its
//!    [promise](crate::promise) to the last leader has ended. From then on, it accepts no entries
//!    of earlier terms.
//! 2. It appends this leader's only entry, which makes the survivor the only voter.
//! 3. It elects itself, and so commits its whole log.
//!
//! A crash before step 2 is like a failed election. After step 2, the next start does step 3.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

use openraft::{raft::AppendEntriesRequest, storage::RaftLogReader as _};
use plugin_api::{Error, ErrorKind, NodeIdentity, Op, Result};
use tokio::time::sleep;

use crate::{
    message::{Candidacy, ReplyBody},
    node::Node,
    settings::{HEARTBEAT, TIMEOUT_MAX},
    state::Preview,
    types::{Entry, LogId, Membership, NodeId, NodeInfo, Payload, StoredMembership, Vote},
};

/// ID of the imaginary leader. No key has this fingerprint.
const IMAGINARY_LEADER: &str = "take-over";

const USE_PEERS_JSON: &str = "if they are lost for good, recover the cluster with peers.json";

impl Node {
    /// Returns the data with which this node would continue after a take-over, or `None` if the
    /// cluster has a majority.
    pub(crate) async fn preview_take_over(&self, op: Op) -> Result<Option<Preview>> {
        while !op.remaining().is_zero() {
            if self.is_only_voter() || self.keeps_majority().await {
                return Ok(None);
            }

            let applied = self.state.position().applied;
            let next = applied.map_or(0, |applied| applied.index + 1);
            let entries = self.log.clone().try_get_log_entries(next..).await;
            let entries = entries.map_err(|error| self.failure(&error))?;
            let preview = Preview::new(&self.state, entries);

            // `Preview::new` evaluates the preconditions of the entries against the state. If the
            // state has advanced meanwhile, the result may be wrong, so the loop tries again.
            if self.state.position().applied == applied {
                return preview.map(Some);
            }
            sleep(HEARTBEAT).await;
        }

        Err(Error::new(ErrorKind::Timeout, "this node is still applying its log; try again"))
    }

    /// Makes this node the only voter. Returns the lost voter, or `None` if there is no other
    /// voter. With `dry_run`, only checks that the take-over is allowed.
    pub(crate) async fn take_over(&self, op: Op, dry_run: bool) -> Result<Option<NodeIdentity>> {
        if self.is_only_voter() {
            return Ok(None);
        }

        let (id, lost) = self.other_voter(&self.members())?;
        self.ensure_voter_is_silent(&id, &lost).await?;

        // These are the three steps that the module's documentation describes.
        if !dry_run {
            let vote = self.elect_imaginary_leader(op).await?;
            self.append_single_voter(vote, &id).await?;
            tracing::warn!(
                lost = lost.name,
                address = lost.address,
                "take-over: this node is the only voter of the storage cluster now; delete the data \
                 of the lost node, and add a new second node"
            );
            self.become_leader(op).await.map_err(Error::maybe_applied)?;
        }

        let NodeInfo { name, address, .. } = lost;
        Ok(Some(NodeIdentity { id: name, address, fingerprint: id.to_string() }))
    }

    /// Reports whether this node stays in contact with a majority, as the leader or through a
    /// leader. A contact that has just ended looks valid for up to the duration of a promise. So
    /// this call watches the contact for twice that duration, and returns `false` as soon as it
    /// ends.
    async fn keeps_majority(&self) -> bool {
        let start = Instant::now();
        let lease = self.leadership().map_or(Duration::ZERO, |it| it.remaining.min(TIMEOUT_MAX));
        let promise = self.promise.duration().max(lease);

        while self.leadership().is_some() || self.leader_contact.lock().elapsed() < promise {
            if start.elapsed() > 2 * promise {
                return true;
            }
            sleep(HEARTBEAT).await;
        }
        false
    }

    /// Returns the other of two voters. Fails if this node may lack acknowledged writes.
    fn other_voter(&self, members: &Membership) -> Result<(NodeId, NodeInfo)> {
        if self.known_members.was_removed() {
            return Err(refusal(
                "this node was removed from its cluster, so its data is outdated; delete the folder \
                 of its storage and let it join again, or use peers.json if all other data is lost",
            ));
        }
        if self.lost_entries.has_loss() {
            return Err(refusal(
                "the disk of this node has lost acknowledged writes; start the other voter, or use \
                 peers.json if its data is lost",
            ));
        }

        // While the voters change, an earlier group without this node may still acknowledge writes.
        if !members.get_joint_config().iter().all(|group| group.contains(&self.id)) {
            return Err(refusal(format!(
                "this node has no vote, or its vote is being changed, so it may lack acknowledged \
                 writes; start the voters, or {USE_PEERS_JSON}"
            )));
        }

        let voters: BTreeSet<NodeId> = members.voter_ids().collect();
        if voters.len() == 2
            && let Some(id) = voters.iter().find(|id| **id != self.id)
            && let Some(info) = members.get_node(id)
        {
            return Ok((id.clone(), info.clone()));
        }

        Err(refusal(format!(
            "the cluster has {} voters, not 2, so this node may lack acknowledged writes; start \
             the other voters, or {USE_PEERS_JSON}",
            voters.len()
        )))
    }

    /// Fails if the other voter answers a request, or has just been in contact with this node.
    async fn ensure_voter_is_silent(&self, id: &NodeId, voter: &NodeInfo) -> Result<()> {
        let address = self.known_members.address(id).unwrap_or_else(|| voter.address.clone());
        let reply = self.ping(id, &address).await;

        // A refusal may show that this node was removed. `other_voter` then fails with that reason.
        if let Ok(ReplyBody::Refused(refused)) = &reply {
            self.known_members.detect_removal(refused);
            self.other_voter(&self.members())?;
        }

        if reply.is_ok() || self.keeps_majority().await {
            return Err(refusal(format!(
                "the other voter {:?} responds, so nothing was changed; if it cannot be repaired, \
                 stop it and repeat the command",
                voter.name
            )));
        }
        Ok(())
    }

    /// Votes for the imaginary leader as soon as the rules of Raft allow it. Returns its vote.
    async fn elect_imaginary_leader(&self, op: Op) -> Result<Vote> {
        // A restarted node may still keep a longer promise from before the restart.
        while !op.remaining().is_zero() {
            if let Some(vote) = self.vote_for_imaginary_leader().await? {
                return Ok(vote);
            }
            if self.keeps_majority().await {
                break;
            }
            sleep(HEARTBEAT).await;
        }
        Err(peer_has_returned())
    }

    /// Asks this node for its vote in the next term. Returns the vote of the elected imaginary
    /// leader, or `None` if this node refuses, for example because a lease has not ended.
    pub(crate) async fn vote_for_imaginary_leader(&self) -> Result<Option<Vote>> {
        let term = self.own_vote().await?.leader_id.term.saturating_add(1);
        let candidacy = Candidacy {
            vote: Vote::new(term, NodeId::new(IMAGINARY_LEADER)).into(),
            last: self.last_entry().map(Into::into),
            is_transfer: false,
        };

        let reply = self.answer_vote(candidacy).await?;
        let is_granted = matches!(reply, ReplyBody::Voted(reply) if reply.is_granted);
        Ok(is_granted.then(|| Vote::new_committed(term, NodeId::new(IMAGINARY_LEADER))))
    }

    /// Appends the imaginary leader's entry, which removes the voter `lost`, and waits until it is
    /// durable. Members without a vote stay.
    async fn append_single_voter(&self, vote: Vote, lost: &NodeId) -> Result<()> {
        // The log may have changed until the vote. If it changes after the vote, a later term has
        // begun, and openraft refuses the entry.
        let stored = self.raft.with_raft_state(|state| state.membership_state.effective().clone());
        let stored = stored.await.map_err(|error| self.failure(&error))?;
        let last = self.log.last_log_id();

        let (other_id, _) = self.other_voter(stored.membership())?;
        if other_id != *lost {
            return Err(peer_has_returned());
        }

        // The lost voter is stored first, so that a crash cannot remove it without a record.
        let members = self.members_without(&stored, lost)?;
        let by_take_over = true;
        self.former_members.remember(&stored, &members, by_take_over).await?;

        let index = last.map_or(0, |last| last.index + 1);
        let log_id = LogId::new_term_index(vote.leader_id.term, index);
        let entries = vec![Entry { log_id, payload: Payload::Membership(members) }];
        let request =
            AppendEntriesRequest { vote, prev_log_id: last, entries, leader_commit: None };

        let response = self.raft.append_entries(request).await;
        let appended = response.map_err(|error| self.failure(&error).maybe_applied())?;
        if appended.is_ok() { Ok(()) } else { Err(peer_has_returned()) }
    }

    /// Returns the stored members without the voter `lost`, and with this node as the only voter.
    fn members_without(&self, stored: &StoredMembership, lost: &NodeId) -> Result<Membership> {
        let remaining = stored.nodes().filter(|(id, _)| *id != lost);
        let nodes: BTreeMap<_, _> =
            remaining.map(|(id, info)| (id.clone(), info.clone())).collect();
        let voters = BTreeSet::from([self.id.clone()]);

        Membership::new(vec![voters], nodes)
            .map_err(|error| Error::new(ErrorKind::Internal, error.to_string()))
    }
}

/// Returns the error for a take-over that is not allowed.
fn refusal(problem: impl Into<String>) -> Error {
    Error::new(ErrorKind::Conflict, problem)
}

fn peer_has_returned() -> Error {
    refusal("the other voter is in contact with this node again, so nothing was changed")
}
