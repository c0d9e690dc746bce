//! Explains an outage in which the HA lock keeps a standby from becoming active.
//!
//! A lock does not tell who holds it. The holder is a *stranger* if the lock is refused to this node
//! while no node writes heartbeats to its storage. This changes only what the node reports.

use std::{sync::Weak, time::Duration};

use activation::background::presence;
use health_checks::{Next, repeat};
use sys::Fault;

use crate::{cluster::sharing::original, facts::Facts};

/// Pause between two checks. A check reads the storage only during an outage.
const PERIOD: Duration = Duration::from_secs(2);

/// Watches the heartbeats in the storage whenever this standby has no active node.
pub async fn watch(facts: Weak<Facts>) {
    repeat(PERIOD, async move || {
        let Some(facts) = facts.upgrade() else { return Next::Stop(()) };

        // A Raft lock admits no strangers, and refuses all members but its leader.
        let is_waiting = facts.as_standby().is_some()
            && facts.lock_storage().is_none()
            && facts.checks.lock().lacks_active_node_since().is_some();
        let is_unused =
            is_waiting && presence::is_renewed(facts.storage.as_ref()).await == Ok(false);

        facts.checks.lock().lacks_heartbeats = is_unused;
        Next::After(PERIOD)
    })
    .await;
}

/// Returns why this standby does not get its HA lock, for the time in which no node is active.
pub(crate) fn cause(facts: &Facts) -> Option<Fault> {
    let unsealed = facts.as_standby()?;
    if let Some(obstacle) = original::lock_obstacle(facts, &unsealed) {
        // A copy has its own condition.
        return Some(obstacle).filter(|it| *it != Fault::STORAGE_COPY);
    }

    let checks = facts.checks.lock();
    let since = checks.lacks_active_node_since()?;
    let is_held = checks.lock_refused_at.is_some_and(|at| at > since);
    (is_held && checks.lacks_heartbeats).then_some(Fault::LOCK_HELD_BY_STRANGER)
}
