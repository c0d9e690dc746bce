//! The list of the conditions of a node, from which all reports of its health derive.
//!
//! The list comes from memory, so it is available while the storage hangs. What needs a call is
//! observed by a task. `active` has the conditions that only the active node knows, and
//! `successor` reacts to its outages. `seals` and `rollback` check the stored data.

pub mod active;
pub mod issuers;
pub mod plugins;
pub mod rollback;
pub mod seals;
pub mod successor;

use activation::{Active, hold::Restored, metrics::number};
use metrics::gauge;
use plugin_api::ErrorKind;
use sys::{Fault, Finding};

use crate::{
    cluster::{
        lock_cluster, lock_outage,
        sharing::{self, original},
    },
    facts::{Facts, state::State},
    readiness::standbys,
    runner,
};

/// Number of failed checks of the storage in a row that count as a condition.
const STORAGE_FAILURES_MIN: u32 = 3;

/// Text of a storage condition for clients without a token, who must not see the storage's error.
pub(crate) const STORAGE_FAILS: &str =
    "the storage is full or fails; the node's log names the cause";

/// The hold that no operator has asked for. Vault's CLI prints no warning after the restore, so
/// clients without a token see this hold too.
const UNDECLARED_COPY: Fault = Fault {
    public: "this cluster was restored from another cluster's snapshot, and changes no other \
             systems; if the original is gone, run \"strongroom operator hold release\"",
    ..Fault::HOLD
};

/// Returns the reasons why this node refuses nearly all clients, although it is unsealed.
pub fn outages(facts: &Facts) -> Vec<Fault> {
    // This cause explains the other outages of a standby.
    if original::condition(facts).is_some() {
        return vec![Fault::STORAGE_COPY];
    }

    match &**facts.state.load() {
        State::Active(activation) => {
            let mut outages = active::outages(&activation.active);
            if storage_error(facts).is_some_and(|error| error.kind != ErrorKind::Full) {
                outages.push(Fault::STORAGE_UNREACHABLE);
            }
            outages
        }
        State::Standby(unsealed) => {
            let follows_old_release = unsealed.sharing.follows_old_release();
            let lock_cause = lock_outage::cause(facts);
            let checks = facts.checks.lock();
            // A standby forwards its requests, so it shares the outages of the active node.
            match &checks.active_node {
                _ if checks.lacks_majority => vec![Fault::NO_MAJORITY],
                _ if checks.cannot_activate() => vec![Fault::NO_ACTIVE_NODE],
                _ if follows_old_release => vec![Fault::OLD_RELEASE],
                _ if checks.lacks_active_node_since().is_some() => {
                    [Fault::NO_ACTIVE_NODE].into_iter().chain(lock_cause).collect()
                }
                Some((_, outages)) => outages.clone(),
                None => Vec::new(),
            }
        }
        State::Uninitialized | State::Joining | State::Sealed(_) => Vec::new(),
    }
}

/// Makes an active node that is about to step down keep its outages. Like the other standbys, it
/// then reports them until it reaches the next active node.
pub fn keep_outages(facts: &Facts) {
    if facts.state.load().active().is_none() {
        return;
    }

    let present = outages(facts);
    if let Some((_, kept)) = &mut facts.checks.lock().active_node {
        *kept = present;
    }
}

/// Returns the faults that need no token: those that any client can notice, and those that
/// nobody may miss.
pub fn public_faults(facts: &Facts) -> Vec<Fault> {
    let mut faults = outages(facts);
    let is_active = facts.state.load().active().is_some();
    if is_active && faults.is_empty() && storage_condition(facts).is_some() {
        faults.push(Fault::STORAGE);
    }

    if facts.state.load().unsealed().is_some() {
        if !facts.protection.failures().is_empty() {
            faults.push(Fault::SEAL);
        }
        let observed = [Fault::STORAGE_ROLLBACK, Fault::SECOND_CLUSTER];
        faults.extend(observed.into_iter().filter(|it| facts.observed.has(*it)));
    } else if let Some(public) = *facts.peer_unseal_problem.lock() {
        faults.push(Fault { public, ..Fault::PEER_UNSEAL });
    }

    if facts.state.load().active().is_some_and(|active| is_undeclared_copy(active)) {
        faults.push(UNDECLARED_COPY);
    }
    if cannot_take_over(facts) {
        faults.push(Fault::CANNOT_TAKE_OVER);
    }
    if sharing::lock_condition(facts).is_some() {
        faults.push(Fault::OTHER_LOCK);
    }
    faults
}

