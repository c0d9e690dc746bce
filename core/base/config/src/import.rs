//! The configuration of Vault or OpenBao, as far as `operator import` needs it.

use std::{path::Path, time::Duration};

use crate::{
    config::lease_ttls,
    error::{Error, Location, Result},
    load,
    section::{Entry, Section},
    stanza::Stanza,
    storage::by_precedence,
};

/// The stanzas that tell where the old server stores its data. Environment variables are not
/// applied, and all other keys are not even checked.
#[derive(Clone, Debug)]
pub struct SourceConfig {
    /// The stanza `storage`.
    pub storage: Stanza,
    /// The stanza `ha_storage`.
    pub ha_storage: Option<Stanza>,
    /// Type and position of each seal stanza.
    pub seals: Vec<(String, Location)>,
    /// The addresses that the listener stanzas name.
    pub listeners: Vec<String>,
    /// The default and the maximum lifetime of a lease, unless their settings are invalid.
    pub lease_ttls: Option<(Duration, Duration)>,
}

impl SourceConfig {
    /// Loads a file, or all files of a folder that end in `.hcl` or `.json`.
    pub fn load(path: &Path) -> Result<Self> {
        let files = load::files(path)?;
        let sources = files.iter().map(|file| load::source(file)).collect::<Result<Vec<_>>>()?;
        if sources.is_empty() {
            return Err(Error::NoFiles(path.display().to_string()));
        }

        let entries = sources
            .iter()
            .flat_map(|(file, body)| body.items.iter().map(move |item| Entry { file, item }));
        let mut root = Section::root(entries.collect());

        let storage = last_storage(&mut root, ["backend", "storage"])?;
        let missing = || Error::NoStorage(path.display().to_string());
        let mut config = Self {
            storage: storage.ok_or_else(missing)?,
            ha_storage: last_storage(&mut root, ["ha_backend", "ha_storage"])?,
            seals: Vec::new(),
            listeners: Vec::new(),
            lease_ttls: lease_ttls(&mut root).ok(),
        };

        for key in ["seal", "kms", "hsm"] {
            let seals = root.providers(key).unwrap_or_default();
            config.seals.extend(seals.iter().map(|seal| (seal.label(0), seal.location())));
        }
        for mut listener in root.sections("listener", 1).unwrap_or_default() {
            config.listeners.extend(listener.text("address").unwrap_or_default());
        }
        Ok(config)
    }
}

/// Returns the last storage stanza with one of these keys, because in Vault a later file wins.
fn last_storage(root: &mut Section<'_>, [old, name]: [&'static str; 2]) -> Result<Option<Stanza>> {
    let Some((_, mut section)) = by_precedence(root, name, old)?.pop() else { return Ok(None) };
    // Marks the `retry_join` blocks as read, so that `rest_of` skips them. They say nothing about
    // the stored data, and may have nested blocks, which `rest_of` rejects.
    section.entry("retry_join");
    Stanza::rest_of(&section).map(Some)
}

#[cfg(test)]
mod tests {
    use super::SourceConfig;

    #[test]
    fn keys_that_a_server_would_refuse_are_ignored() {
        let folder = tempfile::tempdir().unwrap();
        let first = r#"
            storage "file" { path = "/old" }
            listener "tcp" { address = "[::]:8200" tls_min_version = "ssl3" }
            listener "tcp" {}
            seal "ocikms" { key_id = "k" }
            max_lease_ttl = "soon"
        "#;
        std::fs::write(folder.path().join("a.hcl"), first).unwrap();
        let second = r#"{"backend": {"Consul": {"path": "team/"}}, "ha_storage": {"raft": {}}}"#;
        std::fs::write(folder.path().join("b.json"), second).unwrap();
        let config = SourceConfig::load(folder.path()).unwrap();
        assert_eq!(
            (&*config.storage.label, &*config.storage.settings["path"]),
            ("consul", "team/")
        );
        assert_eq!(config.ha_storage.unwrap().label, "raft");
        assert_eq!(config.listeners, ["[::]:8200"]);
        assert_eq!((&*config.seals[0].0, config.seals[0].1.line), ("ocikms", 5));
    }

    #[test]
    fn only_the_old_servers_variables_apply() {
        let folder = tempfile::tempdir().unwrap();
        let text = "storage \"postgresql\" {}\nha_storage \"mysql\" {}";
        std::fs::write(folder.path().join("a.hcl"), text).unwrap();
        let config = SourceConfig::load(folder.path()).unwrap();

        let all = |name: &str| Some(name.to_owned());
        let postgresql = config.storage.clone().with_source_variables(&all);
        assert_eq!(postgresql.settings["connection_url"], "BAO_PG_CONNECTION_URL");
        let mysql = config.ha_storage.unwrap().with_source_variables(&all);
        assert_eq!(mysql.settings["username"], "VAULT_MYSQL_USERNAME");

        let others_empty = |name: &str| Some(name.strip_prefix("VAULT_").unwrap_or("").to_owned());
        let postgresql = config.storage.with_source_variables(&others_empty);
        assert_eq!(postgresql.settings["connection_url"], "PG_CONNECTION_URL");
    }
}
