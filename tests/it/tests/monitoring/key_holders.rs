//! Tests of the operations of the key holders: with the token that Vault 2's clients send, with keys
//! as people paste them, and with a line in the log for each step.

use std::path::Path;

use client::{ApiRequest, Client};
use serde_json::{Value, json};

use super::{has_line, run};
use crate::{
    cluster::nodes::Cluster,
    support::{INMEM, TestServer, create_token},
};

const PATHS: [&str; 4] = [
    "sys/rekey/init",
    "sys/rekey/verify",
    "sys/rekey-recovery-key/init",
    "sys/generate-root/attempt",
];

async fn status(client: &Client, request: ApiRequest) -> u16 {
    client.send(&request).await.unwrap().status.as_u16()
}

async fn token_with_policy(root: &Client, name: &str, policy: &str) -> String {
    root.write(&format!("sys/policies/acl/{name}"), &json!({"policy": policy})).await.unwrap();
    create_token(root, json!({"policies": [name]})).await
}

#[tokio::test]
async fn the_command_line_of_vault_creates_a_root_token_and_new_keys() {
    let (server, root, mut keys) = TestServer::unsealed(INMEM).await;
    let vault = async |line: &str| -> Value {
        let (command, rest) = line.split_once(' ').unwrap();
        let line = format!("operator {command} -format=json {rest}");
        let finished = run(Path::new("vault"), &server, &keys.root_token, &line).await;
        assert_eq!(finished.code, 0, "{line}: {}", finished.text);
        serde_json::from_str(&finished.text).unwrap_or_default()
    };
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let key = &keys.keys[0];

    vault("generate-root -init").await;
    vault("generate-root -cancel").await;
    let begun = vault("generate-root -init").await;
    let done = vault(&format!("generate-root -nonce={} {key}", text(&begun["nonce"]))).await;
    let (encoded, otp) = (text(&done["encoded_token"]), text(&begun["otp"]));
    let token = text(&vault(&format!("generate-root -decode={encoded} -otp={otp}")).await["token"]);
    assert_eq!(status(&server.client(Some(&token)), ApiRequest::get("sys/audit")).await, 200);

    let init = "rekey -init -key-shares=1 -key-threshold=1 -verify";
    vault(&format!("rekey -cancel -nonce={}", text(&vault(init).await["nonce"]))).await;
    let done = vault(&format!("rekey -nonce={} {key}", text(&vault(init).await["nonce"]))).await;
    let (new_key, nonce) = (text(&done["keys"][0]), text(&done["verification_nonce"]));
    vault(&format!("rekey -verify -nonce={nonce} {new_key}")).await;
    root.write("sys/seal", &json!({})).await.unwrap();
    let old_key = std::mem::replace(&mut keys.keys[0], new_key.clone());
    server.unseal(&keys).await;

    for operation in ["root token generation", "rekey of the unseal keys"] {
        for event in ["started", "cancelled", "finished"] {
            let line = format!("{operation}: {event}");
            assert!(has_line(&server, &["INFO", &line, "client=127.0.0.1"]), "{line}");
        }
    }
    let log = server.log();
    assert!([old_key, new_key, token, otp, nonce].iter().all(|secret| !log.contains(secret)));
}

#[tokio::test]
async fn the_token_is_checked_on_the_active_node_and_through_a_standby() {
    let cluster = Cluster::start_raft(2).await;
    let root = &cluster[0].root;
    let allow = r#"path "sys/*" { capabilities = ["read", "update", "delete"] }"#;
    let deny = r#"path "sys/rotate/*" { capabilities = ["deny"] }
        path "sys/generate-root-token/*" { capabilities = ["deny"] }"#;
    let allowed = token_with_policy(root, "allowed", allow).await;
    let denied = token_with_policy(root, "denied", &format!("{allow}\n{deny}")).await;
    let default = create_token(root, json!({"policies": ["default"]})).await;
    for node in cluster.nodes() {
        for path in PATHS {
            for request in [ApiRequest::get(path), ApiRequest::delete(path)] {
                let off = status(&node.server.client(None), request.clone()).await;
                assert!(matches!(off, 404 | 405), "{path}: {off}");
                for token in ["invalid", &default, &denied] {
                    assert_eq!(
                        status(&node.with_token(token), request.clone()).await,
                        403,
                        "{path}"
                    );
                }
            }
        }
        let client = node.with_token(&allowed);
        let one = json!({"secret_shares": 1, "secret_threshold": 1});
        let begun = client.write("sys/rekey/init", &one).await.unwrap();
        // The holders of the keys may use different clients.
        let same = root.read("sys/rotate/root/init").await.unwrap().unwrap();
        assert_eq!(same.data().unwrap()["nonce"], *begun.member("nonce").unwrap());
        client.delete("sys/rekey/init").await.unwrap();
    }
}

#[tokio::test]
async fn keys_are_accepted_as_they_are_piped_or_saved() {
    let (_server, root, keys) = TestServer::unsealed(INMEM).await;
    let mut key = keys.keys[0].clone();
    for (before, after) in [("", "\n"), ("\u{feff}", "\r\n"), (" \"", "\"\u{a0}")] {
        let saved = |text: &str| format!("{before}{text}{after}");
        let enter = async |begin: &str, parameters: Value, update: &str| {
            let begun = root.write(begin, &parameters).await.unwrap();
            let nonce = format!("{}\n", begun.member("nonce").unwrap().as_str().unwrap());
            let entered = json!({"key": saved(&key), "nonce": nonce});
            let done = root.write(update, &entered).await.unwrap().json.unwrap();
            assert_eq!(done["complete"], true);
            done
        };
        enter("sys/generate-root/attempt", json!({}), "sys/generate-root/update").await;
        let one = json!({"secret_shares": 1, "secret_threshold": 1});
        let done = enter("sys/rekey/init", one, "sys/rekey/update").await;
        key = done["keys_base64"][0].as_str().unwrap().to_owned();
        root.write("sys/seal", &json!({})).await.unwrap();
        let reply = root.write("sys/unseal", &json!({"key": saved(&key)})).await.unwrap();
        assert_eq!(reply.member("sealed"), Some(&json!(false)));
    }
}

#[tokio::test]
async fn rotations_and_refused_keys_are_logged() {
    let (server, root, _keys) = TestServer::unsealed(INMEM).await;
    for (path, line) in [
        ("sys/rotate", "the encryption key was rotated"),
        ("sys/rotate/root", "the root key was rotated"),
        ("sys/rotate/config", "the settings of the automatic key rotation were changed"),
    ] {
        root.write(path, &json!({})).await.unwrap();
        assert_eq!(server.log().matches(line).count(), 1, "{line}");
    }
    let begun = root.write("sys/generate-root/attempt", &json!({})).await.unwrap();
    let wrong = json!({"key": "07".repeat(32), "nonce": begun.member("nonce")});
    root.write("sys/generate-root/update", &wrong).await.unwrap_err();
    assert!(has_line(&server, &["WARN", "root token generation: a key was refused"]));
}
