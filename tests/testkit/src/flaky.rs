//! A test storage in memory with selectable capabilities, which can fail at any write.

use std::{
    collections::BTreeMap,
    ops::Bound::{Excluded, Unbounded},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst},
    },
};

use bytes::Bytes;
use parking_lot::Mutex;
use plugin_api::{
    Capabilities, Check, Entry, Error, ErrorKind, Op, Page, Result, Storage, Version, Write,
    async_trait,
};
use tokio::sync::Notify;

/// Capabilities of a test storage.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Kind {
    /// Atomic batches and checks.
    Checked,
    /// Atomic batches without checks.
    Batched,
    /// Neither batches nor checks.
    Plain,
}

/// All kinds of test storages.
pub const KINDS: [Kind; 3] = [Kind::Checked, Kind::Batched, Kind::Plain];

/// A storage in memory that fails on demand.
pub struct FlakyStorage {
    capabilities: Capabilities,
    state: Mutex<State>,
    reads: AtomicUsize,
    holds: AtomicBool,
    held: Notify,
    released: Notify,
}

#[derive(Default)]
struct State {
    entries: BTreeMap<String, Bytes>,
    power: Power,
}

/// Simulated power supply of the test storage, which decides whether the next calls fail.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub enum Power {
    /// All calls of the test storage succeed.
    #[default]
    On,
    /// Simulated power cut after this number of successful writes. All later storage calls fail and
    /// have no effect.
    CutAfter(usize),
    /// This number of writes to the test storage succeed. The next write takes effect, but returns
    /// an error. All later calls fail and have no effect.
    LostAfter(usize),
    /// All calls of the test storage fail.
    Off,
}

impl FlakyStorage {
    /// Returns an empty storage for values of up to 1 MiB.
    pub fn new(kind: Kind) -> Arc<Self> {
        Self::with_values(kind, 1 << 20)
    }

    /// Returns an empty storage with another limit for the size of values.
    pub fn with_values(kind: Kind, max_value_bytes: usize) -> Arc<Self> {
        let basic = Capabilities::basic().with_entry_limits(1024, max_value_bytes);
        let capabilities = match kind {
            Kind::Plain => basic,
            Kind::Batched => basic.with_batches(64, 1 << 20),
            Kind::Checked => basic.with_batches(64, 1 << 20).with_checks(),
        };
        Arc::new(Self::with_state(capabilities, State::default()))
    }

    fn with_state(capabilities: Capabilities, state: State) -> Self {
        Self {
            capabilities,
            state: Mutex::new(state),
            reads: AtomicUsize::default(),
            holds: AtomicBool::default(),
            held: Notify::new(),
            released: Notify::new(),
        }
    }

    /// Lets the next write wait until [`release`](Self::release) is called.
    pub fn hold_next(&self) {
        self.holds.store(true, SeqCst);
    }

    /// Waits until the test storage holds back a write.
    pub async fn held(&self) {
        self.held.notified().await;
    }

    /// Lets the write that was held back continue.
    pub fn release(&self) {
        self.released.notify_one();
    }

    /// Delays a write if [`hold_next`](Self::hold_next) was called.
    async fn delay_write(&self) {
        tokio::task::yield_now().await;
        if self.holds.swap(false, SeqCst) {
            self.held.notify_one();
            self.released.notified().await;
        }
    }

    /// Sets which of the next calls fail.
    pub fn power(&self, power: Power) {
        self.state.lock().power = power;
    }

    /// Returns a new test storage with the same entries.
    pub fn copy(&self) -> Arc<Self> {
        let state = State { entries: self.entries(), ..State::default() };
        Arc::new(Self::with_state(self.capabilities, state))
    }

    /// Replaces all entries by those of a [`copy`](Self::copy).
    pub fn return_to(&self, backup: &Self) {
        self.state.lock().entries = backup.entries();
    }

    /// Returns all entries, even if the power is off.
    pub fn entries(&self) -> BTreeMap<String, Bytes> {
        self.state.lock().entries.clone()
    }

    /// Deletes all entries, even if the power is off.
    pub fn clear(&self) {
        self.state.lock().entries.clear();
    }

    /// Writes an entry, even if the power is off.
    pub fn set(&self, key: &str, value: impl Into<Bytes>) {
        self.state.lock().entries.insert(key.to_owned(), value.into());
    }

    /// Returns the value of an entry, even if the power is off.
    pub fn raw(&self, key: &str) -> Option<Bytes> {
        self.state.lock().entries.get(key).cloned()
    }

    /// Returns the number of calls of `get` so far.
    pub fn reads(&self) -> usize {
        self.reads.load(SeqCst)
    }

    fn write(&self, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        let mut state = self.state.lock();
        let lost = match state.power {
            Power::On => false,
            Power::Off | Power::CutAfter(0) => {
                state.power = Power::Off;
                return Err(power_off_error());
            }
            Power::LostAfter(0) => {
                state.power = Power::Off;
                true
            }
            Power::CutAfter(n) => {
                state.power = Power::CutAfter(n - 1);
                false
            }
            Power::LostAfter(n) => {
                state.power = Power::LostAfter(n - 1);
                false
            }
        };
        let holds = |check: &Check| {
            check.holds(
                state.entries.get(check.key()).map(|value| Version::of_value(value)).as_ref(),
            )
        };
        if let Some(failed) = checks.iter().position(|check| !holds(check)) {
            return Err(Error::check_failed(failed));
        }
        let mut versions = Vec::new();
        for write in writes {
            versions.push(match write.clone() {
                Write::Put(key, value) => {
                    let version = Version::of_value(&value);
                    state.entries.insert(key, value);
                    version
                }
                Write::Delete(key) => {
                    state.entries.remove(&key);
                    Version::NONE
                }
            });
        }
        if lost { Err(power_off_error().maybe_applied()) } else { Ok(versions) }
    }
}

fn power_off_error() -> Error {
    Error::new(ErrorKind::Unavailable, "the power is off")
}

#[async_trait]
impl Storage for FlakyStorage {
    fn capabilities(&self) -> Capabilities {
        self.capabilities
    }

    async fn get(&self, _: Op, key: &str) -> Result<Option<Entry>> {
        tokio::task::yield_now().await;
        self.reads.fetch_add(1, SeqCst);
        let state = self.state.lock();
        match state.power {
            Power::Off => Err(power_off_error()),
            _ => Ok(state.entries.get(key).cloned().map(Entry::hashed)),
        }
    }

    async fn list(&self, _: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        tokio::task::yield_now().await;
        // Small pages test that all callers read further pages.
        let limit = if limit == 0 { 3 } else { limit.min(3) };
        let state = self.state.lock();
        if state.power == Power::Off {
            return Err(power_off_error());
        }
        let below = state.entries.range::<str, _>((Excluded(prefix), Unbounded));
        let mut names: Vec<String> = below
            .take_while(|(key, _)| key.starts_with(prefix))
            .filter_map(|(key, _)| key.strip_prefix(prefix))
            .map(|rest| rest.find('/').map_or(rest, |at| &rest[..=at]).to_owned())
            .filter(|name| name.as_str() > after)
            .collect();
        names.sort();
        names.dedup();
        let more = names.len() > limit;
        names.truncate(limit);
        Ok(Page { keys: names, more })
    }

    async fn apply(&self, _: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        self.delay_write().await;
        self.capabilities.check_batch(checks, writes)?;
        self.write(checks, writes)
    }
}
