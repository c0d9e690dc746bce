//! Tests of a barrier behind a write gate. The simulation adds late writes and several nodes.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use barrier::{Barrier, Store};
use plugin_api::{
    Capabilities, Check, Entry, Op, Page, Properties, Result, Storage, Version, Write, async_trait,
};
use storage::WriteGate;
use testkit::flaky::{FlakyStorage, Kind, Power};

use crate::support::{change_root_key, fresh, now, other_root, root, rotate};

const SEAL_RECORD: &str = "core/hsm/barrier-unseal-keys";

/// A test storage without batches. It can compare and swap, so its first gate opens without a wait.
struct SingleWrites(Arc<FlakyStorage>);

#[async_trait]
impl Storage for SingleWrites {
    fn capabilities(&self) -> Capabilities {
        Capabilities::basic().with_checks()
    }

    async fn get(&self, op: Op, key: &str) -> Result<Option<Entry>> {
        self.0.get(op, key).await
    }

    async fn list(&self, op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        self.0.list(op, prefix, after, limit).await
    }

    async fn apply(&self, op: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        self.0.apply(op, checks, writes).await
    }
}

struct Node {
    storage: Arc<FlakyStorage>,
    store: Store,
    barrier: Barrier,
}

impl Node {
    /// Returns the only writer of a new storage.
    async fn new() -> Self {
        let (storage, _) = fresh(Kind::Checked).await;
        storage.set(SEAL_RECORD, "old");

        let backend: Arc<dyn Storage> = Arc::new(SingleWrites(storage.clone()));
        let gate = WriteGate::new(&backend, Properties::default()).unwrap();
        let store = Store::new(gate.clone()).behind(Some(gate));
        let barrier = Barrier::open(store.clone(), &root()).await.unwrap();

        let node = Self { storage, store, barrier };
        node.take_over().await;
        node
    }

    /// Forgets the unfinished work in memory, and completes the work that the storage shows.
    async fn take_over(&self) {
        self.store.take_over().await.unwrap();
        self.barrier.refresh().await.unwrap();
        self.barrier.recover().await.unwrap();
    }
}

#[tokio::test]
async fn a_root_key_change_is_completed_exactly_if_the_record_of_the_seal_is_stored() {
    for takes_over in [false, true] {
        let mut outcomes = Vec::new();
        for writes in 0..16 {
            outcomes.push(interrupt_root_key_change(writes, takes_over).await);
        }

        outcomes.dedup();
        assert_eq!(outcomes, [false, true], "the power fails before and after the deciding write");
    }
}

/// Cuts the power after some writes of a root key change, and checks the keys after the next commit.
/// Reports whether the change has taken effect.
async fn interrupt_root_key_change(writes: usize, takes_over: bool) -> bool {
    let context = format!("{writes} writes, takes over: {takes_over}");
    let node = Node::new().await;

    node.storage.power(Power::CutAfter(writes));
    let records = vec![Write::Put(SEAL_RECORD.to_owned(), "new".into())];
    let changed = change_root_key(&node.storage, &node.barrier, other_root(), records).await;
    let (record, root_key) = if changed.is_ok() { ("new", other_root()) } else { ("old", root()) };
    assert_eq!(node.storage.raw(SEAL_RECORD).unwrap(), record, "{context}");

    node.storage.power(Power::On);
    if takes_over {
        node.take_over().await;
    }
    rotate(&node.barrier, now()).await.unwrap();

    assert_eq!(node.storage.raw(SEAL_RECORD).unwrap(), record, "{context}");
    assert!(node.barrier.verify_root_key(&root_key).unwrap(), "{context}");
    Barrier::open(node.storage.copy(), &root_key).await.unwrap();
    changed.is_ok()
}

#[tokio::test]
async fn a_store_is_idle_until_a_write_passes_the_gate_or_the_time_is_too_old() {
    const HOUR: Duration = Duration::from_secs(3600);
    let node = Node::new().await;

    let time = Instant::now();
    assert!(node.store.is_idle_since(time, HOUR));
    assert!(!node.store.is_idle_since(time, Duration::ZERO));

    node.barrier.put("a", "1").await.unwrap();
    assert!(!node.store.is_idle_since(time, HOUR));
    assert!(node.store.is_idle_since(Instant::now(), HOUR));
}
