//! Test of a cluster whose nodes have different values of `ha_lock_ttl`.

use std::time::{Duration, Instant};

use serde_json::json;

use super::{nodes::Cluster, store::StoreKind};

/// Time to live of the first node, in seconds. It exceeds the default, so that the test fails if
/// the setting has no effect.
const LONG: u64 = 14;

#[tokio::test]
async fn standbys_wait_for_the_time_to_live_of_the_active_node() {
    let ttls = [Some(LONG), Some(4), Some(4)];
    let mut cluster = Cluster::start_with_ttls(StoreKind::Postgresql, ttls).await;
    // The first node starts alone, so that it acquires the lock after `start`.
    cluster.end("TERM", &[0, 1, 2]);
    let start = Instant::now();
    cluster.restart(0).await;
    assert_eq!(cluster.active().await, 0);
    cluster[0].root.write("kv/data/a", &json!({"data": {"value": "old"}})).await.unwrap();
    cluster[0].server.suspend().await;
    cluster.restart(1).await;
    cluster.restart(2).await;

    let new = cluster.active_except(0).await;
    assert!(start.elapsed() >= Duration::from_secs(LONG), "{:?}", start.elapsed());
    cluster[new].root.write("kv/data/a", &json!({"data": {"value": "new"}})).await.unwrap();
    cluster[0].server.signal("CONT");
    let found = cluster[0].root.read("kv/data/a").await.unwrap().unwrap();
    assert_eq!(found.data().unwrap()["data"]["value"], "new");
}
