//! The heartbeat in a shared storage, by which `operator migrate` recognizes a running server.
//!
//! The command has no keys and must not take the HA lock, and a single server has no lock at all.
//! So the active node replaces a plain entry regularly, and deletes it when it is sealed. The entry
//! does not check the claim: its value means nothing, and its failure must not end an activation.

use std::{sync::Arc, time::Duration};

use logical::Result;
use plugin_api::{Op, Storage};
use tokio::time::sleep;

use crate::{active::Active, background::workers::StepResult, storage_calls::op};

/// Storage key of the heartbeat. Its value is random.
pub const HEARTBEAT_KEY: &str = "core/in-use";
/// Time between two heartbeats in the storage.
pub const HEARTBEAT_PERIOD: Duration = Duration::from_secs(10);
/// Maximum time that sealing waits for the deletion of the heartbeat.
const DELETION_TIME_MAX: Duration = Duration::from_secs(2);

/// Writes one heartbeat, and waits until the next one is due.
pub(crate) async fn run(active: Arc<Active>, storage: Arc<dyn Storage>) -> Result<StepResult> {
    let value = crypto::random::uuid().into();
    let failure = storage.put(op(), HEARTBEAT_KEY, value).await.err();
    // Other log lines report a storage that fails.
    if let Some(error) = &failure {
        tracing::debug!(%error, "cannot write the heartbeat to the storage, retrying");
    }
    // The health checks of the storage find an outage, and notice its end sooner.
    *active.health.write_failure.lock() = failure.filter(|error| !error.retryable).map(|error| {
        format!("the storage accepts no writes: {error}; check its space and its permissions")
    });
    sleep(HEARTBEAT_PERIOD).await;
    Ok(StepResult::Repeat)
}

/// Deletes the heartbeat. If it stays, a migration only waits before it begins.
pub(crate) async fn remove(storage: &dyn Storage) {
    if let Err(error) = storage.delete(Op::within(DELETION_TIME_MAX), HEARTBEAT_KEY).await {
        tracing::debug!(%error, "cannot delete the heartbeat from the storage");
    }
}
