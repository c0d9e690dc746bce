//! Tests of `unseal_from_peers`. `refusals` has the nodes that must not get the root key.

mod machines;
mod refusals;

use std::{fs, os::unix::fs::PermissionsExt, sync::Arc, time::Duration};

use async_trait::async_trait;
use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use cluster::{PeerTransport, UnsealChannel};
use crypto::Secret;
use plugin_api::{Connection, Error, ErrorKind, Fingerprint, MessageSender, Op, PeerService};
use serde_json::json;
use supervision::cluster::peer_unseal::{PeerUnseal, Reason};
use testkit::poll::until;

use self::machines::{Cluster, Disk, Process};
use crate::{
    HealthState,
    tests::{WRITE, server::TestRequest},
};

/// Replaces the unseal key and the root key.
async fn rekey(cluster: &mut Cluster, active: &Process) {
    let client = cluster.client(active);
    let one = json!({"secret_shares": 1, "secret_threshold": 1});
    let begun = client.send(TestRequest::new(WRITE, "sys/rotate/root/init").with(one)).await;

    let key = STANDARD.encode(cluster.key.expose());
    let entry = json!({"key": key, "nonce": begun.unwrap().data.unwrap()["nonce"]});
    let done = client.send(TestRequest::new(WRITE, "sys/rotate/root/update").with(entry)).await;
    let new_key = done.unwrap().data.unwrap()["keys_base64"][0].as_str().unwrap().to_owned();
    cluster.key = Secret::new(STANDARD.decode(new_key).unwrap());
}

/// Returns the texts in a node's seal status.
fn warnings(process: &Process) -> String {
    process.node.seal_status().faults.iter().map(|fault| fault.public).collect()
}

#[tokio::test]
async fn a_node_that_its_peers_have_unsealed_can_lead_rekey_and_unseal_others() {
    let (mut cluster, first_disk, first) = Cluster::start(Vec::new()).await;
    let disk = cluster.add("b").await;
    let second = cluster.restart(&disk).await;
    assert_eq!(fs::metadata(disk.ticket_file()).unwrap().permissions().mode() & 0o777, 0o600);

    first.stop().await;
    cluster.elect(&second).await;
    rekey(&mut cluster, &second).await;
    cluster.client(&second).write("sys/rotate", json!({})).await;
    cluster.restart(&first_disk).await.stop().await;

    let by_hand = cluster.boot(&first_disk).await;
    cluster.enter_key(&by_hand).await;
    assert_eq!(by_hand.node.health_state(), HealthState::Standby);
}

#[tokio::test]
async fn a_node_whose_copy_lacks_a_rekey_waits_for_it() {
    let (mut cluster, _disk, first) = Cluster::start(Vec::new()).await;
    let disk = cluster.add("b").await;
    let second = cluster.boot(&disk).await;
    second.replica.fall_behind().await;
    rekey(&mut cluster, &first).await;

    let second = second.with_task();
    until("the reason", async || warnings(&second).contains("is behind")).await;
    cluster.storage.set_late("");
    second.until(HealthState::Standby).await;
    assert_eq!(warnings(&second), "");
}

#[tokio::test]
async fn each_node_replaces_its_ticket_once_a_day_and_after_losing_it() {
    let (mut cluster, first_disk, first) = Cluster::start(Vec::new()).await;
    let disk = cluster.add("b").await;
    let second = cluster.restart(&disk).await;
    // The standby must find the new root key by itself.
    rekey(&mut cluster, &first).await;

    let (first_image, image) = (first_disk.image(), disk.image());
    cluster.clock.advance(Duration::from_hours(24));
    first_disk.until_replaced(&first_image.tickets()).await;
    disk.until_replaced(&image.tickets()).await;

    let lost = disk.tickets();
    fs::write(disk.ticket_file(), [7; 32]).unwrap();
    disk.until_replaced(&[7; 32]).await;
    assert_ne!(disk.tickets(), lost);

    second.stop().await;
    assert_eq!(cluster.ask(&image).await, Err(Reason::Outdated));
    assert_eq!(cluster.ask(&disk).await, Ok(()));
}

/// A channel whose connections break at their second message, which carries the new hash.
struct Breaking {
    inner: Arc<PeerTransport>,
    delivers: bool,
}

struct BreakingSender {
    inner: Box<dyn MessageSender>,
    delivers: bool,
    is_first: bool,
}

#[async_trait]
impl UnsealChannel for Breaking {
    fn listen(&self, _: Arc<dyn PeerService>) {}

    async fn dial(
        &self,
        op: Op,
        address: &str,
        peer: &Fingerprint,
    ) -> plugin_api::Result<Connection> {
        let Connection { peer, sender, receiver } = self.inner.dial(op, address, peer).await?;
        let sender = BreakingSender { inner: sender, delivers: self.delivers, is_first: true };
        Ok(Connection { peer, sender: Box::new(sender), receiver })
    }
}

#[async_trait]
impl MessageSender for BreakingSender {
    async fn send(&mut self, message: Bytes) -> plugin_api::Result<()> {
        if std::mem::take(&mut self.is_first) {
            return self.inner.send(message).await;
        }
        if self.delivers {
            self.inner.send(message).await?;
        }
        Err(Error::new(ErrorKind::Unavailable, "the node crashes"))
    }
}

/// Lets a node crash while it replaces its ticket, before or after the hash has left it.
async fn crash_in_replacement(cluster: &Cluster, disk: &Disk, delivers: bool) {
    let process = cluster.boot(disk).await;
    cluster.enter_key(&process).await;
    let barrier = process.node.facts.state.load().unsealed().unwrap().barrier.clone();

    let channel = Arc::new(Breaking { inner: process.transport.clone(), delivers });
    let peers = PeerUnseal::start(&process.node.facts, channel, disk.ticket_file());
    peers.replace_ticket(&barrier).await.unwrap_err();
    process.stop().await;
}

#[tokio::test]
async fn a_crash_during_a_replacement_locks_out_only_the_old_image() {
    let (cluster, _disk, _first) = Cluster::start(Vec::new()).await;
    let disk = cluster.add("b").await;

    for delivers in [false, false, true, false, true] {
        let image = disk.image();
        crash_in_replacement(&cluster, &disk, delivers).await;
        if delivers {
            let is_outdated = async || cluster.ask(&image).await == Err(Reason::Outdated);
            until("the commit of the new hash", is_outdated).await;
        }
        assert_eq!(cluster.ask(&disk).await, Ok(()));
    }
}

#[tokio::test]
async fn a_node_that_an_operator_has_sealed_stays_sealed_until_its_restart() {
    let (cluster, _disk, _first) = Cluster::start(Vec::new()).await;
    let (disk, other_disk) = (cluster.add("b").await, cluster.add("c").await);
    let second = cluster.restart(&disk).await;
    second.node.seal().await.unwrap();

    // Each restart of the other node takes longer than an attempt of the sealed one would.
    for _ in 0..3 {
        cluster.restart(&other_disk).await.stop().await;
    }
    assert_eq!(second.node.health_state(), HealthState::Sealed);

    second.stop().await;
    cluster.restart(&disk).await;
}
