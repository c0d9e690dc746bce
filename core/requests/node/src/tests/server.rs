//! A test server: an unsealed node on a storage with injected faults.

use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicUsize, Ordering},
};

use async_trait::async_trait;
use audit::DeclaredDevice;
use bytes::Bytes;
use crypto::Secret;
use futures_util::future::BoxFuture;
use logical::{
    Clock, Code, Data, Namespace, Operation, Peer, Raw, Request, Response, Result, Wrap,
};
use parking_lot::Mutex;
use plugin_api::{Capabilities, Check, Entry, Error, ErrorKind, Op, Page, Storage, Version, Write};
use seal::Protection;
use serde_json::{Value, json};
use storage::{Cache, CacheOptions, Inmem};
use tokio::sync::Notify;

use crate::{
    DeviceRestrictions, InitRequest, JoinSettings, Lock, Node, NodeAddresses, NodeComponents,
    NodeSealStatus, NodeSettings, SysSettings, SystemTtls, UnsealRequest,
    active::{Active, namespaces::NamespaceState},
    facts::state::State,
    tests::topology::Standby,
};

const MONTH: std::time::Duration = std::time::Duration::from_secs(2_764_800);

/// An in-memory storage that can time out, fail, conflict, block and panic on demand.
#[derive(Default)]
pub(super) struct FlakyStorage {
    inner: Inmem,
    times_out: AtomicBool,
    disconnects: AtomicBool,
    /// Number of write batches until the test storage rejects one; 0 for never.
    rejects_in: AtomicUsize,
    is_disconnected: AtomicBool,
    conflicts: AtomicBool,
    full: AtomicBool,
    deleted_next: Mutex<Option<String>>,
    /// Key suffix that injects a fault: the test storage panics when a matching key is read.
    panics: Mutex<Option<String>>,
    /// Number of write batches that the test storage has received.
    batches: AtomicUsize,
    /// Maximum number of checks and of writes per batch; 0 for the default limit.
    batch_max: AtomicUsize,
    batch_bytes_max: Option<usize>,
    pub(super) key_bytes_max: Option<usize>,
    /// Key suffix that makes the next matching storage call block.
    blocked_key: Mutex<Option<String>>,
    /// Key suffix that injects a fault: the next batch with a matching key is applied, but its call
    /// then blocks.
    blocked_return: Mutex<Option<String>>,
    arrived: Notify,
    released: Notify,
}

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
            backend_types: super::backend_types,
            programs: None,
            ttls: SystemTtls { default: MONTH, max: MONTH },
            lockout: Arc::default(),
            disable_server_identity_in_namespaces: false,
            storage_kind: "inmem".to_owned(),
            storage_placement: plugin_api::Placement::Memory,
            is_witness: false,
            usage_gauge_period: None,
            maximum_gauge_cardinality: 500,
            join: JoinSettings::default(),
            audit_devices: Vec::new(),
            audit_restrictions: DeviceRestrictions {
                allowed: true,
                folder: Some(std::env::temp_dir()),
                ..DeviceRestrictions::default()
            },
            snapshot_buckets: None,
            safety_folders: crate::SafetyFolders::default(),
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
            storage,
            cache: None,
            lock: None,
            lock_storage: None,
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
            data: request.data.as_object().cloned().unwrap_or_default(),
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

impl FlakyStorage {
    pub(super) fn with_max_value_bytes(bytes: usize) -> Self {
        Self { inner: Inmem::with_max_value_bytes(bytes), ..Self::default() }
    }

    pub(super) fn with_max_batch_bytes(bytes: usize) -> Self {
        Self { batch_bytes_max: Some(bytes), ..Self::default() }
    }

    /// Makes the test storage apply the next batch, but return a timeout.
    pub(super) fn time_out_next(&self) {
        self.times_out.store(true, Ordering::SeqCst);
    }

    /// Makes the storage unreachable after the next timeout or rejected batch.
    pub(super) fn disconnect_after_fault(&self) {
        self.disconnects.store(true, Ordering::SeqCst);
    }

    /// Makes all further write batches of the test storage fail with a conflict.
    pub(super) fn conflict(&self) {
        self.conflicts.store(true, Ordering::SeqCst);
    }

    /// Simulates another writer that deletes this storage key just before the next batch.
    pub(super) fn delete_before_next_batch(&self, key: String) {
        *self.deleted_next.lock() = Some(key);
    }

    /// Makes the storage panic when a key with this ending is read.
    pub(super) fn panic_at(&self, end: &str) {
        *self.panics.lock() = Some(end.to_owned());
    }

    pub(super) fn batches(&self) -> usize {
        self.batches.load(Ordering::SeqCst)
    }

    /// Makes the test storage reject a future write batch. `number` is 1 for the next batch.
    pub(super) fn reject_batch(&self, number: usize) {
        self.rejects_in.store(number, Ordering::SeqCst);
    }

    /// Reports whether the test storage is still set to reject a future batch.
    pub(super) fn will_reject_batch(&self) -> bool {
        self.rejects_in.load(Ordering::SeqCst) > 0
    }

    pub(super) fn set_full(&self, full: bool) {
        self.full.store(full, Ordering::SeqCst);
    }

    pub(super) fn limit_batches(&self, max: usize) {
        self.batch_max.store(max, Ordering::SeqCst);
    }

