//! The report of a run, as text. `json.rs` and `junit.rs` contain the other formats.

use std::{fmt, time::Duration};

use plugin_api::Capabilities;

pub use self::{
    fitness::{Fit, Fitness},
    untested::UntestedRule,
};
use crate::{Class, Options};

mod fitness;
mod json;
mod junit;
#[cfg(test)]
mod tests;
mod untested;

/// Version of the conformance suite.
pub const SUITE_VERSION: &str = env!("CARGO_PKG_VERSION");

/// The excuse of a case that has only found a harmless mistake.
pub(crate) const TOLERATED: &str = "only a warning, because the server tolerates this";

/// The result of a conformance case.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum CaseOutcome {
    /// The provider fulfils the conformance case's requirement.
    Pass,
    /// The conformance case has not run, with the reason. [`Case::lack`] tells whether this matters.
    Skip(String),
    /// The provider violates the conformance case's requirement, with a description.
    Fail(String),
    /// The conformance case is a known failure, or has a [warning](Case::warning).
    Excused {
        /// Description of how the provider failed the conformance case.
        why: String,
        /// Reason why the conformance case is allowed to fail.
        reason: String,
    },
}

/// A conformance case and its result.
#[derive(Clone, Debug)]
pub struct Case {
    /// ID of the conformance case, for example `S01`.
    pub id: &'static str,
    /// Requirement that the conformance case tests.
    pub title: &'static str,
    /// Result of the conformance case: passed, skipped, failed, or a known failure.
    pub outcome: CaseOutcome,
    /// Duration of the conformance case.
    pub time: Duration,
}

impl Case {
    /// Returns the mistake that the case has found, if the server tolerates it.
    pub fn warning(&self) -> Option<&str> {
        match &self.outcome {
            CaseOutcome::Excused { why, reason } if reason == TOLERATED => Some(why),
            _ => None,
        }
    }
}

/// The latency of one provider function over the whole conformance run.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Latency {
    /// Name of the measured provider function, for example `get`.
    pub call: &'static str,
    /// Number of calls to the provider function whose latency was recorded. The recorder limits
    /// this number.
    pub count: u64,
    /// Median latency of the provider function.
    pub p50: Duration,
    /// 99th percentile of the provider function's latency.
    pub p99: Duration,
}

/// Description of the tested provider in a conformance report. Unknown fields are empty.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct Subject {
    /// Name of the tested provider, for example `file`.
    pub name: String,
    /// Version of the tested provider.
    pub version: String,
    /// Form of the provider: `bundled`, `native` or `wasm`.
    pub loader: String,
    /// SHA-256 digest of the tested plugin file, in hexadecimal.
    pub sha256: String,
}

/// The report of a conformance run.
#[derive(Clone, Debug)]
pub struct Report {
    /// The provider that the conformance run has tested.
    pub subject: Subject,
    /// Tested contracts, separated by commas: `storage`, `ha-lock`, `seal`.
    pub contract: String,
    /// Size of the conformance run: `quick`, `full` or `soak`.
    pub class: Class,
    /// Seed of all random numbers. Set `CONFORMANCE_SEED` to this value to repeat the run.
    pub seed: u64,
    /// Capabilities that the storage declares.
    pub capabilities: Option<Capabilities>,
    /// Results of the conformance cases in the order of their execution.
    pub cases: Vec<Case>,
    /// Latencies of the tested provider, one entry for each function.
    pub latencies: Vec<Latency>,
    /// Uses for which the run shows that the provider is fit. Only `plugin test` fills this.
    pub fitness: Fitness,
    /// Sentences of the contracts that the run has not tested, or only in part.
    pub untested_rules: Vec<UntestedRule>,
    /// Whether the options have selected only some cases.
    pub is_partial: bool,
}

impl Report {
    pub(crate) fn new(contract: &str, options: &Options) -> Self {
        Self {
            subject: Subject::default(),
            contract: contract.to_owned(),
            class: options.class,
            seed: options.seed,
            capabilities: None,
            cases: Vec::new(),
            latencies: Vec::new(),
            fitness: Fitness::default(),
            untested_rules: Vec::new(),
            is_partial: !options.only.is_empty(),
        }
    }

    /// Returns the failed conformance cases, without known failures.
    pub fn failures(&self) -> impl Iterator<Item = &Case> {
        self.cases.iter().filter(|case| matches!(case.outcome, CaseOutcome::Fail(_)))
    }

    /// Returns the mistakes that the server tolerates. Each begins with its case ID.
    pub fn warnings(&self) -> Vec<String> {
        let line = |case: &Case| Some(format!("{}: {}", case.id, case.warning()?));
        self.cases.iter().filter_map(line).collect()
    }

    /// Returns the number of cases that passed, were skipped, failed, and are known failures.
    pub fn counts(&self) -> (usize, usize, usize, usize) {
        self.cases.iter().fold((0, 0, 0, 0), |(pass, skip, fail, excused), case| {
            match case.outcome {
                CaseOutcome::Pass => (pass + 1, skip, fail, excused),
                CaseOutcome::Skip(_) => (pass, skip + 1, fail, excused),
                CaseOutcome::Fail(_) => (pass, skip, fail + 1, excused),
                CaseOutcome::Excused { .. } => (pass, skip, fail, excused + 1),
            }
        })
    }

    /// Appends the conformance report for another contract (such as the HA lock) of the same
    /// provider.
    pub fn append(&mut self, other: Self) {
        // The tests of a plugin file belong to no contract.
        if !other.contract.is_empty() {
            self.contract = format!("{},{}", self.contract, other.contract);
        }
        self.capabilities = self.capabilities.or(other.capabilities);
        self.cases.extend(other.cases);
        self.latencies.extend(other.latencies);
        self.untested_rules.extend(other.untested_rules);
        self.is_partial |= other.is_partial;
    }

    /// Panics with the conformance report if a case failed.
    #[track_caller]
    pub fn assert_ok(&self) {
        assert!(self.failures().next().is_none(), "the provider does not conform\n{self}");
    }
}

impl CaseOutcome {
    /// Returns the name of a conformance case's outcome and its description.
    fn parts(&self) -> (&'static str, String) {
        match self {
            Self::Pass => ("pass", String::new()),
            Self::Skip(why) => ("skip", why.clone()),
            Self::Fail(why) => ("fail", why.clone()),
            Self::Excused { why, reason } => ("excused", format!("{why} (excused: {reason})")),
        }
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for case in &self.cases {
            let (word, why) = case.outcome.parts();
            let word = if word == "fail" { "FAIL" } else { word };
            let milliseconds = case.time.as_millis();
            write!(f, "{} {word} {milliseconds:>6} ms  {}", case.id, case.title)?;
            if why.is_empty() {
                writeln!(f)?;
            } else {
                writeln!(f, ": {why}")?;
            }
        }
        for latency in &self.latencies {
            let Latency { call, count, p50, p99 } = latency;
            writeln!(f, "{call}: {count} calls, p50 {p50:.1?}, p99 {p99:.1?}")?;
        }
        untested::write(f, &self.untested_rules)?;
        self.fitness.write_untested(f)?;

        writeln!(f)?;
        let (pass, skip, fail, excused) = self.counts();
        write!(f, "{pass} passed, {skip} skipped, {fail} failed")?;
        if excused > 0 {
            write!(f, ", {excused} excused")?;
        }
        writeln!(f, "; class {}, seed {}", self.class, self.seed)?;

        // The verdict comes last, so that a terminal shows it without scrolling.
        self.fitness.write_verdict(f)
    }
}
