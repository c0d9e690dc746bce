//! Group commit: batches that wait while another one is written are sent to the storage as one.
//!
//! A commit costs a network round trip and a disk sync, however small it is. With many concurrent
//! requests, a group shares this cost. A single batch never waits for others.
//!
//! The module `group` decides which batches belong to a group.

use std::{pin::pin, sync::Arc, time::Duration};

use async_trait::async_trait;
use parking_lot::Mutex;
use plugin_api::{
    Capabilities, Check, ClusteredStorage, Entry, Error, ErrorKind, Op, Page, Result, Storage,
    Version, Write,
};
use tokio::{runtime::Handle, sync::oneshot, time::timeout};

use crate::group_commit::group::Batch;
pub use crate::group_commit::group::{Group, GroupMember};

mod group;
#[cfg(test)]
mod tests;

/// Default time after which queued batches no longer wait for a slow storage call.
const SLOW_CALL_WAIT: Duration = Duration::from_millis(50);

/// A storage that writes concurrent batches together.
pub struct GroupCommit {
    shared: Arc<Shared>,
}

/// The state that the callers share with the tasks that write groups.
struct Shared {
    inner: Arc<dyn Storage>,
    capabilities: Capabilities,
    /// Time after which queued write batches stop waiting for a slow storage call to end.
    slow_call_wait: Duration,
    queue: Mutex<Queue>,
}

struct Queue {
    /// Number of running storage calls that new write batches wait for. A call no longer counts
    /// once it has run longer than `slow_call_wait`.
    in_flight: usize,
    waiting: Vec<Batch>,
    /// Maximum number of write batches in the next group commit.
    group_max: usize,
}

/// Guard that counts a storage call as in flight. Dropping the last guard starts the next group
/// commit.
struct InFlightGuard(Arc<Shared>);

/// The result of a storage call, with the guard that holds back the next group commit.
struct FinishedCall<T> {
    _guard: InFlightGuard,
    result: T,
}

// === impl GroupCommit ===

impl GroupCommit {
    /// Adds group commit to a storage. For a storage without atomic batches, each call is passed on
    /// at once.
    pub fn new(inner: Arc<dyn Storage>) -> Self {
        Self::with_slow_call_wait(inner, SLOW_CALL_WAIT)
    }

    fn with_slow_call_wait(inner: Arc<dyn Storage>, slow_call_wait: Duration) -> Self {
        let capabilities = inner.capabilities();
        let queue = Queue { in_flight: 0, waiting: Vec::new(), group_max: usize::MAX };
        let queue = Mutex::new(queue);
        Self { shared: Arc::new(Shared { inner, capabilities, slow_call_wait, queue }) }
    }
}

#[async_trait]
impl Storage for GroupCommit {
    fn capabilities(&self) -> Capabilities {
        self.shared.capabilities
    }

    async fn get(&self, op: Op, key: &str) -> Result<Option<Entry>> {
        self.shared.inner.get(op, key).await
    }

    async fn list(&self, op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        self.shared.inner.list(op, prefix, after, limit).await
    }

    async fn apply(&self, op: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        if let Some(result) = self.shared.enqueue(op, checks, writes) {
            return result.await.unwrap_or_else(|_dropped| Err(interrupted()));
        }

        let mut call = self.shared.inner.apply(op, checks, writes);
        // Polls the call once. If it is already complete, as with a storage in memory, it never
        // counts as in flight, and no other batch waits for it.
        tokio::select! {
            biased;
            result = &mut call => return result,
            () = std::future::ready(()) => {}
        }

        let FinishedCall { _guard, result } = InFlightGuard::new(&self.shared).run(call).await;
        result
    }

    async fn health(&self, op: Op) -> Result<()> {
        self.shared.inner.health(op).await
    }

    async fn close(&self) -> Result<()> {
        self.shared.inner.close().await
    }

    fn clustered(&self) -> Option<&dyn ClusteredStorage> {
        self.shared.inner.clustered()
    }
}

/// Returns the error for a write batch whose group commit ended without a result.
fn interrupted() -> Error {
    Error::new(ErrorKind::Cancelled, "the write was interrupted, so its outcome is unknown")
        .maybe_applied()
}

// === impl Shared ===

