//! Access of the `sys/` endpoints to the node.

use std::{
    any::{Any, TypeId},
    sync::{Arc, Weak},
};

use activation::{Active, NamespaceState};
use async_trait::async_trait;
use logical::{Code, Data, Error, Namespace, Raw, Result, View};
use mount::MountTable;
use outlined::outlined;
use plugin_api::Storage;
use replication::Mode;
use supervision::cluster::leader;
use sys::{
    Control, Endpoints, HaNode, InstalledVersion, LogControl, MetricsFormat, Part, SealAccess,
    Services,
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

    /// Returns the control of the node on which a handler runs.
    pub(crate) fn of(sys: &Services) -> Result<&Self> {
        let control: &dyn Any = &*sys.control;
        control.downcast_ref().ok_or_else(|| Error::internal("the endpoint needs a node"))
    }

    pub(crate) fn node(&self) -> Result<Arc<Node>> {
        self.node.upgrade().ok_or_else(|| Error::new(Code::Unavailable, "the node is stopping"))
    }

    /// Returns the present activation. During a self-initialization, the node is not active yet, and
    /// this is the activation that runs the script.
    pub(crate) fn active(&self) -> Result<Arc<Active>> {
        let node = self.node()?;
        match node.facts.active() {
            Ok(active) => Ok(active),
            Err(error) => node.initialization.configuring.lock().upgrade().ok_or(error),
        }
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
            return Ok(Some(self.active()?));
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

    fn has_performance_replication(&self) -> bool {
        self.active().is_ok_and(|active| active.roles.performance != Mode::Disabled)
    }

    fn hold_reasons(&self) -> Result<Vec<String>> {
        Ok(self.active()?.hold_reasons())
    }

    fn undo_window_end(&self) -> Result<Option<jiff::Timestamp>> {
        Ok(self.active()?.hold().undo_window().map(|window| window.end))
    }

    async fn end_undo_window(&self) -> Result<()> {
        let active = self.active()?;
        hold::end_undo_window(&active).await
    }

    async fn release_hold(&self) -> Result<()> {
        let node = self.node()?;
        let active = self.active()?;
        hold::release(&node.facts, &active, &node.replication.links(&active)).await
    }

    async fn rotate_batch_key(&self, root: &dyn View) -> Result<()> {
        let active = self.active()?;
        let keys = &active.namespaces.shared.batch_keys;
        if active.roles.owns_shared_data() && !keys.is_empty() {
            keys.rotate(root).await?;
        }
        Ok(())
    }

    fn is_dr_secondary(&self) -> Result<bool> {
        Ok(self.active()?.roles.is_dr_secondary())
    }

    async fn initialize_namespace(&self, namespace: Namespace, view: &dyn View) -> Result<()> {
        let active = self.active()?;
        // The request may still fail. So this state is dropped, and the first use loads it again.
        let shared = &active.namespaces.shared;
        NamespaceState::open(namespace, None, view, shared, active.clock.now()).await.map(drop)
    }

    async fn mounts_of(&self, namespace: &Namespace) -> Result<Arc<MountTable>> {
        let state = self.active()?.namespace(&namespace.uuid).await?;
        state.map(|state| Arc::clone(&state.mounts)).ok_or_else(sys::namespace_not_found)
    }

    async fn count_leases(&self, quota: &Arc<quota::Quota>) -> Result<usize> {
        self.active()?.count_leases(quota).await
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

    fn versions(&self) -> Vec<InstalledVersion> {
        let Some(node) = self.node.upgrade() else { return Vec::new() };
        node.facts.active().map(|active| active.versions.clone()).unwrap_or_default()
    }
}
