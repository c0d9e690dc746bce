//! The features that older releases would misread, each with the storage entries that show its use.
//!
//! After a release, a new feature of this kind needs a higher
//! [`DATA_FORMAT`](replication::link::DATA_FORMAT).

use std::collections::BTreeMap;

use barrier::Transaction;
use logical::{Namespace, View};
use mount::{MountClass, MountRecord, TransactionView, keys};
use serde::{Deserialize, de::IgnoredAny};
use serde_json::Value;

/// A feature whose stored data needs a minimum data format.
pub(super) struct Feature {
    /// Name for messages.
    pub(super) name: &'static str,
    pub(super) format: u32,
}

/// A feature that shows in the record of a mount.
struct MountFeature {
    feature: Feature,
    is_used: fn(&MountRecord) -> bool,
}

/// A feature that shows in the data of a built-in secrets engine.
pub(super) struct EngineFeature {
    pub(super) feature: Feature,
    /// The types of the engine's mounts.
    kinds: &'static [&'static str],
    /// Key of the entry within the mount, or its folder with a trailing `/`.
    pub(super) prefix: &'static str,
    /// Examines the key within the mount, and the value.
    pub(super) is_used: fn(&str, &[u8]) -> bool,
}

/// Format 1 ignores the hold, and would rotate the passwords of the original cluster.
pub(super) static RESTORED_COPY: Feature = Feature { name: "a held copy of a cluster", format: 2 };

static MOUNT_FEATURES: [MountFeature; 2] = [
    // Format 1 drops the flag when it rewrites the record, which breaks the mount.
    MountFeature {
        feature: Feature { name: "a mount of an external plugin", format: 2 },
        is_used: |record| record.is_external,
    },
    // Format 2 cannot finish a recovery, and ignores the hold of a recovered mount.
    MountFeature {
        feature: Feature { name: "a recovery from a snapshot", format: 3 },
        is_used: |record| record.is_staging() || record.is_held,
    },
];

pub(super) static ENGINE_FEATURES: [EngineFeature; 4] = [
    // Format 1 asks for no code.
    EngineFeature {
        feature: Feature { name: "an MFA login enforcement", format: 2 },
        kinds: &["identity"],
        prefix: "mfa/rules",
        is_used: |_, value| {
            field(value, "enforcements").as_object().is_some_and(|it| !it.is_empty())
        },
    },
    // Format 1 drops the parameters when it rewrites the connection.
    EngineFeature {
        feature: Feature { name: "a connection of an external database plugin", format: 2 },
        kinds: &["database"],
        prefix: "config/",
        is_used: |_, value| !field(value, "plugin_parameters").is_null(),
    },
    // Format 2 signs certificates without the options.
    EngineFeature {
        feature: Feature { name: "enforce_default_critical_options", format: 3 },
        kinds: &["ssh"],
        prefix: "roles/",
        is_used: |_, value| field(value, "enforce_default_critical_options") == true,
    },
    // Format 2 cannot read a compressed record, and drops the versions inside a record.
    EngineFeature {
        feature: Feature { name: "a KV secret at a limit of the storage backend", format: 3 },
        kinds: &["kv", "generic"],
        prefix: "keys/",
        is_used: |key, value| value.starts_with(GZIP) || has_inline_version(key, value),
    },
];

/// The first bytes of a compressed KV record.
const GZIP: &[u8] = b"\x1f\x8b";
/// Length below which a key never has inline versions. So ordinary writes need no parsing.
const LONG_KEY_BYTES: usize = 128;

/// A buffered write that seems to use a feature.
pub(super) enum Use {
    Mount(&'static Feature),
    /// The text is the key of the mount's record. Other engines may have similar entries.
    Engine(&'static EngineFeature, String),
}

impl EngineFeature {
    pub(super) fn applies_to(&self, record: &MountRecord) -> bool {
        !record.is_external && self.kinds.contains(&record.kind.as_str())
    }
}

/// Returns the newest feature that the record of a mount uses, up to the format `newest`.
pub(super) fn of_mount(record: &MountRecord, newest: u32) -> Option<&'static Feature> {
    let used =
        MOUNT_FEATURES.iter().filter(|it| it.feature.format <= newest && (it.is_used)(record));
    used.map(|it| &it.feature).max_by_key(|it| it.format)
}

/// Returns the writes of a transaction that seem to need a higher format than `format`.
pub(super) fn uses(transaction: &Transaction, format: u32) -> Vec<Use> {
    transaction.filter_puts(|key, value| {
        if keys::mount_record(key).is_some() {
            let record: MountRecord = serde_json::from_slice(value).ok()?;
            return of_mount(&record, u32::MAX).filter(|it| it.format > format).map(Use::Mount);
        }
        let (namespace, inner) = Namespace::split_key(key);
        let (uuid, path) = inner.strip_prefix(MountClass::Secret.data())?.split_once('/')?;
        let found = ENGINE_FEATURES.iter().find(|it| {
            it.feature.format > format && path.starts_with(it.prefix) && (it.is_used)(path, value)
        })?;
        let folder = Namespace::storage_prefix_of(namespace);
        Some(Use::Engine(found, format!("{folder}{}{uuid}", MountClass::Secret.records())))
    })
}

/// Returns the newest feature that the writes really use. An unknown mount counts as a use, because
/// a secondary can receive data before the record of its mount.
pub(super) async fn confirm(transaction: &Transaction, uses: Vec<Use>) -> Option<&'static Feature> {
    let mut used = Vec::new();
    for candidate in uses {
        match candidate {
            Use::Mount(feature) => used.push(feature),
            Use::Engine(found, key) => {
                let value = TransactionView(transaction).peek(&key).await.ok().flatten();
                let record = value.and_then(|it| serde_json::from_slice::<MountRecord>(&it).ok());
                if record.is_none_or(|record| found.applies_to(&record)) {
                    used.push(&found.feature);
                }
            }
        }
    }
    used.into_iter().max_by_key(|it| it.format)
}

/// Returns a field of a JSON object, or null.
fn field(value: &[u8], name: &str) -> Value {
    let mut object: Value = serde_json::from_slice(value).unwrap_or_default();
    object.get_mut(name).map(Value::take).unwrap_or_default()
}

fn has_inline_version(key: &str, value: &[u8]) -> bool {
    #[derive(Deserialize)]
    struct Record {
        versions: BTreeMap<u64, Version>,
    }
    #[derive(Deserialize)]
    struct Version {
        inline: Option<IgnoredAny>,
    }
    key.len() >= LONG_KEY_BYTES
        && serde_json::from_slice::<Record>(value)
            .is_ok_and(|record| record.versions.values().any(|it| it.inline.is_some()))
}
