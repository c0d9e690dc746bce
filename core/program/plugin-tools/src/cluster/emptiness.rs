//! Checks that a configured storage is empty before servers use it, and empties it afterwards.
//!
//! The provider under test may be wrong, so no single answer of it proves that it is empty.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use plugin_api::{
    ErrorKind, HaLock, Op, Storage,
    key::{LOCK_KEY, WRITER_KEY},
};
use storage::{
    HEARTBEAT_KEY, KeyScan, LOCK_ENTRIES, OWN_PREFIXES, SINGLE_WRITES_KEY, has_own_prefix,
    is_lock_entry,
};
use tokio::time::sleep;

use super::{
    nodes::WAIT_MAX,
    plan::{Data, Plan, SharedStore},
};
use crate::{
    error::{Error, Result},
    factory::Factory,
    kill::LEASE_TIMEOUT,
};

/// Folder of the storage in which the other cases write.
const SUITE_FOLDER: &str = "conformance/";
/// Key that shows whether reads and listings find what the storage contains.
const PROBE: &str = "conformance/probe";
/// Folder with the entries of the HA lock and the write gate.
const CORE_FOLDER: &str = "core/";
/// Keys that reveal a server, in the order of their deletion. The keyring is the last one, because
/// another server can initialize the storage as soon as it is gone.
const SERVER_KEYS: [&str; 8] = [
    LOCK_KEY,
    WRITER_KEY,
    SINGLE_WRITES_KEY,
    HEARTBEAT_KEY,
    "core/init-unfinished",
    "core/migration-state",
    "core/seal-config",
    "core/keyring",
];
/// Number of names among which one is data, because only the lock entries do not count.
const NAMES_MAX: usize = LOCK_ENTRIES.len() + 1;
/// Owner with which the command checks that the HA lock is free.
const OWNER: &str = "plugin-test";
/// Pause before a further attempt.
const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// Time after which a failed deletion of the nodes' data is not repeated.
const CLEANING_TIME_MAX: Duration = Duration::from_secs(10);
/// Number of folders that are listed at the same time when the storage is emptied.
const PARALLEL_LISTINGS: usize = 4;

/// Fails if the storage of a cluster has data of a server or of anybody else, or if a server holds
/// the HA lock.
pub(crate) async fn ensure_unused(plan: &Plan, factory: &Factory) -> Result<()> {
    if plan.data != Data::Configured {
        return Ok(());
    }

    let SharedStore { storage, lock } = plan.open(factory).await?;
    let failed =
        |error| Error::new(format!("-cluster: cannot check that the storage is empty: {error}"));
    let is_of_lock = |path: &str| path == CORE_FOLDER || is_lock_entry(path);
    if let Some(name) = find_data(&*storage, is_of_lock).await.map_err(failed)? {
        return Err(Error::new(format!(
            "-cluster initializes a server in the storage and then deletes all keys, but the storage \
             already contains {name:?}; configure an empty one"
        )));
    }

    ensure_lock_is_free(&*lock, plan.lock_ttl).await?;
    delete_existing(&*storage, &LOCK_ENTRIES).await.map_err(failed)
}

/// Fails unless the storage of one server shows that it has only keys of the suite. The entry of an
/// HA lock counts as data, because only an attempt to acquire the lock could show that it is free.
pub(super) async fn ensure_empty(plan: &Plan, factory: &Factory) -> Result<()> {
    if plan.data != Data::Configured {
        return Ok(());
    }

    let storage = plan.open_storage(factory).await?;
    let failed = |error| {
        Error::new(format!("cannot check that the storage is empty: {error}; fix this error first"))
    };
    if let Some(name) = find_data(&*storage, |_| false).await.map_err(failed)? {
        return Err(Error::new(format!(
            "a server may only be started on empty storage, but the storage contains {name:?}; \
             configure an empty one that no server uses"
        )));
    }

    if !finds_own_key(&*storage).await.map_err(failed)? {
        return Err(Error::new(format!(
            "the storage may hide data, because a read or a listing of the prefix \"\" has missed \
             the new key {PROBE:?}; fix get and list first"
        )));
    }
    Ok(())
}

/// Fails unless this command can acquire the HA lock. Releases the lock again.
async fn ensure_lock_is_free(lock: &dyn HaLock, ttl: Duration) -> Result<()> {
    // The lock of an earlier run expires within this time.
    let wait = Op::within(ttl * 2);
    let mut is_free = false;
    while !is_free && !wait.remaining().is_zero() {
        is_free = matches!(lock.acquire(wait, LOCK_KEY, OWNER, ttl).await, Ok(Some(_)));
        sleep(RETRY_PAUSE).await;
    }

    let released = lock.release(op(), LOCK_KEY, OWNER).await;
    released.map_err(|error| Error::new(format!("-cluster: cannot use the HA lock: {error}")))?;
    if !is_free {
        return Err(Error::new(
            "-cluster: a server holds the HA lock; configure a lock that no cluster uses",
        ));
    }
    Ok(())
}

