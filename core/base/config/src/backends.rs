//! Finds out which storage backends are clustered: their nodes replicate the data themselves.
//!
//! Their stanzas take the same keys as a `raft` stanza, such as `retry_join`. So the parser must
//! know these backends before it reads any storage stanza.

use std::path::Path;

use crate::{PluginStanza, Result, plugin, section::Section};

/// The storage backends of a binary.
pub trait Backends {
    /// Returns the labels of the clustered backends, including those in the files of `plugins`.
    /// `folder` is the `plugin_directory`.
    fn clustered(&self, plugins: &[PluginStanza], folder: Option<&Path>) -> Vec<String>;
}

/// A binary that adds no clustered backend to `raft`.
pub struct OnlyRaft;

impl Backends for OnlyRaft {
    fn clustered(&self, _: &[PluginStanza], _: Option<&Path>) -> Vec<String> {
        Vec::new()
    }
}

/// Returns the labels of the clustered backends that a configuration can use.
pub(crate) fn clustered(root: &mut Section<'_>, backends: &dyn Backends) -> Result<Vec<String>> {
    let plugins = plugin::read(root)?;
    let folder = root.path("plugin_directory")?;
    Ok(backends.clustered(&plugins, folder.as_deref()))
}
