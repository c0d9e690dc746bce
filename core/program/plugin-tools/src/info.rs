//! Describes the file of a plugin without running it.

use std::path::PathBuf;

use plugin_api::{Manifest, Setting};
use serde::Serialize;
use serde_json::{Map, Value, json};

use crate::{
    error::Result,
    file::{Format, PluginFile},
};

/// Description of the file of a plugin.
#[derive(Debug, Default, Serialize)]
pub struct PluginInfo {
    /// Absolute path of the plugin's file.
    pub path: PathBuf,
    /// Size of the plugin's file in bytes.
    pub bytes: usize,
    /// SHA-256 digest of the plugin's file in hexadecimal.
    pub sha256: String,
    /// Loader that the server uses for the plugin: `native` or `wasm`.
    pub loader: &'static str,
    /// Processor architecture that a native library was built for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub machine: Option<String>,
    /// Oldest version of the GNU C library that a native library runs with.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub glibc: Option<String>,
    /// Symbols or WASM interfaces that the plugin exports.
    pub exports: Vec<String>,
    /// Symbols or WASM interfaces that the plugin imports.
    pub imports: Vec<String>,
    /// An example of each grant that a WASM component needs.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub needed_grants: Vec<String>,
    /// Libraries that a native library is linked to.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub libraries: Option<Vec<String>>,
    /// Name, kinds, version and other entries of the plugin's manifest.
    #[serde(flatten)]
    pub manifest: Map<String, Value>,
    /// Why the plugin's manifest cannot be read.
    #[serde(skip)]
    pub manifest_error: Option<String>,
    /// The server's error for a plugin that was built for an unsupported contract.
    #[serde(skip)]
    pub contract_error: Option<String>,
}

/// Reads the file of a plugin.
pub fn inspect(path: &str) -> Result<PluginInfo> {
    let file = PluginFile::read(path)?;
    let needed_grants = match file.format {
        // `manifest_error` reports a manifest that cannot be read.
        Format::Component(_) => file.needed_grants().unwrap_or_default(),
        Format::Library(_) => Vec::new(),
    };

    let common = PluginInfo {
        needed_grants,
        sha256: file.sha256(),
        loader: file.loader(),
        contract_error: file.contract_error(),
        path: file.path,
        bytes: file.bytes,
        manifest: file.manifest.as_ref().map(manifest_entries).unwrap_or_default(),
        manifest_error: file.manifest.err(),
        ..PluginInfo::default()
    };

    Ok(match file.format {
        Format::Library(library) => PluginInfo {
            machine: Some(library.machine),
            glibc: library.glibc.map(|(major, minor)| format!("{major}.{minor}")),
            exports: library.exports,
            imports: library.imports,
            libraries: Some(library.needed),
            ..common
        },
        Format::Component(it) => PluginInfo { exports: it.exports, imports: it.imports, ..common },
    })
}

fn manifest_entries(manifest: &Manifest) -> Map<String, Value> {
    let text = |text: &Option<String>| text.clone().unwrap_or_default();
    let texts = [
        ("version", manifest.version.clone()),
        ("license", text(&manifest.license)),
        ("description", text(&manifest.description)),
        ("abi", text(&manifest.abi)),
        ("world", text(&manifest.world)),
        ("sdk", text(&manifest.sdk)),
    ];
    let texts = texts.into_iter().filter(|(_, text)| !text.is_empty());
    let mut entries: Map<String, Value> =
        texts.map(|(name, text)| (name.to_owned(), Value::String(text))).collect();
    entries.insert("name".to_owned(), json!(manifest.name));
    entries.insert("kinds".to_owned(), json!(manifest.kinds));

    let Some(declaration) = manifest.leak_declaration() else { return entries };
    let names = |is_wanted: fn(&&Setting) -> bool| -> Value {
        declaration.settings.iter().filter(is_wanted).map(|it| &*it.name).collect()
    };
    entries.insert("declaration".to_owned(), json!(manifest.declaration));
    entries.insert("settings".to_owned(), names(|_| true));
    entries.insert("required_settings".to_owned(), names(|it| it.is_required));
    entries.insert("secret_settings".to_owned(), names(|it| it.is_secret));

    if let Some(calls) = declaration.max_concurrent_calls {
        entries.insert("max_concurrent_calls".to_owned(), json!(calls));
    }
    if let Some(may_retry) = declaration.retry_rejected_credentials {
        entries.insert("retry_rejected_credentials".to_owned(), json!(may_retry));
    }

    if manifest.kinds.iter().any(|kind| kind == "storage") {
        entries.insert("placement".to_owned(), json!(declaration.properties.placement));
    }
    if manifest.kinds.iter().any(|kind| kind == "seal") {
        entries.insert("wrap_mode".to_owned(), json!(declaration.wrap_mode));
    }
    entries
}
