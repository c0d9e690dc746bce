//! Runs test cases one after the other. Measures their time, and reports a timeout or a panic as
//! failure.

use std::{
    panic::AssertUnwindSafe,
    sync::Arc,
    time::{Duration, Instant},
};

use futures_util::FutureExt;

use crate::{
    Canaries, Case, CaseOutcome, Class, Options, Random, Report,
    case::{Stop, Verdict, fail},
    recorder::Recorder,
};

/// Maximum time of a conformance case in the class `quick`.
const QUICK_TIME: Duration = Duration::from_secs(600);
/// Maximum time of a conformance case in the class `full`.
const FULL_TIME: Duration = Duration::from_secs(3600);
/// Maximum time of a conformance case in the class `soak`.
const SOAK_TIME: Duration = Duration::from_secs(6 * 3600);

/// A run of the conformance suite.
pub(crate) struct Runner<'a> {
    pub(crate) options: &'a Options,
    pub(crate) report: Report,
    /// Recorder of all provider calls.
    pub(crate) recorder: Arc<Recorder>,
    /// Time after which a case fails.
    time_limit: Duration,
}

impl<'a> Runner<'a> {
    pub(crate) fn new(contract: &'static str, options: &'a Options, canaries: Canaries) -> Self {
        let report = Report::new(contract, options);
        let time_limit = match options.class {
            Class::Quick => QUICK_TIME,
            Class::Full => FULL_TIME,
            Class::Soak => SOAK_TIME,
        };
        Self { options, report, recorder: Arc::new(Recorder::new(canaries)), time_limit }
    }

    /// Returns the random seed of a conformance case.
    pub(crate) fn seed(&self, id: &str) -> u64 {
        let mix = |seed, byte| Random::new(seed ^ u64::from(byte)).next_u64();
        id.bytes().fold(self.options.seed, mix)
    }

    /// Returns the key prefix of a conformance case, which ends in `/`.
    pub(crate) fn prefix(&self, id: &str) -> String {
        format!("{}{id}/", self.options.run_prefix())
    }

    /// Runs a conformance case if it is selected, and adds its result to the report.
    pub(crate) async fn case(
        &mut self,
        id: &'static str,
        title: &'static str,
        body: impl Future<Output = Verdict>,
    ) {
        if !self.options.selects(id) {
            return;
        }
        self.options.progress.show(&format!("{id} {title}"));

        let limit = self.time_limit;
        let start = Instant::now();
        let body = AssertUnwindSafe(tokio::time::timeout(limit, body)).catch_unwind();
        let verdict = match body.await {
            Ok(Ok(verdict)) => verdict,
            Ok(Err(_elapsed)) => fail(format!("the case has not ended after {limit:?}")),
            Err(_panic) => fail("the provider panicked"),
        };

        let warning = self.recorder.take_warning();
        let outcome = match (verdict, self.options.exception(id)) {
            (Ok(()), _) => match warning {
                Some(why) => {
                    CaseOutcome::Excused { why, reason: crate::report::TOLERATED.to_owned() }
                }
                None => CaseOutcome::Pass,
            },
            (Err(Stop::Skip(why)), _) => CaseOutcome::Skip(why),
            (Err(Stop::Fail(why)), None) => CaseOutcome::Fail(why),
            (Err(Stop::Fail(why)), Some(reason)) => {
                CaseOutcome::Excused { why, reason: reason.to_owned() }
            }
        };
        self.report.cases.push(Case { id, title, outcome, time: start.elapsed() });
    }

    /// Ends the conformance run and returns its report.
    pub(crate) fn finish(mut self) -> Report {
        self.report.latencies = self.recorder.latencies();
        self.report.untested_rules = crate::rules::untested(&self.report);
        self.report
    }
}

/// Runs a case that this crate does not contain, if it is selected, and returns its report. An error
/// of `body` fails the case. The case may take hours, so `body` must limit its own waits.
pub async fn run_case(
    options: &Options,
    id: &'static str,
    title: &'static str,
    body: impl Future<Output = Result<(), String>>,
) -> Report {
    let mut runner =
        Runner { time_limit: SOAK_TIME, ..Runner::new("", options, Canaries::named([])) };
    runner.case(id, title, async { body.await.map_err(Stop::Fail) }).await;
    runner.finish()
}
