//! Tests that a cluster with default settings keeps serving when its network becomes slow.

use std::time::Duration;

use futures_util::future::join_all;
use serde_json::json;

use super::nodes::{Cluster, NODES};

#[tokio::test]
async fn raft_serves_every_request_when_the_round_trip_jumps() {
    let cluster = Cluster::start_raft_with_delay().await;
    cluster.wait_until_serving().await;

    for millis in [350, 1000] {
        cluster.delay.as_ref().unwrap().set_round_trip(Duration::from_millis(millis));
        // The second round begins after the lease from before the jump has ended.
        for round in 0..2 {
            let value = format!("round {round} at {millis} ms");
            join_all((0..NODES).map(|number| write_and_read(&cluster, number, &value))).await;
        }
    }
}

/// Writes a secret through one node, and reads it through the next one, without retries.
async fn write_and_read(cluster: &Cluster, number: usize, value: &str) {
    let path = format!("kv/data/{number}");
    let writer = &cluster[number];
    let written = writer.root.write(&path, &json!({"data": {"value": value}})).await;
    written.unwrap_or_else(|error| panic!("{value}: {error}\n{}", writer.server.log_tail()));

    let reader = &cluster[(number + 1) % NODES];
    let read = reader.root.read(&path).await;
    let read =
        read.unwrap_or_else(|error| panic!("{value}: {error}\n{}", reader.server.log_tail()));
    assert_eq!(read.unwrap().data().unwrap()["data"]["value"], value);
}
