//! Tests of nodes that start with a snapshot or an import, or that enroll again.

use std::fs;

use serde_json::{Value, json};

use super::machine::{Cluster, Machine, eventually, text};
use crate::{
    import::recorded::{SNAPSHOT_KEYS, SNAPSHOT_ROOT_TOKEN},
    support::{binary, repository},
};

/// Saves a snapshot with a secret, and stops the cluster. Returns the path of the file.
fn lose(cluster: &Cluster) -> String {
    cluster.write_secret();
    cluster.run(&cluster.first, &["operator", "snapshot", "save", "backup.snap"]);
    cluster.first.kill_server();
    cluster.first.home().join("backup.snap").display().to_string()
}

/// Checks that the first node gets a new certificate.
pub(super) fn expect_renewal(cluster: &Cluster) {
    let node = &cluster.first;
    cluster.run(node, &["write", "sys/peers/config", "tls_names=renewed.test"]);
    assert!(node.command("kill".as_ref()).args(["-HUP", &node.pid()]).status().unwrap().success());
    let status = || cluster.attempt(node, &["status", "-tls-server-name=renewed.test"]).status;
    eventually("the new certificate", || status().success().then_some(()));
}

#[test]
fn a_first_node_takes_a_snapshot_and_keeps_its_authority() {
    let old = Cluster::found(&["-tls-name=old.test"]);
    let restore = format!("-restore={}", lose(&old));
    let (new, keys) = (Machine::new(), old.unseal_flag());
    let token = keys.replace("-unseal-keys-file", "-token-file");
    fs::write(new.home().join("wrong"), "s.wrong").unwrap();
    new.leaves_nothing(&["-first", "-restore=wrong", &keys, &token], "-restore");
    new.leaves_nothing(&["-first", &restore, &keys], "needs a root token");
    new.leaves_nothing(&["-first", &restore, &token], "needs the unseal keys");
    new.leaves_nothing(&["-first", &restore, &keys, &token], "for a drill, add -test-copy");
    new.leaves_nothing(&["-first", &restore, "-test-copy", "-as-original"], "only one of them");
    new.leaves_nothing(&["-first", "-test-copy"], "needs -restore");
    old.first.refuses(&["-first", &restore], "already set up with other data");

    let flags = ["-first", &restore, "-as-original", &keys, "-daily-snapshots", "-audit-log"];
    new.refuses(&[&flags[..], &["-token-file=wrong"]].concat(), "has no such token");
    assert_eq!(new.json(&[&flags[..], &[&token]].concat())["state"], "active");
    let authority = |node: &Machine| fs::read(node.dir.join("ca.pem")).unwrap();
    assert_eq!(authority(&new), authority(&old.first));
    let cluster = Cluster { first: new, keys: old.keys.clone() };
    cluster.expect_secret(&cluster.first);
    cluster.run(&cluster.first, &["status", "-tls-server-name=old.test"]);
    let schedule = ["read", "-field=path_prefix", "sys/storage/raft/snapshot-auto/config/daily"];
    let folder = cluster.first.dir.join("snapshots");
    assert_eq!(cluster.run(&cluster.first, &schedule), folder.display().to_string());
    assert!(folder.is_dir());
    expect_renewal(&cluster);
}

#[test]
fn the_first_daily_snapshot_has_the_authority() {
    let old = Cluster::found(&["-daily-snapshots"]);
    let snapshot = eventually("the snapshot", || {
        let mut files = fs::read_dir(old.first.dir.join("snapshots")).unwrap().flatten();
        files.find(|file| file.path().extension().is_some_and(|end| end == "snap"))
    });
    old.first.kill_server();
    let (new, keys) = (Machine::new(), old.unseal_flag());
    let restore = format!("-restore={}", snapshot.path().display());
    let token = keys.replace("-unseal-keys-file", "-token-file");
    new.json(&["-first", &restore, "-test-copy", &keys, &token]);
    let status = old.run(&new, &["operator", "hold", "status"]);
    assert!(status.contains("is a test copy"), "{status}");
    new.refuses(&["-first", &restore, "-as-original"], "operator hold release");
    let authority = |node: &Machine| fs::read(node.dir.join("ca.pem")).unwrap();
    assert_eq!(authority(&new), authority(&old.first));
}

