//! Recovery of the journal after a crash or a failover.
//!
//! `names.rs` explains *slots*, the fixed storage keys of a claim's records. `journal.rs` explains
//! *parts* and *conditional* records.

use bytes::Bytes;
use futures_util::future::{try_join, try_join_all};
use plugin_api::{Check, Write};

use super::{
    FOLDER, form, is_committed, last_writes,
    names::{self, RecordNames},
};
use crate::{
    Corruption, Error, Result, entry,
    keyring::Keyring,
    rollback::Stamp,
    store::{CLAIM_KEY, JournalRecord, Store},
};

/// The storage keys that recovery has found in the journal.
struct Leftovers {
    records: Vec<String>,
    parts: Vec<String>,
}

/// Applies the journal record of a commit that a crash has interrupted, and deletes it with its parts.
/// This must run before other storage entries are read. Returns whether there was a record.
///
/// A migration can copy a record to a storage that several nodes share. So each write checks that
/// the record still exists, and [`Error::Conflict`] means that another node has applied it.
pub(crate) async fn recover(store: &Store, keyring: &Keyring) -> Result<bool> {
    let claim = store.get(CLAIM_KEY).await?.map(|entry| entry.value);
    let slots = claim.as_ref().filter(|it| has_slots(keyring, it)).map(|it| RecordNames::slots(it));

    let Leftovers { records, parts } = match &slots {
        Some(slots) => read_slots(store, slots).await?,
        None => list_folder(store, claim.as_deref()).await?,
    };
    if records.len() > 1 {
        let reason = Corruption::Content("there is more than one journal record");
        return Err(Error::corrupt(FOLDER, reason));
    }

    if let Some(key) = records.first() {
        replay(store, keyring, key).await?;
    }

    // The parts go last, because a record with a missing part is corrupt.
    for part in &parts {
        store.delete(part).await?;
    }

    // A commit may come before the next claim. Its record needs a slot of the stored claim, or the
    // next recovery would miss it.
    *store.record_names.lock() = slots.unwrap_or_default();
    Ok(!records.is_empty())
}

/// Reports whether a stored claim has slots. A claim that cannot be decrypted counts as one without.
fn has_slots(keyring: &Keyring, claim: &[u8]) -> bool {
    let plaintext = keyring.decrypt(CLAIM_KEY, &Bytes::copy_from_slice(claim)).unwrap_or_default();
    Stamp::parse(&plaintext).is_some_and(|(stamp, _)| names::has_slots(stamp.owner))
}

/// Reads all slots of a claim at once.
async fn read_slots(store: &Store, slots: &RecordNames) -> Result<Leftovers> {
    let keys = slots.slot_keys();
    let reads: Vec<_> = keys.iter().map(|key| store.get(key)).collect();
    let (entries, parts) =
        try_join(try_join_all(reads), list_parts(store, &slots.part_folders())).await?;

    let stored = keys.iter().zip(entries).filter(|(_, entry)| entry.is_some());
    Ok(Leftovers { records: stored.map(|(key, _)| key.clone()).collect(), parts })
}

/// Lists the journal folder, and deletes the records of other claims than the stored one.
async fn list_folder(store: &Store, claim: Option<&[u8]>) -> Result<Leftovers> {
    let mut records = Vec::new();
    let mut folders = Vec::new();

    for name in all_names(store).await? {
        let key = format!("{FOLDER}{name}");
        if name.ends_with('/') {
            folders.push(key);
        } else if names::is_outdated(&key, claim) {
            tracing::warn!(key, "discarding a commit that has arrived after a failover");
            store.delete(&key).await?;
        } else {
            records.push(key);
        }
    }
    Ok(Leftovers { records, parts: list_parts(store, &folders).await? })
}

/// Lists the journal folder to its end, however many deleted names it has.
async fn all_names(store: &Store) -> Result<Vec<String>> {
    let mut names: Vec<String> = Vec::new();
    loop {
        let after = names.last().map_or("", String::as_str);
        let page = storage::list_patiently(store.storage.as_ref(), FOLDER, after, 0).await?;

        let is_last_page = !page.more || page.keys.is_empty();
        names.extend(page.keys);
        if is_last_page {
            return Ok(names);
        }
    }
}

/// Deletes the records that have arrived after the end of their claims.
pub(crate) async fn discard_outdated(store: &Store) -> Result<()> {
    let claim = store.get(CLAIM_KEY).await?.map(|entry| entry.value);
    list_folder(store, claim.as_deref()).await.map(drop)
}

/// Returns the storage keys of the parts in these folders.
async fn list_parts(store: &Store, folders: &[String]) -> Result<Vec<String>> {
    let listings: Vec<_> = folders.iter().map(|folder| store.names(folder)).collect();

    let mut parts = Vec::new();
    for (folder, names) in folders.iter().zip(try_join_all(listings).await?) {
        parts.extend(names.iter().map(|name| format!("{folder}{name}")));
    }
    Ok(parts)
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
        // The first write of this conditional record has not taken effect, so the record is only
        // deleted.
        writes.clear();
    }

    for write in last_writes(&writes) {
        store.write_if(&is_pending, write.clone()).await?;
    }
    store.write_if(&is_pending, Write::Delete(key.to_owned())).await
}

/// Returns the writes of a stored record.
async fn read_writes(store: &Store, keyring: &Keyring, key: &str) -> Result<Vec<Write>> {
    let plaintext = read_entry(store, keyring, key).await?;
    let head = entry::with_key_in_error(key, form::parse_head(&plaintext))?;
    if head.parts == 0 {
        return entry::with_key_in_error(key, form::decode(head.payload));
    }

    let record = JournalRecord { key: key.to_owned(), parts: head.parts };
    let mut payload = Vec::new();
    for number in 0..record.parts {
        let part = read_entry(store, keyring, &record.part(number)).await?;
        payload.extend_from_slice(&part);
    }
    entry::with_key_in_error(key, form::decode(&payload))
}

async fn read_entry(store: &Store, keyring: &Keyring, key: &str) -> Result<Bytes> {
    let missing = Error::corrupt(key, Corruption::Content("part of a journal record is missing"));
    let stored = store.get(key).await?.ok_or(missing)?;
    keyring.decrypt(key, &stored.value)
}
