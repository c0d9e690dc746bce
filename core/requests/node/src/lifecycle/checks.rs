//! The periodic health checks of an unsealed node, and those of an active node.
//!
//! The checks hold the node and its parts only while they run, so that the node can be dropped.

use std::{future::pending, sync::Arc};

use activation::{
    Active,
    background::{spawn, watch_usage},
};
use supervision::{
    cluster::{lock_outage, sharing::original},
    facts::state::Unsealed,
    health::{self, issuers, rollback, seals, successor},
    readiness::rounds,
};
use tokio::task::JoinHandle;

use crate::{Node, roles::relay};

/// Starts the checks that run until the node is sealed.
pub(super) fn start_while_unsealed(node: &Node, unsealed: Arc<Unsealed>) {
    let probes = rounds::watch(Arc::downgrade(&node.rounds));
    let proofs = seals::watch(Arc::downgrade(&node.seal_proofs), unsealed.barrier.clone());
    let rollbacks = rollback::watch(Arc::downgrade(&node.rollback), unsealed.barrier.clone());
    let outages = successor::watch(Arc::downgrade(&node.facts));
    let watches_for_rollback = node.facts.watches_for_rollback();
    let has_ha = node.has_ha();

    let copy_check = original::watch(Arc::downgrade(&node.facts), Arc::clone(&unsealed));
    let may_be_copy = has_ha && node.facts.may_have_rival();
    let lock_outages = lock_outage::watch(Arc::downgrade(&node.facts));
    // The end of this check must not end the other checks.
    let copy_check = async {
        copy_check.await;
        pending().await
    };

    let node = node.weak_self.clone();
    let watched = Arc::clone(&unsealed);
    let checks = async move {
        tokio::select! {
            biased;
            () = watched.wait_for_seal() => {}
            () = probes => {}
            () = proofs => {}
            () = rollbacks, if watches_for_rollback => {}
            () = outages, if has_ha => {}
            () = copy_check, if may_be_copy => {}
            () = lock_outages, if may_be_copy => {}
        }
        if let Some(node) = node.upgrade() {
            node.facts.protection.end_proofs();
            node.rounds.forget().await;
        }
    };
    tokio::spawn(unsealed.scope(checks));
}

/// Starts the checks of an activation. They run until the returned tasks are aborted.
pub(super) fn start_while_active(node: &Node, active: &Arc<Active>) -> Vec<JoinHandle<()>> {
    // If the audit devices have failed on the previous active node, they may fail here too. So all
    // of them are tested.
    if successor::take_audit_outage(&node.facts) {
        active.audit.suspect_devices();
    }

    let mut tasks = vec![spawn(active, health::active::watch(Arc::clone(active)))];
    if !active.roles.is_dr_secondary() && active.performance.has_data() {
        tasks.push(spawn(active, issuers::watch(Arc::clone(active))));
        tasks.push(spawn(active, watch_usage(Arc::clone(active))));
    }
    if active.roles.relays {
        tasks.push(spawn(active, relay::watch(node.weak_self.clone(), Arc::clone(active))));
    }
    tasks
}
