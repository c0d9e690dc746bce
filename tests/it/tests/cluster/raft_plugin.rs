//! Tests of Raft as a native plugin: `tests/it/examples/raft_plugin.rs`.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use serde_json::{Value, json};

use super::{
    combinations::raft_lock,
    faults::RAFT_FAULTS,
    linearizability,
    nodes::{Cluster, NODES},
    raft::{RaftSettings, node_id},
    store::{Store, StoreKind},
    workload::Workload,
};
use crate::{
    plugin::projects::plugin_stanza,
    support::{TestServer, binary, cluster_listener, mount_kv},
};

pub(crate) fn library() -> PathBuf {
    let profile = std::env::current_exe().unwrap().ancestors().nth(2).unwrap().to_owned();
    let path = profile.join("examples/libraft_plugin.so");
    assert!(path.exists(), "run: cargo build --package it --example raft_plugin");
    path
}

fn stanza(name: &str, file: &Path) -> String {
    plugin_stanza("storage", name, file, "trust = \"full\"")
}

pub(super) async fn start(nodes: usize) -> Cluster {
    let stanzas = &stanza("raft", &library());
    Cluster::start_raft_with(&RaftSettings { stanzas, ..RaftSettings::new(nodes) }).await
}

fn edit_config(server: &TestServer, edit: impl Fn(&str) -> String) {
    let config = fs::read_to_string(server.config()).unwrap();
    fs::write(server.config(), edit(&config)).unwrap();
}

/// Returns how the active node has loaded Raft.
async fn loader(cluster: &Cluster) -> Value {
    let active = &cluster[cluster.active().await];
    let status = active.root.read("sys/plugins/runtime/raft").await.unwrap().unwrap();
    status.data().unwrap()["loader"].clone()
}

