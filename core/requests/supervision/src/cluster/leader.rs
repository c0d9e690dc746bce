//! Entries that the active node stores for the standbys: its addresses, and the secret with which
//! the nodes recognize each other. Also keeps the list of standbys.

use activation::{Active, LEADER, NodeAddresses};
use jiff::{SignedDuration, Timestamp};
use logical::{Error, Result};
use mount::view::translate;
use replication::Roles;
use serde::{Deserialize, Serialize};
use sys::HaNode;

use crate::{
    cluster::{
        lock_cluster,
        sharing::{self, LockName},
    },
    facts::{Facts, state::Unsealed},
    health,
    readiness::{self, standbys},
};

/// Storage key of the secret with which nodes recognize each other.
pub(super) const CLUSTER_SECRET: &str = "core/cluster/local/secret";
/// Length of the secret with which nodes recognize each other, in bytes.
const SECRET_BYTES: usize = 32;
/// Time after the last heartbeat of a standby for which it stays in the list of nodes.
const HEARTBEAT_TIMEOUT: SignedDuration = SignedDuration::from_secs(30);

/// The stored addresses of the active node.
#[derive(Clone, Deserialize, Serialize)]
pub struct Record {
    /// Random ID of the node's process. The addresses do not identify a node, because several nodes
    /// may have the same ones by mistake.
    pub node: String,
    /// Address of the active node for clients.
    pub api_addr: String,
    /// Address of the active node for other nodes.
    pub cluster_addr: String,
    /// Time at which the node became active.
    pub since: Timestamp,
    /// The roles in replication, which standbys report in `sys/health`.
    #[serde(default, skip_serializing_if = "is_disabled")]
    pub roles: Roles,
    /// Name of the node's HA lock (see [`sharing`]). A clustered storage needs none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lock: Option<LockName>,
    /// Owner of the node's claim, in hex. A snapshot contains this record, but not the claim.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub claim: Option<String>,
}

impl Record {
    /// Reports whether the node has release 0.5.0 or older, beside which this release does not run.
    /// Only those releases store no `claim`.
    pub const fn is_of_old_release(&self) -> bool {
        self.claim.is_none()
    }
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn is_disabled(roles: &Roles) -> bool {
    !roles.is_enabled()
}

/// Stores the addresses and the lock of a node that is about to be active, and creates the cluster's
/// secret.
pub async fn announce(active: &Active, facts: &Facts, unsealed: &Unsealed) -> Result<()> {
    let settings = &facts.settings;
    let transaction = active.begin();
    let record = Record {
        node: facts.id.clone(),
        api_addr: settings.identity.api_addr.clone(),
        cluster_addr: settings.identity.cluster_addr.clone(),
        since: active.clock.now(),
        roles: active.roles,
        lock: facts.may_have_rival().then(|| sharing::own_lock(facts, unsealed)),
        claim: active.claim.as_ref().map(|claim| format!("{:x}", claim.owner())),
    };

    transaction.put(LEADER, serde_json::to_vec(&record).map_err(Error::internal)?);
    lock_cluster::mark(facts, &transaction).await?;

    let secret = transaction.get(CLUSTER_SECRET).await.map_err(translate);
    if Error::unless_damaged(secret)?.flatten().is_none() {
        transaction.put(CLUSTER_SECRET, crypto::random::bytes::<SECRET_BYTES>().to_vec());
    }
    active.commit(transaction).await
}

/// Parses the stored addresses of the active node.
pub fn parse(value: &[u8]) -> Result<Record> {
    serde_json::from_slice(value).map_err(|cause| {
        Error::internal(format!("the active node record {LEADER} is corrupt: {cause}"))
    })
}

/// Adds a standby to the list of nodes after its heartbeat, or updates its entry.
pub fn record_heartbeat(facts: &Facts, peer: HaNode) {
    // After a restart, the stored leader record leads a node to its own address. Its last
    // heartbeat as a standby can arrive when it is active already.
    let own = &facts.settings.identity;
    if peer.hostname == own.hostname
        && peer.api_address == own.api_addr
        && peer.cluster_address == own.cluster_addr
    {
        return;
    }

    let key = format!("{} {}", peer.hostname, peer.cluster_address);
    let name = facts.name_of(&peer.cluster_address, &peer.hostname);
    let peer = HaNode { name, last_echo: Some(facts.clock.now()), ..peer };
    let before = facts.peers.lock().insert(key, peer.clone());
    standbys::warn_of_differences(facts, &peer, before.as_ref());
}

/// Returns this node, and the standbys whose last heartbeat is recent.
pub fn cluster_nodes(facts: &Facts) -> Vec<HaNode> {
    let oldest = facts.clock.now().saturating_sub(HEARTBEAT_TIMEOUT).unwrap_or(Timestamp::MIN);
    let mut peers = facts.peers.lock();
    peers.retain(|_, peer| peer.last_echo.is_some_and(|at| at >= oldest));
    std::iter::once(as_ha_node(facts, true)).chain(peers.values().cloned()).collect()
}

/// Returns the entry of this node for the list of nodes.
pub fn as_ha_node(facts: &Facts, active: bool) -> HaNode {
    let NodeAddresses { hostname, version, api_addr, cluster_addr } =
        facts.settings.identity.clone();
    let profile = if active { None } else { Some(Box::new(readiness::profile(facts))) };
    let lock = facts.lock_storage().and(facts.cluster());

    HaNode {
        name: facts.own_name(),
        hostname,
        api_address: api_addr,
        cluster_address: cluster_addr,
        active,
        last_echo: None,
        sent_at: Some(facts.clock.now()),
        data_format: replication::link::DATA_FORMAT,
        version,
        profile,
        conditions: health::own_conditions(facts),
        is_lock_member: lock.map(|_| !lock_cluster::is_outside(facts)),
        lock_fingerprint: lock.map(|it| it.this_node().fingerprint).unwrap_or_default(),
        unseal_from_peers: facts.settings.unseal_from_peers,
    }
}
