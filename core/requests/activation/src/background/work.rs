//! Background work that changes the storage, one transaction at a time.

use std::sync::Arc;

use access::{LeaseId, REVOKE_INTENTS, UndeliveredLease};
use barrier::Transaction;
use jiff::Timestamp;
use logical::{BackgroundCall, Error, INTENTS, LOCAL, Namespace, Result, View, budget};
use mount::{Mount, PURGE_INTENTS};
use sys::NAMESPACE_DELETIONS;
use tokio::time::timeout;

use crate::{
    active::{
        Active,
        intent_queue::{OpenIntent, written_intents},
        namespaces::{NamespaceState, WriteOrigin},
        removals::mount_of_counter,
    },
    background::{
        awaited::Awaited,
        deletion, dr_wait,
        intent_owner::{
            REMOVED_FAILURES_MAX, awaits_release, data_prefix, is_local, is_primary, removed_mount,
            runs_here,
        },
        last_rollback, rotation,
        workers::catch_panic,
    },
    performance,
    waits::ATTEMPT_TIME,
};

/// Who carries out an intent.
#[derive(Clone, Copy, PartialEq)]
enum Runner {
    /// The request that has stored the intent. A hold makes it fail.
    Request,
    /// A background worker. A hold makes the intent wait.
    Worker,
}

