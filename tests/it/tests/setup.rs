//! Tests of `operator setup`, with real servers on loopback ports.

mod administrator;
mod answers;
mod edited;
mod existing_data;
mod faults;
mod locks;
mod lost_machine;
pub(crate) mod machine;
mod no_cloud;
mod plugins;
mod providers;
mod sharing;
mod terminal;

use std::{fs, os::unix::fs::PermissionsExt};

use serde_json::{Value, json};

use self::machine::{Cluster, Machine};
use crate::support::free_address;

#[test]
fn three_commands_make_a_pair_with_a_witness() {
    let cluster = Cluster::found(&[]);
    let (first, keys) = (&cluster.first, &cluster.keys);
    assert_eq!(keys["keys"].as_array().unwrap().len(), 5);
    assert_eq!(keys["ca_file"], json!(first.dir.join("ca.pem")));
    cluster.write_secret();
    let first_pid = first.pid();

    // Without unseal keys, the node is a sealed member.
    let second = Machine::new();
    let joined = second.json(&[&format!("-join={}", keys["peer_credential"].as_str().unwrap())]);
    assert_eq!(joined["state"], "sealed");
    assert_eq!(cluster.voters(), 2);
    assert_eq!(second.json(&[&cluster.unseal_flag()])["state"], "standby");

    let witness = Machine::new();
    assert_eq!(witness.json(&[&cluster.join_flag(), "-witness"])["state"], "witness");
    assert_eq!(cluster.voters(), 3);
    assert!(cluster.run(first, &["operator", "connectivity"]).trim_end().ends_with("Connected"));
    assert_eq!(first.pid(), first_pid);

    first.kill_server();
    cluster.expect_secret(&second);
}

#[test]
fn a_second_run_changes_nothing_and_starts_a_stopped_server() {
    let cluster = Cluster::found(&[]);
    let first = &cluster.first;
    cluster.write_secret();
    let (pid, files) = (first.pid(), first.files());
    let again = first.json(&["-first"]);
    assert_eq!((&again["state"], &again["keys"]), (&json!("active"), &Value::Null));
    first.refuses(&["-first", "-seal=static"], "-seal: this node is already set up with shamir");
    first.refuses(
        &["-first", &format!("-address={}", free_address())],
        "-address: this node is already set up",
    );
    assert_eq!(first.json(&[&cluster.join_flag()])["state"], "active");
    assert_eq!((first.pid(), first.files()), (pid, files.clone()));
    let token = cluster.keys["root_token"].as_str().unwrap();
    for (path, (content, _)) in &files {
        assert!(!content.contains(token), "{path:?}");
    }
    let config = first.dir.join("strongroom.hcl");
    assert_eq!(fs::metadata(&config).unwrap().permissions().mode() & 0o777, 0o600);

    let text = fs::read_to_string(&config).unwrap();
    assert!(text.contains("disable_server_identity_in_namespaces = true"), "{text}");

    let edited = text + "log_level = \"debug\"\n";
    fs::write(&config, &edited).unwrap();
    first.kill_server();
    assert_eq!(first.json(&["-first"])["state"], "sealed");
    first.json(&[&cluster.unseal_flag()]);
    cluster.expect_secret(first);
    assert_eq!(fs::read_to_string(&config).unwrap(), edited);

    first.kill_server();
    fs::remove_dir_all(first.dir.join("data")).unwrap();
    first.refuses(&["-first"], "has lost the content of");
}

#[test]
fn only_a_real_join_spends_a_credential() {
    let cluster = Cluster::found(&[]);
    let (flag, second, third) = (cluster.join_flag(), Machine::new(), Machine::new());
    let shown = second.json(&[&flag, "-dry-run"]);
    assert!(shown["configuration"].as_str().unwrap().contains("storage \"raft\""), "{shown}");
    assert!(!second.dir.exists());
    second.leaves_nothing(&[&flag[..flag.len() - 5]], "incomplete");
    second.leaves_nothing(&[&flag, "-storage=file"], "the cluster uses \"raft\"");
    second.leaves_nothing(
        &[&flag, &format!("-address={}", cluster.first.address)],
        "the only address of the cluster",
    );
    let taken = format!("-node-id={}", cluster.keys["node_id"].as_str().unwrap());
    second.leaves_nothing(&[&flag, &taken], "already has");

    let file = second.home().join("credential");
    fs::write(&file, format!("\u{feff}{}\r\n", &flag["-join=".len()..])).unwrap();
    second.json(&[&format!("-join=@{}", file.display())]);
    third.leaves_nothing(&[&flag], "Another machine has already used");
    assert_eq!(second.json(&[&flag])["state"], "sealed");
    second.refuses(&[&Cluster::found(&[]).join_flag()], "as a node of another cluster");

    let enrollment = second.dir.join("peer/enrollment.json");
    fs::remove_file(&enrollment).unwrap();
    let id = format!("-node-id={}", shown["node_id"].as_str().unwrap());
    let create = ["operator", "peer", "create", "-field=peer_credential", &id];
    second.json(&[&format!("-join={}", cluster.run(&cluster.first, &create))]);
    assert!(enrollment.exists());
}
