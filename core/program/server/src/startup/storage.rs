//! Checks that a start would open the storage and the HA lock, and find the data of this node.

use std::{os::unix::fs::MetadataExt, path::PathBuf, time::Duration};

use config::{Config, Stanza};
use plugin_api::{ErrorKind, Existing, Op, Opened, Placement, Settings, Storage};
use plugin_host::{ProviderKind, Runtime};

use super::{
    files,
    rehearsal::{Finding, Rehearsal, Step},
};
use crate::{
    Error,
    criteria::local_folder,
    providers::{open_error, provider_name, storage_stanza},
    setup,
};

/// Time limit of a read.
const READ_TIMEOUT: Duration = Duration::from_secs(15);

/// The directories of a storage stanza.
pub(super) struct Directories {
    /// Real path and inode of the directory with the data, if the backend declares one.
    data: Option<(PathBuf, u64)>,
    /// The files and directories that the settings name.
    named: Vec<PathBuf>,
}

impl Directories {
    pub(super) fn of(config: &Config, plugins: &Runtime) -> Self {
        let properties = setup::properties(plugins, config);
        let data = local_folder(&config.storage, properties).and_then(|folder| {
            let folder = folder.join(properties.subdirectory.unwrap_or_default());
            Some((folder.canonicalize().ok()?, folder.metadata().ok()?.ino()))
        });

        let named = files::of_stanza(&config.storage).into_iter().filter(|it| it.exists());
        Self { data, named: named.collect() }
    }
}

impl Rehearsal {
    pub(super) async fn try_storage(&self, config: &Config, applied: &Config) -> Step {
        let stanza = &storage_stanza(&self.plugins.catalog(), config);
        self.check_loaded(config, applied, ProviderKind::Storage, stanza)?;

        // A plugin would create a directory that is gone.
        let is_gone = |it: &&PathBuf| self.directories.named.contains(it) && !it.exists();
        // A setting such as `node_id` may name a directory by chance, so absolute paths come first.
        if let Some(path) =
            files::of_stanza(stanza).iter().filter(is_gone).min_by_key(|it| it.is_relative())
        {
            let path = std::path::absolute(path).unwrap_or_else(|_| path.clone());
            let problem = format!("{} no longer exists", path.display());
            return Err(Error::at(&stanza.location, problem).into());
        }
        if Directories::of(config, &self.plugins).data != self.directories.data {
            return Err(other_data(stanza));
        }

        let Opened { storage, ha_lock, .. } =
            self.open_again(ProviderKind::Storage, stanza).await?;
        if let Some(storage) = storage {
            let compared = self.compare_data(stanza, storage.as_ref()).await;
            drop(storage.close().await);
            compared?;
        }

        let has_lock = ha_lock.is_some_and(|lock| setup::uses_own_lock(config, lock.as_ref()));
        if (has_lock || config.ha_storage.is_some() || config.raft.is_some())
            && let Some(problem) = setup::address_problem(config)
        {
            return Err(Error::at(&stanza.location, problem).into());
        }
        if let Some(stanza) = &config.ha_storage {
            self.check_loaded(config, applied, ProviderKind::HaLock, stanza)?;
            if let Some(storage) = self.open_again(ProviderKind::HaLock, stanza).await?.storage {
                drop(storage.close().await);
            }
            // A lock may open without its service, and every test of it is a write.
            if !self.is_in_use(stanza) {
                return Err(Finding::not_applied(stanza));
            }
        }
        Ok(())
    }

    fn is_in_use(&self, stanza: &Stanza) -> bool {
        let settings = Settings::new(stanza.flat());
        let name = provider_name(&stanza.label);
        self.plugins.in_use().iter().any(|used| used.label == name && used.settings == settings)
    }

    /// Opens a second instance. The result is empty if there can be only the running one.
    async fn open_again(&self, kind: ProviderKind, stanza: &Stanza) -> Result<Opened, Finding> {
        let catalog = self.plugins.catalog();
        let name = provider_name(&stanza.label);
        let provider = catalog.find(kind, name).map_err(|error| open_error(stanza, &error))?;
        let is_in_use = self.is_in_use(stanza);
        let failure = |error| Error::at(&stanza.location, format!("{kind} \"{name}\": {error}"));

        // A plugin file cannot open without creating what is missing.
        let is_plugin = catalog.loaded().iter().any(|(spec, _)| spec.name == name);
        let can_open = files::can_open_again(stanza);
        if !is_in_use && (is_plugin || !can_open) {
            return Err(Finding::not_applied(stanza));
        }

        // A file without a declaration counts as shared, but may repair the data when it opens.
        let may_be_exclusive =
            is_plugin && provider.declaration().settings.is_empty() && !self.node.has_ha();
        if !can_open
            || may_be_exclusive
            || provider.inspect(Settings::new(stanza.flat())).map_err(failure)?.is_some()
            || (is_in_use && provider.properties().placement != Placement::Shared)
        {
            return Ok(Opened::default());
        }

        match provider.open_existing(Settings::new(stanza.flat())).await {
            Ok(Existing::Open(opened)) => Ok(opened),
            Ok(Existing::NoTables(_)) if kind == ProviderKind::Storage && !is_in_use => {
                Err(other_data(stanza))
            }
            Ok(Existing::NoTables(_)) => Ok(Opened::default()),
            Err(error) if matches!(error.kind, ErrorKind::Conflict | ErrorKind::Unsupported) => {
                is_in_use.then(Opened::default).ok_or_else(|| Finding::not_applied(stanza))
            }
            // A start waits for the end of an outage.
            Err(error) if error.retryable && is_in_use => {
                Err(Finding::Untested(failure(error).to_string()))
            }
            Err(error) => Err(failure(error).into()),
        }
    }

    /// Fails if a new instance cannot read, or if changed settings lead to another keyring.
    async fn compare_data(&self, stanza: &Stanza, opened: &dyn Storage) -> Step {
        let keyring = async |storage: &dyn Storage| {
            let entry = storage.get(Op::within(READ_TIMEOUT), "core/keyring").await;
            entry.map(|entry| entry.map(|it| it.value))
        };
        let Ok(own) = keyring(self.storage.as_ref()).await else { return Ok(()) };

        match keyring(opened).await {
            Err(error) if error.retryable && self.is_in_use(stanza) => {
                Err(Finding::Untested(format!("{}: {error}", stanza.location)))
            }
            Err(error) => Err(Error::at(&stanza.location, error).into()),
            Ok(found) if found == own || self.is_in_use(stanza) => Ok(()),
            // A rotation may have come between the two reads.
            Ok(found) if keyring(self.storage.as_ref()).await.is_ok_and(|it| it == found) => Ok(()),
            Ok(_) => Err(other_data(stanza)),
        }
    }
}

fn other_data(stanza: &Stanza) -> Finding {
    Error::at(
        &stanza.location,
        "the storage stanza does not lead to the data that this node serves",
    )
    .into()
}
