//! The HA lock that the server builds on a shared storage without a lock of its own.
//!
//! The lock is a plain entry under its key. The value is a stored format: the time to live in
//! milliseconds, a nonce and the owner, separated by spaces. A free lock has an empty owner, because
//! few services can delete an entry conditionally.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use plugin_api::{
    Capabilities, Check, Entry, Error, ErrorKind, HaLock, Op, Placement, Properties, Result,
    Storage, Version, Write, digest::sha256,
};
use record_lock::{Record, RecordLock, Records};
use tokio::time::sleep;

use crate::Retry;

#[cfg(test)]
mod tests;

/// Time between two reads of a waiting node. Cloud services charge for each one.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Time to live of a record that cannot be parsed. No node asks for a longer one.
const UNKNOWN_TTL: Duration = Duration::from_secs(60);
/// Start of the random keys with which the server tests a lock.
const TEST_PREFIX: &str = "core/check-";

/// Stores the records of a [`RecordLock`], which implements the rules of the lock, as storage
/// entries.
struct StoredRecords {
    storage: Retry,
    /// Number of writes so far. It is part of the nonce, so that concurrent renewals store
    /// different values.
    writes: AtomicU64,
}

/// Reports whether a storage can compare and swap one key.
pub fn can_swap(capabilities: &Capabilities, properties: Properties) -> bool {
    capabilities.checks || properties.own_key_checks
}

/// Returns an HA lock in the entries of a storage, if the storage is shared and can compare and swap.
pub fn lock_on(storage: &Arc<dyn Storage>, properties: Properties) -> Option<Arc<dyn HaLock>> {
    if properties.placement != Placement::Shared || !can_swap(&storage.capabilities(), properties) {
        return None;
    }

    let records = StoredRecords { storage: Retry::new(Arc::clone(storage)), writes: 0.into() };
    Some(Arc::new(RecordLock::new(records)))
}

/// The fields in the value of a lock entry, without the nonce.
struct LockFields<'a> {
    owner: &'a str,
    ttl: Duration,
}

/// Converts a lock entry to a record. An invalid value counts as a lock that another node holds.
fn parse(Entry { value, version }: &Entry) -> Record {
    let unknown = LockFields { owner: "unknown", ttl: UNKNOWN_TTL };
    let LockFields { owner, ttl } = parse_fields(value).unwrap_or(unknown);
    Record { owner: owner.to_owned(), ttl, version: hex::encode(version.as_bytes()) }
}

fn parse_fields(value: &[u8]) -> Option<LockFields<'_>> {
    let (millis, rest) = str::from_utf8(value).ok()?.split_once(' ')?;
    let (_nonce, owner) = rest.split_once(' ')?;
    Some(LockFields { owner, ttl: Duration::from_millis(millis.parse().ok()?) })
}

/// Returns the check that a lock entry still has the version `previous`, or is still missing.
fn check_of_version(key: &str, previous: Option<&str>) -> Result<Check> {
    let Some(previous) = previous else { return Ok(Check::Absent(key.to_owned())) };

    let version = hex::decode(previous).ok().and_then(|bytes| Version::new(&bytes));
    let invalid = || Error::new(ErrorKind::Internal, "the HA lock has an invalid version");
    Ok(Check::VersionIs(key.to_owned(), version.ok_or_else(invalid)?))
}

#[async_trait]
impl Records for StoredRecords {
    fn is_optional(&self) -> bool {
        // With an optional lock, a node without `api_addr` runs as a single server. A storage
        // without `checks` can only compare and swap the key that it writes (`own_key_checks`). It
        // has already admitted other servers when it opened, so its lock is mandatory.
        self.storage.capabilities().checks
    }

    async fn read(&self, op: Op, key: &str) -> Result<Option<Record>> {
        Ok(self.storage.get(op, key).await?.as_ref().map(parse))
    }

    async fn write(
        &self,
        op: Op,
        key: &str,
        previous: Option<&str>,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<String>> {
        // Some storages use the digest of a value as its version. The nonce makes each value
        // unique, so that each write gets a new version.
        let number = self.writes.fetch_add(1, Ordering::Relaxed);
        let nonce = hex::encode(sha256(format!("{previous:?} {number}").as_bytes()));
        let value = format!("{} {nonce:.32} {owner}", ttl.as_micros().div_ceil(1000));

        let write = Write::Put(key.to_owned(), value.into());
        match self.storage.apply(op, &[check_of_version(key, previous)?], &[write]).await {
            Ok(versions) => Ok(versions.first().map(|version| hex::encode(version.as_bytes()))),
            Err(error) if error.kind == ErrorKind::Conflict && !error.maybe_applied => Ok(None),
            Err(error) => Err(error),
        }
    }

    async fn delete(&self, op: Op, key: &str, version: &str) -> Result<bool> {
        // No other node competes for a test lock, so an unconditional deletion is safe. Each test
        // has a new key, so free entries would accumulate.
        if key.starts_with(TEST_PREFIX) {
            return self.storage.delete(op, key).await.map(|()| true);
        }
        // The real lock is freed with an empty owner, because that write can be conditional.
        Ok(self.write(op, key, Some(version), "", Duration::ZERO).await?.is_some())
    }

    async fn wait_for_change(&self, op: Op, _key: &str, _version: &str) {
        sleep(op.remaining().min(POLL_INTERVAL)).await;
    }
}
