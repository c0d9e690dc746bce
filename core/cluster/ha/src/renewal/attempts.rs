//! Decides when a node starts a renewal, and when it gives up the HA lock. This module reads no clock.

use plugin_api::Error;

use crate::{leader_lease::CallStart, lock::TTL_MAX};

/// The renewals since the last successful one.
pub(super) struct Attempts {
    /// Start time of each *awaited* renewal: one that still runs, and began after the last
    /// successful one. Earlier renewals no longer matter.
    awaited: Vec<CallStart>,
    /// Start time of the last renewal that a client's request has asked for.
    requested: Option<CallStart>,
    /// The last error of an awaited renewal.
    failure: Option<Error>,
    /// Time at which the lease was last seen to hold, or at which its lapse was last reported.
    held_at: CallStart,
}

/// The state of the leader lease and its renewals.
enum Phase {
    /// The lease holds. Renewals start at their interval, even while earlier ones run.
    Holding,
    /// The lease has lapsed. Renewals no longer overlap, or one would always be running and the
    /// node would never give up. Only a client's request still starts one in parallel.
    Lapsed,
    /// The lease has lapsed, and a renewal has failed. Only the running ones can still save the lock.
    Failing(Error),
    /// The lease has lapsed for a long time, although no renewal fails: they hang or are slow.
    Overdue,
}

/// What the task that renews the lock must do next.
#[derive(Debug)]
pub(super) enum Step {
    Renew(Reason),
    /// Waits for the end of a running renewal, or for a request.
    Wait,
    GiveUp(Error),
    /// Logs that the lease has lapsed for a long time.
    ReportLongLapse,
}

/// Why a renewal starts.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Reason {
    /// The regular interval has passed.
    Interval,
    /// A renewal has failed while the lease still holds.
    Retry,
    /// A client's request waits for a renewal.
    Request,
}

impl Attempts {
    pub(super) fn new(now: CallStart) -> Self {
        Self { awaited: Vec::new(), requested: None, failure: None, held_at: now }
    }

    /// Decides on the next step. `holds` tells whether the lease allows changes, and `is_asked`
    /// whether a request has begun to wait since the start of the last renewal.
    pub(super) fn next(&mut self, now: CallStart, holds: bool, is_asked: bool) -> Step {
        if holds {
            self.held_at = now;
        }

        // At most one renewal runs for waiting requests.
        let serves_request = self.requested.is_some_and(|start| self.awaited.contains(&start));
        match self.phase(now, holds) {
            Phase::Holding if self.failure.is_some() => Step::Renew(Reason::Retry),
            Phase::Holding => Step::Renew(Reason::Interval),
            Phase::Lapsed if is_asked && !serves_request => Step::Renew(Reason::Request),
            _ if !self.awaited.is_empty() => Step::Wait,
            Phase::Lapsed => Step::Renew(Reason::Interval),
            Phase::Failing(error) => Step::GiveUp(error),
            Phase::Overdue => {
                self.held_at = now;
                Step::ReportLongLapse
            }
        }
    }

    /// Records the start of a renewal.
    pub(super) fn begin(&mut self, start: CallStart, reason: Reason) {
        self.awaited.push(start);
        self.requested = (reason == Reason::Request).then_some(start);
    }

    /// Records a successful renewal. The renewals that began before it are no longer awaited.
    pub(super) fn succeed(&mut self, start: CallStart) {
        self.awaited.retain(|other| *other > start);
        self.failure = None;
    }

    /// Records a failed renewal. Returns `true` for the first failure since a success. Ignores a
    /// renewal that is no longer awaited.
    pub(super) fn fail(&mut self, start: CallStart, error: &Error) -> bool {
        if !self.awaited.contains(&start) {
            return false;
        }

        self.awaited.retain(|other| *other != start);
        self.failure.replace(error.clone()).is_none()
    }

    fn phase(&self, now: CallStart, holds: bool) -> Phase {
        match &self.failure {
            _ if holds => Phase::Holding,
            Some(error) => Phase::Failing(error.clone()),
            None if now.since(self.held_at) < TTL_MAX => Phase::Lapsed,
            None => Phase::Overdue,
        }
    }
}

#[cfg(test)]
mod tests {
    use plugin_api::ErrorKind;

    use super::*;

    const fn at(seconds: u64) -> CallStart {
        CallStart::at_second(seconds)
    }

    fn error() -> Error {
        Error::new(ErrorKind::Timeout, "no answer")
    }

    #[test]
    fn requests_start_one_renewal_at_a_time_during_a_lapse() {
        let mut attempts = Attempts::new(at(0));
        attempts.begin(at(1), Reason::Interval);
        assert!(matches!(attempts.next(at(2), false, false), Step::Wait));
        assert!(matches!(attempts.next(at(3), false, true), Step::Renew(Reason::Request)));

        attempts.begin(at(3), Reason::Request);
        assert!(matches!(attempts.next(at(4), false, true), Step::Wait));

        attempts.succeed(at(3));
        assert!(matches!(attempts.next(at(5), false, true), Step::Renew(Reason::Request)));
    }

    #[test]
    fn a_failure_ends_the_lock_only_after_the_lapse_and_the_running_renewals() {
        let mut attempts = Attempts::new(at(0));
        attempts.begin(at(1), Reason::Interval);
        attempts.begin(at(2), Reason::Interval);
        assert!(attempts.fail(at(1), &error()));
        assert!(matches!(attempts.next(at(3), true, false), Step::Renew(Reason::Retry)));
        assert!(matches!(attempts.next(at(4), false, true), Step::Wait));

        assert!(!attempts.fail(at(2), &error()));
        assert!(matches!(attempts.next(at(5), false, true), Step::GiveUp(_)));
    }

    #[test]
    fn the_failure_of_an_overtaken_renewal_does_not_count() {
        let mut attempts = Attempts::new(at(0));
        attempts.begin(at(1), Reason::Interval);
        attempts.begin(at(2), Reason::Interval);
        attempts.succeed(at(2));
        attempts.fail(at(1), &error());

        assert!(matches!(attempts.next(at(3), false, false), Step::Renew(Reason::Interval)));
    }

    #[test]
    fn a_long_lapse_is_reported_once_in_each_period() {
        let mut attempts = Attempts::new(at(0));
        let period = TTL_MAX.as_secs();

        for time in [period, 2 * period] {
            assert!(matches!(attempts.next(at(time - 1), false, false), Step::Renew(_)));
            assert!(matches!(attempts.next(at(time), false, true), Step::ReportLongLapse));
        }
    }
}
