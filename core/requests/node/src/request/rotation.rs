//! Checks the rotation of a credential against the storage backend, the seals and all other mounts.

use async_trait::async_trait;
use logical::{Memo, Operation, PeekView, Response, Result, View};
use mount::{Mount, MountClass};

use crate::{active::Active, request::stages::Authorized};

/// Finds out who else depends on a credential of the database or AWS secrets engine.
#[async_trait]
pub trait RotationGuard: Send + Sync {
    /// Returns warnings for a task of the mount `own`, or an error if the task must not run.
    /// `mounts` has the full path and the data of each mount of the `engine` to compare with.
    async fn check(
        &self,
        engine: &str,
        task: &str,
        own: (&str, &dyn View),
        mounts: &[(&str, &dyn View)],
    ) -> Result<Vec<String>>;
}

pub(super) fn is_guarded(mount: &Mount) -> bool {
    matches!(mount.record.kind.as_str(), "aws" | "database")
        && mount.class == MountClass::Secret
        && !mount.record.is_external
}

/// Checks the task at a storage key before it runs in the background. A schedule has added the task,
/// or the server's configuration may have changed since its request.
pub(crate) async fn check_stored(
    active: &Active,
    mount: &Mount,
    mount_view: &dyn View,
    key: &str,
) -> Result<()> {
    let guard = active.namespaces.shared.settings.rotation_guard.as_ref();
    let Some(guard) = guard.filter(|_| is_guarded(mount)) else { return Ok(()) };
    let name = key.rsplit('/').next().unwrap_or_default();
    let view: &dyn View = &PeekView(mount_view);
    for warning in guard.check(&mount.record.kind, name, (mount.path(), view), &[]).await? {
        tracing::warn!(mount = mount.path(), task = name, "{warning}");
    }
    Ok(())
}

/// Checks the task that a response awaits, before its commit.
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
    let (guard, own) = (&active.namespaces.shared.settings.rotation_guard, &request.target.mount);
    let (Some(guard), Some(task)) = (guard, &response.awaited_intent) else { return Ok(()) };
    if !is_guarded(own) || request.operation == Operation::Read {
        return Ok(());
    }
    let transaction = active.begin().without_read_checks();
    let mut mounts = Vec::new();
    for state in active.namespaces.loaded() {
        for mount in state.mounts.list(MountClass::Secret) {
            if mount.record.kind != own.record.kind || mount.record.is_external {
                continue;
            }
            let path = format!("{}{}", state.namespace.path, mount.path());
            mounts.push((path, mount, state.view(&transaction)));
        }
    }
    let views: Vec<_> = mounts.iter().map(|(path, mount, view)| (path, mount.view(view))).collect();
    let all: Vec<_> = views.iter().map(|(path, view)| (path.as_str(), view as &dyn View)).collect();
    let path = format!("{}{}", request.identified.namespace().namespace.path, own.path());
    let warnings = guard.check(&own.record.kind, task, (path.as_str(), mount_view), &all).await?;
    if !warnings.is_empty() {
        let Authorized { identified, target, operation, grant } = request;
        let text = format!("If you change this password, the result is: {}", warnings.join(" "));
        identified.call(target, *operation, mount_view, grant, memo).confirm(&text)?;
    }
    for warning in warnings {
        response.add_notice(&warning);
    }
    Ok(())
}
