//! Tests of joining with a join token, also while nodes fail.

use std::fs;

use client::{Client, InitRequest};
use enrollment::Proof;
use peering::{ADMIT, Credential, StorageMember};
use serde_json::json;

use super::machine::{Founder, Machine, PATIENCE, RAFT, STATIC_SEAL, create, refused};
use crate::{
    cluster::{
        load_balancer::LoadBalancer,
        store::{Store, StoreKind},
    },
    support::{TestServer, cluster_listener, free_address, mount_kv},
};

async fn is_unsealed(client: &Client) -> bool {
    client.seal_status().await.is_ok_and(|status| !status.sealed)
}

#[tokio::test]
async fn a_node_becomes_a_sealed_voter_and_cannot_return_after_its_removal() {
    let cluster = Founder::on_raft(Machine::new("first"), "").await;
    mount_kv(&cluster.root).await;
    cluster.root.write("kv/a", &json!({"value": "kept"})).await.unwrap();
    let (machine, credential) = (Machine::new("second"), cluster.credential().await);
    let enrolled = machine.enroll(&credential).await.unwrap();
    assert_eq!(enrolled.settings.seal.as_ref().unwrap().kind, "shamir");
    let mut second = machine.start(RAFT).await;
    second.server.kill_and_restart().await;
    cluster.first.sees_voter(&cluster.token, "second").await;
    second.until("get the data", async |it| it.seal_status().await.is_ok_and(|it| it.t == 1)).await;
    assert!(!is_unsealed(&second.client("")).await);
    assert!(!second.client("").unseal(&cluster.key).await.unwrap().sealed);
    assert_eq!(second.run(&cluster.token, "read -field=value kv/a").unwrap().trim(), "kept");
    refused(cluster.run(&format!("operator peer revoke {}", credential.id())), "already joined");

    cluster.run("operator raft remove-peer second").unwrap();
    second.server.stop();
    fs::remove_dir_all(second.server.folder().join("data")).unwrap();
    second.server.start_again().await;
    second.server.logged("this node was removed from the cluster, or has not joined").await;
    let ticket = second.folder.ticket(&enrolled).unwrap();
    let (id, address) = ("second".to_owned(), second.node.cluster_addr.clone());
    let request =
        ticket.request(ADMIT, &StorageMember { id, address, fingerprint: "0".repeat(64) });
    let reply = cluster.first.client("").write(ADMIT, &json!(request.unwrap())).await;
    refused(reply.map_err(|error| error.to_string()), "was removed");

    // A new credential lets the running server join again.
    let enroll = async |credential: Credential| {
        let proof = Proof::Credential(&credential);
        enrollment::enroll(&second.folder, proof, &second.node, &PATIENCE).await
    };
    enroll(cluster.credential().await).await.unwrap();
    cluster.first.sees_voter(&cluster.token, "second").await;

    // A member without an enrollment needs a credential with its ID.
    cluster.run("operator peer revoke -node second").unwrap();
    let unreserved = enroll(cluster.credential().await).await;
    refused(unreserved.map_err(|error| error.to_string()), "already has a node with the ID");
    let enrolled = enroll(create(&cluster.root, json!({"node_id": "second"})).await).await.unwrap();
    let renewal = enrollment::check_in(&second.folder, &enrolled).await.unwrap();
    assert!(renewal.certificate.is_some());
}

