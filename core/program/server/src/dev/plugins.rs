//! `-dev-plugin-dir`: registers the Vault plugins of a directory in a development server.
//!
//! The plugins are registered through the API, and not pinned by a checksum in the configuration.
//! So a developer can register a new build without a restart.

use std::{fs, io, os::unix::fs::PermissionsExt, path::Path};

use config::Config;
use logical::Program;
use node::Node;
use plugin_api::Secret;
use serde_json::{Map, Value, json};

use crate::error::{Error, Result};

/// The types of plugin. A binary's type is unknown until it starts, so each type gets a stanza.
const KINDS: [&str; 3] = ["secret", "auth", "database"];
/// Maximum number of binaries in the directory.
const PLUGINS_MAX: usize = 64;

fn unreadable(path: &Path, error: &io::Error) -> Error {
    Error::new(format!("-dev-plugin-dir: cannot read {}: {error}", path.display()))
}

/// Returns the names of the executable files in a directory.
fn binaries(folder: &Path) -> Result<Vec<String>> {
    let entries = fs::read_dir(folder).map_err(|error| unreadable(folder, &error))?;
    let is_binary = |file: fs::Metadata| file.is_file() && file.permissions().mode() & 0o111 != 0;
    let found = entries.flatten().filter(|it| it.path().metadata().is_ok_and(is_binary));
    let names: Vec<String> =
        found.map(|it| it.file_name().to_string_lossy().into_owned()).collect();
    if names.len() > PLUGINS_MAX {
        return Err(Error::new(format!(
            "-dev-plugin-dir: {} has more than {PLUGINS_MAX} binaries; name a directory that has \
             only plugins",
            folder.display()
        )));
    }
    Ok(names)
}

/// Adds the settings that permit the registration of each binary, with access to the network.
pub(super) fn add_settings(folder: &Path, settings: &mut Map<String, Value>) -> Result {
    let folder = folder.canonicalize().map_err(|error| unreadable(folder, &error))?;
    let body = json!({"api_registration": true, "grant": {"tcp": {"all": {"address": "*:*"}}}});

    let mut stanzas = Vec::new();
    for name in binaries(&folder)? {
        Program::check_name(&name).map_err(|error| {
            Error::new(format!("-dev-plugin-dir: rename the file {name:?}: {error}"))
        })?;
        let name = name.as_str();
        stanzas.extend(KINDS.map(|kind| json!({ kind: { name: body } })));
    }

    settings.insert("plugin_directory".to_owned(), json!(folder.to_string_lossy()));
    if !stanzas.is_empty() {
        settings.insert("plugin".to_owned(), Value::Array(stanzas));
    }
    Ok(())
}

/// Removes the stanzas of the `generated` file for the plugins that the operator has configured.
pub(super) fn prefer_configured(config: &mut Config, generated: &str) {
    let configured = config.programs.iter().filter(|it| &*it.location.file != generated);
    let names: Vec<String> = configured.map(|it| it.name.clone()).collect();
    config.programs.retain(|it| &*it.location.file != generated || !names.contains(&it.name));
}

/// Registers each binary under the first plugin type with which it starts. Logs a binary that
/// starts with no type.
pub(super) async fn register(
    node: &Node,
    token: &Secret<String>,
    config: &Config,
    folder: &Path,
) -> Result {
    for name in binaries(folder)? {
        let sha256 = external::digest_of(&folder.join(&name))
            .map_err(|cause| Error::new(format!("-dev-plugin-dir: {cause}")))?;

        let stanzas = config.programs.iter().filter(|it| it.name == name && it.file.is_none());
        let mut kinds: Vec<&str> = stanzas.map(|it| it.kind.as_str()).collect();
        // The name of a plugin usually contains its type, which saves failed starts.
        kinds.sort_by_key(|kind| !name.contains(*kind));

        register_binary(node, token, &name, &sha256, &kinds).await;
    }
    Ok(())
}

/// Tries the types of plugin in their order, until the binary starts as one.
async fn register_binary(
    node: &Node,
    token: &Secret<String>,
    name: &str,
    sha256: &str,
    kinds: &[&str],
) {
    let mut causes = Vec::new();
    for &kind in kinds {
        let path = format!("sys/plugins/catalog/{kind}/{name}");
        let entry = json!({"command": name, "sha256": sha256});
        match super::send(node, token, &path, entry).await {
            Ok(()) => {
                tracing::info!(plugin = name, kind, "plugin registered");
                return;
            }
            Err(error) => causes.push(format!("as {kind}: {error}")),
        }
    }

    if !causes.is_empty() {
        let error = causes.join("; ");
        tracing::warn!(plugin = name, error, "cannot register a binary of -dev-plugin-dir");
    }
}
