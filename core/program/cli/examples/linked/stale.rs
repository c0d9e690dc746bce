//! A faulty clustered storage backend. Each node caches secrets, and notices only its own writes.

use std::{collections::HashMap, sync::Arc};

use strongroom::plugin_api::{
    Capabilities, Check, ClusteredStorage, Declaration, Entry, Op, Opened, Page, Provider, Result,
    Settings, Storage, Transport, Version, Write, async_trait,
};
use tokio::sync::Mutex;

/// Adds the cache to a clustered storage backend.
pub(crate) struct Stale(pub(crate) Arc<dyn Provider>);

struct Store {
    replicated: Arc<dyn Storage>,
    cache: Mutex<HashMap<String, Entry>>,
}

#[async_trait]
impl Provider for Stale {
    fn name(&self) -> &'static str {
        "stale"
    }

    fn declaration(&self) -> Declaration {
        self.0.declaration()
    }

    async fn open(&self, settings: Settings) -> Result<Opened> {
        self.0.open(settings).await
    }

    async fn open_clustered(
        &self,
        settings: Settings,
        peers: Arc<dyn Transport>,
    ) -> Result<Opened> {
        let mut opened = self.0.open_clustered(settings, peers).await?;
        let cached = |replicated| Arc::new(Store { replicated, cache: Mutex::default() }) as _;

        opened.storage = opened.storage.map(cached);
        Ok(opened)
    }
}

#[async_trait]
impl Storage for Store {
    fn capabilities(&self) -> Capabilities {
        self.replicated.capabilities()
    }

    async fn get(&self, op: Op, key: &str) -> Result<Option<Entry>> {
        if let Some(entry) = self.cache.lock().await.get(key) {
            return Ok(Some(entry.clone()));
        }

        let found = self.replicated.get(op, key).await?;
        if let Some(entry) = found.as_ref().filter(|_| key.starts_with("logical/")) {
            self.cache.lock().await.insert(key.to_owned(), entry.clone());
        }
        Ok(found)
    }

    async fn list(&self, op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        self.replicated.list(op, prefix, after, limit).await
    }

    async fn apply(&self, op: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        let result = self.replicated.apply(op, checks, writes).await;

        self.cache.lock().await.retain(|key, _| writes.iter().all(|write| write.key() != key));
        result
    }

    async fn close(&self) -> Result<()> {
        self.replicated.close().await
    }

    fn clustered(&self) -> Option<&dyn ClusteredStorage> {
        self.replicated.clustered()
    }
}
