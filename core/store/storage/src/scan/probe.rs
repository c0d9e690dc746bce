//! The reads with which a scan applies the [definition](crate::ownership) of foreign entries.

use plugin_api::{Bytes, ErrorKind, Op, Result, Storage};

use super::CALL_TIME_MAX;
use crate::ownership::{CORE_FOLDERS, KEYRING_RECORDS, cluster_folder, is_encrypted, is_text};

/// Reports whether the entry at `key` is unencrypted, corrupt or too large, so that it counts as
/// foreign. Call this only for keys outside the cluster's own prefixes.
pub(super) async fn is_stray(storage: &dyn Storage, key: &str) -> Result<bool> {
    use ErrorKind::{Corrupt, TooLarge};
    match storage.get(Op::within(CALL_TIME_MAX), key).await {
        Ok(entry) => Ok(entry.is_some_and(|entry| !is_encrypted(&entry.value))),
        Err(error) if matches!(error.kind, Corrupt | TooLarge) => Ok(true),
        Err(error) => Err(error),
    }
}

/// Reports whether a folder is the storage of another cluster.
pub async fn is_cluster(storage: &dyn Storage, folder: &str) -> Result<bool> {
    for core in CORE_FOLDERS {
        let core = format!("{folder}{core}");
        if core.len() < storage.capabilities().max_key_bytes
            && has_keyring_record(storage, &core).await?
        {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Reports whether a folder has one of the [`KEYRING_RECORDS`] as text. Reads only listed records,
/// because the cache would remember that the others are missing.
async fn has_keyring_record(storage: &dyn Storage, core: &str) -> Result<bool> {
    let mut after = String::new();
    loop {
        let mut page = storage.list(Op::within(CALL_TIME_MAX), core, &after, 0).await?;
        for name in page.keys.iter().filter(|name| KEYRING_RECORDS.contains(&name.as_str())) {
            if is_text(&read_value(storage, &format!("{core}{name}")).await?) {
                return Ok(true);
            }
        }

        let Some(last) = page.keys.pop().filter(|_| page.more) else { return Ok(false) };
        after = last;
    }
}

/// Returns the folder of another cluster, if `key` is one of that cluster's [`KEYRING_RECORDS`].
///
/// A secret of this cluster can have the same name. So the value must be JSON, which neither an
/// encrypted nor a corrupt entry is.
pub(super) async fn overlap(storage: &dyn Storage, key: &str) -> Result<Option<String>> {
    let Some(folder) = cluster_folder(key) else { return Ok(None) };
    let is_json = read_value(storage, key).await?.starts_with(b"{\"");
    Ok(is_json.then(|| folder.to_owned()))
}

/// Returns the value of a record, which is empty if the record is missing or corrupt.
async fn read_value(storage: &dyn Storage, key: &str) -> Result<Bytes> {
    match storage.get(Op::within(CALL_TIME_MAX), key).await {
        Err(error) if error.kind == ErrorKind::Corrupt => Ok(Bytes::new()),
        entry => Ok(entry?.map(|entry| entry.value).unwrap_or_default()),
    }
}
