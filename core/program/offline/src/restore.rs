//! `operator snapshot restore -config`: restores a snapshot into the storage of stopped servers.
//!
//! The entries stay encrypted, so this needs no keys. The node of a clustered storage has no
//! majority, and therefore continues as the only member.

use std::{
    collections::BTreeMap,
    fs::File,
    os::unix::fs::MetadataExt,
    sync::Arc,
    time::{Duration, Instant},
};

use barrier::Store;
use config::{Config, LogLevel};
use jiff::Timestamp;
use node::StoppedStorage;
pub use node::{IfUnsaved, SafetyFile, describe_undo_window, not_saved};
use plugin_api::{ClusteredStorage, ErrorKind, Membership, Storage, digest::sha256};
use plugin_host::Catalog;
use server::{
    ServerOptions,
    error::{Error, Result},
    lifecycle::block_on,
    logging::{self, Log},
    providers::properties,
    reload, safety_folders,
};
use tokio::time::sleep;

use crate::migration::{Reporter, failed, op, open, source::check_no_server_is_active};

/// Maximum time for which the tasks of a closed storage keep its files locked.
const REOPEN_TIME_MAX: Duration = Duration::from_secs(30);
const REOPEN_PAUSE: Duration = Duration::from_millis(100);
const READ: &str = "read the storage";
const NO_DATA: &str = "the storage has no data of a cluster; check -config and the working \
                       directory, or initialize a server and restore the snapshot through it";

/// An offline restore whose configuration is loaded. Nothing is open yet.
pub struct Restore {
    config: Config,
    catalog: Catalog,
}

/// Options of an offline restore.
pub struct RestoreOptions<'a> {
    /// Whether to replace entries that may belong to another cluster.
    pub force: bool,
    /// Callback that gets the result of saving the present data. Its error cancels the restore.
    pub on_saved: &'a dyn Fn(Result<SafetyFile>) -> Result,
}

/// The result of [`Restore::prepare`].
struct Prepared {
    /// The storage to restore into. `None` if the node has left its cluster, and must be reopened
    /// first.
    target: Option<StoppedStorage>,
    has_safety_snapshot: bool,
}

impl Restore {
    /// Loads the configuration of a server. Creates no file.
    pub fn load(options: &ServerOptions) -> Result<Self> {
        let env = plugin_api::variables::get;
        let config = reload::load_files(&options.providers, &options.config, &env)?.config;
        let catalog = open::catalog(&options.providers, &config)?;

        open::check_server(&catalog, &config)?;
        if open::is_unused_folder(&catalog, &config.storage) {
            return Err(Error::at(&config.storage.location, NO_DATA));
        }
        Ok(Self { config, catalog })
    }

    /// Returns the user and group IDs of most files of a local storage, unless root owns them. If
    /// root runs the restore, the command repeats itself as this user.
    pub fn owner(&self) -> Option<(u32, u32)> {
        let files = open::folder(&self.catalog, &self.config.storage)?.read_dir().ok()?;
        let mut counts = BTreeMap::<_, usize>::new();
        for file in files.filter_map(|file| file.ok()?.metadata().ok()) {
            *counts.entry((file.uid(), file.gid())).or_default() += 1;
        }

        let (owner @ (user, _), _) = counts.into_iter().max_by_key(|(_, count)| *count)?;
        (user != 0).then_some(owner)
    }

    /// Reports whether each node has its own copy of the data, as with Raft.
    pub fn is_clustered(&self) -> bool {
        self.config.has_clustered_storage()
    }

    /// Saves the present data, and replaces it. `server` has the log settings. Reports whether the
    /// restore has opened an undo window.
    ///
    /// Blocks the calling thread, and must not be called from an async runtime.
    pub fn run(
        &self,
        archive: File,
        server: &ServerOptions,
        options: &RestoreOptions<'_>,
    ) -> Result<bool> {
        let _log = Log::for_command(server, &self.config.log, LogLevel::Info)?;

        let archive = Arc::new(archive);
        let reporter = Reporter::new(&|_| ());
        block_on(async {
            let mut storage = self.open().await?;
            let prepared = self.prepare(&storage, &archive, options, &reporter).await;
            let opens_undo_window = prepared.as_ref().is_ok_and(|it| it.has_safety_snapshot);
            let target = match prepared.map(|it| it.target) {
                Ok(Some(target)) => Ok(target),
                Ok(None) => {
                    storage = self.reopen(storage).await?;
                    as_stopped_storage(&storage).await
                }
                Err(error) => Err(error),
            };

            let restored = async {
                let target = target?;
                reporter.step("replacing the data");
                let restored = target.restore(archive, opens_undo_window).await;
                restored.map_err(|error| failed("replace the data", error.with_cause()))
            };
            let restored = restored.await;
            open::close(storage.as_ref(), "the storage").await;
            restored.map(|()| opens_undo_window)
        })
    }

