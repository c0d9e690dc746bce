//! Entries that the active node stores for the standbys: its addresses, and the secret with which
//! the nodes recognize each other. Also keeps the list of standbys.

use std::time::Duration;

use futures_util::future::BoxFuture;
use jiff::{SignedDuration, Timestamp};
use logical::{Error, Result};
use mount::view::translate;
use plugin_api::Secret;
use replication::Roles;
use serde::{Deserialize, Serialize};
use sys::HaNode;
use tokio::time::timeout;

use crate::{
    Node,
    active::Active,
    errors::{removed, sealed},
    node::state::{State, Unsealed},
    settings::{NodeAddresses, NodeSettings},
    status::{ActiveNode, Leader},
};

/// Storage key of the active node's addresses.
pub(crate) const LEADER: &str = "core/leader";
/// Storage key of the secret with which nodes recognize each other.
const CLUSTER_SECRET: &str = "core/cluster/local/secret";
/// Length of the secret with which nodes recognize each other, in bytes.
const SECRET_BYTES: usize = 32;
/// Time after the last heartbeat of a standby for which it stays in the list of nodes.
const HEARTBEAT_TIMEOUT: SignedDuration = SignedDuration::from_secs(30);
/// Age up to which a heartbeat shows that a standby is unsealed and reaches the active node.
const HEARTBEAT_AGE_MAX: SignedDuration = SignedDuration::from_secs(10);
/// Time after which a standby whose storage does not respond reports that it knows no active node.
/// A Raft leader that has lost its majority answers no reads.
const LOOKUP_MAX: Duration = Duration::from_secs(2);

#[derive(Deserialize, Serialize)]
struct Record {
    /// Random ID of the node's process. The addresses do not identify a node, because several nodes
    /// may have the same ones by mistake.
    node: String,
    api_addr: String,
    cluster_addr: String,
    since: Timestamp,
    /// The roles in replication, which standbys report in `sys/health`.
    #[serde(default, skip_serializing_if = "is_disabled")]
    roles: Roles,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn is_disabled(roles: &Roles) -> bool {
    !roles.is_enabled()
}

/// Stores the addresses of a node that is about to be active, and creates the cluster's secret.
pub(crate) async fn announce(active: &Active, node: &str, settings: &NodeSettings) -> Result<()> {
    let transaction = active.begin();
    let record = Record {
        node: node.to_owned(),
        api_addr: settings.identity.api_addr.clone(),
        cluster_addr: settings.identity.cluster_addr.clone(),
        since: active.clock.now(),
        roles: active.roles,
    };
    transaction.put(LEADER, serde_json::to_vec(&record).map_err(Error::internal)?);
    let secret = transaction.get(CLUSTER_SECRET).await.map_err(translate);
    if Error::unless_damaged(secret)?.flatten().is_none() {
        transaction.put(CLUSTER_SECRET, crypto::random::bytes::<SECRET_BYTES>().to_vec());
    }
    active.commit(transaction).await
}

impl Node {
    /// Returns the active node of the cluster, as reported by `sys/leader`. Fails if this node is
    /// sealed.
    pub fn leader(&self) -> BoxFuture<'_, Result<Leader>> {
        Box::pin(async move {
            if !self.has_ha() {
                return Ok(Leader::NoHa);
            }
            let state = self.state.load_full();
            let unsealed = state.unsealed().ok_or_else(sealed)?;
            let is_active = state.active().is_some();
            if !is_active && self.is_removed() {
                return Err(removed());
            }
            let lookup = self.leader_record(unsealed);
            let record = match is_active {
                true => lookup.await?,
                false if self.checks.lock().cannot_activate() => None,
                false => timeout(LOOKUP_MAX, lookup).await.unwrap_or(Ok(None))?,
            };
            // After a node has stepped down, the record is still its own until another node is active.
            Ok(match record.filter(|record| is_active == (record.node == self.id)) {
                Some(Record { api_addr, cluster_addr, since, .. }) if is_active => {
                    Leader::ThisNode { since, api_addr, cluster_addr }
                }
                Some(Record { api_addr, cluster_addr, .. }) => {
                    Leader::Other { api_addr, cluster_addr }
                }
                None => Leader::Other { api_addr: String::new(), cluster_addr: String::new() },
            })
        })
    }

