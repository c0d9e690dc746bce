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
    /// Full path of the task's mount.
    pub path: &'a str,
    /// The data of the task's mount, for reading only.
    pub view: &'a dyn View,
    /// The full path and the data of each mount of the same engine. Empty for a background task.
    pub mounts: &'a [(&'a str, &'a dyn View)],
    /// The accounts without which the server cannot start.
    pub server: &'a dyn ServerAccounts,
}

/// The warnings about a rotation that may run.
#[derive(Debug, Default)]
pub struct RotationWarnings {
    /// Harm that the rotation may do. An interactive client asks its user first.
    pub effects: Vec<String>,
    /// Checks that could not run.
    pub unchecked: Vec<String>,
}
