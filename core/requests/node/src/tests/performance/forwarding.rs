//! Tests of shared writes on a performance secondary, and of `X-Vault-Index`.

use std::{pin::pin, sync::Arc, time::Duration};

use activation::performance::index::HEADER;
use base64::prelude::{BASE64_STANDARD, Engine};
use logical::{Code, Response, Result, Wrap, WrapFormat};
use replication::Kind::Performance;
use serde_json::{Value, json};
use storage::InmemLock;

use super::{assert_refused, pair, take_away};
use crate::{
    Forward, Lock,
    tests::{
        READ, WRITE,
        database::Database,
        server::TestRequest,
        site::{Site, until},
        topology::{add_standby, assert_same_shared_data},
    },
};

const WRITER: &str = r#"path "kv/*" { capabilities = ["create", "update"] }"#;

fn write(path: &str, data: Value) -> TestRequest<'_> {
    TestRequest::new(WRITE, path).with(data)
}

async fn read_with_index(site: &Site, path: &str, index: &str) -> Result<Response> {
    let mut request = site.request(&TestRequest::new(READ, path));
    request.headers.push((HEADER.to_owned(), index.to_owned()));
    site.node.handle(request).await
}

#[tokio::test]
async fn both_clusters_audit_a_forwarded_write_and_the_secondary_counts_the_use() {
    let (west, south) = pair().await;
    let folder = tempfile::tempdir().unwrap();
    for site in [&west, &south] {
        let options = json!({"file_path": folder.path().join(site.name)});
        site.write("sys/audit/file", json!({"type": "file", "local": true, "options": options}))
            .await;
    }
    south.write("sys/policies/acl/writer", json!({"policy": WRITER})).await;
    let token = south.token(json!({"policies": ["writer"], "num_uses": 2})).await;
    south.call("kv/audited", &token, json!({"k": "hidden"})).await.unwrap();
    south.call("kv/b", &token, json!({"k": "last"})).await.unwrap();
    let refused = south.call("kv/b", &token, json!({"k": "more"})).await;
    assert_refused(refused, Code::PermissionDenied, "permission denied");
    assert_eq!(west.read("kv/b").await["k"], "last");
    let entries = ["west", "south"].map(|name| {
        let text = std::fs::read_to_string(folder.path().join(name)).unwrap();
        assert!(!text.contains("hidden") && !text.contains(&token));
        let all = text.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
        let own = all.filter(|entry| entry["request"]["path"] == "kv/audited");
        Vec::from_iter(
            own.map(|it| json!([it["type"], it["request"]["id"], it["auth"]["policies"]])),
        )
    });
    assert_eq!((entries[0].len(), &entries[0]), (2, &entries[1]));
    assert_eq!(entries[0][0][2], json!(["default", "writer"]));
    let options = json!({"file_path": folder.path().join("shared")});
    south.write("sys/audit/shared", json!({"type": "file", "options": options})).await;
    south.read("kv/only-read-here").await;
    let shared = std::fs::read_to_string(folder.path().join("shared")).unwrap();
    assert!(shared.contains("kv/only-read-here"));
    assert_eq!(west.read("sys/audit").await["shared/"]["local"], false);
    south.delete("sys/audit/file").await;
    assert_eq!(west.read("sys/audit").await["file/"]["local"], true);
}

#[tokio::test]
async fn the_cluster_that_commits_a_copy_audits_its_effects() {
    let (west, south) = pair().await;
    let folder = tempfile::tempdir().unwrap();
    for (site, name) in [(&west, "west"), (&south, "south")] {
        let options = json!({"file_path": folder.path().join(name)});
        let device = json!({"type": "file", "local": true, "options": options});
        site.write("sys/audit/file", device).await;
    }
    south.write("sys/mounts/own", json!({"type": "kv", "local": true})).await;

    let token = south.token(json!({"display_name": "ana"})).await;
    for destination in ["kv/b", "own/b"] {
        let paths = json!({"source": "kv/a", "destination": destination});
        south.call("sys/kv/copy", &token, paths).await.unwrap();
    }

    for (name, destination) in [("west", "kv/b"), ("south", "own/b")] {
        let log = std::fs::read_to_string(folder.path().join(name)).unwrap();
        let mut paths = Vec::new();
        for line in log.lines().filter(|line| line.contains("parent_id")) {
            let entry: serde_json::Value = serde_json::from_str(line).unwrap();
            assert_eq!(entry["auth"]["display_name"], "token-ana");
            if entry["response"].is_object() && entry["error"].is_null() {
                paths.push(entry["request"]["path"].clone());
            }
        }
        assert_eq!(paths, ["kv/a", destination], "{name}");
    }
}

