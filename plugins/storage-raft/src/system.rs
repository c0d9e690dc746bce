//! The calls that only Linux has, and what replaces them on other systems.

use std::{fs::File, time::Duration};

use rustix::time::{ClockId, clock_gettime};

/// Returns a time that grows while the machine is suspended, and only then.
#[cfg(target_os = "linux")]
pub(crate) fn time_suspended() -> Duration {
    clock(ClockId::Boottime).saturating_sub(clock(ClockId::Monotonic))
}

/// Returns a time that grows only while the machine is suspended. On macOS, the monotonic clock
/// counts a suspension, and [`std::time::Instant`] does not.
#[cfg(not(target_os = "linux"))]
pub(crate) fn time_suspended() -> Duration {
    static START: std::sync::OnceLock<std::time::Instant> = std::sync::OnceLock::new();
    let awake = START.get_or_init(std::time::Instant::now).elapsed();
    clock(ClockId::Monotonic).saturating_sub(awake)
}

/// Reserves disk space for a file, without changing its length.
#[cfg(target_os = "linux")]
pub(crate) fn reserve(file: &File, length: u64) {
    // Not every file system can do this. If the disk is full, the writes report it.
    rustix::fs::fallocate(file, rustix::fs::FallocateFlags::KEEP_SIZE, 0, length).ok();
}

#[cfg(not(target_os = "linux"))]
pub(crate) fn reserve(_file: &File, _length: u64) {}

fn clock(id: ClockId) -> Duration {
    let time = clock_gettime(id);
    let nanos = u32::try_from(time.tv_nsec).unwrap_or_default();
    Duration::new(time.tv_sec.unsigned_abs(), nanos)
}
