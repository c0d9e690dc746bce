//! The stanzas that add a plugin file to the configuration of a server.
//!
//! `plugin build`, `install` and `doctor` print this text. Each provider gets a `plugin` stanza
//! that loads the file, and a `storage`, `ha_storage` or `seal` stanza that uses it.

use std::{collections::BTreeMap, path};

use config::{Config, PluginGrant};
use plugin_api::{Declaration, Manifest, Placement, Setting, SettingType, Settings};
use plugin_host::{KeyService, LoadError, hcl_string};

use crate::{
    error::Result,
    file::{Format, PluginFile},
    secrets::sounds_secret,
};

/// Prefixes of imports that work only with a grant, and an example of each grant. The runtimes of
/// most languages import these interfaces even if the plugin does not use them.
const OPTIONAL_GRANTS: [(&str, &str); 3] = [
    (
        "wasi:sockets/",
        "grant \"tcp\" \"service\" { address = \"service.example.com:1234\"  tls = true }",
    ),
    ("wasi:filesystem/", "grant \"dir\" \"/data\" { path = \"/path/to/data\"  writable = true }"),
    ("wasi:cli/environment", "grant \"env\" \"VARIABLE\" {}"),
];

const HA_ENABLED: &str = "  ha_enabled = true\n";
/// The setting `ha_enabled` as a comment. Only an open storage shows whether it can compare and
/// swap.
const HA_POSSIBLE: &str =
    "  # For a cluster, if the storage can compare and swap:\n  # ha_enabled = true\n";

impl PluginFile {
    /// Returns the stanzas for a server's configuration, with an example of each grant that the
    /// plugin needs or may need.
    pub(crate) fn stanza(&self) -> Result<String> {
        self.stanza_with(None)
    }

    /// Returns the stanzas like [`stanza`](Self::stanza). The grants in the configuration of the
    /// plugin's test replace the examples of their kinds. It also supplies limits and settings.
    pub(crate) fn stanza_with(&self, test: Option<&Config>) -> Result<String> {
        let manifest = self.manifest()?;
        let tested = test.and_then(|config| self.find_stanza(config));
        let limits = tested.map(|stanza| &stanza.limits).filter(|limits| !limits.is_empty());
        let limits = limits.map(|limits| format!("limits {}", block(limits)));
        let tested = tested.map(|stanza| stanza.grants.as_slice()).unwrap_or_default();

        let has = |kind: &str| manifest.kinds.iter().any(|it| it == kind);
        let rights = match &self.format {
            Format::Library(_) => vec![
                "# A native plugin can do all that the server can.".to_owned(),
                "trust  = \"full\"".to_owned(),
            ],
            Format::Component(component) => self.grant_lines(&component.imports, tested)?,
        };
        let rights: String =
            rights.iter().chain(&limits).map(|line| format!("\n  {line}")).collect();

        let name = hcl_string(&manifest.name);
        let path = hcl_string(&self.path.to_string_lossy());
        let sha256 = self.sha256();
        let mut text = String::new();
        // A storage provides its own HA lock, so one stanza loads both.
        let data_kind = if has("storage") { "storage" } else { "ha-lock" };
        for kind in [data_kind, "seal"].into_iter().filter(|kind| has(kind)) {
            let used = if kind == "ha-lock" { "ha_storage" } else { kind };
            let settings = match kind {
                "seal" => "",
                _ if has("ha-lock") => HA_ENABLED,
                _ => lockless_settings(manifest, test),
            };
            let required = self.required_lines(manifest, used, test);
            text.push_str(&format!(
                "plugin \"{kind}\" {name} {{\n  path   = {path}\n  sha256 = \
                 \"{sha256}\"{rights}\n}}\n\n{used} {name} {{\n{required}{settings}}}\n\n"
            ));
        }
        Ok(text.trim_end().to_owned())
    }

