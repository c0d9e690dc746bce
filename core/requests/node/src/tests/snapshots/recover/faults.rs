//! Tests of recoveries with crashes, small commits, concurrent writers and replication.

use std::collections::BTreeSet;

use replication::Kind::{Dr, Performance};
use serde_json::json;

use super::{assert_refused, content, fill, until_tidy};
use crate::tests::{
    server::{FlakyStorage, Server},
    site::Site,
    topology::assert_same_shared_data,
};

#[tokio::test]
async fn a_crash_at_any_commit_recovers_all_or_nothing() {
    for kind in ["mount", "kv"] {
        // No commit takes all versions of a secret.
        let mut site = Site::start_on("west", FlakyStorage::with_max_batch_bytes(24 << 10)).await;
        fill(&site, 9 << 10).await;
        let (saved, archive) = (content(&site).await, site.save_snapshot().await);
        let mut outcomes = BTreeSet::new();
        for crash in 1.. {
            site.write("kv/destroy/team/a", json!({"versions": [1, 3]})).await;
            site.delete("kv/metadata/team/b").await;
            let lost = content(&site).await;
            site.stop_workers();
            site.storage.reject_batch(crash);
            site.storage.disconnect_after_fault();
            let is_done =
                site.recover(&archive, json!({kind: "kv/", "overwrite": true})).await.is_ok();
            site.storage.reject_batch(0);
            site.restart().await;
            until_tidy(&site).await;
            let found = content(&site).await;
            assert!(found == saved || (found == lost && !is_done), "{kind}: commit {crash}");
            outcomes.insert((is_done, found == saved));
            if is_done {
                assert!(crash > 6, "{kind}: {crash}");
                break;
            }
        }
        // Only the recovery of secrets has commits after the deciding one.
        assert_eq!(outcomes.len(), if kind == "kv" { 3 } else { 2 }, "{outcomes:?}");
    }
}

#[tokio::test]
async fn a_long_history_fits_into_commits_with_few_writes() {
    let storage = FlakyStorage::default();
    storage.limit_batches(32);
    let site = Site::start_on("west", storage).await;
    site.write("sys/mounts/kv", json!({"type": "kv-v2"})).await;
    site.write("kv/config", json!({"max_versions": 70})).await;
    for number in 1..=70 {
        site.write("kv/data/a", json!({"data": {"k": number}})).await;
    }
    let archive = site.save_snapshot().await;
    site.delete("kv/metadata/a").await;
    site.recover(&archive, json!({"kv": "kv/a"})).await.unwrap();
    until_tidy(&site).await;
    for number in 1..=70 {
        let read = site.ask("", crate::tests::READ, "kv/data/a", json!({"version": number})).await;
        assert_eq!(read.unwrap()["data"]["k"], number);
    }
}

#[tokio::test]
async fn a_write_during_the_recovery_is_kept() {
    let server = Server::start().await;
    fill(&server, 1).await;
    let archive = server.save_snapshot().await;
    let race = async |data, path, written| {
        server.storage.block_return_at("versions/team/b/2");
        let write = async {
            server.storage.call_blocked().await;
            server.write(path, written).await;
            server.storage.unblock();
        };
        tokio::join!(server.recover(&archive, data), write).0
    };
    let (data, new) = (json!({"kv": "kv/", "overwrite": true}), json!({"data": {"k": "new"}}));
    let done = race(data, "kv/data/team/a", new).await.unwrap();
    assert_eq!([&done["recovered"], &done["skipped"]], [1, 1]);
    assert_eq!(server.read("kv/data/team/a").await["data"]["k"], "new");

    until_tidy(&server).await;
    let all = r#"path "*" { capabilities = ["create", "update", "delete", "sudo"] }"#;
    server.write("sys/policies/acl/p", json!({"policy": all})).await;
    let token = server.token(json!({"policies": ["p"]})).await;
    let denied = format!(r#"{all} path "kv/data/team/a" {{ capabilities = ["deny"] }}"#);
    let data = json!({"kv": "kv/", "overwrite": true, "token": token});
    assert_refused(race(data, "sys/policies/acl/p", json!({"policy": denied})).await, "changed");
    assert_eq!(server.read("kv/data/team/a").await["data"]["k"], "new");

    server.delete("sys/mounts/kv").await;
    until_tidy(&server).await;
    let raced = race(json!({"mount": "kv"}), "sys/mounts/kv", json!({"type": "totp"})).await;
    assert_refused(raced, "-overwrite");
    until_tidy(&server).await;
    assert_eq!(server.read("sys/mounts/kv").await["type"], "totp");
}

#[tokio::test]
async fn secondaries_get_a_recovered_mount_unless_it_is_filtered_or_local() {
    let west = Site::start("west").await;
    let (mut south, mut east) = (Site::start("south").await, Site::start("east").await);
    fill(&west, 1).await;
    south.join(Performance, &west).await;
    east.join(Dr, &west).await;
    for site in [&west, &south] {
        site.write("sys/mounts/own", json!({"type": "kv", "local": true})).await;
        site.write("own/a", json!({"k": site.name})).await;
        let archive = site.save_snapshot().await;
        site.delete("sys/mounts/own").await;
        site.recover(&archive, json!({"mount": "own"})).await.unwrap();
        site.delete("own/a").await;
        site.recover(&archive, json!({"kv": "own/a"})).await.unwrap();
        assert_eq!(site.read("own/a").await["k"], site.name);
    }
    let (saved, archive) = (content(&west).await, west.save_snapshot().await);
    let replace = json!({"mount": "kv", "overwrite": true});
    assert_refused(south.recover(&south.save_snapshot().await, replace.clone()).await, "primary");
    let recover = async |data| {
        west.delete("kv/metadata/team/a").await;
        west.recover(&archive, data).await.unwrap();
        south.catch_up(Performance, &west).await;
        until_tidy(&south).await;
    };
    for data in [replace.clone(), json!({"kv": "kv/team/"})] {
        recover(data).await;
        assert_eq!(content(&south).await, saved);
        assert_same_shared_data(&west, &south).await;
    }
    for mode in ["allow", "deny"] {
        let filter = json!({"mode": mode, "paths": ["kv/"]});
        west.write("sys/replication/performance/primary/paths-filter/south", filter).await;
        south.catch_up(Performance, &west).await;
        recover(replace.clone()).await;
        assert_eq!(content(&south).await == saved, mode == "allow");
    }
    east.catch_up(Dr, &west).await;
    east.operate("promote", json!({})).await.unwrap();
    east.until_active().await;
    east.server.root = west.root.clone();
    assert_eq!(content(&east).await, saved);
}
