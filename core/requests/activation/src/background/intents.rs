//! Intents: work that is committed together with a request and carried out afterwards.
//!
//! An intent is a storage entry that is removed in the commit that completes the work. The
//! background worker carries out several intents of each destination at a time. It retries a failed
//! intent after a pause, so that one failure does not delay the others.
//!
//! An intent may change another system, such as a database. Such a call can take effect late, after
//! this node has lost the HA lock. So an activation cancels its calls when it ends, and carries out
//! the intents of the previous activation twice (see [`work`](crate::background::work)).

use std::sync::Arc;

use logical::{Code, INTENTS, Namespace, Result, View, budget, keys_below, read_each};
use mount::{TransactionView, view::is_store_failure};

use crate::{
    active::{
        Active,
        intent_queue::{FOLDERS, OpenIntent},
        namespaces::NamespaceState,
    },
    background::{
        intent_owner::data_prefix,
        scheduler::Scheduler,
        work::{Work, run_in_time},
        workers::{StepResult, catch_panic},
    },
};

/// An intent in a queue of the scheduler.
#[derive(Clone, Eq, Ord, PartialEq, PartialOrd)]
struct Job {
    open: OpenIntent,
    /// The system that the intent calls. `None` until the intent is read.
    destination: Option<String>,
}

impl Job {
    /// Returns the name of the job's queue. Each folder of each namespace has its own, because the
    /// removal of a mount may wait for a plugin, and a shared task for a DR secondary.
    fn queue(&self) -> String {
        let (namespace, key) = Namespace::split_key(&self.open.key);
        let folder = if key.starts_with(INTENTS) {
            key.rsplit_once('/').map(|(folder, _)| folder)
        } else {
            FOLDERS.into_iter().find(|folder| key.starts_with(*folder))
        };
        format!("{namespace} {folder:?} {:?}", self.destination)
    }

    /// Makes an attempt at the intent, or returns the job for the queue of its destination.
    async fn run(self, active: Arc<Active>) -> Option<Self> {
        // After an error, the attempt reads the intent again and handles the error.
        if self.destination.is_none()
            && let Ok(Some(found)) = catch_panic(destination(&active, &self.open.key)).await
        {
            return Some(Self { open: self.open, destination: Some(found) });
        }
        attempt(active, self.open).await;
        None
    }
}

/// Carries out the background work of the intents of all namespaces. Runs until this node stops
/// being active or reloads its state.
pub async fn carry_out_intents(active: Arc<Active>) -> Result<StepResult> {
    let for_jobs = Arc::clone(&active);
    let mut scheduler = Scheduler::new(move |job: Job| job.run(Arc::clone(&for_jobs)));

    loop {
        while let Some(open) = active.intents.next() {
            budget::spend(1).await;
            let job = Job { open, destination: None };
            scheduler.add(&job.queue(), job);
        }

        let moved = tokio::select! {
            ended = scheduler.advance() => ended.flatten(),
            () = active.intents.wait() => None,
        };
        if let Some(job) = moved {
            scheduler.add(&job.queue(), job);
        }
    }
}

/// Returns the system that the intent at `key` calls, if its mount has several.
async fn destination(active: &Active, key: &str) -> Result<Option<String>> {
    let (uuid, key) = Namespace::split_key(key);
    if !key.starts_with(INTENTS) {
        return Ok(None);
    }

    let Some(namespace) = active.namespace(uuid).await? else { return Ok(None) };
    let mut mount = namespace.mounts.by_data_prefix(data_prefix(key));
    if mount.as_ref().is_some_and(|it| it.backend.has_internal_intents()) {
        return Ok(None);
    }

    let transaction = active.begin();
    let view = namespace.view(&transaction);
    let Some(work) = view.peek(key).await? else { return Ok(None) };
    if mount.is_none() {
        mount = namespace.mounts.removed(&view, data_prefix(key)).await?;
    }

    let Some(mount) = mount else { return Ok(None) };
    let mount_view = mount.view(&view);
    mount.backend.intent_destination(&work, &mount_view).await
}

/// Queues the intents that a namespace had when it was loaded.
pub(crate) async fn inherit(
    active: Arc<Active>,
    namespace: Arc<NamespaceState>,
) -> Result<StepResult> {
    let _permit = active.namespaces.readers.acquire().await;
    let transaction = active.begin();
    let prefix = namespace.namespace.storage_prefix();
    active.intents.add_inherited(find(&TransactionView(&transaction), &prefix).await?);

    let cleanups =
        namespace.access.tokens.unfinished_cleanups(&namespace.view(&transaction)).await?;
    active.intents.add_inherited(cleanups.iter().map(|key| format!("{prefix}{key}")).collect());

    active.inherit_sweeps(&namespace).await?;
    Ok(StepResult::Done)
}

/// Returns the storage keys of all intents of the namespace with this storage prefix.
async fn find(root: &dyn View, prefix: &str) -> Result<Vec<String>> {
    let folders = FOLDERS.map(|folder| format!("{prefix}{folder}"));
    let keys = read_each(folders, |folder| async move {
        let names = keys_below(root, &folder, usize::MAX).await?;
        Ok(Some(Vec::from_iter(names.iter().map(|name| format!("{folder}{name}")))))
    });
    Ok(keys.await?.into_iter().flatten().collect())
}

/// Does the background work of the intent at `key` as soon as no other task does so.
pub(crate) async fn run(
    active: &Active,
    namespace: &NamespaceState,
    key: &str,
    work: Work<'_>,
) -> Result<()> {
    let locked = async {
        let _guard = active.intents.running.lock(key).await;
        work.run(active, namespace, active.clock.now()).await
    };
    run_in_time(active, locked).await
}

/// Makes one attempt at an intent, and queues it again after a failure.
async fn attempt(active: Arc<Active>, open: OpenIntent) {
    let (uuid, _) = Namespace::split_key(&open.key);
    let done = match active.namespace(uuid).await {
        Ok(Some(namespace)) => run(&active, &namespace, &open.key, Work::Resume(&open)).await,
        // The deletion of the namespace removes its intents.
        Ok(None) => Ok(()),
        Err(error) => Err(error),
    };
    let Err(error) = done else { return };

    let intent = open.key.clone();
    let mount = mount_path(&active, &open.key);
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

/// Returns the path of the mount that created an intent after that of its namespace, or an
/// empty string if the mount was removed.
fn mount_path(active: &Active, key: &str) -> String {
    let (uuid, key) = Namespace::split_key(key);
    let Some(owner) = active.namespaces.if_loaded(uuid) else { return String::new() };
    let mount = owner.mounts.by_data_prefix(data_prefix(key));
    mount.map(|mount| format!("{}{}", owner.namespace.path, mount.path())).unwrap_or_default()
}
