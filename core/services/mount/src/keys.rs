//! The layout of the storage, as replication and restores need it: the class of each key, what a
//! restore does to it, and its mount and namespace.
//!
//! The [`Class`] of a key says who receives it. All secondaries get a *shared* key, only disaster
//! recovery secondaries get a *local* key, and a *private* key never leaves its cluster.
//!
//! A secrets engine has these keys, after the storage prefix of its namespace. An auth method has
//! `core/auth/` in place of `core/mounts/`, and `auth/` in place of `logical/`.
//!
//! ```text
//! core/mounts/<uuid>                    its record
//! logical/<uuid>/…                      its shared data
//! local/logical/<uuid>/…                its local data
//! core/intents/logical/<uuid>/…         its shared tasks
//! core/intents/local/logical/<uuid>/…   its local tasks
//! core/removed/<uuid>                   its last record, after its removal
//! core/purge/<uuid>                     the task that deletes its data
//! ```
//!
//! A key is shared only while its mount and its namespace exist. After their removal, each cluster
//! revokes its own leases and then deletes the data itself.
//!
//! A new stored key outside the data of a mount needs a line in [`PREFIXES`].
//!
//! Two kinds of ownership appear here. [`KeyOwner`] is the namespace and the mount to which a key
//! belongs, for path filters. The *owners* of a [`Rule`] are storage entries, such as the record of
//! a mount, whose values decide whether the key is shared.

use barrier::{
    Class::{self, Local, Private, Shared},
    Classifier, Rule,
};
use logical::{INTENTS, LOCAL, NAMESPACE_NAMES, Namespace};
use serde::{Deserialize, de::IgnoredAny};

use self::OnRestore::{Kept, KeptIfPresent, Replaced};
use crate::{MountClass, PURGE_INTENTS};

#[cfg(test)]
mod tests;

const AUDIT_RECORDS: &str = "core/audit/";
/// Index from the name of an audit device to its UUID.
const AUDIT_NAMES: &str = "core/audit-names/";
const AUDIT_DATA: &str = "audit/";
const NAMESPACE_RECORDS: &str = "core/namespaces/";
/// Index from the ID of a namespace to its UUID.
const NAMESPACE_IDS: &str = "core/namespace-ids/";
const NAMESPACE_DELETIONS: &str = "core/namespace-deletions/";
/// Folder of the last records of removed mounts, by UUID.
pub const REMOVED_MOUNTS: &str = "core/removed/";
/// Folder of the hashes of the nodes' unseal tickets. No restore takes one from a snapshot, because
/// that would make an old disk image of a node valid again.
pub const UNSEAL_TICKETS: &str = "core/peers/unseal/";
/// Folder of the registered external plugins. `<kind>/<name>` contains all versions of one plugin.
pub(crate) const CATALOG: &str = "core/plugin-catalog/";

const MOUNT_CLASSES: [MountClass; 2] = [MountClass::Secret, MountClass::Auth];

/// What happens to a key when a cluster restores its own snapshot.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum OnRestore {
    /// The snapshot's entry or its absence replaces the current entry. This is right for data, and
    /// for all that describes or decrypts the data.
    Replaced,
    /// The current entry or its absence stays. It describes other machines, which a restore does
    /// not change.
    Kept,
    /// The current entry stays. If there is none, the snapshot's entry is restored.
    KeptIfPresent,
}

