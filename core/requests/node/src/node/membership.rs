//! The entry points of `cluster` for the server and the HTTP layer.

use std::{sync::Arc, time::Duration};

use ::cluster::ClusterSecret;
use activation::errors::removed;
use futures_util::future::BoxFuture;
use logical::{Error, Result};
use plugin_api::{Progress, Secret};
use supervision::cluster::{
    connections::{self, UnsealedPeriod},
    connectivity::{self, LocalConnectivity, join_targets},
    join::JoinLog,
    leader,
    lock_cluster::{
        self,
        bootstrap::{self, KeyProgress},
    },
    metrics, monitor,
};
use sys::HaNode;

use crate::{JoinRequest, JoinResult, Node};

/// Member of a join request with the address of a node of the cluster.
const LEADER_ADDRESS: &str = "leader_api_addr";

impl Node {
    /// Joins the cluster that a client describes. Does nothing if this node is a member of it already.
    /// Fails if this node belongs to another cluster, or was removed from one. The client needs no
    /// token, so a cluster of the configuration takes precedence.
    pub fn join<'a>(&'a self, request: &'a JoinRequest) -> BoxFuture<'a, Result<JoinResult>> {
        Box::pin(async move {
            self.facts.clustered()?;
            self.refuse_in_recovery_mode()?;
            match self.facts.lock_storage() {
                Some(_) => self.join_lock_cluster(request).await,
                None => self.joining.join(request, &self.local_connectivity).await,
            }
        })
    }

    /// Joins the cluster of the HA lock, at the address that the active node has stored.
    async fn join_lock_cluster(&self, request: &JoinRequest) -> Result<JoinResult> {
        let is_given = |key| request.cluster.get(key).is_some_and(|it| !it.is_null() && it != "");
        if is_given(LEADER_ADDRESS) || is_given("auto_join") {
            return Err(Error::invalid(
                "leader API address and auto-join metadata must be unset when raft is used \
                 exclusively for HA; repeat the request without an address",
            ));
        }
        if self.facts.is_removed() {
            return Err(Error::invalid(removed().public));
        }
        let Some(unsealed) = self.facts.state.load().unsealed().cloned() else {
            return Err(Error::invalid("node must be unsealed before joining"));
        };
        if !lock_cluster::is_outside(&self.facts) {
            let record = self.leader_record(&unsealed).await?;
            lock_cluster::membership::confirm(&self.facts, record.as_ref()).await?;
            return Ok(JoinResult::Joined);
        }

        let why = "no node is active yet; retry when one is, or write to sys/storage/raft/bootstrap \
                   if this is the first node";
        // The stored entry names this node if it was the last active one.
        let own = &self.facts.settings.identity.cluster_addr;
        let active = self.active_node().await?.filter(|it| it.cluster_addr != *own);
        let active = active.ok_or_else(|| Error::invalid(why))?;

        let mut cluster = request.cluster.clone();
        cluster.insert(LEADER_ADDRESS.to_owned(), active.api_addr.into());
        self.joining.join(&JoinRequest { cluster, ..*request }, &self.local_connectivity).await
    }

