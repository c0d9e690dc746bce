//! Statistics about the calls of a provider: counts, latencies and the last error.

use std::{
    sync::{
        Arc, Weak,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use hdrhistogram::Histogram;
use jiff::Timestamp;
use parking_lot::Mutex;
use plugin_api::{Error, ErrorKind, Op, Result};

use crate::{
    ProviderKind,
    runtime::failures::{Access, FailureLog},
};

/// Significant decimal digits of a recorded latency.
const LATENCY_DIGITS: u8 = 2;

/// Statistics about one provider. They continue when a reload replaces the plugin.
pub(super) struct ProviderMetrics {
    kind: ProviderKind,
    provider: String,
    /// Statistics of each kind of call to the provider. The references are weak to avoid a cycle.
    operations: Mutex<Vec<Weak<OperationMetrics>>>,
    last_error: Mutex<Option<LastError>>,
}

/// Statistics about one operation of a provider.
pub(super) struct OperationMetrics {
    name: &'static str,
    provider: Arc<ProviderMetrics>,
    /// Latencies of the provider operation, in nanoseconds.
    latencies: Mutex<Histogram<u64>>,
    /// Exported metric with the latencies of the provider operation, in milliseconds.
    milliseconds: metrics::Histogram,
    errors: AtomicU64,
    failures: FailureLog,
}

/// Timer for one call to a provider.
///
/// Dropping the timer before `end` means that the caller has stopped waiting. After the deadline,
/// this is counted and logged as a timeout. Before the deadline, it is counted only for a write.
pub(super) struct CallTimer<'o> {
    operation: &'o OperationMetrics,
    start: Instant,
    op: Op,
    /// Whether dropping the timer records the provider call as failed.
    expects_result: bool,
}

/// The last error of a provider.
#[derive(Clone, Debug)]
pub(super) struct LastError {
    pub(super) operation: &'static str,
    pub(super) error: Error,
    pub(super) time: Timestamp,
}

/// A summary of the calls of one provider operation.
#[derive(Clone, Copy, Debug)]
pub(super) struct CallSummary {
    pub(super) operation: &'static str,
    pub(super) count: u64,
    pub(super) errors: u64,
    /// Median latency of the provider operation.
    pub(super) p50: Duration,
    /// 99th percentile of the latency of the provider operation.
    pub(super) p99: Duration,
}

// === impl ProviderMetrics ===

impl ProviderMetrics {
    pub(super) fn new(kind: ProviderKind, name: &str) -> Arc<Self> {
        Arc::new(Self {
            kind,
            provider: name.to_owned(),
            operations: Mutex::default(),
            last_error: Mutex::default(),
        })
    }

    /// Adds an operation to the provider's statistics.
    pub(super) fn operation(
        self: &Arc<Self>,
        name: &'static str,
        access: Access,
    ) -> Arc<OperationMetrics> {
        #[expect(clippy::expect_used, reason = "only more than five digits are refused")]
        let latencies = Histogram::new(LATENCY_DIGITS).expect("a valid number of digits");
        let operation = Arc::new(OperationMetrics {
            name,
            provider: Arc::clone(self),
            latencies: Mutex::new(latencies),
            milliseconds: metrics::histogram!(self.metric(name)),
            errors: AtomicU64::new(0),
            failures: FailureLog::new(access),
        });

        self.operations.lock().push(Arc::downgrade(&operation));
        operation
    }

    /// Returns a summary of each provider operation that was called.
    pub(super) fn calls(&self) -> Vec<CallSummary> {
        let operations = self.operations.lock();
        operations
            .iter()
            .filter_map(Weak::upgrade)
            .map(|operation| operation.summary())
            .filter(|summary| summary.count > 0)
            .collect()
    }

    pub(super) fn last_error(&self) -> Option<LastError> {
        self.last_error.lock().clone()
    }

    /// Returns the name of the metric for a provider operation. Storages have the names that Vault
    /// uses, such as `vault.file.get`.
    fn metric(&self, operation: &str) -> String {
        match self.kind {
            ProviderKind::Storage if operation == "apply" => {
                format!("vault.{}.transaction", self.provider)
            }
            ProviderKind::Storage => format!("vault.{}.{operation}", self.provider),
            ProviderKind::HaLock | ProviderKind::Seal => {
                format!("vault.{}.{}.{operation}", self.kind, self.provider)
            }
        }
    }

    #[cold]
    fn record_error(&self, operation: &'static str, error: &Error) {
        let name = format!("{}.errors", self.metric(operation));
        metrics::counter!(name, "code" => format!("{:?}", error.kind)).increment(1);
        let last = LastError { operation, error: error.clone(), time: Timestamp::now() };
        *self.last_error.lock() = Some(last);
    }
}

// === impl OperationMetrics ===

impl OperationMetrics {
    /// Starts to measure a provider call.
    pub(super) fn start(&self, op: Op) -> CallTimer<'_> {
        CallTimer { operation: self, start: Instant::now(), op, expects_result: true }
    }

    /// Starts to measure a call that waits for an event. It is no failure if the caller cancels it.
    pub(super) fn start_waiting(&self, op: Op) -> CallTimer<'_> {
        CallTimer { operation: self, start: Instant::now(), op, expects_result: false }
    }

    fn record(&self, latency: Duration, error: Option<&Error>) {
        let nanoseconds = u64::try_from(latency.as_nanos()).unwrap_or(u64::MAX);
        // Cannot fail: the histogram grows with its values.
        let _ = self.latencies.lock().record(nanoseconds);
        self.milliseconds.record(latency.as_secs_f64() * 1_000.0);

        if let Some(error) = error
            && is_failure(error.kind)
        {
            self.errors.fetch_add(1, Ordering::Relaxed);
            self.provider.record_error(self.name, error);
        }
    }

    fn log(&self, error: &Error) {
        if is_failure(error.kind) {
            self.failures.add(self.provider.kind, &self.provider.provider, self.name, error);
        }
    }

    fn summary(&self) -> CallSummary {
        let latencies = self.latencies.lock();
        let quantile = |q| Duration::from_nanos(latencies.value_at_quantile(q));
        CallSummary {
            operation: self.name,
            count: latencies.len(),
            errors: self.errors.load(Ordering::Relaxed),
            p50: quantile(0.5),
            p99: quantile(0.99),
        }
    }
}

