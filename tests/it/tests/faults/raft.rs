//! Tests of the storage `raft` with a full disk and with damaged files.

use std::{fs, path::PathBuf};

use client::{ApiRequest, Client};
use serde_json::json;

use super::{assert_value, mount::Disk, mount_kv, read, write};
use crate::support::{RAFT, TestServer, cluster_listener, free_address};

/// Size of the test file system, which holds the files of the Raft storage and its reserve of 128
/// MiB.
const DISK: &str = "size=224m";
/// Number and size of the secrets that are only in the log when the disk becomes full.
const SECRETS: usize = 40;
const SECRET_BYTES: usize = 100 << 10;

#[tokio::test]
async fn a_full_disk_refuses_writes_and_serves_reads() {
    let Some(disk) = Disk::mount(DISK) else { return };
    let config = format!("storage \"raft\" {{ path = \"{}/data\" }}\n", disk.path().display());
    let (mut server, root, keys) =
        TestServer::unsealed_with_listener(&config, &cluster_listener()).await;
    mount_kv(&root).await;
    for number in 0..SECRETS {
        let secret = json!({"n": "x".repeat(SECRET_BYTES)});
        assert_eq!(write(&root, &format!("kv/large-{number}"), secret).await, 204);
    }
    assert_eq!(write(&root, "kv/before", json!({"n": "1"})).await, 204);
    for round in 0..2 {
        let filler = disk.fill();
        server
            .until("notice the full disk", async |_| {
                server.log().matches("it accepts no writes").count() > round
            })
            .await;
        is_refused(&root).await;
        let health = root.health().await.unwrap();
        assert!(health.status == 200 && health.text.contains(r#""problems":["storage"]"#));
        assert_value(&root, "kv/before", "1").await;
        assert_eq!(read(&root, "kv/during").await.0, 404);

        let file = server.folder().join("a.snap");
        crate::snapshots::run(&server, &keys.root_token, &["save"], &file);
        let mut restore = crate::snapshots::command(&server, &keys.root_token, &["restore"], &file);
        assert!(!restore.output().unwrap().status.success());
        assert_value(&root, "kv/before", "1").await;

        filler.remove();
        let after = format!("kv/after-{round}");
        server
            .until("accept writes again", async |_| {
                write(&root, &after, json!({"n": "3"})).await == 204
            })
            .await;
        assert_value(&root, &after, "3").await;
    }
    // A node writes an entry when it becomes active, so it waits for free space.
    let filler = disk.fill();
    server.kill_and_restart().await;
    server.client(None).unseal(&keys.keys[0]).await.unwrap();
    server.logged("this node cannot become active").await;
    let refused = root.send(&ApiRequest::get("kv/before")).await.unwrap().text;
    assert!(refused.contains("the disk of the storage is almost full"), "{refused}");
    filler.remove();
    server.active().await;
    for (path, n) in [("kv/before", "1"), ("kv/after-0", "3"), ("kv/after-1", "3")] {
        assert_value(&root, path, n).await;
    }
    assert_eq!(read(&root, "kv/during").await.0, 404);
}

#[tokio::test]
async fn a_change_of_the_members_does_not_stop_a_node_with_a_full_disk() {
    let Some(disk) = Disk::mount(DISK) else { return };
    let config = format!("storage \"raft\" {{ path = \"{}/data\" }}\n", disk.path().display());
    let (first, root, keys) =
        TestServer::unsealed_with_listener(&config, &cluster_listener()).await;
    let config = "storage \"raft\" {\n path = \"{folder}/data\"\n node_id = \"other\"\n}\n";
    let other = TestServer::with_listener(config, &cluster_listener()).await;
    let join = json!({"leader_api_addr": first.url(), "non_voter": true});
    other.client(None).write("sys/storage/raft/join", &join).await.unwrap();
    other.client(None).unseal(&keys.keys[0]).await.unwrap();
    let is_member = async |_: &Client| {
        read(&root, "sys/storage/raft/configuration").await.1.to_string().contains("\"other\"")
    };
    first.until("have the other member", is_member).await;
    for number in 0..SECRETS {
        let secret = json!({"n": "x".repeat(SECRET_BYTES)});
        assert_eq!(write(&root, &format!("cubbyhole/{number}"), secret).await, 204);
    }
    let filler = disk.fill();
    root.write("sys/storage/raft/remove-peer", &json!({"server_id": "other"})).await.unwrap();
    filler.remove();
    let writes = async |_: &Client| write(&root, "cubbyhole/a", json!({"n": "1"})).await == 204;
    first.until("accept writes again", writes).await;
}

/// Checks that a write fails, and that the response says why.
async fn is_refused(root: &Client) {
    let reply = root.send(&ApiRequest::put("kv/during", json!({"n": "2"}))).await.unwrap();
    assert_eq!(reply.status.as_u16(), 500, "{}", reply.text);
    assert!(reply.text.contains("the storage has no space left"), "{}", reply.text);
}

#[tokio::test]
async fn another_node_takes_over_from_an_active_node_with_a_full_disk() {
    let Some(disk) = Disk::mount(DISK) else { return };
    let config = format!("storage \"raft\" {{ path = \"{}/data\" }}\n", disk.path().display());
    let (first, root, keys) =
        TestServer::unsealed_with_listener(&config, &cluster_listener()).await;
    mount_kv(&root).await;
    let mut others = Vec::new();
    for _ in 0..2 {
        let config = "storage \"raft\" { path = \"{folder}/data\" }\n";
        let other = TestServer::launch_at(free_address(), config, &cluster_listener(), Vec::new());
        other.ready().await;
        let join = json!({"leader_api_addr": first.url()});
        other.client(None).write("sys/storage/raft/join", &join).await.unwrap();
        other.client(None).unseal(&keys.keys[0]).await.unwrap();
        others.push(other);
    }
    let client = others[0].client(Some(&keys.root_token));
    let tolerates = async |count: u64| {
        let state = read(&client, "sys/storage/raft/autopilot/state").await.1;
        let healthy = state["healthy"] == (count == 1);
        healthy && state["failure_tolerance"] == count
    };
    first.until("have three voters", async |_| tolerates(1).await).await;

    let filler = disk.fill();
    first.logged("so another node takes over").await;
    first
        .until("accept writes", async |_| write(&client, "kv/a", json!({"n": "1"})).await == 204)
        .await;
    let report = read(&client, "sys/ha-status/connectivity").await.1.to_string();
    assert!(report.contains("the disk of the storage is almost full"), "{report}");
    first.until("count as unhealthy", async |_| tolerates(0).await).await;
    filler.remove();
    first.until("count as healthy again", async |_| tolerates(1).await).await;
    assert_value(&root, "kv/a", "1").await;
}

#[tokio::test]
async fn a_damaged_log_stops_the_server_only_if_writes_are_lost() {
    let (mut server, root, keys) =
        TestServer::unsealed_with_listener(RAFT, &cluster_listener()).await;
    mount_kv(&root).await;
    assert_eq!(write(&root, "kv/a", json!({"n": "1"})).await, 204);
    assert!(server.stop().success());
    let files = fs::read_dir(server.folder().join("data/raft/log")).unwrap();
    let file: PathBuf = files.map(|it| it.unwrap().path()).min().unwrap();
    let mut content = fs::read(&file).unwrap();
    fs::write(&file, &content[..500]).unwrap();
    let problem = format!("the Raft log {} is cut off at byte 500", file.display());
    is_not_started(&mut server, &[&problem, "restore a snapshot", "peers.json"]).await;

    content[10] ^= 1;
    fs::write(&file, content).unwrap();
    assert!(server.starts().await);
    server.logged("is repaired: no write is lost").await;
    server.unseal(&keys).await;
    assert_value(&root, "kv/a", "1").await;
}

#[tokio::test]
async fn a_damaged_database_stops_the_server_with_the_remedy() {
    let (mut server, root, _keys) =
        TestServer::unsealed_with_listener(RAFT, &cluster_listener()).await;
    mount_kv(&root).await;
    assert!(server.stop().success());
    let file = server.folder().join("data/raft/state.redb");
    let content = fs::read(&file).unwrap();
    for damaged in [&content[..content.len() / 2], b"", b"something else"] {
        fs::write(&file, damaged).unwrap();
        println!("{} of {} bytes", damaged.len(), content.len());
        is_not_started(&mut server, &["state.redb is damaged", "restore a snapshot"]).await;
    }
    fs::write(&file, content).unwrap();
    assert!(server.starts().await);
}

/// Starts a server, which must end with an error message that contains these texts.
async fn is_not_started(server: &mut TestServer, texts: &[&str]) {
    assert!(!server.starts().await, "the server uses a damaged file");
    let log = server.log();
    let error = log.lines().last().unwrap();
    assert!(texts.iter().all(|text| error.contains(text)), "{error}");
}
