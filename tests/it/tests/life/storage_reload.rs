//! Tests of SIGHUP after a change of a bundled backend's settings.

use std::fs;

use client::Client;
use conformance::Proxy;
use futures_util::future::{OptionFuture, join_all};
use serde_json::json;
use testkit::{
    objects::{BUCKET, Cloud, Service},
    postgresql,
};

use super::data;
use crate::{
    cluster::{
        nodes::{Cluster, NODES},
        store::{Store, StoreKind},
        workload::Workload,
    },
    dynamodb::Dynamodb,
    support::TestServer,
};

/// Changes the configuration, sends SIGHUP, and returns the new lines of the log.
async fn reload(server: &TestServer, old: &str, new: &str) -> String {
    let config = fs::read_to_string(server.config()).unwrap();
    assert!(config.contains(old), "{config}");
    fs::write(server.config(), config.replace(old, new)).unwrap();

    let earlier = server.log().len();
    server.reload().await;
    server.log().split_off(earlier)
}

async fn await_write(server: &TestServer, root: &Client) {
    let policy = json!({"policy": "# kept"});
    server.until("write", async |_| root.write("sys/policy/kept", &policy).await.is_ok()).await;
}

fn revoke_password(database: &postgresql::Server) {
    database.sql("ALTER USER app PASSWORD 'second'").unwrap();
    let sessions = "pg_stat_activity WHERE usename = 'app'";
    database.sql(&format!("SELECT pg_terminate_backend(pid, 60000) FROM {sessions}")).unwrap();
}

/// Returns a setting of a storage backend that selects no data.
pub(super) fn tuning(label: &str) -> &'static str {
    if label == "etcd" { "request_timeout = \"6s\"" } else { "max_parallel = 17" }
}

