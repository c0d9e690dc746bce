//! Test nodes with a storage in memory, whose writes a test can delay.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use logical::{Clock, Data, Raw};
use node::{
    DeviceRestrictions, HealthState, InitRequest, InitResult, JoinSettings, Lock, Node,
    NodeAddresses, NodeComponents, NodeSettings, SysSettings, SystemTtls, UnsealRequest,
};
use plugin_api::{
    Capabilities, Check, Entry, Op, Page, Placement, Result, Storage, Version, Write,
};
use seal::Protection;
use storage::Inmem;

use super::Blocker;

/// Storage in memory that can delay one batch.
pub(super) struct SlowStorage {
    inner: Inmem,
    placement: Placement,
    blocker: Arc<Blocker>,
    waits: AtomicBool,
}

impl SlowStorage {
    pub(super) fn new(blocker: Arc<Blocker>) -> Arc<Self> {
        Self::placed(Placement::Memory, blocker)
    }

    /// Creates a storage that nodes treat as having this placement.
    pub(super) fn placed(placement: Placement, blocker: Arc<Blocker>) -> Arc<Self> {
        Arc::new(Self { inner: Inmem::new(), placement, blocker, waits: AtomicBool::new(false) })
    }

    /// Blocks the next storage batch until the test releases it.
    pub(super) fn wait_at_next_batch(&self) {
        self.waits.store(true, Ordering::SeqCst);
    }
}

#[async_trait]
impl Storage for SlowStorage {
    fn capabilities(&self) -> Capabilities {
        self.inner.capabilities()
    }

    async fn get(&self, op: Op, key: &str) -> Result<Option<Entry>> {
        self.inner.get(op, key).await
    }

    async fn list(&self, op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        self.inner.list(op, prefix, after, limit).await
    }

    async fn apply(&self, op: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        if self.waits.swap(false, Ordering::SeqCst) {
            self.blocker.block("batch").await;
        }
        self.inner.apply(op, checks, writes).await
    }
}

/// Returns a node that is not initialized. With a lock, other nodes may use the same storage.
pub(super) async fn node(
    storage: Arc<SlowStorage>,
    lock: Option<Lock>,
    identity: NodeAddresses,
) -> Arc<Node> {
    let month = Duration::from_secs(2_764_800);
    let settings = NodeSettings {
        cluster_name: None,
        commit: "",
        waits: node::Waits::default(),
        backend_types: catalog::backend_types,
        programs: None,
        identity,
        ttls: SystemTtls { default: month, max: month },
        lockout: Arc::default(),
        disable_server_identity_in_namespaces: false,
        ignored_request_parameters: Arc::default(),
        storage_kind: "inmem".to_owned(),
        storage_placement: storage.placement,
        is_witness: false,
        unseal_from_peers: false,
        usage_gauge_period: None,
        maximum_gauge_cardinality: 500,
        join: JoinSettings::default(),
        audit_devices: Vec::new(),
        audit_restrictions: DeviceRestrictions::default(),
        rotation_guard: None,
        sys: SysSettings::default(),
        compared: Arc::default(),
        sanitized_config: Data::new(),
        metrics: Arc::new(|format| Raw {
            status: 200,
            content_type: "text/x".to_owned(),
            body: format!("{format:?}").into(),
        }),
        plugins: Arc::new(Vec::new),
        log: None,
    };
    let clock = Clock::manual("2026-01-02T03:04:05Z".parse().unwrap());
    let protection = Protection::shamir();
    let components = NodeComponents {
        backup: node::BackupSettings::default(),
        storage,
        limits: None,
        cache: None,
        lock,
        lock_storage: None,
        caller: Some(Arc::new(node::NetworkCaller)),
        gate: None,
        protection,
        settings,
        clock,
    };
    Node::start(components).await.unwrap()
}

/// Initializes a node with one unseal key.
pub(super) async fn initialize(node: &Node) -> InitResult {
    let one = Some(1);
    let request =
        InitRequest { secret_shares: one, secret_threshold: one, ..InitRequest::default() };
    node.initialize(request).await.unwrap()
}

/// Sends the unseal key to a node.
pub(super) async fn unseal(node: &Node, initialized: &InitResult) {
    let key = initialized.unseal_keys[0].clone();
    node.unseal(UnsealRequest::Key { key, migrate: false, seal: None }).await.unwrap();
}

/// Returns a node that is active or not initialized.
pub(super) async fn node_in(state: HealthState, storage: Arc<SlowStorage>) -> Arc<Node> {
    let node = node(storage, None, NodeAddresses::default()).await;
    if state == HealthState::Active {
        unseal(&node, &initialize(&node).await).await;
    }
    assert_eq!(node.health().state, state);
    node
}
