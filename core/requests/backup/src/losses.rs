//! Warns of the keys, credentials and leases that stop working with a restore.
//!
//! This is advice. The safety snapshot holds all that a restore discards, also what is missed here.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::File,
    sync::Arc,
    time::Duration,
};

use activation::{Active, cluster_record};
use barrier::Barrier;
use bytes::Bytes;
use logical::{CredentialKind, Error, Parse, Result, keys_below};
use mount::{Mount, MountClass, MountRecord, TransactionView, mount::data_prefix, translate};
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
struct PresentEntry {
    loss: Loss,
    path: String,
    /// JSON pointer to the compared field, or empty for the whole value.
    field: &'static str,
    /// `None` if only the existence of the entry counts.
    digest: Option<Vec<u8>>,
}

/// Entries by their storage keys.
type Entries = BTreeMap<String, PresentEntry>;
/// Data prefixes of the present mounts, by the storage prefix of the namespace and the accessor.
type Prefixes = BTreeMap<(String, String), String>;

/// The folder with the leases of one mount.
struct LeaseFolder {
    storage_prefix: String,
    /// Path of the mount, with its namespace.
    path: String,
}

/// The storage prefixes of a mount whose data has moved since the snapshot.
struct MovedPrefix {
    saved: String,
    present: String,
}

impl MovedPrefix {
    /// Returns the present key of a saved entry, if that entry belongs to this mount.
    fn present_key(&self, saved_key: &str) -> Option<String> {
        let rest = saved_key.strip_prefix(self.saved.as_str())?;
        Some(format!("{}{rest}", self.present))
    }
}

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
        let found =
            blocking(move || compare_with_archive(&file, &barrier, &prefixes, entries)).await?;

        let mut warnings = Vec::new();
        let mut keeps_keys = false;
        let is_own = cluster_record::is_of(&active.barrier, &found.cluster_record, &active.cluster);
        if is_own {
            // This describes how the seals and keys of the snapshot differ from the present ones.
            match self.protection.changes_by(&found.keys, &*self.storage, &active.barrier).await {
                Ok(changes) => warnings.extend(changes),
                Err(error) => warnings.push(format!(
                    "Other keys may unseal the snapshot; the comparison has failed: {error}."
                )),
            }
            // So far, all warnings are about seals and keys.
            keeps_keys = warnings.is_empty();
            warnings.extend(Kept::find(active, &self.protection, &archive).await?.warnings);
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
            return Err(Error::invalid(format!("reject_losses is set: {}", warnings.join(" "))));
        }
        Ok(Losses { warnings, keeps_keys, keys: found.keys })
    }
}

/// Collects the entries to compare. After an error or a timeout, `entries` has those found so far.
async fn read_present(active: &Active, entries: &mut Entries) -> Result<()> {
    let barrier = &active.barrier;
    let mut lease_folders = Vec::new();
    for state in active.namespaces.loaded() {
        let prefix = state.namespace.storage_prefix();
        let routes = state.mounts.routes();
        for mount in routes.all() {
            let path = format!("{}{}", state.namespace.path, mount.path());
            read_credentials(barrier, mount, &prefix, &path, entries).await?;

            let changes_other_systems = !mount.backend.has_internal_intents();
            if mount.class == MountClass::Secret && changes_other_systems {
                let storage_prefix = format!("{prefix}{}{}", access::LEASES, mount.path());
                lease_folders.push(LeaseFolder { storage_prefix, path });
            }
        }
    }

    for folder in lease_folders {
        for key in keys_at(barrier, &folder.storage_prefix).await? {
            let path = folder.path.clone();
            entries.insert(key, PresentEntry { loss: Loss::Lease, path, field: "", digest: None });
        }
    }
    Ok(())
}

