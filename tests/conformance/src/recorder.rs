//! Wrappers around providers that measure the latency of each call, and detect secrets in error
//! messages.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use plugin_api::{Error, HaLock, Result, Seal, Storage};

use crate::{
    Canaries, Environment, Latency,
    case::{Verdict, ensure, fail},
};

mod lock;
mod seal;
mod storage;

/// Maximum number of recorded latencies per function.
const SAMPLES_MAX: usize = 100_000;
/// Maximum number of errors with a leaked secret that the conformance suite reports.
const LEAKS_MAX: usize = 10;

/// Records the latencies of provider calls, and the secrets that their errors leak.
pub(crate) struct Recorder {
    canaries: Canaries,
    samples: Mutex<BTreeMap<&'static str, Vec<Duration>>>,
    leaks: Mutex<Vec<String>>,
    warning: Mutex<Option<String>>,
}

/// A provider whose calls are recorded.
pub(crate) struct RecordedProvider<T: ?Sized> {
    inner: Arc<T>,
    recorder: Arc<Recorder>,
}

impl Recorder {
    pub(crate) fn new(canaries: Canaries) -> Self {
        Self {
            canaries,
            samples: Mutex::default(),
            leaks: Mutex::default(),
            warning: Mutex::default(),
        }
    }

    /// Returns a storage whose calls are recorded.
    pub(crate) fn storage(self: &Arc<Self>, inner: Arc<dyn Storage>) -> Arc<dyn Storage> {
        Arc::new(RecordedProvider { inner, recorder: self.clone() })
    }

    /// Wraps an HA lock so that the conformance suite records its calls.
    pub(crate) fn lock(self: &Arc<Self>, inner: Arc<dyn HaLock>) -> Arc<dyn HaLock> {
        Arc::new(RecordedProvider { inner, recorder: self.clone() })
    }

    /// Wraps a seal so that the conformance suite records its calls.
    pub(crate) fn seal(self: &Arc<Self>, inner: Arc<dyn Seal>) -> Arc<dyn Seal> {
        Arc::new(RecordedProvider { inner, recorder: self.clone() })
    }

    /// Records a mistake that the server tolerates. Only the first one of a case is kept.
    pub(crate) fn warn(&self, mistake: String) {
        self.warning.lock().get_or_insert(mistake);
    }

    /// Removes and returns the warning of the case that has just ended.
    pub(crate) fn take_warning(&self) -> Option<String> {
        self.warning.lock().take()
    }

    /// Records any secret in the error of an attempt to open the provider.
    pub(crate) fn opened<T>(&self, result: Result<T>) -> Result<T> {
        result.inspect_err(|error| self.record_leak("open", error))
    }

    /// Returns the secret texts that must not leak in this conformance run.
    pub(crate) fn canaries(&self) -> &Canaries {
        &self.canaries
    }

    /// Fails the case if an error or a log line has contained a secret.
    pub(crate) fn ensure_no_leak(&self, environment: &dyn Environment) -> Verdict {
        let leaks = self.leaks.lock().clone();
        ensure(leaks.is_empty(), || leaks.join("; "))?;
        match self.canaries.found_in(&environment.logs().unwrap_or_default()) {
            None => Ok(()),
            Some(secret) => fail(format!("the log contains {secret}")),
        }
    }

    /// Returns the latencies of all called provider functions.
    pub(crate) fn latencies(&self) -> Vec<Latency> {
        let mut samples = self.samples.lock();
        samples.iter_mut().map(|(call, times)| latency(call, times)).collect()
    }

    /// Calls the provider, and records the latency and any leaked secret.
    async fn record<T, F>(&self, call: &'static str, start: impl FnOnce() -> F) -> Result<T>
    where
        F: Future<Output = Result<T>>,
    {
        let started = Instant::now();
        let result = start().await;
        self.record_latency(call, started.elapsed());
        if let Err(error) = &result {
            self.record_leak(call, error);
        }
        result
    }

    fn record_latency(&self, call: &'static str, time: Duration) {
        let mut samples = self.samples.lock();
        let times = samples.entry(call).or_default();
        if times.len() < SAMPLES_MAX {
            times.push(time);
        }
    }

    fn record_leak(&self, call: &str, error: &Error) {
        if let Some(secret) = self.canaries.found_in(&error.message) {
            let mut leaks = self.leaks.lock();
            if leaks.len() < LEAKS_MAX {
                leaks.push(format!("an error {:?} of {call} contains {secret}", error.kind));
            }
        }
    }
}

/// Returns the number of calls and the percentiles of their times.
fn latency(call: &'static str, times: &mut [Duration]) -> Latency {
    times.sort_unstable();
    let at = |percent: usize| {
        let index = (times.len() * percent).div_ceil(100).saturating_sub(1);
        times.get(index).copied().unwrap_or_default()
    };
    Latency { call, count: times.len() as u64, p50: at(50), p99: at(99) }
}
