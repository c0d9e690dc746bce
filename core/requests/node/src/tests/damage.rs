//! Tests of a node whose storage has a damaged entry, and of recovery mode.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use activation::storage_calls::op;
use bytes::Bytes;
use logical::{Code, Operation, Result};
use plugin_api::Storage;
use serde_json::{Value, json};
use storage::{EntryScan, InmemLock};
use supervision::health;

use crate::{
    Fault, HealthState, Lock,
    tests::{
        READ, WRITE,
        server::{FlakyStorage, Server, TestRequest},
    },
};

const DELETE: Operation = Operation::Delete;
const READER: &str = r#"path "*" { capabilities = ["read"] }"#;
const DENY: &str = r#"path "kv/denied" { capabilities = ["deny"] }"#;

type Entries = BTreeMap<String, Bytes>;

/// Returns a sealed server with many kinds of entries, and a token that may not read `kv/denied`.
async fn filled() -> (Server, String) {
    let server = Server::start().await;
    let secret = json!({"data": {"k": "v"}});
    for (path, data) in [
        ("sys/mounts/kv", json!({"type": "kv"})),
        ("sys/mounts/kv2", json!({"type": "kv-v2"})),
        ("sys/auth/approle", json!({"type": "approle"})),
        ("auth/approle/role/r", json!({})),
        ("kv/a", secret.clone()),
        ("kv/denied", secret.clone()),
        ("kv2/data/a", secret.clone()),
        ("kv2/data/a", secret.clone()),
        ("kv2/data/a/b", secret.clone()),
        ("kv2/data/a/b", secret.clone()),
        ("cubbyhole/a", secret.clone()),
        ("identity/entity", json!({"name": "e"})),
        ("sys/policies/acl/reader", json!({"policy": READER})),
        ("sys/policies/acl/deny", json!({"policy": DENY})),
        ("sys/quotas/config", json!({"enable_rate_limit_audit_logging": true})),
        ("sys/quotas/rate-limit/r", json!({"rate": 1000})),
        ("sys/quotas/lease-count/l", json!({"max_leases": 1000, "path": "auth/approle"})),
        ("sys/config/cors", json!({"allowed_origins": ["*"]})),
        ("sys/namespaces/team", json!({})),
        ("team/sys/mounts/kv", json!({"type": "kv"})),
        ("team/kv/a", secret),
        ("sys/rotate", json!({})),
    ] {
        server.write(path, data).await;
    }
    let token = server.token(json!({"policies": ["reader", "deny"], "ttl": "1h"})).await;
    server.node.seal().await.unwrap();
    (server, token)
}

async fn entries(server: &Server) -> Entries {
    let (mut scan, mut all) = (EntryScan::new(server.storage.clone(), 1), Entries::new());
    while let Some((key, value)) = scan.next_entry().await.unwrap() {
        all.insert(key, value);
    }
    all
}

/// Returns a sealed server on a copy of the storage, in which one bit of an entry is flipped.
async fn damaged(original: &Server, key: &str) -> Server {
    let storage = Arc::new(FlakyStorage::default());
    for (name, value) in entries(original).await {
        let mut value = value.to_vec();
        let middle = value.len() / 2;
        value[middle] ^= u8::from(name == key);
        storage.put(op(), &name, value.into()).await.unwrap();
    }
    let mut server = original.with_node(Server::node(storage.clone()).await);
    server.storage = storage;
    server
}

/// Works like [`damaged`], for the first key of the root namespace with this end, and unseals.
async fn unsealed(original: &Server, end: &str) -> Server {
    let is_meant = |key: &String| key.ends_with(end) && !key.starts_with("namespaces/");
    let key = entries(original).await.into_keys().find(is_meant).unwrap();
    let server = damaged(original, &key).await;
    server.unseal().await.unwrap();
    server
}

async fn call(server: &Server, token: &str, operation: Operation, path: &str) -> Result<Value> {
    send(server, TestRequest { token, ..TestRequest::new(operation, path) }).await
}

async fn send(server: &Server, request: TestRequest<'_>) -> Result<Value> {
    let mut response = server.send(request).await?;
    response.decode().unwrap();
    Ok(Value::Object(response.data.unwrap_or_default()))
}

/// Returns the namespace, mount and path of each entry that `sys/verify` reports.
async fn verify(server: &Server, token: &str) -> Vec<String> {
    let report = call(server, token, READ, "sys/verify").await.unwrap();
    let name = |it: &Value| {
        ["namespace", "mount", "path"].map(|name| it[name].as_str().unwrap()).join("|")
    };
    report["damaged"].as_array().unwrap().iter().map(name).collect()
}

