//! Storages without batches that send a write after its call, as a layer on a correct client.

use std::{mem, sync::Arc, time::Duration};

use async_trait::async_trait;
use conformance::{Network, Report, storage};
use parking_lot::Mutex;
use plugin_api::{
    Capabilities, Check, Entry, Error, ErrorKind, Op, Page, Result, Storage, Version, Write,
};
use tokio::time::{sleep, timeout_at};

use crate::{
    assert_conforms, assert_found,
    client::Client,
    options,
    service::{PASSWORD, Service},
};

/// Time until a single retry in the background.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// Time between two attempts to reconnect.
const RECONNECT_PAUSE: Duration = Duration::from_millis(50);

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum Sender {
    /// Correct: a write waits for a connection, but only until its deadline.
    WaitsUntilDeadline,
    /// A write without a connection is sent after reconnecting, as NATS's client does by default.
    QueuesWrites,
    QueuesDeletions,
    QueuesSwaps,
    /// The call fails at once, and its write stays in a queue until the deadline.
    QueuesUntilDeadline,
    /// A write without a connection is sent before the next write.
    FlushesWithNextWrite,
    RetriesAfterBreak,
    RetriesAfterTimeout,
    /// Only a call that returns removes its write from the queue.
    KeepsCancelledWrites,
    /// The deadline ends the call, but not the task that logs in and sends the write.
    AbandonsItsTask,
}

#[derive(Clone)]
struct Batch {
    client: Arc<Client>,
    checks: Vec<Check>,
    writes: Vec<Write>,
}

impl Batch {
    async fn send(&self, op: Op) -> Result<Vec<Version>> {
        self.client.apply(op, &self.checks, &self.writes).await
    }

    /// Tries to connect until the deadline, and sends the batch at most once.
    async fn send_when_connected(&self, op: Op) -> Result<Vec<Version>> {
        loop {
            let result = self.send(op).await;
            if !result.as_ref().is_err_and(is_unsent) || op.remaining() <= RECONNECT_PAUSE {
                return result;
            }
            sleep(RECONNECT_PAUSE).await;
        }
    }

    fn send_later(self, pause: Duration) {
        tokio::spawn(async move {
            sleep(pause).await;
            self.send_when_connected(long_op()).await
        });
    }
}

/// A batch that is sent later unless its call takes it back.
struct Queued(Option<Batch>);

impl Drop for Queued {
    fn drop(&mut self) {
        if let Some(batch) = self.0.take() {
            batch.send_later(RETRY_PAUSE);
        }
    }
}

fn long_op() -> Op {
    Op::within(Duration::from_secs(30))
}

fn is_unsent(error: &Error) -> bool {
    error.kind == ErrorKind::Unavailable && !error.maybe_applied
}

struct Unfenced {
    client: Arc<Client>,
    sender: Sender,
    queue: Mutex<Vec<Batch>>,
}

impl Unfenced {
    async fn send(&self, op: Op, batch: Batch) -> Result<Vec<Version>> {
        match self.sender {
            Sender::WaitsUntilDeadline => batch.send_when_connected(op).await,
            Sender::FlushesWithNextWrite => {
                let queue = mem::take(&mut *self.queue.lock());
                for earlier in queue {
                    earlier.send(op).await.ok();
                }
                batch.send(op).await
            }
            Sender::KeepsCancelledWrites => {
                let mut queued = Queued(Some(batch.clone()));
                let result = batch.send(op).await;
                queued.0 = None;
                result
            }
            Sender::AbandonsItsTask => {
                let task = tokio::spawn(async move { batch.send(long_op()).await });
                match timeout_at(op.deadline.into(), task).await {
                    Ok(ended) => ended.unwrap(),
                    Err(_) => Err(Error::new(ErrorKind::Timeout, "no answer").maybe_applied()),
                }
            }
            _ => batch.send(op).await,
        }
    }