/// The keys that belong to no mount and no audit device. The first match counts. A prefix that a
/// restore keeps must be a folder or a whole key below `core/`, with encrypted entries.
const PREFIXES: &[(&str, Class, OnRestore)] = &[
    // Tokens and leases.
    ("sys/token/roles/", Shared, Replaced),
    ("sys/token/batch-key", Shared, Replaced),
    ("sys/token/", Local, Replaced),
    ("sys/expire/", Local, Replaced),
    ("sys/revoke/", Local, Replaced),
    ("core/wrapping/", Local, Replaced),
    ("core/undo-window-end", Local, Replaced),
    // The local data and tasks of mounts, and the changes of the mount table.
    (LOCAL, Local, Replaced),
    ("core/intents/local/", Local, Replaced),
    ("core/mount-generation", Local, Replaced),
    (REMOVED_MOUNTS, Local, Replaced),
    (PURGE_INTENTS, Local, Replaced),
    // Settings.
    ("sys/policy/", Shared, Replaced),
    ("sys/remounts", Shared, Replaced),
    ("sys/password_policy/", Shared, Replaced),
    ("sys/quotas/", Shared, Replaced),
    ("sys/config/cors", Shared, Replaced),
    ("core/ui-headers", Shared, Replaced),
    ("core/audited-headers", Shared, Replaced),
    (CATALOG, Shared, Replaced),
    // Namespaces.
    (NAMESPACE_RECORDS, Shared, Replaced),
    (NAMESPACE_IDS, Shared, Replaced),
    (NAMESPACE_NAMES, Shared, Replaced),
    ("core/newest-namespace", Shared, Replaced),
    (NAMESPACE_DELETIONS, Local, Replaced),
    // Replication.
    ("core/replication/dr/data/", Private, Replaced),
    ("core/replication/dr/probe", Private, Replaced),
    ("core/replication/dr/", Private, Kept),
    ("core/replication/private/", Private, Kept),
    ("core/replication/performance/data/", Local, Replaced),
    ("core/replication/performance/departures/", Local, Replaced),
    ("core/replication/performance/", Local, Kept),
    ("core/replication/local/dr/handover", Local, Replaced),
    ("core/replication/local/filtered/", Local, Replaced),
    ("core/replication/local/", Local, Kept),
    ("core/replication/shared/", Shared, Kept),
    ("core/log/", Private, Replaced),
    ("core/history", Private, Replaced),
    // The barrier and the seals.
    ("core/keyring", Private, Replaced),
    ("core/root-key", Private, Replaced),
    ("core/upgrade/", Private, Replaced),
    ("core/journal/", Private, Replaced),
    ("core/hsm/", Private, Replaced),
    ("core/seals-retired", Private, Kept),
    ("core/seals-restored-shamir", Private, Kept),
    ("core/seal", Private, Replaced),
    ("core/shamir-kek", Private, Replaced),
    ("core/recovery-", Private, Replaced),
    ("core/retired-root-key", Private, Replaced),
    ("core/unseal-keys-backup", Private, Replaced),
    // The nodes of the cluster, and its storage. No restore touches the claim, the heartbeat, the
    // checks or its own marker (`is_skipped` in `backup`).
    ("core/activation", Private, Replaced),
    ("core/leader", Private, Replaced),
    ("core/lock", Private, Replaced),
    ("core/writer", Private, Replaced),
    ("core/in-use", Private, Replaced),
    ("core/reserve", Private, Replaced),
    ("core/cluster/local/info", Private, Replaced),
    ("core/cluster/", Private, KeptIfPresent),
    ("core/peers/authority", Private, KeptIfPresent),
    ("core/peers/config", Private, KeptIfPresent),
    ("core/peers/", Private, Kept),
    ("core/raft/", Private, Replaced),
    ("core/audit-declared", Private, Replaced),
    ("core/version-history", Private, Replaced),
    ("core/init-unfinished", Private, Replaced),
    ("core/migration-state", Private, Replaced),
    ("core/restore", Private, Replaced),
    ("core/hold", Private, Replaced),
    ("core/check-", Private, Replaced),
    ("core/plugin-reload-probe-", Private, Replaced),
];

/// The classes of the keys of this server.
#[derive(Clone, Copy, Debug, Default)]
pub struct KeyClasses;

/// The namespace and the mount to which a storage key belongs.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct KeyOwner<'a> {
    /// UUID of the namespace; empty for the root.
    pub namespace: &'a str,
    /// UUID of the mount, for its record, its data and its tasks.
    pub mount: Option<&'a str>,
}

/// The fields with which the record of a mount, an audit device or a namespace keeps its keys local.
#[derive(Deserialize)]
struct SharingFields {
    #[serde(default)]
    local: bool,
    deleted: Option<IgnoredAny>,
}

impl Classifier for KeyClasses {
    /// An unknown key, which only `sys/raw` can write, is local. So disaster recovery keeps it.
    fn rule(&self, key: &str) -> Rule {
        known_rule(key).unwrap_or(Rule::fixed(Local))
    }

    /// Returns the rule for the keys that depend on the entry at the key `owner`, given its value.
    ///
    /// The name of an audit device leads on to the device's record. Any other owner is a record,
    /// and its keys are local if it is marked as local or deleted, or cannot be decoded.
    fn rule_of_owned(&self, owner: &str, value: &[u8]) -> Rule {
        if owner.starts_with(AUDIT_NAMES) {
            let uuid = String::from_utf8_lossy(value);
            return shared_depending_on(format!("{AUDIT_RECORDS}{uuid}"));
        }

        match serde_json::from_slice(value) {
            Ok(SharingFields { local: false, deleted: None }) => Rule::fixed(Shared),
            Ok(_) | Err(_) => Rule::fixed(Local),
        }
    }
}

/// Returns the rule for the class of a storage key, or `None` if the server writes no such key.
pub fn known_rule(key: &str) -> Option<Rule> {
    let (namespace, inner) = Namespace::split_key(key);
    let mut rule = rule_in_namespace(key, inner)?;

    // A key is shared only while its namespace exists.
    if rule.class == Shared && !namespace.is_empty() {
        rule.owners.push([NAMESPACE_RECORDS, namespace].concat());
    }
    Some(rule)
}