impl Shared {
    /// Queues a batch for the next group commit and returns the receiver of its result. Returns
    /// `None` if the batch can be sent at once.
    fn enqueue(
        &self,
        op: Op,
        checks: &[Check],
        writes: &[Write],
    ) -> Option<oneshot::Receiver<Result<Vec<Version>>>> {
        if !self.capabilities.atomic_batch() {
            return None;
        }

        let mut queue = self.queue.lock();
        if queue.in_flight == 0 {
            return None;
        }

        let (sender, receiver) = oneshot::channel();
        queue.waiting.push(Batch {
            deadline: op.deadline,
            checks: checks.to_vec(),
            writes: writes.to_vec(),
            result: sender,
        });
        Some(receiver)
    }

    /// Writes as many waiting batches as possible in one storage call, and sends the results to
    /// their callers. Batches without a result return to the front of the queue.
    async fn write(
        self: Arc<Self>,
        guard: InFlightGuard,
        mut waiting: Vec<Batch>,
        group_max: usize,
    ) {
        // The callers of these batches have stopped waiting.
        waiting.retain(|batch| !batch.result.is_closed());
        // The group gets the latest deadline. The layer `Limits` ends the wait of each caller at
        // the caller's own deadline.
        let Some(deadline) = waiting.iter().map(|batch| batch.deadline).max() else { return };

        crate::order_fairly(&mut waiting, &self.capabilities);
        let group = Group::new(&waiting, &self.capabilities, group_max);
        let call = self.inner.apply(Op { deadline }, group.checks(), group.writes());
        // The guard lives until the end, so that the next group commit includes the unanswered
        // batches. Its drop locks the queue, so it must follow the drop of `queue`.
        let FinishedCall { _guard, result } = guard.run(call).await;

        let results = group.results(&waiting, &result);
        // If the storage has rejected the group and no batch has a result, the cause may be any
        // member. The next group is half as large, until the faulty batch is alone.
        let is_refused = results.iter().all(Option::is_none);
        let group_max = if is_refused { group.len().div_ceil(2) } else { usize::MAX };
        let unanswered = send_results(waiting, results);

        let mut queue = self.queue.lock();
        queue.group_max = group_max;
        queue.waiting.splice(0..0, unanswered);
    }
}

/// Sends each result to the caller of its batch. Returns the batches that have no result yet.
fn send_results(batches: Vec<Batch>, results: Vec<Option<Result<Vec<Version>>>>) -> Vec<Batch> {
    let mut unanswered = Vec::new();
    for (batch, result) in batches.into_iter().zip(results) {
        match result {
            // If this fails, the caller has stopped waiting.
            Some(result) => drop(batch.result.send(result)),
            None => unanswered.push(batch),
        }
    }
    unanswered
}

// === impl InFlightGuard ===

impl InFlightGuard {
    fn new(shared: &Arc<Shared>) -> Self {
        shared.queue.lock().in_flight += 1;
        Self(Arc::clone(shared))
    }

    /// Waits for a storage call. A call that takes longer than `slow_call_wait` gives up its guard,
    /// so that the next group can start. The result has a guard in both cases.
    async fn run<T>(self, call: impl Future<Output = T>) -> FinishedCall<T> {
        let mut call = pin!(call);
        if let Ok(result) = timeout(self.0.slow_call_wait, call.as_mut()).await {
            return FinishedCall { _guard: self, result };
        }

        let shared = Arc::clone(&self.0);
        drop(self);
        let result = call.await;
        FinishedCall { _guard: Self::new(&shared), result }
    }
}

impl Drop for InFlightGuard {
    /// Starts a task that writes the waiting batches, if this was the last call in flight.
    fn drop(&mut self) {
        let mut queue = self.0.queue.lock();
        queue.in_flight -= 1;
        if queue.waiting.is_empty() || queue.in_flight > 0 {
            return;
        }

        let waiting = std::mem::take(&mut queue.waiting);
        let group_max = queue.group_max;
        // The new guard locks the queue too.
        drop(queue);

        // Without a runtime, the process is stopping, and the callers are gone.
        if let Ok(runtime) = Handle::try_current() {
            let guard = Self::new(&self.0);
            runtime.spawn(Arc::clone(&self.0).write(guard, waiting, group_max));
        }
    }
}