/// Puts a sealed server into recovery mode, and returns its recovery token.
async fn recover(server: &Server) -> String {
    use base64::{
        Engine,
        prelude::{BASE64_STANDARD, BASE64_STANDARD_NO_PAD},
    };
    server.node.enter_recovery_mode();
    let attempt = call(server, "", WRITE, "sys/generate-recovery-token/attempt").await.unwrap();
    let key =
        json!({"key": BASE64_STANDARD.encode(server.key.expose()), "nonce": attempt["nonce"]});
    let update = TestRequest::new(WRITE, "sys/generate-recovery-token/update").with(key);
    let done = send(server, update).await.unwrap();
    let encoded = BASE64_STANDARD_NO_PAD.decode(done["encoded_token"].as_str().unwrap()).unwrap();
    let otp = attempt["otp"].as_str().unwrap();
    encoded.iter().zip(otp.bytes()).map(|(a, b)| char::from(a ^ b)).collect()
}

#[tokio::test]
async fn a_damaged_entry_disables_only_what_depends_on_it() {
    let (original, token) = filled().await;
    original.unseal().await.unwrap();
    assert_eq!(verify(&original, "").await, [""; 0]);
    let table = original.namespace().mounts.routes();
    let built_in: Vec<_> = table.all().iter().filter(|mount| mount.builtin).collect();
    let root_id = original.namespace().access.tokens.id(&original.root);
    original.node.seal().await.unwrap();
    let is_essential = |key: &str| {
        ["core/cluster/local/info", "sys/token/salt"].contains(&key)
            || built_in.iter().any(|it| key == format!("{}{}", it.class.records(), it.record.uuid))
    };
    let holds_keys = ["core/keyring", "core/hsm/barrier-unseal-keys", "core/seal-config"];
    for key in entries(&original).await.into_keys().filter(|key| !holds_keys.contains(&&**key)) {
        let server = damaged(&original, &key).await;
        if let Err(error) = server.unseal().await {
            assert!(is_essential(&key), "{key}: {}", error.with_cause());
            assert!(error.public.contains(&key) && error.public.contains("-recovery"), "{error}");
            continue;
        }
        assert!(!is_essential(&key), "{key}");
        assert!(call(&server, &token, READ, "kv/denied").await.is_err(), "{key}");
        if !key.ends_with(&root_id) {
            let mut failed = 0;
            for path in ["kv/a", "kv2/data/a", "team/kv/a"] {
                failed += usize::from(call(&server, "", READ, path).await.is_err());
            }
            assert!(failed <= 1, "{key}");
            // The unseal replaces some entries.
            let report = call(&server, "", READ, "sys/verify").await.unwrap();
            assert!(
                report["damaged"].as_array().unwrap().iter().all(|it| it["key"] == key),
                "{key}"
            );
        }
        server.node.seal().await.unwrap();
    }
}

#[tokio::test]
async fn a_damaged_secret_is_named_and_can_be_deleted() {
    let (original, _) = filled().await;
    let destroy = TestRequest::new(WRITE, "kv2/destroy/a").with(json!({"versions": [1]}));
    let replace = TestRequest::new(WRITE, "kv/a").with(json!({"k": "new"}));
    for (end, name, repair) in [
        ("/kv1/a", "|kv/|a", TestRequest::new(DELETE, "kv/a")),
        ("/kv1/a", "|kv/|a", replace),
        ("/versions/a/1", "|kv2/|data/a?version=1", destroy),
        ("/keys/a", "|kv2/|metadata/a", TestRequest::new(DELETE, "kv2/metadata/a")),
        ("/role/r", "|auth/approle/|role/r", TestRequest::new(DELETE, "auth/approle/role/r")),
    ] {
        let server = unsealed(&original, end).await;
        assert_eq!(verify(&server, "").await, [name]);
        send(&server, repair).await.unwrap();
        assert_eq!(verify(&server, "").await, [""; 0]);
        let has_role_id = entries(&server).await.keys().any(|key| key.contains("/role_id/"));
        assert_eq!(has_role_id, end != "/role/r");
        let has = async |end| entries(&server).await.keys().any(|key| key.ends_with(end));
        assert_eq!(has("/versions/a/1").await, !name.contains("kv2"), "{name}");
        assert!(has("/versions/a/b/1").await);
    }
    let is_in_team = |key: &String| key.starts_with("namespaces/") && key.ends_with("/kv1/a");
    let key = entries(&original).await.into_keys().find(is_in_team).unwrap();
    let server = damaged(&original, &key).await;
    let token = recover(&server).await;
    assert_eq!(verify(&server, &token).await, ["team/|kv/|a"]);
}