fn is_undeclared_copy(active: &Active) -> bool {
    active.hold().reasons().restored == Some(Restored::Undeclared)
}

/// Reports whether this standby cannot get its HA lock. It still forwards requests, but a rollout
/// must not stop the next node.
fn cannot_take_over(facts: &Facts) -> bool {
    let lacks_vote = lock_cluster::lacks_vote(facts);
    facts.as_standby().is_some() && (lacks_vote || facts.checks.lock().cannot_use_lock())
}

/// Returns why this standby cannot get its HA lock. A member that waits for its vote has no such
/// condition, because autopilot promotes only healthy members.
fn take_over_condition(facts: &Facts) -> Option<Finding> {
    facts.as_standby()?;
    if lock_cluster::is_outside(facts) {
        return Some(Fault::CANNOT_TAKE_OVER.because(lock_cluster::NOT_JOINED));
    }

    let cause = "the HA lock answers this standby with errors; correct what its log names";
    facts.checks.lock().cannot_use_lock().then(|| Fault::CANNOT_TAKE_OVER.because(cause))
}

/// Returns the conditions of this node that do not depend on other nodes. The node sends them
/// to the active node.
pub(crate) fn own_conditions(facts: &Facts) -> Vec<Finding> {
    let mut all = Vec::from_iter(storage_condition(facts));
    all.extend(facts.has_split_brain().then(|| Fault::SPLIT_BRAIN.finding()));

    for failure in facts.protection.failures() {
        all.push(Fault::SEAL.about(format!("Seal {}", failure.seal), Fault::SEAL.public));
    }
    all.extend(seals::key_conditions(facts));

    all.extend(facts.standby_read_problem().map(|why| Fault::STANDBY_READS.because(why)));
    all.extend(successor::standby_audit_condition(facts));
    all.extend(successor::last_outage_condition(facts));
    all.extend(take_over_condition(facts));
    all.extend(sharing::lock_condition(facts));

    all.extend(facts.observed.all());
    runner::merge(all)
}

/// Returns the outages, and on the active node the conditions of the whole cluster.
pub(crate) fn cluster_conditions(facts: &Facts) -> Vec<Finding> {
    let mut all = match original::condition(facts) {
        Some(copy) => vec![copy],
        None => outages(facts).into_iter().map(Fault::finding).collect(),
    };
    all.extend(facts.state.load().active().into_iter().flat_map(|it| active::conditions(it)));
    runner::merge(all)
}

/// Returns all conditions that this node knows without asking another one.
pub fn conditions(facts: &Facts) -> Vec<Finding> {
    let mut all = [cluster_conditions(facts), own_conditions(facts)].concat();
    if facts.state.load().active().is_none() {
        // A standby reports the outages of the active node, which do not explain its own faults.
        return all;
    }

    all.extend(standbys::conditions(facts));
    runner::merge(all)
}

/// Sets a gauge for each kind of condition, also if there is none of this kind.
pub(crate) fn set_condition_gauges(facts: &Facts) {
    let all = conditions(facts);
    for fault in Fault::ALL {
        let of_kind = all.iter().filter(|condition| condition.is(*fault));
        // A finding of several nodes counts once for each of them.
        let count: usize = of_kind.map(|condition| condition.nodes.len().max(1)).sum();
        let labels = [("code", fault.code), ("severity", fault.severity.as_str())];
        gauge!("vault.health.conditions", &labels).set(number(count as u64));
    }
}

/// Returns the lasting error of the health checks. A clustered storage reports its own problem.
fn storage_error(facts: &Facts) -> Option<plugin_api::Error> {
    let checks = facts.checks.lock();
    let (failures, error) = checks.storage.as_ref()?;
    let counts = *failures >= STORAGE_FAILURES_MIN && facts.storage.clustered().is_none();
    counts.then(|| error.clone())
}

/// Returns why the storage of this node cannot store writes.
fn storage_condition(facts: &Facts) -> Option<Finding> {
    let cause = facts
        .storage_problem()
        .or_else(|| failed_checks(facts))
        .or_else(|| failed_write(facts))
        .or_else(|| successor::gate_problem(facts))?;
    Some(Fault::STORAGE.because(cause))
}

fn failed_checks(facts: &Facts) -> Option<String> {
    let error = storage_error(facts)?;
    let remedy = match error.kind {
        ErrorKind::Full => Fault::DISK_SPACE.remedy,
        _ => Fault::STORAGE.remedy,
    };
    Some(format!("the storage fails: {error}; {remedy}"))
}

fn failed_write(facts: &Facts) -> Option<String> {
    facts.state.load().active()?.health.write_failure()
}
