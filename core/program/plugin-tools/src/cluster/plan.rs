//! Decides which providers the servers of a case use, and where they keep their data.

use std::{sync::Arc, time::Duration};

use config::{Config, Stanza};
use plugin_api::{HaLock, Opened, Placement, Settings, Storage, WrapMode, variables};
use plugin_host::{Catalog, PluginSpec, ProviderKind};

use super::nodes::NODES;
use crate::{
    error::{Error, Result},
    factory::Factory,
    subject::{Subject, Target},
};

/// Shortest time to live of the HA lock. A shorter one expires by itself on a busy machine.
const LOCK_TTL_MIN: Duration = Duration::from_secs(4);
/// Setting with the data directory of the bundled backends `file` and `raft`.
const PATH: &str = "path";

/// The checked configuration from which the configuration of each node is built.
pub(crate) struct Plan {
    pub(super) config: Config,
    /// The providers that are built into this program.
    bundled: Catalog,
    /// Label of the tested provider in the stanzas.
    pub(super) label: String,
    pub(super) data: Data,
    /// Number of servers.
    pub(super) size: usize,
    pub(super) lock_ttl: Duration,
}

/// The place where the nodes keep their data.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(super) enum Data {
    /// The storage that the author has configured. It must be empty, and is emptied afterwards.
    Configured,
    /// A temporary directory, which the storage setting of this name receives.
    Local(&'static str),
    /// Like `Local`, but each node has a directory, and the nodes replicate the data.
    Clustered(&'static str),
}

/// The storage and the HA lock that the nodes share.
pub(super) struct SharedStore {
    pub(super) storage: Arc<dyn Storage>,
    pub(super) lock: Arc<dyn HaLock>,
}

impl Plan {
    /// Returns the plan for one server that uses no configured provider except the tested one. An
    /// error says why no such server can run, and gives the remedy.
    pub(super) fn of_one_server(
        target: &Target,
        factory: &Factory,
        opened: &Opened,
    ) -> Result<Self> {
        let subject = factory.subject();
        let is_storage = subject.kind() == ProviderKind::Storage;
        let is_in_memory =
            is_storage && subject.declaration().properties.placement == Placement::Memory;
        if factory.options().volatile || is_in_memory {
            return Err(Error::new(
                "the provider keeps its data in memory; it must keep its data, and run without \
                 -volatile",
            ));
        }

        let plan = if is_storage {
            Self::of_storage_alone(target, subject, opened)?
        } else {
            Self::of_seal_alone(target, subject, "file", Data::Local(PATH))?
        };

        // Nodes that wait for their initialization write nothing, so their storage is empty. They
        // would find the keyring of the test, and then reject their own initialization.
        let is_of_server = !plan.config.listeners.is_empty() && !factory.options().cluster;
        if plan.data == Data::Configured && is_of_server {
            return Err(Error::new(
                "-config has a listener, so a server may be about to use this storage; give the \
                 test a file without one, and a storage that no server uses",
            ));
        }
        Ok(Self { size: 1, ..plan })
    }

    /// Checks that three nodes can use the tested provider with the author's configuration.
    pub(crate) fn of_cluster(target: &Target, factory: &Factory, opened: &Opened) -> Result<Self> {
        let subject = factory.subject();
        if subject.is_clustered() {
            return Self::of_clustered(target, factory);
        }
        if subject.kind() != ProviderKind::Seal {
            return Self::of_shared(target, factory, opened);
        }

        let obstacle = if target.bundled.find(ProviderKind::Storage, "raft").is_err() {
            "this binary has no Raft storage"
        } else if subject.declaration().wrap_mode == WrapMode::Anonymous {
            "no node can join a Raft cluster with an anonymous seal"
        } else {
            return Self::of_seal_alone(target, subject, "raft", Data::Clustered(PATH));
        };
        Self::of_shared(target, factory, opened)
            .map_err(|error| Error::new(format!("{obstacle}, so {error}")))
    }

    fn new(target: &Target, subject: &Subject, config: Config, data: Data) -> Self {
        let bundled = target.bundled.clone();
        let label = subject.about.name.clone();
        Self { config, bundled, label, data, size: NODES, lock_ttl: LOCK_TTL_MIN }
    }

    /// Returns the plan for the tested storage backend with a Shamir seal, and without an HA lock.
    fn of_storage_alone(target: &Target, subject: &Subject, opened: &Opened) -> Result<Self> {
        let mut config = without_other_providers(subject)?;
        config.seals.clear();
        config.storage = tested_storage(subject)?;

        if subject.is_clustered() {
            let data = clustered_data(subject).ok_or_else(|| {
                Error::new(
                    "a server on a clustered backend gets a temporary directory for its data; \
                     declare that setting with Properties::with_directory",
                )
            })?;
            return Ok(Self::new(target, subject, config, data));
        }

        ensure_same_storage(subject)?;
        if opened.ha_lock.is_some() || config.storage.settings.contains_key("ha_enabled") {
            config.storage.settings.insert("ha_enabled".into(), "false".into());
        }
        Ok(Self::new(target, subject, config, Data::Configured))
    }

    /// Returns the plan for the tested seal on temporary storage of the bundled backend `storage`.
    fn of_seal_alone(
        target: &Target,
        subject: &Subject,
        storage: &str,
        data: Data,
    ) -> Result<Self> {
        let label = &subject.about.name;
        let temporary = parse(&format!("storage {storage:?} {{}}\nseal {label:?} {{}}"))?;

        let mut config = without_other_providers(subject)?;
        config.storage = temporary.storage;
        // The other cases use the first stanza with this label, or else no settings.
        let mut seals = config.seals.into_iter().chain(temporary.seals);
        config.seals = Vec::from_iter(seals.find(|seal| seal.stanza.label == *label));
        Ok(Self::new(target, subject, config, data))
    }

    /// Returns the plan for three nodes that share the configured storage and HA lock.
    fn of_shared(target: &Target, factory: &Factory, opened: &Opened) -> Result<Self> {
        let subject = factory.subject();
        let config = subject.config.clone();
        let mut config =
            config.ok_or_else(|| refused("needs the stanzas of the nodes; add -config"))?;
        let label = subject.about.name.as_str();
        let is_storage = config.storage.label == label;

        // If the tested storage has an HA lock, the nodes must use that lock, because the report is
        // about it. A backend with `own_key_checks` is the exception: it opens with a lock whenever
        // `ha_storage` is set, so that lock does not show the author's choice.
        if is_storage && opened.ha_lock.is_some() && !subject.own_key_checks() {
            config.ha_storage = None;
        }
        // Another seal would unseal the nodes in place of the tested one.
        let is_seal = opened.seal.is_some();
        config.seals.retain(|seal| !seal.disabled && (!is_seal || seal.stanza.label == label));

        let seals = config.seals.iter().map(|seal| &seal.stanza);
        if !is_storage && !seals.chain(&config.ha_storage).any(|stanza| stanza.label == label) {
            return Err(refused(&format!(
                "needs a stanza that uses {label:?}; add one to -config"
            )));
        }

        // Neither the catalog nor the tested provider may say that the storage is local or
        // clustered.
        let bundled = target.bundled.properties(&config.storage.label);
        let declared = is_storage.then(|| subject.declaration().properties);
        let mut known = declared.into_iter().chain([bundled]);
        if factory.options().volatile || known.any(|it| it.placement != Placement::Shared) {
            return Err(refused(
                "needs a storage that three processes share, such as etcd; -volatile, and \
                 in-memory and local storages do not fit, and a clustered one only tests itself",
            ));
        }
        if is_storage && opened.ha_lock.is_none() && config.ha_storage.is_none() {
            return Err(refused(
                "needs an HA lock; set ha_enabled = true, or add an ha_storage stanza",
            ));
        }

        let lock = config.ha_storage.as_mut().unwrap_or(&mut config.storage);
        lock.settings.insert("ha_enabled".into(), "true".into());
        let lock_ttl = factory.options().ttl.unwrap_or_default().max(LOCK_TTL_MIN);
        Ok(Self { lock_ttl, ..Self::new(target, subject, config, Data::Configured) })
    }

    /// Returns the plan for a clustered backend, which needs no configuration and has its own lock.
    fn of_clustered(target: &Target, factory: &Factory) -> Result<Self> {
        let subject = factory.subject();
        let Some(data) = clustered_data(subject).filter(|_| !factory.options().volatile) else {
            return Err(refused(
                "gives each node of a clustered backend a directory for its data; declare that \
                 setting with Properties::with_directory, and run without -volatile",
            ));
        };

        let label = &subject.about.name;
        if subject.config.as_ref().is_some_and(|config| config.storage.label != *label) {
            return Err(refused(&format!(
                "needs a storage stanza for {label:?}; add one to -config"
            )));
        }

        let mut config = configuration(subject)?;
        config.storage = tested_storage(subject)?;
        config.ha_storage = None;
        config.seals.retain(|seal| !seal.disabled);
        Ok(Self::new(target, subject, config, data))
    }

    /// Reports whether the nodes replicate the data themselves.
    pub(super) const fn is_clustered(&self) -> bool {
        matches!(self.data, Data::Clustered(_))
    }

    /// Opens the storage and the HA lock of the nodes in this process.
    pub(super) async fn open(&self, factory: &Factory) -> Result<SharedStore> {
        let Config { storage, ha_storage, .. } = &self.config;
        let data = self.open_stanza(factory, ProviderKind::Storage, storage).await?;
        let lock = match ha_storage {
            Some(stanza) => self.open_stanza(factory, ProviderKind::HaLock, stanza).await?.ha_lock,
            None => data.ha_lock,
        };

        match (data.storage, lock) {
            (Some(storage), Some(lock)) => Ok(SharedStore { storage, lock }),
            _ => Err(Error::new("-cluster needs a storage and an HA lock; check -config")),
        }
    }

    /// Opens the storage of the nodes in this process.
    pub(super) async fn open_storage(&self, factory: &Factory) -> Result<Arc<dyn Storage>> {
        let opened = self.open_stanza(factory, ProviderKind::Storage, &self.config.storage).await?;
        opened.storage.ok_or_else(|| Error::new("the provider has opened no storage"))
    }

    /// Opens the provider of a stanza: the tested provider, another plugin, or a bundled provider.
    async fn open_stanza(
        &self,
        factory: &Factory,
        kind: ProviderKind,
        stanza: &Stanza,
    ) -> Result<Opened> {
        let failed = |why: &dyn std::fmt::Display| {
            Error::new(format!("cannot open the {kind} {:?}: {why}", stanza.label))
        };
        if stanza.label == self.label {
            return factory.opened().await.map_err(|it| failed(&it));
        }

        let provider = match self.config.plugins.iter().find(|plugin| plugin.name == stanza.label) {
            Some(plugin) => {
                PluginSpec::from_stanza(plugin, self.config.plugin_directory.as_deref())
                    .and_then(|spec| plugin_host::load(&spec))
                    .map(|loaded| loaded.provider)
            }
            None => self.bundled.find(kind, &stanza.label).cloned(),
        };
        let provider = provider.map_err(|error| failed(&error))?;

        // A backend with `own_key_checks` must know that it serves a cluster. Without `ha_enabled`,
        // this handle would keep the nodes out.
        let mut settings = stanza.flat();
        if provider.properties().own_key_checks {
            settings.insert("ha_enabled".into(), "true".into());
        }
        provider.open(Settings::new(settings)).await.map_err(|error| failed(&error))
    }
}

/// Returns the content of `-config`, or else the defaults.
fn configuration(subject: &Subject) -> Result<Config> {
    subject.config.clone().map_or_else(|| parse("storage \"inmem\" {}"), Ok)
}

/// Returns the configuration without its HA lock, and without the other plugin files.
fn without_other_providers(subject: &Subject) -> Result<Config> {
    let mut config = configuration(subject)?;
    config.ha_storage = None;
    config.plugins.retain(|plugin| subject.file().is_some() && plugin.name == subject.about.name);
    Ok(config)
}

/// Returns a `storage` stanza with the settings that the other cases use.
fn tested_storage(subject: &Subject) -> Result<Stanza> {
    let mut stanza = parse(&format!("storage {:?} {{}}", subject.about.name))?.storage;
    stanza.settings.clone_from(&subject.settings);
    Ok(stanza)
}

/// Fails if a variable such as `ETCD_ADDR` would lead a server to other data than the suite sees.
/// The suite applies these variables only to a stanza of `-config`.
fn ensure_same_storage(subject: &Subject) -> Result<()> {
    let label = &subject.about.name;
    if subject.config.as_ref().is_some_and(|config| config.storage.label == *label) {
        return Ok(());
    }

    let text = format!("storage {label:?} {{}}");
    let loaded = Config::from_texts("plugin test", &[&text], &variables::get);
    let stanza = loaded.map_err(|error| Error::new(error.to_string()))?.config.storage;
    match stanza.settings.keys().next() {
        None => Ok(()),
        Some(name) => Err(Error::new(format!(
            "an environment variable gives a server the setting {name:?}, which the other cases \
             lack; add a storage stanza for {label:?} to -config"
        ))),
    }
}

/// Returns the place of a clustered backend's data, if it declares the setting for its directory.
fn clustered_data(subject: &Subject) -> Option<Data> {
    subject.declaration().properties.directory_setting.map(Data::Clustered)
}

/// Parses a configuration, without environment variables.
fn parse(text: &str) -> Result<Config> {
    let loaded = Config::from_texts("plugin test", &[text], &|_| None);
    Ok(loaded.map_err(|error| Error::new(error.to_string()))?.config)
}

fn refused(problem: &str) -> Error {
    Error::new(format!("-cluster {problem}"))
}
