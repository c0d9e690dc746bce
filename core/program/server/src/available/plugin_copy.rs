//! Finds this machine's copy of a plugin that a cluster uses.
//!
//! The cluster only selects among the files in the operator's folder. Its path is never opened, and
//! the content of the file decides whether the stanza trusts it as native code.

use std::{
    env::consts::ARCH,
    path::{Path, PathBuf},
};

use peering::Plugin;
use plugin_api::{Declaration, bounded, digest};
use plugin_host::{FILE_BYTES_MAX, Loader, PluginDescription, ProviderKind};

use super::{ProviderInfo, plugin_files};

/// A file of this machine that is the same plugin as one of a cluster.
pub struct PluginCopy {
    /// The provider under the cluster's name. Its stanza has the content of `grants_file`.
    pub provider: ProviderInfo,
    /// The file in which the operator can write the plugin's grants and limits.
    pub grants_file: PathBuf,
    /// Whether `grants_file` exists and applies to this form of plugin.
    pub has_own_grants: bool,
}

impl PluginCopy {
    /// Searches a folder for the plugin of the provider `name`. Runs no code of a plugin.
    pub fn find(folder: &Path, kind: ProviderKind, name: &str, plugin: &Plugin) -> Option<Self> {
        plugin_files::paths(folder).iter().find_map(|path| Self::read(path, kind, name, plugin))
    }

    /// Returns `None` if the file is another plugin, or none.
    fn read(path: &Path, kind: ProviderKind, name: &str, plugin: &Plugin) -> Option<Self> {
        let file = match plugin.kind.as_str() {
            Plugin::PROGRAM => None,
            _ => Some(plugin_host::describe(path).ok()?),
        };
        let digest = match &file {
            Some(file) => file.digest,
            None => digest::sha256(&bounded::read_file(path, FILE_BYTES_MAX).ok()?),
        };

        let is_port = file.as_ref().is_some_and(|file| is_port(file, plugin));
        if hex::encode(digest) != plugin.sha256 && !is_port {
            return None;
        }

        let grants_file = path.with_added_extension("grants");
        let is_native = file.as_ref().is_some_and(|file| file.loader == Loader::Native);
        let own_grants = plugin_files::grants(&grants_file).filter(|_| !is_native);
        let body = match &own_grants {
            Some(grants) => grants.as_str(),
            None if is_native => plugin_files::FULL_TRUST,
            None => "",
        };
        let stanza = plugin_files::stanza(&plugin.kind, name, path.to_str()?, digest, body);

        let Declaration { description, settings, properties, .. } =
            file.as_ref().map(PluginDescription::leak_declaration).unwrap_or_default();
        let mut kinds = file.iter().flat_map(|file| &file.manifest.kinds);
        let provider = ProviderInfo {
            kind,
            name: name.to_owned(),
            description: description.to_owned(),
            settings,
            properties,
            has_lock: kind == ProviderKind::HaLock || kinds.any(|kind| kind == "ha-lock"),
            plugin_stanza: Some(stanza),
        };
        Some(Self { provider, grants_file, has_own_grants: own_grants.is_some() })
    }
}

/// Reports whether a file is the cluster's native library, built for this machine's other processor.
fn is_port(file: &PluginDescription, plugin: &Plugin) -> bool {
    plugin.library.as_ref().is_some_and(|library| {
        library.architecture != ARCH
            && file.loader == Loader::Native
            && file.manifest.name == library.name
            && file.manifest.version == library.version
    })
}
