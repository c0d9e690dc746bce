//! Tests of nodes that join the cluster of a clustered storage.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
    time::Duration,
};

use async_trait::async_trait;
use base64::{Engine, engine::general_purpose::STANDARD};
use crypto::{Aead, Hmac, Secret};
use logical::{Code, Namespace, Operation, Peer, Request, Result};
use parking_lot::Mutex;
use plugin_api::{Candidate, ClusteredStorage, Op, Provider, Settings};
use seal::{AutoSeal, ConfiguredSeal, Protection, StaticProvider, WrapMode};
use serde_json::{Value, json};

use crate::{
    ClusterContact, HealthState, InitRequest, JoinRequest, JoinTarget, Node, NodeSealStatus,
    UnsealRequest,
    tests::{
        replica::{Replica, TestCluster},
        server::Server,
    },
};

/// Simulated network through which the nodes of a test reach each other before they are cluster
/// members. The address of a node is its number.
#[derive(Default)]
struct TestContact {
    nodes: Mutex<Vec<Arc<Node>>>,
    /// Whether a simulated attacker relays the join messages and tries to join the cluster with its
    /// own key.
    has_relay: AtomicBool,
    /// Forged join challenge and its plain text, with which a simulated attacker answers in place
    /// of the cluster.
    forged: Mutex<Option<(Vec<u8>, Vec<u8>)>>,
}

#[async_trait]
impl ClusterContact for TestContact {
    async fn nodes(&self) -> Result<Vec<String>> {
        let count = self.nodes.lock().len();
        Ok((0..count).map(|number| number.to_string()).collect())
    }

    async fn send(&self, node: &str, path: &str, body: Option<Value>) -> Result<Value> {
        let node = self.nodes.lock()[node.parse::<usize>().unwrap()].clone();
        let Some(mut body) = body else {
            return Ok(serde_json::to_value(node.init_status()).unwrap());
        };
        if path.ends_with("/answer") && self.has_relay.load(SeqCst) {
            body["fingerprint"] = json!("key of an attacker");
        }
        let aad = json!([body["server_id"], body["nonce"]]).to_string();
        let request = Request {
            id: crypto::random::uuid(),
            operation: Operation::Update,
            path: path.to_owned(),
            namespace: Namespace::root(),
            token: None,
            data: body.as_object().cloned().unwrap(),
            headers: Vec::new(),
            wrap: None,
            peer: Peer::default(),
            upload: None,
            body: None,
        };
        let response = node.handle(request).await?;
        let mut data = Value::Object(response.data.unwrap_or_default());
        if let Some((wrapped, plain)) = &*self.forged.lock() {
            let (key, nonce) = (Hmac::new(plain).sign(b"members"), crypto::random::nonce());
            let members = Aead::new(&key).unwrap().seal(nonce, aad.as_bytes(), b"[]").unwrap();
            data["members"] = json!(STANDARD.encode([nonce.to_vec(), members].concat()));
            data["challenge"] = json!(STANDARD.encode(wrapped));
        }
        Ok(data)
    }
}

/// Setup of a test cluster in which each node is configured with the addresses of all nodes.
#[derive(Default)]
struct Setup {
    cluster: Arc<TestCluster>,
    contact: Arc<TestContact>,
    has_auto_seal: bool,
}

impl Setup {
    fn with_auto_seal() -> Self {
        Self { has_auto_seal: true, ..Self::default() }
    }

    async fn node(&self, id: &str) -> Arc<Node> {
        let protection = match self.has_auto_seal {
            true => static_seal().await,
            false => Protection::shamir(),
        };
        let storage = Arc::new(Replica::new(&self.cluster, id));
        let mut components = Server::components(storage, protection);
        components.lock = Some(self.cluster.lock());
        let contact = self.contact.clone();
        let target = JoinTarget { contact, candidate: Candidate::Voter };
        components.settings.join.targets = vec![target];
        // Clients always name a cluster without nodes.
        components.settings.join.requested = |_| {
            Ok(JoinTarget {
                contact: Arc::new(TestContact::default()),
                candidate: Candidate::Voter,
            })
        };
        let node = Node::start(components).await.unwrap();
        self.contact.nodes.lock().push(Arc::clone(&node));
        node
    }

    /// Starts a node that creates the cluster, and waits until it is active.
    async fn first_node(&self) -> (Arc<Node>, Vec<Secret<Vec<u8>>>) {
        let node = self.node("a").await;
        let shares = |count| Some(count).filter(|_| !self.has_auto_seal);
        let request = InitRequest {
            secret_shares: shares(3),
            secret_threshold: shares(2),
            ..InitRequest::default()
        };
        let keys = node.initialize(request).await.unwrap().unseal_keys;
        for key in keys.iter().take(2) {
            enter(&node, key).await.unwrap();
        }
        until(&node, HealthState::Active).await;
        (node, keys)
    }
}

async fn static_seal() -> Protection {
    Protection::auto(static_provider(WrapMode::Direct).await)
}

