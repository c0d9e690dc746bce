//! A timeout that follows measured delays.

use std::time::{Duration, Instant};

/// Time after which a timeout is halved, unless a measurement has needed more than half of it.
const CALM_PERIOD: Duration = Duration::from_secs(20);

/// A timeout between a minimum and a maximum, which grows with measured delays and after failures.
///
/// Below its maximum it is a multiple of its minimum, so it rarely changes.
#[derive(Clone, Copy, Debug)]
pub struct AdaptiveTimeout {
    min: Duration,
    max: Duration,
    /// The timeout at the time `needed_at`. The present timeout decays from this value.
    peak: Duration,
    /// Time at which a measurement last needed more than half of the timeout.
    needed_at: Instant,
}

impl AdaptiveTimeout {
    /// Creates a timeout at its minimum. A minimum above `max` makes it constant.
    pub fn new(min: Duration, max: Duration) -> Self {
        Self { min, max: max.max(min), peak: min, needed_at: Instant::now() }
    }

    /// Returns the present timeout: the peak, halved once for each calm period since then.
    pub fn get(&self) -> Duration {
        let calm_periods = self.needed_at.elapsed().as_secs() / CALM_PERIOD.as_secs();
        // The limit of 16 halvings keeps the shift from overflowing.
        self.round_up(self.peak / (1 << calm_periods.min(16)))
    }

    /// Raises the timeout to what a measurement has needed. One call at most doubles the timeout,
    /// so that a single pause does not slow down the next failover much.
    pub fn require(&mut self, needed: Duration) {
        let present = self.get();
        if needed > present / 2 {
            self.peak = self.round_up(needed.clamp(present, present.saturating_mul(2)));
            self.needed_at = Instant::now();
        }
    }

    /// Doubles the timeout after a failure.
    pub fn back_off(&mut self) {
        self.require(self.max);
    }

    /// Rounds a time up to a multiple of the minimum, within the limits.
    fn round_up(&self, time: Duration) -> Duration {
        let steps = time.as_nanos().div_ceil(self.min.as_nanos().max(1));
        self.min.saturating_mul(u32::try_from(steps).unwrap_or(u32::MAX)).clamp(self.min, self.max)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn seconds(count: u64) -> Duration {
        Duration::from_secs(count)
    }

    #[test]
    fn a_timeout_at_most_doubles_and_keeps_its_limits() {
        let mut timeout = AdaptiveTimeout::new(seconds(3), seconds(20));
        for (needed, expected) in [(1, 3), (100, 6), (7, 9), (1, 9), (100, 18), (100, 20)] {
            timeout.require(seconds(needed));
            assert_eq!(timeout.get(), seconds(expected), "after {needed} s");
        }

        let mut constant = AdaptiveTimeout::new(Duration::MAX, seconds(20));
        constant.back_off();
        assert_eq!(constant.get(), Duration::MAX);
    }

    #[test]
    fn a_timeout_returns_to_its_minimum() {
        let mut timeout = AdaptiveTimeout::new(seconds(3), seconds(20));
        timeout.back_off();
        timeout.back_off();

        for expected in [12, 6, 3, 3] {
            timeout.require(seconds(1));
            assert_eq!(timeout.get(), seconds(expected));
            timeout.needed_at -= CALM_PERIOD;
        }
    }
}
