//! Tests of two servers on one bucket, and of writes that arrive late.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use conformance::Proxy;
use plugin_api::{ErrorKind, Op, Provider, Settings, Storage, key::WRITER_KEY};
use serde_json::json;
use testkit::objects::{BUCKET, Cloud, Service};
use testkit::poll::until;

use crate::support::{bucket, op, open, open_with, provider, put, refusal, text, with};

const SHORT: (&str, &str) = ("lease_ttl", "3s");
const CLUSTER: (&str, &str) = ("ha_enabled", "true");
const TAKEN: &str = "another server has taken over";

/// Repeats a write, because a busy machine can let a short lease run out.
async fn put_patiently(storage: &dyn Storage, key: &str, value: &str) {
    until("the write succeeds", async || put(storage, key, value).await.is_ok()).await;
}

/// Checks that only one server writes. The bucket must be empty.
pub(crate) async fn check_exclusion(cloud: Cloud, service: &Service) {
    let first = open(cloud, service, &[]).await.unwrap();
    let early = open(cloud, service, &[]).await.unwrap();
    first.health(op()).await.unwrap();
    assert_eq!(service.names(BUCKET), [""; 0]);
    put(&*first, "k", "first").await.unwrap();
    refusal(open(cloud, service, &[]).await, ErrorKind::Conflict, "in use by another server");
    first.close().await.unwrap();

    // This server has opened the storage before the write, so its cache may be outdated.
    let error = refusal(put(&*early, "k", "early").await, ErrorKind::Unavailable, TAKEN);
    assert!(!error.retryable && !error.maybe_applied);
    refusal(early.health(op()).await, ErrorKind::Conflict, TAKEN);
    refusal(early.get(op(), "k").await, ErrorKind::Unavailable, TAKEN);

    let owner = service.get(BUCKET, "!!owner").unwrap();
    assert!(String::from_utf8_lossy(&owner).contains("\"released\":true"));
    let (next, reader) = (open(cloud, service, &[]).await, open(cloud, service, &[]).await);
    let (next, reader) = (next.unwrap(), reader.unwrap());
    assert_eq!(text(&*next, "k").await.unwrap(), "first");
    assert_eq!(service.get(BUCKET, "!!owner").unwrap(), owner);
    put(&*next, "k", "next").await.unwrap();
    refusal(reader.health(op()).await, ErrorKind::Conflict, TAKEN);
    next.close().await.unwrap();
}

