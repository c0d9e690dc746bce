//! Reads for a secondary that needs older commits than the buffer in memory has (`log.rs`): the
//! logged keys, their values, and all entries.
//!
//! These reads are no consistent view. The caller notes the position before them, and afterwards
//! appends all commits from there to [`CommitLog::settled`].

use std::collections::BTreeMap;

use bytes::Bytes;
use futures_util::future::try_join_all;
use plugin_api::{Entry, ErrorKind};
use storage::KeyScan;

use super::{owners::Owners, records};
use crate::{Change, Class, CommitLog, Error, Position, Result, keyring::Keyring};

/// Maximum number of concurrent reads of values.
const READS_MAX: usize = 64;
/// Maximum number of concurrent listings of a scan.
const LISTINGS_MAX: usize = 16;
/// Maximum number of log records in one page of keys.
const PAGE_RECORDS_MAX: usize = 4096;
/// Size of the log records at which a page of keys ends, in bytes.
const PAGE_BYTES_MAX: u64 = 4 << 20;

/// The keys that the commits up to a position have written.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct LoggedKeys {
    /// The keys in byte order, each with the widest class that it had in these commits.
    pub keys: Vec<(String, Class)>,
    /// The position after the last of the commits.
    pub position: Position,
}

/// A scan over the decrypted entries. After an error, it is incomplete and must be dropped.
pub struct Scan {
    log: CommitLog,
    keys: KeyScan,
    owners: Owners,
    /// The narrowest class that the scan returns.
    least: Class,
    lists_damaged: bool,
}

/// The result of reading an entry whose key a scan has listed.
enum ScannedEntry {
    Deleted,
    Damaged,
    Decrypted(Bytes),
}

impl CommitLog {
    /// Returns the keys of the next commits after a number. A record covers several commits, so the
    /// result may include keys of earlier ones. Returns `None` if the log does not have the keys.
    /// The secondary then needs a full copy.
    pub async fn logged_keys(&self, after: u64) -> Result<Option<LoggedKeys>> {
        self.check()?;
        let head = self.position();
        if after == head.number {
            return Ok(Some(LoggedKeys { keys: Vec::new(), position: head }));
        }
        // The number is older than the history, or newer than the last commit.
        if !(self.0.history.start()..head.number).contains(&after) {
            return Ok(None);
        }

        let store = &self.0.context.barrier.inner.store;
        let mut names = records::after(store, after, PAGE_RECORDS_MAX).await?;
        let end = names.first().map_or(0, |first| first.offset.saturating_add(PAGE_BYTES_MAX));
        // The storage may already show the record of the running batch.
        names.retain(|name| name.last <= head.number && name.offset <= end);

        let mut keys = BTreeMap::<String, Class>::new();
        let mut last = after;
        for names in names.chunks(READS_MAX) {
            let stored: Vec<String> = names.iter().map(|name| name.key()).collect();
            let values = match self.values(&stored).await {
                Err(Error::Corrupt { .. } | Error::UnknownTerm { .. }) => return Ok(None),
                values => values?,
            };

            for (name, value) in names.iter().zip(values) {
                // A record that begins later than the next number shows that another record is missing.
                let record = value.as_ref().and_then(records::decode);
                let Some(record) = record.filter(|record| record.first <= last + 1) else {
                    return Ok(None);
                };

                for (key, class) in record.keys {
                    let widest = keys.entry(key.to_owned()).or_insert(class);
                    *widest = class.max(*widest);
                }
                last = name.last;
            }
        }

        let position = self.0.history.position(last);
        Ok((last > after).then(|| LoggedKeys { keys: keys.into_iter().collect(), position }))
    }

    /// Returns the present values and classes of logged keys, in the same order.
    pub async fn read(&self, keys: &[(String, Class)]) -> Result<Vec<Change>> {
        let mut changes = Vec::with_capacity(keys.len());
        for keys in keys.chunks(READS_MAX) {
            let names: Vec<String> = keys.iter().map(|(key, _)| key.clone()).collect();
            let values = self.values(&names).await?;

            // An owner is an entry that decides the class of other keys (`owners.rs`). The owners
            // are read after the values. So the deletions that follow the removal of an owner are
            // never shared.
            let mut owners = self.owners();
            for ((key, (_, logged)), value) in names.into_iter().zip(keys).zip(values) {
                let rule = self.0.options.classifier.rule(&key);
                // A deleted owner no longer shows its class, so the class from the log counts.
                let is_deleted_owner = rule.is_owner && value.is_none();
                let class =
                    if is_deleted_owner { *logged } else { owners.class(&rule, &[]).await? };
                changes.push(Change { key, value, class });
            }
        }
        Ok(changes)
    }

