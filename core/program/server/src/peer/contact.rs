//! Client with which an enrolled server joins the cluster of its clustered storage.

use std::sync::Arc;

use config::Config;
use enrollment::{Enrollment, PeerFolder};
use logical::{Code, Error, Result};
use node::{ClusterContact, JoinTarget};
use outlined::outlined;
use peering::Ticket;
use plugin_api::{Candidate, async_trait};
use serde_json::Value;

/// Returns the cluster in which this node has enrolled, if the node still may have to join it.
pub(crate) fn target(config: &Config) -> Option<JoinTarget> {
    // Only a node with Raft has to join, and only one with a `peer_directory` can have enrolled.
    let folder = PeerFolder::new(config.raft.as_ref().and(config.peer_directory.as_ref())?);

    // A node that has its data must start, even if the folder is damaged.
    let contact = read(config, &folder)
        .inspect_err(|error| tracing::warn!("peer_directory: {error}"))
        .ok()??;
    Some(JoinTarget { contact: Arc::new(contact), candidate: Candidate::Voter })
}

/// Reads the enrollment in the peer directory. Returns `None` if there is none, or if this node has
/// founded the cluster of its clustered storage and so must not join it.
fn read(config: &Config, folder: &PeerFolder) -> enrollment::Result<Option<EnrolledCluster>> {
    // If Raft serves only as the HA lock, the data is elsewhere. A founder that has lost its Raft
    // files can then join like any other node.
    let may_join = |it: &Enrollment| !it.founder || !config.has_clustered_storage();
    let Some(found) = folder.enrollment()?.filter(may_join) else { return Ok(None) };

    Ok(Some(EnrolledCluster { ticket: folder.ticket(&found)?, addresses: found.addresses }))
}

/// A cluster in which this node has enrolled, and the ticket that lets the node join it.
struct EnrolledCluster {
    addresses: Vec<String>,
    ticket: Ticket,
}

#[async_trait]
#[outlined]
impl ClusterContact for EnrolledCluster {
    async fn nodes(&self) -> Result<Vec<String>> {
        Ok(self.addresses.clone())
    }

    async fn send(&self, node: &str, path: &str, body: Option<Value>) -> Result<Value> {
        let sent = enrollment::send(node, None, path, body.unwrap_or_default()).await;
        sent.map_err(|failure| Error::new(Code::Upstream, failure.to_string()))
    }

    fn ticket(&self) -> Option<&Ticket> {
        Some(&self.ticket)
    }
}
