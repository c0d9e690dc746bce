//! Tests of the request pipeline, also on a storage that times out after it has written.

use std::{sync::Arc, time::Duration};

use access::{LoginContext, TtlLimits};
use bytes::Bytes;
use logical::{Code, Login, Namespace, Operation, Wrap, WrapFormat};
use mount::TransactionView;
use plugin_api::{Op, Storage};
use serde_json::{Value, json};

use crate::{
    HealthState,
    tests::server::{FlakyStorage, Server, TestRequest},
};

mod audited;
mod checks;
mod classes;
mod cluster;
mod conflicts;
mod connection;
mod consequences;
mod copies;
mod damage;
mod data_format;
pub(crate) mod database;
mod endpoints;
mod engines;
mod flaky;
pub(crate) mod identity;
mod init;
mod intents;
mod joining;
mod keys;
mod large;
pub(crate) mod logins;
mod old_release;
mod parsed;
mod peer_unseal;
mod performance;
pub(crate) mod probe;
mod rekey;
mod removals;
mod replica;
mod revocation;
mod roles;
mod rollback;
mod round_trips;
mod seals;
mod server;
mod site;
mod slow;
mod snapshots;
mod spellings;
mod standby;
mod stream;
mod topology;
mod workers;

const READ: Operation = Operation::Read;
const WRITE: Operation = Operation::Update;
const LIST: Operation = Operation::List;

const OPERATOR: &str = r#"path "kv/*" { capabilities = ["create", "read", "update", "list"] }"#;

#[tokio::test]
async fn caches_are_reloaded_after_a_storage_timeout() {
    let server = Server::start().await;
    let mount = json!({"type": "kv"});
    server.write_with_timeout(WRITE, "sys/mounts/kv", mount).await;
    server.write("kv/a", json!({"k": "v"})).await;
    server.write("sys/policies/acl/p", json!({"policy": "path \"x\" {}"})).await;
    let token = server.token(json!({"policies": ["p"]})).await;
    let read = TestRequest { token: &token, ..TestRequest::new(READ, "kv/a") };
    server.check(read.clone(), Err(Code::PermissionDenied)).await;
    server.write_with_timeout(WRITE, "sys/policies/acl/p", json!({"policy": OPERATOR})).await;
    server.check(read.clone(), Ok(("/k", json!("v")))).await;
    let revoke = json!({"token": token});
    server.write_with_timeout(WRITE, "auth/token/revoke", revoke).await;
    server.check(read, Err(Code::PermissionDenied)).await;
    server.write_with_timeout(Operation::Delete, "sys/mounts/kv", json!({})).await;
    server.check(TestRequest::new(READ, "kv/a"), Err(Code::UnsupportedPath)).await;
}

