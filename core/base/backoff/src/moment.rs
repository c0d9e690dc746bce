//! The start of a permission that must not outlast its time.

use std::time::{Duration, Instant, SystemTime};

/// A time on two clocks. The monotonic clock stands still while the machine is suspended, and the
/// system's clock can be set back.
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
