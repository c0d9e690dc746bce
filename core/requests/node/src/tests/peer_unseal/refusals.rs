//! Tests of the nodes that must not get the root key, and of keys that a node must not accept.

use std::{fs, os::fd::AsRawFd, sync::Arc, sync::atomic::Ordering::SeqCst, time::Duration};

use async_trait::async_trait;
use audit::{DeclaredDevice, DeviceOptions};
use barrier::Class;
use cluster::{PeerTransport, UnsealChannel};
use ha::LeaderLeaseState;
use logical::{Operation, Request};
use plugin_api::{Connection, NodeIdentity, Op, PeerService, Storage};
use serde_json::{Value, json};
use supervision::cluster::peer_unseal::{PeerUnseal, Reason};
use testkit::poll::until;

use super::{
    machines::{Cluster, Disk},
    warnings,
};
use crate::{
    HealthState, StoppedStorage,
    tests::{
        READ, WRITE,
        server::{FlakyStorage, Server, TestRequest},
        snapshots::CompleteUpload,
    },
};

const SNAPSHOT: &str = "sys/storage/raft/snapshot";

fn op() -> Op {
    Op::within(Duration::from_secs(60))
}

fn file_device(path: String) -> Vec<DeclaredDevice> {
    let options = [("file_path".to_owned(), path)].into();
    let device = DeviceOptions { kind: "file".to_owned(), options, ..DeviceOptions::default() };
    vec![DeclaredDevice { name: "file".to_owned(), device }]
}

async fn send(connection: &mut Connection, message: &Value) {
    connection.sender.send(message.to_string().into()).await.unwrap();
}

async fn receive(connection: &mut Connection) -> Value {
    serde_json::from_slice(&connection.receiver.receive().await.unwrap().unwrap()).unwrap()
}

#[tokio::test]
async fn a_member_that_was_never_unsealed_gets_no_key_and_registers_no_ticket() {
    let (cluster, _disk, first) = Cluster::start(Vec::new()).await;
    let disk = Disk::new("b");
    let second = cluster.boot(&disk).await.with_task();
    until("the reason", async || warnings(&second).contains("has no unseal ticket")).await;
    second.stop().await;

    let second = cluster.boot(&disk).await;
    let NodeIdentity { address, fingerprint, .. } = &first.identity;
    let mut connection = second.transport.dial(op(), address, fingerprint).await.unwrap();
    send(&mut connection, &json!({"hello": {"purpose": "register", "nonce": vec![0; 32]}})).await;
    // The only value under the root key that the node can get is that of the challenge.
    let reflected = receive(&mut connection).await["challenge"]["stored_hash"].clone();
    send(&mut connection, &json!({"proof": [reflected]})).await;
    assert_eq!(receive(&mut connection).await, json!({"refused": "failed"}));

    fs::write(disk.ticket_file(), [7; 32]).unwrap();
    assert_eq!(second.ask().await, Err(Reason::NoRecord));
}

#[tokio::test]
async fn a_ticket_counts_only_with_the_key_and_the_id_of_its_node() {
    let (cluster, _disk, _first) = Cluster::start(Vec::new()).await;
    let (disk, other) = (cluster.add("b").await, cluster.add("c").await);

    let with_other_ticket = other.image();
    fs::write(with_other_ticket.ticket_file(), disk.tickets()).unwrap();
    assert_eq!(cluster.ask(&with_other_ticket).await, Err(Reason::Outdated));

    // A new machine has taken the ID.
    let mut successor = disk.image();
    successor.node_key = Disk::new("b").node_key;
    assert_eq!(cluster.ask(&successor).await, Err(Reason::NoRecord));
    assert!(cluster.process(&disk, false).await.ask().await.is_err());

    let mut renamed = disk.image();
    renamed.id = "d";
    assert_eq!(cluster.ask(&renamed).await, Err(Reason::NoRecord));
}

#[tokio::test]
async fn an_image_from_before_the_last_unseal_is_worthless() {
    let (cluster, _disk, _first) = Cluster::start(Vec::new()).await;
    let disk = cluster.add("b").await;
    let image = disk.image();
    assert_eq!(cluster.ask(&image).await, Ok(()));

    cluster.restart(&disk).await.stop().await;
    assert_eq!(cluster.ask(&image).await, Err(Reason::Outdated));
}

