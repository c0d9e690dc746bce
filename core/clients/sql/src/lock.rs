//! The timing and limits that the HA locks on SQL databases share.

use std::time::{Duration, Instant};

use tokio::time::{sleep, timeout};

/// Maximum number of connections of an HA lock. Operators size their databases and poolers by
/// this number, so it must not grow.
pub const CONNECTIONS_MAX: u32 = 2;
/// Time between two attempts to acquire an HA lock whose release is not announced.
pub const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Time before the deadline at which a wait ends, to return in time.
const DEADLINE_MARGIN: Duration = Duration::from_millis(100);
/// Maximum time that must be left for the next attempt. Twice the last attempt's time could be too
/// much, because that attempt may have had to connect.
const TIME_NEEDED_MAX: Duration = Duration::from_secs(4);

/// Waits for `pause` after an attempt that took `attempt_time`, and reports whether another attempt
/// fits before the deadline. If none fits, this returns shortly before the deadline.
///
/// An attempt that the deadline interrupts has an unknown outcome, and can cost its connection.
pub async fn wait_for_next_attempt(
    deadline: Instant,
    attempt_time: Duration,
    pause: impl Future,
) -> bool {
    let time_left = || deadline.saturating_duration_since(Instant::now() + DEADLINE_MARGIN);
    let time_needed = (attempt_time * 2).min(TIME_NEEDED_MAX);

    timeout(time_left(), pause).await.ok();
    if time_left() > time_needed {
        return true;
    }

    sleep(time_left()).await;
    false
}
