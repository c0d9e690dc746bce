//! The scheduler of all periodic health checks.
//!
//! A check is an async closure that runs once, records its result, and says when it must run again.
//! Its captured variables keep their values between the runs.

use std::{panic::AssertUnwindSafe, time::Duration};

use futures_util::FutureExt;
use tokio::time::sleep;

/// Pause after a run that has panicked.
const PANIC_PAUSE: Duration = Duration::from_secs(2);

/// What follows a run of a check.
pub enum Next<T = ()> {
    /// The check runs again after this pause.
    After(Duration),
    /// The check ends, and [`repeat`] returns this value.
    Stop(T),
}

/// Runs a check until it returns [`Next::Stop`]. A panic ends only the current run.
///
/// The compiler accepts the future as `Send` only if the closure captures no references.
pub async fn repeat<T>(first_pause: Duration, mut check: impl AsyncFnMut() -> Next<T>) -> T {
    let mut pause = first_pause;
    loop {
        if !pause.is_zero() {
            sleep(pause).await;
        }

        pause = match AssertUnwindSafe(check()).catch_unwind().await {
            Ok(Next::After(pause)) => pause,
            Ok(Next::Stop(result)) => return result,
            Err(_) => {
                tracing::error!("a health check has panicked (a bug in the server), retrying");
                PANIC_PAUSE
            }
        };
    }
}
