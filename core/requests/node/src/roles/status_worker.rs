//! The worker that keeps a recent status of replication for the metrics and the conditions.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use activation::{active::Active, background::workers::StepResult};
use logical::Result;
use replication::Kind;
use supervision::replication_metrics::ReplicationMetrics;
use tokio::time::sleep;

use crate::Node;

/// Time between two readings of the status.
const INTERVAL: Duration = Duration::from_secs(2);

/// Reads the status for the metrics, and waits for the next reading.
pub(crate) async fn run(active: Arc<Active>, node: Weak<Node>) -> Result<StepResult> {
    let Some(node) = node.upgrade().filter(|_| active.roles.is_enabled()) else {
        return Ok(StepResult::Done);
    };
    let mut all = Vec::new();
    let has_role = |kind: &Kind| active.roles.is_primary(*kind) || active.roles.is_secondary(*kind);
    for kind in Kind::ALL.into_iter().filter(has_role) {
        // Without a status, the gauges disappear. Old values would hide a link that is down.
        all.extend(node.replication.status(kind).await.ok().map(|status| (kind, status)));
    }
    ReplicationMetrics::of(&active).replace(all);
    drop(node);
    tokio::select! {
        () = active.ended() => Ok(StepResult::Done),
        () = sleep(INTERVAL) => Ok(StepResult::Repeat),
    }
}