/// Collects the credentials that a mount rotates in another system.
async fn read_credentials(
    barrier: &Barrier,
    mount: &Mount,
    namespace_prefix: &str,
    mount_path: &str,
    entries: &mut Entries,
) -> Result<()> {
    for rotated in mount.backend.rotated_credentials() {
        let start = format!("{namespace_prefix}{}{}", mount.data_prefix(), rotated.prefix);
        let loss = match rotated.kind {
            CredentialKind::Root => Loss::Root,
            CredentialKind::StaticRole => Loss::StaticRole,
        };

        for key in keys_at(barrier, &start).await? {
            let name = key.trim_start_matches(start.as_str());
            let path = format!("{mount_path}{}{name}", rotated.path);

            let stored = barrier.begin().peek(&key).await.map_err(translate);
            // The restore repairs a corrupt entry.
            let value = Error::unless_damaged(stored)?.flatten();
            let digest = value.and_then(|value| digest(&value, rotated.field));
            if digest.is_some() {
                entries.insert(key, PresentEntry { loss, path, field: rotated.field, digest });
            }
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

/// Returns the hash of the text at the JSON pointer `field`, or of the whole value if `field` is
/// empty. Returns `None` if that text is missing or empty.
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
fn moved_prefix(
    barrier: &Barrier,
    prefixes: &Prefixes,
    key: &str,
    stored: &[u8],
) -> Option<MovedPrefix> {
    let (namespace, uuid) = key.split_once(MountClass::Secret.records())?;
    let record = MountRecord::parse(key, barrier.decrypt_entry(key, stored).ok()?).ok()?;
    let present = prefixes.get(&(namespace.to_owned(), record.accessor))?;
    let saved = data_prefix(MountClass::Secret, uuid);

    if saved == *present {
        return None;
    }
    Some(MovedPrefix {
        saved: format!("{namespace}{saved}"),
        present: format!("{namespace}{present}"),
    })
}

/// Reads an archive, and returns which of the present `entries` it lacks or has with other values.
fn compare_with_archive(
    archive: &File,
    barrier: &Barrier,
    prefixes: &Prefixes,
    mut entries: Entries,
) -> snapshot::Result<Comparison> {
    let mut found = Comparison::default();
    let mut moved = Vec::new();
    snapshot::read(archive, |key, value| {
        found.keys.add(&key, &value);

        // The keys are sorted, so the record of a secrets mount precedes its data.
        moved.extend(moved_prefix(barrier, prefixes, &key, &value));
        let moved_key = moved.iter().find_map(|prefix| prefix.present_key(&key));
        let present_key = moved_key.as_ref().unwrap_or(&key);

        if entries.get(present_key).is_some_and(|entry| is_saved(entry, barrier, &key, &value)) {
            entries.remove(present_key);
        } else if key == cluster_record::CLUSTER {
            found.cluster_record = value;
        }
        Ok(())
    })?;
    Ok(Comparison { lost: entries, ..found })
}

/// Reports whether an encrypted entry of the archive matches a present entry. Without a digest, its
/// existence is enough.
fn is_saved(entry: &PresentEntry, barrier: &Barrier, key: &str, stored: &[u8]) -> bool {
    if entry.digest.is_none() {
        return true;
    }
    let Ok(value) = barrier.decrypt_entry(key, stored) else { return false };
    entry.digest == digest(&value, entry.field)
}

fn describe_all(lost: Entries) -> Vec<String> {
    let mut paths = BTreeMap::<Loss, Vec<String>>::new();
    for entry in lost.into_values() {
        paths.entry(entry.loss).or_default().push(entry.path);
    }
    paths.iter().map(|(loss, paths)| describe(*loss, paths)).collect()
}

/// Returns the warning about a loss.
fn describe(loss: Loss, paths: &[String]) -> String {
    let distinct: BTreeSet<&str> = paths.iter().map(String::as_str).collect();
    let mut names: Vec<&str> = distinct.iter().copied().take(NAMES_MAX).collect();
    if distinct.len() > NAMES_MAX {
        names.push("...");
    }
    let list = format!("at least {}: {}", paths.len(), names.join(", "));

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