#[tokio::test]
async fn an_invalid_activation_is_replaced_without_a_request() {
    let server = Server::start().await;
    let invalid = server.active();
    server.write_with_timeout(WRITE, "sys/mounts/kv", json!({"type": "kv"})).await;
    for _ in 0..500 {
        if !Arc::ptr_eq(&server.active(), &invalid) {
            return;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    panic!("the invalid activation still serves");
}

#[tokio::test]
async fn requests_fail_until_an_invalid_activation_is_replaced() {
    let server = Server::start().await;
    server.write("sys/mounts/kv", json!({"type": "kv"})).await;
    server.write("kv/a", json!({"k": "v"})).await;
    server.storage.time_out_next();
    server.storage.disconnect_after_fault();
    let unknown = Err(Code::Unconfirmed);
    server.check(TestRequest::new(WRITE, "kv/a").with(json!({"k": "w"})), unknown).await;
    let refused = Err(Code::Unavailable);
    server.check(TestRequest::new(READ, "kv/a"), refused.clone()).await;
    server.check(TestRequest::new(WRITE, "kv/a").with(json!({"k": "x"})), refused).await;
    server.storage.reconnect();
    server.check(TestRequest::new(READ, "kv/a"), Ok(("/k", json!("w")))).await;
}

#[tokio::test]
async fn a_retired_activation_cannot_commit() {
    let server = Server::start().await;
    let active = server.active();
    let (early, late) = (active.begin(), active.begin());
    early.put("local/early", Bytes::new());
    late.put("local/late", Bytes::new());
    active.commit(early).await.unwrap();
    active.gate.retire().await;
    assert_eq!(active.commit(late).await.unwrap_err().code, Code::Unavailable);
    assert!(active.begin().get("local/early").await.unwrap().is_some());
    assert!(active.begin().get("local/late").await.unwrap().is_none());
    active.commit(active.begin()).await.unwrap();
}

#[tokio::test]
async fn an_incomplete_initialization_counts_as_uninitialized() {
    let whole = Server::start().await.storage;
    let storage = Arc::new(FlakyStorage::default());
    let op = || Op::within(Duration::from_secs(1));
    for key in ["core/seal-config", "core/hsm/barrier-unseal-keys"] {
        let record = whole.get(op(), key).await.unwrap().unwrap().value;
        storage.put(op(), key, record).await.unwrap();
    }
    let node = Server::node(storage.clone()).await;
    assert_eq!(node.health().state, HealthState::Uninitialized);
    let status = node.seal_status();
    assert_eq!((status.initialized, status.shares, status.threshold), (false, 0, 0));
    let server = Server::initialize(storage.clone(), node).await;
    server.write("sys/mounts/kv", json!({"type": "kv"})).await;
    let node = Server::node(storage).await;
    assert_eq!(node.health().state, HealthState::Sealed);
}

/// Checks that unsealing with correct keys reports a damaged keyring as corrupt, and names its
/// storage entry.
#[tokio::test]
async fn a_damaged_keyring_is_reported_as_corrupt() {
    let op = || Op::within(Duration::from_secs(1));
    for (at, piece) in [(0, "corrupt"), (4, "corrupt"), (20, "corrupt"), (60, "corrupt")] {
        let server = Server::start().await;
        let keyring = server.storage.get(op(), "core/keyring").await.unwrap().unwrap();
        let mut keyring = keyring.value.to_vec();
        keyring[at] ^= 1;
        server.storage.put(op(), "core/keyring", keyring.into()).await.unwrap();
        let error = server.unseal_again().await.unwrap_err();
        assert_eq!(error.code, Code::Internal, "byte {at}: {error}");
        assert!(error.public.contains("core/keyring") && error.public.contains(piece), "{error}");
    }
}

#[tokio::test]
async fn secret_and_auth_mounts_show_the_same_version() {
    let server = Server::start().await;
    server.write("sys/mounts/kv", json!({"type": "kv"})).await;
    let mut versions = Vec::new();
    for path in ["sys/mounts", "sys/auth"] {
        let mounts = server.send(TestRequest::new(READ, path)).await.unwrap().data.unwrap();
        versions.extend(mounts.values().map(|mount| mount["running_plugin_version"].clone()));
    }
    assert_eq!(versions.len(), 5);
    let word = versions[0].as_str().unwrap();
    assert!(word.starts_with('v') && word.ends_with("+builtin.strongroom"), "{word}");
    assert!(versions.iter().all(|version| version == word), "{versions:?}");
}

#[tokio::test]
async fn policies_limit_and_filter_lists() {
    let server = Server::start().await;
    server.write("sys/mounts/kv", json!({"type": "kv-v2"})).await;
    for name in ["a", "b", "c", "d"] {
        server.write(&format!("kv/data/{name}"), json!({"data": {}})).await;
    }
    let policy = r#"
        path "kv/metadata/" { capabilities = ["list"] pagination_limit = 2 }
        path "kv/detailed-metadata/" {
            capabilities = ["list"]
            list_scan_response_keys_filter_path = "kv/data/{{ .key }}"
        }
        path "kv/detailed-metadata/none/" {
            capabilities = ["list"]
            list_scan_response_keys_filter_path = "kv/none/{{ .key }}"
        }
        path "kv/data/b" { capabilities = ["read"] }
        path "kv/data/d" { capabilities = ["deny"] }"#;
    server.write("sys/policies/acl/p", json!({ "policy": policy })).await;
    server.write("kv/data/none/x", json!({"data": {}})).await;
    let token = server.token(json!({"policies": ["p"]})).await;
    let list = |path| TestRequest { token: &token, ..TestRequest::new(LIST, path) };
    let keys = |keys: Value| Ok(("/keys", keys));
    server.check(list("kv/metadata/"), keys(json!(["a", "b"]))).await;
    let limit = |limit: u64| list("kv/metadata/").with(json!({ "limit": limit }));
    server.check(limit(1), keys(json!(["a"]))).await;
    server.check(limit(3), Err(Code::PermissionDenied)).await;
    server.check(list("kv/detailed-metadata/"), keys(json!(["b"]))).await;
    let info = server.send(list("kv/detailed-metadata/")).await.unwrap().data.unwrap();
    let named: Vec<_> = info["key_info"].as_object().unwrap().keys().collect();
    assert_eq!(named, ["b"]);
    server.check(list("kv/detailed-metadata/none/"), Ok(("", json!({})))).await;
}

/// Checks that a list is complete although the test storage returns at most two names per call.
#[tokio::test]
async fn lists_contain_all_pages() {
    let server = Server::start().await;
    server.write("sys/mounts/kv", json!({"type": "kv-v2"})).await;
    let names = ["a", "b", "c", "d", "e"];
    for name in names {
        server.write(&format!("kv/data/{name}"), json!({"data": {}})).await;
        server.write(&format!("cubbyhole/{name}"), json!({"k": "v"})).await;
    }
    for path in ["kv/metadata/", "kv/detailed-metadata/", "cubbyhole/"] {
        server.check(TestRequest::new(LIST, path), Ok(("/keys", json!(names)))).await;
    }
    let four = TestRequest::new(LIST, "kv/metadata/").with(json!({"limit": 4}));
    server.check(four, Ok(("/keys", json!(names[..4])))).await;
}

#[tokio::test]
async fn a_token_is_rejected_from_other_addresses() {
    let server = Server::start().await;
    let active = server.active();
    let transaction = active.begin();
    let view = TransactionView(&transaction);
    let login = Login { bound_cidrs: vec!["10.0.0.0/8".to_owned()], ..Login::default() };
    let limits = TtlLimits { default: Duration::from_secs(60), max: Duration::from_secs(60) };
    let at = LoginContext { path: "auth/test/login", limits, now: active.clock.now() };
    let (auth, _) = active.namespaces.root().access.tokens.login(&view, &login, at).await.unwrap();
    active.commit(transaction).await.unwrap();
    let request = TestRequest {
        token: auth.client_token.expose(),
        ..TestRequest::new(READ, "sys/internal/ui/mounts")
    };
    server.check(request, Err(Code::PermissionDenied)).await;
}

#[tokio::test]
async fn wrapping_tokens_in_both_formats() {
    let server = Server::start().await;
    server.write("sys/mounts/kv", json!({"type": "kv"})).await;
    server.write("kv/a", json!({"k": "v"})).await;
    for format in [WrapFormat::Token, WrapFormat::Jwt] {
        let wrap = Some(Wrap { ttl: Duration::from_secs(60), format });
        let wrapped =
            server.send(TestRequest { wrap, ..TestRequest::new(READ, "kv/a") }).await.unwrap();
        let token = wrapped.wrap_info.unwrap().token.expose().clone();
        let own =
            |operation, path| TestRequest { token: &token, ..TestRequest::new(operation, path) };
        // `sys/wrapping/lookup` requires no token, so it does not use up the wrapping token.
        for _ in 0..2 {
            let path = ("/creation_path", json!("kv/a"));
            server.check(own(READ, "sys/wrapping/lookup"), Ok(path)).await;
        }
        let shown = Ok(("/k", json!("v")));
        server.check(own(WRITE, "sys/wrapping/unwrap"), shown).await;
        server.check(own(WRITE, "sys/wrapping/unwrap"), Err(Code::InvalidRequest)).await;
        // A wrapping token gives no access to other paths.
        server.check(own(READ, "kv/a"), Err(Code::PermissionDenied)).await;
    }
}

#[tokio::test]
async fn wrapping_hides_the_warnings_of_the_header_and_the_body() {
    let server = Server::start().await;
    let revoke =
        || TestRequest::new(WRITE, "auth/token/revoke-accessor").with(json!({"accessor": "a"}));

    let plain = server.send(revoke()).await.unwrap();
    assert!(plain.warnings.header().is_some() && plain.warnings.has_body(), "{plain:?}");

    let wrap = Some(Wrap { ttl: Duration::from_secs(60), format: WrapFormat::Token });
    let wrapped = server.send(TestRequest { wrap, ..revoke() }).await.unwrap();
    assert!(wrapped.wrap_info.is_some() && wrapped.warnings.is_empty(), "{wrapped:?}");
}

/// Checks that an unwrapped response keeps its own TTL, whatever the TTL of the mount `sys/`.
#[tokio::test]
async fn unwrapping_keeps_the_ttl() {
    let server = Server::start().await;
    let config = json!({"max_lease_ttl": "8760h"});
    server.write("sys/mounts/kv", json!({"type": "kv", "config": config})).await;
    server.write("kv/a", json!({"k": "v", "ttl": "8760h"})).await;
    let wrap = Some(Wrap { ttl: Duration::from_secs(60), format: WrapFormat::Token });
    let wrapped =
        server.send(TestRequest { wrap, ..TestRequest::new(READ, "kv/a") }).await.unwrap();
    let token = wrapped.wrap_info.unwrap().token.expose().clone();
    let request = TestRequest { token: &token, ..TestRequest::new(WRITE, "sys/wrapping/unwrap") };
    let response = server.send(request).await.unwrap();
    assert_eq!(response.lease.unwrap().ttl, Duration::from_secs(8760 * 3600));
    assert!(response.warnings.body().is_empty(), "{:?}", response.warnings.body());
}

#[tokio::test]
async fn audit_entries_name_the_owner_of_a_new_token() {
    let server = Server::start().await;
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("audit.log");
    let options = json!({"type": "file", "options": {"file_path": path}});
    server.write("sys/audit/file", options).await;
    server.token(json!({"display_name": "bob"})).await;
    let text = std::fs::read_to_string(path).unwrap();
    let line: Value = serde_json::from_str(text.lines().last().unwrap()).unwrap();
    assert_eq!(line["response"]["auth"]["display_name"], "token-bob");
}

/// Checks that the future of a request stays small, because the server copies and wipes it for each
/// request. Rare steps must be boxed.
#[tokio::test]
async fn the_future_of_a_request_is_small() {
    let server = Server::start().await;
    let bytes = size_of_val(&*server.send(TestRequest::new(READ, "kv/a")));
    assert!(bytes <= 8 << 10, "the future has {bytes} bytes");
}

#[tokio::test]
async fn an_unknown_namespace_does_not_resolve_to_the_root() {
    let active = Server::start().await.active();
    assert!(active.locate(&Namespace::root(), "team/kv").await.unwrap().0.namespace.is_root());
    let error = active.locate(&Namespace::named("team"), "sys/mounts").await.err().unwrap();
    assert_eq!(error.code, Code::NotFound);
}

/// Returns the engines and auth methods of the program, and those of these tests.
fn backend_types() -> Vec<mount::BackendType> {
    let [auth, secret] = [mount::MountClass::Auth, mount::MountClass::Secret].map(logins::kind);
    let of_tests = [database::kind(), auth, secret, identity::directory::kind(), probe::kind()];
    of_tests.into_iter().chain(catalog::backend_types()).collect()
}
