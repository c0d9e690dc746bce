//! Finds the keys, credentials and leases that the restore of a cluster's own snapshot discards.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::File,
    sync::Arc,
    time::Duration,
};

use barrier::Barrier;
use bytes::Bytes;
use logical::{Parse, Result};
use mount::{MountClass, MountRecord, mount::data_prefix};
use serde_json::Value;
use tokio::time::timeout;

use super::{Archives, blocking, kept::Kept};
use crate::active::{Active, cluster_record};

/// Maximum time for reading the present state. A slow storage must not prevent its restore.
const READ_TIME_MAX: Duration = Duration::from_secs(5);
/// Maximum number of storage keys that are listed below one prefix.
const KEYS_MAX: usize = 10_000;
/// Maximum number of paths in one warning.
const NAMES_MAX: usize = 3;
const RECOVERY_VERIFIER: &str = "core/recovery-verifier";

/// The credentials that the server rotates in other systems: the type of the mount, the storage key
/// or folder, the API path, and the JSON pointer to a field that each rotation changes.
const CREDENTIALS: [(&str, &str, &str, &str, Loss); 7] = [
    ("database", "config/", "config/", "/sent_passwords/0", Loss::Root),
    ("database", "config/", "config/", "/next_password", Loss::Root),
    ("database", "static-role/", "static-roles/", "/password", Loss::StaticRole),
    ("aws", "config/root", "config/root", "/access_key", Loss::Root),
    ("aws", "static-role/", "static-roles/", "/key/id", Loss::StaticRole),
    ("ldap", "config", "config", "/bindpass", Loss::Root),
    ("ldap", "next-bindpass", "config", "", Loss::Root),
];