// === impl CallTimer ===

impl CallTimer<'_> {
    /// Records the result of the provider call and returns it.
    pub(super) fn end<T>(mut self, result: Result<T>) -> Result<T> {
        self.expects_result = false;
        self.operation.record(self.start.elapsed(), result.as_ref().err());
        result.inspect_err(|error| self.operation.log(error))
    }
}

impl Drop for CallTimer<'_> {
    fn drop(&mut self) {
        if !self.expects_result {
            return;
        }

        let error = Error::new(ErrorKind::Timeout, "the caller stopped waiting for the result");
        let error = self.operation.failures.mark_abandoned(error);

        // Before the deadline, the caller has cancelled the call for a reason of its own, such as
        // the end of an activation. That counts only for a write, whose result stays unknown.
        let is_late = self.op.remaining().is_zero();
        if is_late || error.maybe_applied {
            self.operation.record(self.start.elapsed(), Some(&error));
        }

        if is_late {
            self.operation.log(&error);
        }
    }
}

/// Reports whether a provider's error counts as a failure. Conflicts and unsupported calls are
/// normal results.
const fn is_failure(kind: ErrorKind) -> bool {
    !matches!(kind, ErrorKind::Conflict | ErrorKind::Unsupported)
}

#[cfg(test)]
mod tests {
    use metrics_exporter_prometheus::PrometheusBuilder;

    use super::*;

    fn op() -> Op {
        Op::within(Duration::from_secs(10))
    }

    #[test]
    fn a_call_appears_once_in_the_metrics() {
        let recorder = PrometheusBuilder::new().build_recorder();
        metrics::with_local_recorder(&recorder, || {
            let get =
                ProviderMetrics::new(ProviderKind::Storage, "file").operation("get", Access::Reads);
            get.start(op()).end(Ok(())).unwrap();
            let lost = Error::new(ErrorKind::Unavailable, "no connection");
            get.start(op()).end::<()>(Err(lost)).unwrap_err();
        });
        let text = recorder.handle().render();
        let counts: Vec<_> = text.lines().filter(|line| line.contains("_count")).collect();
        assert_eq!(counts, ["vault_file_get_count 2"]);
        assert!(text.contains("vault_file_get_errors{code=\"Unavailable\"} 1"), "{text}");
    }

    #[test]
    fn a_cancelled_wait_is_no_failure() {
        let provider = ProviderMetrics::new(ProviderKind::Storage, "tested");
        let operation = provider.operation("lock-acquire", Access::Writes);
        drop(operation.start_waiting(op()));
        assert!(provider.last_error().is_none());
        drop(operation.start(op()));
        assert!(provider.last_error().is_some());
    }

    #[test]
    fn a_cancelled_read_is_a_failure_only_after_its_deadline() {
        let provider = ProviderMetrics::new(ProviderKind::Storage, "tested");
        let get = provider.operation("get", Access::Reads);

        let mut slow = get.start(op());
        slow.start -= Duration::from_secs(5);
        drop(slow);
        assert!(provider.last_error().is_none());

        drop(get.start(Op::within(Duration::ZERO)));
        assert_eq!(provider.last_error().unwrap().error.kind, ErrorKind::Timeout);
    }

    #[test]
    fn latencies_are_summarized() {
        let provider = ProviderMetrics::new(ProviderKind::Storage, "tested");
        let operation = provider.operation("get", Access::Reads);
        assert!(provider.calls().is_empty());
        for micros in 1..=1_000 {
            operation.record(Duration::from_micros(micros), None);
        }
        let [calls] = provider.calls()[..] else { panic!("one operation was called") };
        assert_eq!((calls.operation, calls.count, calls.errors), ("get", 1_000, 0));
        let check = |got: Duration, want: f64| {
            assert!((got.as_secs_f64() / want - 1.0).abs() < 0.01, "{got:?} is not {want} s");
        };
        check(calls.p50, 500e-6);
        check(calls.p99, 990e-6);
    }
}
