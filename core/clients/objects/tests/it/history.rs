//! Tests that a bucket with versioning keeps few versions of the objects that a server rewrites all
//! the time, and all versions of other objects.

use std::sync::Arc;

use bytes::Bytes;
use plugin_api::{Check, Storage, Write};
use serde_json::json;
use testkit::{
    log,
    objects::{BUCKET, Cloud, Service},
    poll::until,
};
use tracing::level_filters::LevelFilter;

use crate::support::{op, open, open_with, provider, put, text, with};

/// Number of writes that start a cleanup.
const WRITES: usize = 16;
const LOCK: &str = "core/lock";
const WARNING: &str = "cannot delete old versions";

/// Writes the values 1 to `count` to a key.
async fn rewrite(storage: &dyn Storage, key: &str, count: usize) {
    for number in 1..=count {
        put(storage, key, &number.to_string()).await.unwrap();
    }
}

/// Opens the storage `s3` on the double of GCS.
async fn open_on_double(service: &Service) -> Arc<dyn Storage> {
    let endpoint = format!("http://{}", service.address());
    let settings =
        [("bucket", BUCKET), ("endpoint", &endpoint), ("access_key", "a"), ("secret_key", "s")];
    open_with(&provider(Cloud::S3, &[]), with([].into(), &settings)).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn only_old_versions_of_rewritten_objects_are_deleted() {
    let service = Service::start(Cloud::Gcs);
    let versions = json!([
        ["Version", "core.~/keyring", "keys", false],
        ["Version", "logical.~/secret", "secret", false],
        ["Version", "core.~/lock", "current", true],
        ["Version", "core.~/lock", "null", false],
        ["Version", "core.~/lock", "", false],
        ["Version", "core.~/lock", "old", false],
        ["Version", "core.~/lock-2", "other", false],
        ["DeleteMarker", "core.~/lock", "marker", false],
    ]);
    service.set_faults(&json!({"s3": {"etags": ["quoted"]}, "versions": versions}));

    let storage = open_on_double(&service).await;
    for key in ["core/keyring", "logical/secret", LOCK] {
        rewrite(&*storage, key, WRITES).await;
    }

    let deleted = ["deleted/core.~/lock/marker", "deleted/core.~/lock/old"];
    until("the cleanup ends", async || service.get("control", deleted[0]).is_some()).await;
    assert_eq!(service.names("control"), [deleted[0], deleted[1], "faults"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_continue_if_old_versions_may_not_be_deleted() {
    log::record(LevelFilter::WARN);
    let service = Service::start(Cloud::Gcs);
    service.set_faults(&json!({
        "s3": {"etags": ["quoted"]},
        "versions": [["Version", "core.~/lock", "old", false]],
        "refuse": {"method": "DELETE", "name": "core.~/lock", "status": 403, "code": "AccessDenied"},
    }));

    let storage = open_on_double(&service).await;
    rewrite(&*storage, LOCK, WRITES).await;
    until("the server warns", async || log::recorded().contains(WARNING)).await;

    rewrite(&*storage, LOCK, 2 * WRITES).await;
    storage.health(op()).await.unwrap();
}

/// Checks the cleanups on a real service, below a path that needs escapes in URLs and in XML.
async fn check_short_history(service: &Service) {
    let storage = open(Cloud::S3, service, &[("path", "a b&c+d"), ("lease_ttl", "3s")]).await;
    let storage = storage.unwrap();
    let count = |name: &str| service.count_versions(BUCKET, &format!("a b&c+d/{name}"));
    rewrite(&*storage, "logical/secret", WRITES).await;

    // The swaps of the lock continue during its cleanups.
    let mut check = Check::Absent(LOCK.to_owned());
    for number in 0..4 * WRITES {
        let write = Write::Put(LOCK.to_owned(), Bytes::from(number.to_string()));
        let versions = storage.apply(op(), &[check], &[write]).await.unwrap();
        check = Check::VersionIs(LOCK.to_owned(), versions[0]);
    }
    until("the lock has few versions", async || {
        put(&*storage, LOCK, "last").await.unwrap();
        count("core.~/lock") <= WRITES / 2
    })
    .await;
    assert_eq!(text(&*storage, LOCK).await.unwrap(), "last");

    let slot = "core/journal/stamp_7";
    for _ in 0..WRITES {
        put(&*storage, slot, "record").await.unwrap();
        storage.delete(op(), slot).await.unwrap();
    }
    until("the slot has few versions", async || count("core.~/journal.~/stamp_7") <= 2).await;
    assert_eq!(text(&*storage, slot).await, None);

    let mut most = 0;
    until("the lease loses versions", async || {
        let versions = count("!!owner");
        most = versions.max(most);
        versions < most
    })
    .await;

    storage.health(op()).await.unwrap();
    assert_eq!(count("logical.~/secret"), WRITES);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn minio_keeps_a_short_history() {
    check_short_history(&Service::minio()).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn object_lock_on_minio_only_causes_a_warning() {
    log::record(LevelFilter::WARN);
    let service = Service::minio();
    service.create_locked_bucket("locked");

    let storage = open(Cloud::S3, &service, &[("bucket", "locked")]).await.unwrap();
    rewrite(&*storage, LOCK, WRITES).await;
    until("the server warns", async || log::recorded().contains(WARNING)).await;

    put(&*storage, LOCK, "later").await.unwrap();
    assert_eq!(service.count_versions("locked", "core.~/lock"), WRITES + 1);
}
