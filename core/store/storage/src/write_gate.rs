//! The write gate admits one writer at a time to a shared storage that cannot fence writes itself.
//!
//! The plain entry [`WRITER_KEY`] holds a random ID. The rules do not depend on the HA lock:
//!
//! 1. To take over, a node stores a new ID, waits for [`TAKEOVER_WAIT`], and reads the ID back.
//! 2. A read that shows its ID lets the node write for [`WINDOW`], counted from the start of that
//!    read. The end of the window is the deadline of each write.
//! 3. A write without an answer is *in doubt*. Later writes wait until it can no longer arrive.
//! 4. A node that stops writing, and has no write in doubt, swaps its ID for a mark. Whoever swaps
//!    that mark for a new ID does not wait. Only a storage that can compare and swap allows this.
//! 5. On such a storage, each put checks that its key is unchanged. So it cannot replace a newer
//!    value, however late it arrives. So does each deletion, if the storage has all checks.
//! 6. A missing entry counts as that mark. So only a node that has taken over deletes the entry, as
//!    its last write.
//!
//! The rules assume that a write takes effect within [`DELAY_MAX`] after its deadline or never, and
//! that the rates of the clocks differ by less than a tenth.

use std::{
    mem, slice,
    sync::{Arc, Weak},
    time::Duration,
};

use backoff::Moment;
use plugin_api::{
    Bytes, Capabilities, Check, Entry, Error, ErrorKind, HaLock, Op, Placement, Properties, Result,
    Storage, Version, Write, key::WRITER_KEY,
};
use tokio::{
    sync::{Mutex, RwLock, watch},
    task::AbortHandle,
    time::{Instant, sleep_until, timeout_at},
};

pub use self::stall::test_gate_timing;
use self::{
    activity::Activity,
    versions::{KnownVersions, version_check},
};
use crate::{Retry, can_swap};

mod activity;
mod calls;
mod lock;
mod stall;
#[cfg(test)]
mod tests;
mod versions;

/// Time for which one read of its ID lets a node write.
const WINDOW: Duration = Duration::from_secs(4);
/// Time after its deadline in which a write may still take effect: 5 s, plus 10 % for clock drift.
const DELAY_MAX: Duration = Duration::from_millis(5500);
/// Time that a node waits for its predecessor's writes: `WINDOW` plus 10 %, and `DELAY_MAX`.
pub const TAKEOVER_WAIT: Duration = Duration::from_secs(10);
/// Time between the starts of two reads of the ID.
const READ_PERIOD: Duration = Duration::from_secs(1);
/// Minimum time left in the window for a write to begin. The rest of the window is the time limit
/// for reading the ID.
const WRITE_TIME_MIN: Duration = Duration::from_secs(2);
/// Time by which the provider's deadline precedes the end of the window. The provider can then
/// report its own error, which is more exact than the gate's timeout.
const REPORT_TIME: Duration = Duration::from_millis(100);
/// Time limit of each call with which a node takes over.
const CALL_TIME_MAX: Duration = Duration::from_secs(30);
/// Number of failed checks after which a write gives up.
const CONFLICTS_MAX: usize = 4;
/// Start of the mark of a node that has stopped writing. Its former ID follows.
const FREE: &[u8] = b"free ";
const NOT_WRITER: &str = "this node is not the active one, so it cannot write; retry the request";

/// Storage layer that passes writes only while this node is the only writer.
pub struct WriteGate {
    inner: Arc<dyn Storage>,
    /// The same storage, for the calls of the gate itself.
    retrying: Retry,
    can_swap: bool,
    /// Versions for the checks of rule 5. Stays empty if the storage cannot compare and swap.
    versions: KnownVersions,
    activity: parking_lot::Mutex<Activity>,
    state: watch::Sender<GateState>,
    /// The entry with the ID that this node has stored last. Opening and closing hold this mutex.
    own: Mutex<Option<Entry>>,
    /// Each write holds a read lock, so that a handover can wait for all running writes.
    writing: RwLock<()>,
}

struct GateState {
    phase: Phase,
    /// The time from which no earlier write of any node can arrive.
    settled_at: Instant,
    /// The time of the first write in doubt since the last successful one.
    in_doubt_since: Option<Instant>,
    /// The task that reads the ID.
    reader: Option<AbortHandle>,
}

#[derive(Clone, Copy)]
enum Phase {
    Closed,
    /// A read that began at this moment has shown this node's ID, so the window starts there. A
    /// `Moment` also counts the time for which the machine was suspended.
    Open(Moment),
    /// The storage no longer has the ID, and this node has not closed the gate yet.
    Lost,
}

/// Writes in flight. Dropping this value puts them in doubt, so it also covers a cancelled call.
struct Unanswered<'a> {
    gate: &'a WriteGate,
    writes: &'a [Write],
    deadline: Instant,
}

