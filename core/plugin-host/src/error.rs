//! Errors of opening, loading and reloading providers.

use std::path::PathBuf;

use crate::{LoadError, ProviderKind};

/// Why a provider cannot be used.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// No provider has this kind and label.
    #[error("provider not found: {kind} \"{label}\" (this build has: {})", known.join(", "))]
    NotFound {
        /// Kind of the stanza.
        kind: ProviderKind,
        /// Label of the stanza.
        label: String,
        /// Labels of all providers of this kind.
        known: Vec<String>,
    },
    /// The provider opened successfully but does not implement the contract of the stanza.
    #[error("the provider \"{label}\" offers no {kind}")]
    WrongKind {
        /// Kind of the stanza.
        kind: ProviderKind,
        /// Label of the stanza.
        label: String,
    },
    /// The provider failed to open.
    #[error("{kind} \"{label}\": {source}")]
    Open {
        /// Kind of the stanza.
        kind: ProviderKind,
        /// Label of the stanza.
        label: String,
        /// Error of the provider.
        source: plugin_api::Error,
    },
    /// The file of a `plugin` stanza cannot be loaded.
    #[error("plugin {kind} \"{name}\" ({}): {source}", path.display())]
    Load {
        /// Kind of the plugin.
        kind: ProviderKind,
        /// Name of the plugin.
        name: String,
        /// Path of the file.
        path: PathBuf,
        /// Reason why the plugin cannot be loaded.
        source: LoadError,
    },
    /// A plugin in use cannot be replaced by its new version.
    #[error("plugin {kind} \"{name}\" keeps its old version: {why}")]
    Reload {
        /// Kind of the plugin.
        kind: ProviderKind,
        /// Name of the plugin.
        name: String,
        /// Reason why the plugin cannot be reloaded.
        why: String,
    },
    /// A `plugin` stanza is invalid.
    #[error("plugin \"{kind}\" \"{name}\": {why}")]
    Stanza {
        /// First label of the stanza.
        kind: String,
        /// Second label of the stanza.
        name: String,
        /// Reason why the stanza is invalid.
        why: String,
    },
}
