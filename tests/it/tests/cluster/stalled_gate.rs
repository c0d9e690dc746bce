//! Tests of an active node whose connection to the bucket is too slow for the write gate.

use std::time::{Duration, Instant};

use serde_json::json;
use testkit::poll;
use tokio::time::sleep;

use super::{
    bucket_link::start_cluster,
    nodes::{Cluster, Health},
};

/// Too long for a read of the gate's entry.
const SLOW_READ: Duration = Duration::from_millis(2200);
/// Longer than the gate's window, so that each write ends in doubt.
const SLOW_WRITE: Duration = Duration::from_millis(4200);
/// Keeps the HA lock from expiring on a slow link.
const LONG_LOCK: &str = "ha_lock_ttl = 30\n";
const STEP_DOWN: &str = "steps down, because it cannot write to the storage";

async fn reports_storage(cluster: &Cluster) -> bool {
    let health = cluster[0].root.health().await.unwrap();
    health.json.unwrap()["problems"] == json!(["storage"])
}

async fn until_reported(cluster: &Cluster) {
    poll::until_or(|| cluster[0].server.log_tail(), async || reports_storage(cluster).await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_active_node_with_a_slow_link_makes_way() {
    let (_service, cluster, links) = start_cluster(2, LONG_LOCK).await;
    links[0].delay(SLOW_READ, SLOW_READ);

    until_reported(&cluster).await;
    cluster[0].server.logged(STEP_DOWN).await;
    cluster.put(cluster.active_except(0).await, "written").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn one_write_in_doubt_is_normal_and_a_series_is_not() {
    let (_service, cluster, links) = start_cluster(2, LONG_LOCK).await;
    let value = json!({"data": {"value": "slow"}});
    let write = async || drop(cluster[0].root.write("kv/data/a", &value).await);

    links[0].delay(Duration::ZERO, SLOW_WRITE);
    let watch = async {
        cluster[0].server.logged("a write to the storage is in doubt").await;
        links[0].delay(Duration::ZERO, Duration::ZERO);

        let start = Instant::now();
        while start.elapsed() < Duration::from_secs(16) {
            assert!(!reports_storage(&cluster).await);
            sleep(Duration::from_millis(100)).await;
        }
    };
    tokio::join!(write(), watch);

    links[0].delay(Duration::ZERO, SLOW_WRITE);
    tokio::select! {
        () = cluster[0].server.logged(STEP_DOWN) => {}
        () = poll::until("the node steps down", async || { write().await; false }) => {}
    }
    cluster.put(cluster.active_except(0).await, "written").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn a_shared_slow_link_causes_no_failover_and_keeps_cached_reads() {
    let (_service, cluster, links) = start_cluster(3, LONG_LOCK).await;
    cluster.put(0, "cached").await;
    cluster.assert_value(0, "cached").await;

    links.iter().for_each(|link| link.delay(SLOW_READ, SLOW_READ));
    until_reported(&cluster).await;
    cluster[0].server.logged("cannot write to the storage, and no standby can take over").await;
    assert_eq!(cluster[0].health().await, Health::Active);
    cluster.assert_value(0, "cached").await;

    links.iter().for_each(|link| link.delay(Duration::ZERO, Duration::ZERO));
    poll::until("the problem ends", async || !reports_storage(&cluster).await).await;
    cluster.put(0, "written").await;
    assert!(!cluster[0].server.log().contains(STEP_DOWN));
}
