//! How far a secondary is behind its primary. Both sides keep this in memory.

use std::time::{Duration, Instant};

use barrier::{CommitLog, Position};
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::{Error, message::Header};

/// The progress of one secondary. It outlasts the connections of this secondary.
#[derive(Default)]
pub struct Progress {
    state: Mutex<State>,
    /// Wakes the tasks that wait for a position.
    advanced: Notify,
    /// Ends the pause in which the sender on the primary gathers commits.
    hurried: Notify,
    /// Tells the sender on the primary that a comparison was requested.
    comparison_asked: Notify,
}

/// The progress of a secondary at one moment.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct Status {
    /// The last commit of the primary that the secondary has stored. `None` during the first copy.
    /// On the primary it is also `None` if the secondary has not connected yet, or has diverged.
    pub position: Option<Position>,
    /// Number of the primary's last commit, as far as this side knows.
    pub head: u64,
    /// Number of commits that the secondary lacks.
    pub lag_commits: u64,
    /// Age of the oldest commit that the secondary lacks. If that commit has left the primary's
    /// buffer, this is an upper bound for the time within the present activation.
    pub lag: Duration,
    /// What the connection transmits at present.
    pub phase: Phase,
    /// The progress of a running full copy.
    pub copy: Option<CopyProgress>,
    /// The last comparison that was requested on the primary. `None` if it was interrupted.
    pub comparison: Option<ComparisonState>,
    /// Whether the connected primary is demoted, so that `head` is its last commit.
    pub is_final: bool,
    /// Time of the last message of the other side. An idle connection has no messages.
    pub last_contact: Option<Instant>,
    /// The error that has ended the last connection. An error that needs the operator stays until
    /// the secondary advances, and any other until the next connection.
    pub problem: Option<String>,
    /// Whether `problem` lasts until an operator acts.
    pub needs_operator: bool,
}

/// What a connection transmits.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub enum Phase {
    /// There is no connection.
    #[default]
    Idle,
    /// The primary sends each commit from its buffer.
    Streaming,
    /// The primary sends the current values of the keys in its log.
    CatchingUp,
    /// The primary sends all entries.
    Copying,
}

/// The part of a full copy that has been transmitted. The total is unknown until the end.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub struct CopyProgress {
    /// Number of entries.
    pub entries: u64,
    /// Size of their keys and values.
    pub bytes: u64,
}

/// State of a comparison of a secondary with its primary.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum ComparisonState {
    /// The primary sends its entries, or is about to.
    Running,
    /// The secondary has compared all entries.
    Done(Compared),
}

/// The result of a comparison.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Compared {
    /// Number of the primary's entries.
    pub entries: u64,
    /// Number of keys that differed although no commit has changed them. They are written again.
    pub differences: u64,
}

#[derive(Default)]
struct State {
    status: Status,
    measured: Option<MeasuredLag>,
    /// The commits of the primary. `None` on the secondary.
    log: Option<CommitLog>,
    /// The primary must keep the log records after this commit number for the secondary.
    needs_after: Option<u64>,
    /// Number of the commit with which the running catch-up or copy ends, once the primary knows it.
    set_end: Option<u64>,
    /// The last position of the primary, while it is demoted and connected.
    last: Option<Position>,
    /// Whether the problem in the status needs the operator.
    needs_operator: bool,
    /// Number of the newest connection.
    connection: u64,
}

/// A lag, and the time at which it was true.
#[derive(Clone, Copy)]
struct MeasuredLag {
    lag: Duration,
    at: Instant,
}

/// Sets the phase to [`Phase::Idle`] when a connection ends, unless a newer one has begun.
pub(crate) struct Connected<'a> {
    progress: &'a Progress,
    connection: u64,
}

// === impl Progress ===

impl Progress {
    /// Returns the present progress.
    pub fn status(&self) -> Status {
        let mut state = self.state.lock();
        state.measure();
        Status { needs_operator: state.needs_operator, ..state.status.clone() }
    }

    /// Records the number of the primary's last commit, for a secondary that has not connected.
    pub fn note_head(&self, number: u64) {
        self.state.lock().status.head = number;
    }

    /// Returns the number after which the primary must keep its log for this secondary. `None` if
    /// the secondary has not connected in this activation.
    pub fn needs_log_after(&self) -> Option<u64> {
        self.state.lock().needs_after
    }

    /// Tells the sender that a caller waits for the existing commits to arrive. The sender then
    /// ends the pause that it makes under load.
    pub fn hurry(&self) {
        self.hurried.notify_one();
    }

    /// Waits for a call of [`hurry`](Self::hurry). A call since the last wait counts too.
    pub(crate) async fn wait_for_hurry(&self) {
        self.hurried.notified().await;
    }

    /// Lets the sender of the present connection compare all entries, unless it already does.
    pub fn ask_for_comparison(&self) {
        let running = Some(ComparisonState::Running);
        let before = std::mem::replace(&mut self.state.lock().status.comparison, running);
        if before != running {
            self.comparison_asked.notify_one();
        }
    }

    /// Waits for a request for a comparison that has not been cancelled.
    pub(crate) async fn comparison_requested(&self) {
        loop {
            self.comparison_asked.notified().await;
            if self.state.lock().status.comparison == Some(ComparisonState::Running) {
                return;
            }
        }
    }

    /// Records the result of a comparison, or its cancellation.
    pub(crate) fn end_comparison(&self, result: Option<Compared>) {
        self.state.lock().status.comparison = result.map(ComparisonState::Done);
    }

