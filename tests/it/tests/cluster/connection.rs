//! Tests of writes whose connection between a standby and the active node fails.

use std::time::Duration;

use client::{ApiRequest, Client};
use conformance::Direction;
use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::sleep,
};

use super::{
    nodes::{Cluster, NODES},
    raft::RaftSettings,
    store::StoreKind,
};

#[tokio::test]
async fn a_write_on_etcd_without_an_answer_happens_once() {
    check_without_answer(&Cluster::start(StoreKind::Etcd).await).await;
}

#[tokio::test]
async fn a_write_on_postgresql_without_a_connection_waits() {
    check_without_connection(&Cluster::start(StoreKind::Postgresql).await).await;
}

#[tokio::test]
async fn writes_on_raft_happen_once() {
    let cluster = Cluster::start_raft(NODES).await;
    check_without_answer(&cluster).await;
    cluster[0].root.delete("kv/metadata/a").await.unwrap();
    check_without_connection(&cluster).await;
}

#[tokio::test]
async fn a_standby_on_raft_redirects_if_it_must_not_forward() {
    let stanzas = "disable_request_forwarding = true\n";
    let cluster =
        Cluster::start_raft_with(&RaftSettings { stanzas, ..RaftSettings::new(NODES) }).await;
    let active = cluster.active().await;
    let standby = &cluster[(active + 1) % NODES];

    let mut stream = TcpStream::connect(standby.server.address()).await.unwrap();
    let request = "POST /v1/kv/data/a?b=c HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n";
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();

    let location = format!("location: {}/v1/kv/data/a?b=c", cluster[active].server.url());
    assert!(response.starts_with("HTTP/1.1 307"), "{response}");
    assert!(response.to_lowercase().contains(&location), "{response}");

    // A standby needs the cluster port to answer reads.
    cluster.put(active, "v").await;
    cluster.read_on_standbys(async |node| assert_eq!(version(&node.root).await, 1)).await;
}

/// Checks that a standby does not repeat a forwarded write whose answer was lost.
async fn check_without_answer(cluster: &Cluster) {
    let active = cluster.active().await;
    let (active, standby) = (&cluster[active], &cluster[(active + 1) % NODES]);
    assert_eq!(version(&standby.root).await, 0);

    active.link.hold_after(Direction::Down, 0);
    let write = tokio::spawn(write(standby.root.clone(), 1));
    while version(&active.root).await == 0 {
        sleep(Duration::from_millis(10)).await;
    }
    active.link.reset();
    let (status, text) = write.await.unwrap();
    assert_eq!(status, 409, "{text}");
    assert!(text.contains("outcome is unknown"), "{text}");
    assert_eq!(version(&standby.root).await, 1);
}

/// Checks that a standby forwards an unsent write once it can connect to the active node.
async fn check_without_connection(cluster: &Cluster) {
    let active = cluster.active().await;
    let (active, standby) = (&cluster[active], &cluster[(active + 1) % NODES]);
    assert_eq!(version(&standby.root).await, 0);

    active.link.down();
    while active.link.connections() > 0 {
        sleep(Duration::from_millis(10)).await;
    }
    // This request makes sure that the standby has run since the end of its connection.
    standby.root.health().await.unwrap();
    let write = tokio::spawn(write(standby.root.clone(), 1));
    // The standby tries to connect several times.
    sleep(Duration::from_millis(500)).await;
    assert_eq!(version(&active.root).await, 0);
    active.link.reset();
    assert_eq!(write.await.unwrap().0, 200);
    assert_eq!(version(&standby.root).await, 1);
}

/// Writes a secret. Returns the status and the text of the reply.
async fn write(client: Client, value: u64) -> (u16, String) {
    let request = ApiRequest::put("kv/data/a", json!({"data": {"value": value}}));
    let reply = client.send(&request).await.unwrap();
    (reply.status.as_u16(), reply.text)
}

/// Returns the newest version of the secret, or 0 if there is none.
async fn version(client: &Client) -> u64 {
    let reply = client.read("kv/data/a").await.unwrap();
    let version = reply.and_then(|reply| reply.data()?.pointer("/metadata/version").cloned());
    version.as_ref().and_then(Value::as_u64).unwrap_or_default()
}