    /// Blocks the next storage call whose key ends with `ending`, until [`unblock`](Self::unblock)
    /// is called.
    pub(super) fn block_at(&self, ending: &str) {
        *self.blocked_key.lock() = Some(ending.to_owned());
    }

    /// Applies the next batch, but blocks its call until [`unblock`](Self::unblock).
    pub(super) fn block_next_return(&self) {
        self.block_return_at("");
    }

    /// Makes the test storage apply the next batch that writes a key with this suffix, and then
    /// block instead of returning.
    pub(super) fn block_return_at(&self, ending: &str) {
        *self.blocked_return.lock() = Some(ending.to_owned());
    }

    /// Waits until a storage call is blocked.
    pub(super) async fn call_blocked(&self) {
        self.arrived.notified().await;
    }

    pub(super) fn unblock(&self) {
        self.released.notify_one();
    }

    /// Waits until a storage call is blocked, and unblocks it after other requests have proceeded
    /// as far as possible.
    pub(super) async fn unblock_late(&self) {
        self.call_blocked().await;
        for _ in 0..100 {
            tokio::task::yield_now().await;
        }
        self.unblock();
    }

    async fn block_if_requested(&self, key: &str) {
        let waits =
            self.blocked_key.lock().take_if(|ending| key.ends_with(ending.as_str())).is_some();
        if waits {
            self.block().await;
        }
    }

    async fn block(&self) {
        self.arrived.notify_one();
        self.released.notified().await;
    }

    pub(super) fn reconnect(&self) {
        self.is_disconnected.store(false, Ordering::SeqCst);
    }

    fn check_connection(&self) -> Result<(), Error> {
        match self.is_disconnected.load(Ordering::SeqCst) {
            true => Err(Error::new(ErrorKind::Unavailable, "the storage is disconnected")),
            false => Ok(()),
        }
    }
}

#[async_trait]
impl Storage for FlakyStorage {
    fn capabilities(&self) -> Capabilities {
        let mut capabilities = self.inner.capabilities();
        capabilities.max_key_bytes = self.key_bytes_max.unwrap_or(capabilities.max_key_bytes);
        let bytes = self.batch_bytes_max.unwrap_or(capabilities.max_batch_bytes);
        match self.batch_max.load(Ordering::SeqCst) {
            0 => capabilities.with_batches(capabilities.max_batch_ops, bytes),
            max => capabilities.with_batches(max, bytes),
        }
    }

    async fn get(&self, op: Op, key: &str) -> Result<Option<Entry>, Error> {
        self.check_connection()?;
        self.capabilities().check_entry(key, 0)?;
        // The proofs of the seals read the keyring at any time.
        if key != "core/keyring" {
            self.block_if_requested(key).await;
        }
        let panics = self.panics.lock().as_ref().is_some_and(|end| key.ends_with(end));
        assert!(!panics, "on purpose, at {key}");
        self.inner.get(op, key).await
    }

    /// Lists a storage folder with at most two names per page, to test pagination.
    async fn list(&self, op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page, Error> {
        self.check_connection()?;
        let few = if limit == 0 { 2 } else { limit.min(2) };
        self.inner.list(op, prefix, after, few).await
    }

    async fn apply(
        &self,
        op: Op,
        checks: &[Check],
        writes: &[Write],
    ) -> Result<Vec<Version>, Error> {
        self.check_connection()?;
        if self.full.load(Ordering::SeqCst) && writes.iter().any(|it| matches!(it, Write::Put(..)))
        {
            return Err(Error::new(ErrorKind::Full, "no space is left"));
        }
        if checks.len().max(writes.len()) > self.capabilities().max_batch_ops {
            return Err(Error::new(ErrorKind::TooLarge, "too many operations in one batch"));
        }
        for write in writes {
            let key = write.key();
            assert!(mount::keys::known_rule(key).is_some(), "add {key:?} to mount::keys");
            self.block_if_requested(key).await;
        }
        self.batches.fetch_add(1, Ordering::SeqCst);
        let (order, next) = (Ordering::SeqCst, |number: usize| number.checked_sub(1));
        if self.rejects_in.fetch_update(order, order, next) == Ok(1) {
            self.is_disconnected.store(self.disconnects.swap(false, order), order);
            return Err(Error::new(ErrorKind::Unavailable, "the storage rejects the batch"));
        }
        if self.conflicts.load(Ordering::SeqCst) {
            return Err(Error::new(ErrorKind::Conflict, "another batch has changed the data"));
        }
        let deleted = self.deleted_next.lock().take();
        if let Some(key) = deleted {
            self.inner.delete(op, &key).await?;
        }
        let versions = self.inner.apply(op, checks, writes).await?;
        let is_written =
            |end: &mut String| writes.iter().any(|it| it.key().ends_with(end.as_str()));
        if self.blocked_return.lock().take_if(is_written).is_some() {
            self.block().await;
        }
        if !self.times_out.swap(false, Ordering::SeqCst) {
            return Ok(versions);
        }
        self.is_disconnected
            .store(self.disconnects.swap(false, Ordering::SeqCst), Ordering::SeqCst);
        Err(Error::new(ErrorKind::Timeout, "the storage call timed out").maybe_applied())
    }
}
