//! Tests of clusters whose nodes unseal themselves with a KMS.

use std::{
    fs,
    time::{Duration, Instant},
};

use client::Client;
use futures_util::future::join_all;
use tempfile::TempDir;
use tokio::time::sleep;

use super::kms::Kms;
use crate::{
    life::certificate,
    support::{TestServer, free_address, one_recovery_key},
};

const NODES: usize = 3;
/// Duration of the KMS outage. Meanwhile, the sealed nodes elect a leader for their storage, so
/// that the printed time does not include the election.
const OUTAGE: Duration = Duration::from_secs(2);

#[tokio::test]
async fn nodes_unseal_themselves_with_azure_key_vault() {
    check(&Kms::azure().await).await;
}

#[tokio::test]
async fn nodes_unseal_themselves_with_aws_kms() {
    check(&Kms::aws().await).await;
}

/// Initializes one node of a cluster, and then kills and restarts all nodes. Checks that they
/// unseal themselves each time, even if the KMS is down when they start.
async fn check(kms: &Kms) {
    let mut nodes = launch(kms);
    for node in &nodes {
        node.ready().await;
    }
    let keys = nodes[0].client(None).init(&one_recovery_key()).await.unwrap();
    assert_eq!((keys.keys.len(), keys.recovery_keys.len()), (0, 1));
    wait_until_unsealed(&nodes).await;

    restart(&mut nodes);
    wait_until_unsealed(&nodes).await;

    kms.link.down();
    restart(&mut nodes);
    for node in &nodes {
        node.logged("auto unseal failed, retrying until it succeeds").await;
    }
    sleep(OUTAGE).await;
    kms.link.pass();
    let start = Instant::now();
    wait_until_unsealed(&nodes).await;
    println!("one node is active {:.0?} after the end of the outage", start.elapsed());
}

/// Starts nodes with the configuration of a cluster of Vault. They use the same certificate.
fn launch(kms: &Kms) -> Vec<TestServer> {
    let addresses = [(); NODES].map(|()| free_address());
    let certificates = TempDir::new().unwrap();
    certificate::issue(certificates.path(), 1);
    let launch = |number: usize| {
        let folder = TempDir::new().unwrap();
        for file in ["cert.pem", "key.pem"] {
            fs::copy(certificates.path().join(file), folder.path().join(file)).unwrap();
        }
        let cluster_address = free_address();
        let text = format!(
            "cluster_name = \"vault-vms\"\nlog_level = \"Info\"\nui = true\n\
             cluster_addr = \"https://{cluster_address}\"\n\
             storage \"raft\" {{\n path = \"{{folder}}/data\"\n node_id = \"vault-{number}\"\n \
             retry_join {{\n  leader_tls_servername = \"{name}\"\n  \
             leader_api_addr = \"https://{leader}\"\n  \
             leader_ca_cert_file = \"{{folder}}/cert.pem\"\n  \
             leader_client_cert_file = \"{{folder}}/cert.pem\"\n  \
             leader_client_key_file = \"{{folder}}/key.pem\"\n }}\n}}\n{seal}",
            name = certificate::NAME,
            leader = addresses[0],
            seal = kms.stanza(""),
        );
        let listener = format!(
            " cluster_address = \"{cluster_address}\"\n tls_disable = 0\n \
             tls_client_ca_file = \"{{folder}}/cert.pem\"\n tls_min_version = \"tls12\"\n"
        );
        let address = addresses[number].clone();
        TestServer::launch_secured(folder, address, &text, &listener, kms.variables.clone())
    };
    (0..NODES).map(launch).collect()
}

/// Kills all nodes at the same time, and starts them again.
fn restart(nodes: &mut [TestServer]) {
    for node in &*nodes {
        node.signal("KILL");
    }
    for node in nodes {
        node.ended();
        fs::remove_file(node.folder().join("log")).unwrap();
        node.launch();
    }
}

/// Waits until all nodes are unsealed, and one of them is active.
async fn wait_until_unsealed(nodes: &[TestServer]) {
    let is_unsealed =
        async |client: &Client| client.seal_status().await.is_ok_and(|status| !status.sealed);
    join_all(nodes.iter().map(|node| node.until("unseal itself", &is_unsealed))).await;
    let is_active = async |_: &Client| {
        let healths = join_all(nodes.iter().map(|node| async {
            node.client(None).health().await.is_ok_and(|reply| reply.status.as_u16() == 200)
        }));
        healths.await.contains(&true)
    };
    nodes[0].until("see an active node", is_active).await;
}
