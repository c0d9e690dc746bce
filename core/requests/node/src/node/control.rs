//! Access of the `sys/` endpoints to the node.

mod peers;
mod snapshots;
mod storage_cluster;

use std::{
    any::TypeId,
    sync::{Arc, Weak},
};

use activation::active::{Active, namespaces::NamespaceState};
use async_trait::async_trait;
use logical::{Code, Data, Error, Namespace, Raw, Result, View};
use mount::MountTable;
use outlined::outlined;
use plugin_api::{Candidate, NodeIdentity, Storage};
use replication::Mode;
use serde_json::Value;
use supervision::{
    cluster::{admission, connectivity, known_nodes, leader},
    readiness::standbys,
    verify,
};
use sys::{
    Connectivity, Control, Endpoints, Fault, HaNode, InstalledVersion, LogControl, MetricsFormat,
    Part, PeerAccess, SealAccess, Snapshots, StorageCluster,
};

use crate::{Node, endpoints::ENDPOINTS, lifecycle::hold};

/// Implements [`Control`] with a weak reference, because the node owns the `sys/` backend.
pub(crate) struct NodeControl {
    node: Weak<Node>,
    /// The data on which the endpoints run during a take-over, instead of the node's storage.
    pub(crate) preview: Option<Arc<dyn Storage>>,
}

impl NodeControl {
    pub(crate) const fn new(node: Weak<Node>) -> Self {
        Self { node, preview: None }
    }

    pub(crate) const fn on_preview(node: Weak<Node>, preview: Arc<dyn Storage>) -> Self {
        Self { node, preview: Some(preview) }
    }

    pub(crate) fn node(&self) -> Result<Arc<Node>> {
        self.node.upgrade().ok_or_else(|| Error::new(Code::Unavailable, "the node is stopping"))
    }

    pub(crate) fn active(&self) -> Result<(Arc<Node>, Arc<Active>)> {
        let node = self.node()?;
        let active = node
            .facts
            .active()
            .or_else(|error| node.initialization.configuring.lock().upgrade().ok_or(error))?;
        Ok((node, active))
    }
}

