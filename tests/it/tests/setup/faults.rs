//! Tests of runs that are killed, or that meet a full disk or a broken output.

use std::{
    fs::{self, File},
    io::{BufRead, BufReader},
    process::{Command, Stdio},
    time::{Duration, SystemTime},
};

use serde_json::Value;

use super::machine::{Cluster, Machine, eventually, expect_error, text};
use crate::{
    faults::mount::Disk,
    support::{cluster_listener, free_address},
};

/// The messages after the steps of the first node.
const FIRST_STEPS: [&str; 6] =
    ["The disk", "The configuration", "The server", "is initialized", "and active", "is ready"];
/// The messages after the steps of a node that joins.
const JOIN_STEPS: [&str; 6] =
    ["accepts", "admitted", "The configuration", "The server", "has the data", "is unsealed"];

/// The processes that a test kills.
#[derive(Clone, Copy, PartialEq)]
enum Victim {
    Wizard,
    /// The wizard and its server, as in a power failure.
    Machine,
    /// The wizard of a joining node, and the server of the first node.
    FirstNode,
}

/// Kills the wizard as soon as it has reported a step.
pub(super) fn kill_after(machine: &Machine, flags: &[&str], step: &str) {
    let mut wizard =
        machine.wizard(flags).stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let lines = BufReader::new(wizard.stderr.take().unwrap()).lines().map(Result::unwrap);
    let mut before = Vec::new();
    let is_found = lines
        .inspect(|line| before.push(line.clone()))
        .any(|line| line.to_lowercase().contains(&step.to_lowercase()));
    wizard.kill().unwrap();
    wizard.wait().unwrap();
    assert!(is_found, "{step}: {before:?}");
}

fn first_node_is_finished(step: &str, victim: Victim) {
    let (first, flags) = (Machine::new(), ["-first", "-keys-file=keys.json"]);
    kill_after(&first, &flags, step);
    if victim == Victim::Machine {
        first.kill_server();
    }
    first.json(&flags);
    let keys: Value =
        serde_json::from_slice(&fs::read(first.home().join("keys.json")).unwrap()).unwrap();
    assert!(!first.dir.join("setup/pending-keys.json").exists(), "{step}");
    assert!(!first.dir.join("peer/authority-key.pem").exists(), "{step}");
    // The keys in the file unseal the node after a restart.
    let cluster = Cluster { first, keys };
    cluster.first.kill_server();
    cluster.first.json(&[&cluster.unseal_flag()]);
    cluster.write_secret();
}

fn join_is_finished(cluster: &Cluster, step: &str, victim: Victim) -> Machine {
    let (node, voters) = (Machine::new(), cluster.voters());
    let (join, unseal) = (cluster.join_flag(), cluster.unseal_flag());
    kill_after(&node, &[&join, &unseal], step);
    match victim {
        Victim::Wizard => {}
        Victim::Machine => node.kill_server(),
        Victim::FirstNode => {
            cluster.first.kill_server();
            cluster.first.json(&[&unseal]);
        }
    }
    node.json(&[&join, &unseal]);
    cluster.expect_secret(&node);
    assert_eq!(cluster.voters(), voters + 1, "{step}");
    node
}

#[test]
fn a_node_that_replays_a_rekey_takes_the_new_key() {
    let cluster = Cluster::found(&["-key-shares=1"]);
    let first = &cluster.first;
    // These entries keep the rekey from arriving together with the initialization.
    fs::write(first.home().join("filling"), "x".repeat(700 << 10)).unwrap();
    for _ in 0..40 {
        cluster.run(first, &["write", "cubbyhole/large", "value=@filling"]);
    }
    let rekey = |flags: &[&str]| -> Value {
        let arguments = [&["operator", "rekey", "-format=json"], flags].concat();
        serde_json::from_str(&cluster.run(first, &arguments)).unwrap()
    };
    let begun = rekey(&["-init", "-key-shares=1", "-key-threshold=1"]);
    let nonce = format!("-nonce={}", begun["nonce"].as_str().unwrap());
    let done = rekey(&[&nonce, cluster.keys["keys"][0].as_str().unwrap()]);
    let second = Machine::new();
    fs::write(second.home().join("keys"), done.to_string()).unwrap();
    assert_eq!(second.json(&[&cluster.join_flag(), "-unseal-keys-file=keys"])["state"], "standby");
}