    /// Waits until the secondary has stored the commit with this number.
    pub async fn reached(&self, number: u64) {
        self.wait(|state| state.status.position.filter(|at| at.number >= number)).await;
    }

    /// Waits until the secondary has stored the last commit of a demoted primary, which is
    /// connected. Returns the position of that commit.
    pub async fn reached_final(&self) -> Position {
        self.wait(|state| state.last.filter(|last| state.status.position == Some(*last))).await
    }

    async fn wait(&self, find: impl Fn(&State) -> Option<Position>) -> Position {
        loop {
            // Created before the check, so that no change is missed.
            let advanced = self.advanced.notified();
            let found = find(&self.state.lock());
            match found {
                Some(position) => return position,
                None => advanced.await,
            }
        }
    }

    /// Records a new connection. The primary passes its log.
    pub(crate) fn connect(&self, log: Option<&CommitLog>) -> Connected<'_> {
        let mut state = self.state.lock();
        state.disconnect();
        state.log = log.cloned();
        if !state.needs_operator {
            state.status.problem = None;
        }

        state.connection += 1;
        Connected { progress: self, connection: state.connection }
    }

    /// Records the position at which the secondary is before the transfer begins.
    pub(crate) fn start_at(&self, position: Option<Position>) {
        self.change(|state| {
            state.status.position = position;
            state.needs_after = position.map(|position| position.number);
        });
    }

    /// Records a new phase. The catch-up at the end of a full copy counts as a part of that copy.
    pub(crate) fn begin(&self, phase: Phase) {
        let mut state = self.state.lock();
        let is_part_of_copy = phase == Phase::CatchingUp && state.status.copy.is_some();
        if !is_part_of_copy {
            state.status.phase = phase;
            state.status.copy = (phase == Phase::Copying).then(CopyProgress::default);
        }
        state.set_end = None;
    }

    /// Records that the secondary needs no log record up to this commit number.
    pub(crate) fn release_log_up_to(&self, number: u64) {
        self.state.lock().needs_after = Some(number);
    }

    /// Records the number of the commit with which the running catch-up or copy ends.
    pub(crate) fn end_set_at(&self, number: u64) {
        self.state.lock().set_end = Some(number);
    }

    pub(crate) fn count_copied(&self, entries: usize, bytes: usize) {
        if let Some(copy) = &mut self.state.lock().status.copy {
            copy.entries += entries as u64;
            copy.bytes += bytes as u64;
        }
    }

    /// Records the state that the primary has sent with a message.
    pub(crate) fn note_header(&self, header: &Header) {
        self.change(|state| {
            let now = Instant::now();
            state.status.head = header.head;
            state.measured = Some(MeasuredLag { lag: header.lag, at: now });
            state.status.last_contact = Some(now);
            state.last = header.last;
        });
    }

    /// Records the last position of a demoted primary.
    pub(crate) fn note_final(&self, last: Position) {
        self.change(|state| state.last = Some(last));
    }

    /// Records that the secondary has stored a change set. If that set ends a catch-up or a copy,
    /// the phase becomes [`Phase::Streaming`]. The last problem is cleared if the position is new,
    /// or if the secondary lacks no commit.
    pub(crate) fn advance(&self, position: Position) {
        self.change(|state| {
            let has_moved = state.status.position.replace(position) != Some(position);
            state.status.last_contact = Some(Instant::now());
            state.needs_after = state.needs_after.max(Some(position.number));

            if state.set_end.take_if(|end| *end <= position.number).is_some() {
                state.status.phase = Phase::Streaming;
                state.status.copy = None;
            }

            state.measure();
            if has_moved || state.status.lag_commits == 0 {
                state.status.problem = None;
            }
        });
    }

    pub(crate) fn fail(&self, error: &Error) {
        let mut state = self.state.lock();
        state.status.problem = Some(error.to_string());
        state.needs_operator = error.needs_operator();
    }

    fn change(&self, change: impl FnOnce(&mut State)) {
        change(&mut self.state.lock());
        self.advanced.notify_waiters();
    }
}

// === impl State ===

impl State {
    /// Updates the head and the lag in the status.
    fn measure(&mut self) {
        if let Some(head) = self.last.or_else(|| self.log.as_ref().map(CommitLog::position)) {
            self.status.head = head.number;
        }
        self.status.is_final = self.last.is_some();

        let applied = self.status.position.map_or(0, |position| position.number);
        self.status.lag_commits = self.status.head.saturating_sub(applied);

        let now = Instant::now();
        if let Some(lag) = self.exact_lag() {
            self.measured = Some(MeasuredLag { lag, at: now });
        }

        // Without a new measurement, the last one grows with the time.
        let measured = *self.measured.get_or_insert(MeasuredLag { lag: Duration::ZERO, at: now });
        self.status.lag = measured.lag.saturating_add(now.saturating_duration_since(measured.at));
    }

    /// Returns the age of the oldest commit that the secondary lacks, if this side can tell it.
    fn exact_lag(&self) -> Option<Duration> {
        let applied = self.status.position?.number;
        if self.status.lag_commits == 0 {
            return Some(Duration::ZERO);
        }

        self.log.as_ref()?.age(applied.checked_add(1)?)
    }

    fn disconnect(&mut self) {
        self.status.phase = Phase::Idle;
        self.status.copy = None;
        self.last = None;
        self.set_end = None;
        self.status.comparison.take_if(|it| *it == ComparisonState::Running);
    }
}

// === impl Connected ===

impl Drop for Connected<'_> {
    fn drop(&mut self) {
        let mut state = self.progress.state.lock();
        if state.connection == self.connection {
            state.disconnect();
        }
    }
}
