//! Tests with an etcd whose database has reached its quota.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use etcd_client::{AlarmAction, AlarmOptions, AlarmType, CompactionOptions, DeleteOptions};
use plugin_api::{ErrorKind, Storage, Version};
use tokio::task::JoinSet;

use crate::cluster::{Cluster, op};

/// Number of concurrent tasks that write until etcd is full.
const WRITERS: usize = 8;

/// Writes values until etcd is full. Checks that the results agree with the stored data.
async fn fill(storage: Arc<dyn Storage>, writer: usize) {
    for n in 0.. {
        let key = format!("fill/{writer}/{n}");
        let value = Bytes::from(format!("{n:0>60000}"));
        let result = storage.put(op(), &key, value.clone()).await;
        let stored = storage.get(op(), &key).await.unwrap();
        match result {
            Ok(version) => {
                let stored = stored.map(|entry| (entry.value == value, entry.version));
                assert_eq!(stored, Some((true, version)), "{key}");
            }
            Err(error) => {
                assert!(error.kind == ErrorKind::Full && !error.maybe_applied, "{error:?}");
                assert_eq!(stored, None, "a refused write of {key} is stored");
                return;
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_store_is_reported_and_still_read() {
    let cluster = Cluster::start(1, &["--quota-backend-bytes", "20000000"]).await;
    let opened = cluster.open().await;
    let (storage, lock) = (opened.storage.unwrap(), opened.ha_lock.unwrap());
    let ttl = Duration::from_secs(30);
    assert_eq!(lock.acquire(op(), "core/lock", "one", ttl).await.unwrap(), Some(ttl));
    storage.put(op(), "k", Bytes::from("v")).await.unwrap();
    storage.health(op()).await.unwrap();

    let mut writers = JoinSet::new();
    (0..WRITERS).for_each(|writer| _ = writers.spawn(fill(storage.clone(), writer)));
    writers.join_all().await;

    let error = storage.health(op()).await.unwrap_err();
    assert!(error.kind == ErrorKind::Full && error.message.contains("NOSPACE"), "{error:?}");
    assert_eq!(storage.get(op(), "k").await.unwrap().unwrap().value, "v");
    // The active node keeps its lock, and it can make space.
    assert_eq!(lock.renew(op(), "core/lock", "one", ttl).await.unwrap(), Some(ttl));
    assert_eq!(lock.renew(op(), "core/lock", "one", ttl * 2).await.unwrap(), Some(ttl));
    storage.delete(op(), "k").await.unwrap();
    lock.release(op(), "core/lock", "one").await.unwrap();

    let mut client = cluster.client(0).await;
    client.delete("/vault/fill/", Some(DeleteOptions::new().with_prefix())).await.unwrap();
    let revision = client.get("k", None).await.unwrap().header().unwrap().revision();
    let physical = CompactionOptions::new().with_physical();
    client.compact(revision, Some(physical)).await.unwrap();
    client.defragment().await.unwrap();
    let raised = client.alarm(AlarmAction::Get, AlarmType::Nospace, None).await.unwrap();
    for alarm in raised.alarms() {
        let mut options = AlarmOptions::new();
        options.with_member(alarm.member_id());
        client.alarm(AlarmAction::Deactivate, AlarmType::Nospace, Some(options)).await.unwrap();
    }
    assert_ne!(storage.put(op(), "k", Bytes::from("v")).await.unwrap(), Version::NONE);
    storage.health(op()).await.unwrap();
}
