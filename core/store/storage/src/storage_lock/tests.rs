//! Tests of the stored form of the lock. `tests/it/lock.rs` runs the conformance suite on it.

use std::{sync::Arc, time::Duration};

use plugin_api::{Op, Placement, Properties, Storage, key::LOCK_KEY};

use super::{UNKNOWN_TTL, lock_on, parse};
use crate::{Inmem, KeyScan};

const TTL: Duration = Duration::from_secs(10);

fn op() -> Op {
    Op::within(Duration::from_millis(300))
}

#[tokio::test]
async fn a_record_of_the_first_format_excludes_other_owners() {
    let storage: Arc<dyn Storage> = Arc::new(Inmem::new());
    let record = "10000 0123456789abcdef0123456789abcdef first owner";
    storage.put(op(), LOCK_KEY, record.into()).await.unwrap();

    let lock = lock_on(&storage, Properties::default()).unwrap();
    assert_eq!(lock.acquire(op(), LOCK_KEY, "second", TTL).await, Ok(None));
    assert_eq!(lock.renew(op(), LOCK_KEY, "first owner", TTL).await, Ok(Some(TTL)));

    lock.release(op(), LOCK_KEY, "first owner").await.unwrap();
    let stored = storage.get(op(), LOCK_KEY).await.unwrap().unwrap();
    assert_eq!(parse(&stored).owner, "");
    assert_eq!(lock.acquire(op(), LOCK_KEY, "second", TTL).await, Ok(Some(TTL)));
    assert_eq!(KeyScan::new(storage, 1).next().await, Ok(None), "the record is no data");
}

#[test]
fn a_damaged_record_is_held_until_it_expires() {
    let record = parse(&plugin_api::Entry::hashed("{".into()));
    assert_eq!((record.owner.is_empty(), record.ttl), (false, UNKNOWN_TTL));
}

#[tokio::test]
async fn the_test_of_a_lock_leaves_no_entry() {
    let storage: Arc<dyn Storage> = Arc::new(Inmem::new());
    let lock = lock_on(&storage, Properties::default()).unwrap();

    assert_eq!(lock.acquire(op(), "core/check-1", "owner", TTL).await, Ok(Some(TTL)));
    lock.release(op(), "core/check-1", "owner").await.unwrap();
    assert_eq!(storage.get(op(), "core/check-1").await, Ok(None));
}

#[test]
fn a_local_storage_gets_no_lock() {
    let storage: Arc<dyn Storage> = Arc::new(Inmem::new());
    assert!(lock_on(&storage, Properties::new(Placement::Local)).is_none());
}
