//! Tests of external plugins in a cluster, and with replication.

use std::fs;

use client::{Client, Reply};
use serde_json::json;
use testkit::poll::until;

use super::{assert_error, data, ended, get, mount, probes, process_of, put, state_of};
use crate::{
    cluster::{nodes::Cluster, raft::RaftSettings},
    namespaces::text,
    replication::site::{Site, SiteSettings, Storage},
};

#[tokio::test(flavor = "multi_thread")]
async fn the_plugin_of_a_paused_node_stops_and_the_next_one_serves_its_leases() {
    let stanzas = probes("");
    let cluster =
        Cluster::start_raft_with(&RaftSettings { stanzas: &stanzas, ..RaftSettings::new(3) }).await;
    let first = cluster.active().await;
    let standby = &cluster[(first + 1) % 3].root;
    mount(standby, "probe").await;
    let lease = json!({"lease_id": text(&get(standby, "probe/creds").await, "/lease_id")});
    let process = process_of(standby, "probe").await;
    assert_eq!(process_of(&cluster[first].root, "probe").await, process);

    cluster[first].server.suspend().await;
    until("the plugin is frozen", async || state_of(process) == Some('T')).await;
    let root = &cluster[cluster.active_except(first).await].root;
    assert_ne!(process_of(root, "probe").await, process);
    root.write("sys/leases/renew", &lease).await.unwrap();
    root.write("sys/leases/revoke", &lease).await.unwrap();
    assert_eq!(data(root, "probe/keys/revoked/1").await["value"], "user1");
    cluster[first].server.signal("CONT");
    ended(process).await;
}

pub(super) async fn site(name: &'static str, stanzas: String) -> Site {
    SiteSettings { stanzas, ..SiteSettings::new(name, Storage::File) }.start().await
}

/// Returns the answer to a switch to `east`, once that secondary has checked its plugins.
pub(super) async fn refused_switch(primary: &Client, plugin: &str) -> Reply {
    loop {
        let body = json!({"successor": "east"});
        let refusal = put(primary, "sys/replication/dr/primary/demote", body).await;
        if !refusal.text.contains("try again") || refusal.text.contains(plugin) {
            return refusal;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_performance_secondary_runs_plugins_only_for_local_mounts() {
    let (west, mut south) = tokio::join!(site("west", probes("")), site("south", probes("")));
    mount(&west.client().await, "probe").await;
    south.join("performance", &west).await;
    let client = south.client().await;
    assert_error(&get(&client, "probe/creds").await, 400, "send the request to the primary");
    south.write("sys/mounts/own", json!({"type": "probe", "local": true})).await;
    assert_eq!(data(&client, "own/creds").await["user"], "user1");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dr_secondary_takes_over_only_with_the_programs() {
    let (west, mut east) = tokio::join!(site("west", probes("")), site("east", String::new()));
    let client = west.client().await;
    mount(&client, "probe").await;
    let lease = json!({"lease_id": text(&get(&client, "probe/creds").await, "/lease_id")});
    east.join("dr", &west).await;
    let refusal = refused_switch(&client, "probe").await;
    assert_error(&refusal, 400, "plugin not found in the catalog: probe");

    let (server, process) = (&east[0].server, process_of(&client, "probe").await);
    let config = fs::read_to_string(server.config()).unwrap();
    fs::write(server.config(), config + &probes("")).unwrap();
    server.reload().await;
    west.switch_to(&east).await;
    ended(process).await;
    let client = east[0].server.client(Some(&west.token));
    process_of(&client, "probe").await;
    client.write("sys/leases/revoke", &lease).await.unwrap();
    assert_eq!(data(&client, "probe/keys/revoked/1").await["value"], "user1");
}
