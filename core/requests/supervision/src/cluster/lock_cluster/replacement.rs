//! What the active node checks before a node joins the lock cluster, and the replacement of a member
//! that has lost its Raft data.

use std::time::Duration;

use activation::storage_calls::{member_error, member_op, op, storage_error};
use logical::{Error, Result};
use plugin_api::{Candidate, ClusteredStorage, Member, NodeIdentity, Op};
use sys::HaNode;
use tokio::time::{Instant, sleep};

use crate::{cluster::monitor::responds, facts::Facts};

/// Time for which a join waits for the first heartbeat of its node, which has just been unsealed.
const HEARTBEAT_WAIT: Duration = Duration::from_secs(5);
const HEARTBEAT_POLL: Duration = Duration::from_millis(50);
/// Time in which a member must answer to keep its place.
const PROBE_MAX: Duration = Duration::from_secs(3);

/// Prepares the admission of a node, and returns whether it may vote. Does nothing unless the
/// cluster is a lock cluster.
///
/// A *namesake* is a member with the ID of the node, but with another key. This function removes a
/// namesake that does not respond. If the namesake stays, the result is still `Ok`, and the
/// caller's `add` then fails with a conflict.
pub(crate) async fn make_room(
    facts: &Facts,
    node: &NodeIdentity,
    candidate: Candidate,
) -> Result<Candidate> {
    if facts.lock_storage().is_none() {
        return Ok(candidate);
    }
    await_heartbeat(facts, node).await?;

    let clustered = facts.clustered()?;
    let members = clustered.members(op()).await.map_err(storage_error)?;
    let is_namesake =
        |it: &Member| it.node.id == node.id && it.node.fingerprint != node.fingerprint;
    let Some(former) = members.into_iter().find(is_namesake) else { return Ok(candidate) };

    if is_running(clustered, &former).await {
        return Ok(candidate);
    }

    // The removal needs a quorum of the other members, so it cannot give the lock two holders.
    clustered.remove(member_op(), &node.id).await.map_err(member_error)?;
    tracing::info!(
        node = node.id,
        "removed a member of the HA lock that does not respond, because a node with its ID joins"
    );

    // An operator may have taken the vote from the member.
    let was_demoted = !former.voter && former.candidate == Candidate::NonVoter;
    Ok(if was_demoted { Candidate::NonVoter } else { candidate })
}

/// Waits for the heartbeat of a joining node. A standby sends it only when it has the keys, and has
/// found a new heartbeat of this node in its storage.
async fn await_heartbeat(facts: &Facts, node: &NodeIdentity) -> Result<()> {
    // The last heartbeat from this address may be that of an earlier process.
    let is_node = |it: &HaNode| {
        it.cluster_address.trim_start_matches("https://") == node.address
            && it.lock_fingerprint == node.fingerprint
    };

    let start = Instant::now();
    while start.elapsed() < HEARTBEAT_WAIT {
        if facts.current_standbys().iter().any(is_node) {
            return Ok(());
        }
        sleep(HEARTBEAT_POLL).await;
    }

    Err(Error::invalid(format!(
        "the node {:?} is no standby of this cluster, so it cannot join its HA lock; check that it \
         uses the same storage and no copy, and that it reaches the active node's cluster port",
        node.id
    )))
}

/// Reports whether a member responds. The leader has no time of last contact for a member that it
/// has just added, so a member that seems silent is probed too.
async fn is_running(clustered: &dyn ClusteredStorage, member: &Member) -> bool {
    member.leader
        || responds(member)
        || clustered.probe(Op::within(PROBE_MAX), &member.node.id).await.is_ok()
}