    /// Runs all checks, and saves the present data. If the node has other members, then makes it
    /// the only member from its next start on.
    async fn prepare(
        &self,
        storage: &Arc<dyn Storage>,
        archive: &Arc<File>,
        options: &RestoreOptions<'_>,
        reporter: &Reporter<'_>,
    ) -> Result<Prepared> {
        let mut data = Arc::clone(storage);
        let mut cluster_to_leave = None;
        if let Some(cluster) = storage.clustered()
            && count_stopped_peers(cluster).await? > 0
        {
            // Without a majority, the data comes from a preview of what this node would have alone.
            let preview = cluster.preview_take_over(op()).await;
            data = preview.map_err(|error| failed(READ, error))?.unwrap_or(data);
            cluster_to_leave = Some(cluster);
        }

        check_data(&data).await?;
        reporter.step("checking the snapshot");
        let checked = StoppedStorage::check(storage, Arc::clone(archive), options.force).await;
        checked.map_err(|error| Error::new(error.with_cause()))?;

        let present = as_stopped_storage(&data).await?;
        check_no_server_is_active(data.as_ref(), "storage", reporter).await?;

        reporter.step("saving the present data");
        let saved = self.save_safety_snapshot(&present, archive).await;
        let has_safety_snapshot = saved.is_ok();
        logging::flush();
        (options.on_saved)(saved)?;

        let Some(cluster) = cluster_to_leave else {
            return Ok(Prepared { target: Some(present), has_safety_snapshot });
        };
        cluster.restart_alone().map_err(|error| failed("leave the other nodes", error))?;
        Ok(Prepared { target: None, has_safety_snapshot })
    }

    /// Saves the present data to a file. If that fails, tries to save the readable entries, and
    /// names that file in the error.
    async fn save_safety_snapshot(
        &self,
        present: &StoppedStorage,
        archive: &File,
    ) -> Result<SafetyFile> {
        let stanza = &self.config.storage;
        let folders = safety_folders(&self.config, properties(&self.catalog, stanza));
        // The restore needs this much free space, because the storage holds both the archive and
        // its entries for a while.
        let room = archive.metadata().map_or(0, |file| file.len().saturating_mul(2));

        // The file name must tell apart the clusters that share a folder. The cluster ID is
        // encrypted, so the place of the storage stanza stands in for it.
        let digest = sha256(stanza.location.to_string().as_bytes());
        let prefix = format!("before-restore-offline{:.4}", hex::encode(digest));

        let write = |file| present.save(file, &stanza.label);
        let saved = folders.save(&prefix, Timestamp::now(), room, write).await;
        let mut problem = match saved {
            Ok(file) => return Ok(file),
            Err(error) => format!("the present data could not be saved ({})", error.with_cause()),
        };

        // One corrupt entry must not cost all other data.
        let prefix = format!("{prefix}-unverified");
        let write = |file| present.save_readable(file);
        if let Ok(rest) = folders.save(&prefix, Timestamp::now(), room, write).await {
            problem += &format!(
                "; an unverified and possibly incomplete copy of the readable entries is at {:?}",
                rest.path
            );
            if rest.is_temporary {
                problem += " (the folder is temporary, so copy the file)";
            }
        }
        Err(Error::new(problem))
    }

    async fn open(&self) -> Result<Arc<dyn Storage>> {
        let Self { config, catalog } = self;
        open::writable(catalog, &config.storage, config.cluster_addr.as_deref(), "storage").await
    }

    /// Closes the storage, and opens it again as soon as its files are unlocked.
    async fn reopen(&self, storage: Arc<dyn Storage>) -> Result<Arc<dyn Storage>> {
        open::close(storage.as_ref(), "the storage").await;
        drop(storage);

        let start = Instant::now();
        loop {
            sleep(REOPEN_PAUSE).await;
            match self.open().await {
                Err(_) if start.elapsed() < REOPEN_TIME_MAX => {}
                opened => return opened,
            }
        }
    }
}

async fn as_stopped_storage(storage: &Arc<dyn Storage>) -> Result<StoppedStorage> {
    let stopped = StoppedStorage::new(Arc::clone(storage)).await;
    stopped.map_err(|error| failed(READ, error.with_cause()))
}

/// Fails for a storage that is empty, belongs to Vault, or has the marker of a migration.
async fn check_data(storage: &Arc<dyn Storage>) -> Result {
    let found = storage.list(op(), "core/", "", 1).await.map_err(|error| failed(READ, error))?;
    if found.keys.is_empty() {
        return Err(Error::new(NO_DATA));
    }

    Store::new(Arc::clone(storage)).check_origin().await.map_err(Error::of)
}

/// Returns the number of the other members. Fails if one of them responds.
async fn count_stopped_peers(cluster: &dyn ClusteredStorage) -> Result<usize> {
    if cluster.membership() != Membership::Member {
        return Err(Error::new("this node is no member of a cluster; run the command on a member"));
    }

    let mut peers = cluster.members(op()).await.map_err(|error| failed(READ, error))?;
    peers.retain(|member| member.node.id != cluster.this_node().id);
    for id in peers.iter().map(|member| &member.node.id) {
        // `Conflict` is an answer too: the member runs, but does not know this node.
        match cluster.probe(op(), id).await {
            Err(error) if error.kind != ErrorKind::Conflict => {
                tracing::warn!(%error, "cannot reach the node {id:?}; make sure that it is stopped");
            }
            _ => {
                return Err(Error::new(format!(
                    "the node {id:?} is running; stop all nodes, and run the command again"
                )));
            }
        }
    }
    Ok(peers.len())
}
