//! The versions of the keys that this node has read or written. The gate makes each put conditional
//! on the remembered version.

use std::collections::HashMap;

use parking_lot::Mutex;
use plugin_api::{Check, Version};

/// Maximum number of keys whose version is remembered.
const KEYS_MAX: usize = 100_000;

/// The last known version of each key. A missing or outdated version does no harm: the check fails,
/// and the gate reads the key and writes again.
#[derive(Default)]
pub(super) struct KnownVersions(Mutex<HashMap<String, Version>>);

impl KnownVersions {
    /// Notes the version of a key. `None` means that the key is missing.
    pub(super) fn note(&self, key: &str, version: Option<Version>) {
        let mut versions = self.0.lock();
        let Some(version) = version else {
            versions.remove(key);
            return;
        };

        if versions.len() >= KEYS_MAX {
            versions.clear();
        }
        versions.insert(key.to_owned(), version);
    }

    pub(super) fn forget_all(&self) {
        self.0.lock().clear();
    }

    /// Returns the check that a key is unchanged. An unknown key is expected to be new.
    pub(super) fn unchanged(&self, key: &str) -> Check {
        version_check(key, self.0.lock().get(key).copied())
    }
}

/// Returns the check that a key has this version, or is missing for `None`.
pub(super) fn version_check(key: &str, version: Option<Version>) -> Check {
    match version {
        Some(version) => Check::VersionIs(key.to_owned(), version),
        None => Check::Absent(key.to_owned()),
    }
}
