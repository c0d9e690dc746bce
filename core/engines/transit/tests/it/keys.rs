//! Tests of the settings of keys, of trimming, export and deletion.

use std::{future::poll_fn, pin::pin, task::Poll};

use logical::Operation;
use serde_json::{Value, json};

use crate::support::{all_refused, kit, open, refused};

#[tokio::test]
async fn minimum_versions_block_old_versions_until_they_are_lowered_or_trimmed() {
    let mut kit = kit();
    kit.write("keys/a", open(json!({}))).await.unwrap();
    let old = kit.write("encrypt/a", json!({"plaintext": "eA=="})).await.unwrap();
    let old = crate::support::ciphertext_of(&old);
    kit.write("keys/a/rotate", json!({})).await.unwrap();
    let only =
        |version: u32| json!({"min_decryption_version": version, "min_encryption_version": 2});
    assert!(kit.write("keys/a/config", only(2)).await.unwrap()["keys"].get("1").is_none());
    let cases = [
        ("decrypt/a", old.clone(), "too old"),
        ("rewrap/a", old.clone(), "too old"),
        ("encrypt/a", json!({"plaintext": "", "key_version": 1}), "minimum encryption"),
        ("keys/a/trim", json!({"min_available_version": 3}), "cannot be greater"),
        ("keys/a/trim", json!({"min_available_version": 0}), "positive"),
    ];
    all_refused(&mut kit, &cases).await;
    assert!(kit.read("export/hmac-key/a/1").await.is_err());
    assert!(kit.read("export/encryption-key/a").await.unwrap()["keys"].get("1").is_none());

    kit.write("keys/a/config", only(1)).await.unwrap();
    assert_eq!(kit.write("decrypt/a", old).await.unwrap()["plaintext"], "eA==");
    let exported = kit.read("export/encryption-key/a/v1").await.unwrap();
    let secret = exported["keys"]["1"].as_str().unwrap();
    let is_stored = |kit: &sdk::testing::Kit| {
        kit.storage.entries().values().any(|it| String::from_utf8_lossy(it).contains(secret))
    };
    refused(&mut kit, "keys/a/trim", json!({"min_available_version": 2})).await;
    kit.write("keys/a/config", only(2)).await.unwrap();
    assert!(is_stored(&kit));
    kit.write("keys/a/trim", json!({"min_available_version": 2})).await.unwrap();
    assert!(!is_stored(&kit));
    assert!(refused(&mut kit, "keys/a/config", only(1)).await.contains("min available version"));
}

#[tokio::test]
async fn secrets_leave_only_with_the_settings_that_allow_it() {
    let mut kit = kit();
    kit.write("keys/a", json!({"type": "ecdsa-p256"})).await.unwrap();
    for path in ["export/signing-key/a", "export/hmac-key/a/latest", "backup/a"] {
        assert!(kit.read(path).await.unwrap_err().public.contains("export"), "{path}");
    }
    assert!(kit.read("export/public-key/a").await.unwrap()["keys"]["1"].is_string());
    kit.write("keys/a/config", json!({"exportable": true})).await.unwrap();
    assert!(kit.read("backup/a").await.unwrap_err().public.contains("plaintext backup"));
    let off = json!({"exportable": false});
    assert!(refused(&mut kit, "keys/a/config", off).await.contains("cannot be turned off"));
    for (format, start) in [("", "-----BEGIN EC "), ("pem", "-----BEGIN PRIVATE"), ("der", "MI")] {
        let read = kit.send(Operation::Read, "export/signing-key/a", json!({ "format": format }));
        let data = read.await.unwrap().data.unwrap();
        assert!(data["keys"]["1"].as_str().unwrap().starts_with(start), "{format}");
    }
}