pub(super) async fn static_provider(mode: WrapMode) -> AutoSeal {
    let settings = [("current_key_id", "a".to_owned()), ("current_key", "07".repeat(32))];
    let settings = settings.into_iter().map(|(name, value)| (name.to_owned(), value));
    let settings = Settings::new(settings.collect::<BTreeMap<_, _>>());
    let opened = StaticProvider::new(Arc::new(|_| None)).open(settings).await.unwrap();
    AutoSeal::new("static", opened.seal.unwrap(), mode)
}

async fn enter(node: &Node, key: &Secret<Vec<u8>>) -> Result<NodeSealStatus> {
    node.unseal(UnsealRequest::Key { key: key.clone(), migrate: false, seal: None }).await
}

pub(super) async fn until(node: &Node, state: HealthState) {
    let failure = || format!("{:?} instead of {state:?}", node.health_state());
    testkit::poll::until_or(failure, async || node.health_state() == state).await;
}

/// Lets a node join the cluster in the background, as the server does.
fn run(node: &Arc<Node>) {
    let node = Arc::clone(node);
    tokio::spawn(async move { node.auto_unseal().await });
}

#[tokio::test]
async fn a_node_joins_when_it_has_the_unseal_keys() {
    let setup = Setup::default();
    let (_first, keys) = setup.first_node().await;
    let node = setup.node("b").await;
    run(&node);
    until(&node, HealthState::Sealed).await;
    let status = node.seal_status();
    assert_eq!((status.initialized, status.threshold, status.shares), (true, 2, 3));
    let wrong = Secret::new([[8; 32].as_slice(), &[77]].concat());
    assert_eq!(enter(&node, &keys[0]).await.unwrap().progress, 1);
    assert_eq!(enter(&node, &wrong).await.unwrap_err().code, Code::InvalidRequest);
    assert_eq!(setup.cluster.member_ids(), ["a"]);
    assert_eq!(enter(&node, &keys[2]).await.unwrap().progress, 1);
    enter(&node, &keys[1]).await.unwrap();
    until(&node, HealthState::Standby).await;
    assert_eq!(setup.cluster.member_ids(), ["a", "b"]);
}