    /// Returns a line for each required setting without a default. `used` is the key of the stanza:
    /// `storage`, `ha_storage` or `seal`. The values come from the `test` configuration, if it has
    /// them.
    fn required_lines(&self, manifest: &Manifest, used: &str, test: Option<&Config>) -> String {
        let stanza = test.and_then(|config| match used {
            "seal" => config.seals.iter().map(|it| &it.stanza).find(|it| it.label == manifest.name),
            "ha_storage" => config.ha_storage.as_ref(),
            _ => Some(&config.storage),
        });
        let stanza = stanza.filter(|stanza| stanza.label == manifest.name);

        let Declaration { settings, properties, .. } =
            manifest.leak_declaration().unwrap_or_default();
        let line = |setting: &Setting| {
            let is_path = setting.value_type == Some(SettingType::File)
                || properties.directory_setting == Some(&*setting.name);
            // Only the paths of a library are made absolute. A component's paths refer to its
            // grants.
            let is_local = is_path && matches!(self.format, Format::Library(_));

            let tested = stanza.and_then(|stanza| stanza.settings.get(&*setting.name));
            let tested = tested.map(|text| if is_local { absolute(text) } else { text.clone() });
            required_line(&manifest.name, setting, tested)
        };

        let is_needed =
            |it: &&Setting| it.is_required && it.default.is_none() && it.name != "ha_enabled";
        settings.iter().filter(is_needed).map(line).collect()
    }

    /// Returns an example of each grant without which the server does not load the plugin.
    pub(crate) fn needed_grants(&self) -> Result<Vec<String>> {
        let errors = plugin_host::check_file(&self.spec()?);
        let examples = errors.iter().filter_map(LoadError::missing_grant);

        let mut examples: Vec<String> = examples.map(str::to_owned).collect();
        examples.dedup();
        Ok(examples)
    }

    /// Returns the lines of a component's grants. Those that it may not need are comments.
    fn grant_lines(&self, imports: &[String], tested: &[PluginGrant]) -> Result<Vec<String>> {
        let is_untested = |example: &&str| !tested.iter().any(|grant| replaces(grant, example));
        let mut lines = self.needed_grants()?;
        lines.retain(|example| is_untested(&example.as_str()));

        if !tested.is_empty() {
            lines.push(
                "# The grants of test.hcl. Replace the addresses, paths and TLS settings of the test.".into(),
            );
            lines.extend(tested.iter().map(grant_line));
        }

        let imported = OPTIONAL_GRANTS
            .iter()
            .filter(|(prefix, _)| imports.iter().any(|import| import.starts_with(prefix)));
        let optional: Vec<_> = imported.map(|(_, example)| *example).filter(is_untested).collect();
        if !optional.is_empty() {
            lines.push("# The plugin needs these grants only if it uses such a resource:".into());
            lines.extend(optional.iter().map(|example| format!("# {example}")));
        }
        Ok(lines)
    }
}

/// Returns the lines about the server's HA lock, for the stanza of a storage without its own.
fn lockless_settings(manifest: &Manifest, test: Option<&Config>) -> &'static str {
    let tested = test.map(|config| &config.storage).filter(|it| it.label == manifest.name);
    let mut settings = Settings::new(tested.map(|stanza| stanza.flat()).unwrap_or_default());
    if settings.take_bool("ha_enabled") == Ok(Some(true)) {
        return HA_ENABLED;
    }

    let properties = manifest.leak_declaration().unwrap_or_default().properties;
    if properties.placement == Placement::Shared { HA_POSSIBLE } else { "" }
}

