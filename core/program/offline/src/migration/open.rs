//! Opens the two storages of a migration.

use std::{
    io,
    path::{self, Path, PathBuf},
    sync::Arc,
};

use cluster::PeerTransport;
use config::{Config, MigrationConfig, Stanza};
use plugin_api::{
    Capabilities, ErrorKind, Existing, Membership, Placement, Settings, Storage, Transport,
};
use plugin_host::{Catalog, ProviderKind};
use server::{
    criteria::local_folder,
    error::{Error, Result},
    plugins,
    providers::{limits, open_error, properties, provider_name},
};
use storage::{Limits, Retry};

use super::{PARALLEL_MAX, failed, op};

/// Placeholder for the cluster address of a clustered source that is opened for a write. The next
/// server announces its own address.
const NO_ADDRESS: &str = "stopped.invalid:8201";

/// Refuses stanzas with which no migration can succeed, or which would change the source.
pub(super) fn check_stanzas(catalog: &Catalog, config: &MigrationConfig) -> Result {
    let MigrationConfig { source, destination, rest, .. } = config;
    check_durable(catalog, source)?;
    check_durable(catalog, destination)?;

    if is_clustered(catalog, destination) && rest.cluster_addr.is_none() {
        let problem = format!(
            "storage_destination {:?} needs the address of the new node: set cluster_addr, for \
             example to \"https://node-1.example.com:8201\"",
            destination.label
        );
        return Err(Error::at(&destination.location, problem));
    }

    if is_raft_inside_files(catalog, source, destination) {
        return Ok(());
    }
    check_folders(catalog, source, destination)
}

/// Fails if an import or a restore cannot write the data for the server of this configuration.
pub(crate) fn check_server(catalog: &Catalog, config: &Config) -> Result {
    let problem = if config.witness {
        "a witness cannot be unsealed; use the configuration of another node"
    } else if config.has_clustered_storage() && config.cluster_addr.is_none() {
        "a clustered storage needs the address of this node: set cluster_addr"
    } else {
        return check_durable(catalog, &config.storage);
    };
    Err(Error::at(&config.storage.location, problem))
}

/// Loads the plugins of a server's configuration. The cache of compiled plugins is left to the server.
pub(crate) fn catalog(providers: &Catalog, config: &Config) -> Result<Catalog> {
    let mut specs = plugins::specs(config)?;
    specs.iter_mut().for_each(|spec| spec.code_cache = None);

    let mut catalog = plugins::catalog(providers, config)?;
    catalog.load(&specs).map_err(Error::of)?;
    Ok(catalog)
}

/// Fails if a storage keeps its data only in memory.
fn check_durable(catalog: &Catalog, stanza: &Stanza) -> Result {
    if properties(catalog, stanza).placement != Placement::Memory {
        return Ok(());
    }
    let name = provider_name(&stanza.label);
    let problem =
        format!("the storage {name:?} keeps no data after its process; name another storage");
    Err(Error::at(&stanza.location, problem))
}

fn is_clustered(catalog: &Catalog, stanza: &Stanza) -> bool {
    properties(catalog, stanza).placement == Placement::Clustered
}

/// Reports whether a Raft destination is in a subfolder that its `file` source ignores, as on a
/// machine with one volume. The backend `file` uses only names that begin with `_`.
///
/// For a source at `/data`, the destination path `/data/new` qualifies, but `/data` and
/// `/data/_new` do not.
fn is_raft_inside_files(catalog: &Catalog, source: &Stanza, destination: &Stanza) -> bool {
    let is_skipped = |rest: &Path| {
        // The last part is the folder `raft` below the configured path.
        rest.parent()
            .and_then(|path| path.iter().next())
            .is_some_and(|first| !first.as_encoded_bytes().starts_with(b"_"))
    };
    let folders = folder(catalog, source).zip(folder(catalog, destination));
    (source.label == "file" && destination.label == "raft")
        && folders.is_some_and(|(from, to)| to.strip_prefix(from).is_ok_and(is_skipped))
}

/// Fails if the folder of one local storage is inside that of the other.
pub(crate) fn check_folders(catalog: &Catalog, source: &Stanza, destination: &Stanza) -> Result {
    if let (Some(from), Some(to)) = (folder(catalog, source), folder(catalog, destination))
        && (from.starts_with(&to) || to.starts_with(&from))
    {
        let problem = format!(
            "the folders of the source ({}) and of the destination ({}) overlap; set path to a \
             separate folder",
            from.display(),
            to.display()
        );
        return Err(Error::at(&destination.location, problem));
    }
    Ok(())
}

/// Returns the folder that a local storage writes to, without symbolic links. It need not exist.
pub(crate) fn folder(catalog: &Catalog, stanza: &Stanza) -> Option<PathBuf> {
    let properties = properties(catalog, stanza);
    let mut path = path::absolute(local_folder(stanza, properties)?).ok()?;
    path.extend(properties.subdirectory);
    let resolve = |existing: &Path| {
        Some(existing.canonicalize().ok()?.join(path.strip_prefix(existing).ok()?))
    };
    path.ancestors().find_map(resolve)
}