#[test]
fn killed_runs_are_finished_by_the_same_command() {
    first_node_is_finished("The server", Victim::Wizard);
    first_node_is_finished("is initialized", Victim::Machine);
    let cluster = Cluster::found(&[]);
    cluster.write_secret();
    let _second = join_is_finished(&cluster, "admitted", Victim::FirstNode);
    let _third = join_is_finished(&cluster, "The server", Victim::Machine);
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn a_first_node_is_finished_after_a_kill_at_each_step() {
    for step in FIRST_STEPS {
        first_node_is_finished(step, Victim::Wizard);
        first_node_is_finished(step, Victim::Machine);
    }
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn a_join_is_finished_after_a_kill_of_either_node_at_each_step() {
    for step in JOIN_STEPS {
        for victim in [Victim::Wizard, Victim::Machine, Victim::FirstNode] {
            let cluster = Cluster::found(&[]);
            cluster.write_secret();
            join_is_finished(&cluster, step, victim);
        }
    }
}

/// Sets up a first node whose keys cannot be printed.
fn with_undelivered_keys() -> Machine {
    let first = Machine::new();
    let full = File::options().write(true).open("/dev/full").unwrap();
    expect_error(&first.wizard(&["-first"]).stdout(full).output().unwrap(), "Cannot print");
    first
}

#[test]
fn keys_that_were_not_printed_are_printed_by_the_next_run() {
    let first = with_undelivered_keys();
    let pending = first.dir.join("setup/pending-keys.json");
    let saved: Value = serde_json::from_slice(&fs::read(&pending).unwrap()).unwrap();
    let cluster = Cluster::found_on(first, &[]);
    assert_eq!(cluster.keys["keys"], saved["keys"]);
    assert!(!pending.exists());
    cluster.write_secret();
}

#[test]
fn an_initialization_without_a_response_is_reported_and_repeated() {
    let first = with_undelivered_keys();
    // A kill between the request and its response leaves an empty file, and no enrollment.
    let pending = File::create(first.dir.join("setup/pending-keys.json")).unwrap();
    fs::remove_dir_all(first.dir.join("peer")).unwrap();
    first.kill_server();
    pending.set_modified(SystemTime::now() - Duration::from_secs(7200)).unwrap();
    first.refuses(&["-first"], "nobody has received the keys; unless you have initialized it");

    pending.set_modified(SystemTime::now()).unwrap();
    let output = first.wizard(&["-first"]).output().unwrap();
    let messages = text(&output.stderr);
    let (_, rest) = messages.split_once("The unused data is now in ").expect(&messages);
    let aside = rest.lines().next().unwrap().trim_end_matches('.');
    assert!(fs::read_dir(aside).unwrap().next().is_some());
    let cluster = Cluster { first, keys: serde_json::from_slice(&output.stdout).expect(&messages) };
    cluster.write_secret();
}

#[test]
fn a_full_disk_leaves_nothing() {
    let Some(disk) = Disk::mount("size=8m") else { return };
    let mut machine = Machine::new();
    machine.dir = disk.path().join("node");
    let filler = disk.fill();
    machine.leaves_nothing(&["-first"], "space");
    filler.remove();
    machine.leaves_nothing(&["-first"], "The storage raft needs 256 MiB");
    for files in [1, 2, 5, 10] {
        assert!(fails_with_room_for(files));
    }
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn the_disk_may_become_full_at_each_file() {
    assert!((0..40).any(|files| !fails_with_room_for(files)));
}

/// Runs the wizard on a disk that has room for only some files, and reports whether it has failed.
/// A failure must leave nothing, or a node that the next run finishes.
fn fails_with_room_for(files: usize) -> bool {
    let Some(disk) = Disk::mount("size=2g,nr_inodes=100") else { return false };
    let mut first = Machine::new();
    first.dir = disk.path().join("node");
    disk.leave_room_for(files);
    let output = first.wizard(&["-first"]).output().unwrap();
    let messages = text(&output.stderr);
    assert!(output.status.success() || messages.contains("space"), "{files}: {messages}");
    if !output.status.success() && first.dir.exists() {
        assert!(first.dir.join("setup/pending-keys.json").exists(), "{files}: {messages}");
        disk.leave_room_for(40);
        Cluster::found_on(first, &[]).write_secret();
    }
    !output.status.success()
}

#[test]
fn a_join_names_a_closed_port_a_wrong_clock_and_wrong_keys() {
    let (cluster, other) = (Cluster::found(&[]), Cluster::found(&[]));
    cluster.write_secret();
    let mut node = Machine::new();
    node.variables = vec![
        ("LD_PRELOAD", testkit::system::faketime()),
        ("FAKETIME", "+10m".to_owned()),
        ("FAKETIME_DONT_FAKE_MONOTONIC", "1".to_owned()),
    ];
    // A folder in the place of the log ends this run after the admission.
    fs::create_dir_all(node.dir.join("strongroom.log")).unwrap();
    let output = node.wizard(&[&cluster.join_flag()]).output().unwrap();
    expect_error(&output, "Cannot start the server");
    assert!(text(&output.stderr).contains("s ahead of that of the cluster"), "{output:?}");
    fs::remove_dir(node.dir.join("strongroom.log")).unwrap();
    node.variables.clear();

    // The node listens on another port than the one that it announces, as if that were closed.
    let file = node.dir.join("strongroom.hcl");
    let original = fs::read_to_string(&file).unwrap();
    let line = original.lines().find(|line| line.contains("cluster_address")).unwrap();
    fs::write(&file, original.replace(line, &cluster_listener())).unwrap();
    node.refuses(&["-join-timeout=1s"], "check that the other nodes can connect to 127.0.0.1:");
    node.kill_server();
    fs::write(&file, original).unwrap();
    node.refuses(&[&other.unseal_flag()], "these are not the unseal keys of this cluster");
    node.json(&[&cluster.unseal_flag()]);
    cluster.expect_secret(&node);
}

#[test]
fn a_node_that_waits_for_its_cluster_can_be_interrupted() {
    let machine = Machine::new();
    let key = format!("-seal-setting=current_key={}", "ab".repeat(32));
    let nobody = format!("-join-address={}", free_address());
    let flags = [&nobody, "-seal=static", "-seal-setting=current_key_id=a", &key];
    let messages = machine.home().join("messages");
    let mut wizard =
        machine.wizard(&flags).stderr(File::create(&messages).unwrap()).spawn().unwrap();
    let read = || fs::read_to_string(&messages).unwrap();
    eventually("the first attempt", || read().contains("Waiting for the cluster").then_some(()));
    assert!(
        Command::new("kill").args(["-INT", &wizard.id().to_string()]).status().unwrap().success()
    );
    assert_eq!(wizard.wait().unwrap().code(), Some(130));
    assert!(read().ends_with("Nothing was changed.\n"), "{}", read());

    let flags = [&flags[..], &["-join-timeout=0s"]].concat();
    machine.leaves_nothing(&flags, "No active node of the cluster answers");
}

#[test]
fn two_runs_do_not_share_a_folder() {
    let machine = Machine::new();
    fs::create_dir_all(machine.dir.join("setup")).unwrap();
    let lock = File::open(machine.dir.join("setup")).unwrap();
    lock.lock().unwrap();
    machine.refuses(&["-first"], "Another \"operator setup\" uses");
}
