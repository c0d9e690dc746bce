//! Tests of group commits with a storage that waits before it writes, and that can fail.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::Mutex;
use plugin_api::{
    Capabilities, Check, Entry, Error, ErrorKind, Op, Page, Result, Storage, Version, Write,
};
use tokio::{sync::Semaphore, task::JoinHandle};

use crate::{GroupCommit, Inmem};

const LONG: Duration = Duration::from_secs(600);

/// A storage in memory that records the keys of each batch.
struct Probe {
    inmem: Inmem,
    capabilities: Capabilities,
    calls: Mutex<Vec<Vec<String>>>,
    /// Permits of the test storage, which needs one to write each batch.
    permits: Semaphore,
    /// Errors that the test storage returns for the next batches. `None` is a success.
    errors: Mutex<VecDeque<Option<Error>>>,
}

#[async_trait]
impl Storage for Probe {
    fn capabilities(&self) -> Capabilities {
        self.capabilities
    }

    async fn get(&self, op: Op, key: &str) -> Result<Option<Entry>> {
        self.inmem.get(op, key).await
    }

    async fn list(&self, op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        self.inmem.list(op, prefix, after, limit).await
    }

    async fn apply(&self, op: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        self.calls.lock().push(writes.iter().map(|write| write.key().to_owned()).collect());
        self.permits.acquire().await.unwrap().forget();
        if let Some(error) = self.errors.lock().pop_front().flatten() {
            return Err(error);
        }
        if writes.iter().any(|write| write.key() == "refused") {
            return Err(Error::new(ErrorKind::InvalidArgument, "refused"));
        }
        self.inmem.apply(op, checks, writes).await
    }
}

/// A group commit layer whose test storage is still writing the key `first`, so that all further
/// batches wait.
struct BusyLayer {
    probe: Arc<Probe>,
    layer: Arc<GroupCommit>,
    first: JoinHandle<Result<Vec<Version>>>,
}

impl BusyLayer {
    async fn new(slow_call_wait: Duration) -> Self {
        Self::with_limits(slow_call_wait, Inmem::new().capabilities()).await
    }

    async fn with_limits(slow_call_wait: Duration, capabilities: Capabilities) -> Self {
        let probe = Arc::new(Probe {
            inmem: Inmem::new(),
            capabilities,
            calls: Mutex::default(),
            permits: Semaphore::new(0),
            errors: Mutex::default(),
        });
        let layer = Arc::new(GroupCommit::with_slow_call_wait(probe.clone(), slow_call_wait));
        let first = start(&layer, &[], &[put("first")]).await;
        Self { probe, layer, first }
    }

    /// Starts a task that sends a write batch to the group commit layer.
    async fn start(&self, checks: &[Check], writes: &[Write]) -> JoinHandle<Result<Vec<Version>>> {
        start(&self.layer, checks, writes).await
    }

    /// Unblocks the test storage, and returns the keys of each batch that it received after the
    /// first.
    async fn finish(self) -> Vec<Vec<String>> {
        self.probe.permits.add_permits(100);
        self.first.await.unwrap().unwrap();
        while self.layer.shared.queue.lock().in_flight > 0 {
            tokio::task::yield_now().await;
        }
        self.probe.calls.lock().split_off(1)
    }
}

async fn start(
    layer: &Arc<GroupCommit>,
    checks: &[Check],
    writes: &[Write],
) -> JoinHandle<Result<Vec<Version>>> {
    let (layer, checks, writes) = (layer.clone(), checks.to_vec(), writes.to_vec());
    let call = tokio::spawn(async move { layer.apply(Op::within(LONG), &checks, &writes).await });
    // The test has one thread, so the batch is sent or waits after this.
    tokio::task::yield_now().await;
    call
}

fn put(key: &str) -> Write {
    Write::Put(key.to_owned(), Bytes::from_static(b"value"))
}

fn absent(key: &str) -> Check {
    Check::Absent(key.to_owned())
}