    /// Returns the active node, if this node is a standby and knows another one that is active.
    /// Each call reads the storage.
    pub fn active_node(&self) -> BoxFuture<'_, Result<Option<ActiveNode>>> {
        Box::pin(async move {
            let state = self.state.load_full();
            let State::Standby(unsealed) = &*state else { return Ok(None) };
            if self.is_removed() || self.checks.lock().cannot_activate() {
                return Ok(None);
            }
            let record =
                self.leader_record(unsealed).await?.filter(|record| record.node != self.id);
            if let Some(record) = &record {
                *unsealed.roles.lock() = record.roles;
                self.follow_release(&unsealed.barrier).await;
            }
            Ok(record.map(|Record { api_addr, cluster_addr, since, .. }| ActiveNode {
                api_addr,
                cluster_addr,
                since,
            }))
        })
    }

    /// Reads the addresses of the active node. If the active node has rotated the encryption key or
    /// restored a snapshot, this reads the new keyring first.
    async fn leader_record(&self, unsealed: &Unsealed) -> Result<Option<Record>> {
        let stored = match unsealed.barrier.get(LEADER).await {
            Err(barrier::Error::UnknownTerm { .. } | barrier::Error::Corrupt { .. }) => {
                self.refresh_keys(unsealed).await?;
                unsealed.barrier.get(LEADER).await
            }
            other => other,
        };
        match stored.map_err(translate)? {
            None => Ok(None),
            Some(value) => serde_json::from_slice(&value).map(Some).map_err(|cause| {
                Error::internal(format!("the active node record {LEADER} is corrupt: {cause}"))
            }),
        }
    }

    /// Adds a standby to the list of nodes after its heartbeat, or updates its entry.
    pub fn record_heartbeat(&self, peer: HaNode) {
        // After a restart, the stored leader record leads a node to its own address. Its last
        // heartbeat as a standby can arrive when it is active already.
        let own = &self.settings.identity;
        if (&peer.hostname, &peer.api_address, &peer.cluster_address)
            == (&own.hostname, &own.api_addr, &own.cluster_addr)
        {
            return;
        }
        let key = format!("{} {}", peer.hostname, peer.cluster_address);
        let peer = HaNode { last_echo: Some(self.clock.now()), ..peer };
        let before = self.peers.lock().insert(key, peer.clone());
        self.warn_of_differences(&peer, before.as_ref());
    }

    /// Returns this node, and the standbys whose last heartbeat is recent.
    pub(crate) fn cluster_nodes(&self) -> Vec<HaNode> {
        let oldest = self.clock.now().saturating_sub(HEARTBEAT_TIMEOUT).unwrap_or(Timestamp::MIN);
        let mut peers = self.peers.lock();
        peers.retain(|_, peer| peer.last_echo.is_some_and(|at| at >= oldest));
        std::iter::once(self.as_ha_node(true)).chain(peers.values().cloned()).collect()
    }

    /// Reports whether a standby has sent a heartbeat in the last seconds.
    pub(crate) fn has_fresh_heartbeat(&self, standby: &HaNode) -> bool {
        standby.last_echo.is_some_and(|at| self.clock.now().duration_since(at) < HEARTBEAT_AGE_MAX)
    }

    /// Returns the entry of this node for the list of nodes.
    pub fn as_ha_node(&self, active: bool) -> HaNode {
        let NodeAddresses { hostname, version, api_addr, cluster_addr } =
            self.settings.identity.clone();
        let profile = (!active).then(|| Box::new(self.profile()));
        HaNode {
            hostname,
            api_address: api_addr,
            cluster_address: cluster_addr,
            active,
            last_echo: None,
            sent_at: Some(self.clock.now()),
            data_format: replication::link::DATA_FORMAT,
            version,
            settings: profile.as_deref().map(|it| self.settings_for_older_releases(it)),
            profile,
            conditions: self.own_conditions(),
        }
    }

    /// Returns the secret with which the nodes of the cluster recognize each other. Returns `None`
    /// if this node is sealed or no node was active yet.
    pub(crate) async fn stored_cluster_secret(&self) -> Result<Option<Secret<Vec<u8>>>> {
        let state = self.state.load_full();
        let Some(unsealed) = state.unsealed() else { return Ok(None) };
        let stored = unsealed.barrier.get(CLUSTER_SECRET).await.map_err(translate)?;
        Ok(stored.map(|secret| Secret::new(secret.to_vec())))
    }
}
