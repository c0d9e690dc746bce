//! The periodic health checks of an unsealed node, and those of an active node.
//!
//! The checks hold the node and its parts only while they run, so that the node can be dropped.

use std::sync::Arc;

use health_checks::Scheduler;
use tokio::task::JoinHandle;

use crate::{
    Node,
    active::Active,
    facts::state::Unsealed,
    health::{
        active::{AuditCheck, ChangeSetCheck},
        issuers::IssuerCheck,
        rollback, seals, successor,
    },
    readiness::rounds,
    roles::relay,
};

/// Starts the checks that run until the node is sealed.
pub(super) fn start_while_unsealed(node: &Node, unsealed: Arc<Unsealed>) {
    let mut checks = Scheduler::new(rounds::check(Arc::downgrade(&node.rounds)));
    checks.add(seals::check(Arc::downgrade(&node.seal_proofs), unsealed.barrier.clone()));
    if node.facts.watches_for_rollback() {
        checks.add(rollback::check(Arc::downgrade(&node.rollback), unsealed.barrier.clone()));
    }
    if node.has_ha() {
        checks.add(successor::check(Arc::downgrade(&node.facts)));
    }

    let node = node.weak_self.clone();
    tokio::spawn(async move {
        tokio::select! {
            biased;
            () = unsealed.wait_for_seal() => {}
            () = checks.run() => {}
        }
        if let Some(node) = node.upgrade() {
            node.facts.protection.end_proofs();
            node.rounds.forget().await;
        }
    });
}

/// Starts the checks of an activation. They run until the returned task is aborted.
pub(super) fn start_while_active(node: &Node, active: &Arc<Active>) -> JoinHandle<()> {
    // What has stopped the previous active node may stop this one too.
    if successor::take_audit_outage(&node.facts) {
        active.audit.suspect_devices();
    }

    let mut checks = Scheduler::new(AuditCheck(Arc::clone(active)));
    checks.add(ChangeSetCheck(Arc::clone(active)));
    if !active.roles.is_dr_secondary() && active.performance.has_data() {
        checks.add(IssuerCheck(Arc::clone(active)));
    }
    if active.roles.relays {
        checks.add(relay::check(node.weak_self.clone(), Arc::clone(active)));
    }
    tokio::spawn(checks.run())
}
