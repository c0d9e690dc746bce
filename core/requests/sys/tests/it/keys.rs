//! Tests of the endpoints that need the consent of the key holders.

use logical::Operation;
use serde_json::{Value, json};

use crate::{
    endpoints::{check, matches},
    server::{Server, TestRequest},
};

const READ: Operation = Operation::Read;
const WRITE: Operation = Operation::Update;
const DELETE: Operation = Operation::Delete;

/// Sends a request without a token. Returns the status, and the data or the errors.
async fn send(server: &Server, operation: Operation, path: &str, data: Value) -> (u16, Value) {
    let (status, got) = server.send(TestRequest::new(operation, path, data)).await;
    let name = if status < 300 { "data" } else { "errors" };
    (status, got[name].clone())
}

fn assert_matches(want: &Value, got: &Value) {
    assert!(matches(want, got), "want {want}\n got {got}");
}

/// Begins a rekey or root token generation without a token. Returns its nonce.
async fn begin(server: &Server, path: &str, data: Value) -> String {
    let (status, got) = send(server, WRITE, path, data).await;
    assert_eq!((status, &got["started"]), (200, &json!(true)), "{path}: {got}");
    got["nonce"].as_str().unwrap().to_owned()
}

#[tokio::test]
async fn the_paths_of_key_holders_need_no_token() {
    let server = Server::start(&[]).await;
    for (path, without_token, with_token) in [
        ("generate-root/attempt", 200, 200),
        ("rekey/init", 200, 200),
        ("rekey/verify", 400, 400),
        ("rekey-recovery-key/init", 400, 400),
        ("generate-root-token/attempt", 403, 200),
        ("rotate/root/init", 403, 200),
        ("rotate/recovery/init", 403, 400),
        ("rekey/backup", 403, 400),
        ("rekey/recovery-key-backup", 403, 400),
        ("rekey", 403, 404),
        ("generate-root", 403, 404),
    ] {
        let path = format!("sys/{path}");
        assert_eq!(send(&server, READ, &path, json!({})).await.0, without_token, "{path}");
        let sent = server.as_root(READ, &path, json!({}));
        assert_eq!(server.send(sent).await.0, with_token, "{path}");
    }
}

#[tokio::test]
async fn verified_keys_replace_the_unseal_keys() {
    let server = Server::start(&[]).await;
    let [first, second] = server.unseal_keys.as_slice() else { panic!("two keys") };
    let parameters = json!({
        "secret_shares": 3, "secret_threshold": 2, "require_verification": true,
    });
    let nonce = begin(&server, "sys/rekey/init", parameters).await;
    let path = "sys/rekey/update";
    let (status, got) = send(&server, WRITE, path, json!({"key": first, "nonce": "x"})).await;
    assert_eq!((status, got), (400, json!(["incorrect nonce supplied"])));
    let (_, got) = send(&server, WRITE, path, json!({"key": first, "nonce": nonce})).await;
    let progress = json!({
        "nonce": nonce, "started": true, "t": 2, "n": 3, "progress": 1, "required": 2,
        "pgp_fingerprints": null, "backup": false, "verification_required": true,
    });
    assert_matches(&progress, &got);
    let (_, created) = send(&server, WRITE, path, json!({"key": second, "nonce": nonce})).await;
    let text = "$TEXT";
    let new_keys = json!({
        "nonce": nonce, "complete": true, "keys": [text, text, text],
        "keys_base64": [text, text, text], "pgp_fingerprints": null, "backup": false,
        "verification_required": true, "verification_nonce": text,
    });
    assert_matches(&new_keys, &created);
    let rekey = || async { send(&server, READ, "sys/rekey/init", json!({})).await.1 };
    assert_eq!(rekey().await["started"], true);
    let path = "sys/rekey/verify";
    assert_eq!(send(&server, DELETE, path, json!({"nonce": "x"})).await.0, 400);
    let verification = &created["verification_nonce"];
    for (index, complete) in [(2, false), (0, true)] {
        let sent = json!({"key": created["keys_base64"][index], "nonce": verification});
        let (status, got) = send(&server, WRITE, path, sent).await;
        assert_eq!((status, &got["nonce"]), (200, verification));
        assert_eq!(got["complete"] == true, complete, "{got}");
    }
    assert_eq!(rekey().await["started"], false);
    // The old keys do not authorize anything any more, and the new ones do.
    for (keys, want) in
        [(json!([first, second]), 400), (json!([created["keys"][0], created["keys"][1]]), 200)]
    {
        let one = json!({"secret_shares": 1, "secret_threshold": 1});
        let nonce = begin(&server, "sys/rekey/init", one).await;
        let path = "sys/rekey/update";
        let sent = json!({"key": keys[0], "nonce": nonce});
        assert_eq!(send(&server, WRITE, path, sent).await.0, 200);
        let sent = json!({"key": keys[1], "nonce": nonce});
        assert_eq!(send(&server, WRITE, path, sent).await.0, want);
        assert_eq!(send(&server, DELETE, "sys/rekey/init", json!({})).await.0, 204);
    }
}

