//! Background work for the roles: the planned switch, and the release of old log records.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use activation::{
    Active,
    background::{StepResult, start, with},
    log_of,
};
use logical::Result;
use replication::{Kind, Receiver};
use tokio::{task::JoinHandle, time::sleep};

use super::{
    begin::take_schedules,
    commands::{Command, IfIncomplete, ReplicationCommand},
};
use crate::{Node, links};

/// Time between two decisions which log records the secondaries still need.
const RELEASE_PERIOD: Duration = Duration::from_secs(1);

/// Creates the receivers of a secondary, and starts the workers of the roles.
pub(crate) fn start_all(active: &Arc<Active>, node: &Weak<Node>) -> Vec<JoinHandle<()>> {
    let mut workers = Vec::new();

    let cache = node.upgrade().and_then(|node| node.facts.cache.clone());
    for kind in Kind::ALL.into_iter().filter(|kind| active.roles.is_secondary(*kind)) {
        let Some(receiver) = active.replication.open_receiver(active, kind, cache.clone()) else {
            continue;
        };
        let node = node.clone();
        let step =
            move |active| promote_when_named(active, node.clone(), kind, Arc::clone(&receiver));
        workers.push(start(active, "taking over from a demoted primary", step));
    }

    if active.roles.is_primary(Kind::Dr) && active.claim.is_some() {
        let name = "taking the schedules of a cluster that has moved";
        workers.push(start(active, name, take_remaining_schedules));
    }

    if active.roles.is_enabled() {
        workers.push(start(active, "releasing the log of replication", with(node, release_log)));
    }
    workers
}

/// Takes the schedules of a cluster that has moved, in case that has failed during the activation.
async fn take_remaining_schedules(active: Arc<Active>) -> Result<StepResult> {
    take_schedules(&active).await?;
    Ok(StepResult::Done)
}

/// Promotes this secondary when it has the last commit of a primary that has named it as successor.
async fn promote_when_named(
    active: Arc<Active>,
    node: Weak<Node>,
    kind: Kind,
    receiver: Arc<Receiver>,
) -> Result<StepResult> {
    let links = links::of(&active, node.clone());
    links.wait_for_handover(kind).await;
    let last = receiver.progress().reached_final().await;

    // Another primary may have been demoted in the meantime.
    let primary = links.status(kind).await?.and_then(|status| status.primary);
    if !primary.is_some_and(|primary| primary.is_connected && primary.is_successor) {
        return Ok(StepResult::Repeat);
    }

    let Some(node) = node.upgrade() else { return Ok(StepResult::Done) };
    let transaction = active.begin();
    let promote = ReplicationCommand::Promote {
        primary_cluster_addr: None,
        if_incomplete: IfIncomplete::Reject,
    };
    Command::begin(&node, &active, &transaction, kind).await?.run(promote).await?;

    transaction.on_commit(Box::new(move || {
        tracing::info!(
            commit = last.number,
            "{kind} replication: this cluster has taken over from its demoted primary"
        );
    }));
    active.commit(transaction).await?;
    Ok(StepResult::Done)
}

/// Tells the log which records all secondaries have applied, and what they can store.
async fn release_log(active: Arc<Active>, node: Weak<Node>) -> Result<StepResult> {
    sleep(RELEASE_PERIOD).await;
    let Some(log) = log_of(&active) else { return Ok(StepResult::Done) };
    let links = links::of(&active, node);

    // A secondary that registers later begins its copy at this commit or after it.
    let mut applied = log.position().number;
    for kind in Kind::ALL {
        for id in links.secondary_ids(kind).await? {
            let needs = active.replication.progress(kind, &id).needs_log_after();
            // `needs` is `None` for a secondary that has not connected in this activation. It may
            // need any record, so 0 keeps them all.
            applied = applied.min(needs.unwrap_or(0));
        }
    }
    log.keep_after(applied);

    // The primary accepts only entries that all secondaries can store. This drops the limits of a
    // secondary that was removed.
    links.enforce_limits().await?;
    Ok(StepResult::Repeat)
}
