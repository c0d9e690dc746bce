//! The check of a task that may replace or delete a credential on which others depend.

use async_trait::async_trait;
use plugin_api::Account;

use crate::View;

/// The accounts of the storage backend, the HA lock and the seals.
#[async_trait]
pub trait ServerAccounts: Send + Sync {
    /// Returns the accounts that are known now. Adds a warning if a provider cannot report its own.
    async fn read(&self, warnings: &mut Vec<String>) -> Vec<Account>;
}

/// A task that has not run yet, and the possible other users of its credential.
#[derive(Clone, Copy)]
pub struct RotationCheck<'a> {
    /// Name of the task.
    pub task: &'a str,
    /// Whether the task is about to run without a request, as a scheduled rotation does.
    pub is_in_background: bool,
    /// The data of the task's mount, for reading only.
    pub view: &'a dyn View,
    /// The mounts of the same type, with the task's own. In the background, these are only the
    /// mounts of the task's namespace.
    pub mounts: &'a [SimilarMount<'a>],
    /// The accounts without which the server cannot start.
    pub server: &'a dyn ServerAccounts,
}

/// A mount whose credentials a rotation may affect.
#[derive(Clone, Copy)]
pub struct SimilarMount<'a> {
    /// Path of the mount, with that of its namespace.
    pub path: &'a str,
    /// The committed data of the mount, for reading only.
    pub view: &'a dyn View,
    /// Whether this is the mount of the task.
    pub is_own: bool,
    /// Whether the mount is in the namespace of the task. Any other mount may block a rotation only
    /// if it has the secret, so that no tenant can stop the rotations of another.
    pub is_in_namespace: bool,
}

/// The warnings about a rotation that may run.
#[derive(Debug, Default)]
pub struct RotationWarnings {
    /// Harm that the rotation may do. An interactive client asks its user first.
    pub effects: Vec<String>,
    /// Checks that could not run.
    pub unchecked: Vec<String>,
}