/// Returns the path of a key or folder with data, if the storage has any. The suite's folder does
/// not count.
async fn find_data(
    storage: &dyn Storage,
    is_ignored: impl Fn(&str) -> bool,
) -> plugin_api::Result<Option<String>> {
    // A wrong listing must not hide a server's data. So its keys are read directly, and each of its
    // folders is listed, even if the top level lacks it.
    for key in SERVER_KEYS.into_iter().rev().filter(|key| !is_ignored(key)) {
        if storage.get(op(), key).await?.is_some() {
            return Ok(Some(key.to_owned()));
        }
    }

    for folder in OWN_PREFIXES.into_iter().chain([""]) {
        let names = first_names(storage, folder).await?;
        let mut paths = names.into_iter().map(|name| format!("{folder}{name}"));
        if let Some(path) = paths.find(|path| path != SUITE_FOLDER && !is_ignored(path)) {
            return Ok(Some(path));
        }
    }
    Ok(None)
}

/// Returns the first [`NAMES_MAX`] names of a folder. A page may have fewer names than requested.
async fn first_names(storage: &dyn Storage, folder: &str) -> plugin_api::Result<Vec<String>> {
    let mut names: Vec<String> = Vec::new();
    while names.len() < NAMES_MAX {
        let after = names.last().cloned().unwrap_or_default();
        let page = storage.list(op(), folder, &after, NAMES_MAX).await?;
        let advances = page.keys.last().is_some_and(|last| *last > after);
        if page.more && !advances {
            let problem = format!("the listing of {folder:?} has `more` set, but no new name");
            return Err(plugin_api::Error::new(ErrorKind::Internal, problem));
        }

        names.extend(page.keys);
        if !page.more {
            break;
        }
    }
    Ok(names)
}

/// Reports whether the calls of [`find_data`] find a key that this function writes and deletes.
async fn finds_own_key(storage: &dyn Storage) -> plugin_api::Result<bool> {
    storage.put(op(), PROBE, Bytes::from_static(b"1")).await?;
    let read = storage.get(op(), PROBE).await;
    let listed = first_names(storage, "").await;
    storage.delete(op(), PROBE).await?;

    Ok(read?.is_some() && listed?.iter().any(|name| name == SUITE_FOLDER))
}

/// Waits until a killed single server has lost its hold on the storage, which may be a lease.
pub(super) async fn until_released(plan: &Plan, factory: &Factory) -> Result<()> {
    if plan.data != Data::Configured || plan.size > 1 {
        return Ok(());
    }

    // This process may have opened the storage again, before a signal interrupted the deletion.
    factory.close().await;
    let failed = |error| Error::new(format!("cannot open the storage after a kill: {error}"));
    match factory.subject().open_with_retries(LEASE_TIMEOUT).await.map_err(failed)?.storage {
        Some(storage) => storage.close().await.map_err(failed),
        None => Ok(()),
    }
}

/// Deletes the data of the nodes, which have been killed. The first calls may find connections that
/// a fault has broken.
pub(super) async fn delete_all(plan: &Plan, factory: &Factory) -> Result<()> {
    let deleted = async {
        until_released(plan, factory).await?;
        let storage = plan.open_storage(factory).await?;

        let limit = Op::within(CLEANING_TIME_MAX);
        while let Err(error) = delete_data_of_nodes(&storage).await {
            if limit.remaining().is_zero() {
                return Err(Error::new(error.to_string()));
            }
            sleep(RETRY_PAUSE).await;
        }
        Ok(())
    };
    deleted.await.map_err(|error| {
        Error::new(format!("cannot delete the data of the nodes; delete it yourself: {error}"))
    })
}

/// Deletes the keys in the folders of a server. Those were empty before the nodes started.
async fn delete_data_of_nodes(storage: &Arc<dyn Storage>) -> plugin_api::Result<()> {
    // The scan ends before the first deletion, which could otherwise disturb a wrong listing.
    let mut scan = KeyScan::new(storage.clone(), PARALLEL_LISTINGS).tolerating_omissions();
    let mut keys = Vec::new();
    while let Some(key) = scan.next().await? {
        keys.push(key);
    }

    keys.retain(|key| has_own_prefix(key) && !SERVER_KEYS.contains(&key.as_str()));
    for key in keys {
        storage.delete(op(), &key).await?;
    }
    delete_existing(&**storage, &SERVER_KEYS).await
}

async fn delete_existing(storage: &dyn Storage, keys: &[&str]) -> plugin_api::Result<()> {
    for key in keys {
        if storage.get(op(), key).await?.is_some() {
            storage.delete(op(), key).await?;
        }
    }
    Ok(())
}

fn op() -> Op {
    Op::within(WAIT_MAX)
}