    /// Keeps a failed batch, if that is the fault of this storage.
    fn keep(&self, op: Op, batch: Batch, error: &Error) {
        let is_deletion = matches!(batch.writes[..], [Write::Delete(_)]);
        let is_swap = !batch.checks.is_empty();
        let is_broken = error.kind == ErrorKind::Unavailable && error.maybe_applied;
        let is_overdue = error.kind == ErrorKind::Timeout;
        let is_unsent = is_unsent(error);

        match self.sender {
            Sender::QueuesWrites if is_unsent => batch.send_later(Duration::ZERO),
            Sender::QueuesDeletions if is_unsent && is_deletion => batch.send_later(Duration::ZERO),
            Sender::QueuesSwaps if is_unsent && is_swap => batch.send_later(Duration::ZERO),
            Sender::QueuesUntilDeadline if is_unsent => {
                tokio::spawn(async move { batch.send_when_connected(op).await });
            }
            Sender::FlushesWithNextWrite if is_unsent => self.queue.lock().push(batch),
            Sender::RetriesAfterBreak if is_broken => batch.send_later(RETRY_PAUSE),
            Sender::RetriesAfterTimeout if is_overdue => batch.send_later(RETRY_PAUSE),
            _ => (),
        }
    }
}

#[async_trait]
impl Storage for Unfenced {
    fn capabilities(&self) -> Capabilities {
        Capabilities::basic().with_checks()
    }

    async fn get(&self, op: Op, key: &str) -> Result<Option<Entry>> {
        self.client.get(op, key).await
    }

    async fn list(&self, op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        self.client.list(op, prefix, after, limit).await
    }

    async fn apply(&self, op: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        let client = self.client.clone();
        let batch = Batch { client, checks: checks.to_vec(), writes: writes.to_vec() };

        self.send(op, batch.clone()).await.inspect_err(|error| self.keep(op, batch, error))
    }
}

struct UnfencedFactory {
    service: Service,
    sender: Sender,
}

#[async_trait]
impl storage::Factory for UnfencedFactory {
    async fn open(&self) -> Result<Arc<dyn Storage>> {
        self.open_at(&self.service.address).await
    }

    fn network(&self) -> Option<&dyn Network<dyn Storage>> {
        Some(self)
    }
}

#[async_trait]
impl Network<dyn Storage> for UnfencedFactory {
    fn upstream(&self) -> String {
        self.service.address.clone()
    }

    async fn open_at(&self, address: &str) -> Result<Arc<dyn Storage>> {
        let client = Arc::new(Client::new(address, PASSWORD, None));
        Ok(Arc::new(Unfenced { client, sender: self.sender, queue: Mutex::default() }))
    }
}

async fn run(sender: Sender, id: &str) -> Report {
    let factory = UnfencedFactory { service: Service::start(None).await, sender };
    Box::pin(storage::run(&factory, &options(&[id]))).await
}

async fn check(sender: Sender, id: &str, words: &str) {
    assert_found(&format!("{sender:?}"), words, async || run(sender, id).await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_may_wait_for_a_connection_until_its_deadline() {
    assert_conforms(&run(Sender::WaitsUntilDeadline, "F23").await, &[]);
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_after_the_deadline_are_found() {
    tokio::join!(
        check(Sender::QueuesWrites, "F23", "a put that began without a connection"),
        check(Sender::QueuesDeletions, "F23", "a deletion that began without a connection"),
        check(Sender::QueuesSwaps, "F23", "a put with a check that began without a connection"),
        check(Sender::QueuesUntilDeadline, "F23", "that began without a connection"),
        check(Sender::FlushesWithNextWrite, "F23", "that began without a connection"),
        check(Sender::RetriesAfterBreak, "F23", "whose connection broke"),
        check(Sender::RetriesAfterTimeout, "F23", "that got no answer"),
        check(Sender::KeepsCancelledWrites, "F23", "whose call was cancelled"),
        check(Sender::AbandonsItsTask, "F23", "that waited for a slow service"),
    );
}
