//! What a mount needs from the node that serves it.

use std::pin::Pin;

use crate::{PluginId, Result};

/// A check that runs when it is awaited. The error has the cause and the remedy.
pub type DependencyCheck = Pin<Box<dyn Future<Output = Result<()>> + Send>>;

/// What a probe of the readiness check tries.
///
/// The variants must stay in alphabetical order. Nodes of different releases compare a digest of
/// their probes, which are sorted by kind.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub enum ProbeKind {
    /// An audit device.
    Audit,
    /// A database server.
    Database,
    /// Files of the node.
    File,
    /// An LDAP server.
    Ldap,
    /// The built-in type of a mount.
    Mount,
    /// A MySQL server, which bans a host after too many rejected logins.
    Mysql,
    /// An external plugin.
    Plugin,
}

/// Something that one node of a cluster may have, and another one may lack.
pub enum Dependency {
    /// An external plugin.
    Plugin(PluginId),
    /// Another system, or files of the node.
    Resource {
        /// What the check tries.
        kind: ProbeKind,
        /// Path of the resource's configuration, relative to the mount.
        path: String,
        /// All settings that the check uses. Other nodes get their digest, so they have no password.
        settings: String,
        /// The check. It changes nothing, and sends no password, because an outdated one could lock
        /// an account.
        check: DependencyCheck,
    },
}
