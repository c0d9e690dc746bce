//! Warns of the keys, credentials and leases that stop working with a restore.
//!
//! This is advice. The safety snapshot holds all that a restore discards, also what is missed here.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::File,
    sync::Arc,
    time::Duration,
};

use activation::active::{Active, cluster_record};
use barrier::Barrier;
use bytes::Bytes;
use logical::{CredentialKind, Error, Parse, Result, keys_below};
use mount::{MountClass, MountRecord, TransactionView, mount::data_prefix, translate};
use seal::StoredKeys;
use serde_json::Value;
use tokio::time::timeout;

use super::{Archives, blocking, kept::Kept, undo::has_user_data};

/// Maximum time for reading the present state. A slow storage must not prevent its restore.
const READ_TIME_MAX: Duration = Duration::from_secs(5);
/// Maximum number of storage keys that are listed below one prefix.
const KEYS_MAX: usize = 100_000;
/// Maximum number of paths in one warning.
const NAMES_MAX: usize = 3;
const OTHER_KEYS: &str = "The snapshot has other encryption keys than this cluster. After the \
    restore, only the unseal, recovery, emergency and KMS keys from the time of the snapshot work.";

#[derive(Clone, Copy, Eq, Ord, PartialEq, PartialOrd)]
enum Loss {
    Root,
    StaticRole,
    Lease,
}

/// A present storage entry that the snapshot should have too.
struct Entry {
    loss: Loss,
    path: String,
    /// JSON pointer to the compared field, or empty for the whole value.
    field: &'static str,
    /// `None` if only the existence of the entry counts.
    digest: Option<Vec<u8>>,
}

/// Entries by their storage keys.
type Entries = BTreeMap<String, Entry>;
/// Data prefixes of the present mounts, by the storage prefix of the namespace and the accessor.
type Prefixes = BTreeMap<(String, String), String>;

/// What an archive has of the present state.
#[derive(Default)]
struct Comparison {
    cluster_record: Bytes,
    keys: StoredKeys,
    /// The entries that the archive lacks, or has with other values.
    lost: Entries,
}

/// What stops working with a restore.
pub struct Losses {
    pub warnings: Vec<String>,
    /// Whether the same keys unseal before and after it.
    pub keeps_keys: bool,
    /// The seal records and the keyring of the snapshot.
    pub keys: StoredKeys,
}

impl Archives {
    /// Returns a warning for each kind of loss, and for each check that could not run. With
    /// `rejects_losses`, returns them as an error.
    pub async fn losses(
        &self,
        active: &Active,
        archive: Arc<File>,
        rejects_losses: bool,
    ) -> Result<Losses> {
        let mut entries = Entries::new();
        let searched = timeout(READ_TIME_MAX, read_present(active, &mut entries)).await;

        let file = Arc::clone(&archive);
        let barrier = active.barrier.clone();
        let prefixes = data_prefixes(active);
        let found = blocking(move || subtract(&file, &barrier, &prefixes, entries)).await?;

        let mut warnings = Vec::new();
        let mut keeps_keys = false;
        if cluster_record::is_of(&active.barrier, &found.cluster_record, &active.cluster) {
            match self.protection.changes_by(&found.keys, &*self.storage, &active.barrier).await {
                Ok(changes) => warnings.extend(changes),
                Err(error) => warnings.push(format!(
                    "Other keys may unseal the snapshot; the comparison has failed: {error}."
                )),
            }
            keeps_keys = warnings.is_empty();
            warnings.extend(Kept::find(active, &archive).await?.warnings);
            warnings.extend(describe_all(found.lost));

            let search = "The search for newer credentials and leases";
            match searched {
                Ok(Ok(())) => {}
                Ok(Err(error)) => warnings.push(format!("{search} has failed: {error}.")),
                Err(_) => warnings.push(format!("{search} has timed out.")),
            }
        } else if has_user_data(active).await {
            warnings.push(OTHER_KEYS.to_owned());
        } else {
            // The keys of a new cluster protect nothing, so they are no loss.
            return Ok(Losses {
                warnings: vec![OTHER_KEYS.to_owned()],
                keeps_keys,
                keys: found.keys,
            });
        }

        if rejects_losses && !warnings.is_empty() {
            // The CLI of release 0.3.0 recognizes the start of this text.
            return Err(Error::invalid(format!("reject_losses is set: {}", warnings.join(" "))));
        }
        Ok(Losses { warnings, keeps_keys, keys: found.keys })
    }
}

/// Collects the entries to compare.
async fn read_present(active: &Active, entries: &mut Entries) -> Result<()> {
    let barrier = &active.barrier;
    let mut lease_folders = Vec::new();
    for state in active.namespaces.loaded() {
        let (prefix, routes) = (state.namespace.storage_prefix(), state.mounts.routes());
        for mount in routes.all() {
            let path = format!("{}{}", state.namespace.path, mount.path());
            for rotated in mount.backend.rotated_credentials() {
                let start = format!("{prefix}{}{}", mount.data_prefix(), rotated.prefix);
                let loss = match rotated.kind {
                    CredentialKind::Root => Loss::Root,
                    CredentialKind::StaticRole => Loss::StaticRole,
                };

                for key in keys_at(barrier, &start).await? {
                    let name = key.trim_start_matches(start.as_str());
                    let path = format!("{path}{}{name}", rotated.path);
                    let stored = barrier.begin().peek(&key).await.map_err(translate);
                    // The restore repairs a corrupt entry.
                    let value = Error::unless_damaged(stored)?.flatten();
                    let digest = value.and_then(|value| digest(&value, rotated.field));
                    if digest.is_some() {
                        entries.insert(key, Entry { loss, path, field: rotated.field, digest });
                    }
                }
            }

            let changes_other_systems = !mount.backend.has_internal_intents();
            if mount.class == MountClass::Secret && changes_other_systems {
                lease_folders.push((format!("{prefix}{}{}", access::LEASES, mount.path()), path));
            }
        }
    }
    for (folder, path) in lease_folders {
        for key in keys_at(barrier, &folder).await? {
            let path = path.clone();
            entries.insert(key, Entry { loss: Loss::Lease, path, field: "", digest: None });
        }
    }
    Ok(())
}