impl WriteGate {
    /// Returns a closed gate for the storage of a cluster. Returns `None` if the storage fences writes
    /// itself, or no other node can reach it.
    pub fn new(storage: &Arc<dyn Storage>, properties: Properties) -> Option<Arc<Self>> {
        let capabilities = storage.capabilities();
        if !needs_write_gate(capabilities) || properties.placement != Placement::Shared {
            return None;
        }

        let state = GateState {
            phase: Phase::Closed,
            settled_at: Instant::now(),
            in_doubt_since: None,
            reader: None,
        };
        Some(Arc::new(Self {
            inner: Arc::clone(storage),
            retrying: Retry::new(Arc::clone(storage)),
            can_swap: can_swap(&capabilities, properties),
            versions: KnownVersions::default(),
            activity: parking_lot::Mutex::default(),
            state: watch::Sender::new(state),
            own: Mutex::default(),
            writing: RwLock::default(),
        }))
    }

    /// Returns an HA lock whose release closes this gate, and which is lost with the gate.
    pub fn tie_to(self: &Arc<Self>, lock: Arc<dyn HaLock>) -> Arc<dyn HaLock> {
        Arc::new(lock::TiedLock::new(Arc::clone(self), lock))
    }

    /// Makes this node the only writer. `id` is random. The caller holds the HA lock.
    pub async fn open(self: &Arc<Self>, id: String) -> Result<()> {
        let mut own = self.own.lock().await;
        let found = self.read(CALL_TIME_MAX).await?;
        if !is_same(found.as_ref(), own.as_ref()) {
            // The former ID is forgotten first, in case the swap fails or is cancelled.
            *own = None;
            *own = Some(self.store_id(found, id.into()).await?);
        }

        let settled_at = self.state.borrow().settled_at;
        if settled_at > Instant::now() {
            tracing::info!("waiting until no write of the last active node can arrive any more");
            sleep_until(settled_at).await;
        }

        // Another node may have stored its ID during the wait. The window begins before the read.
        let start = Moment::now();
        let stored = self.read(CALL_TIME_MAX).await?.ok_or_else(no_entry)?;
        if !is_same(Some(&stored), own.as_ref()) {
            return Err(not_writer());
        }

        // Other nodes may have changed any key.
        self.versions.forget_all();
        self.activity.lock().forget_all();

        let reader = tokio::spawn(keep_open(Arc::downgrade(self), stored)).abort_handle();
        self.enter(Phase::Open(start), Some(reader));
        Ok(())
    }

    /// Deletes the entry that a former cluster has left, as rule 6 allows. `id` is random. The
    /// caller is a single server, whose other writes bypass this gate.
    pub async fn remove_entry(self: &Arc<Self>, id: String) -> Result<()> {
        if self.read(CALL_TIME_MAX).await?.is_none() {
            return Ok(());
        }
        self.open(id).await?;

        let deletion = [Write::Delete(WRITER_KEY.to_owned())];
        let deleted = self.send_in_window(Op::within(CALL_TIME_MAX), &[], &deletion).await;
        self.enter(Phase::Closed, None);
        deleted.map(drop)
    }

    /// Reports whether this node is the only writer, as far as it knows.
    pub fn is_open(&self) -> bool {
        matches!(self.state.borrow().phase, Phase::Open(_))
    }

    /// Reports whether this node has given up the gate, or has never had it.
    pub fn is_closed(&self) -> bool {
        matches!(self.state.borrow().phase, Phase::Closed)
    }

    /// Refuses further writes. If rule 4 allows it, lets the next node write at once.
    async fn close_gate(&self, op: Op) -> Result<()> {
        self.enter(Phase::Closed, None);

        let handover = timeout_at(op.deadline.into(), self.hand_over(op)).await;
        handover.unwrap_or_else(|_| Err(no_answer()))
    }

    /// Replaces the ID of this node by the mark [`FREE`], if rule 4 allows that.
    async fn hand_over(&self, op: Op) -> Result<()> {
        let mut own = self.own.lock().await;
        // A call of `open` that had the lock first has opened the gate again.
        self.enter(Phase::Closed, None);

        // Waits for the running writes, because each of them may still end in doubt.
        drop(self.writing.write().await);

        let is_settled = self.state.borrow().settled_at <= Instant::now();
        let may_free = self.can_swap && is_settled;
        // The mark may arrive late, so this ID must never open the gate again.
        let Some(entry) = own.take_if(|_| may_free) else { return Ok(()) };

        let mark = [FREE, &entry.value].concat().into();
        self.swap(op, Some(&entry), mark).await.map(drop)
    }

