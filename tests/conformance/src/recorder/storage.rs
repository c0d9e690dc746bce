//! A storage wrapper that records all calls for the conformance suite.

use async_trait::async_trait;
use plugin_api::{
    Capabilities, Check, ClusteredStorage, Entry, Op, Page, Result, Storage, Version, Write,
};

use super::RecordedProvider;

#[async_trait]
impl Storage for RecordedProvider<dyn Storage> {
    fn capabilities(&self) -> Capabilities {
        self.inner.capabilities()
    }

    async fn get(&self, op: Op, key: &str) -> Result<Option<Entry>> {
        self.recorder.record("get", || self.inner.get(op, key)).await
    }

    async fn list(&self, op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        self.recorder.record("list", || self.inner.list(op, prefix, after, limit)).await
    }

    async fn apply(&self, op: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        self.recorder.record("apply", || self.inner.apply(op, checks, writes)).await
    }

    async fn health(&self, op: Op) -> Result<()> {
        self.recorder.record("health", || self.inner.health(op)).await
    }

    async fn close(&self) -> Result<()> {
        self.recorder.record("close", || self.inner.close()).await
    }

    fn clustered(&self) -> Option<&dyn ClusteredStorage> {
        self.inner.clustered()
    }
}
