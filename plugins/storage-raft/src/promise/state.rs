//! Tracks until when a follower has promised its leaders not to vote. This state reads no clock, and
//! writes no file.

use std::time::{Duration, Instant};

/// The promises of a node. No promise is longer than the duration `stored`. So a node that does not
/// vote for that long after a start keeps all its earlier promises.
pub(super) struct Promises {
    given: Given,
    /// End of the promises from before the start. Their terms are unknown, so nothing releases them.
    inherited_until: Instant,
    /// Longest duration of a new promise. It never exceeds the duration that is stored on disk.
    stored: Duration,
}

/// The promises since the start.
#[derive(Clone, Copy)]
enum Given {
    /// The node has given no promise, or the leaders have released all promises.
    Nothing,
    /// The last promise ends at `until`, and no promise is for a leader after `term`.
    ToLeader { term: u64, until: Instant },
}

impl Promises {
    pub(super) fn new(inherited_until: Instant, stored: Duration) -> Self {
        Self { given: Given::Nothing, inherited_until, stored }
    }

    pub(super) fn remaining(&self, now: Instant) -> Duration {
        let until = match self.given {
            Given::Nothing => self.inherited_until,
            Given::ToLeader { until, .. } => until.max(self.inherited_until),
        };
        until.saturating_duration_since(now)
    }

    /// Gives the leader of `term` a promise of up to the `wanted` time. Returns its duration.
    pub(super) fn give(&mut self, now: Instant, term: u64, wanted: Duration) -> Duration {
        let duration = wanted.min(self.stored);
        let until = now + duration;

        self.given = match self.given {
            Given::Nothing => Given::ToLeader { term, until },
            Given::ToLeader { term: old_term, until: old_until } => {
                Given::ToLeader { term: term.max(old_term), until: until.max(old_until) }
            }
        };

        debug_assert!(
            self.remaining(now) >= duration,
            "the node keeps the promise that it reports"
        );
        debug_assert!(self.remaining(now) <= self.stored, "no promise outlasts the stored time");
        duration
    }

    /// Ends the promises since the start, unless one was given to the leader of a term after
    /// `term`.
    pub(super) fn release(&mut self, term: u64) {
        if matches!(self.given, Given::ToLeader { term: latest, .. } if latest <= term) {
            self.given = Given::Nothing;
        }
    }

    /// Begins to change the limit of new promises to `wanted`. Reports whether the caller must now
    /// write `wanted` to the disk.
    ///
    /// A lower limit waits until no running promise is longer, and then applies at once. A higher
    /// limit applies only after [`end_store`](Self::end_store).
    pub(super) fn begin_store(&mut self, now: Instant, wanted: Duration) -> bool {
        if wanted == self.stored || self.remaining(now) > wanted {
            return false;
        }

        self.stored = self.stored.min(wanted);
        true
    }

    /// Records that the time `stored` is durable, so new promises may be that long.
    pub(super) fn end_store(&mut self, stored: Duration) {
        debug_assert!(self.stored <= stored, "a lower limit applies before it is stored");
        self.stored = stored;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn seconds(count: u64) -> Duration {
        Duration::from_secs(count)
    }

    #[test]
    fn only_the_latest_leader_releases_a_promise_and_nobody_an_inherited_one() {
        let start = Instant::now();
        let mut promises = Promises::new(start + seconds(1), seconds(3));
        promises.give(start, 5, seconds(3));
        promises.give(start, 4, seconds(2));

        promises.release(4);
        assert_eq!(promises.remaining(start), seconds(3));
        promises.release(5);
        assert_eq!(promises.remaining(start), seconds(1));
    }

    #[test]
    fn no_promise_is_longer_than_the_time_on_the_disk() {
        let start = Instant::now();
        let mut promises = Promises::new(start, seconds(1));
        assert!(promises.begin_store(start, seconds(3)));
        assert_eq!(promises.give(start, 1, seconds(3)), seconds(1));
        promises.end_store(seconds(3));
        assert_eq!(promises.give(start, 1, seconds(3)), seconds(3));

        let later = start + seconds(2);
        assert!(!promises.begin_store(start, seconds(1)));
        assert!(promises.begin_store(later, seconds(1)));
        assert_eq!(promises.give(later, 1, seconds(3)), seconds(1));
    }
}
