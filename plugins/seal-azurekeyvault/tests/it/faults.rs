//! Tests of the Azure seal with unusable keys, refused requests and a slow Key Vault.

use std::time::{Duration, Instant};

use plugin_api::{Blob, ErrorKind, Op, Secret};
use reqwest::Method;
use serde_json::json;
use testkit::reverse_proxy::{Reply, replies};

use crate::double::{APPLICATION, Azure, KEY, op, round_trip};

#[tokio::test]
async fn the_status_explains_an_unusable_key() {
    let azure = Azure::start().await;
    let seal = azure.open().await;
    let healthy = seal.status(op()).await.unwrap();
    assert!(healthy.healthy && healthy.detail.is_empty());
    let blob = seal.wrap(op(), &Secret::new(vec![7; 32]), b"").await.unwrap();
    for (attributes, text) in [
        (json!({ "enabled": false }), "disabled"),
        (json!({ "enabled": true, "exp": 1 }), "expired"),
        (json!({ "exp": 9_999_999_999_u64, "nbf": 9_999_999_998_u64 }), "not active"),
    ] {
        azure.update_key(attributes).await;
        let status = seal.status(op()).await.unwrap();
        assert!(!status.healthy && status.detail.contains(text), "{status:?}");
        assert_eq!(status.key_id, healthy.key_id);
        let error = seal.wrap(op(), &Secret::new(vec![7; 32]), b"").await.unwrap_err();
        assert_eq!(error.kind, ErrorKind::PermissionDenied, "{error}");
    }
    azure.send(Method::DELETE, &format!("keys/{KEY}"), json!({})).await;
    let status = seal.status(op()).await.unwrap();
    assert!(!status.healthy && status.detail.contains("does not exist"), "{status:?}");
    let error = seal.unwrap(op(), &blob, b"").await.unwrap_err();
    assert_eq!(error.kind, ErrorKind::PermissionDenied, "{error}");
}

#[tokio::test]
async fn the_download_of_a_certificate_is_repeated_after_throttling() {
    let azure = Azure::start().await;
    azure
        .control(json!({"secrets": {"tls": [{"value": include_str!("client/client.pem")}]}}))
        .await;
    let (proxy, ca_file) = (format!("http://{}", azure.address()), azure.ca_file());
    let download = async || {
        let source = [
            ("certificate_id", "https://strongroom.vault.azure.net/secrets/tls"),
            ("tls_ca_file", ca_file.to_str().unwrap()),
        ];
        let settings = APPLICATION.into_iter().chain(source).map(|(a, b)| (a.into(), b.into()));
        let environment = |name: &str| (name == "HTTPS_PROXY").then(|| proxy.clone());
        seal_azurekeyvault::download_certificate(op(), settings.collect(), &environment).await
    };
    azure.fault("secret", json!({"status": 429, "times": 1})).await;
    assert!(download().await.unwrap().expose().contains("PRIVATE KEY"));
    // This pause ends after the deadline.
    azure.fault("secret", json!({"status": 429, "times": 1, "retry_after": 200})).await;
    assert!(download().await.unwrap_err().message.contains("status 429"));

    let proxy_reply = json!({"status": 404, "content_type": "text/plain", "body": "", "times": 1});
    azure.fault("secret", proxy_reply).await;
    download().await.unwrap();
}

#[tokio::test]
async fn refused_requests() {
    let azure = Azure::start().await;
    for (status, kind, retryable) in [
        (403, ErrorKind::PermissionDenied, false),
        (409, ErrorKind::Unavailable, true),
        (429, ErrorKind::RateLimited, true),
        (500, ErrorKind::Unavailable, true),
        (503, ErrorKind::Unavailable, true),
    ] {
        let fault = json!({ "status": status, "message": "A reason.", "retry_after": 7 });
        azure.fault("wrapkey", fault).await;
        let seal = azure.open().await;
        let error = seal.wrap(op(), &Secret::new(vec![7; 32]), b"").await.unwrap_err();
        assert_eq!((error.kind, error.retryable, error.maybe_applied), (kind, retryable, true));
        assert_eq!(
            error.message,
            format!(
                "key \"autounseal\" in https://strongroom.vault.azure.net: A reason \
                 (status {status}); Retry-After: 7"
            )
        );
    }
    azure.fault("token", json!({ "status": 429 })).await;
    let error = azure.open().await.status(op()).await.unwrap_err();
    assert_eq!(error.kind, ErrorKind::RateLimited, "{error}");
}