/// Changes a setting that selects no data, and expects a new instance.
async fn replace(server: &TestServer, label: &str) {
    let head = format!("storage \"{label}\" {{");
    let log = reload(server, &head, &format!("{head}\n {}\n", tuning(label))).await;
    assert!(log.contains("provider replaced"), "{log}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reload_applies_a_new_password_and_never_switches_to_other_data() {
    let database = postgresql::Server::start().unwrap();
    database.sql("CREATE USER app SUPERUSER PASSWORD 'first'").unwrap();
    let link = Proxy::start(&database.address()).await.unwrap();
    let address = link.address().to_string();
    let (server, root, _) = TestServer::unsealed(&format!(
        "storage \"postgresql\" {{\n connection_url = \"postgres://app:first@{address}/postgres\"\n \
         table = \"live\"\n ha_enabled = true\n}}\ndisable_clustering = true\n"
    ))
    .await;

    revoke_password(&database);
    // A login that is in progress has no session yet, and would keep the old instance working.
    link.reset();
    database
        .sql("CREATE TABLE staged (LIKE live INCLUDING ALL); INSERT INTO staged TABLE live")
        .unwrap();
    reload(&server, "\"live\"", "\"staged\"").await;
    let log = reload(&server, ":first@", ":second@").await;
    assert!(log.contains("cannot be compared"), "{log}");

    let log = reload(&server, "\"staged\"", "\"live\"").await;
    assert!(log.contains("provider replaced"), "{log}");
    await_write(&server, &root).await;

    let log = reload(&server, "\"live\"", "\"empty\"").await;
    assert!(log.contains("select new tables"), "{log}");
    database.sql("SELECT FROM empty").unwrap_err();

    let log = reload(&server, "\"empty\"", "\"staged\"").await;
    assert!(log.contains("does not see the data"), "{log}");
    assert!(log.contains("reload keeps the previous storage settings"), "{log}");
    assert!(!log.contains("restart the server"), "{log}");

    let replicate = "CREATE FUNCTION copy() RETURNS trigger LANGUAGE plpgsql AS \
        'BEGIN INSERT INTO staged SELECT NEW.* ON CONFLICT DO NOTHING; RETURN NEW; END'; \
        CREATE TRIGGER copy AFTER INSERT ON live FOR EACH ROW EXECUTE FUNCTION copy()";
    database.sql(replicate).unwrap();
    server.reload().await;
    server.logged("does not see the writes of the new one").await;

    link.down();
    let log = reload(&server, &address, &database.address()).await;
    assert!(log.contains("cannot be compared"), "{log}");
    link.pass();
    await_write(&server, &root).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn the_active_node_keeps_its_lock_when_the_backend_is_replaced() {
    let dynamodb = Dynamodb::start();
    for (label, kind) in [
        ("etcd", Some(StoreKind::Etcd)),
        ("consul", Some(StoreKind::Consul)),
        ("mysql", Some(StoreKind::Mysql)),
        ("postgresql", Some(StoreKind::Postgresql)),
        ("dynamodb", None),
    ] {
        let store = OptionFuture::from(kind.map(Store::start)).await;
        let stanza = store.as_ref().map_or(dynamodb.stanza(), |it| it.stanza("storage"));
        let config = stanza + "disable_clustering = true\n";
        let (server, root, _) = TestServer::unsealed(&config).await;
        replace(&server, label).await;

        let path = format!("sys/plugins/runtime/{label}");
        let count = async |call: &str| {
            data(&root, &path).await["calls"][call]["count"].as_u64().unwrap_or(0)
        };
        let acquisitions = count("lock-acquire").await;
        let renewals = count("lock-renew").await;
        server.until("renew its lock", async |_| count("lock-renew").await > renewals + 1).await;
        assert_eq!(count("lock-acquire").await, acquisitions, "{}", server.log());
        await_write(&server, &root).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn a_broken_ha_storage_takes_only_a_new_password() {
    let store = Store::start(StoreKind::Etcd).await;
    let database = postgresql::Server::start().unwrap();
    database.sql("CREATE USER app SUPERUSER PASSWORD 'first'").unwrap();
    let (server, root, _) = TestServer::unsealed(&format!(
        "{}ha_storage \"postgresql\" {{\n connection_url = \"postgres://app:first@{}/postgres\"\n \
         ha_table = \"live\"\n ha_enabled = true\n}}\ndisable_clustering = true\n",
        store.stanza("storage"),
        database.address()
    ))
    .await;

    database.sql("CREATE TABLE other (LIKE live INCLUDING ALL)").unwrap();
    let log = reload(&server, "\"live\"", "\"other\"").await;
    assert!(log.contains("does not see the HA locks"), "{log}");

    revoke_password(&database);
    let log = reload(&server, ":first@", ":second@").await;
    assert!(log.contains("cannot be compared"), "{log}");

    let log = reload(&server, "\"other\"", "\"live\"").await;
    assert!(log.contains("provider replaced"), "{log}");
    await_write(&server, &root).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn a_cluster_replaces_its_storage_and_its_lock_under_writes() {
    let stores =
        vec![Store::start(StoreKind::Postgresql).await, Store::start(StoreKind::Consul).await];
    let cluster = Cluster::start_on(stores, [Some(30); NODES]).await;
    let active = cluster.active().await;
    let mut workload = Workload::start(&cluster).await;

    for label in ["postgresql", "consul"] {
        join_all(cluster.nodes().iter().map(|node| replace(&node.server, label))).await;
        workload.survive("a reload").await;
    }
    workload.assert_no_failure();
    assert_eq!(cluster.active().await, active);

    cluster.step_down().await;
    workload.finish().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn a_replaced_object_storage_keeps_its_lease() {
    for cloud in [Cloud::S3, Cloud::Azure, Cloud::Gcs] {
        let service = Service::start(cloud);
        let label = cloud.provider();
        let config = format!("storage \"{label}\" {{\n{}}}\n", service.stanza(BUCKET));
        let (mut server, root, _) = TestServer::unsealed(&config).await;
        let owner = || String::from_utf8(service.get(BUCKET, "!!owner").unwrap()).unwrap();

        replace(&server, label).await;
        let held = owner();
        assert!(held.contains("\"released\":false"), "{held}");
        server.until("renew its lease", async |_| owner() != held).await;

        await_write(&server, &root).await;
        assert!(server.stop().success());
        assert!(owner().contains("\"released\":true"));
    }
}
