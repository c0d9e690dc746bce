//! Tests of nodes on a storage and on its copy, which reach each other.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use activation::{background::presence::HEARTBEAT_KEY, storage_calls::op};
use async_trait::async_trait;
use bytes::Bytes;
use logical::Clock;
use parking_lot::Mutex;
use plugin_api::{
    Capabilities, Check, Entry, ErrorKind, Op, Page, Placement, Properties, Storage, Version, Write,
};
use seal::Protection;
use storage::{EntryScan, InmemLock, WriteGate};

use crate::{
    ClusterSecret, Fault, HealthState, Lock, NoAnswer, Node, NodeCaller,
    tests::{
        server::{FlakyStorage, Server},
        site::until,
    },
};

/// The node that was started last at each cluster address.
#[derive(Default)]
struct Network(Mutex<BTreeMap<String, Arc<Node>>>);

#[async_trait]
impl NodeCaller for Network {
    async fn call(&self, address: &str, _: ClusterSecret, body: Bytes) -> Result<Bytes, NoAnswer> {
        let node = self.0.lock().get(address).cloned();
        let node = node.filter(|it| it.unsealed_period().is_some());
        let node = node.ok_or_else(|| NoAnswer::Refused("the port is closed".to_owned()))?;
        Ok(node.answer(&body).await.unwrap())
    }
}

/// An active node at the address `a`, and its lock.
struct Original {
    network: Arc<Network>,
    lock: InmemLock,
    server: Server,
}

impl Original {
    async fn start() -> Self {
        let network = Arc::new(Network::default());
        let storage = Arc::new(FlakyStorage::default());
        let lock = InmemLock::new();

        let node = start_node(&network, &storage, &lock, "a").await;
        let server = Server::initialize(storage, node).await;
        until_active(&server).await;
        Self { network, lock, server }
    }

    async fn copy_storage(&self) -> Arc<FlakyStorage> {
        let copy = Arc::new(FlakyStorage::default());

        let mut scan = EntryScan::new(self.server.storage.clone(), 1);
        while let Some((key, value)) = scan.next_entry().await.unwrap() {
            copy.put(op(), &key, value).await.unwrap();
        }
        copy
    }

    /// Returns a further server, which is still sealed.
    async fn add(&self, storage: &Arc<FlakyStorage>, lock: &InmemLock, name: &str) -> Server {
        self.server.with_node(start_node(&self.network, storage, lock, name).await)
    }
}

async fn start_node(
    network: &Arc<Network>,
    storage: &Arc<FlakyStorage>,
    lock: &InmemLock,
    name: &str,
) -> Arc<Node> {
    let address = format!("https://{name}:8201");
    let mut components = Server::components(storage.clone(), Protection::shamir());
    components.lock = Some(as_ha_lock(lock));
    components.caller = Some(network.clone());
    components.settings.storage_placement = Placement::Shared;
    components.settings.identity.cluster_addr.clone_from(&address);

    let node = Node::start(components).await.unwrap();
    network.0.lock().insert(address, Arc::clone(&node));
    node
}

fn as_ha_lock(service: &InmemLock) -> Lock {
    Lock::new(Arc::new(service.clone()), Duration::from_secs(10))
}

async fn until_active(server: &Server) {
    until("the node is active", async || server.node.health_state() == HealthState::Active).await;
}

async fn activate(server: &Server) {
    server.unseal().await.unwrap();
    until_active(server).await;
}

/// Waits until health, connectivity and the error for clients name why no node is active.
async fn assert_explains(standby: &Node, cause: Fault) {
    standby.note_active_node(Duration::ZERO, Vec::new());
    until(cause.code, async || standby.outages() == [Fault::NO_ACTIVE_NODE, cause]).await;

    assert_eq!(standby.outage_cause().unwrap(), cause.public);
    let local = standby.local_connectivity().await.unwrap();
    assert!(local.report.findings.iter().any(|it| it.is(cause)));
}

#[tokio::test]
async fn another_process_at_the_named_address_makes_no_node_a_copy() {
    let original = Original::start().await;
    let copy = original.copy_storage().await;
    original.server.node.seal().await.unwrap();
    let staging = original.add(&copy, &InmemLock::new(), "a").await;
    activate(&staging).await;

    let production = original.add(&original.server.storage, &original.lock, "b").await;
    activate(&production).await;

    assert_eq!(production.node.outages(), []);
    assert_eq!(staging.node.outages(), []);
}

#[tokio::test]
async fn a_copy_with_its_own_lock_is_healthy_only_with_the_hold_flag() {
    let original = Original::start().await;

    let mistaken = original.add(&original.copy_storage().await, &InmemLock::new(), "b").await;
    activate(&mistaken).await;
    until("it names the copy", async || mistaken.node.outages() == [Fault::STORAGE_COPY]).await;

    let intended = original.add(&original.copy_storage().await, &InmemLock::new(), "c").await;
    intended.node.hold_work();
    activate(&intended).await;
    assert_eq!(intended.node.outages(), []);
    assert_eq!(original.server.node.outages(), []);
}