/// Opens a storage with a short lease behind a proxy, and writes `old` to the key `k`.
async fn proxied(service: &Service) -> (Proxy, Arc<dyn Storage>) {
    let proxy = Proxy::start(&service.address()).await.unwrap();
    let settings = with(service.settings_at(&proxy.address(), BUCKET), &[SHORT]);
    let storage = open_with(&provider(Cloud::Gcs, &[]), settings).await.unwrap();
    put_patiently(&*storage, "k", "old").await;
    (proxy, storage)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_late_write_of_a_replaced_server_changes_nothing_and_is_reported() {
    let service = Service::start(Cloud::Gcs);
    let (proxy, old) = proxied(&service).await;
    service.set_faults(&json!({"hold": "k", "content": "late"}));
    let writer = old.clone();
    let late = tokio::spawn(async move { put(&*writer, "k", "late").await });
    until("the write arrives", async || service.get("control", "held").is_some()).await;
    proxy.black_hole();
    refusal(put(&*old, "other", "lost").await, ErrorKind::Timeout, "ran out");
    assert!(refusal(late.await.unwrap(), ErrorKind::Timeout, "ran out").maybe_applied);

    let new = open(Cloud::Gcs, &service, &[]).await.unwrap();
    put(&*new, "k", "new").await.unwrap();
    service.set_faults(&json!({}));
    until("the write ends", async || service.get("control", "held").is_none()).await;
    proxy.reset();
    let is_lost = async || old.health(op()).await.is_err_and(|it| it.kind == ErrorKind::Conflict);
    until("the old server notices the new one", is_lost).await;
    for key in ["k", "other"] {
        let text = format!("A write of {key:?} had no answer");
        refusal(old.delete(op(), "k").await, ErrorKind::Unavailable, &text);
    }
    old.close().await.unwrap();
    assert_eq!(text(&*new, "k").await.unwrap(), "new");
    new.health(op()).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_next_server_waits_for_the_lease_of_a_crashed_one() {
    let service = Service::start(Cloud::Gcs);
    let start = Instant::now();
    drop(proxied(&service).await);
    let next = open(Cloud::Gcs, &service, &[]).await.unwrap();
    assert!(start.elapsed() >= Duration::from_secs(3));
    put(&*next, "k", "next").await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_continues_after_a_renewal_without_an_answer() {
    let service = Service::start(Cloud::Gcs);
    let (_proxy, storage) = proxied(&service).await;
    service.set_faults(&json!({"hold": "!!owner"}));
    let is_failing = async || storage.health(op()).await.is_err();
    until("the renewal times out", is_failing).await;
    service.set_faults(&json!({}));
    put_patiently(&*storage, "k", "later").await;
    until("the health is good", async || storage.health(op()).await.is_ok()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_without_an_answer_delays_the_deletion_and_the_next_server() {
    let service = Service::start(Cloud::Gcs);
    let storage = open(Cloud::Gcs, &service, &[("lease_ttl", "60s")]).await.unwrap();
    put(&*storage, "other", "v").await.unwrap();
    service.set_faults(&json!({"hold": "k"}));
    let short = || Op::within(Duration::from_millis(500));
    assert!(storage.put(short(), "k", Bytes::new()).await.unwrap_err().maybe_applied);
    refusal(storage.delete(short(), "k").await, ErrorKind::Timeout, "may still arrive");
    storage.close().await.unwrap();
    let owner = service.get(BUCKET, "!!owner").unwrap();
    assert!(String::from_utf8_lossy(&owner).contains("\"released\":false"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_service_that_ignores_a_condition_is_refused() {
    const REFUSAL: &str = "has no conditional writes";
    let service = Service::start(Cloud::Gcs);
    let used = open(Cloud::Gcs, &service, &[("path", "used")]).await.unwrap();
    put(&*used, "k", "v").await.unwrap();
    used.close().await.unwrap();
    service.put(BUCKET, "copied/core/keyring", b"v");
    let before = service.names(BUCKET);
    let missing = json!({"method": "PUT", "status": 501, "code": "NotImplemented"});
    for faults in [
        json!({"ignore": ["absent"]}),
        json!({"ignore": ["generation"]}),
        json!({"refuse": missing}),
    ] {
        service.set_faults(&faults);
        for path in ["empty", "used"] {
            let opened = open(Cloud::Gcs, &service, &[("path", path)]).await;
            refusal(opened, ErrorKind::ConfigInvalid, REFUSAL);
        }
        // This data may be Vault's, so nothing is written before the server has looked at it.
        let copied = open(Cloud::Gcs, &service, &[("path", "copied")]).await.unwrap();
        refusal(put(&*copied, "k", "v").await, ErrorKind::ConfigInvalid, REFUSAL);
        assert_eq!(service.names(BUCKET), before);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_lease_has_a_remedy() {
    let service = Service::start(Cloud::Gcs);
    service.put(BUCKET, "!!owner", b"{");
    refusal(open(Cloud::Gcs, &service, &[]).await, ErrorKind::Corrupt, "delete this object");
}

async fn delete_object(service: &Service, name: &str) {
    bucket(Cloud::Gcs, service.settings(BUCKET)).await.delete(&name.into()).await.unwrap();
}

/// Waits until the health check reports an outage with this text, which does not stop a server.
async fn until_unavailable(storage: &dyn Storage, text: &str) {
    until(text, async || {
        let Err(error) = storage.health(op()).await else { return false };
        assert!(!matches!(error.kind, ErrorKind::Conflict | ErrorKind::Corrupt), "{error}");
        error.kind == ErrorKind::Unavailable && error.message.contains(text)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_waits_while_its_lease_is_damaged_and_stores_a_missing_one_again() {
    let service = Service::start(Cloud::Gcs);
    let (_proxy, storage) = proxied(&service).await;

    service.put(BUCKET, "!!owner", b"<html>");
    until_unavailable(&*storage, "is damaged").await;
    until("the writes stop", async || put(&*storage, "k", "old").await.is_err()).await;

    delete_object(&service, "!!owner").await;
    put_patiently(&*storage, "k", "new").await;
    until("the health is good", async || storage.health(op()).await.is_ok()).await;
    refusal(open(Cloud::Gcs, &service, &[]).await, ErrorKind::Conflict, "in use by another server");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replaced_server_does_not_take_a_deleted_lease_from_its_successor() {
    let service = Service::start(Cloud::Gcs);
    let (proxy, old) = proxied(&service).await;
    proxy.black_hole();
    let new = open(Cloud::Gcs, &service, &[SHORT]).await.unwrap();
    put_patiently(&*new, "k", "new").await;

    delete_object(&service, "!!owner").await;
    proxy.reset();
    until("the old server notices the new one", async || {
        put(&*old, "k", "late").await.unwrap_err().message.contains(TAKEN)
    })
    .await;
    assert_eq!(text(&*new, "k").await.unwrap(), "new");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_waits_while_its_bucket_is_empty() {
    let service = Service::start(Cloud::Gcs);
    let active = open(Cloud::Gcs, &service, &[CLUSTER]).await.unwrap();
    put(&*active, "k", "v").await.unwrap();
    active.close().await.unwrap();
    let standby = open(Cloud::Gcs, &service, &[CLUSTER]).await.unwrap();

    delete_object(&service, "!!owner").await;
    delete_object(&service, "k").await;
    until_unavailable(&*standby, "so is all data").await;
    refusal(put(&*standby, "other", "v").await, ErrorKind::Unavailable, "so is all data");

    service.put(BUCKET, "k", b"v");
    until("the node recovers", async || standby.health(op()).await.is_ok()).await;
    put(&*standby, "other", "v").await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_check_beside_a_running_storage_only_reads() {
    let service = Service::start(Cloud::Gcs);
    let server = provider(Cloud::Gcs, &[]);
    let settings = |path| Settings::new(with(service.settings(BUCKET), &[("path", path)]));
    let running = server.open(settings("used")).await.unwrap().storage.unwrap();
    put(&*running, "k", "v").await.unwrap();

    let missing = json!({"method": "PUT", "status": 501, "code": "NotImplemented"});
    service.set_faults(&json!({"refuse": missing}));
    for path in ["used", "empty"] {
        server.open_existing(settings(path)).await.unwrap();
    }

    // A reload and an offline command still test the service.
    assert!(server.open(settings("used")).await.is_err());
    assert!(provider(Cloud::Gcs, &[]).open_existing(settings("empty")).await.is_err());
}

#[tokio::test(flavor = "multi_thread")]
async fn the_nodes_of_a_cluster_share_the_lease_and_exclude_a_single_server() {
    let service = Service::start(Cloud::Gcs);
    let early = open(Cloud::Gcs, &service, &[]).await.unwrap();
    let fixture: serde_json::Value = serde_json::from_str(crate::layout::FIXTURE).unwrap();
    service.put(BUCKET, "!!owner", fixture["cluster_owner"].as_str().unwrap().as_bytes());

    let first = open(Cloud::Gcs, &service, &[CLUSTER]).await.unwrap();
    let second = open(Cloud::Gcs, &service, &[CLUSTER]).await.unwrap();
    let single = open(Cloud::Gcs, &service, &[]);
    let nodes = async {
        put(&*first, "k", "first").await.unwrap();
        put(&*second, "k", "second").await.unwrap();
    };
    refusal(tokio::join!(single, nodes).0, ErrorKind::Conflict, "in use by a cluster");
    refusal(put(&*early, "k", "early").await, ErrorKind::Unavailable, TAKEN);

    second.close().await.unwrap();
    first.health(op()).await.unwrap();
    let owner = service.get(BUCKET, "!!owner").unwrap();
    assert!(owner.starts_with(b"{\"cluster_nonce\":"), "a node has released the lease");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_without_an_answer_delays_the_handover_to_another_node() {
    let service = Service::start(Cloud::Gcs);
    let storage = open(Cloud::Gcs, &service, &[CLUSTER]).await.unwrap();

    // A step-down may cancel a heartbeat, which must not delay the next node.
    service.set_faults(&json!({"fail": [[500, false]]}));
    put(&*storage, "core/in-use", "repeated").await.unwrap();
    storage.put(Op::within(Duration::from_secs(2)), WRITER_KEY, Bytes::new()).await.unwrap();

    service.set_faults(&json!({"fail": [[500, false]]}));
    put(&*storage, "k", "repeated").await.unwrap();

    let handover = storage.put(Op::within(Duration::from_millis(200)), WRITER_KEY, Bytes::new());
    refusal(handover.await, ErrorKind::Timeout, "may still arrive");
}