#[async_trait]
#[outlined]
impl Control for NodeControl {
    fn endpoints(&self) -> &'static Endpoints {
        &ENDPOINTS
    }

    fn part(&self, kind: TypeId) -> Result<Option<Part>> {
        if kind == TypeId::of::<Active>() {
            return Ok(Some(self.active()?.1));
        }

        let node = self.node()?;
        let parts: [Part; 5] = [
            node.facts.clone(),
            node.archives.clone(),
            node.seal_proofs.clone(),
            node.rollback.clone(),
            node.rounds.clone(),
        ];
        Ok(parts.into_iter().find(|part| (**part).type_id() == kind))
    }

    fn nodes(&self) -> Vec<HaNode> {
        self.node.upgrade().map(|node| leader::cluster_nodes(&node.facts)).unwrap_or_default()
    }

    fn has_unready_standby(&self) -> bool {
        let conditions = self.node.upgrade().map(|node| standbys::conditions(&node.facts));
        conditions.iter().flatten().any(|it| it.is(Fault::STANDBY_NOT_READY))
    }

    fn has_performance_replication(&self) -> bool {
        self.active().is_ok_and(|(_, active)| active.roles.performance != Mode::Disabled)
    }

    async fn test_connections(&self, is_fresh: bool) -> Result<Connectivity> {
        let node = self.node()?;
        connectivity::test_connections(&node.facts, &node.rounds, is_fresh).await
    }

    async fn forget_node(&self, address: &str) -> Result<()> {
        known_nodes::forget_node(&self.node()?.facts, address).await
    }

    async fn challenge(&self, server_id: &str, nonce: &str) -> Result<Data> {
        let challenge = admission::challenge(&self.node()?.facts, server_id, nonce).await?;
        match serde_json::to_value(challenge).map_err(Error::internal)? {
            Value::Object(data) => Ok(data),
            _ => Ok(Data::new()),
        }
    }

    async fn admit(&self, node: NodeIdentity, candidate: Candidate, answer: &str) -> Result<()> {
        admission::admit(&self.node()?.facts, node, candidate, answer).await
    }

    fn hold_reasons(&self) -> Result<Vec<String>> {
        let (_node, active) = self.active()?;
        Ok(active.hold_reasons())
    }

    async fn release_hold(&self) -> Result<()> {
        let (node, active) = self.active()?;
        hold::release(&node.facts, &active).await
    }

    async fn rewrap_seals(&self) -> Result<(Vec<String>, Vec<String>)> {
        let (node, active) = self.active()?;
        node.seal_proofs.rewrap_seals(&active).await
    }

    async fn acknowledge_rollback(&self) -> Result<bool> {
        self.active()?.0.rollback.acknowledge_rollback().await
    }

    async fn verify(
        &self,
        after: &str,
        limits: Option<barrier::EntryLimits>,
    ) -> Result<sys::VerifyReport> {
        let (node, active) = self.active()?;
        verify::verify_batch(&node.facts, &node.seal_proofs, &active.barrier, after, limits).await
    }

    fn peers(&self) -> Result<&dyn PeerAccess> {
        Ok(self)
    }

    fn replication(&self) -> Option<&dyn sys::Replication> {
        Some(self)
    }

    async fn initialize_namespace(&self, namespace: Namespace, view: &dyn View) -> Result<()> {
        let (_, active) = self.active()?;
        // The request may still fail. So this state is dropped, and the first use loads it again.
        let (shared, now) = (&active.namespaces.shared, active.clock.now());
        NamespaceState::open(namespace, None, view, shared, now).await.map(drop)
    }

    async fn mounts_of(&self, namespace: &Namespace) -> Result<Arc<MountTable>> {
        let state = self.active()?.1.namespace(&namespace.uuid).await?;
        state.map(|state| Arc::clone(&state.mounts)).ok_or_else(sys::namespace_not_found)
    }

    async fn count_leases(&self, quota: &Arc<quota::Quota>) -> Result<usize> {
        self.active()?.1.count_leases(quota).await
    }

    fn seal(&self) -> Result<SealAccess> {
        let node = self.node()?;
        let storage = Arc::clone(self.preview.as_ref().unwrap_or(&node.facts.storage));
        Ok(SealAccess { protection: Arc::clone(&node.facts.protection), storage })
    }

    fn config_state(&self) -> Data {
        self.node().map(|node| node.facts.settings.sanitized_config.clone()).unwrap_or_default()
    }

    fn programs(&self) -> Option<Arc<dyn logical::Programs>> {
        self.node.upgrade()?.facts.settings.programs.clone()
    }

    fn plugins(&self) -> Vec<Data> {
        let Some(node) = self.node.upgrade() else { return Vec::new() };
        let mut all = (node.facts.settings.plugins)();
        if let Some(active) = node.facts.state.load().active() {
            all.extend(supervision::health::plugins::status(active));
        }
        all
    }

    fn metrics(&self, format: MetricsFormat) -> Result<Raw> {
        Ok(self.node()?.metrics(format))
    }

    fn log(&self) -> Result<Arc<dyn LogControl>> {
        self.node()?.log()
    }

    fn requests_in_flight(&self) -> Data {
        self.node.upgrade().map(|node| node.in_flight().describe()).unwrap_or_default()
    }

    fn versions(&self) -> Vec<InstalledVersion> {
        self.node().and_then(|it| Ok(it.facts.active()?.versions.clone())).unwrap_or_default()
    }

    fn snapshots(&self) -> &dyn Snapshots {
        self
    }

    fn storage_cluster(&self) -> Result<&dyn StorageCluster> {
        self.node()?.facts.clustered()?;
        Ok(self)
    }
}
