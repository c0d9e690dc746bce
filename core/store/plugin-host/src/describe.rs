//! Describes the file of a plugin that has no stanza yet, and finds the stanza of a provider.

use std::path::Path;

use plugin_api::{Declaration, Manifest};

use crate::{
    Catalog, LoadError, LoadedPlugin, Loader, PluginSpec, ProviderKind, declared,
    file::{Format, PluginFile},
};

/// What a stanza must say about the file of a plugin.
#[derive(Debug)]
pub struct PluginDescription {
    /// Manifest of the plugin. A component without one has the name of its file.
    pub manifest: Manifest,
    /// SHA-256 digest of the file.
    pub digest: [u8; 32],
    /// Whether the file is a native library or a WASM component.
    pub loader: Loader,
}

impl PluginDescription {
    /// Returns what the plugin declares. Its texts stay in memory until the process ends.
    pub fn leak_declaration(&self) -> Declaration {
        declared::of(&self.manifest, self.loader).unwrap_or_default()
    }
}

impl Catalog {
    /// Returns the plugin file that serves a `storage`, `ha_storage` or `seal` stanza, if one does.
    pub fn file_of(&self, kind: ProviderKind, label: &str) -> Option<&(PluginSpec, LoadedPlugin)> {
        self.loaded_as(self.listed_kind(kind, label), label)
    }
}

/// Reads the file of a plugin. None of its code runs.
pub fn describe(path: &Path) -> Result<PluginDescription, LoadError> {
    let file = PluginFile::read(path)?;
    let name = path.file_stem().unwrap_or_default().to_string_lossy().replace('_', "-");

    let loader = match file.format()? {
        Format::Elf => Loader::Native,
        Format::Wasm => Loader::Wasm,
    };
    let manifest = match loader {
        Loader::Native => library_manifest(&file.bytes)?,
        Loader::Wasm => component_manifest(&name, &file.bytes)?,
    };
    Ok(PluginDescription { manifest, digest: file.digest, loader })
}

#[cfg(all(feature = "native", target_os = "linux"))]
use crate::native::image::manifest as library_manifest;
#[cfg(feature = "wasm")]
use crate::wasm::read_manifest as component_manifest;

#[cfg(not(all(feature = "native", target_os = "linux")))]
fn library_manifest(_bytes: &[u8]) -> Result<Manifest, LoadError> {
    Err(LoadError::NoLoader("native"))
}

#[cfg(not(feature = "wasm"))]
fn component_manifest(_name: &str, _bytes: &[u8]) -> Result<Manifest, LoadError> {
    Err(LoadError::NoLoader("WASM"))
}