/// Runs a command in the folder of a server, and checks its exit code and a text that it prints.
async fn run(server: &TestServer, token: &str, line: &str, codes: &[i32], text: &str) {
    let mut command = Command::new(binary());
    command.args(line.split(' ')).current_dir(server.folder());
    command.env_clear().env("HOME", server.folder());
    command.env("STRONGROOM_ADDR", server.url()).env("STRONGROOM_TOKEN", token);

    // The proxies of a cluster keep running in the meantime.
    let output = tokio::task::spawn_blocking(move || command.output()).await.unwrap().unwrap();
    let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    let words = printed.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(codes.contains(&output.status.code().unwrap()), "{line}: {printed}");
    assert!(words.contains(text), "{line}: {printed}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn a_cluster_changes_its_form_one_node_at_a_time_under_load() {
    let mut cluster = Cluster::start_raft(NODES).await;
    let plugin = stanza("raft", &library());
    let mut workload = Workload::start(&cluster).await;

    for number in 0..NODES {
        edit_config(&cluster[number].server, |config| format!("{config}{plugin}"));
        cluster.end("TERM", &[number]);
        cluster.restart(number).await;
        workload.survive("a change to the plugin").await;
    }
    assert_eq!(loader(&cluster).await, "native");

    let active = cluster.active().await;
    edit_config(&cluster[active].server, |config| config.replace(&plugin, ""));
    cluster.kill(active);
    cluster.restart(active).await;
    workload.survive("a crash, and a change to the bundled provider").await;

    workload.finish().await;
    cluster.all_vote().await;
    for node in cluster.nodes() {
        let log = node.server.log();
        let is_noise = |line: &&str| line.contains("openraft") && !line.contains("ERROR");
        assert_eq!(log.lines().find(is_noise), None);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn members_change_and_a_snapshot_is_restored() {
    let mut cluster = start(2).await;
    let token = cluster.keys.root_token.clone();
    cluster.put(0, "saved").await;

    let active = cluster.active().await;
    let server = &cluster[active].server;
    run(server, &token, "operator raft snapshot save a.snap", &[0], "").await;
    cluster.put(active, "later").await;
    run(server, &token, "operator raft snapshot restore a.snap", &[0], "").await;
    cluster.wait_until_serving().await;
    cluster.assert_value(1 - active, "saved").await;

    let survivor = 1 - cluster.active().await;
    cluster.put(survivor, "last").await;
    cluster.kill(1 - survivor);
    let take_over = "operator raft take-over -yes";
    run(&cluster[survivor].server, &token, take_over, &[0], "was removed").await;
    assert_eq!(cluster.members().await, [(node_id(survivor), true)].into());

    fs::remove_dir_all(cluster[1 - survivor].server.folder().join("data")).unwrap();
    cluster.restart(1 - survivor).await;
    cluster.all_vote().await;
    cluster.assert_value(1 - survivor, "last").await;

    cluster.change_member("remove-peer", 1 - survivor).await;
    cluster[1 - survivor].server.logged("this node was removed from the cluster").await;
}

#[tokio::test]
async fn the_offline_commands_know_a_clustered_plugin_of_any_name() {
    let plugin = stanza("quorum", &library());
    let storage = "storage \"quorum\" {\n path = \"{folder}/data\"\n ha_enabled = true\n \
                   max_entry_size = 4194304\n \
                   retry_join { leader_api_addr = \"http://127.0.0.1:1\" }\n}\n";
    let (mut server, root, keys) =
        TestServer::unsealed_with_listener(&format!("{plugin}{storage}"), &cluster_listener())
            .await;
    let token = &keys.root_token;

    mount_kv(&root).await;
    let saved = json!({"value": "larger than the default limit".repeat(50_000)});
    root.write("kv/app", &saved).await.unwrap();
    run(&server, token, "operator snapshot save a.snap", &[0], "").await;
    root.write("kv/app", &json!({"value": "later"})).await.unwrap();

    let diagnose = "operator diagnose -config=server.hcl -skip=listener";
    run(&server, "", diagnose, &[0, 2], "storage \"quorum\" has valid settings").await;
    assert!(server.stop().success());
    run(&server, "", "operator snapshot restore -config=server.hcl a.snap", &[0], "").await;

    let migrate = async |from: &str, to: &str| {
        let config = format!(
            "{plugin}storage_source {from}\nstorage_destination {to}\n\
             cluster_addr = \"https://127.0.0.1:1\"\n"
        );
        fs::write(server.folder().join("migrate.hcl"), config).unwrap();
        run(&server, "", "operator migrate -config=migrate.hcl", &[0], "Success!").await;
    };
    let quorum = |path: &str| format!("\"quorum\" {{ path = {path:?} max_entry_size = 4194304 }}");
    migrate(&quorum("data"), &quorum("copy")).await;
    fs::remove_dir_all(server.folder().join("data")).unwrap();
    migrate(&quorum("copy"), &quorum("data")).await;

    server.start_again().await;
    server.unseal(&keys).await;
    let found = root.read("kv/app").await.unwrap().unwrap();
    assert_eq!(found.data(), Some(&saved));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reload_says_that_another_file_needs_a_restart() {
    let cluster = start(1).await;
    let server = &cluster[0].server;

    let file = server.folder().join("new.so");
    fs::write(&file, [fs::read(library()).unwrap(), vec![0]].concat()).unwrap();
    let old = stanza("raft", &library());
    edit_config(server, |config| config.replace(&old, &stanza("raft", &file)));

    server.reload().await;
    let says_so = |line: &str| line.contains("restart") && line.contains("storage");
    assert!(server.log().lines().any(says_so), "{}", server.log());
    cluster.put(0, "still written").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn the_plugin_is_the_ha_lock_of_another_storage() {
    let etcd = Store::start(StoreKind::Etcd).await;
    let storage = etcd.stanza("storage").replace("ha_enabled = true", "");
    let plugin = stanza("raft", &library());

    // The first node has the bundled provider.
    let plugin_of = |number| if number == 0 { "" } else { plugin.as_str() };
    let stanzas = |number| format!("{storage}{}{}", raft_lock(number), plugin_of(number));
    let mut cluster = Cluster::start_each(stanzas).await;
    cluster.join_lock().await;
    cluster.put(1, "kept").await;

    cluster.kill(0);
    let active = cluster.active_except(0).await;
    cluster.assert_value(active, "kept").await;
    assert_eq!(loader(&cluster).await, "native");

    let standby = NODES - active;
    cluster.end("TERM", &[standby]);
    assert!(!cluster[standby].server.log().contains("cannot release the HA lock"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn clients_see_one_state_during_faults() {
    linearizability::check(start(NODES).await, &RAFT_FAULTS).await;
}
