//! What a mount needs from the node that serves it.

use std::pin::Pin;

use crate::{PluginId, Result};

/// A check that runs when it is awaited. The error has the cause and the remedy.
pub type DependencyCheck = Pin<Box<dyn Future<Output = Result<()>> + Send>>;

/// Something that one node of a cluster may have, and another one may lack.
pub enum Dependency {
    /// An external plugin.
    Plugin(PluginId),
    /// Another system, or files of the node.
    Resource {
        /// `database`, `ldap` or `file`.
        kind: &'static str,
        /// Path of the resource's configuration, relative to the mount.
        path: String,
        /// All settings that the check uses. Other nodes get their digest, so they have no password.
        settings: String,
        /// The check. It changes nothing, and sends no password, because an outdated one could lock
        /// an account.
        check: DependencyCheck,
    },
}