#[tokio::test]
async fn a_waiting_node_accepts_the_keys_of_a_later_rekey() {
    let setup = Setup::default();
    let (_first, keys) = setup.first_node().await;
    let node = setup.node("b").await;
    run(&node);
    until(&node, HealthState::Sealed).await;
    let rekey = async |path: &str, body| setup.contact.send("0", path, Some(body)).await.unwrap();
    let begun = rekey("sys/rekey/init", json!({"secret_shares": 1, "secret_threshold": 1})).await;
    let mut new = Value::Null;
    for key in &keys[..2] {
        let key = STANDARD.encode(key.expose());
        new = rekey("sys/rekey/update", json!({"key": key, "nonce": begun["nonce"]})).await;
    }
    let new = Secret::new(STANDARD.decode(new["keys_base64"][0].as_str().unwrap()).unwrap());
    let is_updated = async {
        while node.seal_status().threshold != 1 {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(20), is_updated).await.unwrap();
    enter(&node, &new).await.unwrap();
    until(&node, HealthState::Standby).await;
}

#[tokio::test]
async fn a_node_with_an_auto_seal_joins_by_itself() {
    let setup = Setup::with_auto_seal();
    // This node starts before there is a cluster.
    let node = setup.node("b").await;
    assert!(node.try_to_join().await.is_err());
    setup.first_node().await;
    run(&node);
    until(&node, HealthState::Standby).await;
    assert_eq!(setup.cluster.member_ids(), ["a", "b"]);
}

#[tokio::test]
async fn nodes_without_a_valid_proof_are_refused() {
    let setup = Setup::with_auto_seal();
    setup.first_node().await;
    let answer = json!({"server_id": "b", "cluster_addr": "b:8201", "answer": "aGVsbG8="});
    let path = "sys/storage/raft/bootstrap/answer";
    let refused = setup.contact.send("0", path, Some(answer)).await.unwrap_err();
    assert_eq!(refused.public, "invalid answer given");
    setup.contact.has_relay.store(true, SeqCst);
    let node = setup.node("b").await;
    let refused = node.try_to_join().await.unwrap_err().error;
    assert!(refused.public.contains("invalid answer given"), "{refused}");
    assert_eq!(setup.cluster.member_ids(), ["a"]);
    setup.contact.has_relay.store(false, SeqCst);
    node.try_to_join().await.unwrap();
    assert_eq!(setup.cluster.member_ids(), ["a", "b"]);
}

#[tokio::test]
async fn a_second_cluster_is_refused() {
    let setup = Setup::with_auto_seal();
    let (first, second) = (setup.node("a").await, setup.node("b").await);
    let check = async |want: &str| {
        let refused = second.initialize(InitRequest::default()).await.err().unwrap();
        assert!(refused.public.contains(want), "{refused}");
        assert!(!second.is_initialized());
    };
    let running = first.initialization.begin();
    check("at the same time").await;
    drop(running);
    first.initialize(InitRequest::default()).await.unwrap();
    check("belongs to a cluster").await;
}

/// Checks that an initialization can be repeated if the process ended after creating the cluster,
/// but before writing any data.
#[tokio::test]
async fn an_interrupted_initialization_can_be_repeated() {
    let setup = Setup::with_auto_seal();
    let op = Op::within(Duration::from_secs(1));
    Replica::new(&setup.cluster, "a").bootstrap(op).await.unwrap();
    setup.first_node().await;
}

#[tokio::test]
async fn a_member_waits_for_its_data() {
    let setup = Setup::with_auto_seal();
    setup.first_node().await;
    let node = setup.node("b").await;
    node.try_to_join().await.unwrap();
    setup.cluster.set_late("b");
    let restarted = setup.node("b").await;
    assert_eq!(restarted.health_state(), HealthState::Sealed);
    assert!(restarted.initialize(InitRequest::default()).await.is_err());
    let key = Secret::new(vec![1; 32]);
    assert_eq!(enter(&restarted, &key).await.unwrap_err().code, Code::Unavailable);
    setup.cluster.set_late("");
    restarted.auto_unseal().await;
    assert_eq!(restarted.health_state(), HealthState::Standby);
    setup.cluster.remove("b");
    assert_eq!(restarted.health_state(), HealthState::Removed);
    assert!(enter(&restarted, &key).await.unwrap_err().public.contains("removed"));
}

#[tokio::test]
async fn the_checksums_of_a_snapshot_are_no_challenge() {
    let setup = Setup::with_auto_seal();
    let (first, _) = setup.first_node().await;
    let checksums = format!("{}  state.bin\n", "07".repeat(32)).into_bytes();
    let wrapped = first.facts.protection.wrap(None, &Secret::new(checksums.clone())).await.unwrap();
    *setup.contact.forged.lock() = Some((wrapped, checksums));
    let node = setup.node("b").await;
    let refused = node.try_to_join().await.unwrap_err().error;
    assert!(refused.public.contains("does not prove"), "{refused}");
    assert_eq!(node.health_state(), HealthState::Uninitialized);
}

#[tokio::test]
async fn neither_side_takes_an_anonymous_seal_as_proof() {
    let anonymous = vec![ConfiguredSeal::auto(static_provider(WrapMode::Anonymous).await)];
    for is_cluster_anonymous in [true, false] {
        let setup = Setup::with_auto_seal();
        let (first, _) = setup.first_node().await;
        let node = setup.node("b").await;
        // A challenge from before the change of the seal is not sent again.
        supervision::cluster::admission::challenge(&first.facts, "b", "").await.unwrap();
        if is_cluster_anonymous { &first } else { &node }.configure_seals(anonymous.clone());

        for _ in 0..2 {
            let refused = node.try_to_join().await.unwrap_err().error;
            assert!(refused.public.contains("authenticates nobody"), "{refused}");
        }
        assert_eq!(node.health_state(), HealthState::Uninitialized);
        assert_eq!(setup.cluster.member_ids(), ["a"]);
    }
}

#[tokio::test]
async fn a_node_with_an_auto_seal_refuses_a_shamir_cluster() {
    let attacker = Setup::default();
    attacker.first_node().await;
    let node = Setup { has_auto_seal: true, ..attacker }.node("b").await;
    let refused = node.try_to_join().await.unwrap_err().error;
    assert!(refused.public.contains("the seal \"shamir\""), "{refused}");
    assert_eq!(node.health_state(), HealthState::Uninitialized);
}

#[tokio::test]
async fn the_configured_cluster_takes_precedence() {
    let (setup, attacker) = (Setup::default(), Setup::default());
    let (_, keys) = setup.first_node().await;
    attacker.first_node().await;
    let node = setup.node("b").await;
    let request = JoinRequest { cluster: logical::Data::new(), retry: false, non_voter: false };
    let refused = node.join(&request).await.unwrap_err();
    assert!(refused.public.contains("does not lead to that cluster"), "{refused}");
    let target = JoinTarget { contact: attacker.contact.clone(), candidate: Candidate::Voter };
    *node.joining.requested.lock() = Some(target);
    node.try_to_join().await.unwrap();
    for key in &keys[..2] {
        enter(&node, key).await.unwrap();
    }
    node.try_to_join().await.unwrap();
    assert_eq!(setup.cluster.member_ids(), ["a", "b"]);
}

#[tokio::test]
async fn challenges_do_not_use_the_seals_for_a_while_after_a_failure() {
    let setup = Setup::with_auto_seal();
    let (first, _) = setup.first_node().await;
    let (_, provider) = first.facts.protection.providers().remove(0);
    first.facts.protection.configure(Vec::new());
    let challenge = || supervision::cluster::admission::challenge(&first.facts, "b", "");
    assert!(challenge().await.is_err());
    first.facts.protection.configure(vec![ConfiguredSeal::auto(provider)]);
    assert_eq!(challenge().await.err().unwrap().code, Code::Unavailable);
    let node = setup.node("b").await;
    run(&node);
    until(&node, HealthState::Standby).await;
}