#[tokio::test]
async fn a_record_that_a_member_writes_back_makes_no_image_valid() {
    let (cluster, _disk, first) = Cluster::start(Vec::new()).await;
    let (disk, removed) = (cluster.add("b").await, cluster.add("c").await);
    let next_disk = cluster.add("d").await;

    // An image has the key of a member, so its holder can write what the image contains.
    let images = [disk.image(), removed.image()];
    let mut old_records = Vec::new();
    for image in &images {
        let key = format!("core/peers/unseal/{}", cluster.boot(image).await.identity.fingerprint);
        let value = first.replica.get(op(), &key).await.unwrap().unwrap().value;
        old_records.push((key, value));
    }

    cluster.restart(&disk).await.stop().await;
    cluster.client(&first).write("sys/storage/raft/remove-peer", json!({"server_id": "c"})).await;
    cluster.restart(&next_disk).await.stop().await;
    first.stop().await;

    // The records come back while all nodes are stopped. The removed node is listed again.
    let copies = [cluster.boot(&images[0]).await, cluster.boot(&images[1]).await];
    let next = cluster.boot(&next_disk).await;
    for (key, value) in old_records {
        next.replica.put(op(), &key, value).await.unwrap();
    }

    // Without its task, the node deletes nothing.
    let channel = next.transport.clone();
    let peers = PeerUnseal::start(&next.node.facts, channel, next_disk.ticket_file());
    cluster.enter_key(&next).await;
    cluster.elect(&next).await;
    for copy in &copies {
        assert_eq!(copy.ask().await, Err(Reason::NoRecord));
        assert!(copy.has_record().await);
    }

    drop(peers);
    let _next = next.with_task();
    until("the deletion", async || !copies[0].has_record().await).await;

    // The real node needs the keys once.
    let second = cluster.boot(&disk).await.with_task();
    cluster.enter_key(&second).await;
    until("a new record", async || second.has_record().await).await;
    second.stop().await;
    assert_eq!(cluster.ask(&disk).await, Ok(()));
}

#[tokio::test]
async fn the_key_goes_only_to_the_recorded_address() {
    let (cluster, _disk, _first) = Cluster::start(Vec::new()).await;
    let disk = cluster.add("b").await;
    let copy = cluster.process(&disk, false).await;
    assert_eq!(copy.ask().await, Err(Reason::NoWayBack));

    let _original = cluster.restart(&disk).await;
    assert_eq!(copy.ask().await, Err(Reason::NoWayBack));
}

#[tokio::test]
async fn a_node_that_becomes_a_witness_loses_its_record() {
    let (cluster, _disk, _first) = Cluster::start(Vec::new()).await;
    let disk = cluster.add("b").await;
    cluster.storage.witnesses.lock().push("b".to_owned());
    let witness = cluster.boot(&disk).await;
    assert_eq!(witness.ask().await, Err(Reason::NotMember));

    until("the deletion", async || !witness.has_record().await).await;
    cluster.storage.witnesses.lock().clear();
    assert_eq!(witness.ask().await, Err(Reason::NoRecord));
}

#[tokio::test]
async fn a_removed_node_gets_no_key_even_if_it_is_listed_again() {
    let (cluster, _disk, first) = Cluster::start(Vec::new()).await;
    let disk = cluster.add("b").await;
    cluster.client(&first).write("sys/storage/raft/remove-peer", json!({"server_id": "b"})).await;
    assert_eq!(cluster.ask(&disk).await, Err(Reason::NoRecord));
}

#[tokio::test]
async fn a_revoked_node_gets_no_key_and_registers_no_new_ticket() {
    let (cluster, _disk, first) = Cluster::start(Vec::new()).await;
    let disk = cluster.add("b").await;
    let client = cluster.client(&first);
    // Even a corrupt enrollment can be revoked.
    client.active().barrier.put("core/peers/nodes/b", "corrupt").await.unwrap();
    client.send(TestRequest::new(Operation::Delete, "sys/peers/nodes/b")).await.unwrap();
    assert_eq!(cluster.ask(&disk).await, Err(Reason::Revoked));

    let second = cluster.boot(&disk).await;
    let NodeIdentity { address, fingerprint, .. } = &first.identity;
    let mut connection = second.transport.dial(op(), address, fingerprint).await.unwrap();
    send(&mut connection, &json!({"hello": {"purpose": "register", "nonce": vec![0; 32]}})).await;
    assert_eq!(receive(&mut connection).await, json!({"refused": "revoked"}));
}

#[tokio::test]
async fn both_nodes_need_the_setting() {
    let (cluster, first_disk, first) = Cluster::start(Vec::new()).await;
    let (mut disk, other) = (cluster.add("b").await, cluster.add("c").await);

    disk.has_setting = false;
    let second = cluster.boot(&disk).await.with_task();
    cluster.restart(&other).await.stop().await;
    assert_eq!(second.node.health_state(), HealthState::Sealed);
    second.stop().await;

    // The node no longer replaces its ticket, so its heartbeat deletes the record.
    let second = cluster.boot(&disk).await;
    cluster.enter_key(&second).await;
    first.node.record_heartbeat(second.node.as_ha_node(false));
    until("the deletion", async || !second.has_record().await).await;

    first.stop().await;
    cluster.elect(&second).await;
    assert_eq!(cluster.ask(&first_disk).await, Err(Reason::NotOffered));
}

#[tokio::test]
async fn the_audit_log_has_each_unseal() {
    let log = tempfile::NamedTempFile::new().unwrap();
    let (cluster, _disk, _first) =
        Cluster::start(file_device(log.path().display().to_string())).await;
    let disk = cluster.add("b").await;
    assert_eq!(cluster.ask(&disk).await, Ok(()));

    let text = fs::read_to_string(log.path()).unwrap();
    let entries = text.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    let entries = entries.filter(|it| it["request"]["path"] == "sys/storage/raft/unseal/b");
    let seen = entries.map(|it| json!([it["type"], it["request"]["remote_address"]]));
    assert_eq!(
        Value::from_iter(seen),
        json!([["request", "127.0.0.1"], ["response", "127.0.0.1"]])
    );
}

