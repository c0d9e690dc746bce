//! Tests of the nodes that no peer unseals.

use std::{fs, process::Command};

use serde_json::json;

use super::{assert_stay_sealed, crash, start, until_explains, until_registered, until_unsealed};
use crate::cluster::nodes::NODES;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn a_node_that_an_operator_has_sealed_stays_sealed_until_its_restart() {
    let mut cluster = start(NODES).await;
    let sealed = cluster.active().await;

    cluster[sealed].root.write("sys/seal", &json!({})).await.unwrap();
    cluster.active_except(sealed).await;
    assert_stay_sealed(&cluster, &[sealed]).await;

    cluster.step_down().await;
    assert_stay_sealed(&cluster, &[sealed]).await;

    crash(&mut cluster, &[sealed]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn an_old_image_of_the_disk_needs_the_keys() {
    let mut cluster = start(NODES).await;
    let standby = (cluster.active().await + 1) % NODES;
    let [data, image] = ["data", "image"].map(|it| cluster[standby].server.folder().join(it));

    cluster[standby].server.suspend().await;
    assert!(Command::new("cp").arg("-a").args([&data, &image]).status().unwrap().success());
    crash(&mut cluster, &[standby]).await;
    until_registered(&cluster).await;

    cluster.kill(standby);
    fs::remove_dir_all(&data).unwrap();
    fs::rename(image, data).unwrap();
    cluster[standby].server.start_again().await;
    until_explains(&cluster, standby, "is outdated").await;
    assert_stay_sealed(&cluster, &[standby]).await;

    // The keys give the node a new ticket.
    cluster.unseal(standby).await;
    until_registered(&cluster).await;
    crash(&mut cluster, &[standby]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn a_removed_node_and_its_successor_need_the_keys() {
    let mut cluster = start(NODES).await;
    let standby = (cluster.active().await + 1) % NODES;

    cluster.kill(standby);
    cluster.change_member("remove-peer", standby).await;
    cluster[standby].server.start_again().await;
    assert_stay_sealed(&cluster, &[standby]).await;

    cluster.wipe(standby).await;
    assert_stay_sealed(&cluster, &[standby]).await;

    cluster.unseal(standby).await;
    cluster.all_vote().await;
    until_registered(&cluster).await;
    crash(&mut cluster, &[standby]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn an_isolated_node_stays_sealed_until_the_partition_ends() {
    let mut cluster = start(NODES).await;
    let standby = (cluster.active().await + 1) % NODES;

    cluster.kill(standby);
    cluster.isolate(&[standby]);
    cluster[standby].server.start_again().await;
    assert_stay_sealed(&cluster, &[standby]).await;

    cluster.reconnect();
    until_unsealed(&cluster).await;
}
