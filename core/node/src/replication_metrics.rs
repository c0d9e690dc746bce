//! Metrics of replication, which the active node derives from the status of its cluster.
//!
//! The status reads the storage, and a scrape must not wait for that. So a worker keeps a recent one.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use logical::Result;
use metrics::gauge;
use parking_lot::Mutex;
use replication::{Kind, Mode, Roles};
use sys::{ReplicationDetails, ReplicationLag, ReplicationStatus};
use tokio::time::sleep;

use crate::{Node, active::Active, background::workers::StepResult, cluster::metrics::number};

/// Time between two readings of the status.
const INTERVAL: Duration = Duration::from_secs(2);
/// The codes of the problems and warnings in the status. Each always has a gauge.
const PROBLEM_CODES: [&str; 6] =
    ["link", "data", "higher-epoch", "not-ready", "no-snapshots", "no-audit"];

/// The last status of each kind in which the cluster has a role.
#[derive(Default)]
pub(crate) struct ReplicationMetrics(Mutex<Vec<(Kind, ReplicationStatus)>>);

/// Reads the status for the metrics, and waits for the next reading.
pub(crate) async fn run(active: Arc<Active>, node: Weak<Node>) -> Result<StepResult> {
    let Some(node) = node.upgrade().filter(|_| active.roles.is_enabled()) else {
        return Ok(StepResult::Done);
    };
    let mut all = Vec::new();
    let has_role = |kind: &Kind| active.roles.is_primary(*kind) || active.roles.is_secondary(*kind);
    for kind in Kind::ALL.into_iter().filter(has_role) {
        // Without a status, the gauges disappear. Old values would hide a link that is down.
        all.extend(node.replication_status(kind).await.ok().map(|status| (kind, status)));
    }
    *active.replication_metrics.0.lock() = all;
    drop(node);
    tokio::select! {
        () = active.ended() => Ok(StepResult::Done),
        () = sleep(INTERVAL) => Ok(StepResult::Repeat),
    }
}

impl ReplicationMetrics {
    /// Sets the gauges of the roles, and those of each link. Names without `link`, `epoch` or
    /// `problems` are those of Vault.
    pub(crate) fn set_gauges(&self, roles: Roles) {
        for kind in Kind::ALL {
            let role = |name| gauge!(format!("vault.core.replication.{kind}.{name}"));
            role("primary").set(u8::from(roles.is_primary(kind)));
            role("secondary").set(u8::from(roles.is_secondary(kind)));
        }
        for (kind, status) in self.0.lock().iter() {
            if let Some(details) = &status.details {
                kind_gauges(*kind, status.mode, details);
            }
        }
    }
}

fn kind_gauges(kind: Kind, mode: Mode, details: &ReplicationDetails) {
    let (name, id) = (kind.as_str(), details.cluster_id.clone());
    gauge!("vault.replication.epoch", "kind" => name, "mode" => mode.as_str(), "replication_id" => id)
        .set(number(details.epoch));
    for code in PROBLEM_CODES {
        let all = details.problems.iter().chain(&details.warnings);
        let count = all.filter(|problem| problem.code == code).count();
        gauge!("vault.replication.problems", "kind" => name, "code" => code)
            .set(number(count as u64));
    }
    if let Some(own) = &details.following {
        gauge!("vault.replication.fsm.last_remote_wal").set(number(own.lag.last_remote_wal));
        link_gauges(kind, &own.secondary_id, own.connection_state == "ready", &own.lag);
    } else {
        gauge!("vault.replication.wal.last_wal").set(number(details.last_wal));
    }
    for secondary in details.secondaries.iter().flatten() {
        let is_connected = secondary.remote.connection_status == "connected";
        link_gauges(kind, &secondary.node_id, is_connected, &secondary.lag);
    }
}

fn link_gauges(kind: Kind, id: &str, is_connected: bool, lag: &ReplicationLag) {
    let labels = [("kind", kind.as_str().to_owned()), ("secondary_id", id.to_owned())];
    gauge!("vault.replication.link.connected", &labels).set(u8::from(is_connected));
    gauge!("vault.replication.link.lag_commits", &labels).set(number(lag.lag_commits));
    gauge!("vault.replication.link.lag_seconds", &labels).set(lag.lag_seconds);
    let entries = lag.copy.map_or(0, |copy| copy.entries);
    gauge!("vault.replication.link.copied_entries", &labels).set(number(entries));
}
