//! Checks that a start would open the storage backend and the HA lock that this node uses now.
//!
//! A changed stanza may lead to a copy or to other data, and a restart would then split the
//! cluster. The comparison with the running backend writes to the storage, so it runs only for a
//! stanza that is not in use.

use std::{os::unix::fs::MetadataExt, path::PathBuf, time::Duration};

use config::{Config, Stanza};
use node::{Fault, Finding};
use plugin_api::{ErrorKind, Existing, Op, Opened, Placement, Settings, Storage};
use plugin_host::{ProviderKind, Refusal, Runtime};

use super::{
    files,
    rehearsal::{Rehearsal, Step, not_applied, untested},
};
use crate::{
    Error,
    criteria::local_folder,
    plugins,
    providers::{open_error, provider_name, storage_stanza},
    setup,
};

/// Time limit of a read.
const READ_TIMEOUT: Duration = Duration::from_secs(15);

/// The directories of a storage stanza.
pub(super) struct Directories {
    /// The directory with the data, if the backend declares one.
    data: Option<DataDirectory>,
    /// The files and directories that the settings name.
    named: Vec<PathBuf>,
}

/// The identity of a directory with data.
#[derive(PartialEq)]
enum DataDirectory {
    Existing {
        real_path: PathBuf,
        inode: u64,
    },
    /// A start would create this directory, without data.
    Missing(PathBuf),
}

impl DataDirectory {
    fn at(path: PathBuf) -> Self {
        match (path.canonicalize(), path.metadata()) {
            (Ok(real_path), Ok(metadata)) => Self::Existing { real_path, inode: metadata.ino() },
            _ => Self::Missing(path),
        }
    }
}

impl Directories {
    pub(super) fn of(config: &Config, plugins: &Runtime) -> Self {
        let properties = setup::properties(plugins, config);
        let subdirectory = properties.subdirectory.unwrap_or_default();
        let folder = local_folder(&config.storage, properties);
        let data = folder.map(|folder| DataDirectory::at(folder.join(subdirectory)));

        let named = files::of_stanza(&config.storage).into_iter().filter(|it| it.exists());
        Self { data, named: named.collect() }
    }
}

impl Rehearsal {
    /// Checks the `storage` stanza, and then the HA lock.
    pub(super) async fn try_storage(&self, config: &Config, applied: &Config) -> Step {
        let stanza = &storage_stanza(&self.plugins.catalog(), config);
        self.check_plugin(config, applied, ProviderKind::Storage, stanza)?;

        self.check_directories(config, stanza)?;

        let Opened { storage, ha_lock, .. } =
            self.open_again(ProviderKind::Storage, stanza).await?;
        let is_open = storage.is_some();
        if let Some(storage) = storage {
            let read = self.try_read(stanza, storage.as_ref()).await;
            drop(storage.close().await);
            read?;
        }

        let is_changed = !self.is_in_use(ProviderKind::Storage, stanza);
        if is_open && is_changed {
            let compared = self.plugins.compare_data(name(stanza), settings(stanza)).await;
            compared.map_err(|why| refused(stanza, &why))?;
        }

        let has_lock = ha_lock.is_some_and(|lock| setup::uses_own_lock(config, lock.as_ref()));
        if (has_lock || config.ha_storage.is_some() || config.raft.is_some())
            && let Some(problem) = setup::address_problem(config)
        {
            return Err(Error::at(&stanza.location, problem).into());
        }

        if let Some(stanza) = &config.ha_storage {
            return self.try_ha_storage(config, applied, stanza).await;
        }

        // Without `ha_storage`, a restart would use the lock of the storage backend. That must be
        // the lock in use, even if this server has started with `ha_storage`.
        let may_have_other_lock = self.started.ha_storage.is_some() || (is_open && is_changed);
        if !(self.node.has_ha() && may_have_other_lock) {
            return Ok(());
        }
        if !has_lock {
            return Err(other_lock(stanza));
        }
        self.compare_lock(ProviderKind::Storage, stanza).await
    }

