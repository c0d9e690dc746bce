//! Tests of the errors for refused calls and for unexpected responses.

use std::time::Duration;

use conformance::Proxy;
use plugin_api::{
    Blob, Error,
    ErrorKind::{self, *},
    Op, Secret,
};
use serde_json::json;
use testkit::{
    reverse_proxy::{ReverseProxy, replies},
    vault::Vault,
};

use crate::support::{op, open, round_trip, stub};

#[track_caller]
fn check(error: &Error, kind: ErrorKind, text: &str) {
    assert!(error.kind == kind && error.message.contains(text), "{error:?}");
    assert!(!error.message.contains(char::is_control), "{error:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn each_refusal_of_vault_names_its_remedy() {
    let vault = Vault::with_transit("");
    let root = ("token", vault.root_token());
    vault.write("transit/keys/derived", &json!({ "derived": true }));
    for (setting, kind, text) in [
        (("token", "wrong"), Unauthenticated, "permission denied, invalid token (status 403); the"),
        (("token", ""), Unauthenticated, "set \"token\""),
        (("mount_path", "other"), PermissionDenied, "\"mount_path\""),
        (("mount_path", "cubbyhole"), Unavailable, "(status 204) is not from Vault"),
        // The root token may create keys, but the seal does not use this permission.
        (("key_name", "missing"), PermissionDenied, "the key does not exist"),
        (("key_name", "derived"), PermissionDenied, "without derivation"),
    ] {
        let seal = open(vault.address(), &[root, setting]).await.unwrap();
        check(&round_trip(&seal).await.unwrap_err(), kind, text);
    }

    let seal = open(vault.address(), &[root]).await.unwrap();
    let blob = seal.wrap(op(), &Secret::new(vec![7]), b"").await.unwrap();
    vault.write("transit/keys/other", &json!({ "type": "rsa-2048" }));
    let other = open(vault.address(), &[root, ("key_name", "other")]).await.unwrap();
    round_trip(&other).await.unwrap();
    check(&other.unwrap(op(), &blob, b"").await.unwrap_err(), Corrupt, "that has encrypted");
    vault.write("transit/keys/third", &json!({}));
    let third = open(vault.address(), &[root, ("key_name", "third")]).await.unwrap();
    check(&third.unwrap(op(), &blob, b"").await.unwrap_err(), Corrupt, "that has encrypted");

    vault.write("transit/keys/unseal/rotate", &json!({}));
    vault.write("transit/keys/unseal/config", &json!({ "min_decryption_version": 2 }));
    let error = seal.unwrap(op(), &blob, b"").await.unwrap_err();
    check(&error, PermissionDenied, "lower min_decryption_version");

    vault.write("sys/seal", &json!({}));
    let error = round_trip(&seal).await.unwrap_err();
    check(&error, Unavailable, "Vault is sealed (status 503); unseal this server");
    assert!(error.retryable && error.maybe_applied);
    vault.unseal();
    round_trip(&seal).await.unwrap();
}

#[tokio::test]
async fn unexpected_responses_are_errors_without_the_token() {
    let settings = [("token", "canary-token"), ("disable_renewal", "true")];
    let large = "x".repeat(2 << 20);
    for (head, body, kind, text) in [
        ("200 OK", "<html>", Unavailable, "is not from Vault or OpenBao"),
        ("200 OK", r#"{"data":{"ciphertext":"x"}}"#, Internal, "no valid ciphertext"),
        ("200 OK", large.as_str(), Unavailable, "has more than"),
        ("502 Bad Gateway", "<html>", Unavailable, "status 502"),
        ("500 X", r#"{"errors":["bad\u001b canary-token"]}"#, Unavailable, "bad (the token)"),
        ("307 X\r\nLocation: {path}", "", Unavailable, "the redirects do not end"),
    ] {
        let seal = open(&stub(head, body).0, &settings).await.unwrap();
        check(&round_trip(&seal).await.unwrap_err(), kind, text);
    }

    let (address, requests) = stub("429 Too Many Requests\r\nRetry-After: 200", "");
    let seal = open(&address, &settings).await.unwrap();
    check(&round_trip(&seal).await.unwrap_err(), RateLimited, "status 429");
    check(&round_trip(&seal).await.unwrap_err(), RateLimited, "Retry-After");
    assert_eq!(requests.try_iter().count(), 1);

    let link = Proxy::start(&address).await.unwrap();
    link.hold();
    let seal = open(&link.address(), &settings).await.unwrap();
    let error = seal.status(Op::within(Duration::from_millis(100))).await.unwrap_err();
    check(&error, Timeout, "no response before the deadline");
}

#[tokio::test]
async fn each_reply_of_a_proxy_is_an_outage() {
    let proxy = ReverseProxy::without_service();
    let seal = open(&proxy.url(), &[("token", "a-token"), ("disable_renewal", "true")]).await;
    let (seal, secret) = (seal.unwrap(), Secret::new(vec![7]));
    let blob = Blob { ciphertext: b"vault:v1:AA==".to_vec(), ..Blob::default() };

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
