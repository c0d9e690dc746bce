//! Keeps a clone out of the cluster: a process that runs on a copy of a live member's folder.
//!
//! A clone has the key of its original, so it looks like that member at a new address. One question
//! tells them apart: does another process with that key answer at the recorded address? Each process
//! has a random ID for this, because a node that has moved may still reach itself at its old address.
//!
//! - A node with a new address asks before it starts Raft. It asks again as long as its address is
//!   not the recorded one, or no leader reaches it.
//! - Each member asks when a node [announces](crate::announcement) a new address, because the clone
//!   may be cut off from its original. The leader then keeps the recorded address.
//!
//! Nobody sends requests to an address that is not recorded, so a clone can vote only for itself. It
//! does not stand for election before a majority has asked the question.

use std::{
    collections::{BTreeMap, BTreeSet},
    hash::{BuildHasher as _, RandomState},
    sync::OnceLock,
    time::Duration,
};

use openraft::StorageHelper;
use parking_lot::Mutex;
use plugin_api::{Connection, Error, ErrorKind, Result};
use tokio::time::timeout;

use crate::{
    followers::has_majority_in_each,
    link::Link,
    log::LogStore,
    machine::StateMachine,
    message::{Refusal, Reply, ReplyBody},
    network::Network,
    node::{Node, corrupt},
    peers::Peers,
    probe::PING,
    types::NodeId,
};

/// Shortest time to wait for an answer from a recorded address. The old address of a pod often drops
/// all packets, so a real move can take this much longer at the start, and again at the leader.
const WAIT_MIN: Duration = Duration::from_secs(2);

/// What this process knows about other processes with the key of a member.
pub(crate) struct Clones {
    /// Random ID of this process.
    pub(crate) process: u64,
    /// Members that have answered the last announcement of this node, and have found no original.
    cleared_by: Mutex<BTreeSet<NodeId>>,
    /// The last address that this node has refused for each member, so that it is logged only once.
    refused: Mutex<BTreeMap<NodeId, String>>,
    /// The reason why this node has stopped, if it is a clone.
    verdict: OnceLock<Error>,
}

impl Clones {
    pub(crate) fn new() -> Self {
        Self {
            // Each `RandomState` hashes with other keys.
            process: RandomState::new().hash_one(()),
            cleared_by: Mutex::default(),
            refused: Mutex::default(),
            verdict: OnceLock::new(),
        }
    }

    /// Returns the reason why this node has stopped, if it is a clone.
    pub(crate) fn verdict(&self) -> Option<&Error> {
        self.verdict.get()
    }

    /// Fails if the address of a starting node has changed, and another process with its key answers
    /// at the stored address.
    pub(crate) async fn check_start(
        &self,
        id: &NodeId,
        network: &Network,
        log: &mut LogStore,
        machine: &mut StateMachine,
    ) -> Result<()> {
        let stored = StorageHelper::new(log, machine).get_membership().await.map_err(corrupt)?;
        let Some(own) = stored.effective().membership().get_node(id) else { return Ok(()) };
        if own.address == network.transport.address() {
            return Ok(());
        }

        let link = Link::new(network.transport.clone(), id.clone(), own.address.clone());
        if self.reaches_original(link, &network.peers).await {
            return Err(Error::config(explanation(&own.name, &own.address)));
        }
        Ok(())
    }

    /// Reports whether another process answers on a link that expects the key of this node.
    async fn reaches_original(&self, mut link: Link, peers: &Peers) -> bool {
        let reply = link.call(PING, wait(peers)).await;
        reply.is_ok_and(|reply| reply.process() != Some(self.process))
    }

    /// Records whether a member has answered the announcement of this node without finding an
    /// original.
    pub(crate) fn set_cleared_by(&self, member: &NodeId, is_cleared: bool) {
        let mut cleared_by = self.cleared_by.lock();
        if is_cleared {
            cleared_by.insert(member.clone());
        } else {
            cleared_by.remove(member);
        }
    }
}