#[tokio::test]
async fn a_join_survives_the_loss_of_the_active_node_after_each_step() {
    let mut cluster = Founder::on_raft(Machine::new("first"), STATIC_SEAL).await;
    let second = cluster.add(Machine::new("second"), STATIC_SEAL).await;
    let third = cluster.add(Machine::new("third"), STATIC_SEAL).await;
    for node in [&second, &third] {
        node.until("unseal itself", is_unsealed).await;
    }
    let (machine, credential) = (Machine::new("fourth"), cluster.credential().await);
    assert_eq!(credential.addresses().len(), 3);
    cluster.first.server.signal("KILL");
    cluster.first.server.ended();
    machine.enroll(&credential).await.unwrap();
    refused(Machine::new("fifth").enroll(&credential).await, "already used");

    cluster.first.server.start_again().await;
    cluster.first.until("unseal itself", is_unsealed).await;
    let is_active = async |it: &Client| it.health().await.is_ok_and(|it| it.status.as_u16() == 200);
    let (mut active, mut other) = (second, third);
    if !is_active(&active.client("")).await {
        std::mem::swap(&mut active, &mut other);
    }
    let fourth = machine.start(&format!("{RAFT}{STATIC_SEAL}")).await;
    active.server.kill_and_restart().await;
    other.sees_voter(&cluster.token, "fourth").await;
    fourth.until("unseal itself", is_unsealed).await;
}

#[tokio::test]
async fn a_join_token_admits_a_node_although_the_only_seal_is_anonymous() {
    let tang = testkit::tang::Tang::start();
    let cluster = Founder::on_raft(Machine::new("first"), &tang.stanza("")).await;
    let challenge = cluster.first.client("").write("sys/peers/challenge", &json!({})).await;
    refused(challenge.map_err(|error| error.to_string()), "authenticates nobody");

    let second = cluster.add(Machine::new("second"), &tang.stanza("")).await;
    second.until("unseal itself", is_unsealed).await;
}

#[tokio::test]
async fn a_node_joins_a_cluster_without_stored_settings_through_a_load_balancer() {
    let config = RAFT.replace("{id}", "first");
    let (first, root, keys) =
        TestServer::unsealed_with_listener(&config, &cluster_listener()).await;
    // This server answers like the new node itself before its join.
    let empty =
        TestServer::with_listener(&RAFT.replace("{id}", "empty"), &cluster_listener()).await;
    let address = free_address();
    let balancer = LoadBalancer::start([empty.address(), &address, first.address()].into_iter());
    let through = json!({"addresses": [format!("http://{}", balancer.active_node)]});
    let mut machine = Machine::new("second");
    machine.node.api_addr = format!("http://{address}");
    let settings = machine.enroll(&create(&root, through).await).await.unwrap().settings;
    assert_eq!((settings.storage.kind.as_str(), settings.tls.kind.as_str()), ("raft", ""));
    assert!(!machine.folder.cert_file().exists());

    let folder = machine.folder.key_file().parent().unwrap().to_owned();
    let config = format!("{}peer_directory = {folder:?}\n", RAFT.replace("{id}", "second"));
    let listener = format!(" cluster_address = \"{}\"\n", machine.node.cluster_addr);
    let second = TestServer::launch_at(address, &config, &listener, Vec::new());
    second.until("get the data", async |it| it.seal_status().await.is_ok_and(|it| it.t == 1)).await;
    assert!(!second.client(None).unseal(&keys.keys[0]).await.unwrap().sealed);
    assert!(second.client(None).init(&InitRequest::shamir(1, 1)).await.is_err());
}

#[tokio::test]
async fn a_node_on_a_shared_storage_gets_settings_and_a_certificate() {
    let store = Store::start(StoreKind::Etcd).await;
    let stanzas = format!("{}{STATIC_SEAL}", store.stanza("storage"));
    let cluster = Machine::new("first").found(&stanzas).await;
    let (mut machine, credential) = (Machine::new("second"), cluster.credential().await);
    machine.node.witness = true;
    refused(machine.enroll(&credential).await, "only a cluster with the storage raft");
    machine.node.witness = false;
    let enrolled = machine.enroll(&credential).await.unwrap();
    assert_eq!(enrolled.settings.storage.kind, "etcd");
    let second = machine.start(&stanzas).await;
    second.until("unseal itself", is_unsealed).await;
    assert!(second.run(&cluster.token, "operator peer list -nodes").unwrap().contains("second"));
    let twin = Machine::new("second");
    refused(twin.enroll(&cluster.credential().await).await, "peer revoke -node second");

    cluster.run("operator peer revoke -node second").unwrap();
    second.server.signal("HUP");
    second.server.logged("cannot renew the certificate of this node").await;
}
