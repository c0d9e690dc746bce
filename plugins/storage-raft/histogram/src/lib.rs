//! Switches off the statistics of openraft, by replacing its histogram library.
//!
//! openraft always records histograms, but only its feature `runtime-stats` can read them.
//! Strongroom does not use this feature. The first histogram of the library `base2histogram` 0.2
//! builds 27 MiB of lookup tables, which is half the memory of an idle server.
//!
//! This crate has the names that openraft needs to compile, and discards all values. Remove it when
//! openraft makes the library optional, or when the library builds only the tables that are used.

use std::{fmt, marker::PhantomData};

/// Text that stands in the place of any statistics.
const DISABLED: &str = "not recorded";

/// A histogram that stays empty.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct Histogram<T = ()>(PhantomData<T>);

impl<T> Histogram<T> {
    /// Creates a histogram, without allocating memory.
    pub fn new() -> Self {
        Self(PhantomData)
    }

    /// Discards a value.
    pub fn record(&mut self, _value: u64) {}

    /// Discards a value that has occurred several times.
    pub fn record_n(&mut self, _value: u64, _count: u64) {}

    /// Returns a summary without samples.
    pub fn percentile_stats(&self) -> PercentileStats {
        PercentileStats::default()
    }
}

/// Summary of a histogram. All fields are 0.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
#[expect(missing_docs, reason = "openraft dictates the fields, and none of them has a value")]
pub struct PercentileStats {
    pub samples: u64,
    pub p50: u64,
    pub p90: u64,
    pub p99: u64,
    pub p99_9: u64,
}

impl fmt::Display for PercentileStats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(DISABLED)
    }
}

/// A chart of histograms that stays empty.
#[derive(Debug, Default)]
pub struct AsciiChart;

impl AsciiChart {
    /// Creates a chart.
    pub fn new() -> Self {
        Self
    }

    /// Discards a histogram.
    pub fn add(self, _name: &str, _histogram: Histogram) -> Self {
        self
    }
}
