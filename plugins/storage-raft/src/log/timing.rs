//! Measures how long the disk of the Raft log takes to write and sync.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// The durations of the running write of the log, and of the last complete one.
#[derive(Default)]
pub(super) struct SyncTimer(Mutex<Times>);

#[derive(Default)]
struct Times {
    running_since: Option<Instant>,
    last_duration: Duration,
    last_end: Option<Instant>,
}

impl SyncTimer {
    pub(super) fn measure<T>(&self, write: impl FnOnce() -> T) -> T {
        let start = Instant::now();
        self.0.lock().running_since = Some(start);

        let result = write();

        let end = Instant::now();
        *self.0.lock() =
            Times { running_since: None, last_duration: end - start, last_end: Some(end) };
        result
    }

    /// Returns the duration of the last write, or of the running one if that is longer already.
    pub(super) fn sync_time(&self) -> Duration {
        let times = self.0.lock();
        let running = times.running_since.map_or(Duration::ZERO, |since| since.elapsed());
        times.last_duration.max(running)
    }

    /// Returns the time since the end of the last write, or zero while one is running.
    pub(super) fn idle_time(&self) -> Duration {
        let times = self.0.lock();
        let end = times.last_end.filter(|_| times.running_since.is_none());
        end.map_or(Duration::ZERO, |end| end.elapsed())
    }
}
