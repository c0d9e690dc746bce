//! `sys/peers`: peer credentials, the enrollment of new nodes, and their certificates.
//!
//! Operators use `config`, `credentials` and `nodes` with a token. New nodes have no token. They use
//! `enroll` and `check_in`, and prove in each request that they know a secret (see the crate
//! `peering`). A request without this proof stores nothing.

mod check_in;
mod config;
mod credentials;
mod enroll;
mod nodes;

use std::collections::BTreeSet;

use async_trait::async_trait;
use logical::Reason;
use peering::{ADDRESSES_MAX, Envelope, SharedKey, StorageMember};
use sdk::{Error, JsonSchema, Reply, Result, Routes, View};
use serde::Serialize;

use crate::{HaNode, Services};

/// Operations of the active node that the enrollment of new nodes needs.
#[async_trait]
pub trait PeerAccess: Send + Sync {
    /// Describes the cluster as it is now.
    async fn cluster(&self) -> Result<ClusterState>;

    /// Adds a node to the cluster of a clustered storage, as a future voter.
    async fn add_member(&self, member: StorageMember) -> Result<()>;

    /// Returns a secret that the seals have wrapped, in base64.
    async fn seal_challenge(&self) -> Result<String>;

    /// Returns the key that follows from the present challenge, or `None` if no challenge is valid.
    async fn challenge_key(&self) -> Result<Option<SharedKey>>;
}

/// The facts about a cluster that decide whether a node can join it.
pub struct ClusterState {
    /// ID of the cluster.
    pub id: String,
    /// Whether the cluster has an HA lock, so that it can have several nodes.
    pub has_ha: bool,
    /// Type of the storage.
    pub storage_kind: String,
    /// Type of the HA lock, if the storage does not provide it.
    pub ha_storage_kind: Option<String>,
    /// Type of the main seal.
    pub seal_kind: String,
    /// Members of a clustered storage or HA lock. `None` if the cluster has neither.
    pub members: Option<Vec<StorageMember>>,
    /// The active node, and the standbys with a recent heartbeat.
    pub nodes: Vec<HaNode>,
}

impl ClusterState {
    /// Reports whether each member has its own copy of the data.
    const fn has_clustered_storage(&self) -> bool {
        self.members.is_some() && self.ha_storage_kind.is_none()
    }

    fn member(&self, id: &str) -> Option<&StorageMember> {
        self.members.iter().flatten().find(|member| member.id == id)
    }

    /// Returns the URLs at which nodes reach the cluster: first those of running nodes, then those of
    /// the other enrolled data nodes.
    async fn addresses(&self, view: &dyn View) -> Result<Vec<String>> {
        let mut enrolled = nodes::read_all(view).await?;
        enrolled.retain(|it| !it.node.witness && (self.members.is_none() || it.is_member(self)));
        let running = self.nodes.iter().map(|node| node.api_address.clone());
        let all = running.chain(enrolled.into_iter().map(|record| record.node.api_addr));
        let mut seen = BTreeSet::new();
        let valid = all.filter(|url| peering::check_url(url).is_ok() && seen.insert(url.clone()));
        Ok(valid.take(ADDRESSES_MAX).collect())
    }
}

/// Response to a request of a node.
#[derive(JsonSchema, Serialize)]
struct Encrypted {
    /// ID of the node, for the audit log. Empty in a preview.
    node_id: String,
    /// The encrypted response, in base64.
    message: String,
}

pub(crate) fn routes(routes: &mut Routes<Services>) {
    config::routes(routes);
    credentials::routes(routes);
    nodes::routes(routes);
    enroll::routes(routes);
    check_in::routes(routes);
}

/// Describes the cluster, and checks that a node's request is meant for it.
async fn addressed_cluster(sys: &Services, request: &Envelope) -> Result<ClusterState> {
    let cluster = sys.control.peers()?.cluster().await?;
    if request.cluster_id != cluster.id {
        let text = "this address belongs to another cluster";
        return Err(Error::invalid(text).with_reason(Reason::OtherCluster));
    }
    Ok(cluster)
}

fn respond(
    request: &Envelope,
    key: &SharedKey,
    node_id: &str,
    content: &impl Serialize,
) -> Result<Reply<Encrypted>> {
    let message = request.respond(key, content).map_err(Error::internal)?;
    Ok(Reply::new(&Encrypted { node_id: node_id.to_owned(), message })?.audited(&["node_id"], &[]))
}

fn invalid(error: peering::Error) -> Error {
    Error::invalid(error.to_string())
}
