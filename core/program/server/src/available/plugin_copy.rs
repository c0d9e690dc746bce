//! Finds this machine's copy of a plugin that a cluster uses.
//!
//! The cluster's description of the plugin only selects among the files in the operator's folder.
//! The path in that description is never opened. The content of the local file, not the cluster,
//! decides whether the stanza trusts the plugin as native code.

use std::path::{Path, PathBuf};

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
    /// The path of the file, if its digest differs from the cluster's.
    pub other_build: Option<PathBuf>,
}

impl PluginCopy {
    /// Searches a folder for the plugin of the provider `name`. Prefers the cluster's file to another
    /// build of it. Runs no code of a plugin.
    pub fn find(folder: &Path, kind: ProviderKind, name: &str, plugin: &Plugin) -> Option<Self> {
        let paths = plugin_files::paths(folder);
        let copies = paths.iter().filter_map(|path| Self::read(path, kind, name, plugin));
        copies.min_by_key(|copy| copy.other_build.is_some())
    }

    /// Reads one file, and builds the stanza that loads it. Returns `None` if the file is neither
    /// the cluster's plugin nor another build of that plugin.
    fn read(path: &Path, kind: ProviderKind, name: &str, plugin: &Plugin) -> Option<Self> {
        // An external program has no manifest, so only its digest can identify it.
        let file = match plugin.kind.as_str() {
            Plugin::PROGRAM => None,
            _ => Some(plugin_host::describe(path).ok()?),
        };
        let digest = match &file {
            Some(file) => file.digest,
            None => digest::sha256(&bounded::read_file(path, FILE_BYTES_MAX).ok()?),
        };

        let other_build = (hex::encode(digest) != plugin.sha256).then(|| path.to_owned());
        if other_build.is_some() && !file.as_ref().is_some_and(|file| is_build_of(file, plugin)) {
            return None;
        }

        // The operator writes the grants beside the plugin. A native library has no sandbox, so
        // grants do not apply to it.
        let grants_file = path.with_added_extension("grants");
        let is_native = file.as_ref().is_some_and(|file| file.loader == Loader::Native);
        let own_grants = plugin_files::grants(&grants_file).filter(|_| !is_native);
        let body = match &own_grants {
            Some(grants) => grants.as_str(),
            None if is_native => plugin_files::FULL_TRUST,
            None => "",
        };
        let stanza = plugin_files::stanza(&plugin.kind, name, path.to_str()?, digest, body);

        let Declaration { description, settings, properties, wrap_mode, .. } =
            file.as_ref().map(PluginDescription::leak_declaration).unwrap_or_default();
        let mut kinds = file.iter().flat_map(|file| &file.manifest.kinds);
        let provider = ProviderInfo {
            kind,
            name: name.to_owned(),
            description: description.to_owned(),
            settings,
            properties,
            wrap_mode,
            has_lock: kind == ProviderKind::HaLock || kinds.any(|kind| kind == "ha-lock"),
            plugin_stanza: Some(stanza),
        };
        Some(Self { provider, grants_file, has_own_grants: own_grants.is_some(), other_build })
    }
}

/// Reports whether a file has the form, the name and the kind of the cluster's plugin.
fn is_build_of(file: &PluginDescription, plugin: &Plugin) -> bool {
    (file.loader == Loader::Native) == plugin.is_native
        && file.manifest.name == plugin.manifest_name
        && file.manifest.kinds.contains(&plugin.kind)
}