    /// Creates the cluster of the HA lock for existing data, with this node as its only member.
    ///
    /// To replace a lost cluster, the key holders each call this with their `key`. Returns the
    /// progress until enough keys are entered, and `None` once the cluster exists.
    pub fn bootstrap(
        &self,
        key: Option<Secret<Vec<u8>>>,
    ) -> BoxFuture<'_, Result<Option<KeyProgress>>> {
        Box::pin(async move {
            if let Some(progress) = bootstrap::authorize(&self.facts, key).await? {
                return Ok(Some(progress));
            }

            let transition = self.transition.lock().await;
            bootstrap::create(&self.facts, &transition).await.map(|()| None)
        })
    }

    /// Tries the known addresses of the HA lock's cluster until this unsealed node is a member.
    pub(crate) async fn keep_joining_lock_cluster(&self) {
        if lock_cluster::is_outside(&self.facts) && self.facts.settings.join.targets.is_empty() {
            tracing::warn!("{}", lock_cluster::NOT_JOINED);
        }

        let mut log = JoinLog::default();
        while lock_cluster::is_outside(&self.facts) {
            self.joining.pause_after(self.joining.try_to_join().await, &mut log).await;
        }
    }

    /// Returns the indexes of the last committed and the last applied write of a clustered storage.
    pub fn storage_progress(&self) -> Option<Progress> {
        self.facts.storage_progress()
    }

    /// Returns the time that a node waits for the writes of its predecessor before it becomes active.
    pub fn takeover_wait(&self) -> Duration {
        if self.facts.store.has_gate() { storage::TAKEOVER_WAIT } else { Duration::ZERO }
    }

    /// Reports whether the configuration makes this node a witness.
    pub fn is_witness(&self) -> bool {
        self.facts.is_witness()
    }

    /// Returns a value that identifies the period from this node's last unsealing to its next
    /// sealing. Returns `None` if this node is sealed, or was removed from its cluster.
    pub fn unsealed_period(&self) -> Option<UnsealedPeriod> {
        connections::unsealed_period(&self.facts)
    }

    /// Returns the secret with which this node proves to other nodes that it belongs to the
    /// cluster. Returns `None` if this node is sealed, or if no node was active yet.
    pub fn cluster_secret(&self) -> BoxFuture<'_, Result<Option<ClusterSecret>>> {
        Box::pin(connections::cluster_secret(&self.facts))
    }

    /// Tests the nodes that this node can reach without an active node, and without its keys.
    pub fn local_connectivity(&self) -> BoxFuture<'_, Result<Arc<LocalConnectivity>>> {
        Box::pin(connectivity::test_locally(&self.facts, &self.local_connectivity))
    }

    /// Reports a condition while this node is active, and `retry_join` leads to another cluster.
    /// Returns when this node is removed from its cluster.
    pub fn watch_for_second_cluster(&self) -> BoxFuture<'_, ()> {
        Box::pin(join_targets::watch_for_second_cluster(Arc::clone(&self.facts)))
    }

    /// Adds a standby to the list of nodes after its heartbeat, or updates its entry.
    pub fn record_heartbeat(&self, peer: HaNode) {
        leader::record_heartbeat(&self.facts, peer);
    }

    /// Returns the entry of this node for the list of nodes.
    pub fn as_ha_node(&self, active: bool) -> HaNode {
        leader::as_ha_node(&self.facts, active)
    }

    /// Sets the gauges that describe the cluster at present. Some of them exist only on the leader,
    /// or only for present members. A recorder never forgets a gauge, so each scrape needs a new one.
    pub fn set_cluster_gauges(&self) {
        metrics::set_gauges(&self.facts);
    }

    /// Watches the members of a clustered storage until this node is removed from its cluster.
    /// Returns at once with any other storage.
    pub fn monitor_cluster(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if self.facts.cluster().is_none() {
                return;
            }
            monitor::run(Arc::clone(&self.facts)).await;
            // A removed node has no use for the keys. The only error is that it is sealed already.
            let _ = self.seal().await;
        })
    }

    /// Explains that no node can be active because this node does not reach a majority of a
    /// clustered storage. Returns `None` in all other cases. The text names no node, because clients
    /// without a token get it.
    pub fn missing_majority(&self) -> Option<String> {
        monitor::majority_problem(&self.facts)
    }

    /// Returns all known reasons why no node is active, or `None` if there is none.
    pub fn outage_cause(&self) -> Option<String> {
        monitor::outage_cause(&self.facts)
    }

    /// Reports whether this node votes. Returns `None` if the storage is not clustered.
    pub fn is_voter(&self) -> Option<bool> {
        // A node that replays the log sees the vote of a former member with its ID.
        let this = self.facts.cluster()?.this_node().fingerprint;
        let members = self.facts.members.load();
        Some(members.iter().any(|member| member.voter && member.node.fingerprint == this))
    }
}
