//! Checks the rotation of a database password against the storage backend and all other mounts.

use async_trait::async_trait;
use logical::{Response, Result, View};
use mount::{Mount, MountClass};

use crate::{active::Active, request::stages::Authorized};

/// Finds out who else depends on a password of the database secrets engine.
#[async_trait]
pub trait RotationGuard: Send + Sync {
    /// Returns warnings for a new task of the mount `own`, or an error if the task must not run.
    /// `mounts` has the full path and the data of each mount of the engine.
    async fn check(
        &self,
        task: &str,
        own: (&str, &dyn View),
        mounts: &[(&str, &dyn View)],
    ) -> Result<Vec<String>>;
}

fn is_database(mount: &Mount) -> bool {
    mount.record.kind == "database" && !mount.record.is_external
}

/// Checks the task that a response awaits, before its commit.
pub(super) async fn check(
    active: &Active,
    request: &Authorized<'_>,
    mount_view: &dyn View,
    response: &mut Response,
) -> Result<()> {
    let (guard, own) = (&active.namespaces.shared.settings.rotation_guard, &request.target.mount);
    let (Some(guard), Some(task)) = (guard, &response.awaited_intent) else { return Ok(()) };
    if !is_database(own) || !request.operation.writes() {
        return Ok(());
    }
    let transaction = active.begin().without_read_checks();
    let mut mounts = Vec::new();
    for state in active.namespaces.loaded() {
        for mount in state.mounts.list(MountClass::Secret).into_iter().filter(|it| is_database(it))
        {
            let path = format!("{}{}", state.namespace.path, mount.path());
            mounts.push((path, mount, state.view(&transaction)));
        }
    }
    let views: Vec<_> = mounts.iter().map(|(path, mount, view)| (path, mount.view(view))).collect();
    let all: Vec<_> = views.iter().map(|(path, view)| (path.as_str(), view as &dyn View)).collect();
    let path = format!("{}{}", request.identified.namespace().namespace.path, own.path());
    let warnings = guard.check(task, (path.as_str(), mount_view), &all).await?;
    for warning in warnings {
        response.add_notice(&warning);
    }
    Ok(())
}