    /// Sets the phase, and replaces the task that reads the ID.
    fn enter(&self, phase: Phase, reader: Option<AbortHandle>) {
        debug_assert_eq!(
            matches!(phase, Phase::Open(_)),
            reader.is_some(),
            "only an open gate reads its ID"
        );

        self.state.send_modify(|state| {
            state.phase = phase;
            state.in_doubt_since = None;
            if let Some(previous) = mem::replace(&mut state.reader, reader) {
                previous.abort();
            }
        });
    }

    /// Reads the entry of the gate within a time limit.
    async fn read(&self, time: Duration) -> Result<Option<Entry>> {
        let op = Op::within(time);
        let read = timeout_at(op.deadline.into(), self.retrying.get(op, WRITER_KEY)).await;
        read.unwrap_or_else(|_| Err(no_answer()))
    }

    /// Replaces the entry `found` with this node's ID. If the previous writer has freed the gate
    /// since that read, tries once more with its mark.
    async fn store_id(&self, found: Option<Entry>, id: Bytes) -> Result<Entry> {
        let error = match self.replace(found, id.clone()).await {
            Err(error) if is_gate_taken(&error) => error,
            replaced => return replaced,
        };

        match self.read(CALL_TIME_MAX).await? {
            Some(mark) if mark.value.starts_with(FREE) => self.replace(Some(mark), id).await,
            _ => Err(error),
        }
    }

    /// Replaces the entry of another writer, and notes until when its writes can arrive.
    async fn replace(&self, found: Option<Entry>, id: Bytes) -> Result<Entry> {
        let op = Op::within(CALL_TIME_MAX);
        let swapped = timeout_at(op.deadline.into(), self.swap(op, found.as_ref(), id)).await;
        let entry = swapped.unwrap_or_else(|_| Err(no_answer()))?;

        let was_free = found.is_none_or(|it| it.value.starts_with(FREE));
        if !(was_free && self.can_swap) {
            self.settle_at(Instant::now() + TAKEOVER_WAIT);
        }
        Ok(entry)
    }

    /// Writes the entry of the gate. A storage that can compare replaces only the entry `before`.
    async fn swap(&self, op: Op, before: Option<&Entry>, value: Bytes) -> Result<Entry> {
        debug_assert!(!value.starts_with(FREE) || self.can_swap, "only a swap frees the gate");
        debug_assert!(
            !value.starts_with(FREE) || self.state.borrow().settled_at <= Instant::now(),
            "the gate is not freed while a write is in doubt"
        );

        let check = version_check(WRITER_KEY, before.map(|entry| entry.version));
        let checks = Vec::from_iter(self.can_swap.then_some(check));

        let write = Write::Put(WRITER_KEY.to_owned(), value.clone());
        match self.retrying.apply(op, &checks, &[write]).await {
            Ok(versions) => Ok(Entry { value, version: *versions.first().ok_or_else(no_answer)? }),
            Err(error) if error.kind == ErrorKind::Conflict => Err(not_writer()),
            Err(error) => Err(error),
        }
    }

    /// Holds back all writes until `time`, unless they are already held back for longer.
    fn settle_at(&self, time: Instant) {
        self.state.send_modify(|state| state.settled_at = state.settled_at.max(time));
    }

    /// Returns the time left in the window. Returns `None` if a write must wait, because too little
    /// time is left or an earlier write may still arrive. Fails if the gate is not open.
    fn window(&self) -> Result<Option<Duration>> {
        let state = self.state.borrow();
        let Phase::Open(start) = state.phase else { return Err(not_writer()) };

        let rest = WINDOW.saturating_sub(start.elapsed());
        let is_settled = state.settled_at <= Instant::now();
        Ok((is_settled && rest >= WRITE_TIME_MIN).then_some(rest))
    }

    /// Sends a write on the condition that its key is unchanged, as rule 5 demands.
    async fn send_if_unchanged(&self, op: Op, write: &Write) -> Result<Vec<Version>> {
        // Each version is read before the window is tested. So it is never that of a later writer.
        let mut check = self.versions.unchanged(write.key());

        for _ in 0..CONFLICTS_MAX {
            match self.send_in_window(op, &[check], slice::from_ref(write)).await {
                Err(error) if error.kind == ErrorKind::Conflict && !error.maybe_applied => {}
                result => return result,
            }

            let found = self.get(op, write.key()).await?;
            check = version_check(write.key(), found.map(|entry| entry.version));
        }

        let message = format!(
            "cannot write {:?}: the entry changes all the time; stop other writers",
            write.key()
        );
        Err(Error::new(ErrorKind::Unavailable, message))
    }

    /// Waits until the window allows a write, and sends it.
    async fn send_in_window(
        &self,
        op: Op,
        checks: &[Check],
        writes: &[Write],
    ) -> Result<Vec<Version>> {
        // Created before the state is read, so that no change is missed.
        let mut changes = self.state.subscribe();
        loop {
            if let Some(rest) = self.window()? {
                match self.send(op, rest, checks, writes).await {
                    // The write has not begun, for example because it has waited for a connection.
                    Err(error) if error.kind == ErrorKind::Timeout && !error.maybe_applied => {}
                    result => return result,
                }
            }

            if timeout_at(op.deadline.into(), changes.changed()).await.is_err() {
                return Err(no_answer());
            }
        }
    }

