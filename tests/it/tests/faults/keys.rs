//! Tests of wrong unseal keys.

use client::{Client, InitRequest, InitResult};
use serde_json::json;

use super::write;
use crate::support::{FILE, TestServer};

/// Wrong unseal keys with the format of a share: 32 bytes and the x coordinate, in hexadecimal.
const WRONG_KEYS: [&str; 3] = [
    "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f01",
    "202122232425262728292a2b2c2d2e2f303132333435363738393a3b3c3d3e3f02",
    "404142434445464748494a4b4c4d4e4f505152535455565758595a5b5c5d5e5f03",
];

async fn start_sealed() -> (TestServer, Client, InitResult) {
    let server = TestServer::with_config(FILE).await;
    let client = server.client(None);
    let keys = client.init(&InitRequest::shamir(5, 3)).await.unwrap();
    (server, client, keys)
}

/// Enters unseal keys. The last one must be refused, and no progress may remain.
async fn fails(client: &Client, keys: &[&str]) {
    for (number, key) in keys.iter().enumerate() {
        let answer = client.unseal(key).await;
        if number + 1 < keys.len() {
            let status = answer.unwrap();
            assert!(status.sealed && status.progress == number as u64 + 1, "{keys:?}");
        } else {
            let error = answer.unwrap_err();
            assert_eq!(error.status().unwrap().as_u16(), 400, "{keys:?}");
            assert!(error.to_string().contains("invalid key"), "{error}");
        }
    }
    let status = client.seal_status().await.unwrap();
    assert!(status.sealed, "{keys:?}");
    assert_eq!((status.progress, status.nonce.as_str()), (0, ""), "{keys:?}");
}

#[tokio::test]
async fn wrong_keys_leave_no_progress() {
    let (server, client, keys) = start_sealed().await;
    let right: Vec<_> = keys.keys.iter().map(String::as_str).collect();
    fails(&client, &WRONG_KEYS).await;
    fails(&client, &[right[0], right[1], WRONG_KEYS[2]]).await;
    fails(&client, &[WRONG_KEYS[0], right[1], right[2]]).await;
    server.unseal(&keys).await;
    let log = server.log();
    assert!(!right.iter().chain(&WRONG_KEYS).any(|key| log.contains(key)), "a key is in the log");
}

#[tokio::test]
async fn invalid_keys_do_not_count() {
    let (server, client, keys) = start_sealed().await;
    let first = client.unseal(&keys.keys[0]).await.unwrap();
    for key in ["", "zz", "00", "!", &"ab".repeat(100)] {
        assert_eq!(write(&client, "sys/unseal", json!({ "key": key })).await, 400, "{key:?}");
    }
    // Entering the same key again does not count, in hexadecimal or base64.
    for key in [&keys.keys[0], &keys.keys_base64[0]] {
        assert_eq!(client.unseal(key).await.unwrap().progress, 1);
    }
    assert_eq!(client.seal_status().await.unwrap().nonce, first.nonce);
    assert_eq!(write(&client, "sys/unseal", json!({"reset": true})).await, 200);
    assert_eq!(client.seal_status().await.unwrap().progress, 0);
    server.unseal(&keys).await;
}

#[tokio::test]
async fn nobody_initializes_twice() {
    let (server, client, keys) = start_sealed().await;
    let body = json!({"secret_shares": 1, "secret_threshold": 1});
    assert_eq!(write(&client, "sys/init", body.clone()).await, 400);
    server.unseal(&keys).await;
    assert_eq!(write(&client, "sys/init", body).await, 400);
}
