//! Tests of the entries that an unseal reads, on a storage where they change or are corrupt.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering::SeqCst},
};

use async_trait::async_trait;
use plugin_api::{
    Capabilities, Check, Entry, Error, ErrorKind, Op, Page, Result, Storage, Version, Write,
};
use seal::StoredKeys;
use testkit::flaky::{FlakyStorage, Kind};

use crate::{faults::start, kms::Kms, opened::configured, support::recovery};

/// A value that [`UnstableStorage`] reports as corrupt.
const CORRUPT: &str = "corrupt";

/// A test storage whose keyring changes after each of its first reads.
struct UnstableStorage {
    inner: Arc<FlakyStorage>,
    changes_left: AtomicUsize,
}

#[async_trait]
impl Storage for UnstableStorage {
    fn capabilities(&self) -> Capabilities {
        self.inner.capabilities()
    }

    async fn get(&self, op: Op, key: &str) -> Result<Option<Entry>> {
        let entry = self.inner.get(op, key).await?;
        if entry.as_ref().is_some_and(|entry| entry.value == CORRUPT) {
            return Err(Error::new(ErrorKind::Corrupt, "the checksum is wrong"));
        }

        if key == "core/keyring" && self.changes_left.load(SeqCst) > 0 {
            self.inner.set(key, self.changes_left.fetch_sub(1, SeqCst).to_string());
        }
        Ok(entry)
    }

    async fn list(&self, op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        self.inner.list(op, prefix, after, limit).await
    }

    async fn apply(&self, op: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        self.inner.apply(op, checks, writes).await
    }
}

async fn read_during_changes(inner: &Arc<FlakyStorage>, count: usize) -> seal::Result<StoredKeys> {
    StoredKeys::read(&UnstableStorage { inner: inner.clone(), changes_left: count.into() }).await
}

#[tokio::test]
async fn changing_entries_are_read_again_but_not_for_ever() {
    let storage = FlakyStorage::new(Kind::Checked);
    let keys = read_during_changes(&storage, 3).await.unwrap();
    assert!(keys == StoredKeys::read(storage.as_ref()).await.unwrap());

    let endless = read_during_changes(&storage, usize::MAX).await;
    assert_eq!(endless.err(), Some(barrier::Error::Conflict.into()));
}

#[tokio::test]
async fn a_repair_rewrites_corrupt_records_and_deletes_those_that_should_not_exist() {
    let (store, _) = start(vec![configured("a", &Kms::new())], &recovery(1, 1)).await;
    let before = store.storage.entries();
    assert!(!before.contains_key("core/seals"));
    store.storage.set("core/seals", CORRUPT);
    store.storage.set("core/seal-config", CORRUPT);

    let keys = read_during_changes(&store.storage, 0).await.unwrap();
    let transaction = store.barrier.begin();
    store.protection.repair_records(&keys, &transaction).unwrap();
    transaction.commit().await.unwrap();
    assert_eq!(store.storage.entries(), before);
}