    /// Sends writes that must end within the time left in the window.
    async fn send(
        &self,
        op: Op,
        rest: Duration,
        checks: &[Check],
        writes: &[Write],
    ) -> Result<Vec<Version>> {
        debug_assert!(
            (WRITE_TIME_MIN..=WINDOW).contains(&rest),
            "a write begins early in a window"
        );
        debug_assert!(
            !(self.can_swap && matches!(writes, [Write::Put(..)]) && checks.is_empty()),
            "each put has a check if the storage can compare and swap"
        );

        let start = Moment::now();
        let deadline = Instant::now() + rest;
        let mut unanswered = Unanswered { gate: self, writes, deadline };

        let op = Op { deadline: op.deadline.min((deadline - REPORT_TIME).into_std()) };
        let answer = timeout_at(deadline, self.inner.apply(op, checks, writes)).await.ok();
        // After a pause of the process, a late answer is found before the timeout. It counts as
        // missing.
        let answer = answer.filter(|_| start.elapsed() <= rest);
        let result = answer.unwrap_or_else(|| Err(no_answer().maybe_applied()));

        let is_in_doubt = result.as_ref().is_err_and(|error| error.maybe_applied);
        if !is_in_doubt {
            unanswered.writes = &[];
        }
        if result.is_ok() {
            self.state.send_if_modified(|state| state.in_doubt_since.take().is_some());
        }
        result
    }
}

/// Reports whether a shared storage with these capabilities cannot fence writes itself.
pub fn needs_write_gate(capabilities: Capabilities) -> bool {
    !(capabilities.atomic_batch() && capabilities.checks)
}

/// Renews the window by reading the ID periodically, until the storage no longer has the ID.
async fn keep_open(gate: Weak<WriteGate>, own: Entry) {
    let mut next = Instant::now() + READ_PERIOD;
    loop {
        sleep_until(next).await;
        next = Instant::now() + READ_PERIOD;
        let Some(gate) = gate.upgrade() else { return };

        let start = Moment::now();
        let found = match gate.read(WINDOW - WRITE_TIME_MIN).await {
            Ok(found) => found,
            Err(error) => {
                // Other log lines report a storage that fails.
                tracing::debug!(%error, "cannot read which node may write, retrying");
                continue;
            }
        };

        // A missing entry proves no takeover, but it lets any node write at once (rule 6).
        let is_own = is_same(found.as_ref(), Some(&own));
        let phase = if is_own { Phase::Open(start) } else { Phase::Lost };

        // The gate may have been closed during the read, and must then stay closed.
        gate.state.send_modify(|state| {
            if matches!(state.phase, Phase::Open(_)) {
                state.phase = phase;
            }
        });
        match found {
            Some(_) if is_own => continue,
            Some(_) => tracing::warn!(
                "another node has taken over the storage, so this node stops writing; if this \
                 repeats, give all nodes the same HA lock"
            ),
            None => tracing::warn!("{}", no_entry().message),
        }
        return;
    }
}

/// Reports whether both entries exist and have the same ID.
fn is_same(found: Option<&Entry>, own: Option<&Entry>) -> bool {
    found.zip(own).is_some_and(|(found, own)| found.value == own.value)
}

/// Reports whether a call has failed because another node has the gate.
pub fn is_gate_taken(error: &Error) -> bool {
    error.message == NOT_WRITER
}

fn not_writer() -> Error {
    Error { retryable: false, ..Error::new(ErrorKind::Unavailable, NOT_WRITER) }
}

fn no_entry() -> Error {
    let message = "the entry core/writer is missing, so this node stops writing until it has stored \
                   the entry again; check that nothing else deletes entries of the storage";
    Error::new(ErrorKind::Unavailable, message)
}

fn no_answer() -> Error {
    let message = "the storage did not answer in time; check the network and the service";
    Error::new(ErrorKind::Timeout, message)
}

impl Drop for Unanswered<'_> {
    fn drop(&mut self) {
        if self.writes.is_empty() {
            return;
        }

        let now = Instant::now();
        self.gate.state.send_modify(|state| {
            state.in_doubt_since = state.doubt_start().or(Some(now));
            state.settled_at = state.settled_at.max(self.deadline.max(now) + DELAY_MAX);
        });

        let keys: Vec<_> = self.writes.iter().map(Write::key).collect();
        tracing::warn!(
            ?keys,
            "a write to the storage is in doubt, so further writes wait for it; if it arrives more \
             than 5 s after its deadline, it can undo later changes of these keys"
        );
    }
}