#[tokio::test]
async fn a_node_leaves_a_lock_alone_whose_holder_is_active_on_another_storage() {
    let original = Original::start().await;
    let copy = original.copy_storage().await;
    original.server.node.seal().await.unwrap();
    let holder = original.add(&original.server.storage, &original.lock, "a").await;
    activate(&holder).await;

    let stray = original.add(&copy, &original.lock, "b").await;
    stray.unseal().await.unwrap();
    let named = stray.node.active_node().await.unwrap().unwrap();
    tokio::select! {
        confirmed = stray.node.confirm_active_node(&named) => panic!("{confirmed:?}"),
        () = assert_explains(&stray.node, Fault::LOCK_LEFT_ALONE) => {}
    }

    // The node does not even take the lock when it has been free for several attempts.
    holder.node.seal().await.unwrap();
    tokio::time::sleep(Duration::from_millis(2500)).await;
    assert_eq!(stray.node.health_state(), HealthState::Standby);
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn a_standby_names_a_stranger_with_its_lock_and_takes_over_when_it_leaves() {
    let original = Original::start().await;
    original.server.node.seal().await.unwrap();
    let held = as_ha_lock(&original.lock).acquire(Duration::from_secs(30)).await.unwrap().unwrap();

    let standby = original.add(&original.server.storage, &original.lock, "b").await;
    standby.unseal().await.unwrap();
    assert_explains(&standby.node, Fault::LOCK_HELD_BY_STRANGER).await;

    held.release().await;
    until_active(&standby).await;
    assert_eq!(standby.node.outages(), []);
}

/// A storage that hides its batches and checks, so that a cluster on it needs a write gate. A read
/// of the given key fails after the given number of reads.
struct WithoutChecks(Arc<FlakyStorage>, Mutex<Option<(&'static str, usize, ErrorKind)>>);

#[async_trait]
impl Storage for WithoutChecks {
    fn capabilities(&self) -> Capabilities {
        Capabilities::basic()
    }

    async fn get(&self, op: Op, key: &str) -> plugin_api::Result<Option<Entry>> {
        let failure = self.1.lock().take_if(|(failing, left, _)| {
            *failing == key && std::mem::replace(left, left.saturating_sub(1)) == 0
        });
        if let Some((_, _, kind)) = failure {
            return Err(plugin_api::Error::new(kind, "the read fails"));
        }
        self.0.get(op, key).await
    }

    async fn list(
        &self,
        op: Op,
        prefix: &str,
        after: &str,
        limit: usize,
    ) -> plugin_api::Result<Page> {
        self.0.list(op, prefix, after, limit).await
    }

    async fn apply(
        &self,
        op: Op,
        checks: &[Check],
        writes: &[Write],
    ) -> plugin_api::Result<Vec<Version>> {
        self.0.apply(op, checks, writes).await
    }
}

/// The last step of a change of the root key, which opening the barrier would delete.
const UNFINISHED: &str = "core/keyring-next";

/// Starts a server without a lock on the storage of a cluster that has unfinished work.
async fn start_without_lock(
    original: &Original,
    network: Arc<Network>,
) -> (Server, Arc<WithoutChecks>) {
    let hiding = Arc::new(WithoutChecks(original.server.storage.clone(), Mutex::default()));
    let storage: Arc<dyn Storage> = hiding.clone();

    let mut components = Server::components(storage.clone(), Protection::shamir());
    components.gate = WriteGate::new(&storage, Properties::new(Placement::Shared));
    components.caller = Some(network);
    // By this clock, each heartbeat of the cluster is overdue.
    components.clock = Clock::manual(jiff::Timestamp::now() + Duration::from_mins(1));
    components.settings.storage_placement = Placement::Shared;
    let single = original.server.with_node(Node::start(components).await.unwrap());

    let keyring = storage.get(op(), "core/keyring").await.unwrap().unwrap();
    storage.put(op(), UNFINISHED, keyring.value).await.unwrap();
    (single, hiding)
}

async fn assert_work_is_unfinished(storage: &WithoutChecks) {
    assert!(storage.get(op(), UNFINISHED).await.unwrap().is_some());
}

#[tokio::test]
async fn a_server_without_a_lock_leaves_the_unfinished_work_of_a_cluster_alone() {
    let original = Original::start().await;
    let (single, storage) = start_without_lock(&original, original.network.clone()).await;

    let error = single.unseal().await.unwrap_err();
    assert!(error.public.contains("this server has no HA lock"), "{error}");
    assert_work_is_unfinished(&storage).await;

    for key in ["core/keyring", activation::LEADER, HEARTBEAT_KEY] {
        for kind in [ErrorKind::Unavailable, ErrorKind::Internal] {
            // Each read of the key fails once.
            for earlier_reads in 0..usize::MAX {
                *storage.1.lock() = Some((key, earlier_reads, kind));
                single.unseal().await.unwrap_err();
                let has_failed = storage.1.lock().take().is_none();

                assert_work_is_unfinished(&storage).await;
                if !has_failed {
                    assert!(earlier_reads > 0, "{key} is never read");
                    break;
                }
            }
        }
    }
}

#[tokio::test]
async fn a_corrupt_heartbeat_of_a_former_cluster_does_not_stop_a_server_without_a_lock() {
    let original = Original::start().await;
    original.server.node.seal().await.unwrap();
    let (single, storage) = start_without_lock(&original, Arc::default()).await;
    storage.delete(op(), UNFINISHED).await.unwrap();

    *storage.1.lock() = Some((HEARTBEAT_KEY, 0, ErrorKind::Corrupt));
    single.unseal().await.unwrap();
    assert_eq!(*storage.1.lock(), None);
}

#[tokio::test]
async fn heartbeats_stop_a_server_without_a_lock_that_cannot_reach_the_cluster() {
    let original = Original::start().await;
    let (single, storage) = start_without_lock(&original, Arc::default()).await;

    let error = single.unseal().await.unwrap_err();

    assert!(error.public.contains("this server has no HA lock"), "{error}");
    assert_work_is_unfinished(&storage).await;
}
