//! Tests of the engine `transit` in a real server: policies, statuses, and the seal.

use std::{fs, process::Command};

use serde_json::{Value, json};
use testkit::{http, vault::RULES};

use crate::support::{FILE, TestServer, create_token, one_recovery_key};

#[tokio::test(flavor = "multi_thread")]
async fn encrypt_creates_a_key_only_with_the_capability_create() {
    let (server, root) = TestServer::dev().await;
    root.write("sys/mounts/t", &json!({"type": "transit"})).await.unwrap();
    let mut tokens = Vec::new();
    for capability in ["create", "update"] {
        let policy = format!("path \"t/encrypt/*\" {{ capabilities = [\"{capability}\"] }}");
        let path = format!("sys/policies/acl/{capability}");
        root.write(&path, &json!({ "policy": policy })).await.unwrap();
        tokens.push(create_token(&root, json!({"policies": [capability]})).await);
    }
    let body = json!({"plaintext": ""});
    let status = |token: usize| {
        http::call(server.address(), "POST /v1/t/encrypt/a", &tokens[token], &body).unwrap().0
    };
    assert_eq!([status(1), status(0), status(0), status(1)], [403, 200, 403, 200]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_with_failed_items_is_hashed_in_the_audit_log_and_wrapped() {
    let config = r#"storage "inmem" {}
        audit "file" "a" { options { file_path = "{folder}/audit.log" } }"#;
    let (server, root, keys) = TestServer::unsealed(config).await;
    root.write("sys/mounts/t", &json!({"type": "transit"})).await.unwrap();
    let plaintext = "Y2FuYXJ5IG9mIGEgYmF0Y2g=";
    let encrypted = root.write("t/encrypt/a", &json!({ "plaintext": plaintext })).await.unwrap();
    let items =
        json!([{"ciphertext": encrypted.data().unwrap()["ciphertext"]}, {"ciphertext": "x"}]);
    for (code, expected) in [(Value::Null, 400), (json!(207), 207), (json!(99), 400)] {
        let body = json!({"batch_input": items, "partial_failure_response_code": code});
        let (status, body) =
            http::call(server.address(), "POST /v1/t/decrypt/a", &keys.root_token, &body).unwrap();
        let first = body["data"]["batch_results"][0]["plaintext"].as_str();
        assert_eq!((status, first), (expected, Some(plaintext)));
    }
    let token = &keys.root_token;
    let head =
        format!("POST /v1/t/decrypt/a HTTP/1.1\r\nX-Vault-Token: {token}\r\nX-Vault-Wrap-TTL: 1h");
    let body = json!({ "batch_input": items }).to_string();
    let wrapped = crate::advisories::raw(&server, &head, &body).await;
    assert!(wrapped.status == 200 && !wrapped.text.contains(plaintext), "{wrapped:?}");
    let log = fs::read_to_string(server.folder().join("audit.log")).unwrap();
    assert!(log.contains("batch_results") && !log.contains(plaintext));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_unseals_itself_with_the_engine_of_another() {
    let (service, admin) = TestServer::dev().await;
    admin.write("sys/mounts/transit", &json!({"type": "transit"})).await.unwrap();
    admin.write("transit/keys/unseal", &json!({})).await.unwrap();
    admin.write("sys/policies/acl/unseal", &json!({ "policy": RULES })).await.unwrap();
    let token = create_token(&admin, json!({"policies": ["unseal"], "period": "1h"})).await;
    let config = format!(
        "{FILE}seal \"transit\" {{\n address = \"{}\"\n token = \"{token}\"\n \
         mount_path = \"transit/\"\n key_name = \"unseal\"\n}}\n",
        service.url()
    );
    let mut server = TestServer::with_config(&config).await;
    let keys = server.client(None).init(&one_recovery_key()).await.unwrap();
    server.active().await;
    admin.write("transit/keys/unseal/rotate", &json!({})).await.unwrap();
    server.restart().await;
    server.active().await;
    create_token(&server.client(Some(&keys.root_token)), json!({})).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn the_command_of_vault_imports_a_key() {
    let (server, root) = TestServer::dev().await;
    root.write("sys/mounts/t", &json!({"type": "transit"})).await.unwrap();
    let keys = ["MTExMTExMTExMTExMTExMQ==", "MjIyMjIyMjIyMjIyMjIyMg=="];
    for line in [
        format!("transit import t/keys/a {} type=aes128-gcm96 exportable=true", keys[0]),
        format!("transit import-version t/keys/a {}", keys[1]),
    ] {
        let mut command = Command::new("vault");
        command.args(line.split(' ')).env_clear().env("HOME", server.folder());
        command.env("PATH", std::env::var_os("PATH").unwrap());
        command.env("VAULT_ADDR", server.url()).env("VAULT_TOKEN", "root");
        let output = command.output().unwrap();
        assert!(output.status.success(), "{line}: {output:?}");
    }
    let path = "GET /v1/t/export/encryption-key/a";
    let (_, exported) = http::call(server.address(), path, "root", &json!({})).unwrap();
    assert_eq!(exported["data"]["keys"], json!({"1": keys[0], "2": keys[1]}));
}
