//! Tests of refusals by the service, and of wrong settings.

use std::time::{Duration, Instant};

use bytes::Bytes;
use plugin_api::{
    ErrorKind::{
        ConfigInvalid, PermissionDenied, RateLimited, Timeout, Unauthenticated, Unavailable,
    },
    Op,
};
use serde_json::json;
use testkit::objects::{BUCKET, Cloud, Service};

use crate::support::{Pairs, op, open, open_with, provider, put, refusal, text, with};

#[tokio::test(flavor = "multi_thread")]
async fn a_refusal_says_whether_the_write_may_have_happened() {
    let service = Service::start(Cloud::Gcs);
    let storage = open(Cloud::Gcs, &service, &[]).await.unwrap();
    for (status, code, kind, maybe_applied) in [
        (429, "SlowDown", RateLimited, false),
        (503, "SlowDown", RateLimited, false),
        (503, "ServerBusy", RateLimited, false),
        (400, "KMS.ThrottlingException", RateLimited, false),
        (503, "ServiceUnavailable", Unavailable, true),
        (500, "InternalError", Unavailable, true),
        (403, "AccessDenied", PermissionDenied, false),
        (400, "ExpiredToken", Unauthenticated, false),
        (409, "BlobImmutableDueToPolicy", PermissionDenied, false),
        (301, "PermanentRedirect", ConfigInvalid, false),
    ] {
        let refuse = json!({"method": "PUT", "name": "k", "status": status, "code": code});
        service.set_faults(&json!({"refuse": refuse}));
        let expected =
            format!("cannot write \"k\" in gs://{BUCKET}: the service answered {status}");
        let error = refusal(put(&*storage, "k", "v").await, kind, &expected);
        assert_eq!(error.maybe_applied, maybe_applied, "{error}");
    }
    // A missing bucket must not look like a missing entry.
    for (status, code, kind) in [(404, "NoSuchBucket", ConfigInvalid), (500, "X", Unavailable)] {
        service.set_faults(&json!({"refuse": {"method": "GET", "status": status, "code": code}}));
        assert!(!refusal(storage.get(op(), "k").await, kind, code).maybe_applied);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_is_repeated_after_an_internal_error() {
    let service = Service::start(Cloud::Gcs);
    let storage = open(Cloud::Gcs, &service, &[("lease_ttl", "60s")]).await.unwrap();
    for fail in [json!([[500, false]]), json!([[503, true]]), json!([[500, true], [429, false]])] {
        service.set_faults(&json!({"fail": fail}));
        put(&*storage, "k", &fail.to_string()).await.unwrap();
        assert_eq!(text(&*storage, "k").await, Some(fail.to_string()));
    }
    // A failed attempt may still arrive, and would undo a deletion.
    let deleted = storage.delete(Op::within(Duration::from_millis(100)), "k").await;
    refusal(deleted, Timeout, "may still arrive");
    // The refusal of a later attempt says nothing about the first.
    service.set_faults(&json!({"fail": [[500, true], [403, false]]}));
    assert!(refusal(put(&*storage, "k", "v").await, PermissionDenied, "403").maybe_applied);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deletion_is_repeated_after_an_internal_error() {
    let service = Service::start(Cloud::Gcs);
    let storage = open(Cloud::Gcs, &service, &[]).await.unwrap();
    put(&*storage, "k", "v").await.unwrap();
    service.set_faults(&json!({"fail": [[500, false], [502, true]]}));
    storage.delete(op(), "k").await.unwrap();
    assert_eq!(text(&*storage, "k").await, None);
}

#[tokio::test(flavor = "multi_thread")]
async fn retry_after_pauses_all_requests_for_at_most_two_seconds() {
    let service = Service::start(Cloud::Gcs);
    let storage = open(Cloud::Gcs, &service, &[]).await.unwrap();
    let refuse = |seconds: u32| {
        let headers = json!({"Retry-After": seconds});
        json!({"refuse": {"method": "GET", "status": 429, "code": "SlowDown", "headers": headers}})
    };
    service.set_faults(&refuse(1));
    let start = Instant::now();
    refusal(storage.get(op(), "k").await, RateLimited, "429");
    put(&*storage, "k", "v").await.unwrap();
    assert!(start.elapsed() >= Duration::from_secs(1));

    service.set_faults(&refuse(200));
    let start = Instant::now();
    refusal(storage.get(op(), "k").await, RateLimited, "429");
    let written = storage.put(Op::within(Duration::from_millis(10)), "k", Bytes::new()).await;
    assert!(!refusal(written, RateLimited, "Retry-After").maybe_applied);

    // A pause that ends after this deadline would fail the call at once.
    storage.put(Op::within(Duration::from_secs(3)), "k", Bytes::new()).await.unwrap();
    assert!(start.elapsed() >= Duration::from_secs(1));
}

#[tokio::test(flavor = "multi_thread")]
async fn credentials_without_write_access_read_existing_data() {
    let service = Service::start(Cloud::Gcs);
    let storage = open(Cloud::Gcs, &service, &[]).await.unwrap();
    put(&*storage, "k", "v").await.unwrap();
    storage.close().await.unwrap();
    service
        .set_faults(&json!({"refuse": {"method": "PUT", "status": 403, "code": "AccessDenied"}}));
    let reader = open(Cloud::Gcs, &service, &[]).await.unwrap();
    assert_eq!(text(&*reader, "k").await.unwrap(), "v");
    refusal(open(Cloud::Gcs, &service, &[("path", "new")]).await, PermissionDenied, "allow");
    refusal(open(Cloud::Gcs, &service, &[("bucket", "none")]).await, ConfigInvalid, "create the");
}

#[tokio::test(flavor = "multi_thread")]
async fn wrong_settings_are_refused() {
    let service = Service::start(Cloud::Gcs);
    let endpoint = format!("http://{}", service.address());
    let check = async |cloud, valid: Pairs<'_>, wrong: &[(&str, &str, &str)]| {
        for &(name, value, expected) in wrong {
            let valid = with([("endpoint".to_owned(), endpoint.clone())].into(), valid);
            let opened = open_with(&provider(cloud, &[]), with(valid, &[(name, value)])).await;
            let error = refusal(opened, ConfigInvalid, expected);
            assert!(!error.message.contains("s3cret"), "{error}");
        }
    };
    let s3 = [
        ("bucket", "", "\"bucket\" is missing"),
        ("bucket", "s3://b", "not a URL"),
        ("region", "a/b", "\"region\" must be"),
        ("endpoint", &format!("http://u:s3cret@{}", service.address()), "without a user"),
        ("secret_key", "", "set both access_key and secret_key"),
        ("session_token", "s3cret\nx", "session token"),
        ("server_side_encryption", "none", "AES256"),
        ("path", "a/../b", "\"path\" must be"),
        ("lease_ttl", "1s", "from \"3s\""),
        ("ha_enabled", "perhaps", "\"ha_enabled\" must be"),
        ("tls_ca_file", "/nonexistent", "\"tls_ca_file\" names"),
    ];
    check(Cloud::S3, &[("bucket", "b"), ("access_key", "a"), ("secret_key", "s")], &s3).await;
    let azure = [
        ("accountKey", "s3cret!", "base64"),
        ("environment", "Moon", "AzureChinaCloud"),
        ("arm_endpoint", &endpoint, "set endpoint"),
    ];
    let valid = [("container", "c"), ("accountName", "a"), ("accountKey", "YQ==")];
    check(Cloud::Azure, &valid, &azure).await;
    let gcs = [
        ("credentials", "s3cret", "is not valid JSON"),
        (
            "credentials",
            r#"{"type": "service_account", "disable_oauth": "s3cret"}"#,
            "missing field",
        ),
        ("credentials", r#"{"type": "external_account"}"#, "a key outside a file does not permit"),
        ("credentials_file", "/nonexistent", "remove one"),
    ];
    check(Cloud::Gcs, &[("bucket", "b"), ("credentials", "{}")], &gcs).await;
}