/// Returns the rule for a key without regard to its namespace. `inner` is the key without the storage
/// prefix of that namespace.
fn rule_in_namespace(key: &str, inner: &str) -> Option<Rule> {
    if let Some((class, uuid)) = mount_data(inner.strip_prefix(INTENTS).unwrap_or(inner)) {
        let namespace_prefix = key.strip_suffix(inner).unwrap_or_default();
        return Some(shared_depending_on([namespace_prefix, class.records(), uuid].concat()));
    }

    // Such an entry is its own owner, so its value decides whether it is shared.
    if mount_record(key).is_some() || key.starts_with(AUDIT_RECORDS) || key.starts_with(AUDIT_NAMES)
    {
        return Some(Rule { is_owner: true, ..shared_depending_on(key.to_owned()) });
    }

    if let Some(uuid) = folder_below(key, AUDIT_DATA) {
        return Some(shared_depending_on([AUDIT_RECORDS, uuid].concat()));
    }

    let (_, class, _) = PREFIXES.iter().find(|(prefix, ..)| inner.starts_with(prefix))?;
    Some(Rule { is_owner: key.starts_with(NAMESPACE_RECORDS), ..Rule::fixed(*class) })
}

/// Returns what the restore of a cluster's own snapshot does to a storage key. The whole key is
/// compared, so only keys of the root namespace can be kept.
pub fn on_restore(key: &str) -> OnRestore {
    match PREFIXES.iter().find(|(prefix, ..)| key.starts_with(prefix)) {
        Some((_, _, on_restore)) => *on_restore,
        None => Replaced,
    }
}

/// Returns the folders and keys in which a restore keeps entries.
pub fn kept_prefixes() -> Vec<&'static str> {
    let kept = PREFIXES.iter().filter(|(_, _, on_restore)| *on_restore != Replaced);
    kept.map(|(prefix, ..)| *prefix).collect()
}

/// Returns the namespace and the mount of a key, for path filters.
///
/// The record of a namespace belongs to that namespace. So do its index entries, if `value` is given.
pub fn owner<'a>(key: &'a str, value: Option<&'a [u8]>) -> KeyOwner<'a> {
    let (parent, inner) = Namespace::split_key(key);

    let namespace = described_namespace(key, inner, value).unwrap_or(parent);
    KeyOwner { namespace, mount: mount_of_key(key, inner) }
}

/// Returns the UUID of the namespace that an index entry, a record or a deletion is about.
fn described_namespace<'a>(key: &'a str, inner: &str, value: Option<&'a [u8]>) -> Option<&'a str> {
    let is_index = inner.starts_with(NAMESPACE_NAMES) || inner.starts_with(NAMESPACE_IDS);
    if is_index && let Some(Ok(uuid)) = value.map(std::str::from_utf8) {
        return Some(uuid);
    }

    key.strip_prefix(NAMESPACE_RECORDS).or_else(|| key.strip_prefix(NAMESPACE_DELETIONS))
}

/// Returns the UUID of the mount whose data, task, record or removal has this key.
fn mount_of_key<'a>(key: &'a str, inner: &'a str) -> Option<&'a str> {
    let data = inner.strip_prefix(INTENTS).unwrap_or(inner);
    if let Some((_, uuid)) = mount_data(data.strip_prefix(LOCAL).unwrap_or(data)) {
        return Some(uuid);
    }
    if let Some((_, _, uuid)) = mount_record(key) {
        return Some(uuid);
    }

    inner.strip_prefix(REMOVED_MOUNTS).or_else(|| inner.strip_prefix(PURGE_INTENTS))
}

/// Returns the UUID of the namespace, and the class and the UUID of the mount, if the key is that of
/// a mount record.
pub fn mount_record(key: &str) -> Option<(&str, MountClass, &str)> {
    let (namespace, inner) = Namespace::split_key(key);
    let record = |class: MountClass| Some((namespace, class, inner.strip_prefix(class.records())?));
    MOUNT_CLASSES.into_iter().find_map(record)
}

/// Returns the class of the mount whose shared data has this key, or `None` for all other keys. The
/// result is a [`MountClass`], not the replication [`Class`].
pub fn class_of_data(key: &str) -> Option<MountClass> {
    mount_data(Namespace::split_key(key).1).map(|(class, _)| class)
}

/// Returns the class and the UUID of the mount that stores its shared data at this key.
fn mount_data(key: &str) -> Option<(MountClass, &str)> {
    MOUNT_CLASSES.into_iter().find_map(|class| Some((class, folder_below(key, class.data())?)))
}

/// Returns the name of the folder directly below `prefix` that contains the key.
fn folder_below<'a>(key: &'a str, prefix: &str) -> Option<&'a str> {
    key.strip_prefix(prefix)?.split_once('/').map(|(folder, _)| folder)
}

/// Returns the rule for a key that is shared only while the entry at the key `owner` allows that.
fn shared_depending_on(owner: String) -> Rule {
    Rule { class: Shared, owners: vec![owner], is_owner: false }
}
