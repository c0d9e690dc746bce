//! The retry layer: the only place in the server that repeats failed storage calls.
//!
//! It repeats calls with a retryable error until the caller's deadline, with two exceptions:
//!
//! - A write that may have taken effect. The first attempt may still be on its way, arrive after a
//!   later acknowledged write of the same key, and undo it.
//! - A call that timed out. The storage has used all the time that it is allowed for one call, and
//!   repeating the call would multiply that time.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use backoff::Backoff;
use plugin_api::{
    Capabilities, Check, ClusteredStorage, Entry, Error, ErrorKind, Op, Page, Result, Storage,
    Version, Write,
};

#[cfg(test)]
mod tests;

/// Maximum number of retries of one storage call.
const RETRIES_MAX: u32 = 8;
/// Pause before the first retry of a storage call. Each further pause is twice as long.
const PAUSE_FIRST: Duration = Duration::from_millis(20);
/// Longest pause between two attempts of a storage call.
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// Storage layer that retries failed calls.
pub struct Retry {
    inner: Arc<dyn Storage>,
    /// State of the sequence from which [`jittered`](Self::jittered) takes its factors.
    jitter: AtomicU32,
}

impl Retry {
    /// Adds retries of failed calls to a storage.
    pub fn new(inner: Arc<dyn Storage>) -> Self {
        Self { inner, jitter: AtomicU32::new(0) }
    }

    /// Waits before the next attempt, or returns the error if the call must not be repeated.
    async fn pause(&self, op: Op, retries: &mut u32, error: Error) -> Result<()> {
        let timed_out = error.kind == ErrorKind::Timeout;
        if !error.retryable || error.maybe_applied || timed_out || *retries == RETRIES_MAX {
            return Err(error);
        }

        let pause = self.jittered(Backoff::new(PAUSE_FIRST, PAUSE_MAX).after(*retries));
        if pause >= op.remaining() {
            return Err(error);
        }

        *retries += 1;
        tracing::debug!(%error, retry = *retries, "a storage call failed and is repeated");
        tokio::time::sleep(pause).await;
        Ok(())
    }

    /// Works like [`pause`](Self::pause), and slows down bulk reads if the storage throttles.
    fn pause_read(
        &self,
        op: Op,
        retries: &mut u32,
        error: Error,
    ) -> impl Future<Output = Result<()>> {
        if error.kind == ErrorKind::RateLimited {
            // The retry hides this error from the caller. Code that reads many entries asks for the
            // time of the last throttling instead, and then sends fewer reads at once.
            backoff::throttling::record();
        }
        self.pause(op, retries, error)
    }

    /// Returns between 50 % and 100 % of a retry pause, so that calls which failed together are not
    /// repeated together. The golden-ratio sequence spreads them evenly and needs no random
    /// numbers.
    fn jittered(&self, pause: Duration) -> Duration {
        // The constant is 2^32 divided by the golden ratio.
        let step = self.jitter.fetch_add(0x9e37_79b9, Ordering::Relaxed);
        let share = f64::from(step) / f64::from(u32::MAX);
        pause.mul_f64(0.5 + share / 2.0)
    }
}

#[async_trait]
impl Storage for Retry {
    fn capabilities(&self) -> Capabilities {
        self.inner.capabilities()
    }

    async fn get(&self, op: Op, key: &str) -> Result<Option<Entry>> {
        let mut retries = 0;
        loop {
            match self.inner.get(op, key).await {
                Err(error) => self.pause_read(op, &mut retries, error).await?,
                done => return done,
            }
        }
    }

    async fn list(&self, op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        let mut retries = 0;
        loop {
            match self.inner.list(op, prefix, after, limit).await {
                Err(error) => self.pause_read(op, &mut retries, error).await?,
                done => return done,
            }
        }
    }

    async fn apply(&self, op: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        let mut retries = 0;
        loop {
            match self.inner.apply(op, checks, writes).await {
                Err(error) => self.pause(op, &mut retries, error).await?,
                done => return done,
            }
        }
    }

    /// Checks the storage's health without retries, because the caller needs the present state.
    async fn health(&self, op: Op) -> Result<()> {
        self.inner.health(op).await
    }

    async fn close(&self) -> Result<()> {
        self.inner.close().await
    }

    fn clustered(&self) -> Option<&dyn ClusteredStorage> {
        self.inner.clustered()
    }
}