#[tokio::test]
async fn no_key_leaves_without_an_audit_entry() {
    let (reader, writer) = std::io::pipe().unwrap();
    let devices = file_device(format!("/dev/fd/{}", writer.as_raw_fd()));
    let (cluster, _disk, _first) = Cluster::start(devices).await;
    let disk = cluster.add("b").await;

    drop(reader);
    assert_eq!(cluster.ask(&disk).await, Err(Reason::Audit));
}

#[tokio::test]
async fn no_key_leaves_while_the_lease_has_lapsed() {
    let (cluster, _disk, first) = Cluster::start(Vec::new()).await;
    let disk = cluster.add("b").await;
    let active = cluster.client(&first).active();

    cluster.is_cut_off.store(true, SeqCst);
    until("the lapse", async || active.leader_lease.state() == LeaderLeaseState::Lapsed).await;
    assert_eq!(cluster.ask(&disk).await, Err(Reason::NoActiveNode));

    cluster.is_cut_off.store(false, SeqCst);
    until("the renewal", async || cluster.ask(&disk).await.is_ok()).await;
}

#[tokio::test]
async fn no_restore_brings_a_record() {
    let (cluster, _disk, first) = Cluster::start(Vec::new()).await;
    let client = cluster.client(&first);
    let (disk, unchanged) = (cluster.add("b").await, cluster.add("c").await);
    let removed = cluster.add("d").await;
    let archive = client.send(TestRequest::new(READ, SNAPSHOT)).await.unwrap().archive.unwrap();

    let image = disk.image();
    cluster.restart(&disk).await.stop().await;
    client.write("sys/storage/raft/remove-peer", json!({"server_id": "d"})).await;

    let upload = Arc::new(CompleteUpload(archive.clone()));
    let request = client.request(&TestRequest::new(WRITE, SNAPSHOT));
    first.node.handle(Request { upload: Some(upload), ..request }).await.unwrap();
    assert_eq!(cluster.ask(&image).await, Err(Reason::Outdated));
    assert_eq!(cluster.ask(&removed).await, Err(Reason::NoRecord));
    assert_eq!(cluster.ask(&disk).await, Ok(()));
    assert_eq!(cluster.ask(&unchanged).await, Ok(()));

    // An offline restore has no keys, so it cannot keep the present records either.
    let storage = first.replica.clone();
    first.stop().await;
    StoppedStorage::new(storage).await.unwrap().restore(archive, false).await.unwrap();
    assert!(!cluster.boot(&image).await.has_record().await);
}

#[tokio::test]
async fn the_records_are_private_to_the_cluster() {
    let key = format!("core/peers/unseal/{}", "a".repeat(64));
    assert_eq!(mount::keys::known_rule(&key).unwrap().class, Class::Private);

    let storage = Arc::new(FlakyStorage::default());
    let protection = seal::Protection::shamir();
    let mut components = Server::components(storage.clone(), protection);
    components.settings.sys.raw = true;
    let node = crate::Node::start(components).await.unwrap();
    let server = Server::initialize(storage, node).await;

    let path = format!("sys/raw/{key}");
    for operation in [READ, WRITE, Operation::Delete] {
        let error = server.send(TestRequest::new(operation, &path)).await.err().unwrap();
        assert!(error.to_string().contains("cannot access"), "{error}");
    }
}

/// A leader that cannot read the barrier, and answers with a key of its own.
struct FalseLeader {
    transport: Arc<PeerTransport>,
    member: NodeIdentity,
}

#[async_trait]
impl PeerService for FalseLeader {
    async fn serve(&self, mut connection: Connection) {
        receive(&mut connection).await;
        let challenge = json!({"nonce": vec![0; 32], "index": 0, "stored_hash": []});
        send(&mut connection, &json!({ "challenge": challenge })).await;
        let proof = receive(&mut connection).await["proof"][0].clone();

        // The proof has the size of an encrypted root key.
        let NodeIdentity { address, fingerprint, .. } = &self.member;
        let mut delivery = self.transport.dial(op(), address, fingerprint).await.unwrap();
        send(&mut delivery, &json!({ "key": proof })).await;
        send(&mut connection, &json!({"done": []})).await;
    }
}

#[tokio::test]
async fn a_node_takes_no_key_from_a_leader_that_cannot_read_its_record() {
    let (cluster, _disk, _first) = Cluster::start(Vec::new()).await;
    let disk = cluster.add("b").await;
    let second = cluster.boot(&disk).await;

    let leader = cluster.boot(&Disk::new("c")).await;
    let transport = leader.transport.clone();
    leader.transport.listen(Arc::new(FalseLeader { transport, member: second.identity.clone() }));
    *cluster.storage.leader.lock() = "c".to_owned();
    assert_eq!(second.ask().await, Err(Reason::Unproven));
}
