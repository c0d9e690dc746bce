//! Test of a Raft cluster that has lost the majority of its nodes for good. An operator recovers
//! it with the file `peers.json`.

use std::{fs, time::Instant};

use serde_json::json;

use super::{
    nodes::{Cluster, NODES},
    raft::node_id,
};

#[tokio::test]
async fn the_last_node_continues_with_the_file_of_an_operator() {
    let mut cluster = Cluster::start_raft(NODES).await;
    cluster[0].root.write("kv/data/a", &json!({"data": {"value": "kept"}})).await.unwrap();
    let last = cluster.active().await;
    let lost = [1, 2].map(|distance| (last + distance) % NODES);
    let all: Vec<usize> = (0..NODES).collect();
    cluster.end("KILL", &all);

    let file = cluster[last].server.folder().join("data/raft/peers.json");
    let address = cluster[last].link.address();
    let peers = json!([{"id": node_id(last), "address": address, "non_voter": false}]);
    fs::write(&file, peers.to_string().replace(&node_id(last), "nobody")).unwrap();
    assert!(!cluster[last].server.starts().await, "the server accepts a wrong file");
    let log = cluster[last].server.log();
    assert!(log.contains("peers.json: the cluster has no member \"nobody\""), "{log}");

    fs::write(&file, peers.to_string()).unwrap();
    cluster.restart(last).await;
    assert_eq!(cluster.active().await, last);
    let found = cluster[last].root.read("kv/data/a").await.unwrap().unwrap();
    assert_eq!(found.data().unwrap()["data"]["value"], "kept");
    let start = Instant::now();
    while file.exists() {
        cluster.pause(start, "the file is not deleted").await;
    }

    // A lost node that starts with its old data is refused. Without this data, it can join.
    for number in lost {
        cluster[number].server.start_again().await;
        cluster[number].server.logged("this node was removed from the cluster").await;
        cluster.wipe(number).await;
    }
    for number in lost {
        cluster.unseal(number).await;
    }
    cluster.all_vote().await;
    cluster.wait_until_serving().await;
}
