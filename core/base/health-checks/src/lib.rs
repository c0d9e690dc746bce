//! The scheduler of all periodic health checks.
//!
//! A [`Check`] runs once, records its result, and says when it must run again. Runs of one check
//! never overlap. Different checks run concurrently, so one that hangs does not delay the others.
//! They share a task, so a check must leave blocking calls to another thread.

use std::{future::pending, panic::AssertUnwindSafe, time::Duration};

pub use async_trait::async_trait;
use futures_util::{FutureExt, StreamExt, future::BoxFuture, stream::FuturesUnordered};
use tokio::time::timeout;

/// Pause after a run that has panicked.
const PANIC_PAUSE: Duration = Duration::from_secs(2);

/// A periodic check, with what it remembers between its runs.
#[async_trait]
pub trait Check<T = ()>: Send {
    /// Returns the pause before the first run.
    fn first_pause(&self) -> Duration {
        Duration::ZERO
    }

    /// Runs the check once.
    async fn run(&mut self) -> Next<T>;

    /// Completes when a pause must end early. The regular end of the pause cancels this call.
    async fn wake(&mut self) {
        pending().await
    }
}

/// What follows a run of a check.
pub enum Next<T = ()> {
    /// The check runs again after this pause.
    After(Duration),
    /// The scheduler cancels all its checks, and returns this value.
    Stop(T),
}

/// Checks that begin and end together, such as those of one activation.
#[must_use]
pub struct Scheduler<'a, T = ()>(FuturesUnordered<BoxFuture<'a, T>>);

impl<'a, T: Send + 'static> Scheduler<'a, T> {
    /// Creates a scheduler with its first check.
    pub fn new(check: impl Check<T> + 'a) -> Self {
        let mut scheduler = Self(FuturesUnordered::new());
        scheduler.add(check);
        scheduler
    }

    /// Adds a check.
    pub fn add(&mut self, check: impl Check<T> + 'a) {
        self.0.push(Box::pin(repeat(Box::new(check))));
    }

    /// Runs the checks until one returns [`Next::Stop`]. Dropping the future cancels them.
    pub async fn run(mut self) -> T {
        self.0.select_next_some().await
    }
}

async fn repeat<T: 'static>(mut check: Box<dyn Check<T> + '_>) -> T {
    let mut pause = check.first_pause();
    loop {
        let _ = timeout(pause, check.wake()).await;

        pause = match AssertUnwindSafe(check.run()).catch_unwind().await {
            Ok(Next::After(pause)) => pause,
            Ok(Next::Stop(result)) => return result,
            Err(_) => {
                tracing::error!("a health check has panicked (a bug in the server), retrying");
                PANIC_PAUSE
            }
        };
    }
}
