//! Decides whether the server uses the atomic batches of a storage, and hides those that are too
//! small. The barrier then uses its journal, and a cluster uses the write gate.
//!
//! All nodes on a shared storage must decide alike. A node that uses batches neither takes the gate
//! nor completes the journal record of its predecessor. But nodes can have different limits during a
//! change of settings, and release 0.6.0 uses batches of any size. So the decision is made once, when
//! the keyring is first stored, and the entry [`SINGLE_WRITES_KEY`] records it.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use plugin_api::{
    Bytes, Capabilities, Check, Entry, Error, ErrorKind, Op, Page, Placement, Result, Storage,
    Version, Write,
};

use crate::{Limits, Retry, has_small_batches, ownership::SINGLE_WRITES_KEY};

#[cfg(test)]
mod tests;

const KEYRING: &str = "core/keyring";
/// Time limit of each read that the decision needs.
const READ_TIME_MAX: Duration = Duration::from_secs(30);

/// Storage layer that declares no batches.
struct SingleWrites {
    inner: Arc<dyn Storage>,
    /// Whether the storage is shared, and was without [`SINGLE_WRITES_KEY`] at the last look.
    lacks_marker: AtomicBool,
}

/// Returns the capabilities that the server uses if it initializes a storage.
pub const fn used_by_new_cluster(declared: Capabilities) -> Capabilities {
    if has_small_batches(declared) && !declared.clustered {
        without_batches(declared)
    } else {
        declared
    }
}

/// Returns the storage of a provider as the server and the offline commands must use it. Writes
/// nothing, and fails only if a shared storage cannot be read.
pub async fn choose_batches(
    storage: &Arc<dyn Storage>,
    placement: Placement,
) -> Result<Arc<dyn Storage>> {
    let declared = storage.capabilities();
    let is_too_small = used_by_new_cluster(declared) != declared;
    let unchanged = Arc::clone(storage);
    let single_writes = |lacks_marker: bool| -> Arc<dyn Storage> {
        Arc::new(SingleWrites { inner: Arc::clone(storage), lacks_marker: lacks_marker.into() })
    };

    if placement != Placement::Shared || !declared.atomic_batch() {
        return Ok(if is_too_small { single_writes(false) } else { unchanged });
    }

    // The marker is written before the keyring, so it must be read after the keyring.
    let reader = Limits::new(Arc::new(Retry::new(Arc::clone(storage))), 1);
    let op = || Op::within(READ_TIME_MAX);
    let will_need_marker = is_too_small && !exists(&reader, op(), KEYRING).await?;
    let has_marker = exists(&reader, op(), SINGLE_WRITES_KEY).await?;
    Ok(if has_marker || will_need_marker { single_writes(!has_marker) } else { unchanged })
}

const fn without_batches(declared: Capabilities) -> Capabilities {
    declared.with_batches(1, declared.max_batch_bytes)
}

/// Reports whether an entry exists. A corrupt entry counts, so that a restore can still repair it.
async fn exists(storage: &dyn Storage, op: Op, key: &str) -> Result<bool> {
    match storage.get(op, key).await {
        Err(error) if error.kind == ErrorKind::Corrupt => Ok(true),
        found => Ok(found?.is_some()),
    }
}

impl SingleWrites {
    fn is_unmarked_keyring(&self, key: &str) -> bool {
        key == KEYRING && self.lacks_marker.load(Ordering::Acquire)
    }
}

#[async_trait]
impl Storage for SingleWrites {
    fn capabilities(&self) -> Capabilities {
        without_batches(self.inner.capabilities())
    }

    /// Hides a keyring without the marker behind an error. Another server has stored it since this
    /// storage was opened, and uses batches.
    async fn get(&self, op: Op, key: &str) -> Result<Option<Entry>> {
        let found = self.inner.get(op, key).await?;
        if found.is_none() || !self.is_unmarked_keyring(key) {
            return Ok(found);
        }

        if !exists(self.inner.as_ref(), op, SINGLE_WRITES_KEY).await? {
            let message = "a server with other batch limits or another release has initialized \
                           the storage; restart this server";
            return Err(Error::new(ErrorKind::Internal, message));
        }
        self.lacks_marker.store(false, Ordering::Release);
        Ok(found)
    }

    async fn list(&self, op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        self.inner.list(op, prefix, after, limit).await
    }

    async fn apply(&self, op: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        if matches!(writes, [Write::Put(key, _)] if self.is_unmarked_keyring(key)) {
            let marked = self.inner.put(op, SINGLE_WRITES_KEY, Bytes::from_static(b"1")).await;
            // The caller's write has not begun.
            marked.map_err(|error| Error { maybe_applied: false, ..error })?;
            self.lacks_marker.store(false, Ordering::Release);
        }
        self.inner.apply(op, checks, writes).await
    }

    async fn health(&self, op: Op) -> Result<()> {
        self.inner.health(op).await
    }

    async fn close(&self) -> Result<()> {
        self.inner.close().await
    }
}
