//! Tests of nodes whose configuration an operator has changed after the set-up.

use std::fs;

use super::machine::{Cluster, Machine, eventually, text};
use crate::support::{KillOnDrop, binary, free_address};

/// Stops a node, and replaces a text in its configuration.
pub(super) fn edit(node: &Machine, old: &str, new: &str) {
    node.kill_server();
    let file = node.dir.join("strongroom.hcl");
    let content = fs::read_to_string(&file).unwrap();
    assert!(content.contains(old), "{content}");
    fs::write(file, content.replace(old, new)).unwrap();
}

#[test]
fn a_node_gets_a_certificate_for_its_new_address() {
    let (cluster, mut node, third) = (Cluster::found(&[]), Machine::new(), Machine::new());
    let keys = cluster.unseal_flag();
    let id = node.json(&[&cluster.join_flag(), &keys])["node_id"].clone();
    third.json(&[&cluster.join_flag()]);
    cluster.write_secret();
    let backup = cluster.first.home().join("backup.snap").display().to_string();
    cluster.run(&cluster.first, &["operator", "snapshot", "save", &backup]);
    let id = format!("-node-id={}", id.as_str().unwrap());
    let create = ["operator", "peer", "create", "-field=peer_credential", &id];
    let join = format!("-join={}", cluster.run(&cluster.first, &create));
    let old_host = node.address.split_once(':').unwrap().0.to_owned();
    node.address = node.address.replace(&old_host, "127.36.0.2");
    node.refuses(&[&join], "already set up with");

    edit(&node, &format!("{old_host}:"), "127.36.0.2:");
    node.refuses(&[], "add -join with a join token");
    let warning = text(&node.wizard(&[]).output().unwrap().stderr);
    assert!(warning.contains("If the node has moved, give -address"), "{warning}");
    assert_eq!(node.json(&[&join, &keys])["state"], "standby");
    cluster.expect_secret(&node);
    let nodes = cluster.run(&cluster.first, &["operator", "peer", "list", "-nodes"]);
    assert!(nodes.contains(&node.address), "{nodes}");
    assert!(fs::read_to_string(node.dir.join("node.json")).unwrap().contains(&node.address));
    assert_eq!(node.json(&[])["state"], "standby");
    assert_eq!(cluster.voters(), 3);

    // The restore keeps the new address.
    cluster.run(&cluster.first, &["operator", "snapshot", "restore", &backup]);
    let nodes = cluster.run(&cluster.first, &["operator", "peer", "list", "-nodes"]);
    assert!(nodes.contains(&node.address), "{nodes}");
}

#[test]
fn a_single_node_enrolls_again_although_the_cluster_has_its_former_address() {
    let mut cluster = Cluster::found(&["-storage=file", "-node-id=only", "-key-shares=1"]);
    cluster.run(&cluster.first, &["operator", "snapshot", "save", "backup.snap"]);
    let former = std::mem::replace(&mut cluster.first.address, free_address());
    let node = &cluster.first;
    edit(node, &former, &node.address);
    let mut server = node.command(&binary());
    server.arg("server").arg("-config").arg(node.dir.join("strongroom.hcl"));
    // The wizard recognizes its server by this lock.
    let lock = fs::File::create(node.dir.join("setup/server.lock")).unwrap();
    lock.lock().unwrap();
    let _server = KillOnDrop(server.stdin(lock).spawn().unwrap());
    let insist = |arguments: &[&str]| {
        let attempt = || Some(cluster.attempt(node, arguments)).filter(|it| it.status.success());
        text(&eventually(&arguments.join(" "), attempt).stdout)
    };
    let list = ["operator", "peer", "list", "-nodes"];
    let enroll = |known: &str| {
        assert!(insist(&list).contains(known));
        let create = ["operator", "peer", "create", "-field=peer_credential", "-node-id=only"];
        node.json(&[&format!("-join={}", insist(&create)), &cluster.unseal_flag()]);
        assert!(insist(&list).contains(&node.address));
    };
    insist(&["operator", "unseal", cluster.keys["keys"][0].as_str().unwrap()]);
    enroll(&former);
    cluster.run(node, &["operator", "snapshot", "restore", "backup.snap"]);
    enroll(&node.address);
}

#[test]
fn the_command_follows_a_migration_of_the_seal() {
    let key = format!("-seal-setting=current_key={}", "1".repeat(64));
    let flags = ["-seal=static", "-seal-setting=current_key_id=a", &key, "-key-shares=1"];
    let cluster = Cluster::found(&flags);
    let node = &cluster.first;
    cluster.write_secret();
    edit(node, "seal \"static\" {", "seal \"static\" {\n disabled = true");
    assert_eq!(node.json(&[])["state"], "sealed");
    let key = cluster.keys["keys"][0].as_str().unwrap();
    cluster.run(node, &["operator", "unseal", "-migrate", key]);
    eventually("the migration", || {
        let status = cluster.attempt(node, &["status"]);
        let lines = text(&status.stdout);
        (lines.contains("active") && !lines.contains("Migration")).then_some(())
    });
    let content = fs::read_to_string(node.dir.join("strongroom.hcl")).unwrap();
    let stanza = content.split("\n\n").find(|part| part.starts_with("seal")).unwrap();
    edit(node, stanza, "");
    assert_ne!(node.json(&[&cluster.unseal_flag()])["state"], "sealed");
    cluster.expect_secret(node);
}

#[test]
fn the_command_follows_a_migration_of_the_storage() {
    let cluster = Cluster::found(&[]);
    let node = &cluster.first;
    cluster.write_secret();
    let content = fs::read_to_string(node.dir.join("strongroom.hcl")).unwrap();
    let old = content.split("\n\n").find(|part| part.starts_with("storage")).unwrap();
    let new = format!("storage \"file\" {{ path = {:?} }}", node.dir.join("moved"));
    edit(node, old, &new);
    let stanzas = [(old, "storage_source "), (&new, "storage_destination ")];
    let stanzas = stanzas.map(|(stanza, key)| stanza.replacen("storage ", key, 1));
    fs::write(node.home().join("migrate.hcl"), stanzas.join("\n")).unwrap();
    let migrate = ["operator", "migrate", "-config=migrate.hcl"];
    let output = node.command(&binary()).args(migrate).output().unwrap();
    assert!(output.status.success(), "{}", text(&output.stderr));
    fs::remove_dir_all(node.dir.join("data")).unwrap();
    assert_ne!(node.json(&[&cluster.unseal_flag()])["state"], "sealed");
    cluster.expect_secret(node);
}
