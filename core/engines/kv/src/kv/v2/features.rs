//! Recognizes the records that older releases would misread.

use std::collections::BTreeMap;

use sdk::StoredFeature;
use serde::{Deserialize, de::IgnoredAny};

use crate::kv::v2::compression::MAGIC;

/// The features that need a newer data format.
pub const FEATURES: &[StoredFeature] = &[
    // Format 2 cannot read a compressed record, and drops the versions inside a record.
    StoredFeature {
        name: "a KV secret at a limit of the storage backend",
        format: 3,
        prefix: "keys/",
        is_used: |key, value| value.starts_with(MAGIC) || has_inline_version(key, value),
    },
];

/// Length below which a key never has inline versions. So ordinary writes need no parsing.
const LONG_KEY_BYTES: usize = 128;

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