#[tokio::test]
async fn a_local_audit_device_works_and_is_disabled_after_the_primary_has_taken_its_name() {
    let (west, south) = pair().await;
    let folder = tempfile::tempdir().unwrap();
    for (site, name) in [(&south, "local"), (&west, "shared")] {
        let options = json!({"file_path": folder.path().join(name)});
        let device = json!({"type": "file", "local": name == "local", "options": options});
        site.write("sys/audit/file", device).await;
    }
    south.catch_up(Performance, &west).await;
    let devices_that_log = async |path: &str| {
        south.read(path).await;
        let text = |name| std::fs::read_to_string(folder.path().join(name)).unwrap();
        ["local", "shared"]
            .into_iter()
            .filter(|name| text(*name).contains(path))
            .collect::<Vec<_>>()
    };
    assert_eq!(devices_that_log("kv/one").await, ["local", "shared"]);
    south.delete("sys/audit/file").await;
    assert_eq!(devices_that_log("kv/two").await, ["shared"]);
    for site in [&west, &south] {
        assert_eq!(site.read("sys/audit").await["file/"]["local"], false);
    }
    assert_same_shared_data(&west, &south).await;
}

#[tokio::test]
async fn the_secondary_wraps_the_response_of_the_primary() {
    let (west, south) = pair().await;
    let wrap = Some(Wrap { ttl: Duration::from_secs(60), format: WrapFormat::Token });
    let request = TestRequest { wrap, ..write("identity/entity", json!({"name": "ann"})) };
    let response = south.send(request).await.unwrap();
    assert!(response.data.is_none() && response.headers.contains_key(HEADER));
    let token = json!({"token": response.wrap_info.unwrap().token.expose()});
    assert!(west.call("sys/wrapping/unwrap", "", token.clone()).await.is_err());
    let id = &south.create("sys/wrapping/unwrap", token).await["id"];
    assert_eq!(&west.read("identity/entity/name/ann").await["id"], id);
}

#[tokio::test]
async fn a_secondary_that_is_behind_says_so_and_the_primary_checks_the_policies() {
    let (west, south) = pair().await;
    south.write("sys/policies/acl/writer", json!({"policy": WRITER})).await;
    let token = south.token(json!({"policies": ["writer"]})).await;
    *south.active().performance.commit_wait_max.lock() = Duration::from_millis(20);
    south.storage.block_at("/late");
    let first = west.send(write("kv/late", json!({"k": "v"}))).await.unwrap();
    south.storage.call_blocked().await;
    west.delete("sys/policies/acl/writer").await;
    let (read, forwarded) = tokio::join!(
        read_with_index(&south, "kv/a", &first.headers[HEADER]),
        south.send(write("kv/a", json!({"k": "second"}))),
    );
    assert_refused(read, Code::PreconditionFailed, "required index state not present");
    let forwarded = forwarded.unwrap();
    assert!(forwarded.warnings.body()[0].contains("has not received it yet"));
    assert_eq!(south.read("kv/a").await["k"], "first");
    assert_refused(south.call("kv/c", &token, json!({"k": 1})).await, Code::PermissionDenied, "");
    south.storage.unblock();
    let read = loop {
        match read_with_index(&south, "kv/a", &forwarded.headers[HEADER]).await {
            Err(error) if error.code == Code::PreconditionFailed => {}
            read => break read.unwrap(),
        }
    };
    assert_eq!(read.members().unwrap().unwrap()["k"], "second");
}

#[tokio::test]
async fn foreign_indexes_are_ignored_and_malformed_ones_refused() {
    let (west, south) = pair().await;
    let index = &west.send(write("kv/a", json!({"k": 2}))).await.unwrap().headers[HEADER];
    south.catch_up(Performance, &west).await;
    let text = String::from_utf8(BASE64_STANDARD.decode(index).unwrap()).unwrap();
    let parts: Vec<&str> = text.split(':').collect();
    let encode = |text: String| BASE64_STANDARD.encode(text);
    let foreign = encode("v1:5b2f-11aa:9:99999999:00".to_owned());
    for accepted in [index.clone(), format!(" {index}, {foreign}"), String::new()] {
        read_with_index(&south, "kv/a", &accepted).await.unwrap();
    }
    let changed = encode(format!("v1:{}:0:99999999:{}", parts[1], parts[4]));
    let (many, long) = (vec![index.as_str(); 17].join(","), "A".repeat(1024));
    for refused in [changed, "?".to_owned(), encode("v2:a:1:1:00".to_owned()), many, long] {
        let read = read_with_index(&south, "kv/a", &refused).await;
        assert_refused(read, Code::InvalidRequest, "X-Vault-Index is malformed");
    }
    let alone = Site::start("alone").await;
    assert!(alone.send(write("cubbyhole/a", json!({"k": 1}))).await.unwrap().headers.is_empty());
}

