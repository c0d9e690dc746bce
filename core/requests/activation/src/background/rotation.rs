//! Checks the rotation of a credential against the storage backend, the seals and other mounts.

use std::sync::Arc;

use logical::{PeekView, Result, RotationCheck, RotationWarnings, SimilarMount, View};
use mount::{Mount, MountClass};

use crate::active::{Active, namespaces::NamespaceState};

/// A task that may rotate a credential.
pub struct Rotation<'a> {
    /// Name of the task.
    pub task: &'a str,
    /// Namespace of the mount.
    pub namespace: &'a NamespaceState,
    /// Mount that has added the task.
    pub mount: &'a Mount,
    /// The data of the mount, with the task.
    pub view: &'a dyn View,
    /// Whether the task is about to run without a request.
    pub is_in_background: bool,
}

impl Rotation<'_> {
    /// Fails if the task would lock out the server or another record. Returns the warnings about a
    /// task that may run.
    pub async fn check(&self, active: &Active) -> Result<RotationWarnings> {
        let Self { task, mount, view, is_in_background, .. } = *self;
        // `server` has the accounts that the storage backend and the seals use.
        let server = active.namespaces.shared.settings.rotation_guard.as_deref();
        let Some(server) = server.filter(|_| !mount.backend.rotated_credentials().is_empty())
        else {
            return Ok(RotationWarnings::default());
        };

        // Scheduled rotations are frequent, so their cost must not grow with other namespaces.
        let loaded = if is_in_background { Vec::new() } else { active.namespaces.loaded() };
        let own_path = &self.namespace.namespace.path;
        let others = loaded.iter().map(Arc::as_ref).filter(|it| it.namespace.path != *own_path);

        let transaction = active.begin().without_read_checks();
        let mut found = Vec::new();
        for state in std::iter::once(self.namespace).chain(others) {
            // A secrets engine can share its account with the auth method of the same type.
            let classes = [MountClass::Secret, MountClass::Auth];
            let similar = classes.into_iter().flat_map(|class| state.mounts.list(class));
            for other in similar.filter(|it| it.record.kind == mount.record.kind) {
                if !other.record.is_external {
                    let path = format!("{}{}", state.namespace.path, other.path());
                    let is_in_namespace = state.namespace.path == *own_path;
                    found.push((other, state.view(&transaction), path, is_in_namespace));
                }
            }
        }

        let views: Vec<_> = found.iter().map(|(other, view, ..)| other.view(view)).collect();
        let mut mounts = Vec::new();
        for ((other, _, path, is_in_namespace), view) in found.iter().zip(&views) {
            let is_own = *is_in_namespace && other.record.uuid == mount.record.uuid;
            mounts.push(SimilarMount { path, view, is_own, is_in_namespace: *is_in_namespace });
        }

        let check = RotationCheck { task, is_in_background, view, mounts: &mounts, server };
        mount.backend.check_rotation(check).await
    }
}

/// Checks the task at a storage key before it runs in the background. A schedule has added the task,
/// or the configuration may have changed since its request.
pub(crate) async fn check_stored(
    active: &Active,
    namespace: &NamespaceState,
    mount: &Mount,
    mount_view: &dyn View,
    key: &str,
) -> Result<()> {
    let task = key.rsplit('/').next().unwrap_or_default();
    let view = &PeekView(mount_view);
    let rotation = Rotation { task, namespace, mount, view, is_in_background: true };

    let warnings = rotation.check(active).await?;
    for warning in warnings.effects.iter().chain(&warnings.unchecked) {
        tracing::warn!(mount = mount.path(), task, "{warning}");
    }
    Ok(())
}
