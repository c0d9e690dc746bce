//! Finds the plugins in a folder, and writes the stanzas that load them.

use std::{
    fs,
    path::{Path, PathBuf},
};

use node::one_line;
use plugin_api::bounded;
use plugin_host::{Loader, PluginDescription, PluginLimits, PluginSpec, ProviderKind, hcl_string};

use super::ProviderInfo;

/// The line that the stanza of a native library needs.
pub(super) const FULL_TRUST: &str = "  trust  = \"full\"\n";
/// Maximum number of files of a plugin folder that are read.
const FILES_MAX: usize = 256;
/// Maximum size of the file with the grants of a plugin.
const GRANTS_BYTES_MAX: u64 = 64 << 10;
/// Maximum length of the description in a manifest that is shown.
const DESCRIPTION_CHARS_MAX: usize = 200;

/// Returns the providers of all plugins in a folder, in the order of the file names. Skips files
/// that this server cannot load.
pub(super) fn find(folder: &Path) -> Vec<ProviderInfo> {
    paths(folder).iter().filter_map(|path| providers(path)).flatten().collect()
}

/// Returns the absolute paths of the files in a folder, sorted.
pub(super) fn paths(folder: &Path) -> Vec<PathBuf> {
    let entries = std::path::absolute(folder).and_then(fs::read_dir).into_iter().flatten();
    let mut paths: Vec<_> = entries.flatten().take(FILES_MAX).map(|entry| entry.path()).collect();
    paths.retain(|path| path.is_file());
    paths.sort();
    paths
}

/// Returns the `plugin` stanza of a file. `body` has its further lines.
pub(super) fn stanza(kind: &str, name: &str, path: &str, digest: [u8; 32], body: &str) -> String {
    let [kind, name, path] = [kind, name, path].map(hcl_string);
    let sha256 = hex::encode(digest);
    format!("plugin {kind} {name} {{\n  path   = {path}\n  sha256 = \"{sha256}\"\n{body}}}\n")
}

/// Returns one provider for each kind that a plugin file offers, or `None` if it is no plugin.
fn providers(path: &Path) -> Option<Vec<ProviderInfo>> {
    let plugin = plugin_host::describe(path).ok()?;
    let name = &plugin.manifest.name;
    let path_text = path.to_str()?;
    if !is_plain_name(name) {
        return None;
    }

    let grants_file = path.with_added_extension("grants");
    let body = match plugin.loader {
        Loader::Native => FULL_TRUST.to_owned(),
        Loader::Wasm => grants(&grants_file).unwrap_or_default(),
    };
    let kinds = plugin.manifest.kinds.iter().filter_map(|word| ProviderKind::from_word(word));
    let has_lock = kinds.clone().any(|kind| kind == ProviderKind::HaLock);
    let declaration = plugin.leak_declaration();
    let about = plugin.manifest.description.as_deref().unwrap_or("Plugin.");
    let about: String = about.chars().take(DESCRIPTION_CHARS_MAX).collect();

    let mut providers = Vec::new();
    for kind in kinds {
        let note = match plugin.loader {
            Loader::Native => " It runs with all rights of the server.".to_owned(),
            Loader::Wasm if body.is_empty() && needs_grants(path, kind, &plugin) => {
                format!(" It needs grant blocks in the file {}.", grants_file.display())
            }
            Loader::Wasm => String::new(),
        };
        providers.push(ProviderInfo {
            kind,
            name: name.clone(),
            description: one_line(&format!("{about}{note}")),
            settings: declaration.settings,
            properties: declaration.properties,
            wrap_mode: declaration.wrap_mode,
            has_lock,
            plugin_stanza: Some(stanza(&kind.to_string(), name, path_text, plugin.digest, &body)),
        });
    }
    Some(providers)
}

fn is_plain_name(name: &str) -> bool {
    !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c))
}

/// Returns the `grant` blocks that the operator has written for a plugin, as lines of its stanza.
pub(super) fn grants(path: &Path) -> Option<String> {
    if !path.is_file() {
        return None;
    }
    let text = bounded::read_text(path, GRANTS_BYTES_MAX).ok()?;
    Some(text.lines().map(|line| format!("  {}\n", line.trim_end())).collect())
}

/// Reports whether a WASM plugin would be rejected if its stanza had no `grant` block.
fn needs_grants(path: &Path, kind: ProviderKind, plugin: &PluginDescription) -> bool {
    let spec = PluginSpec {
        kind,
        name: plugin.manifest.name.clone(),
        path: path.to_owned(),
        sha256: Some(plugin.digest),
        trust_full: false,
        report: None,
        code_cache: None,
        grants: Vec::new(),
        limits: PluginLimits::default(),
    };
    plugin_host::check_file(&spec).iter().any(|error| error.missing_grant().is_some())
}
