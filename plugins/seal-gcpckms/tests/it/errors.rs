//! Tests of the errors for invalid settings, refused calls and damaged data.

use plugin_api::{Blob, ErrorKind::*, Secret};
use serde_json::json;
use testkit::{
    cloud_kms::CloudKms,
    reverse_proxy::{ReverseProxy, replies},
};

use crate::support::{check, file, op, open, round_trip};

#[tokio::test]
async fn each_refusal_has_its_kind_and_remedy() {
    let kms = CloudKms::start();
    let seal = open(&kms, &[]).await.unwrap();
    let blob = seal.wrap(op(), &Secret::new(vec![7]), b"").await.unwrap();
    let other = open(&kms, &[("crypto_key", "other")]).await.unwrap();
    check(other.unwrap(op(), &blob, b"").await, Corrupt, "the key that has encrypted the secret");
    let missing = open(&kms, &[("key_ring", "missing")]).await.unwrap();
    check(
        round_trip(&missing).await,
        PermissionDenied,
        "not found (status 404); check \"project\"",
    );

    kms.control(&json!({ "versions": ["DESTROYED", "ENABLED"] }));
    round_trip(&seal).await.unwrap();
    check(seal.unwrap(op(), &blob, b"").await, PermissionDenied, "1 is not enabled");
    for (status, kind, text) in [
        (403, PermissionDenied, "roles/cloudkms.cryptoKeyEncrypterDecrypter"),
        (429, RateLimited, "raise the quota"),
        (503, Unavailable, "cryptoKeys/unseal\": A fault (status 503)"),
        (302, Unavailable, "is not from Cloud KMS"),
    ] {
        kms.control(&json!({ "faults": { "kms": { "status": status } } }));
        assert!(check(round_trip(&seal).await, kind, text).maybe_applied);
    }

    let fault = json!({ "status": 429, "headers": { "Retry-After": "200" } });
    kms.control(&json!({ "faults": { "kms": fault }, "calls": {} }));
    check(round_trip(&seal).await, RateLimited, "status 429");
    check(round_trip(&seal).await, RateLimited, "Retry-After");
    assert_eq!(kms.control(&json!({}))["calls"], json!({ "kms": 1 }));
}

#[tokio::test]
async fn data_that_was_damaged_on_the_way_is_never_used() {
    let kms = CloudKms::start();
    let seal = open(&kms, &[]).await.unwrap();
    let secret = Secret::new(vec![7; 32]);
    let blob = seal.wrap(op(), &secret, b"").await.unwrap();
    let other_key = blob.key_id.replace("/unseal/", "/other/");
    for (encrypts, fault, text) in [
        (true, json!({ "request": { "plaintext": "AAAA" } }), "the request was damaged"),
        (true, json!({ "request": { "plaintextCrc32c": null } }), "not received the checksum"),
        (true, json!({ "response": { "ciphertext": "AAAA" } }), "does not match its checksum"),
        (true, json!({ "response": { "ciphertextCrc32c": null } }), "does not match its checksum"),
        (true, json!({ "response": { "name": other_key } }), "names another key"),
        (false, json!({ "request": { "ciphertext": "AAAA" } }), "the request was damaged"),
        (false, json!({ "response": { "plaintext": "AAAA" } }), "does not match its checksum"),
        (false, json!({ "response": { "plaintext": null } }), "does not match its checksum"),
    ] {
        kms.control(&json!({ "faults": { "kms": fault } }));
        let result = match encrypts {
            true => seal.wrap(op(), &secret, b"").await.map(drop),
            false => seal.unwrap(op(), &blob, b"").await.map(drop),
        };
        assert!(check(result, Unavailable, text).retryable);
    }

    let numbered = blob.key_id.replace("a-project", "123456");
    kms.control(&json!({ "faults": { "kms": { "response": { "name": numbered } } } }));
    assert_eq!(seal.status(op()).await.unwrap().key_id, numbered);
}

#[tokio::test]
async fn a_private_authority_must_be_configured() {
    let kms = CloudKms::start();
    let state = kms.control(&json!({}));
    let endpoint = ("endpoint", state["tls_url"].as_str().unwrap().trim_start_matches("https://"));
    let untrusting = open(&kms, &[endpoint]).await.unwrap();
    assert!(!check(round_trip(&untrusting).await, Unavailable, "certificate").retryable);
    let ca = kms.folder().join("cert.pem");
    let seal = open(&kms, &[endpoint, ("tls_ca_file", ca.to_str().unwrap())]).await.unwrap();
    round_trip(&seal).await.unwrap();

    let plain = format!("http://{}", endpoint.1);
    let opened = open(&kms, &[("endpoint", &plain), ("tls_ca_file", ca.to_str().unwrap())]).await;
    assert!(opened.err().unwrap().message.contains("tls_ca_file asks for TLS"));
}

#[tokio::test]
async fn an_invalid_setting_is_named_without_its_secret() {
    let kms = CloudKms::start();
    let with_password = format!("http://user:canary@{}", kms.address());
    for (name, value, text) in [
        ("project", "", "\"project\" is missing"),
        ("region", "europe-west1,", "\"region\" must be only the location"),
        ("key_ring", "..", "\"key_ring\" must be only"),
        ("crypto_key", "keyRings/a/cryptoKeys/b", "must be only the name of the key"),
        ("endpoint", &with_password, "\"endpoint\" must be a URL"),
        ("credentials", r#"{"private_key":"canary"}"#, "must be the path of a file"),
        ("credentials", &file(&kms, "missing"), "missing.json: No such file"),
        ("credentials_json", "canary", "remove one"),
        ("credentials_type", "external_account", "\"credentials_type\" does not permit"),
    ] {
        check(open(&kms, &[(name, value)]).await, ConfigInvalid, text);
    }
    let damaged =
        r#"{"type":"service_account","private_key":"-----BEGIN PRIVATE KEY----- canary"}"#;
    for (json, text) in [
        ("{\ncanary", "line 2 is not valid JSON"),
        (r#"{"type":"canary"}"#, "\"type\" must be one of service_account"),
        (damaged, "its private key is damaged"),
    ] {
        let settings = [("credentials", ""), ("credentials_json", json)];
        check(open(&kms, &settings).await, ConfigInvalid, text);
    }
    assert_eq!(kms.control(&json!({}))["calls"], json!({}));
}

#[tokio::test]
async fn each_reply_of_a_proxy_is_an_outage() {
    let (kms, proxy) = (CloudKms::start(), ReverseProxy::without_service());
    let seal = open(&kms, &[("endpoint", &proxy.url())]).await.unwrap();
    let (secret, blob) = (Secret::new(vec![7]), Blob { ciphertext: vec![7], ..Blob::default() });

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
