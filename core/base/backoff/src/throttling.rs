//! The time at which the storage backend of this process last throttled a read.
//!
//! The retry layer hides such failures from its callers. Work that reads many entries learns of them
//! here, and then sends fewer reads at a time.

use std::{
    sync::{Mutex, PoisonError},
    time::{Duration, Instant},
};

static LAST: Mutex<Option<Instant>> = Mutex::new(None);

/// Records that the storage backend has refused a read because of a rate limit.
pub fn record() {
    *LAST.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now());
}

/// Returns the time since the last call of [`record`], or `None` if there was no call.
pub fn elapsed() -> Option<Duration> {
    LAST.lock().unwrap_or_else(PoisonError::into_inner).map(|time| time.elapsed())
}