#[test]
fn data_that_needs_an_old_setting_names_it() {
    let old = Cluster::found(&[]);
    let setting = format!(
        "unsafe_allow_api_audit_creation = true\naudit_directory = {:?}\n",
        old.first.home()
    );
    let add_setting = |node: &Machine| {
        node.kill_server();
        let file = node.dir.join("strongroom.hcl");
        fs::write(&file, fs::read_to_string(&file).unwrap() + &setting).unwrap();
    };
    let (new, keys) = (Machine::new(), old.unseal_flag());
    add_setting(&old.first);
    old.first.json(&[&keys]);
    let path = format!("file_path={}", old.first.home().join("audit.log").display());
    old.run(&old.first, &["audit", "enable", "file", &path]);
    let restore = format!("-restore={}", lose(&old));
    let token = keys.replace("-unseal-keys-file", "-token-file");
    let flags = ["-first", &restore, "-as-original", &keys, &token];
    new.refuses(&flags, "add the settings of the old servers");
    add_setting(&new);
    assert_eq!(new.json(&flags)["state"], "active");
}

#[test]
fn a_first_node_takes_the_snapshot_of_a_dr_secondary() {
    let (west, mut east, new) = (Cluster::found(&[]), Cluster::found(&[]), Machine::new());
    let on_west = |line: &str| west.run(&west.first, &line.split(' ').collect::<Vec<_>>());
    let activation = on_west("operator replication add -field=token east");
    let policy = "path \"*\" { capabilities = [\"create\", \"read\", \"update\", \"sudo\"] }";
    fs::write(west.first.home().join("policy"), policy).unwrap();
    on_west("policy write operator policy");
    let token = on_west("token create -type=batch -orphan -policy=operator -field=token");
    east.run(&east.first, &["operator", "replication", "join", "-yes", &activation]);
    east.keys["root_token"] = token.into();
    east.run(&east.first, &["operator", "snapshot", "save", "east.snap"]);
    east.first.kill_server();

    let restore = format!("-restore={}", east.first.home().join("east.snap").display());
    let keys = east.unseal_flag();
    let token = keys.replace("-unseal-keys-file", "-token-file");
    let flags = ["-first", &restore, "-as-original", &keys, &token];
    let output = new.wizard(&flags).output().unwrap();
    let messages = text(&output.stderr);
    assert!(output.status.success() && messages.contains("operator hold release"), "{messages}");
    east.run(&new, &["operator", "hold", "release"]);
    east.run(&new, &["operator", "replication", "status", "-wait=2m"]);
}

#[test]
fn a_first_node_takes_an_import_and_plain_commands_find_it() {
    let mut node = Machine::new();
    fs::write(node.home().join("keys"), SNAPSHOT_KEYS.join("\n")).unwrap();
    fs::write(node.home().join("token"), SNAPSHOT_ROOT_TOKEN).unwrap();
    let flags = ["-first", "-imported", "-unseal-keys-file=keys", "-token-file=token"];
    node.leaves_nothing(&flags, "import into this folder first");
    let shown = node.json(&["-first", "-dry-run"]);
    fs::write(node.home().join("new.hcl"), shown["configuration"].as_str().unwrap()).unwrap();
    let snapshot = repository().join("core/store/snapshot/tests/golden/cluster.snap");
    let mut import = node.command(&binary());
    import.args(["operator", "import", "-as-original", "-config=new.hcl", "-keys-file=keys"]);
    let output = import.arg("-from").arg(snapshot).output().unwrap();
    assert!(output.status.success(), "{}", text(&output.stderr));
    assert!(text(&output.stdout).contains("setup -first -imported"));
    node.refuses(&["-first"], "has data of another server");
    assert_eq!(node.json(&flags)["state"], "active");

    let file = node.dir.join("node.json").display().to_string();
    node.variables.push(("STRONGROOM_NODE_FILE", file));
    let plain = |arguments: &[&str]| node.command(&binary()).args(arguments).output().unwrap();
    assert!(plain(&["status"]).status.success());
    let report = plain(&["operator", "diagnose", "-format=json"]).stdout;
    let report: Value = serde_json::from_slice(&report).unwrap();
    assert!(report["status"] != "fail" && !report.to_string().contains("listens"), "{report}");
    let cluster = Cluster { first: node, keys: json!({ "root_token": SNAPSHOT_ROOT_TOKEN }) };
    let read = ["read", "-field=password", "kv1/alpha"];
    assert_eq!(cluster.run(&cluster.first, &read), "kv1-alpha-secret");
    expect_renewal(&cluster);
}

