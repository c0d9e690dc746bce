//! Checks the rotation of a credential against the storage backend, the seals and all other mounts.

use std::sync::Arc;

use activation::{Active, background::accounts_at_risk};
use barrier::Transaction;
use logical::{Memo, Operation, Response, Result, RotationCheck, View};
use mount::{Mount, MountClass, NamespaceView};

use crate::stages::Authorized;

/// A mount whose credentials a rotation may affect.
struct SimilarMount<'t> {
    /// Path of the mount, with that of its namespace.
    path: String,
    mount: Arc<Mount>,
    namespace_view: NamespaceView<'t>,
}

/// Checks a task that may rotate a credential, before the commit stores the task.
///
/// The storage backend, a seal or another mount may use the same credential. The client must then
/// confirm the rotation, if it is able to, and gets the effects as warnings.
pub(super) async fn check(
    active: &Active,
    request: &Authorized<'_>,
    mount_view: &dyn View,
    memo: &Memo,
    response: &mut Response,
) -> Result<()> {
    // A task with a lease creates a new credential, which no other cluster uses.
    if response.lease.is_none() {
        active.hold().check_rotation(&request.target.mount).await?;
    }

    let own = &request.target.mount;
    // `server` has the accounts that the storage backend and the seals use. There is nothing to
    // check if the node has no such guard, or if the mount rotates no credentials.
    let Some(server) = accounts_at_risk(active, own) else { return Ok(()) };
    let Some(task) = &response.awaited_intent else { return Ok(()) };
    if request.operation == Operation::Read {
        return Ok(());
    }

    let transaction = active.begin().without_read_checks();
    let similar = similar_mounts(active, own, &transaction);
    let views: Vec<_> =
        similar.iter().map(|it| (&it.path, it.mount.view(&it.namespace_view))).collect();
    let all: Vec<_> = views.iter().map(|(path, view)| (path.as_str(), view as &dyn View)).collect();

    let path = format!("{}{}", request.identified.namespace().namespace.path, own.path());
    let check = RotationCheck { task, path: &path, view: mount_view, mounts: &all, server };

    let warnings = own.backend.check_rotation(check).await?;
    if !warnings.effects.is_empty() {
        let Authorized { identified, target, operation, grant } = request;
        let text =
            format!("If you change this password, the result is: {}", warnings.effects.join(" "));
        identified.call(target, *operation, mount_view, grant, memo).confirm(&text)?;
    }

    for warning in warnings.effects.iter().chain(&warnings.unchecked) {
        response.warn(warning);
    }
    Ok(())
}

/// Returns the built-in secrets engines of all loaded namespaces that have the type of `own`.
fn similar_mounts<'t>(
    active: &Active,
    own: &Mount,
    transaction: &'t Transaction,
) -> Vec<SimilarMount<'t>> {
    let mut similar = Vec::new();
    for state in active.namespaces.loaded() {
        for mount in state.mounts.list(MountClass::Secret) {
            if mount.record.kind != own.record.kind || mount.record.is_external {
                continue;
            }
            let path = format!("{}{}", state.namespace.path, mount.path());
            similar.push(SimilarMount { path, mount, namespace_view: state.view(transaction) });
        }
    }
    similar
}