/// Returns the keys at any depth below a folder, or `start` itself if it is no folder.
async fn keys_at(barrier: &Barrier, start: &str) -> Result<Vec<String>> {
    if !start.ends_with('/') {
        return Ok(vec![start.to_owned()]);
    }

    let transaction = barrier.begin().without_read_checks();
    let names = keys_below(&TransactionView(&transaction), start, KEYS_MAX).await?;
    if names.len() == KEYS_MAX {
        return Err(Error::invalid(format!("a mount has {KEYS_MAX} or more of them")));
    }
    Ok(names.iter().map(|name| format!("{start}{name}")).collect())
}

/// Returns the hash of a value or of its field, unless the field is empty.
fn digest(value: &[u8], field: &str) -> Option<Vec<u8>> {
    if field.is_empty() {
        return Some(crypto::sha256(value).to_vec());
    }
    let record: Value = serde_json::from_slice(value).ok()?;
    let text = record.pointer(field)?.as_str().filter(|text| !text.is_empty())?;
    digest(text.as_bytes(), "")
}

fn data_prefixes(active: &Active) -> Prefixes {
    let mut prefixes = Prefixes::new();
    for state in active.namespaces.loaded() {
        for mount in state.mounts.routes().all() {
            let id = (state.namespace.storage_prefix(), mount.record.accessor.clone());
            prefixes.insert(id, mount.data_prefix().to_owned());
        }
    }
    prefixes
}

/// Returns the saved and the present data prefix, if an entry of an archive is the record of a mount
/// for which they differ. The recovery of a mount changes its prefix, and keeps its accessor.
fn changed_prefix(
    barrier: &Barrier,
    prefixes: &Prefixes,
    key: &str,
    stored: &[u8],
) -> Option<(String, String)> {
    let (namespace, uuid) = key.split_once(MountClass::Secret.records())?;
    let record = MountRecord::parse(key, barrier.decrypt_entry(key, stored).ok()?).ok()?;
    let present = prefixes.get(&(namespace.to_owned(), record.accessor))?;
    let saved = data_prefix(MountClass::Secret, uuid);
    (saved != *present).then(|| (format!("{namespace}{saved}"), format!("{namespace}{present}")))
}

/// Reads an archive, and removes from `entries` what it has.
fn subtract(
    archive: &File,
    barrier: &Barrier,
    prefixes: &Prefixes,
    mut entries: Entries,
) -> snapshot::Result<Comparison> {
    let mut found = Comparison::default();
    let mut changed = Vec::<(String, String)>::new();
    snapshot::read(archive, |key, value| {
        found.keys.add(&key, &value);

        // The keys are sorted, so the record of a secrets mount precedes its data.
        changed.extend(changed_prefix(barrier, prefixes, &key, &value));
        let renamed = changed.iter().find_map(|(old, new)| {
            key.strip_prefix(old.as_str()).map(|rest| format!("{new}{rest}"))
        });
        let present = renamed.as_ref().unwrap_or(&key);
        let saved = |field: &str| digest(&barrier.decrypt_entry(&key, &value).ok()?, field);
        if entries
            .get(present)
            .is_some_and(|it| it.digest.is_none() || it.digest == saved(it.field))
        {
            entries.remove(present);
        } else if key == cluster_record::CLUSTER {
            found.cluster_record = value;
        }
        Ok(())
    })?;
    Ok(Comparison { lost: entries, ..found })
}

fn describe_all(lost: Entries) -> Vec<String> {
    let mut paths = BTreeMap::<Loss, Vec<String>>::new();
    for entry in lost.into_values() {
        paths.entry(entry.loss).or_default().push(entry.path);
    }
    paths.iter().map(|(loss, paths)| describe(*loss, paths)).collect()
}

/// Returns the warning about a loss. The CLI of release 0.3.0 recognizes that about root credentials.
fn describe(loss: Loss, paths: &[String]) -> String {
    let distinct: BTreeSet<&str> = paths.iter().map(String::as_str).collect();
    let more = (distinct.len() > NAMES_MAX).then_some("...");
    let names = Vec::from_iter(distinct.into_iter().take(NAMES_MAX).chain(more)).join(", ");
    let list = format!("at least {}: {names}", paths.len());
    match loss {
        Loss::Root => format!(
            "The snapshot lacks current root credentials ({list}). After rotate-root, only the \
             data from before the restore has them. Recover them, or reset them in the other system."
        ),
        Loss::StaticRole => format!(
            "The snapshot has other or no credentials of static roles ({list}). Rotate or create \
             these roles only once you decide to keep the restored data, and only if their passwords \
             fail."
        ),
        Loss::Lease => format!(
            "The snapshot lacks leases ({list}). After the restore, nothing revokes their users."
        ),
    }
}