    /// Starts a scan over the entries after a key whose class is at least `least`. Private entries
    /// are always left out.
    pub async fn scan(&self, least: Class, after: &str) -> Result<Scan> {
        self.check()?;
        let store = &self.0.context.barrier.inner.store;
        // The listings do not see the writes that wait in the journal.
        drop(store.finish_and_lock_commits().await?);

        Ok(Scan {
            log: self.clone(),
            keys: KeyScan::after(store.storage.clone(), LISTINGS_MAX, after),
            owners: self.owners(),
            least: least.max(Class::Local),
            lists_damaged: false,
        })
    }

    /// Reports whether a folder of the storage has the unencrypted records of another cluster.
    pub async fn has_cluster_at(&self, folder: &str) -> Result<bool> {
        let store = &self.0.context.barrier.inner.store;
        Ok(storage::is_cluster(store.storage.as_ref(), folder).await?)
    }

    /// Reports whether a folder of the storage has a keyring that this cluster cannot decrypt.
    pub async fn has_unknown_keyring_at(&self, folder: &str) -> Result<bool> {
        match self.values(&[format!("{folder}core/keyring")]).await {
            Err(error) if error.is_damage() => Ok(true),
            Err(Error::Storage(error)) if error.kind == ErrorKind::TooLarge => Ok(false),
            values => values.map(|_| false),
        }
    }

    /// Reads and decrypts several entries at the same time.
    async fn values(&self, keys: &[String]) -> Result<Vec<Option<Bytes>>> {
        // A storage in memory never waits, and requests need this thread too.
        tokio::task::yield_now().await;
        self.check()?;

        let barrier = &self.0.context.barrier;
        let reads: Vec<_> = keys.iter().map(|key| barrier.inner.store.get(key)).collect();
        let entries = try_join_all(reads).await?;
        barrier.with_keyring(|keyring| decrypt_all(keyring, keys, entries))
    }
}

fn decrypt_all(
    keyring: &Keyring,
    keys: &[String],
    entries: Vec<Option<Entry>>,
) -> Result<Vec<Option<Bytes>>> {
    let mut values = Vec::with_capacity(keys.len());
    for (key, entry) in keys.iter().zip(entries) {
        values.push(entry.map(|entry| keyring.decrypt(key, &entry.value)).transpose()?);
    }
    Ok(values)
}

impl From<Option<Bytes>> for ScannedEntry {
    fn from(value: Option<Bytes>) -> Self {
        value.map_or(Self::Deleted, Self::Decrypted)
    }
}

impl Scan {
    /// Makes the scan return a damaged entry without a value, instead of failing.
    #[must_use]
    pub fn listing_damaged(self) -> Self {
        Self { lists_damaged: true, ..self }
    }

    /// Reads and decrypts the entries of listed keys.
    async fn entries(&mut self, keys: &[String]) -> Result<Vec<ScannedEntry>> {
        match self.log.values(keys).await {
            Err(error) if self.lists_damaged && error.is_damage() => {}
            values => return Ok(values?.into_iter().map(ScannedEntry::from).collect()),
        }

        // One damaged entry fails the whole read, so each entry is read again on its own.
        let mut entries = Vec::with_capacity(keys.len());
        for key in keys.chunks(1) {
            entries.push(match self.log.values(key).await {
                Err(error) if error.is_damage() => ScannedEntry::Damaged,
                value => value?.pop().flatten().into(),
            });
        }
        Ok(entries)
    }

    /// Returns the next entries in the order of their keys. An empty list marks the end.
    pub async fn next(&mut self) -> Result<Vec<Change>> {
        let mut changes = Vec::new();
        while changes.is_empty() {
            let mut keys = Vec::new();
            let mut rules = Vec::new();
            while keys.len() < READS_MAX
                && let Some(key) = self.keys.next().await?
            {
                tokio::task::coop::consume_budget().await;
                let rule = self.log.0.options.classifier.rule(&key);
                if rule.class >= self.least {
                    keys.push(key);
                    rules.push(rule);
                }
            }
            if keys.is_empty() {
                self.keys.foreign().report();
                break;
            }

            let entries = self.entries(&keys).await?;
            for ((key, rule), entry) in keys.into_iter().zip(rules).zip(entries) {
                // An owner may narrow the class of the rule.
                let class = self.owners.class(&rule, &[]).await?;
                let value = match entry {
                    ScannedEntry::Deleted => continue,
                    ScannedEntry::Damaged => None,
                    ScannedEntry::Decrypted(value) => Some(value),
                };
                if class >= self.least {
                    changes.push(Change { key, value, class });
                }
            }
        }
        Ok(changes)
    }
}
