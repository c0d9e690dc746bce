//! A start time for measuring how long a time-limited permission, such as a lease, has run.

use std::time::{Duration, Instant, SystemTime};

/// A point in time, read from both the monotonic clock and the system's clock.
///
/// Either clock alone can show too little elapsed time. The monotonic clock stands still while the
/// machine is suspended, and the system's clock can be set back.
#[derive(Clone, Copy, Debug)]
pub struct Moment(Instant, SystemTime);

impl Moment {
    /// Returns the present time.
    pub fn now() -> Self {
        Self(Instant::now(), SystemTime::now())
    }

    /// Returns the time since this moment, by the clock that has advanced further.
    pub fn elapsed(self) -> Duration {
        self.0.elapsed().max(self.1.elapsed().unwrap_or_default())
    }
}
