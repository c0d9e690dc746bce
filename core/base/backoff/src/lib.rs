//! Growing pauses between the attempts at work that has failed, and timeouts that adapt.

use std::time::Duration;

use backon::{BackoffBuilder, ExponentialBuilder};

mod adaptive;
mod moment;
pub mod throttling;

pub use crate::{adaptive::AdaptiveTimeout, moment::Moment};

/// Number of doublings after which any pause has reached its maximum.
const DOUBLINGS_MAX: u32 = 96;

/// Pauses that double with each failure, up to a maximum.
#[derive(Clone, Copy, Debug)]
pub struct Backoff {
    first: Duration,
    max: Duration,
    failures: u32,
}

impl Backoff {
    /// Creates the pauses from `first` to `max`.
    pub const fn new(first: Duration, max: Duration) -> Self {
        Self { first, max, failures: 0 }
    }

    /// Returns the pause after a failure, for a caller that counts the `earlier` failures itself.
    pub fn after(&self, earlier: u32) -> Duration {
        let builder = ExponentialBuilder::new().with_min_delay(self.first).with_max_delay(self.max);
        let pause = builder.without_max_times().build().nth(earlier.min(DOUBLINGS_MAX) as usize);
        pause.map_or(self.max, |pause| pause.min(self.max))
    }

    /// Counts a failure, and returns the pause before the next attempt.
    pub fn next_pause(&mut self) -> Duration {
        let pause = self.after(self.failures);
        self.failures = self.failures.saturating_add(1);
        pause
    }

    /// Forgets the failures.
    pub fn reset(&mut self) {
        self.failures = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::{Backoff, Duration};

    #[test]
    fn pauses_double_up_to_the_maximum_and_start_again() {
        let mut backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(5));
        assert_eq!([(); 5].map(|()| backoff.next_pause().as_secs()), [1, 2, 4, 5, 5]);
        assert_eq!(backoff.after(u32::MAX).as_secs(), 5);
        backoff.reset();
        assert_eq!(backoff.next_pause().as_secs(), 1);
    }

    #[test]
    fn the_maximum_also_limits_the_first_pause() {
        let backoff = Backoff::new(Duration::from_secs(9), Duration::from_secs(5));
        assert_eq!(backoff.after(0).as_secs(), 5);
    }
}
