//! Tests that the data of clusters of older releases opens after an upgrade with all nodes stopped.

use testkit::objects::{Cloud, Service};

use super::{
    combinations::{bucket_stanza, raft_lock},
    nodes::{Cluster, NODES},
    rolling::etcd_data,
    rolling_upgrade::start,
    store::{Store, StoreKind},
};
use crate::{
    replication::site::{SiteSettings, Storage},
    support::{RELEASE_0_2_0, RELEASE_0_3_0, RELEASE_0_4_0, RELEASE_0_5_0, binary, release},
};

/// Stops all nodes, and starts them with the new binary. Checks the data, and a handover.
async fn upgrade(cluster: &mut Cluster) {
    cluster.put(cluster.active().await, "old").await;
    cluster.end("TERM", &Vec::from_iter(0..NODES));

    for number in 0..NODES {
        cluster[number].server.program = binary();
        cluster[number].server.start_again().await;
    }
    for number in 0..NODES {
        cluster.unseal(number).await;
    }
    cluster.wait_until_serving().await;

    let active = cluster.active().await;
    cluster.assert_value(active, "old").await;
    cluster.put(active, "new").await;
    cluster.assert_value(cluster.step_down().await, "new").await;
}

async fn upgrade_site(storage: Storage, commit: &str) {
    println!("the upgrade from {commit}");
    let settings = SiteSettings::new("west", storage);
    let mut site =
        SiteSettings { nodes: NODES, program: release(commit), ..settings }.start().await;
    upgrade(&mut site).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn on_raft() {
    for commit in [RELEASE_0_2_0, RELEASE_0_3_0, RELEASE_0_4_0, RELEASE_0_5_0] {
        upgrade_site(Storage::Raft, commit).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn on_etcd() {
    for commit in [RELEASE_0_3_0, RELEASE_0_5_0] {
        upgrade_site(Storage::Server(StoreKind::Etcd), commit).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn on_postgresql() {
    for commit in [RELEASE_0_3_0, RELEASE_0_5_0] {
        upgrade_site(Storage::Server(StoreKind::Postgresql), commit).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn on_a_bucket() {
    let service = Service::start(Cloud::S3);
    let stanza = bucket_stanza("storage", Cloud::S3, &service);
    upgrade(&mut start(&release(RELEASE_0_5_0), |_| stanza.clone()).await).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn with_a_raft_lock() {
    let etcd = Store::start(StoreKind::Etcd).await;
    let data = etcd_data(&etcd, "/data/");
    let mut cluster =
        start(&release(RELEASE_0_5_0), |number| data.clone() + &raft_lock(number)).await;
    cluster.join_lock().await;
    upgrade(&mut cluster).await;
}