#[derive(Clone, Copy, Eq, Ord, PartialEq, PartialOrd)]
enum Loss {
    RecoveryKeys,
    UnsealKeys,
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

impl Archives {
    /// Returns a warning for each kind of loss, or none for the snapshot of another cluster. If the
    /// restore `proceeds` and may discard the only copy of a credential, saves a snapshot first.
    pub(crate) async fn losses(
        &self,
        active: &Active,
        archive: Arc<File>,
        proceeds: bool,
    ) -> Result<Vec<String>> {
        let mut warnings = Kept::find(active, &archive).await?.warnings;
        let mut entries = Entries::new();
        let reading = read_present(active, self.protection.is_auto(), &mut entries);
        let is_complete = timeout(READ_TIME_MAX, reading).await.is_ok();
        let (barrier, prefixes) = (active.barrier.clone(), data_prefixes(active));
        let (record, lost) =
            blocking(move || subtract(&archive, &barrier, &prefixes, entries)).await?;
        if !cluster_record::is_of(&active.barrier, &record, &active.cluster) {
            return Ok(Vec::new());
        }
        let mut paths = BTreeMap::<Loss, Vec<String>>::new();
        for entry in lost.into_values() {
            paths.entry(entry.loss).or_default().push(entry.path);
        }
        let is_final = |loss: &Loss| !matches!(loss, Loss::StaticRole | Loss::Lease);
        if proceeds && (!is_complete || paths.keys().any(is_final)) {
            // This sentence comes first, because a long warning header is cut off.
            warnings.insert(0, self.save_before_restore(active).await);
        }
        warnings.extend(paths.iter().map(|(loss, it)| describe(*loss, it)));
        if !is_complete {
            warnings.push("The search for newer credentials and leases has timed out.".to_owned());
        }
        Ok(warnings)
    }
}

/// Collects the entries to compare. Skips unreadable ones, because a restore repairs corruption.
async fn read_present(active: &Active, is_auto: bool, entries: &mut Entries) {
    let barrier = &active.barrier;
    let (key, loss) = match is_auto {
        true => (RECOVERY_VERIFIER, Loss::RecoveryKeys),
        false => (seal::SHAMIR_KEK, Loss::UnsealKeys),
    };
    entries.extend(read_entry(barrier, key.to_owned(), loss, String::new(), "").await);
    let mut lease_folders = Vec::new();
    for state in active.namespaces.loaded() {
        let (prefix, routes) = (state.namespace.storage_prefix(), state.mounts.routes());
        for mount in routes.all() {
            let path = format!("{}{}", state.namespace.path, mount.path());
            for (kind, stored, shown, field, loss) in CREDENTIALS {
                if mount.record.kind != kind {
                    continue;
                }
                let start = format!("{prefix}{}{stored}", mount.data_prefix());
                for key in keys_at(barrier, &start).await {
                    let path = format!("{path}{shown}{}", key.trim_start_matches(start.as_str()));
                    entries.extend(read_entry(barrier, key, loss, path, field).await);
                }
            }
            let creates_users = matches!(mount.record.kind.as_str(), "aws" | "database");
            if mount.class == MountClass::Secret && (creates_users || mount.record.is_external) {
                lease_folders.push((format!("{prefix}{}{}", access::LEASES, mount.path()), path));
            }
        }
    }
    for (folder, path) in lease_folders {
        for key in keys_at(barrier, &folder).await {
            let path = path.clone();
            entries.insert(key, Entry { loss: Loss::Lease, path, field: "", digest: None });
        }
    }
}

async fn read_entry(
    barrier: &Barrier,
    key: String,
    loss: Loss,
    path: String,
    field: &'static str,
) -> Option<(String, Entry)> {
    let value = barrier.begin().peek(&key).await.ok()??;
    Some((key, Entry { loss, path, field, digest: Some(digest(&value, field)?) }))
}

/// Returns the keys at any depth below a folder, or `start` itself if it is no folder.
async fn keys_at(barrier: &Barrier, start: &str) -> Vec<String> {
    let (mut open, mut keys) = (vec![(start.to_owned(), String::new())], Vec::new());
    while keys.len() < KEYS_MAX
        && let Some((key, after)) = open.pop()
    {
        if !key.ends_with('/') {
            keys.push(key);
        } else if let Ok(page) = barrier.list(&key, &after, 1000).await {
            open.extend(page.keys.last().filter(|_| page.more).map(|it| (key.clone(), it.clone())));
            open.extend(page.keys.iter().map(|name| (format!("{key}{name}"), String::new())));
        }
    }
    keys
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

/// Returns the cluster record of an archive, and the entries that it lacks or has with other values.
fn subtract(
    archive: &File,
    barrier: &Barrier,
    prefixes: &Prefixes,
    mut entries: Entries,
) -> snapshot::Result<(Bytes, Entries)> {
    let mut record = Bytes::new();
    let mut changed = Vec::<(String, String)>::new();
    snapshot::read(archive, |key, value| {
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
            record = value;
        }
        Ok(())
    })?;
    Ok((record, entries))
}

/// Returns the warning about a loss. The CLI recognizes the texts about keys and root credentials.
fn describe(loss: Loss, paths: &[String]) -> String {
    let distinct: BTreeSet<&str> = paths.iter().map(String::as_str).collect();
    let more = (distinct.len() > NAMES_MAX).then_some("...");
    let names = Vec::from_iter(distinct.into_iter().take(NAMES_MAX).chain(more)).join(", ");
    let list = format!("at least {}: {names}", paths.len());
    let of_keys = |kind: &str, flag: &str| {
        format!(
            "The {kind} keys have changed since the snapshot. After the restore, only the keys of \
             that time work. Replace them with \"strongroom operator rekey{flag}\"."
        )
    };
    match loss {
        Loss::RecoveryKeys => of_keys("recovery", " -target=recovery"),
        Loss::UnsealKeys => of_keys("unseal", ""),
        Loss::Root => format!(
            "The snapshot lacks current root credentials ({list}). After rotate-root, only the \
             data from before the restore has them. Recover them, or reset them in the other system."
        ),
        Loss::StaticRole => format!(
            "The snapshot lacks current credentials of static roles ({list}). Rotate or create \
             these roles after the restore."
        ),
        Loss::Lease => format!(
            "The snapshot lacks leases ({list}). After the restore, nothing revokes their users."
        ),
    }
}
