//! Metrics and conditions of replication, which the active node derives from the status of its cluster.
//!
//! The status reads the storage, and a scrape must not wait for that. So a worker keeps a recent one.

use activation::{active::Active, metrics::number};
use metrics::gauge;
use parking_lot::Mutex;
use replication::{Kind, Mode, Roles};
use sys::{Fault, Finding, ReplicationDetails, ReplicationLag, ReplicationStatus};

/// The codes of the problems and warnings in the status, each with its kind of condition. Each
/// always has a gauge.
const PROBLEM_CODES: [(&str, Fault); 7] = [
    ("link", Fault::REPLICATION_LINK),
    ("data", Fault::REPLICATION),
    ("higher-epoch", Fault::REPLICATION),
    ("not-ready", Fault::SECONDARY_NOT_READY),
    ("differs", Fault::SECONDARY_DIFFERS),
    ("no-snapshots", Fault::SECONDARY_DUTIES),
    ("no-audit", Fault::SECONDARY_DUTIES),
];
/// Time by which a secondary may be behind while it is not being copied.
const LAG_SECONDS_MAX: f64 = 60.0;

/// The last status of each kind in which the cluster has a role.
#[derive(Default)]
pub struct ReplicationMetrics(Mutex<Vec<(Kind, ReplicationStatus)>>);

impl ReplicationMetrics {
    /// Returns the status that an activation has last read.
    pub fn of(active: &Active) -> &Self {
        active.attached()
    }

    /// Replaces the status of all kinds.
    pub fn replace(&self, all: Vec<(Kind, ReplicationStatus)>) {
        *self.0.lock() = all;
    }

    /// Returns a condition for each problem and warning of the status, and for each link that
    /// is down or slow.
    pub(crate) fn conditions(&self) -> Vec<Finding> {
        let all = self.0.lock();
        let of_kind = all.iter().filter_map(|(kind, it)| Some((*kind, it.details.as_ref()?)));
        of_kind.flat_map(|(kind, details)| kind_conditions(kind, details)).collect()
    }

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

fn kind_conditions(kind: Kind, details: &ReplicationDetails) -> Vec<Finding> {
    let kind = if kind == Kind::Dr { "DR" } else { "Performance" };
    let subject = |id: Option<&String>| match id {
        Some(id) => format!("{kind} secondary {id}"),
        None => format!("{kind} replication"),
    };

    let own = details.following.iter().filter(|own| !own.demoted);
    let own = own.map(|own| (None, false, own.connection_state == "ready", &own.lag));
    let others = details.secondaries.iter().flatten().map(|it| {
        (Some(&it.node_id), it.pending, it.remote.connection_status == "connected", &it.lag)
    });
    let mut all = Vec::new();
    for (id, is_pending, is_connected, lag) in own.chain(others) {
        let why = link_problem(is_pending, is_connected, lag);
        all.extend(why.map(|why| Fault::REPLICATION_LINK.about(subject(id), why)));
    }

    // The problems come last, so that they replace the state of their link in the merged list.
    for problem in details.problems.iter().chain(&details.warnings) {
        let known = PROBLEM_CODES.iter().find(|(code, _)| *code == problem.code);
        let fault = known.map_or(Fault::REPLICATION, |(_, fault)| *fault);
        let message = problem.message.as_deref().unwrap_or_default();
        all.push(fault.about(subject(problem.secondary_id.as_ref()), message));
    }
    all
}

fn link_problem(is_pending: bool, is_connected: bool, lag: &ReplicationLag) -> Option<String> {
    const UNUSED: &str = "the activation token is unused; run \"strongroom operator replication \
                          join\" on the secondary";
    if is_pending || !is_connected {
        return Some(if is_pending { UNUSED } else { "the link is down" }.to_owned());
    }
    (lag.copy.is_none() && lag.lag_seconds > LAG_SECONDS_MAX).then(|| {
        format!(
            "the secondary is {:.0} s behind; check the network between the clusters, and the \
             secondary's storage",
            lag.lag_seconds
        )
    })
}

fn kind_gauges(kind: Kind, mode: Mode, details: &ReplicationDetails) {
    let (name, id) = (kind.as_str(), details.cluster_id.clone());
    gauge!("vault.replication.epoch", "kind" => name, "mode" => mode.as_str(), "replication_id" => id)
        .set(number(details.epoch));
    for (code, _) in PROBLEM_CODES {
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
