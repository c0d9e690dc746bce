//! The results of `sys/verify`.

use sdk::JsonSchema;
use serde::{Deserialize, Serialize};

/// The result of checking all entries of a storage, or a part of them.
#[derive(Debug, Default, Deserialize, JsonSchema, Serialize)]
pub struct VerifyReport {
    /// Number of encrypted entries that were checked.
    pub entries: u64,
    /// The entries that cannot be decrypted or exceed a given limit, in the order of their keys.
    pub damaged: Vec<DamagedEntry>,
    /// The value of `after` for the next request. It is empty if no entries remain.
    pub next: String,
    /// Warnings about entries of other clusters or programs. It is absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// A stored entry that cannot be decrypted.
#[derive(Debug, Deserialize, JsonSchema, Serialize)]
pub struct DamagedEntry {
    /// Storage key, as `sys/raw` takes it.
    pub key: String,
    /// Path of the namespace; empty for the root. It is the UUID if the record is unreadable.
    pub namespace: String,
    /// Path of the mount; empty for an entry of the server itself.
    pub mount: String,
    /// Path within the mount, or else the storage key within the namespace.
    pub path: String,
    /// What is wrong with the entry.
    pub problem: String,
}

impl VerifyReport {
    /// Adds the report of the following entries.
    pub fn append(&mut self, following: Self) {
        self.entries += following.entries;
        self.damaged.extend(following.damaged);
        self.warnings.extend(following.warnings);
        self.next = following.next;
    }
}
