//! The list of the conditions of a node, from which all reports of its health derive.
//!
//! The list comes from memory, so it is available while the storage hangs. What needs a call is
//! `observed` by a task. `active` has the conditions that only the active node knows, and
//! `successor` reacts to an outage of the audit log. `seals` and `rollback` check the stored data.

pub(crate) mod active;
pub(crate) mod issuers;
pub(crate) mod observed;
pub(crate) mod plugins;
pub(crate) mod rollback;
mod seals;
mod successor;

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use metrics::gauge;
use plugin_api::ErrorKind;
use sys::{Condition, Fault};
use tokio::time::Instant;

use crate::{
    Node,
    cluster::metrics::number,
    node::state::{State, Unsealed},
};

/// Number of failed checks of the storage in a row that count as a condition.
const STORAGE_FAILURES_MIN: u32 = 3;
/// Time for which a failed attempt to become active counts. The next one begins after a second.
const FAILED_ACTIVATION: Duration = Duration::from_secs(3);

pub(crate) const SPLIT_BRAIN: &str = "the node knows a second cluster with a copy of the data, \
     which its log names; choose one cluster, repeat the writes of the other there, then stop the \
     other and delete its data";
pub(crate) const NO_RENEWAL: &str = "the cluster does not renew the certificate of the node, for \
     example after a restore; create a credential with \"strongroom operator peer create \
     -node-id=ID\", and run \"strongroom operator setup -join=CREDENTIAL\" on the node";

/// Runs the checks of an unsealed node until it is sealed.
pub(crate) async fn watch(node: Weak<Node>, unsealed: Arc<Unsealed>) {
    let seals = seals::watch(node.clone(), &unsealed.barrier);
    let rollback = rollback::watch(node.clone(), &unsealed.barrier);
    let probes = crate::readiness::rounds::watch(node.clone());
    tokio::select! {
        biased;
        () = unsealed.wait_for_seal() => {}
        () = probes => {}
        _ = futures_util::future::join(seals, rollback) => {}
    }
    if let Some(node) = node.upgrade() {
        node.protection.end_proofs();
        node.rounds.forget();
    }
}

/// What the tasks of a server have last found out about the storage and the other nodes.
#[derive(Default)]
pub(crate) struct Checks {
    /// The number of failed checks of the storage in a row, and the last error.
    storage: Option<(u32, plugin_api::Error)>,
    /// The time until which a standby expects an active node, and the outages of that node.
    active_node: Option<(Instant, Vec<Fault>)>,
    /// Whether a majority has been missing for longer than an election takes.
    pub(crate) lacks_majority: bool,
    /// The end of the last failed attempt to become active, and whether the one before has failed too.
    failed_activation: Option<(Instant, bool)>,
    succession: successor::Succession,
}

impl Checks {
    /// Reports whether this node gets the HA lock, but cannot become active. Then no node is active.
    pub(crate) fn cannot_activate(&self) -> bool {
        self.failed_activation.is_some_and(|(at, again)| again && at.elapsed() < FAILED_ACTIVATION)
    }

    /// Records the result of an attempt to become active with the HA lock.
    pub(crate) fn note_activation(&mut self, has_failed: bool) {
        let again = self.failed_activation.is_some();
        self.failed_activation = has_failed.then(|| (Instant::now(), again));
    }
}

impl Node {
    /// Replaces the conditions of this node that the check `source` has found.
    pub fn report(&self, source: &'static str, found: Vec<Condition>) {
        self.observed.replace(source, found);
    }

    /// Records whether the cluster refuses to renew this node's certificate.
    pub fn set_renewal_refused(&self, is_refused: bool) {
        let found = is_refused.then(|| Fault::RENEWAL_REFUSED.because(NO_RENEWAL));
        self.report("enrollment", Vec::from_iter(found));
    }

    /// Records the result of a health check of the storage.
    pub fn note_storage_health(&self, result: &plugin_api::Result<()>) {
        let mut checks = self.checks.lock();
        let failures = checks.storage.as_ref().map_or(0, |(failures, _)| *failures);
        let error = result.as_ref().err().filter(|error| error.kind != ErrorKind::Unsupported);
        checks.storage = error.map(|error| (failures.saturating_add(1), error.clone()));
    }

    /// Records that this node needs no active node, or has reached one with these outages. Without
    /// another call within `patience`, a standby counts as having no active node.
    pub fn note_active_node(&self, patience: Duration, outages: Vec<Fault>) {
        self.follow_audit_outage(outages.contains(&Fault::AUDIT));
        self.checks.lock().active_node = Some((Instant::now() + patience, outages));
    }

