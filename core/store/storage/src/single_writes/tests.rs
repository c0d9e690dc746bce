//! Tests of the decision whether the server uses the batches of a storage.

use super::*;
use crate::{BATCH_BYTES_MIN, BATCH_OPS_MIN, Inmem, KeyScan, needs_write_gate};

/// One node's view of shared data, with the limits of this node's settings.
struct Declaring(Arc<Inmem>, Capabilities);

#[async_trait]
impl Storage for Declaring {
    fn capabilities(&self) -> Capabilities {
        self.1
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

fn op() -> Op {
    Op::within(READ_TIME_MAX)
}

fn batches(writes: usize) -> Capabilities {
    Capabilities::basic().with_batches(writes, BATCH_BYTES_MIN).with_checks()
}

async fn open(data: &Arc<Inmem>, declared: Capabilities, placement: Placement) -> Arc<dyn Storage> {
    let storage: Arc<dyn Storage> = Arc::new(Declaring(Arc::clone(data), declared));
    choose_batches(&storage, placement).await.unwrap()
}

async fn shared(data: &Arc<Inmem>, writes: usize) -> Arc<dyn Storage> {
    open(data, batches(writes), Placement::Shared).await
}

async fn initialize(storage: &dyn Storage) {
    storage.put(op(), KEYRING, Bytes::from_static(b"keys")).await.unwrap();
}

#[tokio::test]
async fn small_batches_of_an_empty_storage_are_hidden_and_its_checks_stay() {
    let data = Arc::new(Inmem::new());
    let few_bytes = batches(1000).with_batches(1000, BATCH_BYTES_MIN - 1);
    for declared in [batches(2), batches(BATCH_OPS_MIN - 1), few_bytes] {
        let used = open(&data, declared, Placement::Shared).await.capabilities();
        assert_eq!(used, used_by_new_cluster(declared));
        assert!(!used.atomic_batch() && used.checks && needs_write_gate(used));
    }

    assert_eq!(shared(&data, BATCH_OPS_MIN).await.capabilities(), batches(BATCH_OPS_MIN));
    assert!(data.list(op(), "", "", 0).await.unwrap().keys.is_empty());
}

#[tokio::test]
async fn all_nodes_keep_the_journal_of_a_shared_storage_whatever_their_limits() {
    let data = Arc::new(Inmem::new());
    let (first, second) = (shared(&data, 4).await, shared(&data, 4).await);
    initialize(first.as_ref()).await;

    assert!(second.get(op(), KEYRING).await.unwrap().is_some());
    for writes in [4, 1000] {
        assert!(!shared(&data, writes).await.capabilities().atomic_batch());
    }

    // A migration or a restore must neither copy nor delete the marker.
    let mut scan = KeyScan::new(data, 1);
    assert_eq!(scan.next().await.unwrap().as_deref(), Some(KEYRING));
    assert_eq!(scan.next().await.unwrap(), None);
}

#[tokio::test]
async fn all_nodes_keep_the_batches_of_a_shared_storage_whatever_their_limits() {
    let data = Arc::new(Inmem::new());
    let early = shared(&data, 4).await;
    initialize(data.as_ref()).await;

    assert_eq!(shared(&data, 4).await.capabilities(), batches(4));
    let error = early.get(op(), KEYRING).await.unwrap_err();
    assert!(error.message.ends_with("restart this server"), "{error}");
}

#[tokio::test]
async fn a_node_with_batches_that_was_started_before_the_initialization_must_restart() {
    let data = Arc::new(Inmem::new());
    let (small, large) = (shared(&data, 4).await, shared(&data, 1000).await);
    initialize(small.as_ref()).await;

    let error = large.get(op(), KEYRING).await.unwrap_err();
    assert!(error.message.ends_with("restart this server"), "{error}");
    assert_eq!(large.put(op(), KEYRING, Bytes::new()).await, Err(error));
}

#[tokio::test]
async fn the_marker_is_deleted_with_the_keyring_and_returns_with_the_next_one() {
    let data = Arc::new(Inmem::new());
    initialize(shared(&data, 4).await.as_ref()).await;

    let storage = shared(&data, 4).await;
    storage.delete(op(), KEYRING).await.unwrap();
    assert!(data.list(op(), "", "", 0).await.unwrap().keys.is_empty());

    initialize(storage.as_ref()).await;
    assert!(!shared(&data, 1000).await.capabilities().atomic_batch());
}

#[tokio::test]
async fn a_local_storage_follows_its_limits_and_a_clustered_one_keeps_its_batches() {
    let data = Arc::new(Inmem::new());
    initialize(data.as_ref()).await;

    let local = open(&data, batches(4), Placement::Local).await;
    assert!(!local.capabilities().atomic_batch());
    initialize(local.as_ref()).await;
    assert_eq!(data.get(op(), SINGLE_WRITES_KEY).await.unwrap(), None);

    let mut clustered = batches(4);
    clustered.clustered = true;
    assert_eq!(open(&data, clustered, Placement::Clustered).await.capabilities(), clustered);
}