/// Background work of one namespace that fits into one transaction.
#[derive(Clone, Copy)]
pub enum Work<'w> {
    /// Background work that revokes an expired lease.
    Expire(&'w LeaseId),
    /// Background work that records that the revocation of a lease has failed.
    Failed(&'w LeaseId, &'w Error),
    /// Carry out an intent: background work that a request has stored.
    Resume(&'w OpenIntent),
    /// Carry out an intent that a request waits for, and give its lease the full lifetime.
    Awaited(&'w Awaited),
    /// Revoke the lease of a failed request, and drop the intent at this key.
    Abandon(&'w str, &'w UndeliveredLease),
    /// Run the periodic maintenance of a mount.
    Periodic(&'w Mount),
}

impl Work<'_> {
    /// Does the background work in a transaction and commits it. Retries after conflicts.
    pub async fn run(
        self,
        active: &Active,
        namespace: &NamespaceState,
        now: Timestamp,
    ) -> Result<()> {
        mount::retry_conflicts(|_| async move {
            // The maintenance of thousands of mounts may read nothing, but must yield too.
            budget::spend(1).await;
            // A performance secondary may apply a change set meanwhile. The check of the mark below
            // then returns a conflict, and the work runs again.
            let mark = active.performance.whole().await;
            let transaction = self.begin(active);
            let view = namespace.view(&transaction);

            let done = catch_panic(self.attempt(active, namespace, &view, now)).await;
            active.performance.check(mark).and(done)?;

            if self.may_use_reserve(namespace, &transaction) {
                transaction.allow_reserve();
            }
            namespace.admit(&transaction, WriteOrigin::Background).await?;
            active.commit(transaction).await
        })
        .await
    }

    /// Reports whether the commit may use the disk space that a full storage keeps in reserve. Only
    /// work that completes a revocation or an accepted task may. A task that writes secrets in many
    /// steps, such as a KV upgrade, would use up the reserve.
    fn may_use_reserve(self, namespace: &NamespaceState, transaction: &Transaction) -> bool {
        let open = match self {
            Self::Periodic(_) | Self::Failed(..) => return false,
            Self::Expire(_) | Self::Awaited(_) | Self::Abandon(..) => return true,
            Self::Resume(open) => open,
        };
        let (_, key) = Namespace::split_key(&open.key);
        if !key.starts_with(INTENTS) {
            return true;
        }

        // A task counts as one with many steps if it stores a further intent and also writes the
        // data of a secrets engine (`logical/`). It gets the reserve only if all tasks of its
        // backend free space.
        let mount = namespace.mounts.by_data_prefix(data_prefix(key));
        mount.is_some_and(|mount| mount.backend.intents_free_space())
            || !(writes_below(transaction, INTENTS) && writes_below(transaction, "logical/"))
    }

    fn begin(self, active: &Active) -> Transaction {
        match self {
            // A performance secondary deletes the record of a namespace itself, which is shared.
            Self::Resume(open) if open.key.starts_with(NAMESPACE_DELETIONS) => {
                active.begin().replicated().after_failures(open.failures)
            }
            Self::Resume(open) => active.begin().after_failures(open.failures),
            _ => active.begin(),
        }
    }

    async fn attempt(
        self,
        active: &Active,
        namespace: &NamespaceState,
        view: &dyn View,
        now: Timestamp,
    ) -> Result<()> {
        let leases = &namespace.access.leases;
        match self {
            Self::Expire(id) => leases.expire(view, id, now).await,
            Self::Failed(id, error) => leases.record_failure(view, id, error, now).await,
            Self::Resume(open) => resume(active, namespace, view, open, Runner::Worker, now).await,
            Self::Awaited(Awaited { open, lease }) => {
                resume(active, namespace, view, open, Runner::Request, now).await?;
                let Some(lease) = lease else { return Ok(()) };
                leases.deliver(view, lease).await
            }
            Self::Abandon(key, lease) => {
                // If the lease is gone, its backend has revoked it already, and may have replaced
                // the intent by one that undoes the work. That intent must stay.
                if !leases.abandon(view, lease, now).await? {
                    return Ok(());
                }
                let (_, key) = Namespace::split_key(key);
                view.delete(key)
            }
            Self::Periodic(mount) => maintain(active, mount, view, now).await,
        }
    }
}

/// Reports whether a transaction writes below a folder of any namespace.
fn writes_below(transaction: &Transaction, folder: &str) -> bool {
    !written_intents(transaction, &[folder]).is_empty()
}

/// Runs the periodic maintenance of a mount.
async fn maintain(active: &Active, mount: &Mount, view: &dyn View, now: Timestamp) -> Result<()> {
    let mount_view = mount.view(view);
    // A rotation changes shared data, so a backend starts one only if `is_primary` is true. The
    // flag is also false while the undo window delays the rotations of the mount.
    let is_primary = is_primary(active, mount) && !active.hold().delays(mount);

    let call = BackgroundCall { mount: &mount.info, view: &mount_view, now, is_primary };
    mount.backend.periodic(call).await
}

/// Runs background work with a timeout, and cancels it when the activation ends. Then the next
/// activation does the work.
pub(crate) async fn run_in_time(
    active: &Active,
    work: impl Future<Output = Result<()>>,
) -> Result<()> {
    match timeout(ATTEMPT_TIME, active.while_leading(work)).await {
        Ok(done) => done?,
        Err(late) => Err(Error::unavailable("the background work of the mount timed out", late)),
    }
}

/// Carries out the background work of an intent, and removes the intent in the same transaction.
async fn resume(
    active: &Active,
    namespace: &NamespaceState,
    view: &dyn View,
    open: &OpenIntent,
    runner: Runner,
    now: Timestamp,
) -> Result<()> {
    let (_, key) = Namespace::split_key(&open.key);
    if key.starts_with(NAMESPACE_DELETIONS) && namespace.namespace.is_root() {
        return Box::pin(deletion::resume(active, view, open, now)).await;
    }
    if key.starts_with(REVOKE_INTENTS) {
        return namespace.access.leases.resume(view, key, now).await;
    }
    if let Some(prefix) = mount_of_counter(key) {
        return Box::pin(active.continue_sweep(namespace, view, prefix, now)).await;
    }
    if key.starts_with(PURGE_INTENTS) {
        return Box::pin(purge(active, namespace, view, open, key)).await;
    }

    resume_in_backend(active, namespace, view, open, runner, now).await
}

/// Lets the backend of a mount carry out its intent, unless the intent must wait.
///
/// The previous activation may have sent a call to another system that takes effect after the
/// present call. An intent of that activation therefore stays stored, and is carried out again a
/// minute later. If a request replaces it in the meantime, the new work is carried out twice.
async fn resume_in_backend(
    active: &Active,
    namespace: &NamespaceState,
    view: &dyn View,
    open: &OpenIntent,
    runner: Runner,
    now: Timestamp,
) -> Result<()> {
    let (_, key) = Namespace::split_key(&open.key);
    let prefix = data_prefix(key);
    // The intents of a staging mount wait until the request has filled the mount.
    if active.intents.hold_if(open, || active.detached.staging.lock().contains(prefix)) {
        return Ok(());
    }

    let Some(work) = view.get(key).await? else { return Ok(()) };
    let mount = match namespace.mounts.by_data_prefix(prefix) {
        Some(mount) => mount,
        None => match Box::pin(find_removed_mount(active, namespace, view, open)).await? {
            Some(mount) => mount,
            None => return Ok(()),
        },
    };

    if runner == Runner::Request {
        active.hold().check(&mount)?;
    } else if active.intents.hold_if(open, || must_wait(active, namespace, &mount, open)) {
        return Ok(());
    }
    dr_wait::before_task(active, &mount, key).await;
    // On a performance secondary, a shared intent stays stored in case of a promotion.
    if !runs_here(active, &mount, key) {
        return Ok(());
    }

    // The deletion commits together with the work. An inherited intent that changes another system
    // stays stored for its second run.
    if mount.backend.has_internal_intents() || !active.intents.is_due_again(&open.key) {
        view.delete(key)?;
    }
    let mount_view = mount.view(view);
    if runner == Runner::Worker {
        Box::pin(rotation::check_stored(active, namespace, &mount, &mount_view, key)).await?;
    }

    let is_primary = is_primary(active, &mount);
    let call = BackgroundCall { mount: &mount.info, view: &mount_view, now, is_primary };
    mount.backend.resume(&work, call).await
}

/// Reports whether the hold of the cluster, that of a recovered mount or the undo window keeps a
/// background worker from an intent.
fn must_wait(
    active: &Active,
    namespace: &NamespaceState,
    mount: &Mount,
    open: &OpenIntent,
) -> bool {
    if active.hold().holds(mount) {
        return true;
    }

    let (_, key) = Namespace::split_key(&open.key);
    // An operator may release the mount at this moment, so its record is looked up again.
    if awaits_release(mount, key)
        && namespace.mounts.by_data_prefix(data_prefix(key)).is_none_or(|it| it.record.is_held)
    {
        return true;
    }

    // A rotation that a restored snapshot had pending would set an outdated password.
    open.is_inherited && !is_local(key) && active.hold().delays(mount)
}

/// Returns the removed mount that must carry out an intent. Returns `None` after it has dropped the
/// intent, or has done a step of the recovery to which the intent belongs.
async fn find_removed_mount(
    active: &Active,
    namespace: &NamespaceState,
    view: &dyn View,
    open: &OpenIntent,
) -> Result<Option<Arc<Mount>>> {
    let (_, key) = Namespace::split_key(&open.key);
    if sys::resume_recovery(view, key, active.roles.owns_shared_data()).await? {
        return Ok(None);
    }

    let mount = namespace.mounts.removed(view, data_prefix(key)).await?;
    let mount = mount.filter(|it| open.failures < REMOVED_FAILURES_MAX && !awaits_release(it, key));
    if mount.is_none() {
        tracing::error!(
            intent = open.key,
            "the server gives up unfinished background work of a mount that no longer exists; \
             check external systems for objects that the mount has created"
        );
        view.delete(key)?;
    }
    Ok(mount)
}

/// Deletes data of a removed mount, unless its backend still needs it. `key` is the key of the intent.
async fn purge(
    active: &Active,
    namespace: &NamespaceState,
    view: &dyn View,
    open: &OpenIntent,
    key: &str,
) -> Result<()> {
    let removed = removed_mount(namespace, view, key).await?;
    if is_mount_data_needed(active, namespace, view, key).await? {
        // Nobody can release a removed mount, so its held intents are queued to be dropped.
        if removed.is_some_and(|mount| mount.record.is_held) {
            active.intents.release();
        }
        active.intents.retry(open.clone());
        return Ok(());
    }

    if !last_rollback::run(active, &namespace.namespace, removed.as_slice(), open).await? {
        return Ok(());
    }
    namespace.mounts.forget_removed(view, key);
    performance::filtered::purge(view, key).await
}

/// Reports whether a removed mount still has intents or leases, whose backend needs the data of the
/// mount. `key` is the key of the intent to delete that data.
pub async fn is_mount_data_needed(
    active: &Active,
    namespace: &NamespaceState,
    view: &dyn View,
    key: &str,
) -> Result<bool> {
    let Some(prefix) = view.get(key).await? else { return Ok(false) };
    let prefix = String::from_utf8_lossy(&prefix);
    let Some(mount) = namespace.mounts.removed(view, &prefix).await? else { return Ok(false) };
    if active.detached.running.contains(&mount.record.uuid) {
        return Ok(true);
    }

    // Leases are checked first, because the revocation of a lease may create an intent.
    for path in mount.record.former_paths.iter().chain([&mount.info.path]) {
        if namespace.access.leases.has_any_of(view, &prefix, path).await? {
            return Ok(true);
        }
    }
    for folder in [format!("{INTENTS}{prefix}"), format!("{INTENTS}{LOCAL}{prefix}")] {
        if runs_here(active, &mount, &folder) && !view.list(&folder, "", 1).await?.keys.is_empty() {
            return Ok(true);
        }
    }

    performance::is_awaited(active, &mount).await
}
