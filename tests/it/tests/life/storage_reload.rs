//! Tests of SIGHUP after a change of a bundled backend's settings.

use std::fs;

use client::Client;
use conformance::Proxy;
use serde_json::json;
use testkit::postgresql;

use super::data;
use crate::{
    cluster::store::{Store, StoreKind},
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

    database.sql("ALTER USER app PASSWORD 'second'").unwrap();
    let sessions = "pg_stat_activity WHERE usename = 'app'";
    database.sql(&format!("SELECT pg_terminate_backend(pid, 60000) FROM {sessions}")).unwrap();
    let log = reload(&server, ":first@", ":second@").await;
    assert!(log.contains("provider replaced"), "{log}");
    await_write(&server, &root).await;

    let log = reload(&server, "\"live\"", "\"empty\"").await;
    assert!(log.contains("select new tables"), "{log}");
    database.sql("SELECT FROM empty").unwrap_err();

    database
        .sql("CREATE TABLE staged (LIKE live INCLUDING ALL); INSERT INTO staged TABLE live")
        .unwrap();
    let log = reload(&server, "\"empty\"", "\"staged\"").await;
    assert!(log.contains("does not see the data"), "{log}");

    link.down();
    let log = reload(&server, &address, &database.address()).await;
    assert!(log.contains("cannot be compared"), "{log}");
    link.pass();
    await_write(&server, &root).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn the_active_node_keeps_its_lock_when_the_backend_is_replaced() {
    for (label, kind) in [
        ("etcd", StoreKind::Etcd),
        ("consul", StoreKind::Consul),
        ("mysql", StoreKind::Mysql),
        ("postgresql", StoreKind::Postgresql),
    ] {
        let store = Store::start(kind).await;
        let config = store.stanza("storage") + "disable_clustering = true\n";
        let (server, root, _) = TestServer::unsealed(&config).await;
        let head = format!("storage \"{label}\" {{");
        let log = reload(&server, &head, &format!("{head}\n max_parallel = 17\n")).await;
        assert!(log.contains("provider replaced"), "{log}");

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
