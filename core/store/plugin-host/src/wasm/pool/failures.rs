//! The backoff before a new instance starts, after instances have failed repeatedly.

use std::time::{Duration, Instant};

use backoff::Backoff;

/// Number of consecutive failures after which the pool delays new WASM instances.
const FAILURES_MAX: u32 = 3;
/// The first delay before a new WASM instance, after [`FAILURES_MAX`] consecutive failures. It
/// doubles with each further failure.
const BACKOFF_MIN: Duration = Duration::from_millis(100);
/// The longest delay before a failed WASM instance is replaced.
const BACKOFF_MAX: Duration = Duration::from_secs(10);

/// Consecutive failures of WASM instances.
#[derive(Default)]
pub(super) struct Failures {
    consecutive: u32,
    not_before: Option<Instant>,
}

impl Failures {
    pub(super) fn add(&mut self) {
        self.consecutive = self.consecutive.saturating_add(1);
        if let Some(beyond) = self.consecutive.checked_sub(FAILURES_MAX) {
            let wait = Backoff::new(BACKOFF_MIN, BACKOFF_MAX).after(beyond);
            self.not_before = Some(Instant::now() + wait);
        }
    }

    pub(super) fn clear(&mut self) {
        *self = Self::default();
    }

    /// Returns the remaining backoff delay before a new WASM instance may start.
    pub(super) fn remaining_delay(&self) -> Option<Duration> {
        let delay = self.not_before?.saturating_duration_since(Instant::now());
        (!delay.is_zero()).then_some(delay)
    }
}