#[tokio::test]
async fn calls_end_at_their_deadline() {
    let azure = Azure::start().await;
    let seal = azure.open().await;
    azure.fault("get", json!({ "delay": 5 })).await;
    let error = seal.status(Op::within(Duration::from_millis(300))).await.unwrap_err();
    assert!(error.kind == ErrorKind::Timeout && error.retryable, "{error:?}");
    azure.fault("get", json!({})).await;
    round_trip(&seal).await.unwrap();
}

#[tokio::test]
async fn no_request_is_sent_before_the_time_in_retry_after() {
    let azure = Azure::start().await;
    for operation in ["get", "token", "identity"] {
        let open = async || match operation {
            "identity" => azure.open_as(&[], &[]).await.unwrap(),
            _ => azure.open().await,
        };
        azure.fault(operation, json!({ "status": 429, "retry_after": 200, "times": 1 })).await;
        let seal = open().await;
        seal.status(op()).await.unwrap_err();
        let error = seal.status(op()).await.unwrap_err();
        assert_eq!(error.kind, ErrorKind::RateLimited, "{operation}");
        assert!(error.message.contains("status 429 and Retry-After"), "{error}");
        // The vault would have answered.
        open().await.status(op()).await.unwrap();
    }
    azure.fault("get", json!({ "status": 503, "retry_after": 1, "times": 1 })).await;
    let (seal, start) = (azure.open().await, Instant::now());
    seal.status(op()).await.unwrap_err();
    seal.status(op()).await.unwrap();
    assert!(start.elapsed() >= Duration::from_secs(1));
}

#[tokio::test]
async fn each_reply_of_a_proxy_is_an_outage() {
    let azure = Azure::start().await;
    let (application, machine) = (azure.open().await, azure.open_as(&[], &[]).await.unwrap());
    let secret = Secret::new(vec![7; 32]);
    let blob = Blob { ciphertext: vec![255], key_id: "1".to_owned(), ..Blob::default() };

    // A seal keeps its access token, so the faults of the logins come first.
    for (seal, operations) in [
        (&machine, &["identity"][..]),
        (&application, &["token"]),
        (&application, &["get", "wrapkey", "unwrapkey"]),
    ] {
        for reply @ Reply { status, content_type, body } in replies() {
            let fault = json!({ "status": status, "content_type": content_type, "body": body });
            let faults = operations.iter().map(|name| ((*name).to_owned(), fault.clone()));
            azure.control(json!({ "faults": faults.collect::<serde_json::Map<_, _>>() })).await;

            for error in [
                seal.status(op()).await.err(),
                seal.wrap(op(), &secret, b"").await.err(),
                seal.unwrap(op(), &blob, b"").await.err(),
            ] {
                let is_outage = error.as_ref().is_some_and(|it| it.retryable);
                assert!(is_outage, "{operations:?} {reply:?}: {error:?}");
            }
        }
    }
}

#[tokio::test]
async fn a_refusal_of_app_service_is_no_outage() {
    let azure = Azure::start().await;
    let seal = azure.open_as(&[], &[]).await.unwrap();
    let body = r#"{"statusCode": 400, "message": "No such identity.", "correlationId": "1"}"#;
    let fault = json!({"status": 400, "content_type": "application/json", "body": body});
    azure.fault("identity", fault).await;

    let error = seal.wrap(op(), &Secret::new(vec![7; 32]), b"").await.unwrap_err();
    assert_eq!(error.kind, ErrorKind::Unauthenticated, "{error}");
}
