//! The conditions that only the active node knows, and the check that keeps them current.

use std::{sync::Arc, time::Duration};

use activation::Active;
use backup::schedules::Schedules;
use health_checks::{Next, repeat};
use quota::Kind;
use sys::{Fault, Finding};

use crate::{cluster::autopilot::MemberHealth, replication_metrics::ReplicationMetrics};

/// Time between two tests of what has failed.
const PERIOD: Duration = Duration::from_secs(2);
/// Time after which requests that wait for a reload of the state count as refused.
const RELOAD_MAX: Duration = Duration::from_secs(5);

/// Returns the reasons why an activation refuses nearly all clients. Load balancers ask often, so
/// this must be quick.
pub(super) fn outages(active: &Active) -> Vec<Fault> {
    let health = &active.health;
    let quotas = &active.namespaces.shared.quotas;
    let is_incomplete = active.is_incomplete_secondary();

    let all = [
        (Fault::STATE_NOT_LOADED, active.gate.invalid_for() > RELOAD_MAX),
        (Fault::AUDIT, active.audit.health().refuses_requests),
        (Fault::DAMAGED_RATE_LIMIT, quotas.check_undamaged(Kind::RateLimit).is_err()),
        (Fault::SECONDARY_INCOMPLETE, is_incomplete),
        (Fault::SUPERSEDED, active.hold().is_superseded()),
        (Fault::RELAY, health.cannot_relay()),
        (Fault::NEW_CLUSTER, health.primary_has_outage()),
    ];
    all.into_iter().filter_map(|(fault, applies)| applies.then_some(fault)).collect()
}

/// Returns the conditions of the cluster that are not outages.
pub(super) fn conditions(active: &Active) -> Vec<Finding> {
    let mut all = Vec::new();
    for (device, error) in active.audit.health().failures {
        let message = format!("it accepts no entries: {error}");
        all.push(Fault::AUDIT_DEVICE.about(format!("Audit device {device}"), message));
    }
    all.extend(damage(active));
    for state in MemberHealth::of(active).lock().states.iter().filter(|state| !state.healthy) {
        all.push(Fault::MEMBER.finding().on(&state.member.node.id));
    }

    if !active.hold().reasons().holds_work() {
        all.extend(Schedules::of(active).conditions(active.clock.now()));
    }
    all.extend(active.hold_reasons().iter().map(|sentence| Fault::HOLD.because(sentence)));

    all.extend(super::plugins::conditions(active));
    all.extend(unfinished_revocations(active));
    all.extend(super::issuers::conditions(active));
    all.extend(ReplicationMetrics::of(active).conditions());
    all
}

fn unfinished_revocations(active: &Active) -> Vec<Finding> {
    let mut all = Vec::new();
    for state in active.namespaces.loaded() {
        let count = state.access.leases.irrevocable_count();
        let obstacle = *state.deletion_obstacle.lock();

        // No request reaches a deleted namespace, so its leases need another remedy.
        if let Some(obstacle) = obstacle {
            let subject = format!("Namespace {}", state.namespace.path);
            let cause = format!("its deletion waits for {obstacle}");
            all.push(Fault::NAMESPACE_DELETION.about(subject, cause));
        } else if count > 0 {
            let flag = state.namespace.flag();
            all.push(Fault::IRREVOCABLE_LEASES.because(format!(
                "the revocation of {count} lease(s) keeps failing, so their credentials may still \
                 work; \"strongroom read{flag} sys/leases type=irrevocable\" shows the errors"
            )));
        }
    }
    all
}

fn damage(active: &Active) -> Vec<Finding> {
    let mut all = Vec::new();
    if let Err(error) = active.namespaces.shared.quotas.check_undamaged(Kind::LeaseCount) {
        all.push(Fault::DAMAGE.because(&error.public));
    }

    for state in active.namespaces.loaded() {
        let Err(error) = state.mounts.check_undamaged() else { continue };
        let path = &state.namespace.path;
        let subject = if path.is_empty() { String::new() } else { format!("Namespace {path}") };
        all.push(Fault::DAMAGE.about(subject, &error.public));
    }
    all
}

/// Tests what has failed, because no request may come that would notice a repair.
pub async fn watch(active: Arc<Active>) {
    repeat::<()>(Duration::ZERO, async move || {
        active.audit.test_failed_devices().await;
        active.note_if_applying().await;
        Next::After(PERIOD)
    })
    .await;
}
