//! Errors of opening, loading and reloading providers.

use std::path::PathBuf;

use crate::{LoadError, ProviderKind};

/// Error of finding, loading or opening a provider of a storage, an HA lock or a seal.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// No provider has the kind and label that the configuration stanza names.
    #[error("provider not found: {kind} \"{label}\" (this build has: {})", known.join(", "))]
    NotFound {
        /// Provider kind that the configuration stanza asks for.
        kind: ProviderKind,
        /// Provider name that the configuration stanza has as its label.
        label: String,
        /// Names of all available providers of the requested kind.
        known: Vec<String>,
    },
    /// The provider opened successfully but does not implement the contract of the stanza.
    #[error("the provider \"{label}\" offers no {kind}")]
    WrongKind {
        /// Provider kind that the configuration stanza asks for.
        kind: ProviderKind,
        /// Provider name that the configuration stanza has as its label.
        label: String,
    },
    /// The provider failed to open.
    #[error("{kind} \"{label}\": {source}")]
    Open {
        /// Kind of the provider that failed to open.
        kind: ProviderKind,
        /// Stanza label of the provider that failed to open.
        label: String,
        /// Error that the provider returned when it was opened.
        source: plugin_api::Error,
    },
    /// The file of a `plugin` stanza cannot be loaded.
    #[error("cannot load plugin {kind} \"{name}\" ({}): {source}", path.display())]
    Load {
        /// Kind of the plugin that cannot be loaded.
        kind: ProviderKind,
        /// Name of the plugin that cannot be loaded.
        name: String,
        /// Path of the plugin file that cannot be loaded.
        path: PathBuf,
        /// Reason why the plugin cannot be loaded.
        source: LoadError,
    },
    /// A plugin in use cannot be replaced by its new version.
    #[error("plugin {kind} \"{name}\" keeps its old version: {why}")]
    Reload {
        /// Kind of the plugin that cannot be reloaded.
        kind: ProviderKind,
        /// Name of the plugin that cannot be reloaded.
        name: String,
        /// Reason why the plugin cannot be reloaded.
        why: String,
    },
    /// A `plugin` stanza is invalid.
    #[error("invalid stanza plugin \"{kind}\" \"{name}\": {why}")]
    Stanza {
        /// First label of the invalid `plugin` stanza: the plugin's kind.
        kind: String,
        /// Second label of the invalid `plugin` stanza: the plugin's name.
        name: String,
        /// Reason why the `plugin` stanza is invalid.
        why: String,
    },
}
