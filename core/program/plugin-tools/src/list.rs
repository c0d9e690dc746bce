//! Lists the bundled providers, and the plugins of a configuration.

use std::path::Path;

use plugin_host::{Catalog, PluginSpec, ProviderKind};
use serde::Serialize;

use crate::{
    error::{Error, Result},
    file::PluginFile,
    subject,
};

/// A provider that is bundled, or that a `plugin` stanza names.
#[derive(Debug, Serialize)]
pub struct ListedProvider {
    /// Kind of the provider: `storage`, `ha-lock` or `seal`.
    pub kind: String,
    /// Name of the provider, which a configuration stanza uses as its label.
    pub name: String,
    /// Loader of the provider: `bundled`, `native`, `wasm` or `program`; empty if the file cannot be read.
    pub loader: String,
    /// Path of the listed plugin's file.
    pub path: String,
    /// Status of the provider: `ready`, or the reason why a server cannot load its plugin.
    pub state: String,
}

/// Lists all bundled providers, and the plugins of a server's configuration. Loads none of them.
pub fn list(bundled: &Catalog, config: Option<&Path>) -> Result<Vec<ListedProvider>> {
    let mut all = Vec::new();
    for kind in [ProviderKind::Storage, ProviderKind::HaLock, ProviderKind::Seal] {
        all.extend(bundled.labels(kind).into_iter().map(|name| ListedProvider {
            kind: kind.to_string(),
            name,
            loader: "bundled".to_owned(),
            path: String::new(),
            state: "ready".to_owned(),
        }));
    }

    let Some(path) = config else { return Ok(all) };
    let config = subject::load_config_for(path, bundled)?;
    let folder = config.plugin_directory.as_deref();
    for stanza in &config.plugins {
        all.push(match PluginSpec::from_stanza(stanza, folder) {
            Ok(spec) => list_entry(&spec),
            Err(error) => ListedProvider {
                kind: stanza.kind.clone(),
                name: stanza.name.clone(),
                loader: String::new(),
                path: stanza.settings.get("path").cloned().unwrap_or_default(),
                state: error.to_string(),
            },
        });
    }

    for (stanza, checked) in external::check_seals(&config).map_err(Error::new)? {
        all.push(ListedProvider {
            kind: ProviderKind::Seal.to_string(),
            name: stanza.name,
            loader: "program".to_owned(),
            path: stanza.command,
            state: checked.err().unwrap_or_else(|| "ready".to_owned()),
        });
    }
    Ok(all)
}

fn list_entry(spec: &PluginSpec) -> ListedProvider {
    let path = spec.path.display().to_string();
    let (loader, state) = match PluginFile::read(&path) {
        Err(error) => (String::new(), error.to_string()),
        Ok(file) => {
            let state = match spec.sha256 {
                None => "sha256 is missing".to_owned(),
                Some(wanted) if wanted == file.digest => {
                    file.contract_error().unwrap_or_else(|| "ready".to_owned())
                }
                Some(_) => format!("wrong digest: the file has {}", file.sha256()),
            };
            (file.loader().to_owned(), state)
        }
    };
    ListedProvider { kind: spec.kind.to_string(), name: spec.name.clone(), loader, path, state }
}
