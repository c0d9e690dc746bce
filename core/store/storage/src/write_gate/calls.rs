//! The calls of the storage that pass through the write gate.

use async_trait::async_trait;
use plugin_api::{Capabilities, Check, Entry, Op, Page, Result, Storage, Version, Write};

use super::{Phase, WriteGate, activity::RunningWrites};
use crate::HEARTBEAT_KEY;

#[async_trait]
impl Storage for WriteGate {
    /// Returns the capabilities of the storage without `checks`, which only the gate may use. The
    /// barrier then makes all writes take turns, as on any storage without checks.
    fn capabilities(&self) -> Capabilities {
        let mut capabilities = self.inner.capabilities();
        capabilities.checks = false;
        capabilities
    }

    async fn get(&self, op: Op, key: &str) -> Result<Option<Entry>> {
        let found = self.inner.get(op, key).await?;
        if self.can_swap {
            self.versions.note(key, found.as_ref().map(|entry| entry.version));
        }
        Ok(found)
    }

    async fn list(&self, op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        // A revision exists only while this node is the only writer and no write is running. Only
        // then is a folder that was empty known to be still empty.
        let before = self.revision();
        if before.is_some() && self.activity.lock().is_empty_folder(prefix) {
            return Ok(Page::default());
        }

        let page = self.inner.list(op, prefix, after, limit).await?;
        let is_empty = after.is_empty() && page.keys.is_empty() && !page.more;

        let mut activity = self.activity.lock();
        match before {
            Some(revision) if is_empty => activity.note_empty_folder(prefix, revision),
            _ => activity.note_names(prefix, &page.keys),
        }
        Ok(page)
    }

    async fn apply(&self, op: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        self.capabilities().check_batch(checks, writes)?;

        // Any node may write the heartbeat.
        if writes.iter().all(|write| write.key() == HEARTBEAT_KEY) {
            return self.inner.apply(op, checks, writes).await;
        }

        let _writing = self.writing.read().await;
        let _running = RunningWrites::begin(&self.activity, writes);
        if !self.can_swap {
            return self.send_in_window(op, &[], writes).await;
        }

        // Rule 5 of the gate. A storage that declares only `own_key_checks` cannot check a
        // deletion.
        let takes_check =
            |write| matches!(write, &Write::Put(..)) || self.inner.capabilities().checks;
        let versions = match writes {
            [write] if takes_check(write) => self.send_if_unchanged(op, write).await?,
            _ => self.send_in_window(op, &[], writes).await?,
        };
        for (write, version) in writes.iter().zip(&versions) {
            self.versions.note(write.key(), matches!(write, Write::Put(..)).then_some(*version));
        }
        Ok(versions)
    }

    async fn health(&self, op: Op) -> Result<()> {
        self.inner.health(op).await
    }

    async fn close(&self) -> Result<()> {
        self.enter(Phase::Closed, None);
        self.inner.close().await
    }
}
