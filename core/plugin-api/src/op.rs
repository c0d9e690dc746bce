//! The context of a call to a provider.

use std::time::{Duration, Instant};

/// The context of a call to a provider: its deadline.
#[derive(Clone, Copy, Debug)]
pub struct Op {
    /// Time at which the server stops waiting for the call. A provider derives the timeouts of its
    /// own connections from it.
    pub deadline: Instant,
}

impl Op {
    /// Returns the context for a provider call whose deadline is `timeout` from now.
    pub fn within(timeout: Duration) -> Self {
        Self { deadline: Instant::now() + timeout }
    }

    /// Returns the time until the deadline, or zero if the deadline has passed.
    pub fn remaining(&self) -> Duration {
        self.deadline.saturating_duration_since(Instant::now())
    }
}
