//! The stanzas that add a plugin file to the configuration of a server.

use config::{Config, PluginGrant};
use plugin_api::{Manifest, Placement, Settings};
use plugin_host::LoadError;
use serde_json::Value;

use crate::{
    error::Result,
    file::{Format, PluginFile},
    subject,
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
/// Only an open storage shows whether it has checks, so the setting is a comment.
const HA_POSSIBLE: &str =
    "  # For a cluster, if the storage can compare and swap:\n  # ha_enabled = true\n";

impl PluginFile {
    /// Returns the stanzas for a server's configuration, with an example of each grant that the
    /// plugin needs or may need.
    pub(crate) fn stanza(&self) -> Result<String> {
        self.stanza_with(None)
    }

    /// Returns the stanzas like [`stanza`](Self::stanza). The grants in the configuration of the
    /// plugin's test replace the examples of their kinds.
    pub(crate) fn stanza_with(&self, test: Option<&Config>) -> Result<String> {
        let manifest = self.manifest()?;
        let tested = test.and_then(|config| subject::stanza(self, config));
        let tested = tested.map(|stanza| stanza.grants.as_slice()).unwrap_or_default();

        let has = |kind: &str| manifest.kinds.iter().any(|it| it == kind);
        let rights = match &self.format {
            Format::Library(_) => vec![
                "# A native plugin can do all that the server can.".to_owned(),
                "trust  = \"full\"".to_owned(),
            ],
            Format::Component(component) => self.grant_lines(&component.imports, tested)?,
        };
        let rights: String = rights.iter().map(|line| format!("\n  {line}")).collect();
        let (name, path, sha256) = (&manifest.name, self.path.display(), self.sha256());
        let mut text = String::new();
        // A storage provides its own HA lock, so one stanza loads both.
        let data = if has("storage") { "storage" } else { "ha-lock" };
        for kind in [data, "seal"].into_iter().filter(|kind| has(kind)) {
            let used = if kind == "ha-lock" { "ha_storage" } else { kind };
            let settings = match kind {
                "seal" => "",
                _ if has("ha-lock") => HA_ENABLED,
                _ => lockless_settings(manifest, test),
            };
            text.push_str(&format!(
                "plugin \"{kind}\" \"{name}\" {{\n  path   = \"{path}\"\n  sha256 = \
                 \"{sha256}\"{rights}\n}}\n\n{used} \"{name}\" {{\n{settings}}}\n\n"
            ));
        }
        Ok(text.trim_end().to_owned())
    }

    /// Returns the lines of a component's grants. Those that it may not need are comments.
    fn grant_lines(&self, imports: &[String], tested: &[PluginGrant]) -> Result<Vec<String>> {
        let is_untested = |example: &&str| {
            !tested.iter().any(|grant| example.starts_with(&format!("grant \"{}\"", grant.kind)))
        };
        let errors = plugin_host::check_file(&self.spec()?);
        let needed = errors.iter().filter_map(LoadError::missing_grant).filter(is_untested);
        let mut lines: Vec<String> = needed.map(str::to_owned).collect();
        lines.dedup();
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

fn grant_line(grant: &PluginGrant) -> String {
    let setting = |(name, text): (&String, &String)| {
        // The configuration has turned each value into text, and joined lists with commas.
        let value = match (name.as_str(), text.parse::<bool>()) {
            ("origins" | "methods", _) => text.split(',').map(str::trim).collect(),
            (_, Ok(flag)) => Value::from(flag),
            _ => Value::from(text.as_str()),
        };
        format!(" {name} = {value} ")
    };
    let settings: String = grant.settings.iter().map(setting).collect();
    let (kind, name) = (Value::from(grant.kind.as_str()), Value::from(grant.name.as_str()));
    format!("grant {kind} {name} {{{settings}}}")
}
