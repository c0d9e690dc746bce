//! Recovery of the journal after a crash or a failover.

use bytes::Bytes;
use plugin_api::{Check, Write};
use storage::bugs::{Bug, is_planted};

use super::{FOLDER, STAMP_END, form, is_committed, last_writes, stamp};
use crate::{
    Corruption, Error, Result, entry,
    keyring::Keyring,
    store::{CLAIM_KEY, JournalRecord, Store},
};

/// Applies the journal record of a commit that a crash has interrupted, and empties the journal
/// folder. This must run before other storage entries are read.
///
/// A migration can copy a record to a storage that several nodes share. So each write checks that
/// the record still exists, and [`Error::Conflict`] means that another node has applied it.
pub(crate) async fn recover(store: &Store, keyring: &Keyring) -> Result<()> {
    let names = store.names(FOLDER).await?;

    let records = discard_outdated(store, &names).await?;
    if records.len() > 1 {
        let reason = Corruption::Content("there is more than one journal record");
        return Err(Error::corrupt(FOLDER, reason));
    }

    if let Some(key) = records.first() {
        replay(store, keyring, key).await?;
    }

    // The parts go last, because a record with a missing part is corrupt.
    delete_parts(store, &names).await
}

/// Deletes the records of replaced claims. Returns the storage keys of the other records. `names`
/// is the listing of the journal folder.
async fn discard_outdated(store: &Store, names: &[String]) -> Result<Vec<String>> {
    let mut records = Vec::new();
    for name in names.iter().filter(|name| !name.ends_with('/')) {
        let key = format!("{FOLDER}{name}");
        if is_outdated(store, name).await? {
            tracing::warn!(key, "discarding a commit that has arrived after a failover");
            store.delete(&key).await?;
        } else {
            records.push(key);
        }
    }
    Ok(records)
}

/// Reports whether the record with this ID was written under a claim that is replaced.
async fn is_outdated(store: &Store, id: &str) -> Result<bool> {
    if !id.contains(STAMP_END) || is_planted(Bug::StampIgnored) {
        return Ok(false);
    }

    // The commit of a repair deletes the claim.
    let claim = store.get(CLAIM_KEY).await?;
    Ok(claim.is_some_and(|claim| !id.starts_with(&stamp(&claim.value))))
}

/// Applies the writes of a stored record if it is committed, and then deletes the record.
async fn replay(store: &Store, keyring: &Keyring, key: &str) -> Result<()> {
    let version = store.get(key).await?.ok_or(Error::Conflict)?.version;
    let is_pending = Check::VersionIs(key.to_owned(), version);

    let mut writes = match read_writes(store, keyring, key).await {
        // Another node has deleted the record during the read.
        Err(_) if !store.holds(&is_pending).await? => return Err(Error::Conflict),
        writes => writes?,
    };
    if !is_committed(store, key, &writes).await? {
        writes.clear();
    }

    for write in last_writes(&writes) {
        store.write_if(&is_pending, write.clone()).await?;
    }
    store.write_if(&is_pending, Write::Delete(key.to_owned())).await
}

/// Deletes the parts of all records. `names` is the listing of the journal folder.
async fn delete_parts(store: &Store, names: &[String]) -> Result<()> {
    for name in names.iter().filter(|name| name.ends_with('/')) {
        let folder = format!("{FOLDER}{name}");
        for part in store.names(&folder).await? {
            store.delete(&format!("{folder}{part}")).await?;
        }
    }
    Ok(())
}

/// Returns the writes of a stored record.
async fn read_writes(store: &Store, keyring: &Keyring, key: &str) -> Result<Vec<Write>> {
    let plaintext = read_entry(store, keyring, key).await?;
    let head = entry::at(key, form::parse_head(&plaintext))?;
    if head.parts == 0 {
        return entry::at(key, form::decode(head.payload));
    }

    let record = JournalRecord { key: key.to_owned(), parts: head.parts };
    let mut payload = Vec::new();
    for number in 0..record.parts {
        let part = read_entry(store, keyring, &record.part(number)).await?;
        payload.extend_from_slice(&part);
    }
    entry::at(key, form::decode(&payload))
}

async fn read_entry(store: &Store, keyring: &Keyring, key: &str) -> Result<Bytes> {
    let missing = Error::corrupt(key, Corruption::Content("part of a journal record is missing"));
    let stored = store.get(key).await?.ok_or(missing)?;
    keyring.decrypt(key, &stored.value)
}