async fn error(call: JoinHandle<Result<Vec<Version>>>) -> Error {
    call.await.unwrap().unwrap_err()
}

#[tokio::test]
async fn waiting_batches_are_written_together() {
    let busy = BusyLayer::new(LONG).await;
    let one = busy.start(&[absent("claim")], &[put("a"), put("b")]).await;
    let two = busy.start(&[absent("claim")], &[Write::Delete("c".to_owned()), put("d")]).await;
    let probe = busy.probe.clone();
    assert_eq!(busy.finish().await, [["a", "b", "c", "d"]]);
    let version = |entry: Option<Entry>| entry.unwrap().version;
    let written = version(probe.get(Op::within(LONG), "d").await.unwrap());
    assert_eq!(one.await.unwrap().unwrap(), [written, written]);
    assert_eq!(two.await.unwrap().unwrap(), [Version::NONE, written]);
}

#[tokio::test]
async fn a_conflict_fails_only_the_batches_with_the_failed_check() {
    let busy = BusyLayer::new(LONG).await;
    let stale = Check::VersionIs("changed".to_owned(), Version::from(99));
    let fine = busy.start(&[absent("claim")], &[put("a")]).await;
    let failed = busy.start(&[absent("claim"), absent("x"), stale.clone()], &[put("b")]).await;
    let other = busy.start(&[absent("claim")], &[put("c")]).await;
    let same = busy.start(&[stale], &[put("d")]).await;
    assert_eq!(busy.finish().await, [vec!["a", "b", "c", "d"], vec!["a", "c"]]);
    fine.await.unwrap().unwrap();
    other.await.unwrap().unwrap();
    assert_eq!(error(failed).await, Error::check_failed(2));
    assert_eq!(error(same).await, Error::check_failed(0));
}

#[tokio::test]
async fn the_last_write_of_a_key_counts() {
    let busy = BusyLayer::new(LONG).await;
    let one = busy.start(&[], &[put("marker"), put("a")]).await;
    let two = busy.start(&[], &[put("marker"), put("b")]).await;
    assert_eq!(busy.finish().await, [["marker", "a", "marker", "b"]]);
    let (one, two) = (one.await.unwrap().unwrap(), two.await.unwrap().unwrap());
    assert_eq!([one[0], one[1]], [Version::NONE, two[1]]);
    assert_eq!(two[0], two[1]);
}

#[tokio::test]
async fn a_check_of_a_written_key_is_decided_after_the_write() {
    let busy = BusyLayer::new(LONG).await;
    let creates = busy.start(&[absent("claim"), absent("a")], &[put("a")]).await;
    let too_late = busy.start(&[absent("claim"), absent("a")], &[put("b")]).await;
    let unknown = busy.start(&[absent("x"), absent("a")], &[put("c")]).await;
    let other = busy.start(&[], &[put("claim")]).await;
    assert_eq!(busy.finish().await, [vec!["a", "claim"], vec!["c"]]);
    creates.await.unwrap().unwrap();
    other.await.unwrap().unwrap();
    assert_eq!(error(too_late).await, Error::check_failed(0));
    assert_eq!(error(unknown).await, Error::check_failed(1));
}

#[tokio::test]
async fn a_lost_race_for_a_key_needs_no_call() {
    let busy = BusyLayer::new(LONG).await;
    let mut calls = Vec::new();
    for _ in 0..20 {
        calls.push(busy.start(&[absent("claim"), absent("a")], &[put("a")]).await);
    }
    assert_eq!(busy.finish().await, [["a"]]);
    calls.remove(0).await.unwrap().unwrap();
    for call in calls {
        assert_eq!(error(call).await, Error::check_failed(1));
    }
}

