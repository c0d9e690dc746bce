//! A test server: an unsealed node on a storage with injected faults.

use std::{sync::Arc, time::Duration};

use activation::{Active, NamespaceState};
use audit::DeclaredDevice;
use bytes::Bytes;
use crypto::Secret;
use futures_util::future::BoxFuture;
use logical::{
    Clock, Code, Data, Namespace, Operation, Peer, Raw, Request, Response, Result, Wrap,
};
use plugin_api::{Op, Storage};
use seal::Protection;
use serde_json::{Value, json};
use storage::{Cache, CacheOptions};
use supervision::facts::state::State;

use crate::{
    DeviceRestrictions, InitRequest, JoinSettings, Lock, Node, NodeAddresses, NodeComponents,
    NodeSealStatus, NodeSettings, SysSettings, SystemTtls, UnsealRequest, tests::topology::Standby,
};
/// Waits that a test runs into are short. The others are long, so that tests pass on a busy machine.
pub(super) const WAITS: crate::Waits = crate::Waits {
    change_set: Duration::from_secs(120),
    primary_commit: Duration::from_secs(120),
    dr_secondaries: Duration::from_secs(3),
    late_call: Duration::from_secs(3),
    lease_call: |kind| Duration::from_secs(if kind == "simulated-database" { 3 } else { 30 }),
    revocation_warning: Duration::from_millis(500),
};

pub(super) use super::flaky::FlakyStorage;

const MONTH: std::time::Duration = std::time::Duration::from_secs(2_764_800);

/// An unsealed node with its root token and unseal key.
pub(super) struct Server {
    pub(super) storage: Arc<FlakyStorage>,
    pub(super) node: Arc<Node>,
    pub(super) root: String,
    pub(super) key: Secret<Vec<u8>>,
    /// A standby that gets each request first.
    pub(super) standby: Option<Arc<Standby>>,
}

#[derive(Clone)]
pub(super) struct TestRequest<'a> {
    pub(super) operation: Operation,
    pub(super) path: &'a str,
    /// Token of the request; empty for the root token.
    pub(super) token: &'a str,
    pub(super) data: Value,
    pub(super) wrap: Option<Wrap>,
}

impl<'a> TestRequest<'a> {
    pub(super) fn new(operation: Operation, path: &'a str) -> Self {
        Self { operation, path, token: "", data: json!({}), wrap: None }
    }

    pub(super) fn with(self, data: Value) -> Self {
        Self { data, ..self }
    }
}

/// Returns the parameters of a request. Most test nodes have no folder for safety snapshots, so a
/// request that saves one gets `allow_unsaved`, unless the test sets it.
pub(super) fn allowing_unsaved(path: &str, data: &Value) -> Data {
    const SAVING: [&str; 7] = [
        "raft/snapshot",
        "raft/snapshot-force",
        "raft/snapshot-copy",
        "raft/snapshot-recover",
        "secondary/enable",
        "secondary/update-primary",
        "/reindex",
    ];

    let mut data = data.as_object().cloned().unwrap_or_default();
    if SAVING.iter().any(|ending| path.ends_with(ending)) {
        data.entry("allow_unsaved").or_insert(true.into());
    }
    data
}

impl Server {
    /// Starts a server on an empty storage.
    pub(super) async fn start() -> Self {
        let storage = Arc::new(FlakyStorage::default());
        let node = Self::node(Arc::clone(&storage)).await;
        Self::initialize(storage, node).await
    }

    /// Starts a node on an existing storage.
    pub(super) async fn node(storage: Arc<FlakyStorage>) -> Arc<Node> {
        Self::node_with(storage, Protection::shamir(), Vec::new()).await
    }

    /// Starts a test node with the given seal and declared audit devices.
    pub(super) async fn node_with(
        storage: Arc<FlakyStorage>,
        protection: Protection,
        audit_devices: Vec<DeclaredDevice>,
    ) -> Arc<Node> {
        let mut components = Self::components(storage, protection);
        components.settings.audit_devices = audit_devices;
        Node::start(components).await.unwrap()
    }

    pub(super) async fn cached_node(storage: Arc<FlakyStorage>) -> Arc<Node> {
        let cache = Arc::new(Cache::new(storage, &CacheOptions::default()));
        let protection = Protection::shamir();
        let mut components = Self::components(cache.clone(), protection);
        components.cache = Some(cache);
        Node::start(components).await.unwrap()
    }

    /// Starts a node of a cluster. Its host is called `name`.
    pub(super) async fn cluster_node(
        storage: &Arc<FlakyStorage>,
        lock: Lock,
        name: &str,
    ) -> Arc<Node> {
        let protection = Protection::shamir();
        let identity = NodeAddresses {
            api_addr: format!("https://{name}:8200"),
            cluster_addr: format!("https://{name}:8201"),
            ..NodeAddresses::default()
        };
        let mut components = Self::components(storage.clone(), protection);
        components.lock = Some(lock);
        components.settings.identity = identity;
        Node::start(components).await.unwrap()
    }

