//! Finds out why the node of a configuration cannot replace the active node.

use std::{fs, path::Path, time::Duration};

use config::{Bind, Config};
use node::{Fault, LOCK_CLUSTER_MARKER};
use plugin_api::Placement;
use plugin_host::{Catalog, ProviderKind};
use server::{
    criteria::local_folder,
    providers::{properties, storage_stanza},
};

use super::{Finding, address, failure, limit, provider, warning};

/// The conditions of a running server that concern its place in the cluster.
const CONDITIONS: [Fault; 5] = [
    Fault::STORAGE_COPY,
    Fault::LOCK_HELD_BY_STRANGER,
    Fault::LOCK_LEFT_ALONE,
    Fault::CANNOT_TAKE_OVER,
    Fault::OTHER_LOCK,
];
/// Time limit of the request to the running server.
const SERVER_TIMEOUT: Duration = Duration::from_secs(10);

/// Asks the server of this configuration for its health, and returns the [`CONDITIONS`] that it
/// reports. Returns none if the server does not run.
pub(super) fn conditions_of_running_server(config: &Config, time: Duration) -> Vec<Finding> {
    let listeners = config.listeners.clone();
    let health = limit::within("the server", time.min(SERVER_TIMEOUT), move |op| async move {
        for stanza in &listeners {
            if let Bind::Tcp(own) = &stanza.bind
                && let Some(reply) = address::ask_local_server(op, own, stanza, "sys/health").await
            {
                return Ok(reply.member("problems").and_then(|it| it.as_array()).cloned());
            }
        }
        Ok(None)
    });
    let codes = health.ok().flatten().unwrap_or_default();

    let describe = |fault: &Fault| {
        let text = format!("the running node {} reports that {}", node_name(config), fault.public);
        if fault.finding().is_failure() { failure(text) } else { warning(text) }
    };
    CONDITIONS.iter().filter(|it| codes.contains(&it.code.into())).map(describe).collect()
}

/// Returns a warning if the node has never joined its clustered HA lock. The lock's directory is
/// then empty, while a marker in the shared storage shows that the lock cluster exists.
pub(super) fn check_empty_lock_folder(
    catalog: &Catalog,
    config: &Config,
    time: Duration,
) -> Option<Finding> {
    let lock = config.ha_storage.as_ref()?;
    let folder = local_folder(lock, properties(catalog, lock))?.to_owned();
    if properties(catalog, lock).placement != Placement::Clustered
        || properties(catalog, &config.storage).placement != Placement::Shared
    {
        return None;
    }

    let text = format!(
        "the node {} cannot take over, because the directory {} of its HA lock is empty; start and \
         unseal it, and run \"strongroom operator raft join\" on it unless it joins by itself",
        node_name(config),
        folder.display()
    );

    let stanza = storage_stanza(catalog, config);
    let catalog = catalog.clone();
    let has_not_joined = limit::within("the storage", time, move |op| async move {
        if has_files(&folder) {
            return Ok(false);
        }

        let opened = provider::open(&catalog, ProviderKind::Storage, &stanza, "").await?;
        let Some(storage) = opened.storage else { return Ok(false) };
        let marker = storage.get(op, LOCK_CLUSTER_MARKER).await;
        drop(storage.close().await);
        Ok(matches!(marker, Ok(Some(_))))
    });

    // The check of the storage reports why it does not open.
    has_not_joined.unwrap_or(false).then(|| warning(text))
}

/// Reports whether a folder has files, or may have some that this user cannot see.
fn has_files(folder: &Path) -> bool {
    let is_content = |entry: fs::DirEntry| {
        !entry.file_type().is_ok_and(|kind| kind.is_dir()) || has_files(&entry.path())
    };

    match fs::read_dir(folder) {
        Ok(entries) => entries.flatten().any(is_content),
        Err(error) => error.kind() != std::io::ErrorKind::NotFound,
    }
}

/// Returns the ID of the node in its HA lock, or else the address at which other nodes reach it.
fn node_name(config: &Config) -> &str {
    let id = config.ha_storage.as_ref().and_then(|lock| lock.settings.get("node_id"));
    let name = id.or(config.cluster_addr.as_ref()).or(config.api_addr.as_ref());
    name.map_or("", |name| name.trim_start_matches("https://"))
}
