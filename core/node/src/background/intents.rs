//! Intents: work that is committed together with a request and carried out afterwards.
//!
//! An intent is a storage entry that is removed in the commit that completes the work. The
//! background worker carries out several intents at a time. It retries a failed intent after a
//! pause, so that one failure does not delay the others.
//!
//! An intent may change another system, such as a database. Such a call can take effect late, after
//! this node has lost the HA lock. So an activation cancels its calls when it ends, and carries out
//! the intents of the previous activation twice (see [`work`](crate::background::work)).

use std::sync::Arc;

use barrier::Transaction;
use logical::{Code, Error, Result, View, Walk};
use mount::view::is_store_failure;
use tokio::{task::JoinSet, time::Instant};

use crate::{
    active::{
        Active,
        intent_queue::{FOLDERS, OpenIntent},
    },
    background::{
        work::{Work, data_prefix, run_in_time},
        workers::StepResult,
    },
    errors::{is_deposed, no_longer_active},
};

/// Maximum number of intents that the background worker carries out at the same time.
const RUNNING_MAX: usize = 16;

/// Carries out the background work of all existing and new intents. Runs until this node stops
/// being active or reloads its state.
pub(crate) async fn carry_out(active: Arc<Active>) -> Result<StepResult> {
    let transaction = active.begin();
    for namespace in active.namespaces.all() {
        active.intents.add_inherited(find(&namespace.view(&transaction)).await?);
    }
    let mut running = JoinSet::new();
    loop {
        while running.len() < RUNNING_MAX
            && let Some(open) = active.intents.next()
        {
            running.spawn(attempt(Arc::clone(&active), open));
        }
        tokio::select! {
            Some(_) = running.join_next() => {}
            () = active.intents.wait(), if running.len() < RUNNING_MAX => {}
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
    let key = awaited.unwrap_or_default();
    active.commit_awaiting(transaction, &key).await.map_err(|error| {
        // Nothing was written, so the request can be sent to the node that is active now.
        let has_successor = is_deposed(&error) && !active.leader_lease.is_unlimited();
        if has_successor { no_longer_active() } else { error }
    })?;
    if key.is_empty() {
        return Ok(());
    }
    let open = OpenIntent { at: Instant::now(), key, failures: 0 };
    Box::pin(run(active, &open)).await.map_err(|error| unfinished(&error))
}

/// Returns the error for a committed request that has waited for background work which failed.
/// Neither the client nor the pipeline may repeat such a request.
fn unfinished(error: &Error) -> Error {
    const TEXT: &str = "the request is accepted, but a part of it is not done yet; the server \
                        completes it later, so do not send the request again";
    let public = match error.code {
        // The backend describes the problem.
        Code::Upstream | Code::InvalidRequest => format!("{TEXT}: {error}"),
        _ => TEXT.to_owned(),
    };
    // The source is a text, because the pipeline repeats a request after an error that contains a
    // conflict.
    Error::unconfirmed(public, error.with_cause())
}

/// Carries out the background work of an intent as soon as no other task does so.
async fn run(active: &Active, open: &OpenIntent) -> Result<()> {
    let work = async {
        let _guard = active.intents.lock(&open.key).await;
        let namespace = active.namespaces.owner_of(&open.key);
        Work::Resume(open).run(active, namespace, active.clock.now()).await
    };
    run_in_time(active, work).await
}

async fn attempt(active: Arc<Active>, open: OpenIntent) {
    let Err(error) = run(&active, &open).await else { return };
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
