//! Tests of the responses that a proxy sends in place of the service.

use std::fmt::Debug;

use bytes::Bytes;
use objects::object_store::{self, ObjectStoreExt, path::Path};
use plugin_api::{Check, ErrorKind, Result, Write, key::LOCK_KEY};
use serde_json::json;
use testkit::{
    objects::{BUCKET, Cloud, Service},
    reverse_proxy::{Reply, ReverseProxy, replies},
};

use crate::support::{bucket, op, open, open_with, provider, put, refusal, text, with};

const FOREIGN: &str = "is not from an object storage";
/// A lease that is not renewed during a test.
const LONG: (&str, &str) = ("lease_ttl", "60s");

#[track_caller]
fn check_outage<T: Debug>(reply: Reply, result: Result<T>, is_write: bool) {
    let is_outage = result.as_ref().is_err_and(|error| {
        error.kind == ErrorKind::Unavailable && error.retryable && error.maybe_applied == is_write
    });
    assert!(is_outage, "{reply:?}: {result:?}");
}

/// Checks that each call fails during each reply of a proxy, and that nothing of it remains.
pub(crate) async fn check_replies(cloud: Cloud, service: &Service) {
    service.create_bucket("proxied");
    let proxy = ReverseProxy::start(&service.address());
    let settings = service.settings_at(&proxy.address(), "proxied");
    let storage = open_with(&provider(cloud, &[]), with(settings.clone(), &[LONG])).await.unwrap();
    put(&*storage, "k", "v").await.unwrap();

    // The storage repeats other writes for over a second, so the loop uses the client below it.
    let (client, path) = (bucket(cloud, settings.clone()).await, Path::from("k"));
    let convert = |error: object_store::Error| client.error("call", error);
    let absent = [Check::Absent(LOCK_KEY.to_owned())];
    let create = [Write::Put(LOCK_KEY.to_owned(), "owner".into())];

    for reply in replies() {
        proxy.answer(reply);
        check_outage(reply, storage.get(op(), "k").await, false);
        check_outage(reply, storage.list(op(), "", "", 0).await, false);
        check_outage(reply, storage.apply(op(), &absent, &create).await, true);
        check_outage(reply, client.delete(&path).await.map_err(convert), false);
        check_outage(reply, client.store().head(&path).await.map_err(convert), false);
        check_outage(reply, client.store().put(&path, "x".into()).await.map_err(convert), false);

        let opened = open_with(&provider(cloud, &[]), settings.clone()).await;
        check_outage(reply, opened.map(drop), false);
    }

    let reply = Reply { status: 204, content_type: "text/plain", body: "" };
    proxy.answer(reply);
    let (written, deleted) = tokio::join!(put(&*storage, "new", "v"), storage.delete(op(), "k"));
    check_outage(reply, written, true);
    check_outage(reply, deleted, true);

    proxy.forward();
    storage.health(op()).await.unwrap();
    assert_eq!(text(&*storage, "k").await.unwrap(), "v");
    assert_eq!(storage.list(op(), "", "", 0).await.unwrap().keys, ["k"]);
    storage.apply(op(), &absent, &create).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_static_page_with_an_etag_is_no_object() {
    let service = Service::start(Cloud::Gcs);
    let storage = open(Cloud::Gcs, &service, &[LONG]).await.unwrap();
    let headers = json!({
        "Content-Type": "text/html",
        "ETag": "\"5f3c1a2b-264\"",
        "Last-Modified": "Sun, 10 Jan 2027 00:00:00 GMT",
    });
    let answer = |method| {
        let page =
            json!({"method": method, "name": "k", "status": 200, "code": "", "headers": headers});
        service.set_faults(&json!({"refuse": page}));
    };

    answer("GET");
    refusal(storage.get(op(), "k").await, ErrorKind::Unavailable, FOREIGN);
    answer("PUT");
    refusal(put(&*storage, "k", "v").await, ErrorKind::Unavailable, FOREIGN);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deletion_without_a_request_id_counts_only_if_the_object_is_gone() {
    let service = Service::start(Cloud::Gcs);
    let storage = open(Cloud::Gcs, &service, &[LONG]).await.unwrap();
    put(&*storage, "k", "v").await.unwrap();

    service.set_faults(&json!({"refuse": {"method": "DELETE", "status": 200, "code": ""}}));
    let error = refusal(storage.delete(op(), "k").await, ErrorKind::Unavailable, "still exists");
    assert!(error.maybe_applied);

    service.set_faults(&json!({}));
    storage.delete(op(), "k").await.unwrap();
    assert_eq!(service.get(BUCKET, "k"), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_missing_bucket_is_no_missing_object_in_a_response_without_a_code() {
    let service = Service::start(Cloud::Gcs);
    let storage = open(Cloud::Gcs, &service, &[LONG]).await.unwrap();

    let headers = json!({"X-GUploader-UploadID": "1"});
    let refuse = json!({"method": "GET", "status": 404, "code": "", "headers": headers});
    service.set_faults(&json!({"refuse": refuse}));
    refusal(storage.get(op(), "k").await, ErrorKind::Unavailable, "404");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_size_limit_of_a_proxy_is_no_outage() {
    let service = Service::start(Cloud::Gcs);
    let proxy = ReverseProxy::start(&service.address());
    let settings = with(service.settings_at(&proxy.address(), BUCKET), &[LONG]);
    let storage = open_with(&provider(Cloud::Gcs, &[]), settings).await.unwrap();
    put(&*storage, "k", "v").await.unwrap();

    proxy.answer(Reply { status: 413, content_type: "text/html", body: "<html>Too large</html>" });
    let written = storage.put(op(), "k", Bytes::from(vec![0; 100 << 10])).await;
    assert!(!refusal(written, ErrorKind::TooLarge, "413").maybe_applied);
}
