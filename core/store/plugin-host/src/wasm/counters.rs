//! Counters of a WASM component's instances and of their calls.
//!
//! The reference count of an `Arc` serves as a counter that also falls when a call is cancelled.
//! The count is one too high, because `Counters` holds a reference itself.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

use crate::instances::{InstanceCounts, Instances};

/// Counters of a WASM plugin's instances and calls.
#[derive(Debug, Default)]
pub(crate) struct Counters {
    /// Each open instance holds a clone.
    pub(crate) open: Arc<()>,
    /// Each running call holds a clone.
    pub(crate) busy: Arc<()>,
    restarts: AtomicU64,
}

impl Counters {
    /// Counts a WASM instance that had to be replaced.
    pub(crate) fn restart(&self) {
        self.restarts.fetch_add(1, Ordering::Relaxed);
    }
}

impl InstanceCounts for Counters {
    fn now(&self) -> Instances {
        Instances {
            open: Arc::strong_count(&self.open) - 1,
            busy: Arc::strong_count(&self.busy) - 1,
            restarts: self.restarts.load(Ordering::Relaxed),
        }
    }
}
