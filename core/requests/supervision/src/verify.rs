//! Decrypts the entries of a storage, and names the damaged ones by namespace, mount and path.

mod report;

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use activation::{
    background::presence::HEARTBEAT_KEY,
    detached_catalog,
    storage_calls::{op, storage_error},
};
use backup::stage::RESTORE_MARKER;
use barrier::{Barrier, Class, Classifier, EntryLimits};
use futures_util::future::join_all;
use logical::{Error, LOCAL, Namespace, Result, View};
use mount::{MountClass, MountRecord, TransactionView, damaged::placeholder_path, keys, translate};
use plugin_api::Storage;
use seal::{RESCUE, SealFailure};
use storage::KeyScan;
use sys::NamespaceRecord;

pub use self::report::{DamagedEntry, VerifyReport};
use crate::{facts::Facts, health::seals::SealProofs};

/// Number of entries that are read at the same time.
const PARALLEL: usize = 16;
/// Time after which a request returns what it has checked. Clients and proxies wait much longer.
const REQUEST_TIME_MAX: Duration = Duration::from_secs(5);
/// Number of damaged entries after which a report ends.
const DAMAGED_MAX: usize = 1000;

const KEYRING: &str = "core/keyring";
/// Starts of the keys whose entries the keyring does not encrypt, or that exist only during a commit.
const UNCHECKED: &[&str] = &[
    "core/check-",
    "core/hsm/",
    "core/init-unfinished",
    barrier::JOURNAL_FOLDER,
    "core/keyring-next",
    "core/plugin-reload-probe-",
    "core/recovery-config",
    "core/seal-config",
    "core/seals",
    barrier::MIGRATION_MARKER,
    HEARTBEAT_KEY,
    RESTORE_MARKER,
];
/// The unencrypted entry of the recovery key. The key of its encrypted backup begins alike.
const RECOVERY_KEY: &str = "core/recovery-key";

/// Where an entry lies. The fields are those of [`DamagedEntry`].
struct Location {
    mount: String,
    path: String,
}

impl Location {
    fn outside_mounts(key: &str) -> Self {
        Self { mount: String::new(), path: key.to_owned() }
    }
}

/// Decrypts the entries of `storage` after the key `after`, which is empty for all entries. With
/// `limits`, it checks only the entries that a DR secondary gets, and also reports those that are too large.
///
/// The report may end early: after `time`, or after many damaged entries. The caller then continues
/// with its `next`. Fails only if the storage as a whole fails, or if its listings omit entries. That
/// error names the storage `backend`.
pub async fn verify(
    barrier: &Barrier,
    storage: &Arc<dyn Storage>,
    backend: &str,
    after: &str,
    time: Duration,
    limits: Option<EntryLimits>,
) -> Result<VerifyReport> {
    let start = Instant::now();
    let mut report = VerifyReport::default();
    let mut scan = KeyScan::after(Arc::clone(storage), PARALLEL, after).of_backend(backend);

    loop {
        let mut keys = Vec::new();
        while keys.len() < PARALLEL
            && let Some(key) = scan.next().await.map_err(storage_error)?
        {
            if is_checked(&key, limits) {
                keys.push(key);
            }
        }

        let checks: Vec<_> = keys.iter().map(|key| check(barrier, storage.as_ref(), key)).collect();
        for (key, checked) in keys.iter().zip(join_all(checks).await) {
            report.entries += 1;
            if let Some(problem) = problem_of(key, checked, limits)? {
                report.damaged.push(describe(barrier, key, problem).await?);
            }
        }

        if keys.is_empty() || start.elapsed() >= time || report.damaged.len() >= DAMAGED_MAX {
            report.next = keys.pop().unwrap_or_default();
            report.warnings = scan.foreign().report();
            return Ok(report);
        }
        // A storage in memory never waits, and the renewal of the HA lock must not be delayed.
        tokio::task::yield_now().await;
    }
}

/// Reports whether [`verify`] checks an entry. With `limits`, it skips the private ones.
fn is_checked(key: &str, limits: Option<EntryLimits>) -> bool {
    ![RECOVERY_KEY, backup::copy::HOLD_MARKER].contains(&key)
        && !UNCHECKED.iter().any(|start| key.starts_with(start))
        && (limits.is_none() || keys::KeyClasses.rule(key).class != Class::Private)
}

