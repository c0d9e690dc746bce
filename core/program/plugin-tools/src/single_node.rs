//! Opens a clustered storage backend as a cluster of one node, for tests and measurements.

use std::{collections::BTreeMap, path::Path, sync::Arc, time::Duration};

use ::cluster::PeerTransport;
use plugin_api::{Error, ErrorKind, Membership, Op, Opened, Provider, Result, Settings, Storage};
use tempfile::TempDir;

/// Address of the node. Nothing listens there, because the node has no peers.
const ADDRESS: &str = "127.0.0.1:0";
const BOOTSTRAP_TIMEOUT: Duration = Duration::from_secs(60);

/// Replaces the directory in a setting with a temporary one, which is inside the configured
/// directory if that exists.
///
/// The test creates a cluster. With that data in its real directory, the node could no longer join
/// its real cluster.
pub(crate) fn use_temporary_directory(
    settings: &mut BTreeMap<String, String>,
    setting: &str,
) -> crate::error::Result<TempDir> {
    let parent = settings.get(setting).filter(|path| Path::new(path).is_dir());
    let directory = parent.map_or_else(TempDir::new, TempDir::new_in).map_err(|error| {
        crate::Error::new(format!("cannot create a directory for the test data: {error}"))
    })?;
    settings.insert(setting.to_owned(), directory.path().display().to_string());
    Ok(directory)
}

/// Opens the node, and creates its cluster if it has none.
pub(crate) async fn open(provider: &dyn Provider, settings: Settings) -> Result<Opened> {
    let opened = provider.open_clustered(settings, Arc::new(PeerTransport::new(ADDRESS))).await?;
    if let Some(storage) = &opened.storage
        && let Err(error) = bootstrap(storage.as_ref()).await
    {
        // The first error says more than an error of `close`.
        drop(storage.close().await);
        return Err(error);
    }
    Ok(opened)
}

/// Creates a cluster with this node as its only member. Fails if the data has other members.
async fn bootstrap(storage: &dyn Storage) -> Result<()> {
    let Some(cluster) = storage.clustered() else {
        let problem = "its placement is Clustered, but Storage::clustered returns None";
        return Err(Error::new(ErrorKind::Internal, problem));
    };
    let op = Op::within(BOOTSTRAP_TIMEOUT);
    match cluster.membership() {
        Membership::None => cluster.bootstrap(op).await,
        Membership::Member if cluster.members(op).await?.len() == 1 => Ok(()),
        _ => Err(Error::config(
            "it has the data of a cluster with other nodes; configure an empty storage backend",
        )),
    }
}