#[tokio::test]
async fn an_unknown_outcome_is_unknown_for_the_whole_group() {
    let busy = BusyLayer::new(LONG).await;
    let lost = Error::new(ErrorKind::Unavailable, "connection lost").maybe_applied();
    busy.probe.errors.lock().extend([None, Some(lost.clone())]);
    let calls = [busy.start(&[], &[put("a")]).await, busy.start(&[], &[put("b")]).await];
    let other = busy.start(&[absent("a")], &[put("c")]).await;
    assert_eq!(busy.finish().await, [vec!["a", "b"], vec!["c"]]);
    for call in calls {
        assert_eq!(error(call).await, lost);
    }
    other.await.unwrap().unwrap();
}

#[tokio::test]
async fn a_refused_batch_does_not_fail_the_others() {
    let busy = BusyLayer::new(LONG).await;
    let mut calls = Vec::new();
    for key in ["a", "b", "c", "refused", "d", "e"] {
        calls.push((key, busy.start(&[], &[put(key)]).await));
    }
    let groups = busy.finish().await;
    assert!(groups.len() <= 8, "{groups:?}");
    for (key, call) in calls {
        assert_eq!(call.await.unwrap().is_ok(), key != "refused", "{key}");
    }
}

#[tokio::test]
async fn a_caller_that_gives_up_affects_no_other() {
    let busy = BusyLayer::new(LONG).await;
    let gone = busy.start(&[], &[put("gone")]).await;
    let stays = busy.start(&[], &[put("stays")]).await;
    gone.abort();
    assert!(gone.await.unwrap_err().is_cancelled());
    assert_eq!(busy.finish().await, [["stays"]]);
    stays.await.unwrap().unwrap();

    // The batch of this caller is being written.
    let busy = BusyLayer::new(LONG).await;
    let waiting = busy.start(&[], &[put("a")]).await;
    busy.first.abort();
    busy.probe.permits.add_permits(1);
    waiting.await.unwrap().unwrap();
}

#[tokio::test]
async fn groups_respect_the_limits_of_the_storage() {
    let busy =
        BusyLayer::with_limits(LONG, Capabilities::basic().with_batches(3, 20).with_checks()).await;
    for keys in [["a", "b"], ["c", "d"]] {
        busy.start(&[], &keys.map(put)).await;
    }
    for key in ["e", "f"] {
        busy.start(&[], &[Write::Put(key.to_owned(), vec![0; 10].into())]).await;
    }
    busy.start(&["x", "y"].map(absent), &[put("g")]).await;
    busy.start(&["z", "0"].map(absent), &[]).await;
    // The batch without writes has another tenant, so it joins the first group.
    let expected = [vec!["a", "b"], vec!["c", "d", "g"], vec!["e"], vec!["f"]];
    assert_eq!(busy.finish().await, expected);

    // Without atomic batches, no batch waits.
    let busy = BusyLayer::with_limits(LONG, Capabilities::basic()).await;
    busy.start(&[], &[put("a")]).await;
    busy.start(&[], &[put("b")]).await;
    assert_eq!(busy.probe.calls.lock().len(), 3);
}

#[tokio::test]
async fn a_slow_call_does_not_stop_the_others() {
    let busy = BusyLayer::new(Duration::from_millis(1)).await;
    let second = busy.start(&[], &[put("a")]).await;
    while busy.probe.calls.lock().len() < 2 {
        tokio::task::yield_now().await;
    }
    assert_eq!(busy.finish().await, [["a"]]);
    second.await.unwrap().unwrap();
}

#[tokio::test]
async fn a_backlog_of_one_mount_leaves_room_for_others() {
    let limits = Inmem::new().capabilities().with_batches(2, 1000);
    let busy = BusyLayer::with_limits(LONG, limits).await;
    let mut calls = Vec::new();
    for key in ["logical/a/1", "logical/a/2", "logical/a/3", "logical/b/1"] {
        calls.push(busy.start(&[], &[put(key)]).await);
    }
    let expected = [["logical/a/1", "logical/b/1"], ["logical/a/2", "logical/a/3"]];
    assert_eq!(busy.finish().await, expected);
}
