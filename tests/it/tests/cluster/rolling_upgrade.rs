//! Upgrades clusters from the last release, node by node. `formats::upgrade` covers Raft and etcd.

use std::path::Path;

use testkit::objects::{Cloud, Service};

use super::{
    combinations::{bucket_stanza, raft_lock},
    nodes::{Cluster, NODES, start_server},
    rolling::etcd_data,
    store::{Store, StoreKind},
};
use crate::support::{binary, last_release};

/// Starts a cluster of `program`. `stanzas` returns the configuration of a node by its number.
pub(super) async fn start(program: &Path, stanzas: impl Fn(usize) -> String) -> Cluster {
    let mut servers = Vec::new();
    for number in 0..NODES {
        servers.push(start_server(&stanzas(number), program.to_owned(), None).await);
    }
    Cluster::form(servers, Vec::new()).await
}

async fn replace(cluster: &mut Cluster, number: usize) {
    cluster.end("TERM", &[number]);
    cluster[number].server.program = binary();
    cluster.restart(number).await;
}

/// Follows the steps of the manual, with writes through each node after each step.
async fn upgrade(mut cluster: Cluster) {
    let old = cluster.active().await;
    let since = cluster[old].active_since().await.unwrap();
    let mut writes = 0;

    for offset in 1..NODES {
        replace(&mut cluster, (old + offset) % NODES).await;
        cluster.write_through_each(&mut writes).await;
        cluster.all_ready().await;
    }
    assert_eq!(cluster[old].active_since().await, Some(since));

    let new = cluster.step_down().await;
    let since = cluster[new].active_since().await.unwrap();
    cluster.write_through_each(&mut writes).await;

    replace(&mut cluster, old).await;
    cluster.write_through_each(&mut writes).await;
    cluster.all_ready().await;
    assert_eq!(cluster[new].active_since().await, Some(since));

    cluster.kill(new);
    cluster.active_except(new).await;
    cluster.restart(new).await;
    cluster.wait_until_serving().await;
    cluster.write_through_each(&mut writes).await;

    for node in cluster.nodes() {
        assert!(!node.server.log().contains("another HA lock"), "{}", node.server.log());
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn on_a_bucket() {
    let service = Service::start(Cloud::S3);
    upgrade(start(&last_release(), |_| bucket_stanza("storage", Cloud::S3, &service)).await).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn with_each_lock_key_of_consul() {
    let consul = Store::start(StoreKind::Consul).await;
    upgrade(start(&last_release(), |_| consul.stanza("storage")).await).await;

    // Without data in Consul, no marker selects the newer lock key.
    let consul = Store::start(StoreKind::Consul).await;
    let etcd = Store::start(StoreKind::Etcd).await;
    let stanzas = etcd_data(&etcd, "/data/") + &consul.stanza("ha_storage");
    upgrade(start(&last_release(), |_| stanzas.clone()).await).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn with_a_raft_lock() {
    let etcd = Store::start(StoreKind::Etcd).await;
    let cluster =
        start(&last_release(), |number| etcd_data(&etcd, "/data/") + &raft_lock(number)).await;
    cluster.join_lock().await;
    upgrade(cluster).await;
}
