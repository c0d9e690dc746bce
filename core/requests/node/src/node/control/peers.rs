//! Access of `sys/peers` to the cluster.

use activation::{
    errors::no_longer_active,
    storage_calls::{member_error, member_op},
};
use async_trait::async_trait;
use logical::Result;
use outlined::outlined;
use peering::{SharedKey, StorageMember};
use plugin_api::Candidate;
use supervision::cluster::{
    admission,
    enrolled::{identity, member},
    leader,
};
use sys::{ClusterState, PeerAccess};

use crate::node::control::NodeControl;

#[async_trait]
#[outlined]
impl PeerAccess for NodeControl {
    async fn cluster(&self) -> Result<ClusterState> {
        let node = self.node()?;
        let id = node.health().cluster.ok_or_else(no_longer_active)?.id;
        let members = admission::storage_members(&node.facts).await?;
        Ok(ClusterState {
            id,
            has_ha: node.has_ha(),
            storage_kind: node.facts.settings.storage_kind.clone(),
            ha_storage_kind: node.facts.settings.join.ha_storage_kind.clone(),
            seal_kind: node.facts.protection.config().map(|config| config.kind).unwrap_or_default(),
            members: members.map(|all| all.into_iter().map(|it| member(it.node)).collect()),
            nodes: leader::cluster_nodes(&node.facts),
        })
    }

    async fn add_member(&self, member: StorageMember) -> Result<()> {
        let node = self.node()?;
        node.facts
            .clustered()?
            .add(member_op(), identity(member), Candidate::Voter)
            .await
            .map_err(member_error)
    }

    async fn seal_challenge(&self) -> Result<String> {
        admission::enrollment_challenge(&self.node()?.facts).await
    }

    async fn challenge_key(&self) -> Result<Option<SharedKey>> {
        admission::enrollment_key(&self.node()?.facts).await
    }
}
