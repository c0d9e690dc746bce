//! Tests that a node joins only with the storage and the HA lock that its cluster uses now.

use std::fs;

use serde_json::{Value, json};
use testkit::postgresql;

use super::{
    edited::edit,
    locks::{database, join_flag_with, report},
    machine::{Cluster, Machine},
    providers::static_seal,
};

const STORAGE: [&str; 3] =
    ["-storage=postgresql", "-storage-setting=table=present", "-storage-setting=ha_table=locks"];
const OTHER_STORAGE: &str = "The storage of this node is not the one that the cluster uses now";
const OTHER_LOCK: &str = "The HA lock of this node is not the one that the cluster uses now";

/// Copies the data into the table `former`, and creates the table `other_locks`.
fn copy_tables(database: &postgresql::Server) {
    let statements = "CREATE TABLE former (LIKE present INCLUDING ALL); \
        INSERT INTO former SELECT * FROM present; \
        CREATE TABLE other_locks (LIKE locks INCLUDING ALL)";
    database.sql(statements).unwrap();
}

/// Stores the table that new nodes receive.
fn share_table(cluster: &Cluster, table: &str) {
    let stored = cluster.run(&cluster.first, &["read", "-format=json", "sys/peers/config"]);
    let mut storage = serde_json::from_str::<Value>(&stored).unwrap()["data"]["storage"].take();
    storage["settings"]["table"] = json!(table);

    let body = json!({ "storage": storage }).to_string();
    fs::write(cluster.first.home().join("config.json"), body).unwrap();
    cluster.run(&cluster.first, &["write", "sys/peers/config", "@config.json"]);
}

#[test]
fn a_node_with_the_former_storage_or_another_lock_keeps_its_join_token() {
    let (database, url) = database();
    let cluster = Cluster::found(&[&STORAGE[..], &[&url]].concat());
    let (second, join) = (Machine::new(), cluster.join_flag());
    copy_tables(&database);

    share_table(&cluster, "former");
    second.leaves_nothing(&[&join, &url], &format!("{OTHER_STORAGE}; update sys/peers/config"));

    share_table(&cluster, "present");
    second.leaves_nothing(&[&join, &url, "-storage-setting=table=missing"], OTHER_STORAGE);
    second.leaves_nothing(&[&join, &url, "-storage-setting=ha_table=other_locks"], OTHER_LOCK);
    second.leaves_nothing(&[&join, &url, "-storage-setting=ha_enabled=false"], OTHER_LOCK);

    let printed = report(&second, &[&join, &url, "-node-id=second"]);
    assert!(printed.contains("is sealed") && !printed.contains("Cannot check"), "{printed}");

    // A node that enrolls again has a configuration, which its operator may have edited.
    cluster.run(&cluster.first, &["operator", "peer", "revoke", "-node", "second"]);
    let join = join_flag_with(&cluster, "node_id=second");
    edit(&second, "\"present\"", "\"former\"");
    second.refuses(&[&join], &format!("{OTHER_STORAGE}; correct"));

    let lock = format!("\nha_storage \"raft\" {{ path = {:?} }}\n", second.dir.join("data"));
    edit(&second, "\"former\"", "\"present\"");
    edit(&second, "\nlistener", &format!("{lock}listener"));
    second.refuses(&[&join], OTHER_LOCK);

    edit(&second, &lock, "\n");
    assert_eq!(second.json(&[&join, &cluster.unseal_flag()])["state"], "standby");
}

#[test]
fn a_node_that_proves_the_kms_key_is_compared_too() {
    let ((database, url), seal) = (database(), static_seal("ab"));
    let common: Vec<&str> = seal.iter().chain([&url]).map(String::as_str).collect();
    let cluster = Cluster::found(&[&STORAGE[..], &common].concat());
    copy_tables(&database);

    let (second, address) = (Machine::new(), format!("-join-address={}", cluster.first.address));
    let flags = [&common[..], &[&address]].concat();
    let former = [&flags[..], &["-storage-setting=table=former"]].concat();
    second.leaves_nothing(&former, OTHER_STORAGE);
    assert_eq!(second.json(&flags)["state"], "standby");
}
