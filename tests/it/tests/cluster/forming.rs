//! Tests that a Raft cluster forms from the configuration of its nodes, with one initialization.

use std::fs;

use client::InitRequest;
use rcgen::{CertificateParams, KeyPair};
use serde_json::json;
use tempfile::TempDir;

use super::{
    load_balancer::LoadBalancer,
    nodes::{Cluster, NODES},
    raft::RaftSettings,
};
use crate::support::{TestServer, free_address};

/// Host name in the TLS certificate of the test nodes. DNS cannot resolve it.
const SERVER_NAME: &str = "vault.internal";

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn nodes_join_a_cluster_by_the_addresses_of_all_nodes() {
    check(Cluster::start_raft(NODES).await).await;
}

#[tokio::test]
async fn nodes_join_a_cluster_through_a_load_balancer() {
    let mut settings = RaftSettings::new(NODES);
    let balancer = LoadBalancer::start(settings.addresses.iter().map(String::as_str));
    settings.join = vec![balancer.any_node.clone()];
    check(Cluster::start_raft_with(&settings).await).await;
}

/// Checks that Raft nodes can join through a load balancer whose health probe also accepts
/// uninitialized nodes.
#[tokio::test]
async fn nodes_join_through_a_load_balancer_that_also_leads_to_nodes_without_data() {
    let mut settings = RaftSettings::new(NODES);
    let balancer = LoadBalancer::start(settings.addresses.iter().map(String::as_str));
    settings.join = vec![balancer.active_node.clone()];
    Cluster::start_raft_with(&settings).await;
}

#[tokio::test]
async fn nodes_join_a_cluster_by_a_host_name() {
    let settings = RaftSettings::new(NODES);
    let (_, port) = settings.addresses[0].rsplit_once(':').unwrap();
    let join = format!(
        " retry_join {{\n auto_join = \"localhost\"\n auto_join_scheme = \"http\"\n \
         auto_join_port = {port}\n}}\n"
    );
    let settings = RaftSettings { join: Vec::new(), storage: &join, ..settings };
    check(Cluster::start_raft_with(&settings).await).await;
}

/// Checks that a Raft node joins through TLS and unseals itself. The test uses all `retry_join`
/// settings that Vault's documentation shows.
#[tokio::test]
async fn a_node_joins_through_tls_and_unseals_itself() {
    let key = KeyPair::generate().unwrap();
    let names = [SERVER_NAME.to_owned(), "127.0.0.1".to_owned()];
    let certificate = CertificateParams::new(names).unwrap().self_signed(&key).unwrap();
    let start = async |number: usize, join: &str| {
        let folder = TempDir::new().unwrap();
        fs::write(folder.path().join("cert.pem"), certificate.pem()).unwrap();
        fs::write(folder.path().join("key.pem"), key.serialize_pem()).unwrap();
        let cluster = free_address();
        let text = format!(
            "storage \"raft\" {{\n path = \"{{folder}}/data\"\n node_id = \"node-{number}\"\n{join}}}\n\
             cluster_addr = \"https://{cluster}\"\n\
             seal \"static\" {{\n current_key_id = \"1\"\n current_key = \"{}\"\n}}\n",
            "0123456789abcdef".repeat(4)
        );
        let listener = format!(
            " cluster_address = \"{cluster}\"\n tls_client_ca_file = \"{{folder}}/cert.pem\"\n"
        );
        TestServer::secured_with_listener(folder, &text, &listener).await
    };
    let first = start(1, "").await;
    let keys = first.client(None).init(&InitRequest::default()).await.unwrap();
    first.active().await;
    let join = format!(
        " retry_join {{\n leader_tls_servername = \"{SERVER_NAME}\"\n leader_api_addr = \"{}\"\n \
         leader_ca_cert_file = \"{{folder}}/cert.pem\"\n \
         leader_client_cert_file = \"{{folder}}/cert.pem\"\n \
         leader_client_key_file = \"{{folder}}/key.pem\"\n }}\n",
        first.url()
    );
    let second = start(2, &join).await;
    second
        .until("unseal itself", async |client| {
            client.seal_status().await.is_ok_and(|status| !status.sealed)
        })
        .await;
    let root = second.client(Some(&keys.root_token));
    second.until("forward requests", async |_| root.read("sys/mounts").await.is_ok()).await;
}

/// Checks that the nodes form one cluster, whose data stays readable each time the active node
/// steps down.
async fn check(cluster: Cluster) {
    for node in cluster.nodes() {
        assert!(node.root.init(&InitRequest::shamir(1, 1)).await.is_err(), "initialized twice");
    }
    let mut active = cluster.active().await;
    for value in 0..NODES {
        let secret = json!({"data": {"value": value}});
        cluster[active].root.write("kv/data/a", &secret).await.unwrap();
        active = cluster.step_down().await;
        let found = cluster[active].root.read("kv/data/a").await.unwrap().unwrap();
        assert_eq!(found.data().unwrap()["data"]["value"], json!(value));
    }
}
