//! Stores the keys that `operator import` brings. Each comes as the JSON document of a backup.
//!
//! This is unrelated to `operator migrate`. The module `import` serves clients that import a key.

use sdk::{Error, Result, View};

use crate::{
    backup,
    import::{WRAPPING_KEY, WRAPPING_KIND},
};

/// Checks and stores a key with all its versions, and schedules its next rotation.
pub fn store_key(view: &dyn View, name: &str, backup: &[u8], soft_deleted: bool) -> Result<()> {
    let mut key = backup::parse(backup)?.key;
    key.soft_deleted = soft_deleted;
    key.store(view, name)
}

/// Stores the key with which clients wrap the keys that they import.
pub fn store_wrapping_key(view: &dyn View, backup: &[u8]) -> Result<()> {
    let key = backup::parse(backup)?.key;
    match key.versions.last_key_value() {
        Some((_, it)) if key.kind.pair() == Some(WRAPPING_KIND) && !it.secret.is_empty() => {
            WRAPPING_KEY.put(view, it)
        }
        _ => Err(Error::invalid("it is no private RSA key with 4096 bits")),
    }
}
