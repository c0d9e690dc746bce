//! The `storage` and `ha_storage` stanzas.

use crate::{
    address,
    env::{self, Environment},
    error::{Error, Location, Result},
    placeholder,
    raft::{self, RaftJoin},
    section::Section,
    stanza::Stanza,
};

/// The stanzas `storage` and `ha_storage`, and the node's own settings, which Vault also accepts
/// inside them.
pub(crate) struct Storages {
    pub(crate) storage: Stanza,
    pub(crate) ha_storage: Option<Stanza>,
    pub(crate) raft: Option<RaftJoin>,
    pub(crate) api_addr: Option<(String, Location)>,
    pub(crate) cluster_addr: Option<(String, Location)>,
    pub(crate) disable_clustering: Option<bool>,
}

impl Storages {
    /// Returns the name and the content of the stanza that provides the HA lock, if any does.
    pub(crate) fn of_lock(&self) -> (&'static str, &Stanza) {
        self.ha_storage.as_ref().map_or(("storage", &self.storage), |lock| ("ha_storage", lock))
    }
}

/// Reads the stanzas `storage` and `ha_storage`, and applies their environment variables. `files`
/// lists the names of the files for an error.
pub(crate) fn read(
    root: &mut Section<'_>,
    files: &str,
    env: Environment<'_>,
    warnings: &mut Vec<String>,
) -> Result<Storages> {
    let storage = effective_stanza(root, "storage", "backend", warnings)?;
    let mut ha = effective_stanza(root, "ha_storage", "ha_backend", warnings)?;
    let mut section = storage.ok_or_else(|| {
        root.misspelling_of("storage").unwrap_or_else(|| Error::NoStorage(files.to_owned()))
    })?;

    // The order of the fields matters: `rest_of` gives the provider all keys that are still unread.
    let mut storages = Storages {
        api_addr: section.located("redirect_addr")?,
        cluster_addr: section.located("cluster_addr")?,
        disable_clustering: section.flag("disable_clustering")?,
        raft: raft::read(&mut section, env, warnings)?,
        storage: Stanza::rest_of(&section)?,
        ha_storage: None,
    };
    if let Some(section) = &mut ha {
        if storages.raft.is_some() {
            let problem = format!(
                "storage {:?} has its own lock: remove this stanza",
                storages.storage.label
            );
            return Err(section.error("ha_storage", problem));
        }
        storages.raft = raft::read(section, env, warnings)?;
        storages.api_addr = section.located("redirect_addr")?.or(storages.api_addr);
        storages.cluster_addr = section.located("cluster_addr")?.or(storages.cluster_addr);
        storages.disable_clustering =
            section.flag("disable_clustering")?.or(storages.disable_clustering);
        storages.ha_storage = Some(Stanza::rest_of(section)?);
    }

    for stanza in storages.ha_storage.iter_mut().chain([&mut storages.storage]) {
        env.apply(env::STORAGES, stanza);
        placeholder::fill(env, stanza, warnings);
    }
    if storages.api_addr.is_none() && storages.raft.is_none() {
        storages.api_addr =
            storages.ha_storage.iter().chain([&storages.storage]).find_map(advertised);
    }
    Ok(storages)
}

/// Returns `advertise_addr`, Vault's first name of `redirect_addr`, if it is a URL. The key stays in
/// the stanza, because a plugin may have a setting with this name.
fn advertised(stanza: &Stanza) -> Option<(String, Location)> {
    let url = address::api_addr(stanza.settings.get("advertise_addr")?).ok()?;
    Some((url, stanza.location.clone()))
}

/// Returns the stanzas with the key `name` or its deprecated form `old`, each with its key. The
/// last one takes precedence, as in Vault: a later file wins, and within a file `name` wins.
pub(crate) fn by_precedence<'a>(
    root: &mut Section<'a>,
    name: &'static str,
    old: &'static str,
) -> Result<Vec<(&'static str, Section<'a>)>> {
    let mut sections: Vec<(&'static str, Section<'a>)> = Vec::new();
    for key in [old, name] {
        sections.extend(root.providers(key)?.into_iter().map(|section| (key, section)));
    }
    sections.sort_by_cached_key(|(_, section)| {
        let file = section.location().file;
        root.entries().iter().position(|entry| *entry.file == file)
    });
    Ok(sections)
}

/// Returns the stanza that takes precedence, and adds a warning for each other one. Fails if one
/// file has two of them.
fn effective_stanza<'a>(
    root: &mut Section<'a>,
    name: &'static str,
    old: &'static str,
    warnings: &mut Vec<String>,
) -> Result<Option<Section<'a>>> {
    let mut sections = by_precedence(root, name, old)?;
    for ((key, earlier), (later_key, later)) in sections.iter().zip(sections.iter().skip(1)) {
        let first = earlier.location();
        let location = later.location();
        if first.file == location.file {
            return Err(Error::Duplicate { location, first, stanza: name });
        }

        let label = later.label(0);
        warnings.push(format!(
            "{first}: {key} has no effect, because {later_key} {label:?} at {location} replaces \
             it. The server does not use the data or the lock of the replaced stanza; remove the \
             stanza that you do not need"
        ));
    }
    Ok(sections.pop().map(|(_, section)| section))
}
