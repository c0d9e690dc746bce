//! Stops the server when its storage is damaged, or has gone to another server.
//!
//! After a failed fsync, only opening the storage again shows what is on disk. The storage refuses
//! all writes from then on and reports `corrupt` as its health. It may be a plugin and cannot end
//! the process itself, so the server polls its health. A storage for one server reports `conflict`
//! if another server has taken it over, because the caches of this one are then outdated.

use std::time::{Duration, Instant};

use config::Config;
use health_checks::{Next, repeat};
use node::{HEARTBEAT_KEY, Node};
use plugin_api::{ErrorKind, Op, Placement, Storage};

use crate::error::Error;

#[cfg(test)]
mod tests;

const INTERVAL: Duration = Duration::from_secs(1);
/// Time between two checks of an idle shared storage, which the rollback detection reads anyway.
/// Without that detection, this is the time between two test reads.
const IDLE_INTERVAL: Duration = Duration::from_secs(5);
/// Replaces [`IDLE_INTERVAL`] on a standby behind the write gate, while its polls of the HA lock show
/// that the storage responds.
const POLLED_INTERVAL: Duration = Duration::from_mins(1);
/// Time limit for one health check of the storage.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Waits until the storage reports damage or a conflict, and returns the error to stop the server with.
/// The node gets the result of each check.
pub(crate) async fn wait_for_damage(storage: &dyn Storage, node: &Node, config: &Config) -> Error {
    let has_lock_in_storage = config.ha_storage.is_none();
    let mut last_passed = None;
    let mut last_read: Option<Instant> = None;

    repeat(INTERVAL, async move || {
        // A shared backend is checked less often while it is idle.
        let is_shared = node.settings().storage_placement == Placement::Shared;
        let is_gated_standby = node.is_standby_behind_gate();
        let is_polled = is_gated_standby && has_lock_in_storage && !node.has_lock_failure();
        let interval = if is_polled { POLLED_INTERVAL } else { IDLE_INTERVAL };
        if is_shared && last_passed.is_some_and(|at| node.is_storage_idle_since(at, interval)) {
            return Next::After(INTERVAL);
        }

        let mut result = storage.health(Op::within(TIMEOUT)).await;
        if let Some(error) = result.as_ref().err().and_then(reason_to_stop) {
            return Next::Stop(error);
        }

        // A plugin may have no health check, or pass it while its reads hang. So an unsealed node
        // of a cluster also reads a key, unless other reads have recently succeeded.
        let has_failed = result.as_ref().is_err_and(|error| error.kind != ErrorKind::Unsupported);
        let is_idle = node.is_storage_idle_since(Instant::now(), IDLE_INTERVAL);
        let answers_reads = (is_idle && !is_gated_standby)
            || last_read.is_some_and(|at| at.elapsed() < IDLE_INTERVAL);
        if is_shared
            && node.has_ha()
            && node.unsealed_period().is_some()
            && !has_failed
            && !answers_reads
        {
            result = storage.get(Op::within(TIMEOUT), HEARTBEAT_KEY).await.map(drop);
            last_read = result.is_ok().then(Instant::now);
        }

        node.note_storage_health(&result);
        last_passed = result.is_ok().then(Instant::now);
        Next::After(INTERVAL)
    })
    .await
}

/// Works like [`wait_for_damage`], for the clustered storage of an HA lock.
pub(crate) async fn wait_for_damaged_lock(storage: Option<&dyn Storage>) -> Error {
    let Some(storage) = storage else { return std::future::pending().await };

    repeat(INTERVAL, async move || {
        let result = storage.health(Op::within(TIMEOUT)).await;
        match result.err().as_ref().and_then(reason_to_stop) {
            Some(error) => Next::Stop(error),
            None => Next::After(INTERVAL),
        }
    })
    .await
}

/// Logs and returns the reason to stop the server after a failed health check, if there is one.
fn reason_to_stop(error: &plugin_api::Error) -> Option<Error> {
    match error.kind {
        ErrorKind::Conflict => {
            tracing::error!(%error, "another server uses the storage; stopping the server");
            Some(Error::new(format!("the server stopped because {error}")))
        }
        ErrorKind::Corrupt => {
            tracing::error!(%error, "the storage is damaged; stopping the server");
            Some(Error::new(format!(
                "the server stopped because its storage is damaged: {error}. Find and repair the \
                 fault (see the system's log for disk errors), then start the server: it reads the \
                 storage again and reports missing data"
            )))
        }
        // Other errors may pass, and requests that fail because of them are logged.
        _ => None,
    }
}
