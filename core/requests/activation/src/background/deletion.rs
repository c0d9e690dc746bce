//! The deletion of a namespace, in steps of one transaction each.
//!
//! The request has made the namespace and its tokens unreachable, and has stored an intent. The
//! intent stays until the last key is gone, so the next active node continues the deletion:
//!
//! 1. Revoke all leases, including those of tokens. The intent holds the last lease ID. An
//!    operator who forces the deletion restarts this step, and each lease gets one last attempt.
//! 2. Wait until the backends have revoked their secrets and finished their tasks. Then let
//!    external plugins undo their unfinished work. Only an operator ends the wait for a backend
//!    that keeps failing, because the data has the only record of its secrets.
//! 3. Delete the record of the namespace. Each commit in the namespace checks it, so none follows.
//! 4. Delete the keys.

use std::sync::Arc;

use access::{LEASES, RevokeMode};
use jiff::Timestamp;
use logical::{Error, INTENTS, Namespace, PeekView, Result, View, Walk};
use mount::{Mount, PURGE_INTENTS};
use sys::{DeletionProgress, NAMESPACE_DELETIONS, NAMESPACE_RECORDS, NamespaceRecord};

use crate::{
    active::{Active, intent_queue::OpenIntent, namespaces::NamespaceState},
    background::{
        intent_owner::{data_prefix, removed_mount, runs_here},
        last_rollback,
    },
    performance::{self, filtered},
};

/// Number of writes to revoke one lease again.
const LEASE_WRITES: usize = 5;

/// Number of attempts after which the log and the health report say that a deletion waits. They
/// take about a minute.
const QUIET_ATTEMPTS: u32 = 6;

/// Does the next step of a deletion. Each write of the intent queues it again.
/// `root` is the view of the root namespace.
pub(super) async fn resume(
    active: &Active,
    root: &dyn View,
    open: &OpenIntent,
    now: Timestamp,
) -> Result<()> {
    let key = open.key.as_str();
    let uuid = key.strip_prefix(NAMESPACE_DELETIONS).unwrap_or(key);
    let Some(progress) = root.get(key).await? else {
        // A changed path filter can bring a namespace back to a secondary, and end its deletion.
        if let Some(namespace) = active.namespaces.if_loaded(uuid) {
            *namespace.deletion_obstacle.lock() = None;
        }
        return Ok(());
    };
    let view = root.in_namespace(&Namespace::storage_prefix_of(uuid))?;

    let Some(record) = NamespaceRecord::by_uuid(root, uuid).await? else {
        // Step 4: the record is gone, so only the keys are left.
        let has_erased = filtered::erase_namespace(root, uuid, &[]).await?;
        return if has_erased { root.put(key, progress) } else { root.delete(key) };
    };
    let Some(namespace) = active.namespace(uuid).await? else { return Err(mount::conflict()) };

    // Step 1: revoke the next leases.
    let leases = &namespace.access.leases;
    let gives_up = match DeletionProgress::decode(&progress) {
        DeletionProgress::Revoking(after) => {
            let last = leases.revoke_all(&*view, &after, RevokeMode::Queued, now).await?;
            let next = last.map_or(DeletionProgress::Waiting, DeletionProgress::Revoking);
            return root.put(key, next.encode());
        }
        DeletionProgress::Forcing(after) => {
            let last = leases.revoke_all(&*view, &after, RevokeMode::Forced, now).await?;
            let next = last.map_or(DeletionProgress::Forced, DeletionProgress::Forcing);
            return root.put(key, next.encode());
        }
        DeletionProgress::Waiting => false,
        DeletionProgress::Forced => true,
    };

    // Step 2: wait for the backends.
    if !gives_up {
        revoke_again(&namespace, &*view, now).await?;
    }

    // Leases are checked first, because the revocation of a lease may create a task. The deletion
    // always waits for leases, but for tasks and secondaries only until it is forced.
    let has_leases = has_keys(&*view, LEASES).await?;
    let has_tasks = has_tasks(active, &namespace, &*view).await?;
    let obstacle = if has_leases {
        Some("the revocation of leases, whose credentials may still work")
    } else if gives_up {
        None
    } else if has_tasks {
        Some("the background work of a mount")
    } else {
        is_needed_by_secondary(active, &namespace, &*view).await?.then_some("a secondary")
    };

    let is_reported = open.failures >= QUIET_ATTEMPTS;
    *namespace.deletion_obstacle.lock() = obstacle.filter(|_| is_reported);
    if let Some(obstacle) = obstacle {
        if is_reported {
            tracing::warn!(
                namespace = record.path,
                "the deletion of a namespace waits for {obstacle}; remove the cause, or give up \
                 with \"strongroom namespace delete -force\""
            );
        }
        active.intents.retry(open.clone());
        return Ok(());
    }

    let mounts = mounts_with_data(&namespace, &PeekView(&*view)).await?;
    // On `false`, `last_rollback::run` has queued this intent again, or has put it on hold.
    if !last_rollback::run(active, &namespace.namespace, &mounts, open).await? {
        return Ok(());
    }
    if has_tasks {
        tracing::error!(
            namespace = record.path,
            "the server gives up unfinished background work of a deleted namespace; check external \
             systems for objects that its mounts have created"
        );
    }

    // Step 3: delete the record.
    root.delete(&format!("{NAMESPACE_RECORDS}{uuid}"))?;
    active.namespaces.remove_on_commit(root, &namespace);
    root.put(key, progress)
}

/// Returns the mounts of a namespace, and those that are disabled and still have their data.
async fn mounts_with_data(namespace: &NamespaceState, view: &dyn View) -> Result<Vec<Arc<Mount>>> {
    let mut mounts = namespace.mounts.routes().all().to_vec();
    let mut walk = Walk::new(view, PURGE_INTENTS);
    while let Some(name) = walk.next().await? {
        let key = format!("{PURGE_INTENTS}{name}");
        // Damage must not stop the deletion.
        let removed = Error::unless_damaged(removed_mount(namespace, view, &key).await)?;
        mounts.extend(removed.flatten());
    }
    Ok(mounts)
}

/// Repeats the revocation of some leases that have failed too often.
async fn revoke_again(namespace: &NamespaceState, view: &dyn View, now: Timestamp) -> Result<()> {
    let leases = &namespace.access.leases;
    let failed = leases.irrevocable(view).await?;

    for (id, _) in failed.iter().take(view.writes_max() / LEASE_WRITES) {
        leases.revoke(view, id, RevokeMode::Queued, now).await?;
    }
    Ok(())
}

/// Reports whether the namespace has tasks that this cluster carries out.
async fn has_tasks(active: &Active, namespace: &NamespaceState, view: &dyn View) -> Result<bool> {
    let mut walk = Walk::new(view, INTENTS);
    while let Some(name) = walk.next().await? {
        let key = format!("{INTENTS}{name}");
        let mount = namespace.mounts.by_data_prefix(data_prefix(&key));
        if mount.is_none_or(|mount| runs_here(active, &mount, &key)) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Reports whether a performance secondary still needs the data of an enabled or disabled mount.
async fn is_needed_by_secondary(
    active: &Active,
    namespace: &NamespaceState,
    view: &dyn View,
) -> Result<bool> {
    for mount in mounts_with_data(namespace, &PeekView(view)).await? {
        if performance::is_awaited(active, &mount).await? {
            return Ok(true);
        }
    }
    Ok(false)
}

async fn has_keys(view: &dyn View, folder: &str) -> Result<bool> {
    Ok(Walk::new(view, folder).with_page_size(1).next().await?.is_some())
}
