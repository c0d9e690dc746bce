//! Tests of what a witness refuses, and of how commands, health checks and metrics show its role.

use std::fs;

use client::{ApiRequest, Client};
use serde_json::json;

use super::{metrics, reconfigure, strongroom, value};
use crate::{
    cluster::{nodes::Cluster, witness::WITNESS},
    support::{RAFT, TestServer, cluster_listener, serve},
};

const OPEN_METRICS: &str = " telemetry { unauthenticated_metrics_access = true }\n";

async fn health(client: &Client, name: &str, value: &str) -> u16 {
    let request = ApiRequest::get("sys/health").query(name, value);
    client.send(&request).await.unwrap().status.as_u16()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commands_and_probes_know_the_witness() {
    let mut cluster = Cluster::start_with_witness().await;
    let listener = "listener \"tcp\" {\n";
    reconfigure(&cluster[WITNESS].server, listener, &format!("{listener}{OPEN_METRICS}")).await;
    cluster[WITNESS].server.restart().await;
    let (witness, token) = (&cluster[WITNESS], &cluster.keys.root_token);
    assert_eq!(health(&witness.root, "standbyok", "true").await, 503);
    assert_eq!(health(&witness.root, "sealedcode", "299").await, 299);
    assert_eq!(health(&witness.root, "witnesscode", "200").await, 200);
    let reports_vote = async |client: &Client| {
        let reply = client.send(&ApiRequest::get("sys/health").query("voter", "true")).await;
        reply.unwrap().text.contains("\"witness\":true,\"voter\":true")
    };
    witness.server.until("report its vote", reports_vote).await;
    assert_eq!(value(&metrics(&witness.root).await, "vault_core_witness "), Some(1.0));
    assert_eq!(value(&metrics(&cluster[0].root).await, "vault_core_witness "), Some(0.0));

    let unseal = format!("operator unseal {}", cluster.keys.keys[0]);
    for (line, text) in [
        (unseal.as_str(), "this node is a witness, so it stays sealed"),
        ("operator init", "this node is a witness, so it cannot be initialized"),
        ("read sys/mounts", "this node is a witness, so it serves no requests"),
        ("status", "Seal Type none Initialized true Sealed true"),
        ("status", "HA Mode witness"),
    ] {
        let refused = strongroom(&witness.server, token, line).await;
        assert!(refused.code == 2 && refused.says(&[text]), "{line}: {refused:?}");
    }

    let well = strongroom(&witness.server, token, "operator connectivity").await;
    assert!(well.says(&["node-2 witness", "survives the failure of any one node"]), "{well:?}");
    assert!(well.code == 0 && well.text.ends_with("\nConnected\n"), "{well:?}");
    let denied = strongroom(&witness.server, "wrong", "operator connectivity").await;
    assert!(denied.code == 2 && denied.says(&["permission denied"]), "{denied:?}");
    let peers = strongroom(&cluster[0].server, token, "operator raft list-peers").await;
    assert!(peers.says(&["witness true"]), "{peers:?}");
    autopilot_says(&cluster, &["Healthy: true Failure Tolerance: 1", "Witness: true"]).await;

    // All voters are healthy again, but only one of them can be active.
    let standby = 1 - cluster.active().await;
    cluster[standby].server.restart().await;
    autopilot_says(&cluster, &["Healthy: true Failure Tolerance: 0"]).await;
}

async fn autopilot_says(cluster: &Cluster, texts: &[&str]) {
    let (server, token) = (&cluster[cluster.active().await].server, &cluster.keys.root_token);
    let says = async |_: &Client| {
        strongroom(server, token, "operator raft autopilot state").await.says(texts)
    };
    server.until(&format!("report {texts:?}"), says).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_witness_takes_no_keys_and_no_seal() {
    let listener = format!("{}{OPEN_METRICS}", cluster_listener());
    let mut server = TestServer::with_listener(&format!("{RAFT}witness = true\n"), &listener).await;
    let client = server.client(None);
    assert_eq!(health(&client, "witnesscode", "200").await, 501);
    assert_eq!(value(&metrics(&client).await, "vault_core_witness "), Some(0.0));
    let join = json!({"leader_api_addr": server.url()});
    for (path, body, text) in [
        ("sys/init", json!({"secret_shares": 1, "secret_threshold": 1}), "cannot be initialized"),
        ("sys/unseal", json!({"key": "00".repeat(32)}), "stays sealed"),
        ("sys/storage/raft/join", join, "joins only with a join token"),
    ] {
        let reply = client.send(&ApiRequest::put(path, body)).await.unwrap();
        assert!(reply.status == 400 && reply.text.contains(text), "{path}: {}", reply.text);
    }

    assert!(server.stop().success());
    let config = fs::read_to_string(server.config()).unwrap();
    let non_voter = format!(
        "retry_join_as_non_voter = true\n retry_join {{ leader_api_addr = \"{}\" }}\n path",
        server.url()
    );
    for (text, problem) in [
        (format!("{config}seal \"static\" {{}}\n"), "a witness must have no access to the seal"),
        (config.replace("\"raft\"", "\"file\""), "witness: needs the storage \"raft\""),
        (config.replacen("path", &non_voter, 1), "a witness must vote"),
    ] {
        fs::write(server.config(), text).unwrap();
        let output = serve(server.config()).output().unwrap();
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && error.contains(problem), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_witness_that_is_left_alone_can_become_a_data_node() {
    let mut cluster = Cluster::start_with_witness().await;
    let (active, token) = (cluster.active().await, cluster.keys.root_token.clone());
    cluster.change_member("remove-peer", 1 - active).await;
    cluster[active].root.write("kv/data/a", &json!({"data": {"value": "kept"}})).await.unwrap();
    cluster.kill(active);
    let server = &cluster[WITNESS].server;
    let report = strongroom(server, &token, "operator connectivity").await;
    assert!(report.code == 2 && report.says(&["remove the key witness"]), "{report:?}");

    reconfigure(server, "witness = true\n", "").await;
    server.logged("reload cannot change witness").await;
    cluster[WITNESS].server.restart().await;
    cluster.unseal(WITNESS).await;
    let server = &cluster[WITNESS].server;
    let taken = strongroom(server, &token, "operator raft take-over -yes").await;
    assert_eq!(taken.code, 0, "{taken:?}");
    let secret = strongroom(server, &token, "kv get -field=value kv/a").await;
    assert_eq!(secret.text, "kept");
    let is_forgotten = async |_: &Client| {
        let members = cluster[WITNESS].root.read("sys/storage/raft/configuration").await;
        !members.unwrap().unwrap().text.contains("witness")
    };
    server.until("record its new role", is_forgotten).await;
}
