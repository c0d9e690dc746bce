//! Tests of the AWS KMS seal's errors, and of KMS keys that cannot be used.

use std::{
    net::TcpListener,
    sync::Arc,
    time::{Duration, Instant},
};

use plugin_api::{Blob, Error, ErrorKind, Op, Secret, Settings};
use seal_awskms::GrantedKmsKey;
use testkit::reverse_proxy::{ReverseProxy, replies};

use crate::{
    aws::{AWS, op, open},
    stub,
};

async fn wrap(op: Op, settings: &[(&str, &str)]) -> Error {
    let seal = open(settings).await.unwrap();
    seal.wrap(op, &Secret::new(vec![7; 32]), b"").await.unwrap_err()
}

#[tokio::test]
async fn a_wrong_name_or_region_is_reported() {
    let (url, key) = (AWS.url(), AWS.create_key().await);
    for (key, region) in [("alias/missing", "us-east-1"), (key.as_str(), "eu-west-1")] {
        let settings = [("endpoint", url.as_str()), ("kms_key_id", key), ("region", region)];
        let error = wrap(op(), &settings).await;
        assert_eq!((error.kind, error.retryable), (ErrorKind::PermissionDenied, false));
        assert!(error.message.contains(key) && error.message.contains("\"region\""), "{error}");
    }
}

#[tokio::test]
async fn the_status_tells_why_a_key_cannot_be_used() {
    let key = AWS.create_key().await;
    let seal = AWS.open(&key).await;
    let detail = async || {
        let status = seal.status(op()).await.unwrap();
        assert_eq!((status.healthy, &status.key_id), (status.detail.is_empty(), &key));
        status.detail
    };
    assert_eq!(detail().await, "");
    AWS.client().await.disable_key().key_id(&key).send().await.unwrap();
    assert!(detail().await.ends_with("is disabled; enable it"));
    AWS.client().await.schedule_key_deletion().key_id(&key).send().await.unwrap();
    assert!(detail().await.contains("will be deleted"));
}

#[tokio::test]
async fn a_service_without_response_is_reported_in_time() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let settings = [("endpoint", url.as_str()), ("kms_key_id", "k"), ("region", "us-east-1")];
    let start = Instant::now();
    let error = wrap(Op::within(Duration::from_millis(200)), &settings).await;
    assert_eq!((error.kind, error.retryable), (ErrorKind::Timeout, true));
    assert!(start.elapsed() < Duration::from_secs(5));
    drop(listener);
    let error = wrap(op(), &settings).await;
    assert_eq!((error.kind, error.retryable), (ErrorKind::Unavailable, true));
    assert!(error.message.contains("cannot connect to AWS KMS") && !error.maybe_applied, "{error}");
}

/// Checks the error kind for error codes from the API reference of AWS KMS.
#[tokio::test]
async fn refusals_have_a_kind() {
    for (status, code, kind, retryable) in [
        (400, "AccessDeniedException", ErrorKind::PermissionDenied, false),
        (400, "KMSInvalidStateException", ErrorKind::PermissionDenied, false),
        (400, "UnrecognizedClientException", ErrorKind::Unauthenticated, false),
        (400, "ExpiredTokenException", ErrorKind::Unauthenticated, false),
        (400, "ThrottlingException", ErrorKind::RateLimited, true),
        (400, "RequestThrottled", ErrorKind::RateLimited, true),
        (400, "RequestTimeoutException", ErrorKind::Unavailable, true),
        (500, "KeyUnavailableException", ErrorKind::Unavailable, true),
        (500, "KMSInternalException", ErrorKind::Unavailable, true),
        (400, "ValidationException", ErrorKind::InvalidArgument, false),
    ] {
        // After a wrong signature, the message of AWS contains the signed headers.
        let message = "a reason.\\n\\nx-amz-security-token:secret";
        let body = format!(r#"{{"__type":"{code}","message":"{message}"}}"#);
        let url = stub::serve(move |_| (status, body.clone())).await;
        let settings = [("endpoint", url.as_str()), ("kms_key_id", "k"), ("region", "us-east-1")];
        let error = wrap(op(), &settings).await;
        assert_eq!((error.kind, error.retryable), (kind, retryable), "{error}");
        assert!(error.maybe_applied, "{error}");
        let want = format!("AWS KMS failed to encrypt with the key \"k\": {code}: a reason");
        assert_eq!(error.message, want);
    }
}

#[tokio::test]
async fn each_reply_of_a_proxy_is_an_outage() {
    let proxy = ReverseProxy::without_service();
    let url = proxy.url();
    let settings = [("endpoint", url.as_str()), ("kms_key_id", "k"), ("region", "us-east-1")];
    let (seal, secret) = (open(&settings).await.unwrap(), Secret::new(vec![7]));
    let blob = Blob { ciphertext: vec![7], ..Blob::default() };

    for reply in replies() {
        proxy.answer(reply);
        for error in [
            seal.status(op()).await.err(),
            seal.wrap(op(), &secret, b"").await.err(),
            seal.unwrap(op(), &blob, b"").await.err(),
        ] {
            assert!(error.as_ref().is_some_and(|it| it.retryable), "{reply:?}: {error:?}");
        }
    }
}

/// A sealed server polls quickly after a retryable error without `maybe_applied`.
#[tokio::test]
async fn missing_credentials_of_a_grant_are_no_connection_failure() {
    let environment = |name: &str| match name {
        "AWS_EC2_METADATA_DISABLED" => Some("true".to_owned()),
        "AWS_CONFIG_FILE" | "AWS_SHARED_CREDENTIALS_FILE" => Some("/dev/null".to_owned()),
        _ => None,
    };
    let mut settings = Settings::default();
    settings.set("kms_key_id", "k");
    settings.set("region", "us-east-1");
    settings.set("endpoint", "http://127.0.0.1:1");

    let key = GrantedKmsKey::new(settings, Arc::new(environment)).unwrap();
    let error = key.send(op(), "DescribeKey", "{}".to_owned()).await.unwrap_err();

    assert!(error.message.contains("cannot get credentials"), "{error}");
    assert!(error.retryable && error.maybe_applied, "{error:?}");
}
