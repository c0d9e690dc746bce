//! Test of a takeover after the service of the HA lock was down for longer than the lock's time to
//! live.

use std::time::{Duration, Instant};

use tokio::time::sleep;

use super::{nodes::Cluster, store::StoreKind};

/// Duration of the storage outage. The HA lock has its default time to live of 10 s.
const OUTAGE: Duration = Duration::from_secs(12);
/// Maximum time until a node is active after the outage. etcd keeps the lock of the previous active
/// node for 10 s after its restart, so this node must release it.
const TAKEOVER_MAX: Duration = Duration::from_secs(8);

#[tokio::test]
async fn a_node_is_active_soon_after_an_outage_of_etcd() {
    let mut cluster = Cluster::start(StoreKind::Etcd).await;
    cluster.stores[0].crash();
    sleep(OUTAGE).await;
    cluster.stores[0].start_again().await;
    let start = Instant::now();
    cluster.active().await;
    assert!(start.elapsed() < TAKEOVER_MAX, "{:?}", start.elapsed());
    cluster.wait_until_serving().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: tests/run full runs it"]
async fn a_node_that_steps_down_during_an_outage_releases_its_lock_afterwards() {
    let mut cluster = Cluster::start(StoreKind::Etcd).await;
    cluster.wait_until_serving().await;
    let former = cluster.active().await;

    cluster.stores[0].crash();
    cluster[former].root.write("sys/step-down", &serde_json::json!({})).await.unwrap();
    cluster[former].server.logged("cannot release the HA lock").await;

    cluster.stores[0].start_again().await;
    let start = Instant::now();
    cluster.active().await;
    assert!(start.elapsed() < TAKEOVER_MAX, "{:?}", start.elapsed());
}
