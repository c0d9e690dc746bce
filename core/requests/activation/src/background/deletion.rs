//! The deletion of a namespace, in steps of one transaction each.
//!
//! The request has made the namespace and its tokens unreachable, and has stored an intent. The
//! intent stays until the last key is gone, so the next active node continues the deletion:
//!
//! 1. Revoke all leases, including those of tokens. The intent holds the last lease ID.
//! 2. Wait until the backends have revoked their secrets and finished their tasks. Then let
//!    external plugins undo their unfinished work. Only an operator ends the wait for a backend
//!    that keeps failing, because the data has the only record of its secrets.
//! 3. Delete the record of the namespace. Each commit in the namespace checks it, so none follows.
//! 4. Delete the keys.

use std::sync::Arc;

use access::{LEASES, RevokeMode};
use bytes::Bytes;
use jiff::Timestamp;
use logical::{Error, INTENTS, Namespace, PeekView, Result, View, Walk};
use mount::{Mount, PURGE_INTENTS};
use sys::{
    DELETION_FORCED, DELETION_WAITING, NAMESPACE_DELETIONS, NAMESPACE_RECORDS, NamespaceRecord,
};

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

/// Number of attempts after which the log reports that a deletion waits.
const QUIET_ATTEMPTS: u32 = 10;

/// Whether a deletion still waits for backends that keep failing.
#[derive(Clone, Copy, PartialEq)]
enum Patience {
    Waits,
    /// An operator has forced the deletion.
    GivesUp,
}

/// Does the next step of a deletion. Each write of the intent queues it again.
/// `root` is the view of the root namespace.
pub(super) async fn resume(
    active: &Active,
    root: &dyn View,
    open: &OpenIntent,
    now: Timestamp,
) -> Result<()> {
    let key = open.key.as_str();
    let Some(progress) = root.get(key).await? else { return Ok(()) };
    let uuid = key.strip_prefix(NAMESPACE_DELETIONS).unwrap_or(key);
    let view = root.in_namespace(&Namespace::storage_prefix_of(uuid))?;

    let Some(record) = NamespaceRecord::by_uuid(root, uuid).await? else {
        // Step 4: the record is gone, so only the keys are left.
        let has_erased = filtered::erase_namespace(root, uuid, &[]).await?;
        return if has_erased { root.put(key, progress) } else { root.delete(key) };
    };
    let Some(namespace) = active.namespace(uuid).await? else { return Err(mount::conflict()) };

    // Step 1: revoke the next leases.
    if progress != DELETION_WAITING && progress != DELETION_FORCED {
        let after = String::from_utf8_lossy(&progress);
        let last = namespace.access.leases.revoke_all(&*view, &after, now).await?;
        return root.put(key, last.map_or(Bytes::from(DELETION_WAITING), Bytes::from));
    }

    // Step 2: wait for the backends.
    let gives_up = progress == DELETION_FORCED;
    let patience = if gives_up { Patience::GivesUp } else { Patience::Waits };
    // A forced deletion revokes the failed leases by force, one batch in each commit. Writing
    // the intent queues the next batch.
    if revoke_again(&namespace, &*view, patience, now).await? && gives_up {
        return root.put(key, progress);
    }

    // Leases are checked first, because the revocation of a lease may create a task. The deletion
    // always waits for leases, but for tasks and secondaries only until it is forced.
    let has_leases = has_keys(&*view, LEASES).await?;
    let has_tasks = has_tasks(active, &namespace, &*view).await?;
    if has_leases
        || (!gives_up && (has_tasks || is_needed_by_secondary(active, &namespace, &*view).await?))
    {
        if !gives_up && open.failures >= QUIET_ATTEMPTS {
            tracing::warn!(
                namespace = record.path,
                "the deletion of a namespace waits for revocations, background work or a \
                 secondary; remove the cause, or give up with \"strongroom namespace delete -force\""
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

/// Repeats the revocation of some leases that have failed too often. Reports whether there are any.
async fn revoke_again(
    namespace: &NamespaceState,
    view: &dyn View,
    patience: Patience,
    now: Timestamp,
) -> Result<bool> {
    let leases = &namespace.access.leases;
    let failed = leases.irrevocable(view).await?;
    let mode = match patience {
        Patience::Waits => RevokeMode::Queued,
        Patience::GivesUp => RevokeMode::Forced,
    };

    for (id, _) in failed.iter().take(view.writes_max() / LEASE_WRITES) {
        if patience == Patience::GivesUp {
            tracing::error!(
                namespace = &*namespace.namespace.path,
                lease = %id,
                "the server tries for the last time to revoke a lease of a deleted namespace; check \
                 the external system for its secret"
            );
        }
        leases.revoke(view, id, mode, now).await?;
    }
    Ok(!failed.is_empty())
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
