//! Test of the load that idle nodes put on their storage backend.

use std::time::{Duration, Instant};

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::sleep,
};

use super::value;
use crate::cluster::{
    nodes::Cluster,
    store::{Store, StoreKind},
};

/// Time over which reads are counted. It covers a scan of the readiness check.
const WINDOW: Duration = Duration::from_secs(5);
/// Reads per second of three nodes. The rollback detection needs four.
const RATE_MAX: f64 = 7.0;

async fn reads(etcd: &Store) -> f64 {
    let mut stream = TcpStream::connect(etcd.address()).await.unwrap();
    stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").await.unwrap();

    let mut text = String::new();
    stream.read_to_string(&mut text).await.unwrap();
    value(&text, "grpc_server_started_total{grpc_method=\"Range\"").unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn idle_nodes_read_little_more_than_the_claim() {
    let cluster = Cluster::start(StoreKind::Etcd).await;
    cluster.wait_until_serving().await;

    let etcd = &cluster.stores[0];
    testkit::poll::retry_async(async || {
        let start = Instant::now();
        let before = reads(etcd).await;
        sleep(WINDOW).await;

        let rate = (reads(etcd).await - before) / start.elapsed().as_secs_f64();
        if rate <= RATE_MAX { Ok(()) } else { Err(format!("{rate:.1} reads per second")) }
    })
    .await;
}
