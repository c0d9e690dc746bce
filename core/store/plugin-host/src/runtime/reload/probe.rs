//! The test whether two instances of a storage have the same data.
//!
//! Each instance writes an entry that the other one must read. No existing entry can show this,
//! because a fresh copy has them all.

use plugin_api::{Bytes, Entry, Storage, Version};

use super::{Refusal, check_op};

/// Prefix of the storage keys of test entries.
const PREFIX: &str = "core/plugin-reload-probe-";

pub(super) const LACKS_DATA: Refusal =
    Refusal::OtherData("the new instance does not see the data of the old one");
const IS_REPLICA: Refusal =
    Refusal::OtherData("the old instance does not see the writes of the new one");

/// A test entry with a random value.
pub(super) struct Probe(pub(super) Entry);

impl Probe {
    pub(super) async fn write(storage: &dyn Storage) -> plugin_api::Result<Self> {
        let value: [u8; 16] = crypto::random::bytes();
        let value = Bytes::copy_from_slice(&value);
        let version = storage.put(check_op(), &key(&value), value.clone()).await?;
        Ok(Self(Entry { value, version }))
    }

    /// Checks that the new instance reads this entry of the old one, which may be closed. Returns
    /// the version that the new instance reports.
    pub(super) async fn check_reaches(
        &self,
        new: &dyn Storage,
        old: Option<&dyn Storage>,
    ) -> Result<Version, Refusal> {
        self.find(new, old).await?.ok_or(LACKS_DATA)
    }

    /// Deletes the entry. A failure is only logged.
    pub(super) async fn remove(&self, storage: &dyn Storage) {
        let key = key(&self.0.value);
        if let Err(error) = storage.delete(check_op(), &key).await {
            tracing::warn!(%error, key, "cannot delete a test entry; no action is needed");
        }
    }

    /// Returns the entry's version in `reader`, or `None` if `reader` lacks the entry. Fails if
    /// `writer` is given and has lost the entry too, because the test then proves nothing.
    async fn find(
        &self,
        reader: &dyn Storage,
        writer: Option<&dyn Storage>,
    ) -> Result<Option<Version>, Refusal> {
        let found = self.read(reader).await?;

        // A restore or a failover of the service can remove the entry for both instances.
        if found.is_none()
            && let Some(writer) = writer
            && self.read(writer).await?.is_none()
        {
            return Err("the storage has lost a test entry, as in a restore or a failover".into());
        }
        Ok(found)
    }

    /// Returns the entry's version if `storage` has the entry with the expected value.
    async fn read(&self, storage: &dyn Storage) -> Result<Option<Version>, Refusal> {
        let read = storage.get(check_op(), &key(&self.0.value)).await;
        let found = read.map_err(|error| format!("a test read failed: {error}"))?;
        Ok(found.filter(|entry| entry.value == self.0.value).map(|entry| entry.version))
    }
}

/// Checks that the new instance can write, and that the old one, if it works, reads the entry. A
/// replica receives the writes of the old instance, but sends none back.
pub(super) async fn check_writes_back(
    new: &dyn Storage,
    old: Option<&dyn Storage>,
) -> Result<(), Refusal> {
    let failed = |error| format!("a test write of the new instance failed: {error}");
    let probe = Probe::write(new).await.map_err(failed)?;

    let checked = match old {
        Some(old) => probe.find(old, Some(new)).await.and_then(|it| it.map(drop).ok_or(IS_REPLICA)),
        None => Ok(()),
    };
    probe.remove(new).await;
    checked
}

/// Returns the storage key of a test entry. It contains the random value, because several nodes
/// may test a shared storage at the same time.
fn key(value: &[u8]) -> String {
    format!("{PREFIX}{}", hex::encode(value))
}
