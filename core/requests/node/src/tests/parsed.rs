//! Tests of reads that use the cache of parsed values and encoded responses.

use std::{sync::Arc, time::Duration};

use logical::{Envelope, Operation, Response, Wrap, WrapFormat};
use serde_json::{Value, json, value::RawValue};

use super::server::{FlakyStorage, Server, TestRequest};

/// Starts a server with the secret `kv/data/a`, with or without caches.
async fn start(is_cached: bool) -> Server {
    let storage = Arc::new(FlakyStorage::default());
    let node = match is_cached {
        true => Server::cached_node(Arc::clone(&storage)).await,
        false => Server::node(Arc::clone(&storage)).await,
    };
    let server = Server::initialize(storage, node).await;
    server.write("sys/mounts/kv", json!({"type": "kv-v2"})).await;
    server.write("kv/data/a", json!({"data": {"k": "hunter2", "version": 7}})).await;
    server
}

fn read() -> TestRequest<'static> {
    TestRequest::new(Operation::Read, "kv/data/a")
}

async fn encoded(server: &Server) -> Arc<RawValue> {
    server.send(read()).await.unwrap().encoded_data.unwrap()
}

fn body(response: &Response) -> Value {
    serde_json::to_value(Envelope { request_id: "", response }).unwrap()
}

#[tokio::test]
async fn reads_share_their_data_unless_the_cache_is_disabled() {
    for is_cached in [true, false] {
        let server = start(is_cached).await;
        assert_eq!(Arc::ptr_eq(&encoded(&server).await, &encoded(&server).await), is_cached);
        server.write("kv/metadata/a", json!({"custom_metadata": {"x": "y"}})).await;
        server.check(read(), Ok(("/metadata/custom_metadata/x", json!("y")))).await;
        server.write("kv/data/a", json!({"data": {"k": "new"}})).await;
        server.check(read(), Ok(("/data/k", json!("new")))).await;
    }
}

#[tokio::test]
async fn the_plaintext_of_a_secret_leaves_the_memory() {
    for event in ["destroy", "delete", "unmount", "reload", "standby", "seal"] {
        let server = start(true).await;
        let plaintext = Arc::downgrade(&encoded(&server).await);
        assert_eq!(plaintext.strong_count(), 1);
        let unsealed = Arc::clone(server.node.facts.state.load().unsealed().unwrap());
        let delete = |path| server.send(TestRequest::new(Operation::Delete, path));
        match event {
            "destroy" => server.write("kv/destroy/a", json!({"versions": [1]})).await,
            "delete" => drop(delete("kv/metadata/a").await.unwrap()),
            "unmount" => {
                delete("sys/mounts/kv").await.unwrap();
                let removed = async {
                    while plaintext.strong_count() > 0 {
                        tokio::time::sleep(Duration::from_millis(5)).await;
                    }
                };
                tokio::time::timeout(Duration::from_secs(30), removed).await.unwrap();
            }
            "reload" => {
                server.write_with_timeout(Operation::Update, "kv/config", json!({})).await;
                server.write("kv/config", json!({})).await;
            }
            "standby" => server.node.become_standby(&unsealed),
            _ => server.node.seal().await.unwrap(),
        }
        assert_eq!(plaintext.strong_count(), 0, "{event}");
    }
}

#[tokio::test]
async fn an_encoded_response_is_audited_and_wrapped() {
    let (server, folder) = (start(true).await, tempfile::tempdir().unwrap());
    let path = folder.path().join("audit.log");
    server.write("sys/audit/file", json!({"type": "file", "options": {"file_path": path}})).await;
    let want = body(&server.send(read()).await.unwrap())["data"].take();
    encoded(&server).await;
    let log = std::fs::read_to_string(&path).unwrap();
    let entry: Value = serde_json::from_str(log.lines().last().unwrap()).unwrap();
    let logged = &entry["response"]["data"];
    for name in ["k", "version"] {
        assert!(logged["data"][name].as_str().unwrap().starts_with("hmac-sha256:"), "{entry}");
    }
    assert!(logged["metadata"]["version"] == 1 && !log.contains("hunter2"), "{log}");

    let wrap = Some(Wrap { ttl: Duration::from_secs(60), format: WrapFormat::Token });
    let wrapped = server.send(TestRequest { wrap, ..read() }).await.unwrap();
    assert_eq!(body(&wrapped)["data"], Value::Null);
    let token = json!({"token": wrapped.wrap_info.unwrap().token.expose()});
    let unwrap = TestRequest::new(Operation::Update, "sys/wrapping/unwrap").with(token);
    server.check(unwrap, Ok(("", want))).await;
}