    /// Returns the reasons why this node refuses nearly all clients, although it is unsealed.
    pub fn outages(&self) -> Vec<Fault> {
        match &**self.state.load() {
            State::Active(activation) => {
                let mut outages = active::outages(&activation.active);
                let is_unreachable = self.storage_error().is_some_and(|it| !is_full(&it));
                outages.extend(is_unreachable.then_some(Fault::STORAGE_UNREACHABLE));
                outages
            }
            State::Standby(_) => {
                let checks = self.checks.lock();
                match &checks.active_node {
                    _ if checks.lacks_majority => vec![Fault::NO_MAJORITY],
                    _ if checks.cannot_activate() => vec![Fault::NO_ACTIVE_NODE],
                    Some((end, _)) if *end < Instant::now() => vec![Fault::NO_ACTIVE_NODE],
                    Some((_, outages)) => outages.clone(),
                    None => Vec::new(),
                }
            }
            State::Uninitialized | State::Joining | State::Sealed(_) => Vec::new(),
        }
    }

    /// Returns the faults that need no token: those that any client can notice, and those that
    /// nobody may miss.
    pub(crate) fn public_faults(&self) -> Vec<Fault> {
        let mut faults = self.outages();
        let is_active = self.state.load().active().is_some();
        if is_active && faults.is_empty() && self.storage_condition().is_some() {
            faults.push(Fault::STORAGE);
        }
        if self.state.load().unsealed().is_some() {
            faults.extend((!self.protection.failures().is_empty()).then_some(Fault::SEAL));
            let observed = [Fault::STORAGE_ROLLBACK, Fault::SECOND_CLUSTER];
            faults.extend(observed.into_iter().filter(|it| self.observed.has(*it)));
        }
        faults
    }

    /// Returns the conditions of this node that do not depend on other nodes. The node sends them
    /// to the active node.
    pub(crate) fn own_conditions(&self) -> Vec<Condition> {
        let mut all = Vec::from_iter(self.storage_condition());
        all.extend(self.has_split_brain().then(|| Fault::SPLIT_BRAIN.because(SPLIT_BRAIN)));
        let failures = self.protection.failures().into_iter();
        all.extend(
            failures.map(|it| Fault::SEAL.about(format!("Seal {}", it.seal), Fault::SEAL.public)),
        );
        all.extend(self.standby_read_problem().map(|why| Fault::STANDBY_READS.because(why)));
        all.extend(self.standby_audit_condition());
        all.extend(self.observed.all());
        all
    }

    /// Returns the outages, and on the active node the conditions of the whole cluster.
    pub(crate) fn cluster_conditions(&self) -> Vec<Condition> {
        let outages = self.outages().into_iter().map(|fault| fault.because(fault.public));
        let mut all: Vec<Condition> = outages.collect();
        all.extend(self.state.load().active().into_iter().flat_map(|it| active::conditions(it)));
        all
    }

    /// Returns all conditions that this node knows without asking another one.
    pub(crate) fn conditions(&self) -> Vec<Condition> {
        let standbys = self.state.load().active().map(|_| self.standby_conditions());
        [self.cluster_conditions(), self.own_conditions(), standbys.unwrap_or_default()].concat()
    }

    /// Sets a gauge for each kind of condition, also if there is none of this kind.
    pub(crate) fn set_condition_gauges(&self) {
        let all = self.conditions();
        for fault in Fault::ALL {
            let count = all.iter().filter(|condition| condition.is(*fault)).count();
            let labels = [("code", fault.code), ("severity", fault.severity.as_str())];
            gauge!("vault.health.conditions", &labels).set(number(count as u64));
        }
    }

    /// Returns the lasting error of the health checks. A clustered storage reports its own problem.
    fn storage_error(&self) -> Option<plugin_api::Error> {
        let checks = self.checks.lock();
        let (failures, error) = checks.storage.as_ref()?;
        let counts = *failures >= STORAGE_FAILURES_MIN && self.storage.clustered().is_none();
        counts.then(|| error.clone())
    }

    /// Returns why the storage of this node cannot store writes.
    fn storage_condition(&self) -> Option<Condition> {
        let checked = || {
            let error = self.storage_error()?;
            let remedy = match is_full(&error) {
                true => "free or add space",
                false => "check the service of the storage, and the connection to it",
            };
            Some(format!("the storage fails: {error}; {remedy}"))
        };
        let written = || self.state.load().active()?.health.write_failure.lock().clone();
        let found = self.storage_problem().or_else(checked).or_else(written);
        found.map(|why| Fault::STORAGE.because(why))
    }
}

fn is_full(error: &plugin_api::Error) -> bool {
    error.kind == ErrorKind::Full
}
