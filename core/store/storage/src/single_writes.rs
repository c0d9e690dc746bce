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

/// Storage layer that declares no batches if the server must not use them, and keeps
/// [`SINGLE_WRITES_KEY`] in agreement with that choice.
struct BatchChoice {
    inner: Arc<dyn Storage>,
    is_single: bool,
    is_shared: bool,
    /// Whether the marker must be compared with the choice when a keyring is next read or written.
    is_unconfirmed: AtomicBool,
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
    let is_shared = placement == Placement::Shared && declared.atomic_batch();

    let (mut is_single, mut is_unconfirmed) = (is_too_small, false);
    if is_shared {
        // The marker is written before the keyring, so it must be read after the keyring.
        let reader = Limits::new(Arc::new(Retry::new(Arc::clone(storage))), 1);
        let op = || Op::within(READ_TIME_MAX);
        is_unconfirmed = !exists(&reader, op(), KEYRING).await?;
        is_single =
            exists(&reader, op(), SINGLE_WRITES_KEY).await? || (is_too_small && is_unconfirmed);
    }

    let inner = Arc::clone(storage);
    if !is_single && !is_unconfirmed {
        return Ok(inner);
    }
    Ok(Arc::new(BatchChoice { inner, is_single, is_shared, is_unconfirmed: is_unconfirmed.into() }))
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

impl BatchChoice {
    /// Fails if another server has stored a different choice since this storage was opened.
    async fn confirm(&self, op: Op) -> Result<()> {
        if exists(self.inner.as_ref(), op, SINGLE_WRITES_KEY).await? != self.is_single {
            let message = "a server with other batch limits or another release has initialized \
                           the storage; restart this server";
            return Err(Error::new(ErrorKind::Internal, message));
        }
        self.is_unconfirmed.store(false, Ordering::Release);
        Ok(())
    }

    /// Updates the marker before a write of the keyring. The keyring keeps other initializations
    /// out, so the marker is also deleted first.
    async fn prepare(&self, op: Op, keyring: &Write) -> Result<()> {
        if matches!(keyring, Write::Delete(_)) {
            self.is_unconfirmed.store(true, Ordering::Release);
            if self.is_single {
                self.inner.delete(op, SINGLE_WRITES_KEY).await?;
            }
        } else if self.is_unconfirmed.load(Ordering::Acquire) {
            if self.is_single {
                self.inner.put(op, SINGLE_WRITES_KEY, Bytes::from_static(b"1")).await?;
            }
            self.confirm(op).await?;
        }
        Ok(())
    }
}

#[async_trait]
impl Storage for BatchChoice {
    fn capabilities(&self) -> Capabilities {
        let declared = self.inner.capabilities();
        if self.is_single { without_batches(declared) } else { declared }
    }

    async fn get(&self, op: Op, key: &str) -> Result<Option<Entry>> {
        let found = self.inner.get(op, key).await?;
        if self.is_shared && key == KEYRING {
            if found.is_none() {
                self.is_unconfirmed.store(true, Ordering::Release);
            } else if self.is_unconfirmed.load(Ordering::Acquire) {
                self.confirm(op).await?;
            }
        }
        Ok(found)
    }

    async fn list(&self, op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        self.inner.list(op, prefix, after, limit).await
    }

    async fn apply(&self, op: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        if self.is_shared
            && let Some(keyring) = writes.iter().find(|write| write.key() == KEYRING)
        {
            // After an error, the caller's writes have not begun.
            let prepared = self.prepare(op, keyring).await;
            prepared.map_err(|error| Error { maybe_applied: false, ..error })?;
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