/// Returns what is wrong with an entry, from the result of [`check`]. Fails if the error is not one
/// of this entry.
fn problem_of(
    key: &str,
    checked: barrier::Result<usize>,
    limits: Option<EntryLimits>,
) -> Result<Option<String>> {
    let problem = match checked {
        Ok(bytes) => {
            let excess = limits.and_then(|limits| limits.excess(key, bytes));
            let Some((part, bytes, limit)) = excess else { return Ok(None) };
            format!("the {part} has {bytes} bytes; the limit is {limit}")
        }
        Err(barrier::Error::Corrupt { reason, .. }) => reason.to_string(),
        Err(error) if error.is_damage() || error == barrier::Error::WrongRootKey => {
            error.to_string()
        }
        Err(error) => return Err(translate(error)),
    };
    Ok(Some(problem))
}

/// Checks as many entries after a key as one request may. The first request also proves the seals.
pub async fn verify_batch(
    facts: &Facts,
    seals: &SealProofs,
    barrier: &Barrier,
    after: &str,
    limits: Option<EntryLimits>,
) -> Result<VerifyReport> {
    let is_first = after.is_empty();
    // The cache would hide damage that is newer than its copy of an entry.
    if is_first && let Some(cache) = &facts.cache {
        cache.purge();
    }

    let backend = &facts.settings.storage_kind;
    let mut report =
        verify(barrier, &facts.storage, backend, after, REQUEST_TIME_MAX, limits).await?;
    if is_first && limits.is_none() {
        for SealFailure { seal, key, cause, .. } in seals.prove_seals(barrier).await? {
            let problem = format!("the seal \"{seal}\" cannot unseal: {cause}; {RESCUE}");
            report.damaged.push(describe(barrier, key, problem).await?);
        }
        report.damaged.sort_by(|one, other| one.key.cmp(&other.key));
    }
    Ok(report)
}

/// Decrypts an entry, and returns the length of its value.
async fn check(barrier: &Barrier, storage: &dyn Storage, key: &str) -> barrier::Result<usize> {
    if key == KEYRING {
        return barrier.refresh().await.map(|_| 0);
    }
    let Some(entry) = storage.get(op(), key).await? else { return Ok(0) };
    if activation::is_fence(key, &entry.value) {
        return Ok(0);
    }
    barrier.decrypt_entry(key, &entry.value).map(|value| value.len())
}

async fn describe(barrier: &Barrier, key: &str, problem: String) -> Result<DamagedEntry> {
    let transaction = barrier.begin();
    let root: &dyn View = &TransactionView(&transaction);
    let (uuid, inner) = Namespace::split_key(key);
    let owner = keys::owner(key, None);

    let mut namespace = owner.namespace.to_owned();
    if !namespace.is_empty() {
        let record = Error::unless_damaged(NamespaceRecord::by_uuid(root, &namespace).await)?;
        namespace = record.flatten().map_or(namespace, |record| record.path.clone());
    }

    let Location { mount, path } = match owner.mount {
        Some(mount) => locate(root, &Namespace::storage_prefix_of(uuid), mount, inner).await?,
        None => Location::outside_mounts(inner),
    };
    Ok(DamagedEntry { key: key.to_owned(), namespace, mount, path, problem })
}

/// Returns the path of the mount with this UUID, and the path of an entry within that mount.
/// `prefix` is the folder of the namespace, and `key` the storage key within that folder.
async fn locate(root: &dyn View, prefix: &str, uuid: &str, key: &str) -> Result<Location> {
    for class in [MountClass::Secret, MountClass::Auth] {
        let data = format!("{}{uuid}/", class.data());
        let path = key.strip_prefix(LOCAL).unwrap_or(key).strip_prefix(&data).unwrap_or(key);
        let record = format!("{prefix}{}{uuid}", class.records());

        match Error::unless_damaged(root.get_parsed::<MountRecord>(&record).await)? {
            // The record of the mount is damaged.
            None => {
                return Ok(Location {
                    mount: placeholder_path(class, uuid),
                    path: path.to_owned(),
                });
            }
            Some(None) => {}
            Some(Some(record)) => {
                let catalog = detached_catalog(Vec::new());
                let kind = catalog.find(class, &record.kind);
                let secret = kind.and_then(|kind| (kind.path_of_entry)(path));
                let path = secret.unwrap_or_else(|| path.to_owned());
                return Ok(Location { mount: format!("{}{}", class.prefix(), record.path), path });
            }
        }
    }
    Ok(Location::outside_mounts(key))
}