    /// Fails if a path of the stanza is gone, or if the directory of the data is another one.
    fn check_directories(&self, config: &Config, stanza: &Stanza) -> Step {
        // A plugin would create a directory that is gone.
        let is_gone = |it: &&PathBuf| self.directories.named.contains(it) && !it.exists();
        let paths = files::of_stanza(stanza);
        // A setting such as `node_id` may name a directory by chance, so absolute paths come first.
        if let Some(path) = paths.iter().filter(is_gone).min_by_key(|it| it.is_relative()) {
            let path = std::path::absolute(path).unwrap_or_else(|_| path.clone());
            let problem = format!("{} no longer exists", path.display());
            return Err(Error::at(&stanza.location, problem).into());
        }

        if Directories::of(config, &self.plugins).data != self.directories.data {
            return Err(other_data(stanza));
        }
        Ok(())
    }

    /// Checks that the `ha_storage` stanza opens, and leads to the HA lock in use.
    async fn try_ha_storage(&self, config: &Config, applied: &Config, stanza: &Stanza) -> Step {
        let kind = ProviderKind::HaLock;
        self.check_plugin(config, applied, kind, stanza)?;

        let Opened { storage, ha_lock, .. } = self.open_again(kind, stanza).await?;
        if let Some(storage) = storage {
            drop(storage.close().await);
        }
        if self.is_in_use(kind, stanza) {
            return Ok(());
        }

        if !self.node.has_ha() {
            return Err(not_applied(stanza));
        }
        // A clustered lock lives in the nodes, so no other service has it.
        if config.raft.is_some() != self.started.raft.is_some() {
            return Err(other_lock(stanza));
        }
        match ha_lock {
            Some(_) => self.compare_lock(kind, stanza).await,
            None => Err(not_applied(stanza)),
        }
    }

    async fn compare_lock(&self, kind: ProviderKind, stanza: &Stanza) -> Step {
        let compared = self.plugins.compare_lock(kind, name(stanza), settings(stanza)).await;
        compared.map_err(|why| refused(stanza, &why))
    }

    /// Fails if a reload has found that a plugin file leads elsewhere, or if the file is not loaded.
    fn check_plugin(
        &self,
        config: &Config,
        applied: &Config,
        kind: ProviderKind,
        stanza: &Stanza,
    ) -> Step {
        let specs = plugins::specs(config)?;
        match self.plugins.refusal_of_plugin(kind, name(stanza), &settings(stanza), &specs) {
            Some(why @ (Refusal::OtherData(_) | Refusal::OtherLock)) => Err(refused(stanza, &why)),
            _ => self.check_loaded(config, applied, kind, stanza),
        }
    }

    fn is_in_use(&self, kind: ProviderKind, stanza: &Stanza) -> bool {
        self.plugins.is_in_use(kind, name(stanza), &settings(stanza))
    }