/// Returns the line of a required setting, with the value `tested` from `test.hcl` if there is one.
///
/// A secret from `test.hcl` is never printed, because all projects from one template share it.
fn required_line(plugin: &str, setting: &Setting, tested: Option<String>) -> String {
    let Setting { name, help, .. } = setting;
    let is_plain = name.starts_with(char::is_alphabetic) && !name.contains(['.', '-']);
    let key = if is_plain { name.to_string() } else { hcl_string(name) };

    let line = match tested.filter(|_| !setting.is_secret) {
        Some(text) => format!("  {key} = {}  # As in test.hcl. {help}", value(&text)),
        None if setting.is_secret && setting.is_resolved => {
            // Without the prefix, a plugin could choose a variable such as `AWS_SECRET_ACCESS_KEY`.
            let variable = format!("PLUGIN_{plugin}_{name}").to_uppercase();
            let variable = variable.replace(|c: char| !c.is_ascii_alphanumeric(), "_");
            format!("  {key} = \"env://{variable}\"  # Set this variable. {help}")
        }
        None => format!("  # {key} = \"\"  # Required. {help}"),
    };
    format!("{}\n", line.trim_end())
}

/// Reports whether a grant makes an example unnecessary, because both have the same kind. A grant
/// for a key service and a grant `http` count as the same kind.
fn replaces(grant: &PluginGrant, example: &str) -> bool {
    let allows_http = |kind: &str| kind == "http" || KeyService::from_word(kind).is_some();
    // An example begins with `grant "KIND"`.
    let kind = example.split('"').nth(1).unwrap_or_default();
    grant.kind == kind || (allows_http(&grant.kind) && allows_http(kind))
}

/// Returns the line of a grant, without the credentials that a key grant may have.
fn grant_line(grant: &PluginGrant) -> String {
    let mut settings = grant.settings.clone();

    // The setting `cert_bytes` contains a private key.
    settings.retain(|name, _| !sounds_secret(name) && name != "cert_bytes");

    for (name, text) in &mut settings {
        if name.ends_with("_file") || (grant.kind == "dir" && name == "path") {
            *text = absolute(text);
        }
    }

    format!("grant {} {} {}", hcl_string(&grant.kind), hcl_string(&grant.name), block(&settings))
}

/// Returns the settings of a grant or of the limits as a block on one line.
fn block(settings: &BTreeMap<String, String>) -> String {
    let setting = |(name, text): (&String, &String)| {
        if !matches!(name.as_str(), "origins" | "methods") {
            return format!(" {name} = {} ", value(text));
        }

        // The configuration has joined lists with commas.
        let items: Vec<_> = text.split(',').map(str::trim).map(hcl_string).collect();
        format!(" {name} = [{}] ", items.join(","))
    };
    format!("{{{}}}", settings.iter().map(setting).collect::<String>())
}

/// Returns a value in HCL. The configuration has turned each value into text.
fn value(text: &str) -> String {
    if matches!(text, "true" | "false") { text.to_owned() } else { hcl_string(text) }
}

/// Returns a path as `plugin test` resolves it, because a server has another working directory.
fn absolute(text: &str) -> String {
    path::absolute(text).map_or_else(|_| text.to_owned(), |path| path.display().to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEST_HCL: &str = r#"
        storage "inmem" {}
        plugin "seal" "aws-http" {
          grant "aws-kms" "a" {
            kms_key_id = "k"  access_key = "CANARY"  secret_key = "CANARY"  session_token = "CANARY"
          }
          grant "azure-key-vault" "b" {
            key_name = "k"  client_secret = "CANARY"  cert_bytes = "CANARY"  cert_password = "CANARY"
          }
        }"#;

    #[test]
    fn a_key_grant_is_printed_without_credentials_and_needs_no_http_grant() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("test.hcl");
        std::fs::write(&path, TEST_HCL).unwrap();
        let config = crate::subject::load_config(&path).unwrap();

        let components = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/components");
        let file = PluginFile::read(&format!("{components}/seal-aws-http.wasm")).unwrap();
        let text = file.stanza_with(Some(&config)).unwrap();

        assert!(text.contains(r#"grant "aws-kms" "a" { kms_key_id = "k" }"#), "{text}");
        assert!(text.contains(r#"grant "azure-key-vault" "b" { key_name = "k" }"#), "{text}");
        assert!(!text.contains(r#"grant "http""#) && !text.contains(r#""key" {"#), "{text}");
    }
}
