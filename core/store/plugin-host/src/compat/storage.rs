//! A storage of an earlier contract, which does not report which check of a batch has failed.

use std::sync::Arc;

use async_trait::async_trait;
use plugin_api::{
    Capabilities, Check, Entry, Error, ErrorKind, Op, Page, Result, Storage, Version, Write,
};

/// Length of a SHA-256 digest, which is the version of each value, in bytes.
const DIGEST_BYTES: usize = 32;
/// Maximum number of attempts to apply a batch whose checks fail, but hold when they are read
/// again.
const ATTEMPTS_MAX: usize = 16;

/// Adds the index of the failed check to the conflicts of a storage. The barrier needs the index to
/// distinguish a conflict between requests from a second server on the same data.
pub(super) struct EarlierStorage {
    pub(super) adapter: Arc<dyn Storage>,
}

impl EarlierStorage {
    /// Reads the checked keys, and returns the index of the first check that does not hold.
    async fn failed_check(&self, op: Op, checks: &[Check]) -> Result<Option<usize>> {
        // A single check needs no read: no other check can have failed.
        if checks.len() == 1 {
            return Ok(Some(0));
        }

        for (index, check) in checks.iter().enumerate() {
            let entry = self.adapter.get(op, check.key()).await?;
            if !check.holds(entry.as_ref().map(|entry| &entry.version)) {
                return Ok(Some(index));
            }
        }
        Ok(None)
    }
}

#[async_trait]
impl Storage for EarlierStorage {
    fn capabilities(&self) -> Capabilities {
        self.adapter.capabilities()
    }

    async fn get(&self, op: Op, key: &str) -> Result<Option<Entry>> {
        self.adapter.get(op, key).await
    }

    async fn list(&self, op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        self.adapter.list(op, prefix, after, limit).await
    }

    /// Applies a batch. After a conflict, reads the checked keys to find the check that has failed.
    async fn apply(&self, op: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        self.capabilities().check_batch(checks, writes)?;

        // A storage without atomic batches has no function that accepts an empty batch.
        if checks.is_empty() && writes.is_empty() {
            return Ok(Vec::new());
        }

        let can_hold = checks.iter().all(can_hold);
        for _ in 0..ATTEMPTS_MAX {
            if can_hold {
                match self.adapter.apply(op, checks, writes).await {
                    Err(error) if is_failed_check(&error, checks) => (),
                    result => return result,
                }
            }

            if let Some(index) = self.failed_check(op, checks).await? {
                return Err(Error::check_failed(index));
            }
            // Another writer has restored the checked value. A conflict writes nothing, so the
            // batch can be sent again.
        }

        Err(Error::new(ErrorKind::Conflict, "other writers keep changing the checked keys"))
    }

    async fn health(&self, op: Op) -> Result<()> {
        self.adapter.health(op).await
    }

    async fn close(&self) -> Result<()> {
        self.adapter.close().await
    }
}

/// Reports whether a check can hold at all. A version that is no digest never matches, and the
/// plugin would reject it as invalid instead of reporting a conflict.
fn can_hold(check: &Check) -> bool {
    match check {
        Check::Absent(_) => true,
        Check::VersionIs(_, version) => version.as_bytes().len() == DIGEST_BYTES,
    }
}

/// Reports whether an error of `apply` says that a check has failed and nothing was written.
fn is_failed_check(error: &Error, checks: &[Check]) -> bool {
    error.kind == ErrorKind::Conflict && !error.maybe_applied && !checks.is_empty()
}

#[cfg(test)]
mod tests;
