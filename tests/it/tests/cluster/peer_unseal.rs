//! Tests of Raft nodes with `unseal_from_peers`, which unseal each other. `refusals.rs` has the cases
//! in which a node needs the keys, and `rollouts.rs` the rolling restarts and upgrades.

mod refusals;
mod rollouts;

use std::{
    fs,
    path::Path,
    time::{Duration, Instant},
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use memchr::memmem;
use serde_json::{Value, json};

use super::{
    nodes::{Cluster, NODES, Node},
    raft::RaftSettings,
    rolling::assert_stays,
};

const SETTING: &str = "unseal_from_peers = true\n";
/// What a node logs when the cluster knows its new ticket.
const REGISTERED: &str = "this node has registered a new unseal ticket";
/// What a node logs when it is unsealed, in any way.
const UNSEALED: &str = "the node is unsealed\n";
/// Time for which a node must stay sealed. It exceeds that of an unseal by a peer.
const REFUSAL_TIME: Duration = Duration::from_secs(3);
const ALL: [usize; NODES] = [0, 1, 2];

async fn start(nodes: usize) -> Cluster {
    let settings = RaftSettings { stanzas: SETTING, ..RaftSettings::new(nodes) };
    let cluster = Cluster::start_raft_with(&settings).await;

    until_registered(&cluster).await;
    cluster.put(0, "first").await;
    cluster
}

async fn is_sealed(node: &Node) -> bool {
    node.root.seal_status().await.unwrap().sealed
}

fn is_registered(node: &Node) -> bool {
    node.server.log().rsplit_once(UNSEALED).is_some_and(|(_, since)| since.contains(REGISTERED))
}

/// Waits until each node has replaced its ticket since its last unseal.
async fn until_registered(cluster: &Cluster) {
    let start = Instant::now();
    while !cluster.nodes().iter().all(is_registered) {
        cluster.pause(start, "a node registers no ticket").await;
    }
}

/// Waits until all nodes are unsealed. Enters no key.
async fn until_unsealed(cluster: &Cluster) {
    let start = Instant::now();
    for (number, node) in cluster.nodes().iter().enumerate() {
        while node.root.seal_status().await.map_or(true, |it| it.sealed) {
            cluster.pause(start, &format!("no peer unseals node {number}")).await;
        }
    }
}

async fn assert_stay_sealed(cluster: &Cluster, numbers: &[usize]) {
    assert_stays(REFUSAL_TIME, async || {
        for number in numbers {
            let node = &cluster[*number];
            assert!(is_sealed(node).await, "node {number}:\n{}", node.server.log_tail());
        }
    })
    .await;
}

/// Waits until the seal status of a node tells why it is sealed.
async fn until_explains(cluster: &Cluster, number: usize, reason: &str) {
    let start = Instant::now();
    while !cluster[number]
        .root
        .read("sys/seal-status")
        .await
        .unwrap()
        .unwrap()
        .text
        .contains(reason)
    {
        cluster.pause(start, &format!("node {number} does not say {reason:?}")).await;
    }
}

/// Starts nodes that have ended. Returns the time until all nodes are unsealed.
async fn start_without_keys(cluster: &mut Cluster, numbers: &[usize]) -> Duration {
    let start = Instant::now();
    for number in numbers {
        cluster[*number].server.launch();
    }

    until_unsealed(cluster).await;
    start.elapsed()
}

/// Kills nodes at once, and restarts them. Returns the time from their start until they are unsealed.
async fn crash(cluster: &mut Cluster, numbers: &[usize]) -> Duration {
    cluster.end("KILL", numbers);
    let time = start_without_keys(cluster, numbers).await;

    cluster.wait_until_serving().await;
    for number in numbers {
        cluster.assert_value(*number, "first").await;
    }
    time
}

fn all_but(number: usize) -> Vec<usize> {
    ALL.into_iter().filter(|it| *it != number).collect()
}

/// Sends a write to the active node, and returns the data of the response.
async fn write(cluster: &Cluster, path: &str, body: Value) -> Value {
    let reply = cluster[cluster.active().await].root.write(path, &body).await.unwrap();
    reply.data().cloned().unwrap_or_default()
}

/// Replaces the only unseal key. Returns the former one.
async fn rekey(cluster: &mut Cluster) -> String {
    let one = json!({"secret_shares": 1, "secret_threshold": 1});
    let begun = write(cluster, "sys/rotate/root/init", one).await;

    let entry = json!({"key": cluster.keys.keys[0], "nonce": begun["nonce"]});
    let done = write(cluster, "sys/rotate/root/update", entry).await;
    std::mem::replace(&mut cluster.keys.keys[0], done["keys"][0].as_str().unwrap().to_owned())
}

/// Fails if a file or the log of a node has this key, in any usual encoding. A single share is the
/// whole unseal key.
fn assert_not_stored(cluster: &Cluster, key: &str) {
    let raw = hex::decode(key).unwrap();
    let base64 = STANDARD.encode(&raw);
    let json = json!(raw).to_string();
    let forms =
        [raw.as_slice(), key.as_bytes(), base64.trim_end_matches('=').as_bytes(), json.as_bytes()];

    for node in cluster.nodes() {
        assert!(search(node.server.folder(), &forms) > 2, "the node has no data");
    }
}

/// Fails if a file below `path` has one of these texts. Returns the number of files.
fn search(path: &Path, texts: &[&[u8]]) -> usize {
    if let Ok(entries) = fs::read_dir(path) {
        return entries.map(|entry| search(&entry.unwrap().path(), texts)).sum();
    }

    let content = fs::read(path).unwrap();
    let has_key = texts.iter().any(|text| memmem::find(&content, text).is_some());
    assert!(!has_key, "{} has the key", path.display());
    1
}

#[tokio::test(flavor = "multi_thread")]
async fn killed_nodes_come_back_without_keys_until_all_have_stopped() {
    let mut cluster = start(NODES).await;

    for number in ALL {
        crash(&mut cluster, &[number]).await;
    }

    // First both standbys fail, and then the active node with a standby.
    for offset in [0, 1] {
        let survivor = (cluster.active().await + offset) % NODES;
        crash(&mut cluster, &all_but(survivor)).await;
    }

    cluster.end("KILL", &ALL);
    assert_not_stored(&cluster, &cluster.keys.keys[0]);
    for number in ALL {
        cluster[number].server.start_again().await;
    }
    assert_stay_sealed(&cluster, &ALL).await;
    until_explains(&cluster, 0, "no node is active").await;

    cluster.unseal(2).await;
    until_unsealed(&cluster).await;
    cluster.wait_until_serving().await;
    cluster.assert_value(0, "first").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn nodes_come_back_after_a_rekey_and_a_rotation() {
    let mut cluster = start(NODES).await;
    let mut former_keys = Vec::new();

    for misses_change in [false, true] {
        for path in [None, Some("sys/rotate"), Some("sys/rotate/root")] {
            let standby = (cluster.active().await + 1) % NODES;
            if misses_change {
                cluster.kill(standby);
            }

            match path {
                Some(path) => drop(write(&cluster, path, json!({})).await),
                None => former_keys.push(rekey(&mut cluster).await),
            }

            if !misses_change {
                cluster.kill(standby);
            }
            start_without_keys(&mut cluster, &[standby]).await;

            // This node passes on the keys that it has got from a peer.
            crash(&mut cluster, &all_but(standby)).await;
        }
    }

    cluster.end("KILL", &ALL);
    for key in former_keys.iter().chain(&cluster.keys.keys) {
        assert_not_stored(&cluster, key);
    }

    for number in ALL {
        cluster[number].server.start_again().await;
    }
    assert!(cluster[0].root.unseal(&former_keys[0]).await.is_err());
    cluster.unseal(0).await;
    until_unsealed(&cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn one_unsealed_voter_of_five_unseals_the_others() {
    let mut cluster = start(5).await;
    let survivor = (cluster.active().await + 1) % 5;

    let others: Vec<_> = (0..5).filter(|it| *it != survivor).collect();
    crash(&mut cluster, &others).await;
}

/// Prints the figures of the manual. A busy machine decides them, so the test sets no limit.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn restarts_in_a_row_need_no_keys() {
    const ROUNDS: usize = 10;
    let mut cluster = start(NODES).await;

    let cases: [(&str, &[usize]); 4] = [
        ("a standby", &[1]),
        ("the active node", &[0]),
        ("both standbys", &[1, 2]),
        ("the active node and a standby", &[0, 1]),
    ];
    for (name, offsets) in cases {
        let mut times = Vec::new();
        for _ in 0..ROUNDS {
            let active = cluster.active().await;
            let victims: Vec<_> = offsets.iter().map(|it| (active + it) % NODES).collect();
            times.push(crash(&mut cluster, &victims).await);
        }

        times.sort();
        println!("{name}: median {:.2?}, longest {:.2?}", times[ROUNDS / 2], times[ROUNDS - 1]);
    }
}
