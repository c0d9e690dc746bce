//! Namespaces, which isolate tenants, and their places in the storage.

use std::sync::Arc;

/// Storage folder of all namespaces except the root. The layout of the root repeats below
/// `namespaces/<uuid>/`.
pub const NAMESPACES: &str = "namespaces/";

/// Storage folder in which a namespace has the UUIDs of its children, by name.
pub const NAMESPACE_NAMES: &str = "core/namespace-names/";

/// ID of the root namespace.
pub const ROOT_NAMESPACE: &str = "root";

/// A namespace, which isolates the mounts, policies, tokens and identities of a tenant.
#[derive(Clone, Debug, Eq, Hash, PartialEq)]
pub struct Namespace {
    /// Namespace ID: six letters and digits, or `root`. The tokens of the namespace end in it.
    pub id: Arc<str>,
    /// Path such as `a/b/`; empty for the root namespace.
    pub path: Arc<str>,
    /// UUID that names the namespace's part of the storage; empty for the root namespace.
    pub uuid: Arc<str>,
}

impl Namespace {
    /// Returns the root namespace.
    pub fn root() -> Self {
        Self { id: Arc::from(ROOT_NAMESPACE), path: Arc::default(), uuid: Arc::default() }
    }

    /// Returns ` -namespace=PATH`, with its leading space, for a command that a message suggests.
    /// Returns an empty text for the root namespace.
    pub fn flag(&self) -> String {
        match &*self.path {
            "" => String::new(),
            path => format!(" -namespace={path}"),
        }
    }

    /// Returns the namespace that a client names, with or without slashes at the ends. Only the
    /// path is set. The node looks up the rest before it routes the request.
    pub fn named(name: &str) -> Self {
        match name.trim_matches('/') {
            "" | ROOT_NAMESPACE => Self::root(),
            name => {
                Self { id: Arc::default(), path: format!("{name}/").into(), uuid: Arc::default() }
            }
        }
    }

    /// Reports whether this is the root namespace.
    pub fn is_root(&self) -> bool {
        self.path.is_empty()
    }

    /// Returns the prefix of the namespace's storage keys, which is empty for the root.
    pub fn storage_prefix(&self) -> String {
        Self::storage_prefix_of(&self.uuid)
    }

    /// Returns the prefix of the storage keys of the namespace with this UUID.
    pub fn storage_prefix_of(uuid: &str) -> String {
        if uuid.is_empty() { String::new() } else { format!("{NAMESPACES}{uuid}/") }
    }

    /// Splits a storage key into the UUID of its namespace and the key within that namespace.
    pub fn split_key(key: &str) -> (&str, &str) {
        key.strip_prefix(NAMESPACES).and_then(|rest| rest.split_once('/')).unwrap_or(("", key))
    }
}