#[tokio::test]
async fn a_damaged_restriction_refuses_until_it_is_replaced() {
    let (original, token) = filled().await;
    let write = |path, data| TestRequest::new(WRITE, path).with(data);
    for (end, repair) in [
        ("sys/policy/deny", write("sys/policies/acl/deny", json!({"policy": DENY}))),
        ("sys/policy/default", write("sys/policies/acl/default", json!({"policy": DENY}))),
        ("rate-limit/r", write("sys/quotas/rate-limit/r", json!({"rate": 1000}))),
        ("rate-limit/r", TestRequest::new(DELETE, "sys/quotas/rate-limit/r")),
    ] {
        let server = unsealed(&original, end).await;
        let refused = call(&server, &token, READ, "kv/a").await.unwrap_err();
        assert!(refused.public.contains("damaged"), "{end}: {refused}");
        let outage = end.starts_with("rate").then_some(Fault::DAMAGED_RATE_LIMIT);
        assert_eq!(server.node.health().faults, Vec::from_iter(outage));
        send(&server, repair).await.unwrap();
        assert_eq!(health::conditions(&server.node.facts), []);
        call(&server, &token, READ, "kv/a").await.unwrap();
        assert_eq!(verify(&server, "").await, [""; 0]);
    }
    let server = unsealed(&original, "lease-count/l").await;
    let create = write("auth/token/create", json!({"ttl": "1h"}));
    server.check(create.clone(), Err(Code::Unavailable)).await;
    assert!(
        health::conditions(&server.node.facts)[0].is(Fault::DAMAGE)
            && server.node.outages().is_empty()
    );
    call(&server, &token, READ, "kv/a").await.unwrap();
    call(&server, "", DELETE, "sys/quotas/lease-count/l").await.unwrap();
    send(&server, create).await.unwrap();
    for (counter, change) in [
        ("sys/quotas/generation", write("sys/quotas/rate-limit/r", json!({"rate": 9}))),
        ("core/mount-generation", write("sys/mounts/new", json!({"type": "kv"}))),
    ] {
        let server = unsealed(&original, counter).await;
        send(&server, change).await.unwrap();
        assert_eq!(verify(&server, "").await, [""; 0]);
    }
}

#[tokio::test]
async fn a_damaged_mount_keeps_its_path_and_its_data() {
    let (original, _) = filled().await;
    original.unseal().await.unwrap();
    let record = original.namespace().mounts.at("kv").unwrap().record.clone();
    let (key, placeholder) =
        (format!("core/mounts/{}", record.uuid), format!("damaged-{}", record.uuid));
    let server = unsealed(&original, &key).await;
    assert_eq!(verify(&server, "").await, [format!("|{placeholder}/|{key}")]);
    let enable = TestRequest::new(WRITE, "sys/mounts/kv").with(json!({"type": "kv"}));
    let tune = format!("sys/mounts/{placeholder}/tune");
    for refused in [
        TestRequest::new(READ, "kv/a"),
        enable.clone(),
        TestRequest::new(WRITE, "sys/namespaces/kv"),
        TestRequest::new(WRITE, "sys/remount").with(json!({"from": "kv2", "to": "kv"})),
        TestRequest::new(WRITE, &tune).with(json!({"description": "new"})),
    ] {
        server.check(refused, Err(Code::Unavailable)).await;
    }
    call(&server, "", DELETE, &format!("sys/mounts/{placeholder}")).await.unwrap();
    send(&server, enable).await.unwrap();

    let server = damaged(&original, &key).await;
    let (token, path) = (recover(&server).await, format!("sys/raw/{key}"));
    let value = json!({"path": "kv/", "kind": "kv", "uuid": record.uuid, "accessor": "kv_1"});
    let repair = TestRequest::new(WRITE, &path).with(json!({"value": value.to_string()}));
    send(&server, TestRequest { token: &token, ..repair }).await.unwrap();
    let server = server.with_node(Server::node(server.storage.clone()).await);
    server.unseal().await.unwrap();
    server.check(TestRequest::new(READ, "kv/a"), Ok(("/data/k", json!("v")))).await;
}

#[tokio::test]
async fn recovery_mode_writes_only_while_no_node_is_active() {
    let service = InmemLock::new();
    let lock = || Lock::new(Arc::new(service.clone()), Duration::from_secs(60));
    let storage = Arc::default();
    let active = Server::cluster_node(&storage, lock(), "a").await;
    let active = Server::initialize(storage, active).await;
    while active.node.health_state() != HealthState::Active {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    let server = active.with_node(Server::cluster_node(&active.storage, lock(), "b").await);
    let (token, path) = (recover(&server).await, "sys/raw/sys/policy/default");
    for (token, operation, path, code) in [
        (&*server.root, READ, path, Code::PermissionDenied),
        (&token, READ, "sys/mounts", Code::Sealed),
        (&token, DELETE, "sys/raw/core/keyring", Code::InvalidRequest),
        (&token, WRITE, "sys/generate-recovery-token/attempt", Code::InvalidRequest),
        (&token, DELETE, path, Code::Unavailable),
    ] {
        assert_eq!(call(&server, token, operation, path).await.unwrap_err().code, code, "{path}");
    }
    assert!(server.unseal().await.unwrap_err().public.contains("recovery mode"));
    assert!(call(&server, &token, READ, path).await.unwrap()["value"].is_string());
    active.node.seal().await.unwrap();
    call(&server, &token, DELETE, path).await.unwrap();
    assert_eq!(call(&server, &token, READ, path).await.unwrap(), json!({}));
    assert_eq!(server.node.health_state(), HealthState::Sealed);
}