    /// Returns the components for a test node without a cluster.
    pub(super) fn components(storage: Arc<dyn Storage>, protection: Protection) -> NodeComponents {
        let settings = NodeSettings {
            cluster_name: None,
            identity: NodeAddresses::default(),
            commit: "",
            waits: WAITS,
            backend_types: super::backend_types,
            programs: None,
            ttls: SystemTtls { default: MONTH, max: MONTH },
            lockout: Arc::default(),
            disable_server_identity_in_namespaces: false,
            ignored_request_parameters: Arc::default(),
            storage_kind: "inmem".to_owned(),
            storage_placement: plugin_api::Placement::Memory,
            is_witness: false,
            unseal_from_peers: false,
            usage_gauge_period: None,
            maximum_gauge_cardinality: 500,
            join: JoinSettings::default(),
            audit_devices: Vec::new(),
            audit_restrictions: DeviceRestrictions {
                allowed: true,
                folder: Some(std::env::temp_dir()),
                ..DeviceRestrictions::default()
            },
            rotation_guard: None,
            sys: SysSettings::default(),
            compared: Arc::default(),
            sanitized_config: Data::new(),
            metrics: Arc::new(|_| Raw {
                status: 200,
                content_type: String::new(),
                body: Bytes::new(),
            }),
            plugins: Arc::new(Vec::new),
            log: None,
        };
        let clock = Clock::System;
        NodeComponents {
            backup: crate::BackupSettings::default(),
            storage,
            limits: None,
            cache: None,
            lock: None,
            lock_storage: None,
            caller: None,
            gate: None,
            protection,
            settings,
            clock,
        }
    }

    /// Initializes and unseals a node.
    pub(super) async fn initialize(storage: Arc<FlakyStorage>, node: Arc<Node>) -> Self {
        let request = InitRequest {
            secret_shares: Some(1),
            secret_threshold: Some(1),
            ..InitRequest::default()
        };
        let made = node.initialize(request).await.unwrap();
        let key = made.unseal_keys.into_iter().next().unwrap();
        let root = made.root_token.expose().clone();
        let server = Self { storage, node, root, key, standby: None };
        server.unseal().await.unwrap();
        server
    }

    /// Returns a second server on the same storage, or the same server after a restart.
    pub(super) fn with_node(&self, node: Arc<Node>) -> Self {
        let (storage, root, key) = (self.storage.clone(), self.root.clone(), self.key.clone());
        Self { storage, node, root, key, standby: None }
    }

    /// Replaces the unseal key that the tests use.
    pub(super) fn with_key(self, key: Secret<Vec<u8>>) -> Self {
        Self { key, ..self }
    }

    pub(super) async fn unseal_again(&self) -> Result<NodeSealStatus> {
        self.node.seal().await.unwrap();
        self.unseal().await
    }

    pub(super) async fn unseal(&self) -> Result<NodeSealStatus> {
        let key = self.key.clone();
        self.node.unseal(UnsealRequest::Key { key, migrate: false, seal: None }).await
    }

    pub(super) fn active(&self) -> Arc<Active> {
        Arc::clone(self.node.facts.state.load().active().unwrap())
    }

    pub(super) fn namespace(&self) -> Arc<NamespaceState> {
        Arc::clone(self.active().namespaces.root())
    }

    /// Stops the background workers, so that a test can run their steps itself.
    pub(super) fn stop_workers(&self) {
        if let State::Active(activation) = &**self.node.facts.state.load() {
            activation.workers.stop();
        }
    }

    pub(super) fn send(&self, request: TestRequest<'_>) -> BoxFuture<'_, Result<Response>> {
        match &self.standby {
            Some(standby) => Box::pin(standby.handle(&self.node, self.request(&request))),
            None => self.node.handle(self.request(&request)),
        }
    }

    pub(super) fn request(&self, request: &TestRequest<'_>) -> Request {
        let token = if request.token.is_empty() { &self.root } else { request.token };
        Request {
            id: crypto::random::uuid(),
            operation: request.operation,
            path: request.path.to_owned(),
            namespace: Namespace::root(),
            token: Some(Secret::new(token.to_owned())),
            data: allowing_unsaved(request.path, &request.data),
            headers: Vec::new(),
            wrap: request.wrap,
            peer: Peer::default(),
            upload: None,
            body: None,
        }
    }

    /// Sends a request and checks the response: the value at a JSON pointer in `data`, or the error
    /// code.
    pub(super) async fn check(&self, request: TestRequest<'_>, want: Result<(&str, Value), Code>) {
        let path = request.path.to_owned();
        let got = self.send(request).await.map_err(|error| error.code);
        let got = got.map(|mut response| {
            response.decode().unwrap();
            Value::Object(response.data.unwrap_or_default())
        });
        match (got, want) {
            (Ok(data), Ok((pointer, value))) => {
                assert_eq!(data.pointer(pointer), Some(&value), "{path}: {data}");
            }
            (got, want) => assert_eq!(got.err(), want.err(), "{path}"),
        }
    }

    /// Sends a write that takes effect although its storage call times out.
    pub(super) async fn write_with_timeout(&self, operation: Operation, path: &str, data: Value) {
        self.storage.time_out_next();
        self.check(TestRequest::new(operation, path).with(data), Err(Code::Unconfirmed)).await;
    }

    pub(super) async fn write(&self, path: &str, data: Value) {
        self.send(TestRequest::new(Operation::Update, path).with(data)).await.unwrap();
    }

    /// Returns the names in a folder of the storage.
    pub(super) async fn names(&self, folder: &str) -> Vec<String> {
        let mut names = Vec::new();
        loop {
            let after = names.last().map_or("", String::as_str);
            let op = Op::within(std::time::Duration::from_secs(1));
            let page = self.storage.list(op, folder, after, 0).await.unwrap();
            names.extend(page.keys);
            if !page.more {
                return names;
            }
        }
    }

    pub(super) async fn token(&self, data: Value) -> String {
        let request = TestRequest::new(Operation::Update, "auth/token/create").with(data);
        self.send(request).await.unwrap().auth.unwrap().client_token.expose().clone()
    }
}