#[tokio::test]
async fn an_operation_with_keys_can_only_be_cancelled_with_its_nonce() {
    let server = Server::start(&[]).await;
    let key = &server.unseal_keys[0];
    for (attempt, update) in [
        ("sys/rekey/init", "sys/rekey/update"),
        ("sys/generate-root/attempt", "sys/generate-root/update"),
    ] {
        let is_rekey = attempt.contains("rekey");
        let two =
            if is_rekey { json!({"secret_shares": 2, "secret_threshold": 2}) } else { json!({}) };
        begin(&server, attempt, two.clone()).await;
        assert_eq!(send(&server, WRITE, attempt, two.clone()).await.0, 400, "{attempt}");
        assert_eq!(send(&server, DELETE, attempt, json!({"nonce": "x"})).await.0, 400, "{attempt}");
        assert_eq!(send(&server, DELETE, attempt, json!({})).await.0, 204, "{attempt}");
        let nonce = begin(&server, attempt, two).await;
        let sent = json!({"key": key, "nonce": nonce});
        assert_eq!(send(&server, WRITE, update, sent).await.0, 200, "{update}");
        for (sent, want) in [(json!({}), 400), (json!({"nonce": nonce}), 204)] {
            assert_eq!(send(&server, DELETE, attempt, sent).await.0, want, "{attempt}");
        }
    }
    // An operation of a client with a token is a different one.
    begin(&server, "sys/rekey/init", json!({"secret_shares": 1, "secret_threshold": 1})).await;
    let idle = json!({"started": false, "t": 0, "n": 0, "required": 2});
    check(&server, READ, "sys/rotate/root/init", json!({}), (200, idle)).await;
}

#[tokio::test]
async fn key_holders_create_a_root_token() {
    let mut server = Server::start(&[]).await;
    let path = "sys/generate-root/attempt";
    let short = send(&server, WRITE, path, json!({"otp": "short"})).await;
    assert_eq!(short, (400, json!(["OTP string has incorrect length"])));
    let (_, begun) = send(&server, WRITE, path, json!({})).await;
    let mut status = json!({
        "nonce": begun["nonce"], "started": true, "progress": 0, "required": 2, "complete": false,
        "encoded_token": "", "encoded_root_token": "", "pgp_fingerprint": "", "otp": "$OTP",
        "otp_length": 26,
    });
    assert_matches(&status, &begun);
    status["otp"] = "".into();
    assert_matches(&status, &send(&server, READ, path, json!({})).await.1);
    let mut got = Value::Null;
    for key in &server.unseal_keys {
        let sent = json!({"key": key, "nonce": begun["nonce"]});
        got = send(&server, WRITE, "sys/generate-root/update", sent).await.1;
    }
    assert_eq!((&got["complete"], &got["progress"]), (&json!(true), &json!(2)));
    let sent = json!({"encoded_token": got["encoded_token"], "otp": begun["otp"]});
    let (_, decoded) = send(&server, WRITE, "sys/decode-token", sent).await;
    server.names.insert("$ROOT".into(), decoded["token"].as_str().unwrap().to_owned());
    // The new root key is created with the combined unseal key that the barrier contains.
    check(&server, WRITE, "sys/rotate/root", json!({}), (204, Value::Null)).await;
    let idle = json!({
        "started": false, "complete": false, "progress": 0, "required": 2, "otp": "",
        "otp_length": 26,
    });
    check(&server, READ, "sys/generate-root-token/attempt", json!({}), (200, idle)).await;
}

#[tokio::test]
async fn a_password_of_the_length_of_vault_gives_a_valid_token() {
    let (mut server, otp) = (Server::start(&[]).await, "a1".repeat(14));
    let (_, mut got) = send(&server, WRITE, "sys/generate-root/attempt", json!({"otp": otp})).await;
    assert_eq!(got["otp_length"], 28);
    for key in &server.unseal_keys {
        let sent = json!({"key": key, "nonce": got["nonce"]});
        got = send(&server, WRITE, "sys/generate-root/update", sent).await.1;
    }
    let sent = json!({"encoded_token": got["encoded_token"], "otp": otp});
    let (_, decoded) = send(&server, WRITE, "sys/decode-token", sent).await;
    server.names.insert("$ROOT".into(), decoded["token"].as_str().unwrap().to_owned());
    check(&server, WRITE, "sys/rotate/root", json!({}), (204, Value::Null)).await;
}

#[tokio::test]
async fn copies_of_encrypted_keys_can_be_read_and_deleted() {
    let server = Server::start(&[]).await;
    let stored = json!({"nonce": "n", "keys": {"f1": ["0102"], "f2": ["03", "04"]}});
    let shown = json!({
        "nonce": "n", "keys": stored["keys"],
        "keys_base64": {"f1": ["AQI="], "f2": ["Aw==", "BA=="]},
    });
    for (entry, paths) in [
        ("core/unseal-keys-backup", ["sys/rekey/backup", "sys/rotate/root/backup"]),
        (
            "core/recovery-keys-backup",
            ["sys/rekey/recovery-key-backup", "sys/rotate/recovery/backup"],
        ),
    ] {
        server.barrier.put(entry, stored.to_string()).await.unwrap();
        for path in paths {
            check(&server, READ, path, json!({}), (200, shown.clone())).await;
        }
        check(&server, DELETE, paths[0], json!({}), (204, Value::Null)).await;
        let nothing = (400, json!(["no backed-up keys found"]));
        check(&server, READ, paths[1], json!({}), nothing).await;
    }
}

#[tokio::test]
async fn raw_access_to_the_entries_of_seals_is_refused() {
    let server = Server::start(&[]).await;
    for name in ["seals", "seal-keys/a", "shamir-kek", "recovery-config", "recovery-verifier"] {
        let path = format!("sys/raw/core/{name}");
        for operation in [READ, WRITE, DELETE] {
            let refused = (400, json!([format!("cannot access \"core/{name}\"")]));
            check(&server, operation, &path, json!({}), refused).await;
        }
    }
}
