//! Tests of `operator diagnose` with databases and KMSs.

use serde_json::json;
use tempfile::TempDir;
use testkit::objects::{BUCKET, Cloud, Service};

use super::{diagnose, write};
use crate::{
    auto_unseal::kms::Kms,
    cluster::store::{Store, StoreKind},
    dynamodb::Dynamodb,
    migration::command::{Migration, local},
    support::{FILE, INMEM, TestServer, cluster_listener},
};

const API_ADDR: &str = "api_addr = \"https://127.0.0.1:1\"\n";

async fn check_store(kind: StoreKind) {
    let (mut store, folder) = (Store::start(kind).await, TempDir::new().unwrap());
    let stanza = store.stanza("storage");
    let check = |text: &str, flags: &[&str]| diagnose(&write(folder.path(), text), flags, &[]);
    let empty = if kind == StoreKind::Etcd { "not initialized yet" } else { "creates its tables" };
    // An old version of etcd causes a warning.
    let good = if kind == StoreKind::Etcd { "ok|warn" } else { "ok" };
    // The second run would find the tables if the first one had created them.
    for _ in 0..2 {
        check(&format!("{stanza}{API_ADDR}"), &[]).expect("Check Storage", good, empty);
    }

    let (server, _root, _) = TestServer::unsealed_with_listener(&stanza, &cluster_listener()).await;
    let report = diagnose(server.config(), &[], &[]);
    report.expect("Check Storage", good, "is initialized, and its HA lock works");
    let separate = format!("{FILE}{}{API_ADDR}", store.stanza("ha_storage"));
    check(&separate, &[]).expect("HA Storage", good, "grants and releases");
    check(&stanza, &[]).exits_with(1).expect("Check Cluster Address", "fail", "set api_addr");
    let misspelled = stanza.replace("ha_enabled", "ha_enabeld");
    check(&misspelled, &[]).expect("Check Storage", "fail", "or write \"ha_enabled\"");
    server.active().await;
    drop(server);

    store.crash();
    check(&format!("{stanza}{API_ADDR}"), &["-timeout=2s"]).expect("Check Storage", "fail", "; ");
}

#[tokio::test(flavor = "multi_thread")]
async fn etcd_and_its_lock_are_checked() {
    check_store(StoreKind::Etcd).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn postgresql_and_its_lock_are_checked() {
    check_store(StoreKind::Postgresql).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn mysql_and_its_lock_are_checked() {
    check_store(StoreKind::Mysql).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_check_of_consul_and_its_lock_leaves_no_key() {
    let (consul, folder) = (testkit::consul::Consul::start(), TempDir::new().unwrap());
    let check = |text: &str| diagnose(&write(folder.path(), text), &[], &[]);
    let stanza = consul.stanza().replace('}', " disable_registration = true\n}");
    check(&format!("{stanza}{API_ADDR}")).expect("Check Storage", "ok", "its HA lock works");
    // The stanza offers its lock without ha_enabled.
    check(&stanza).exits_with(1).expect("Check Cluster Address", "fail", "set api_addr");
    assert_eq!(consul.dump(), json!(null));

    // No server starts on the source of a finished migration.
    let (mut server, _, _) = TestServer::unsealed_with_listener(&stanza, &cluster_listener()).await;
    assert!(server.stop().success());
    Migration::new(&consul.stanza(), &local("file", &folder.path().join("new"))).succeeds();
    check(&format!("{stanza}{API_ADDR}")).expect("Check Storage", "fail", "was migrated");
}

#[test]
fn the_check_of_a_bucket_with_a_lock_takes_no_lease() {
    let (service, folder) = (Service::start(Cloud::Gcs), TempDir::new().unwrap());
    let check = |text: &str| diagnose(&write(folder.path(), text), &[], &[]);

    let line = |(name, value): (String, String)| format!("{name} = {}\n", json!(value));
    let settings: String = service.settings(BUCKET).into_iter().map(line).collect();
    let stanza = format!("storage \"gcs\" {{\n{settings}ha_enabled = true\n}}\n{API_ADDR}");

    check(&stanza).expect("Check Storage", "ok", "is not initialized yet");
    check(&format!("{FILE}ha_{stanza}")).expect("HA Storage", "ok", "lock");
    assert_eq!(service.get(BUCKET, "!!owner"), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_check_of_dynamodb_leaves_no_table_and_no_item() {
    let (dynamodb, folder) = (Dynamodb::start(), TempDir::new().unwrap());
    let config = write(folder.path(), &format!("{}{API_ADDR}", dynamodb.stanza()));
    diagnose(&config, &[], &[]).expect("Check Storage", "ok", "creates its tables");
    assert_eq!(dynamodb.tables(), json!([]));
    dynamodb.load(&[]);
    diagnose(&config, &[], &[]).expect("Check Storage", "ok", "its HA lock works");
    assert!(dynamodb.dump().is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_must_wrap_and_unwrap() {
    const CHECK: &str = "Check Autounseal Encryption";
    let (azure, folder) = (Kms::azure().await, TempDir::new().unwrap());
    let config = write(folder.path(), &format!("{INMEM}{}", azure.stanza("")));
    let check = |flags: &[&str]| diagnose(&config, flags, &azure.variables);
    // The identity of a server needs no permission to read the key.
    azure.change("PUT", &json!({"faults": {"get": {"status": 403}}}));
    check(&[]).expect(CHECK, "ok", "wraps and unwraps");
    azure.change("PUT", &json!({"faults": {"unwrapkey": {"status": 403}}}));
    check(&[]).exits_with(1).expect(CHECK, "fail", "cannot unwrap").expect(
        CHECK,
        "fail",
        "permissions",
    );
    check(&["-skip=autounseal"]).exits_with(2);
    azure.link.black_hole();
    check(&["-timeout=1s"]).expect(CHECK, "fail", "can be reached");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_throttled_call_does_not_fail_the_check_of_a_seal() {
    let (aws, folder) = (Kms::aws().await, TempDir::new().unwrap());
    let config = write(folder.path(), &format!("{INMEM}{}", aws.stanza("")));
    let variables = [aws.variables.clone(), crate::aws_engine::no_metadata()].concat();
    let report = diagnose(&config, &[], &variables);
    report.expect("Check Autounseal Encryption", "ok|warn", "wraps and unwraps");
}