#[tokio::test]
async fn a_soft_deleted_key_is_unusable_until_it_is_restored() {
    let mut kit = kit();
    kit.write("keys/a", open(json!({}))).await.unwrap();
    let encrypted = kit.write("encrypt/a", json!({"plaintext": "eA=="})).await.unwrap();
    kit.send(Operation::Delete, "keys/a/soft-delete", Value::Null).await.unwrap();
    assert_eq!(kit.read("keys/a").await.unwrap()["soft_deleted"], true);
    let ciphertext = crate::support::ciphertext_of(&encrypted);
    let cases = [
        ("encrypt/a", json!({"plaintext": ""})),
        ("decrypt/a", ciphertext.clone()),
        ("rewrap/a", ciphertext.clone()),
        ("datakey/wrapped/a", json!({})),
        ("hmac/a", json!({"input": "eA=="})),
        ("keys/a/rotate", json!({})),
    ];
    all_refused(&mut kit, &cases.map(|(path, body)| (path, body, "soft-deleted"))).await;
    for path in ["export/encryption-key/a", "backup/a"] {
        assert!(kit.read(path).await.unwrap_err().public.contains("soft-deleted"), "{path}");
    }
    kit.write("keys/a/soft-delete-restore", json!({})).await.unwrap();
    assert_eq!(kit.write("decrypt/a", ciphertext).await.unwrap()["plaintext"], "eA==");
}

#[tokio::test]
async fn a_deletion_needs_its_setting_and_leaves_nothing() {
    let mut kit = kit();
    let created = kit.write("keys/a", json!({"auto_rotate_period": "1h"})).await.unwrap();
    assert_eq!(kit.write("keys/a", json!({"type": "aes256-gcm96"})).await.unwrap(), created);
    assert!(refused(&mut kit, "keys/a", json!({"type": "ed25519"})).await.contains("key exists"));
    assert!(kit.send(Operation::Delete, "keys/a", Value::Null).await.is_err());
    let config = json!({"deletion_allowed": true, "auto_rotate_period": "2h"});
    kit.write("keys/a/config", config).await.unwrap();
    kit.send(Operation::Delete, "keys/a", Value::Null).await.unwrap();
    assert!(kit.storage.entries().is_empty());
}

#[tokio::test]
async fn bad_settings_are_refused() {
    let mut kit = kit();
    kit.write("keys/a", json!({})).await.unwrap();
    let cases = [
        ("keys/b c", json!({}), "name of a key"),
        ("keys/b", json!({"type": "hmac"}), "32 to 512 bytes"),
        ("keys/b", json!({"type": "hmac", "key_size": 1_u64 << 40}), "32 to 512 bytes"),
        ("keys/b", json!({"key_size": 32}), "key_size is not valid"),
        ("keys/b", json!({"auto_rotate_period": 5}), "at least an hour"),
        ("keys/b", json!({"managed_key_name": "hsm"}), "not supported"),
        ("keys/a/config", json!({"min_decryption_version": -1}), "negative"),
        ("keys/a/config", json!({"min_encryption_version": 2}), "latest key version is 1"),
        ("keys/a/trim", json!({}), "missing min_available_version"),
        ("cache-config", json!({"size": 9}), "greater or equal to 10"),
    ];
    all_refused(&mut kit, &cases).await;
}

#[tokio::test]
async fn work_for_many_versions_lets_other_requests_run() {
    let mut kit = kit();
    kit.write("keys/a", open(json!({"type": "ed25519", "derived": true}))).await.unwrap();
    for _ in 0..9 {
        kit.write("keys/a/rotate", json!({})).await.unwrap();
    }
    for (path, parameters, yields) in [
        ("keys/a", json!({}), false),
        ("keys/a", json!({"context": "eA=="}), true),
        ("export/signing-key/a/latest", json!({}), false),
        ("export/signing-key/a", json!({}), true),
    ] {
        tokio::task::yield_now().await;
        let mut read = pin!(kit.send(Operation::Read, path, parameters));
        let first = poll_fn(|context| Poll::Ready(read.as_mut().poll(context))).await;
        assert_eq!(first.map(Result::unwrap).is_pending(), yields, "{path}");
    }
}
