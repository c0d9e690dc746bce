//! Test of a Raft node that is left alone: it neither answers requests nor claims to be active.

use std::time::{Duration, Instant};

use client::ApiRequest;
use serde_json::json;
use tokio::time::{sleep, timeout};

use super::nodes::{Cluster, Health, NODES};

/// Time for which a Raft node has no quorum. It exceeds all timeouts of an election.
const ALONE: Duration = Duration::from_secs(3);
/// Time for which the test waits to confirm that a node without quorum serves no request.
const REQUEST_TIME: Duration = Duration::from_millis(100);

#[tokio::test]
async fn a_node_without_the_others_is_not_active() {
    let mut cluster = Cluster::start_raft(NODES).await;
    let secret = |value: &str| json!({"data": {"value": value}});
    cluster[0].root.write("kv/data/a", &secret("kept")).await.unwrap();
    // The active node is left alone first, and then a standby.
    for distance in [0, 1] {
        let left = (cluster.active().await + distance) % NODES;
        let others: Vec<usize> = (0..NODES).filter(|number| *number != left).collect();
        cluster.end("KILL", &others);
        cluster.passive(left).await;
        let start = Instant::now();
        let (read, write) =
            (ApiRequest::get("kv/data/a"), ApiRequest::put("kv/data/lost", secret("lost")));
        while start.elapsed() < ALONE {
            assert_ne!(cluster[left].health().await, Health::Active);
            for request in [&read, &write] {
                let reply = timeout(REQUEST_TIME, cluster[left].root.send(request)).await;
                let is_answered = matches!(&reply, Ok(Ok(reply)) if reply.status.is_success());
                assert!(!is_answered, "a minority has answered {}", request.path);
            }
            sleep(REQUEST_TIME).await;
        }
        for number in others {
            cluster.restart(number).await;
        }
        cluster.wait_until_serving().await;
        for node in cluster.nodes() {
            let found = node.root.read("kv/data/a").await.unwrap().unwrap();
            assert_eq!(found.data().unwrap()["data"]["value"], "kept");
        }
    }
}
