//! Tests of how the etcd storage reports changed keys.

use std::time::Duration;

use bytes::Bytes;
use plugin_api::{Changes, Storage};

use crate::cluster::{Cluster, op};

const WAIT: Duration = Duration::from_secs(5);

async fn changes(storage: &dyn Storage, cursor: &str) -> Changes {
    storage.changes(op(), Some(cursor), WAIT).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_compaction_is_an_overflow() {
    let cluster = Cluster::start(1, &[]).await;
    let storage = cluster.open().await.storage.unwrap();
    let first = storage.changes(op(), None, WAIT).await.unwrap().cursor;
    storage.put(op(), "a", Bytes::from("1")).await.unwrap();
    let seen = changes(&*storage, &first).await;
    assert!(seen.keys == ["a"] && !seen.overflow, "{seen:?}");

    // A running watch is not affected.
    storage.put(op(), "b", Bytes::from("1")).await.unwrap();
    let mut client = cluster.client(0).await;
    let revision = client.get("k", None).await.unwrap().header().unwrap().revision();
    client.compact(revision, None).await.unwrap();
    let seen = changes(&*storage, &seen.cursor).await;
    assert!(seen.keys == ["b"] && !seen.overflow, "{seen:?}");

    // An old cursor is too old now. Later changes are reported again.
    let other = cluster.open().await.storage.unwrap();
    for cursor in [first.as_str(), "not a revision"] {
        let seen = changes(&*other, cursor).await;
        assert!(seen.keys.is_empty() && seen.overflow, "{seen:?}");
        storage.delete(op(), "a").await.unwrap();
        storage.put(op(), "a", Bytes::from("2")).await.unwrap();
        let seen = changes(&*other, &seen.cursor).await;
        assert!(seen.keys == ["a"] && !seen.overflow, "{seen:?}");
    }
}

/// Checks that an HA lock appears neither in listings nor among changed keys. It is an etcd key,
/// but not a storage entry.
#[tokio::test]
async fn locks_are_neither_listed_nor_reported() {
    let cluster = Cluster::start(1, &[]).await;
    let opened = cluster.open().await;
    let (storage, lock) = (opened.storage.unwrap(), opened.ha_lock.unwrap());
    let cursor = storage.changes(op(), None, WAIT).await.unwrap().cursor;
    lock.acquire(op(), "core/lock", "one", WAIT).await.unwrap().unwrap();
    storage.put(op(), "core/lock", Bytes::from("entry")).await.unwrap();
    assert_eq!(changes(&*storage, &cursor).await.keys, ["core/lock"]);
    assert_eq!(storage.list(op(), "", "", 0).await.unwrap().keys, ["core/"]);
    storage.delete(op(), "core/lock").await.unwrap();
    assert!(lock.renew(op(), "core/lock", "one", WAIT).await.unwrap().is_some());
}
