//! The configuration file of `operator migrate`.

use std::{path::Path, sync::Arc};

use crate::{
    backends::{self, Backends},
    config::{Config, LoadedConfig},
    env::{self, Environment, ExpandAddress},
    error::{Error, Location, Result},
    load,
    permissions::Expected,
    raft, repeated,
    section::{Entry, Section},
    stanza::Stanza,
};

/// Settings for copying one storage to another.
#[derive(Clone, Debug)]
pub struct MigrationConfig {
    /// The stanza `storage_source`.
    pub source: Stanza,
    /// The stanza `storage_destination`.
    pub destination: Stanza,
    /// The other keys, such as `cluster_addr` and `plugin`, as a server reads them. The storage of
    /// this configuration is a placeholder.
    pub rest: Config,
    /// One warning for each key that has no effect.
    pub warnings: Vec<String>,
}

impl MigrationConfig {
    /// Loads a file. `env` returns an environment variable, and `expand` replaces the templates in
    /// `cluster_addr`.
    pub fn load(
        path: &Path,
        env: &dyn Fn(&str) -> Option<String>,
        expand: ExpandAddress,
        backends: &dyn Backends,
    ) -> Result<Self> {
        let env = Environment { lookup: env, expand, clustered: &[] };
        Expected::of_configuration(env)?.map_or(Ok(()), |expected| expected.check(path))?;
        let (file, body) = load::source(path)?;
        repeated::refuse(&file, &body)?;

        let entries = || body.items.iter().map(|item| Entry { file: &file, item });
        let is_server_storage = |entry: &Entry<'_>| {
            ["storage", "backend", "ha_storage", "ha_backend"].iter().any(|key| entry.has_key(key))
        };
        if let Some(entry) = entries().find(is_server_storage) {
            return Err(entry.error(
                "belongs to the configuration of a server; a migration needs only storage_source \
                 and storage_destination",
            ));
        }

        // `Config::read` reads the other keys, but requires a `storage` stanza. So it gets a dummy
        // one.
        let placeholder = hcl::parse("storage \"inmem\" {}")
            .map_err(|cause| Error::Syntax { file: file.to_string(), cause })?;
        let added = placeholder.items.iter().map(|item| Entry { file: &file, item });
        let mut root = Section::root(entries().chain(added).collect());

        let clustered = backends::clustered(&mut root, backends)?;
        let env = Environment { clustered: &clustered, ..env };

        let source = read_storage(&mut root, "storage_source", &file, env)?;
        let destination = read_storage(&mut root, "storage_destination", &file, env)?;
        let LoadedConfig { config, warnings } = Config::read(&mut root, &file, env)?;
        Ok(Self { source, destination, rest: config, warnings })
    }
}

/// Reads one of the two storage stanzas, which may be a copy from the configuration of a server.
fn read_storage(
    root: &mut Section<'_>,
    key: &'static str,
    file: &Arc<str>,
    env: Environment<'_>,
) -> Result<Stanza> {
    let mut section = root.section(key, 1)?.ok_or_else(|| Error::Setting {
        location: Location { file: Arc::clone(file), line: 0 },
        key: key.to_owned(),
        problem: format!("is missing; add a stanza such as {key} \"file\" {{ path = \"…\" }}"),
    })?;

    // Marks the settings of a server's node and those for joining a cluster as read, so that the
    // provider does not get them.
    for node_setting in ["redirect_addr", "cluster_addr", "disable_clustering"] {
        section.entry(node_setting);
    }
    raft::read(&mut section, env, &mut Vec::new())?;

    let mut written = Stanza::rest_of(&section)?;
    crate::placeholder::fill(env, &mut written, &mut Vec::new());

    // A variable only supplies a missing setting, so the written settings are applied last.
    // Otherwise a variable could make both stanzas name the same storage.
    let mut stanza = written.clone();
    env.apply(env::STORAGES, &mut stanza);
    stanza.settings.extend(written.settings);
    Ok(stanza)
}