/// Tells the ID of a process that has not started Raft yet to a caller with the same key.
pub(crate) async fn answer_while_starting(mut connection: Connection, process: u64) {
    if let Ok(Ok(Some(_))) = timeout(WAIT_MIN, connection.receiver.receive()).await {
        let reason = "this node is starting".to_owned();
        let refusal = Refusal { reason, process: Some(process), ..Refusal::default() };

        // The caller handles a missing reply.
        connection.sender.send(Reply::encode(ReplyBody::Refused(refusal))).await.ok();
    }
}

impl Node {
    /// Returns the recorded address of this node, if its configuration has another one.
    pub(crate) fn former_address(&self) -> Option<String> {
        self.known_members.address(&self.id).filter(|recorded| recorded != self.transport.address())
    }

    /// Reports whether this node has a new address, and no majority has looked for an original yet.
    pub(crate) fn may_be_clone(&self) -> bool {
        if self.former_address().is_none() {
            return false;
        }

        let members = self.members();
        let cleared_by = self.clones.cleared_by.lock();
        let agrees = |id: &NodeId| *id == self.id || cleared_by.contains(id);
        !has_majority_in_each(members.get_joint_config(), agrees)
    }

    /// Stops this node if another process with its key answers at its recorded address. A node that
    /// the leader reaches at its configured address does not ask.
    pub(crate) async fn look_for_original(&self) {
        let is_reached = self.former_address().is_none() && self.has_leader();
        if is_reached || self.known_members.is_removed() {
            return;
        }

        let Some(address) = self.known_members.address(&self.id) else { return };
        let link = Link::new(self.transport.clone(), self.id.clone(), address.clone());
        if self.clones.reaches_original(link, &self.peers).await {
            self.stop_as_clone(&address).await;
        }
    }

    /// Stops Raft, because the original runs. `address` is its last known address.
    /// `Storage::health` then reports a conflict, which stops the server.
    pub(crate) async fn stop_as_clone(&self, address: &str) {
        let verdict = Error::new(ErrorKind::Conflict, explanation(&self.name, address));
        if self.clones.verdict.set(verdict).is_ok() {
            self.raft.shutdown().await.ok();
        }
    }

    /// Fails if a process asks for a new address of the member `id`, while another process answers at
    /// the recorded address.
    ///
    /// A process without an ID cannot show that it is the one that answers. Its recorded address
    /// then stays, which is harmless because the member is reachable there.
    pub(crate) async fn check_move(
        &self,
        id: &NodeId,
        address: &str,
        process: Option<u64>,
    ) -> Result<()> {
        let recorded = self.known_members.address(id).filter(|recorded| recorded != address);
        let Some(recorded) = recorded else { return Ok(()) };

        let Ok(reply) = self.peers.call_within(id, PING, wait(&self.peers)).await else {
            return Ok(());
        };
        if process.is_some() && reply.process() == process {
            return Ok(());
        }

        let name = self.name_of(id);
        let last_refused = self.clones.refused.lock().insert(id.clone(), address.to_owned());
        if last_refused.as_deref() != Some(address) {
            tracing::warn!(
                node = name,
                address,
                recorded,
                "a member keeps its recorded address, because it still answers there; if the \
                 process at the new address runs on a clone of the member's disk, stop it"
            );
        }
        Err(Error::new(ErrorKind::Conflict, explanation(&name, &recorded)))
    }
}

/// Returns the time to wait for an answer from a recorded address. It is at most
/// [`TIMEOUT_MAX`](crate::settings::TIMEOUT_MAX).
fn wait(peers: &Peers) -> Duration {
    peers.timeout().max(WAIT_MIN)
}

/// Returns the error text for a clone of the member with this name and recorded address. The
/// original may have left that address since the clone was copied.
fn explanation(name: &str, address: &str) -> String {
    format!(
        "this node is a clone of the Raft member \"{name}\": another process with its key is \
         running (last known address: {address}). To add a node, empty the Raft directory, choose \
         another node_id and join the cluster. To move the member, stop the other process first"
    )
}
