//! Tests of the probes of database connections.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering::SeqCst},
};

use serde_json::json;
use supervision::{
    facts::probes::Depth,
    probes::{Outcome, Probes, Verdict},
};
use testkit::postgresql;
use tokio::net::TcpListener;

use crate::tests::server::Server;

async fn connect(server: &Server, path: &str, address: &str, user: &str) {
    let connection = json!({
        "plugin_name": "postgresql-database-plugin", "verify_connection": false,
        "connection_url": format!("postgresql://{address}/postgres"),
        "username": user, "password": "outdated",
    });
    server.write(path, connection).await;
}

async fn databases(probes: &mut Probes, server: &Server, depth: Depth) -> Vec<Outcome> {
    let (facts, archives) = (&server.node.facts, &server.node.archives);
    let mut all = probes.run(facts, archives, &server.active().barrier, depth).await.unwrap();
    all.retain(|it| it.kind == replication::link::DifferenceKind::Database);
    all.sort_by_key(|it| it.subject.clone());
    all
}

#[tokio::test]
async fn a_probe_meets_the_access_rules_of_postgresql_and_needs_no_password() {
    if testkit::system::lacks("postgres") {
        return;
    }
    let rules = "local all all trust\nhost all postgres 127.0.0.1/32 scram-sha-256\n";
    let database = postgresql::Server::start_with(&[("pg_hba.conf", rules)], &[]).unwrap();
    let server = Server::start().await;
    server.write("sys/mounts/db", json!({"type": "database"})).await;
    connect(&server, "db/config/admitted", &database.address(), "postgres").await;
    connect(&server, "db/config/rejected", &database.address(), "other").await;
    let found = databases(&mut Probes::default(), &server, Depth::Scan).await;
    assert_eq!(found[0].verdict, Verdict::Works);
    assert!(matches!(&found[1].verdict, Verdict::Fails(it) if it.contains("pg_hba")), "{found:?}");
}

#[tokio::test]
async fn equal_connections_share_a_probe_and_a_hold_prevents_it() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (address, count) =
        (listener.local_addr().unwrap().to_string(), Arc::new(AtomicUsize::new(0)));
    let counted = Arc::clone(&count);
    tokio::spawn(async move {
        while let Ok(connection) = listener.accept().await {
            counted.fetch_add(1, SeqCst);
            drop(connection);
        }
    });
    let (server, mut probes) = (Server::start().await, Probes::default());
    server.write("sys/mounts/db", json!({"type": "database"})).await;
    connect(&server, "db/config/a", &address, "admin").await;
    connect(&server, "db/config/b", &address, "admin").await;
    for round in 1..=2 {
        let found = databases(&mut probes, &server, Depth::Fresh).await;
        assert!(matches!(&found[..], [Outcome { verdict: Verdict::Fails(_), .. }]), "{found:?}");
        assert_eq!(count.load(SeqCst), round);
    }
    server.node.hold_work();
    let found = databases(&mut probes, &server, Depth::Fresh).await;
    assert!(matches!(found[0].verdict, Verdict::NotChecked(_)), "{found:?}");
    assert_eq!(count.load(SeqCst), 2);
}
