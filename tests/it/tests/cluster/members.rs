//! Test of a cluster on three etcd members, which fail one after the other. At least one of them is
//! the leader when it fails.
//!
//! After a change of the leader, etcd 3.4.23 can return old values. So the clients only write, and
//! the test reads when all members have worked for a while.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst},
    },
    time::{Duration, Instant},
};

use client::Client;
use serde_json::json;
use tokio::{task::JoinSet, time::sleep};

use super::nodes::Cluster;

/// Number of concurrent test clients for each cluster node.
const CLIENTS: usize = 3;
/// Number of acknowledged writes that the test waits for after each fault.
const WRITES: usize = 100;
/// Maximum wait until the test clients write successfully again. It allows for a failover and some
/// retries.
const PROGRESS_MAX: Duration = Duration::from_secs(60);

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn no_write_is_lost_with_a_member_of_etcd() {
    let mut cluster = Cluster::start_on_etcd_members().await;
    let (acknowledged, is_stopped) =
        (Arc::new(AtomicUsize::new(0)), Arc::new(AtomicBool::new(false)));
    let mut clients = JoinSet::new();
    for number in 0..cluster.nodes().len() * CLIENTS {
        let root = cluster[number % cluster.nodes().len()].root.clone();
        clients.spawn(write(root, number, Arc::clone(&acknowledged), Arc::clone(&is_stopped)));
    }
    for member in 0..cluster.stores.len() {
        cluster.stores[member].crash();
        let (start, before) = (Instant::now(), acknowledged.load(SeqCst));
        while acknowledged.load(SeqCst) < before + WRITES {
            assert!(start.elapsed() < PROGRESS_MAX, "no writes without member {member}");
            sleep(Duration::from_millis(10)).await;
        }
        println!("{WRITES} writes {:.1?} after the loss of member {member}", start.elapsed());
        cluster.stores[member].start_again().await;
    }
    is_stopped.store(true, SeqCst);
    let written: Vec<String> = clients.join_all().await.into_iter().flatten().collect();
    assert!(written.len() >= WRITES * cluster.stores.len());
    cluster.wait_until_serving().await;
    for path in written {
        let found = cluster[0].root.read(&path).await.unwrap();
        assert!(found.is_some(), "the acknowledged write of {path} is lost");
    }
}

/// Writes new secrets, and returns the paths of those whose write was acknowledged.
async fn write(
    root: Client,
    number: usize,
    acknowledged: Arc<AtomicUsize>,
    is_stopped: Arc<AtomicBool>,
) -> Vec<String> {
    let mut written = Vec::new();
    for secret in 0.. {
        if is_stopped.load(SeqCst) {
            break;
        }
        let path = format!("kv/data/{number}/{secret}");
        if root.write(&path, &json!({"data": {"value": secret}})).await.is_ok() {
            acknowledged.fetch_add(1, SeqCst);
            written.push(path);
        }
        sleep(Duration::from_millis(5)).await;
    }
    written
}