/// Opens the source for reading. The bundled storages then create and repair nothing.
pub(super) async fn source(
    catalog: &Catalog,
    config: &MigrationConfig,
) -> Result<Arc<dyn Storage>> {
    let stanza = &config.source;
    let kind = ProviderKind::Storage;
    let label = stanza.label.clone();
    let opened = catalog.open_existing(kind, &label, Settings::new(stanza.flat())).await;

    let problem = match opened {
        Ok(Existing::Open(opened)) => {
            let wrong_kind = || open_error(stanza, &plugin_host::Error::WrongKind { kind, label });
            return opened.storage.map(with_layers).ok_or_else(wrong_kind);
        }
        Ok(Existing::NoTables(_)) => {
            "the source has no tables; use the settings of the server's storage stanza".to_owned()
        }
        Err(plugin_host::Error::Open { source, .. }) if source.kind == ErrorKind::Conflict => {
            "the source is in use, so stop its server first".to_owned()
        }
        Err(plugin_host::Error::Open { source, .. }) => format!("cannot open the source: {source}"),
        Err(error) => return Err(open_error(stanza, &error)),
    };
    Err(Error::at(&stanza.location_of(&problem), problem))
}

/// Opens the source as a server would. A clustered storage opens no port.
pub(super) async fn writable_source(
    catalog: &Catalog,
    config: &MigrationConfig,
) -> Result<Arc<dyn Storage>> {
    writable(catalog, &config.source, Some(NO_ADDRESS), "source").await
}

/// Opens the destination. A clustered storage gets the configured `cluster_addr`, but opens no port.
pub(super) async fn destination(
    catalog: &Catalog,
    stanza: &Stanza,
    config: &Config,
) -> Result<Arc<dyn Storage>> {
    writable(catalog, stanza, config.cluster_addr.as_deref(), "destination").await
}

/// Opens a storage for writing. Errors call it `role`.
pub(crate) async fn writable(
    catalog: &Catalog,
    stanza: &Stanza,
    cluster_addr: Option<&str>,
    role: &str,
) -> Result<Arc<dyn Storage>> {
    let address = cluster_addr.filter(|_| is_clustered(catalog, stanza));
    let transport = address.map(|address| {
        Arc::new(PeerTransport::new(address.trim_start_matches("https://"))) as Arc<dyn Transport>
    });

    // `own_key_checks` identifies an object storage here. Its nodes need the write gate to share a
    // bucket, and a command has no write gate. So the command opens the bucket as a single server
    // does.
    let mut settings = stanza.flat();
    if properties(catalog, stanza).own_key_checks {
        settings.remove("ha_enabled");
    }

    let opened = catalog.storage(&stanza.label, Settings::new(settings), transport).await;
    let (storage, _lock) = opened.map_err(|error| match &error {
        // The provider's own text advises a second server to use another path.
        plugin_host::Error::Open { source, .. } if source.kind == ErrorKind::Conflict => {
            let problem = format!("cannot open the {role}: it is in use; stop its server first");
            Error::at(&stanza.location, problem)
        }
        plugin_host::Error::Open { source, .. } => {
            let problem = format!("cannot open the {role}: {source}");
            Error::at(&stanza.location_of(&problem), problem)
        }
        _ => open_error(stanza, &error),
    })?;

    match storage::choose_batches(&storage, properties(catalog, stanza).placement).await {
        Ok(used) => Ok(with_layers(used)),
        Err(error) => {
            close(storage.as_ref(), role).await;
            Err(failed(&format!("read the {role}"), limits(catalog, stanza).explain(error)))
        }
    }
}

/// Fails if the limits of a storage are too low for the data that a command would write to it.
pub(crate) fn check_limits(catalog: &Catalog, stanza: &Stanza, declared: Capabilities) -> Result {
    let checked = limits(catalog, stanza).check(declared);
    checked.map_err(|problem| Error::at(&stanza.location, problem))
}

/// Reports whether a stanza names a local storage whose folder is missing or empty.
pub(crate) fn is_unused_folder(catalog: &Catalog, stanza: &Stanza) -> bool {
    folder(catalog, stanza).is_some_and(|folder| match folder.read_dir() {
        Ok(mut files) => files.next().is_none(),
        Err(error) => error.kind() == io::ErrorKind::NotFound,
    })
}

/// Makes the node of a clustered storage its only member, unless it is that already.
pub(super) async fn create_cluster(storage: &dyn Storage) -> Result {
    match storage.clustered() {
        Some(cluster) if !is_bootstrapped(storage).await? => {
            let created = cluster.bootstrap(op()).await;
            created.map_err(|error| failed("create the cluster of the destination", error))
        }
        _ => Ok(()),
    }
}

/// Returns `false` for a clustered storage that has no cluster yet, and so no data. Fails for a
/// member of a cluster with other nodes. Returns `true` for all other storages.
pub(super) async fn is_bootstrapped(storage: &dyn Storage) -> Result<bool> {
    let Some(cluster) = storage.clustered() else { return Ok(true) };
    let failed = |error| failed("read the members of the destination", error);
    match cluster.membership() {
        Membership::None => Ok(false),
        Membership::Member if cluster.members(op()).await.map_err(failed)?.len() == 1 => Ok(true),
        _ => Err(Error::new(
            "the destination has data of a cluster with other nodes; set path to an empty folder",
        )),
    }
}

/// Closes a storage. The result of the migration does not depend on it, because all writes are
/// durable.
pub(crate) async fn close(storage: &dyn Storage, stanza: &str) {
    if let Err(error) = storage.close().await {
        tracing::warn!(%error, "cannot close {stanza}; its data is not affected");
    }
}

/// Adds deadlines and retries. The limit of concurrent calls is generous, because the scans and the
/// writes limit their concurrency themselves.
pub(crate) fn with_layers(storage: Arc<dyn Storage>) -> Arc<dyn Storage> {
    Arc::new(Limits::new(Arc::new(Retry::new(storage)), 4 * PARALLEL_MAX))
}
