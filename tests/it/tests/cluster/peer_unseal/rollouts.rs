//! Tests of rolling restarts, of turning the setting on, and of nodes of the last release.

use std::{fs, path::PathBuf, time::Instant};

use client::ApiRequest;

use super::{
    ALL, SETTING, all_but, assert_stay_sealed, crash, start, start_without_keys, until_explains,
    until_registered,
};
use crate::{
    cluster::nodes::{Cluster, NODES},
    replication::site::{SiteSettings, Storage},
    support::{binary, last_release},
};

/// Restarts a node with another program, and with or without the setting. Enters no key.
async fn replace(cluster: &mut Cluster, number: usize, program: PathBuf, setting: &str) {
    cluster.end("TERM", &[number]);

    let server = &mut cluster[number].server;
    let config = fs::read_to_string(server.config()).unwrap().replace(SETTING, "");
    fs::write(server.config(), config + setting).unwrap();

    server.program = program;
    server.start_again().await;
}

/// Waits until a node passes the readiness probe of the Helm chart.
async fn until_ready(cluster: &Cluster, number: usize) {
    let probe = ApiRequest::get("sys/health").query("standbyok", "true").query("contact", "true");
    let start = Instant::now();
    while !cluster[number].root.send(&probe).await.is_ok_and(|it| it.status.is_success()) {
        cluster.pause(start, &format!("node {number} does not become ready")).await;
    }
}

/// Follows the order of a StatefulSet with `RollingUpdate`, which waits for nothing but readiness.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn rolling_restarts_need_no_key_holder() {
    let mut cluster = start(NODES).await;
    let mut writes = 0;

    for _ in 0..3 {
        for number in ALL.into_iter().rev() {
            cluster.end("TERM", &[number]);
            cluster[number].server.launch();
            until_ready(&cluster, number).await;
        }

        cluster.wait_until_serving().await;
        cluster.write_through_each(&mut writes).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn both_nodes_need_the_setting() {
    let mut cluster = start(NODES).await;
    let without = (cluster.active().await + 1) % NODES;

    replace(&mut cluster, without, binary(), "").await;
    assert_stay_sealed(&cluster, &[without]).await;
    cluster.unseal(without).await;

    let others = all_but(without);
    cluster.end("KILL", &others);
    for number in &others {
        cluster[*number].server.start_again().await;
    }
    assert_eq!(cluster.active().await, without);
    until_explains(&cluster, others[0], "does not offer unseal_from_peers").await;
    assert_stay_sealed(&cluster, &others).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn an_upgrade_from_the_last_release_needs_the_keys_once() {
    let settings = SiteSettings::new("west", Storage::Raft);
    let mut site = SiteSettings { nodes: NODES, program: last_release(), ..settings }.start().await;
    let cluster: &mut Cluster = &mut site;
    cluster.put(0, "first").await;

    // The old active node gives no key, and works beside nodes with the setting.
    let old = cluster.active().await;
    let mut writes = 0;
    for number in all_but(old).into_iter().chain([old]) {
        replace(cluster, number, binary(), SETTING).await;
        assert_stay_sealed(cluster, &[number]).await;

        cluster.unseal(number).await;
        until_ready(cluster, number).await;
        cluster.write_through_each(&mut writes).await;
    }

    until_registered(cluster).await;
    for number in ALL {
        crash(cluster, &[number]).await;
    }

    // A node that returns to the last release opens its data, and needs the keys.
    let active = cluster.active().await;
    let [back, other] = [1, 2].map(|offset| (active + offset) % NODES);
    replace(cluster, back, last_release(), "").await;
    assert_stay_sealed(cluster, &[back]).await;
    cluster.unseal(back).await;
    until_ready(cluster, back).await;

    cluster.end("TERM", &[other]);
    start_without_keys(cluster, &[other]).await;
}
