//! The KV engine. Version 1 stores the last value of a secret, version 2 stores several versions.
//!
//! The two versions use different keys (`kv1/…`, and `config`, `keys/…`, `versions/…`). After a
//! mount was upgraded to version 2, the engine serves each old secret as its own first version. It
//! converts all old secrets in the background.

use std::{collections::BTreeMap, sync::Arc};

use sdk::{Backend, Error, Result};

pub mod v1;
pub mod v2;

pub use self::v2::{
    import::recover::{PlannedSecret, RecoveryProgress, SecretEntry},
    transfer::{Secret, Secrets},
};

/// Name of the engine's type in the mount table.
pub const TYPE: &str = "kv";

/// Storage folders of a mount that together have one key for each secret.
pub const SECRET_FOLDERS: [&str; 2] = [v2::RECORDS, v1::PREFIX];

/// The warning for a deletion that has changed nothing.
const NO_SECRET: &str = "No secret has this path, so nothing was deleted. Check the spelling. A \
    deletion applies to one secret, not to a folder or a wildcard.";

/// Creates the KV engine for a mount with these options.
pub fn open(options: &BTreeMap<String, String>) -> Result<Arc<dyn Backend>> {
    match options.get("version").map_or("", String::as_str) {
        "" | "1" => Ok(v1::open()),
        "2" => Ok(sdk::backend(v2::Kv2::default())),
        _ => Err(Error::invalid("nil backend of type \"kv\" returned from factory")),
    }
}

/// Returns the API path of the secret that a mount stores at a key, for reports about damage.
pub fn path_of_entry(key: &str) -> Option<String> {
    key.strip_prefix(v1::PREFIX).map(str::to_owned).or_else(|| v2::path_of_entry(key))
}
