//! The heartbeat in a shared storage, which shows that a node is active on this very storage.
//!
//! `operator migrate` has no keys and must not take the HA lock, and a single server has no lock at
//! all. So the active node writes a new value regularly, and deletes it when it is sealed. The write
//! does not check the claim: its failure must not end an activation.
//!
//! A standby asks for a further heartbeat after its unseal, which a copy of the storage never gets.
//!
//! While the active node cannot write the entry, its standbys try. A value from a standby proves
//! that a failover would help.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use backoff::Moment;
use jiff::Timestamp;
use logical::{Clock, Result};
use plugin_api::{Op, Storage};
use serde::{Deserialize, Serialize};
pub use storage::HEARTBEAT_KEY;
use tokio::time::sleep;

use crate::{active::Active, background::workers::StepResult, storage_calls::op};

/// Time between two heartbeats in the storage.
pub const HEARTBEAT_PERIOD: Duration = Duration::from_secs(10);
/// Maximum time that sealing waits for the deletion of the heartbeat.
const DELETION_TIME_MAX: Duration = Duration::from_secs(2);
/// Start of the values that standbys write.
const STANDBY_PREFIX: &str = "standby-";

/// A value that the active node has written. Standbys and releases up to 0.5.0 write random text.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Heartbeat {
    /// Random ID of the node's process.
    pub node: String,
    /// Number of the heartbeats that this process has sent before.
    pub number: u64,
    /// Time on the node's own clock.
    pub time: Timestamp,
}

/// Writes the heartbeats of one process.
pub struct HeartbeatWriter {
    node: String,
    storage: Arc<dyn Storage>,
    clock: Clock,
    count: AtomicU64,
}

impl Heartbeat {
    /// Parses the stored value.
    pub fn parse(value: &[u8]) -> Option<Self> {
        serde_json::from_slice(value).ok()
    }

    /// Reports whether a storage has this heartbeat, or a later one of the same process.
    pub async fn is_in(&self, storage: &dyn Storage) -> plugin_api::Result<bool> {
        let entry = storage.get(op(), HEARTBEAT_KEY).await?;
        let stored = entry.and_then(|entry| Self::parse(&entry.value));
        Ok(stored.is_some_and(|stored| stored.node == self.node && stored.number >= self.number))
    }
}

impl HeartbeatWriter {
    /// Creates the writer of the process with the ID `node`.
    pub fn new(node: String, storage: Arc<dyn Storage>, clock: Clock) -> Self {
        Self { node, storage, clock, count: AtomicU64::new(0) }
    }

    /// Stores a new heartbeat, and returns it. Only the active node calls this.
    pub async fn write(&self) -> plugin_api::Result<Heartbeat> {
        let heartbeat = Heartbeat {
            node: self.node.clone(),
            number: self.count.fetch_add(1, Relaxed),
            time: self.clock.now(),
        };

        let value = serde_json::to_vec(&heartbeat).unwrap_or_default();
        self.storage.put(op(), HEARTBEAT_KEY, value.into()).await?;
        Ok(heartbeat)
    }
}

/// Writes heartbeats for as long as this node is active.
pub async fn run(active: Arc<Active>, writer: Arc<HeartbeatWriter>) -> Result<StepResult> {
    let storage = &writer.storage;
    let mut previous = None;
    let mut last_written = Moment::now();
    loop {
        let start = Moment::now();
        let has_failed = !write(&active, &writer).await;
        active.health.needs_write_test.store(has_failed, Relaxed);

        // After such a silence, a migration may have closed the storage and removed the claim. On
        // a storage with checks, the search for a rollback reads the claim anyway.
        let needs_check =
            last_written.elapsed() > HEARTBEAT_PERIOD * 2 && !storage.capabilities().checks;
        if !has_failed && (!needs_check || active.keeps_claim().await.is_ok()) {
            last_written = start;
        }

        // After a failed write, the standbys try to write. A value of a standby that has changed
        // between two failures shows that only this node cannot write.
        let read = if has_failed { storage.get(op(), HEARTBEAT_KEY).await.ok() } else { None };
        let stored = read.map(|entry| entry.map(|it| it.value).unwrap_or_default());
        let is_new = previous.is_some() && stored != previous;
        let is_from_standby =
            stored.as_ref().is_some_and(|it| it.starts_with(STANDBY_PREFIX.as_bytes()));
        active.health.only_standby_writes.store(is_new && is_from_standby, Relaxed);

        previous = stored;
        sleep(HEARTBEAT_PERIOD).await;
    }
}

/// Writes one heartbeat of the active node, and reports whether that has succeeded.
async fn write(active: &Active, writer: &HeartbeatWriter) -> bool {
    let failure = writer.write().await.err();
    // Other log lines report a storage that fails.
    if let Some(error) = &failure {
        tracing::debug!(%error, "cannot write the heartbeat to the storage, retrying");
    }

    let is_written = failure.is_none();
    // The health checks of the storage find an outage, and notice its end sooner.
    *active.health.write_failure.lock() = failure.filter(|error| !error.retryable).map(|error| {
        format!("the storage accepts no writes: {error}; check its space and its permissions")
    });
    is_written
}

/// Reports whether a node is writing heartbeats. If the storage has one, this waits for the next.
pub async fn is_renewed(storage: &dyn Storage) -> plugin_api::Result<bool> {
    let Some(first) = storage.get(op(), HEARTBEAT_KEY).await? else { return Ok(false) };
    sleep(HEARTBEAT_PERIOD * 3 / 2).await;

    let second = storage.get(op(), HEARTBEAT_KEY).await?;
    Ok(second.is_some_and(|it| it.value != first.value))
}

/// Returns a new value for a heartbeat that a standby writes.
pub fn standby_value() -> String {
    format!("{STANDBY_PREFIX}{}", crypto::random::uuid())
}

/// Shows the active node that this standby can write. Returns the value that it has written.
pub async fn write_as_standby(storage: Arc<dyn Storage>) -> plugin_api::Result<String> {
    let value = standby_value();

    let written =
        storage.put(Op::within(HEARTBEAT_PERIOD), HEARTBEAT_KEY, value.clone().into()).await;
    if let Err(error) = &written {
        tracing::debug!(%error, "this standby cannot write to the storage either");
    }
    written.map(|_| value)
}

/// Deletes the heartbeat. If it stays, a migration only waits before it begins.
pub async fn remove(storage: &dyn Storage) {
    if let Err(error) = storage.delete(Op::within(DELETION_TIME_MAX), HEARTBEAT_KEY).await {
        tracing::debug!(%error, "cannot delete the heartbeat from the storage");
    }
}
