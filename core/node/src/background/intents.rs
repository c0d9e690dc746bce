//! Intents: work that is committed together with a request and carried out afterwards.
//!
//! An intent is a storage entry that is removed in the commit that completes the work. The
//! background worker carries out several intents of each mount at a time. It retries a failed intent
//! after a pause, so that one failure does not delay the others.
//!
//! An intent may change another system, such as a database. Such a call can take effect late, after
//! this node has lost the HA lock. So an activation cancels its calls when it ends, and carries out
//! the intents of the previous activation twice (see [`work`](crate::background::work)).

use std::sync::Arc;

use barrier::Transaction;
use logical::{Code, INTENTS, Result, View, Walk, budget};
use mount::view::is_store_failure;

use crate::{
    active::{
        Active,
        intent_queue::{FOLDERS, OpenIntent},
    },
    background::{
        awaited::Awaited,
        scheduler::Scheduler,
        work::{Work, data_prefix, run_in_time},
        workers::StepResult,
    },
    errors::{is_deposed, no_longer_active},
};

/// Carries out the background work of all existing and new intents. Runs until this node stops
/// being active or reloads its state.
pub(crate) async fn carry_out(active: Arc<Active>) -> Result<StepResult> {
    let transaction = active.begin();
    for namespace in active.namespaces.all() {
        active.intents.add_inherited(find(&namespace.view(&transaction)).await?);
    }
    let for_jobs = Arc::clone(&active);
    let mut scheduler = Scheduler::new(move |open| attempt(Arc::clone(&for_jobs), open));
    loop {
        while let Some(open) = active.intents.next() {
            budget::spend(1).await;
            // The intents of the server itself call no backend, and share one queue.
            let mount = if open.key.starts_with(INTENTS) { data_prefix(&open.key) } else { "" };
            scheduler.add(mount, open.clone());
        }
        tokio::select! {
            () = scheduler.advance() => {}
            () = active.intents.wait() => {}
        }
    }
}

/// Returns the storage keys of all unfinished background work.
async fn find(view: &dyn View) -> Result<Vec<String>> {
    let mut keys = Vec::new();
    for folder in FOLDERS {
        let mut walk = Walk::new(view, folder);
        while let Some(key) = walk.next().await? {
            keys.push(format!("{folder}{key}"));
        }
    }
    Ok(keys)
}

/// Commits the transaction of a request, then carries out the intent `awaited` before the response
/// is sent.
pub(crate) async fn commit(
    active: &Active,
    transaction: Transaction,
    awaited: Option<String>,
) -> Result<()> {
    let awaited = match awaited {
        Some(key) => Some(Box::new(Box::pin(Awaited::prepare(active, &transaction, key)).await?)),
        None => None,
    };
    let key = awaited.as_ref().map_or("", |awaited| &awaited.open.key);
    active.commit_awaiting(transaction, key).await.map_err(|error| {
        // Nothing was written, so the request can be sent to the node that is active now.
        let has_successor = is_deposed(&error) && !active.leader_lease.is_unlimited();
        if has_successor { no_longer_active() } else { error }
    })?;
    match &awaited {
        Some(awaited) => Box::pin(awaited.run(active)).await,
        None => Ok(()),
    }
}

/// Does the background work of the intent at `key` as soon as no other task does so.
pub(crate) async fn run(active: &Active, key: &str, work: Work<'_>) -> Result<()> {
    let locked = async {
        let _guard = active.intents.lock(key).await;
        work.run(active, active.namespaces.owner_of(key), active.clock.now()).await
    };
    run_in_time(active, locked).await
}

async fn attempt(active: Arc<Active>, open: OpenIntent) {
    let Err(error) = run(&active, &open.key, Work::Resume(&open)).await else { return };
    let (intent, mount) = (open.key.clone(), mount_path(&active, &open.key));
    let pause = active.intents.retry(open).as_secs();
    // The storage layers already log storage failures.
    if !is_store_failure(&error) && error.code != Code::Standby {
        let error = error.with_cause();
        tracing::error!(
            intent,
            mount,
            error,
            "background work of a mount failed, retrying in {pause} s; fix the cause or disable \
             the mount"
        );
    }
}

/// Returns the path of the mount that created an intent, or an empty string if the mount was
/// removed.
fn mount_path(active: &Active, key: &str) -> String {
    let mount = active.namespaces.owner_of(key).mounts.by_data_prefix(data_prefix(key));
    mount.map(|mount| mount.path().to_owned()).unwrap_or_default()
}
