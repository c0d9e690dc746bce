//! A storage whose plugin can be replaced while the server runs. All calls are measured.

use std::sync::Arc;

use async_trait::async_trait;
use parking_lot::Mutex;
use plugin_api::{
    Capabilities, Check, ClusteredStorage, Entry, Op, Page, Result, Storage, Version, Write,
};

use crate::runtime::{
    failures::Access,
    ha_lock::ReloadableHaLock,
    metrics::{OperationMetrics, ProviderMetrics},
    seen::SeenEntries,
    slot::Slot,
};

/// Forwards the calls of a storage to the instance that is currently in its slot.
pub(super) struct ReloadableStorage {
    pub(super) slot: Slot,
    /// The HA lock of the storage's plugin, if the stanza enabled the lock when the server started.
    pub(super) ha_lock: Option<Arc<ReloadableHaLock>>,
    /// Capabilities of the storage. A reloaded plugin must have the same ones.
    capabilities: Capabilities,
    /// The storage, if no reload can replace it. Only then can `clustered` return a reference to it.
    permanent: Option<Arc<dyn Storage>>,
    /// Test entry from a failed reload that left no version of the plugin open. The old version
    /// wrote it, and the next version must find it.
    pub(super) probe: Mutex<Option<Entry>>,
    /// Entries that identify the data for a reload. Empty for a permanent storage.
    pub(super) seen: Mutex<SeenEntries>,
    /// Statistics of `get`. Each of the following fields has those of another operation.
    get: Arc<OperationMetrics>,
    list: Arc<OperationMetrics>,
    list_page: Arc<OperationMetrics>,
    /// Metrics of storage `apply` calls whose only write is a put. As in Vault, a single write
    /// counts as `put` or `delete`.
    put: Arc<OperationMetrics>,
    delete: Arc<OperationMetrics>,
    apply: Arc<OperationMetrics>,
    health: Arc<OperationMetrics>,
}

impl ReloadableStorage {
    pub(super) fn new(
        storage: Arc<dyn Storage>,
        ha_lock: Option<Arc<ReloadableHaLock>>,
        is_permanent: bool,
        metrics: &Arc<ProviderMetrics>,
    ) -> Self {
        Self {
            capabilities: storage.capabilities(),
            ha_lock,
            permanent: is_permanent.then(|| Arc::clone(&storage)),
            probe: Mutex::default(),
            seen: Mutex::default(),
            slot: Slot::new(storage),
            get: metrics.operation("get", Access::Reads),
            list: metrics.operation("list", Access::Reads),
            list_page: metrics.operation("list-page", Access::Reads),
            put: metrics.operation("put", Access::Writes),
            delete: metrics.operation("delete", Access::Writes),
            apply: metrics.operation("apply", Access::Writes),
            health: metrics.operation("health", Access::Reads),
        }
    }
}

#[async_trait]
impl Storage for ReloadableStorage {
    fn capabilities(&self) -> Capabilities {
        self.capabilities
    }

    async fn get(&self, op: Op, key: &str) -> Result<Option<Entry>> {
        let current = self.slot.current(op).await?;
        let timer = self.get.start(op);
        let found = timer.end(current.plugin.get(op, key).await)?;

        if self.permanent.is_none()
            && let Some(entry) = &found
        {
            self.seen.lock().record_entry(key, entry);
        }
        Ok(found)
    }

    async fn list(&self, op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        let current = self.slot.current(op).await?;
        let is_whole = after.is_empty() && limit == 0;
        let timer = if is_whole { self.list.start(op) } else { self.list_page.start(op) };
        timer.end(current.plugin.list(op, prefix, after, limit).await)
    }

    async fn apply(&self, op: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        let current = self.slot.current(op).await?;
        let timer = match writes {
            [Write::Put(..)] => self.put.start(op),
            [Write::Delete(_)] => self.delete.start(op),
            _ => self.apply.start(op),
        };
        let applied = timer.end(current.plugin.apply(op, checks, writes).await);

        if self.permanent.is_none() {
            self.seen.lock().record_writes(writes, &applied);
        }
        applied
    }

    async fn health(&self, op: Op) -> Result<()> {
        let current = self.slot.current(op).await?;
        let timer = self.health.start(op);
        timer.end(current.plugin.health(op).await)
    }

    async fn close(&self) -> Result<()> {
        match self.slot.plugin() {
            Some(plugin) => plugin.close().await,
            None => Ok(()),
        }
    }

    fn clustered(&self) -> Option<&dyn ClusteredStorage> {
        self.permanent.as_deref().and_then(Storage::clustered)
    }
}
