//! Tracks writes that got no answer, and may still reach the service.
//!
//! A late put cannot undo a later put, because its condition fails. But a late put can undo a later
//! deletion, and a late deletion, which has no condition, can undo a later put. So a write waits
//! until an unconfirmed write of the other kind to the same key can no longer arrive.
//!
//! Other nodes do not know these writes. So a write of the write gate's key, which hands the
//! storage over to another node, waits for all of them. A late put of the heartbeat does no harm,
//! because any node may write that key.

use std::{
    collections::HashMap,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use plugin_api::{Error, ErrorKind, Op, Result, Write, key::WRITER_KEY};
use tokio::time::sleep_until;

use super::HEARTBEAT_KEY;

/// The writes of one storage whose outcome is unknown.
pub(super) struct Unconfirmed {
    /// Time after which a request that was given up no longer arrives.
    delay_max: Duration,
    /// The time until which each write may still arrive.
    arrival_deadlines: Mutex<HashMap<WriteId, Instant>>,
}

/// The key and the kind of a write.
#[derive(Eq, Hash, PartialEq)]
struct WriteId {
    key: String,
    is_deletion: bool,
}

/// A running write. It counts as unconfirmed if its call is cancelled.
pub(super) struct Attempt<'a> {
    unconfirmed: &'a Unconfirmed,
    /// The write, or `None` once its outcome is known.
    write: Option<&'a Write>,
}

impl Unconfirmed {
    pub(super) fn new(delay_max: Duration) -> Self {
        Self { delay_max, arrival_deadlines: Mutex::default() }
    }

    /// Reports whether no write can still arrive.
    pub(super) fn is_empty(&self) -> bool {
        self.arrival_deadlines.lock().values().all(|end| *end <= Instant::now())
    }

    /// Waits until no earlier write can undo this one.
    pub(super) async fn wait(&self, op: Op, write: &Write) -> Result<()> {
        let opposite = WriteId { key: write.key().to_owned(), is_deletion: !is_deletion(write) };
        let end = match write.key() {
            WRITER_KEY => {
                let deadlines = self.arrival_deadlines.lock();
                deadlines
                    .iter()
                    .filter(|(id, _)| id.is_deletion || id.key != HEARTBEAT_KEY)
                    .map(|(_, end)| *end)
                    .max()
            }
            _ => self.arrival_deadlines.lock().get(&opposite).copied(),
        };

        let Some(end) = end else { return Ok(()) };
        if end >= op.deadline {
            let message =
                "an earlier write of the key has no answer and may still arrive; try again";
            return Err(Error::new(ErrorKind::Timeout, message));
        }

        sleep_until(end.into()).await;
        Ok(())
    }

    /// Starts to track a write. The caller passes its result to [`Attempt::end`].
    pub(super) fn begin<'a>(&'a self, write: &'a Write) -> Attempt<'a> {
        Attempt { unconfirmed: self, write: Some(write) }
    }
}

impl Attempt<'_> {
    /// Ends the write. It counts as unconfirmed if it has failed but may have been applied.
    pub(super) fn end<T>(mut self, result: &Result<T>) {
        if !result.as_ref().is_err_and(|error| error.maybe_applied) {
            self.write = None;
        }
    }
}

impl Drop for Attempt<'_> {
    fn drop(&mut self) {
        let Some(write) = self.write else { return };

        let mut arrival_deadlines = self.unconfirmed.arrival_deadlines.lock();
        let now = Instant::now();
        arrival_deadlines.retain(|_, end| *end > now);

        let id = WriteId { key: write.key().to_owned(), is_deletion: is_deletion(write) };
        arrival_deadlines.insert(id, now + self.unconfirmed.delay_max);
    }
}

fn is_deletion(write: &Write) -> bool {
    matches!(write, Write::Delete(_))
}