#[tokio::test]
async fn a_write_whose_answer_is_lost_is_never_sent_again() {
    let (west, south) = pair().await;
    let database = Database::mount(&south).await;
    // The link breaks while the primary commits.
    west.storage.block_return_at("/counter");
    let mut request = pin!(south.call("db/slow", "", json!({})));
    tokio::select! {
        _ = &mut request => panic!("the primary has answered"),
        () = west.storage.call_blocked() => {}
    }
    west.active().links.close_all(Performance);
    assert_refused(request.await, Code::Unconfirmed, "may have taken effect");
    west.storage.unblock();
    // The primary finishes the request, although nobody gets its answer.
    let prefix = south.namespace().mounts.at("db").unwrap().data_prefix().to_owned();
    until("the write has arrived", async || south.names(&prefix).await == ["counter"]).await;
    assert_eq!(database.count("count_slowly"), 1);
}

#[tokio::test]
async fn without_its_primary_a_secondary_serves_all_but_shared_writes() {
    let (mut west, mut south) = pair().await;
    south.write("sys/auth/dir", json!({"type": "directory"})).await;
    let known = south.log_in("auth/dir/login", json!({"user": "ann"})).await.unwrap();
    let index = &south.send(write("kv/a", json!({"k": "second"}))).await.unwrap().headers[HEADER];
    take_away(&west, &south).await;
    south.restart().await;
    read_with_index(&south, "kv/a", index).await.unwrap();
    assert_eq!(south.read("kv/a").await["k"], "second");
    let again = south.log_in("auth/dir/login", json!({"user": "ann"})).await.unwrap();
    assert_eq!(again.entity_id, known.entity_id);
    south.write("sys/mounts/own", json!({"type": "kv", "local": true})).await;
    south.write("own/a", json!({"k": "v"})).await;
    let text = "nothing was changed: this cluster is not connected to its primary";
    assert_refused(south.call("kv/a", "", json!({"k": 3})).await, Code::Unavailable, text);
    let new = south.log_in("auth/dir/login", json!({"user": "bob"})).await;
    assert_refused(new, Code::Unavailable, "entity is new");
    west.restart().await;
    south.catch_up(Performance, &west).await;
    south.write("kv/a", json!({"k": "third"})).await;
    assert_eq!(west.read("kv/a").await["k"], "third");
}

#[tokio::test]
async fn raw_writes_are_not_forwarded() {
    let (west, south) = pair().await;
    let raw = south.call("sys/raw/sys/policy/stray", "", json!({"value": "{}"})).await;
    assert_refused(raw, Code::InvalidRequest, "send the request to the primary");
    assert!(west.active().barrier.get("sys/policy/stray").await.unwrap().is_none());
}

#[tokio::test]
async fn a_standby_of_the_secondary_follows_the_primary_and_leaves_indexes_to_the_active_node() {
    let lock = InmemLock::default();
    let lock = || Lock::new(Arc::new(lock.clone()), Duration::from_secs(600));
    let west = Site::start("west").await;
    let mut south = Site::start_with("south", false, Some(lock())).await;
    south.join(Performance, &west).await;
    let standby = add_standby(&mut south.server, lock()).await;
    south.write("sys/mounts/kv", json!({"type": "kv"})).await;
    south.write("sys/auth/dir", json!({"type": "directory"})).await;
    let auth = south.log_in("auth/dir/login", json!({"user": "ann"})).await.unwrap();
    for value in 0..3 {
        south.write("kv/a", json!({"k": value})).await;
        assert_eq!(south.read("kv/a").await["k"], value);
    }
    assert!(south.may_read(auth.client_token.expose(), super::OWN_TOKEN).await);
    assert_eq!(standby.answered(), 4);
    south.delete("sys/auth/dir").await;
    assert!(!south.may_read(auth.client_token.expose(), super::OWN_TOKEN).await);
    south.read("kv/a").await;
    let mut request = south.request(&TestRequest::new(READ, "kv/a"));
    request.headers.push((HEADER.to_owned(), "any".to_owned()));
    assert_eq!(standby.node.handle_on_standby(request).await.unwrap_err(), Forward::Endpoint);
}