    /// Opens a second instance of a provider, without creating anything.
    ///
    /// The result is empty if a second instance is unsafe or unnecessary. A changed stanza that
    /// cannot be opened safely gives the finding "untested".
    async fn open_again(&self, kind: ProviderKind, stanza: &Stanza) -> Result<Opened, Finding> {
        let catalog = self.plugins.catalog();
        let name = name(stanza);
        let provider = catalog.find(kind, name).map_err(|error| open_error(stanza, &error))?;
        let is_in_use = self.is_in_use(kind, stanza);
        let failure = |error| Error::at(&stanza.location, format!("{kind} \"{name}\": {error}"));

        // A plugin file may create what is missing, because it need not implement `open_existing`.
        let is_plugin = catalog.loaded().iter().any(|(spec, _)| spec.name == name);
        let can_open = files::can_open_again(stanza);
        if !is_in_use && (is_plugin || !can_open) {
            return Err(not_applied(stanza));
        }

        // A plugin without a declaration counts as shared by default. On a single server, it may
        // really need exclusive access, and repair the data when it opens.
        let may_be_exclusive =
            is_plugin && provider.declaration().settings.is_empty() && !self.node.has_ha();
        if !can_open || may_be_exclusive {
            return Ok(Opened::default());
        }

        // `inspect` checks the settings without opening the backend, if the provider supports that.
        // For the stanza in use, only a shared backend without an inspection must be opened.
        // Changed settings of a shared backend may select other data, so they always need it.
        let is_inspected = provider.inspect(settings(stanza)).map_err(failure)?.is_some();
        let is_shared = provider.properties().placement == Placement::Shared;
        let must_open =
            if is_in_use { is_shared && !is_inspected } else { is_shared || !is_inspected };
        if !must_open {
            return Ok(Opened::default());
        }

        match provider.open_existing(settings(stanza)).await {
            Ok(Existing::Open(opened)) => Ok(opened),
            // Missing tables show that a changed stanza does not lead to the backend in use.
            Ok(Existing::NoTables(_)) if is_in_use => Ok(Opened::default()),
            Ok(Existing::NoTables(_)) if kind == ProviderKind::Storage => Err(other_data(stanza)),
            Ok(Existing::NoTables(_)) if self.node.has_ha() => Err(other_lock(stanza)),
            Ok(Existing::NoTables(_)) => Ok(Opened::default()),
            // The provider allows no second instance, or cannot open without creating data.
            Err(error) if matches!(error.kind, ErrorKind::Conflict | ErrorKind::Unsupported) => {
                if is_in_use {
                    Ok(Opened::default())
                } else {
                    Err(not_applied(stanza))
                }
            }
            // A start waits for the end of an outage.
            Err(error) if error.retryable && (is_in_use || self.has_outage().await) => {
                Err(untested(failure(error)))
            }
            Err(error) => Err(failure(error).into()),
        }
    }

    /// Fails if a new instance cannot read while the running one can.
    async fn try_read(&self, stanza: &Stanza, opened: &dyn Storage) -> Step {
        let Err(error) = read(opened).await else { return Ok(()) };
        let is_in_use = self.is_in_use(ProviderKind::Storage, stanza);
        let unknown = untested(format!("{}: {error}", stanza.location));

        if self.has_outage().await {
            // Other conditions report a storage that fails.
            return if is_in_use { self.storage_verdict.last() } else { Err(unknown) };
        }
        if error.retryable {
            return Err(unknown);
        }
        Err(Error::at(&stanza.location, error).into())
    }

    /// Reports whether the running storage backend fails too.
    async fn has_outage(&self) -> bool {
        read(self.storage.as_ref()).await.is_err()
    }
}

async fn read(storage: &dyn Storage) -> plugin_api::Result<()> {
    storage.get(Op::within(READ_TIMEOUT), "core/keyring").await.map(drop)
}

fn name(stanza: &Stanza) -> &str {
    provider_name(&stanza.label)
}

fn settings(stanza: &Stanza) -> Settings {
    Settings::new(stanza.flat())
}

/// Returns the finding for a failed comparison with the backend or the HA lock in use.
fn refused(stanza: &Stanza, why: &Refusal) -> Finding {
    match why {
        Refusal::OtherData(_) => other_data(stanza),
        Refusal::OtherLock => other_lock(stanza),
        Refusal::ReadOnly(_) => Error::at(&stanza.location, why).into(),
        Refusal::NeedsRestart(_) | Refusal::Failed(_) => untested(format!(
            "{}: it is unknown whether the stanza leads to this node's data and HA lock: {why}",
            stanza.location
        )),
    }
}

fn other_data(stanza: &Stanza) -> Finding {
    elsewhere(
        stanza,
        "the storage stanza does not lead to the data that this node serves, but to a copy or to \
         other data",
    )
}

fn other_lock(stanza: &Stanza) -> Finding {
    elsewhere(stanza, "the stanza does not lead to the HA lock that this node uses")
}

/// Returns the finding that a start would succeed, but would split the cluster.
fn elsewhere(stanza: &Stanza, cause: &str) -> Finding {
    Fault::RESTART.because(format!(
        "a restart of this node is unsafe: {}: {cause}; correct the stanza, or stop all nodes \
         before any of them uses it",
        stanza.location
    ))
}
