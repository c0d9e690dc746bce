//! Latencies of requests, and their summary.

use std::time::Duration;

use hdrhistogram::Histogram;
use serde::{Deserialize, Serialize};

use crate::{Error, Result};

/// Maximum latency that is recorded, in nanoseconds.
const LATENCY_MAX: u64 = 60_000_000_000;

/// Histogram of the latencies of requests, disk writes or failovers.
pub struct Latencies(Histogram<u64>);

/// Results of measuring requests, disk writes or failovers. Latencies are in microseconds.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct LoadOutcome {
    /// Number of measured operations.
    pub answers: u64,
    /// Throughput, in measured operations per second.
    pub per_second: f64,
    /// Median latency of the measured operations, in microseconds.
    pub p50: f64,
    /// 90th percentile of the measured latencies, in microseconds.
    pub p90: f64,
    /// 99th percentile of the measured latencies, in microseconds.
    pub p99: f64,
    /// 99th percentile with the correction of [`Latencies::with_omitted_requests`], in
    /// microseconds. It equals `p99` if the operations do not wait for each other.
    pub p99_corrected: f64,
    /// Maximum latency of the measured operations, in microseconds.
    pub max: f64,
}

impl Latencies {
    /// Creates an empty latency histogram.
    pub fn new() -> Result<Self> {
        Histogram::new_with_bounds(1, LATENCY_MAX, 3).map(Self).map_err(Error::unexpected)
    }

    /// Adds the latency of one operation to the histogram.
    pub fn record(&mut self, latency: Duration) {
        self.0.saturating_record(u64::try_from(latency.as_nanos()).unwrap_or(LATENCY_MAX));
    }

    /// Merges the latencies of another load test connection into this histogram.
    pub fn add(&mut self, other: &Self) -> Result<()> {
        self.0.add(&other.0).map_err(Error::unexpected)
    }

    /// Adds the requests that the connections have not sent while they waited for a slow response
    /// (coordinated omission). Without them, a stall of any length counts as only one slow request
    /// per connection. Like `wrk`, this assumes one request per connection in each mean interval.
    pub fn with_omitted_requests(&self, connections: usize, duration: Duration) -> Self {
        let interval = (duration.as_nanos() * connections as u128).checked_div(self.0.len().into());
        let interval = interval.and_then(|nanos| u64::try_from(nanos).ok());
        Self(self.0.clone_correct(interval.unwrap_or(LATENCY_MAX)))
    }

    /// Summarizes the latencies of a measurement that took `duration`.
    pub fn outcome(&self, duration: Duration) -> LoadOutcome {
        let quantile = |quantile: f64| micros(self.0.value_at_quantile(quantile));
        LoadOutcome {
            answers: self.0.len(),
            per_second: count(self.0.len()) / duration.as_secs_f64(),
            p50: quantile(0.5),
            p90: quantile(0.9),
            p99: quantile(0.99),
            p99_corrected: quantile(0.99),
            max: micros(self.0.max()),
        }
    }
}

fn micros(nanos: u64) -> f64 {
    count(nanos) / 1000.0
}

#[expect(clippy::cast_precision_loss, reason = "counts and nanoseconds stay far below 2^52")]
fn count(number: u64) -> f64 {
    number as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stall_counts_for_the_requests_that_it_has_prevented() {
        let (mut latencies, duration) = (Latencies::new().unwrap(), Duration::from_secs(1));
        (0..900).for_each(|_| latencies.record(Duration::from_millis(1)));
        latencies.record(Duration::from_millis(100));
        assert!(latencies.outcome(duration).p99 < 1_100.0);
        let corrected = latencies.with_omitted_requests(1, duration).outcome(duration).p99;
        assert!((85_000.0..95_000.0).contains(&corrected), "{corrected}");
    }
}