#[test]
fn a_restore_that_ends_the_renewal_is_reported_and_repaired() {
    let (old, new) = (Cluster::found(&[]), Cluster::found(&[]));
    new.run(
        &new.first,
        &["operator", "snapshot", "restore", "-force", "-as-original", &lose(&old)],
    );
    let cluster = Cluster { first: new.first, keys: old.keys.clone() };
    let node = &cluster.first;
    node.json(&[&cluster.unseal_flag()]);
    let report = || text(&cluster.attempt(node, &["operator", "connectivity", "-wait=0"]).stdout);
    eventually("the problem", || report().contains("does not renew").then_some(()));

    let id = format!("-node-id={}", new.keys["node_id"].as_str().unwrap());
    let credential =
        cluster.run(node, &["operator", "peer", "create", "-field=peer_credential", &id]);
    node.json(&[&format!("-join={credential}")]);
    expect_renewal(&cluster);
    eventually("the end of the problem", || {
        report().trim_end().ends_with("Connected").then_some(())
    });
}

#[test]
fn a_node_with_a_new_disk_joins_again() {
    let (cluster, second, third) = (Cluster::found(&[]), Machine::new(), Machine::new());
    let keys = cluster.unseal_flag();
    let id = second.json(&[&cluster.join_flag(), &keys])["node_id"].clone();
    third.json(&[&cluster.join_flag()]);
    cluster.write_secret();
    second.kill_server();
    fs::remove_dir_all(second.dir.join("data")).unwrap();
    second.refuses(&[], "give -join with a new join token");
    let flag = cluster.join_flag();
    second.refuses(&[&flag], "raft remove-peer");
    cluster.run(&cluster.first, &["operator", "raft", "remove-peer", id.as_str().unwrap()]);
    assert_eq!(second.json(&[&flag, &keys])["state"], "standby");
    assert_eq!(cluster.voters(), 3);
    cluster.expect_secret(&second);
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn an_offline_restore_undoes_a_join_and_the_other_node_enrolls_again() {
    let primary = Cluster::found(&[]);
    let cluster = Cluster::found(&[]);
    let first = &cluster.first;
    let second = Machine::new();
    let keys = cluster.unseal_flag();
    let joined = second.json(&[&cluster.join_flag(), &keys]);
    cluster.write_secret();
    cluster.run(first, &["operator", "snapshot", "save", "own.snap"]);

    let add = ["operator", "replication", "add", "-field=token", "east"];
    let activation = primary.run(&primary.first, &add);
    cluster.run(first, &["operator", "replication", "join", "-yes", &activation]);
    first.kill_server();
    second.kill_server();

    let config = format!("-config={}", first.dir.join("strongroom.hcl").display());
    cluster.run(first, &["operator", "snapshot", "restore", &config, "own.snap"]);
    fs::remove_dir_all(second.dir.join("data/raft")).unwrap();
    fs::write(second.dir.join("data/before-restore-0-0.snap"), "").unwrap();
    first.json(&[&keys]);
    cluster.expect_secret(first);

    let id = format!("-node-id={}", joined["node_id"].as_str().unwrap());
    let token = cluster.run(first, &["operator", "peer", "create", "-field=peer_credential", &id]);
    assert_eq!(second.json(&[&format!("-join={token}"), &keys])["state"], "standby");
    cluster.expect_secret(&second);
}
