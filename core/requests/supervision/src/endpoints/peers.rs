//! `sys/peers`: join tokens, the enrollment of new nodes, and their certificates.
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

use activation::errors::no_longer_active;
use logical::Reason;
use peering::{ADDRESSES_MAX, Envelope, SharedKey, StorageMember};
use sdk::{Error, JsonSchema, Reply, Result, Routes, View};
use serde::Serialize;
use sys::{HaNode, Services};

pub(crate) use self::nodes::{forbid_rejoin, forbid_rejoin_except};
use crate::{
    cluster::{admission, enrolled::member, leader},
    facts::Facts,
};

const CERTIFICATE_SURVIVES: &str =
    "A certificate that the node has received stays valid until it expires.";

/// The facts about a cluster that decide whether a node can join it.
struct ClusterState {
    /// ID of the cluster.
    id: String,
    /// Whether the cluster has an HA lock, so that it can have several nodes.
    has_ha: bool,
    /// Type of the storage.
    storage_kind: String,
    /// Type of the HA lock, if the storage does not provide it.
    ha_storage_kind: Option<String>,
    /// Type of the main seal.
    seal_kind: String,
    /// Members of a clustered storage or HA lock. `None` if the cluster has neither.
    members: Option<Vec<StorageMember>>,
    /// The active node, and the standbys with a recent heartbeat.
    nodes: Vec<HaNode>,
}

impl ClusterState {
    /// Describes the cluster as it is now.
    async fn read(sys: &Services) -> Result<Self> {
        let facts = sys.part::<Facts>()?;
        let id = facts.state.load().cluster().ok_or_else(no_longer_active)?.id;
        let members = admission::storage_members(&facts).await?;
        Ok(Self {
            id,
            has_ha: facts.has_ha(),
            storage_kind: facts.settings.storage_kind.clone(),
            ha_storage_kind: facts.settings.join.ha_storage_kind.clone(),
            seal_kind: facts.protection.config().map(|config| config.kind).unwrap_or_default(),
            members: members.map(|all| all.into_iter().map(|it| member(it.node)).collect()),
            nodes: leader::cluster_nodes(&facts),
        })
    }

    /// Reports whether each member has its own copy of the data.
    const fn has_clustered_storage(&self) -> bool {
        self.members.is_some() && self.ha_storage_kind.is_none()
    }

    /// Reports whether the members are those of an HA lock.
    const fn has_lock_cluster(&self) -> bool {
        self.members.is_some() && self.ha_storage_kind.is_some()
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

pub(super) fn routes(routes: &mut Routes<Services>) {
    config::routes(routes);
    credentials::routes(routes);
    nodes::routes(routes);
    enroll::routes(routes);
    check_in::routes(routes);
}

/// Describes the cluster, and checks that a node's request is meant for it.
async fn addressed_cluster(sys: &Services, request: &Envelope) -> Result<ClusterState> {
    let cluster = ClusterState::read(sys).await?;
    if request.cluster_id != cluster.id {
        let text = "this address belongs to another cluster";
        return Err(Error::invalid(text).with_reason(Reason::OtherCluster));
    }
    Ok(cluster)
}

/// Returns the response to a node's request, with the content encrypted under `key`.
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
