//! Tests of the work that the active node of a Raft cluster does by itself: it removes dead nodes,
//! and saves snapshots in a folder.

use std::{
    fs,
    path::Path,
    time::{Duration, Instant},
};

use serde_json::json;
use tempfile::TempDir;
use tokio::time::sleep;

use super::{
    nodes::{Cluster, NODES},
    raft::node_id,
};

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn a_dead_node_is_removed() {
    let mut cluster = Cluster::start_raft(NODES + 1).await;
    let active = cluster.active().await;
    // These are the lowest values that the server accepts.
    let autopilot = json!({
        "cleanup_dead_servers": true,
        "min_quorum": NODES,
        "dead_server_last_contact_threshold": "1m",
    });
    let path = "sys/storage/raft/autopilot/configuration";
    cluster[active].root.write(path, &autopilot).await.unwrap();
    let dead = (active + 1) % cluster.nodes().len();
    cluster.kill(dead);
    // The timeout begins after the threshold, because a new leader waits for the threshold again.
    let start = Instant::now() + Duration::from_secs(60);
    loop {
        let members = cluster.members().await;
        if members.len() == NODES && !members.contains_key(&node_id(dead)) {
            break;
        }
        cluster.pause(start, &format!("the dead node is not removed: {members:?}")).await;
        sleep(Duration::from_millis(500)).await;
    }
    cluster[dead].server.start_again().await;
    cluster[dead].server.logged("this node was removed from the cluster").await;
}

#[tokio::test]
async fn old_snapshots_are_deleted() {
    const RETAINED: usize = 2;
    let cluster = Cluster::start_raft(NODES).await;
    let folder = TempDir::new().unwrap();
    let schedule = json!({
        "interval": "1m",
        "retain": RETAINED,
        "path_prefix": folder.path(),
        "storage_type": "local",
    });
    let path = "sys/storage/raft/snapshot-auto/config/often";
    cluster[0].root.write(path, &schedule).await.unwrap();
    let mut expected = Vec::new();
    for _ in 0..=RETAINED {
        // A new active node checks at once whether a snapshot is due.
        cluster.step_down().await;
        let start = Instant::now();
        let saved = loop {
            let saved = snapshots(folder.path());
            if saved.len() == expected.len() + 1 && saved.starts_with(&expected) {
                break saved;
            }
            let problem = format!("{saved:?} should be {expected:?} and a new snapshot");
            cluster.pause(start, &problem).await;
        };
        expected = saved.into_iter().map(|name| make_older(folder.path(), &name)).collect();
        // The next snapshot replaces the oldest one.
        expected.drain(..expected.len().saturating_sub(RETAINED - 1));
    }
}

/// Returns the names of all snapshots in a folder, the oldest one first.
fn snapshots(folder: &Path) -> Vec<String> {
    let files = fs::read_dir(folder).unwrap();
    let names = files.map(|file| file.unwrap().file_name().into_string().unwrap());
    let mut names: Vec<_> = names.filter(|name| name.ends_with(".snap")).collect();
    names.sort();
    names
}

/// Renames a snapshot file, so that it seems to be a minute older. Returns the new name.
fn make_older(folder: &Path, name: &str) -> String {
    let (prefix, rest) = name.rsplit_once('-').unwrap();
    let time: u64 = rest.strip_suffix(".snap").unwrap().parse().unwrap();
    let older = format!("{prefix}-{}.snap", time - 60_000_000_000);
    fs::rename(folder.join(name), folder.join(&older)).unwrap();
    older
}
