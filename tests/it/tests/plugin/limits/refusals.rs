//! Tests of limits that are too low: no cluster begins on them, but existing data opens.

use std::{fs, process::Command};

use client::{ApiRequest, InitRequest};
use serde_json::json;

use super::{BYTES, KEY, SNAPSHOT, VALUE, WRITES, build, limits, restore, save, start, write};
use crate::{
    diagnose::diagnose,
    migration::command::{Migration, local},
    plugin::projects::{CommandOutput, Projects},
    support::{FILE, RAFT, TestServer, binary, cluster_listener, mount_kv},
};

const LOW: &str = "max_entry_size = 65535\n}";
const PROBLEM: &str = "has a max_value_bytes of 65535, but the server needs at least 65536; raise \
                       its setting max_entry_size";

#[tokio::test]
async fn the_suite_and_an_initialization_refuse_the_same_limits() {
    let projects = Projects::new();
    let file = build(&projects);
    let test = |limits| {
        projects.run(&format!("test -volatile -only=S12 {file}"), |it| _ = it.envs(limits))
    };

    test(limits(KEY, VALUE, 2, KEY + VALUE)).exits(0).prints(&["S12 pass"]);
    for (low, problem) in [
        (limits(KEY - 1, VALUE, WRITES, BYTES), "max_key_bytes of 254, but the server needs"),
        (limits(KEY, VALUE - 1, WRITES, BYTES), "max_value_bytes of 65535, but the server needs"),
        (limits(KEY, VALUE, 2, KEY + VALUE - 1), "max_batch_bytes of 65790, but the server needs"),
    ] {
        test(low.clone()).exits(2).prints(&["S12", problem]);

        let server = start(&file, low.clone()).await;
        let error = server.client(None).init(&InitRequest::shamir(1, 1)).await.err().unwrap();
        assert!(error.to_string().contains(problem), "{error}");
        diagnose(server.config(), &[], &low).expect("Check Storage", "fail", problem);
    }
}

#[tokio::test]
async fn a_new_node_with_low_limits_neither_initializes_nor_joins_nor_takes_a_migration() {
    let low = RAFT.replace(" }", &format!("\n{LOW}"));
    let node = TestServer::with_listener(&low, &cluster_listener()).await;
    let client = node.client(None);
    let error = client.init(&InitRequest::shamir(1, 1)).await.err().unwrap();
    assert!(error.to_string().contains(PROBLEM), "{error}");

    let (mut source, _, keys) = TestServer::unsealed(FILE).await;
    let join = json!({"leader_api_addr": source.url()});
    let error = client.write("sys/storage/raft/join", &join).await.unwrap_err();
    assert!(error.to_string().contains(PROBLEM), "{error}");

    assert!(source.stop().success());
    let from = local("file", &source.folder().join("data"));
    let to = local("raft", &source.folder().join("new"));
    let printed = Migration::new(&from, &to.replace('}', LOW)).ends_with(2, &[]);
    assert!(printed.contains(PROBLEM), "{printed}");

    // Both storages are as they were.
    source.start_again().await;
    source.unseal(&keys).await;
    assert!(source.stop().success());
    Migration::new(&from, &to).succeeds();
}

#[tokio::test]
async fn existing_data_opens_with_low_limits_but_takes_no_data_of_another_cluster() {
    let (mut server, root, keys) =
        TestServer::unsealed_with_listener(RAFT, &cluster_listener()).await;
    let config = fs::read_to_string(server.config()).unwrap();
    fs::write(server.config(), config.replacen(" }", &format!("\n{LOW}"), 1)).unwrap();
    server.restart().await;
    server.unseal(&keys).await;
    server.logged(PROBLEM).await;
    mount_kv(&root).await;
    write(&root, "kv/a", json!({"k": "v"})).await;
    diagnose(server.config(), &[], &[]).expect("Check Storage", "warn", PROBLEM);

    // `operator move` asks this before it changes anything.
    let shown = root.read("sys/storage/limits").await.unwrap().unwrap();
    assert!(shown.text.contains(PROBLEM), "{}", shown.text);
    let enable = ApiRequest::put("sys/replication/dr/secondary/enable", json!({"token": "a"}));
    let refused = root.send(&enable).await.unwrap();
    assert!(refused.status == 400 && refused.text.contains(PROBLEM), "{}", refused.text);

    let (own, foreign) = (server.folder().join("own.snap"), server.folder().join("foreign.snap"));
    let (_other, other_root, _) = TestServer::unsealed(FILE).await;
    save(&other_root, &foreign).await;
    save(&root, &own).await;
    let force = format!("{SNAPSHOT}-force");
    let refused = restore(&root, &force, &foreign).await;
    assert!(refused.status == 400 && refused.text.contains(PROBLEM), "{}", refused.text);
    restore(&root, &force, &own).await.check().unwrap();
    server.active().await;
    root.read("kv/a").await.unwrap().unwrap();

    assert!(server.stop().success());
    let mut offline = Command::new(binary());
    offline.args(["operator", "snapshot", "restore", "-config"]).arg(server.config()).arg(own);
    offline.env("STATE_DIRECTORY", server.folder());
    CommandOutput::of(&mut offline).exits(0);
}
