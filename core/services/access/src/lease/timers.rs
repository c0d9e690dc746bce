//! Timers of leases, in memory.
//!
//! Each commit of a lease sets its timer. A superfluous timer does no harm, because the record of
//! the lease is read before the lease ends.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
};

use jiff::Timestamp;
use logical::is_ahead;
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::expire::PAUSE_MAX;
use crate::time::after;

#[cfg(test)]
mod tests;

/// Lease ID: the path of the request and a random name.
pub type LeaseId = Arc<str>;

/// Expiry timers of all leases.
#[derive(Debug, Default)]
pub(crate) struct Timers {
    state: Mutex<Queues>,
    changed: Notify,
}

#[derive(Debug, Default)]
struct Queues {
    due: BTreeSet<(Timestamp, LeaseId)>,
    /// Number of expired leases that wait for their revocation in the queues of the node.
    waiting: usize,
    /// Leases whose records were not read since the node became active.
    unread: VecDeque<LeaseId>,
    /// Leases whose revocation has failed too often, each with the time of its last planned retry.
    irrevocable: BTreeMap<LeaseId, Timestamp>,
    /// Timers of the irrevocable leases. They are apart from `due`, and [`Timers::len`] does not
    /// count them.
    retries: BTreeSet<(Timestamp, LeaseId)>,
    /// Time of the last call of [`Timers::due`].
    last_checked: Timestamp,
}

impl Queues {
    /// Handles a clock that was set back, which would delay the retries of failed revocations.
    ///
    /// Such a retry is at most [`PAUSE_MAX`] after the previous reading of the clock. So all timers
    /// up to that time become due now. A lease that has not expired then only gets its timer again.
    fn handle_clock_set_back(&mut self, now: Timestamp) {
        let before = std::mem::replace(&mut self.last_checked, now);
        if !is_ahead(before, now) {
            return;
        }

        let later = self.due.split_off(&(after(before, PAUSE_MAX), LeaseId::from("")));
        let near = std::mem::replace(&mut self.due, later);
        self.due.extend(near.into_iter().map(|(_, id)| (now, id)));

        for (_, id) in std::mem::take(&mut self.retries) {
            self.add_irrevocable(&id, now);
        }
    }

    /// Removes the retry of an irrevocable lease. Returns `false` for any other lease.
    fn remove_irrevocable(&mut self, id: &LeaseId) -> bool {
        let Some(time) = self.irrevocable.remove(id) else { return false };
        self.retries.remove(&(time, Arc::clone(id)));
        true
    }

    fn add_irrevocable(&mut self, id: &LeaseId, retry: Timestamp) {
        self.irrevocable.insert(Arc::clone(id), retry);
        self.retries.insert((retry, Arc::clone(id)));
    }
}

/// Timer state of a lease.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum TimerState {
    /// The lease has no expiry timer.
    Unset,
    /// The lease expires at this time.
    At(Timestamp),
    /// The revocation of the lease has failed too often.
    /// It is tried again at once, unless a [`Retry`](Self::Retry) follows.
    Irrevocable,
    /// The next revocation of a lease that is still irrevocable begins at this time.
    Retry(Timestamp),
}

impl Timers {
    /// Replaces the timer state of a lease.
    pub(crate) fn set(&self, id: &LeaseId, old: TimerState, new: TimerState) {
        let mut state = self.state.lock();

        match old {
            TimerState::Unset => {}
            TimerState::At(time) => drop(state.due.remove(&(time, Arc::clone(id)))),
            TimerState::Irrevocable | TimerState::Retry(_) => drop(state.remove_irrevocable(id)),
        }

        match new {
            TimerState::Unset => {}
            TimerState::At(time) => {
                state.due.insert((time, Arc::clone(id)));
                if state.due.first().is_some_and(|(first, _)| *first == time) {
                    self.changed.notify_one();
                }
            }
            TimerState::Irrevocable => {
                state.remove_irrevocable(id);
                state.add_irrevocable(id, Timestamp::UNIX_EPOCH);
                self.changed.notify_one();
            }
            TimerState::Retry(time) => {
                if state.remove_irrevocable(id) {
                    state.add_irrevocable(id, time);
                }
            }
        }
    }

    /// Removes and returns up to `max` leases that have expired.
    pub(crate) fn due(&self, now: Timestamp, max: usize) -> Vec<LeaseId> {
        let mut state = self.state.lock();
        state.handle_clock_set_back(now);

        let mut ended = Vec::new();
        let Queues { due, retries, .. } = &mut *state;
        for timers in [due, retries] {
            while ended.len() < max && timers.first().is_some_and(|(time, _)| *time <= now) {
                ended.extend(timers.pop_first().map(|(_, id)| id));
            }
        }
        ended
    }

    /// Returns the time at which the next lease expires.
    pub(crate) fn next(&self) -> Option<Timestamp> {
        let state = self.state.lock();
        state.due.first().into_iter().chain(state.retries.first()).map(|(time, _)| *time).min()
    }

    /// Waits until a lease may expire earlier than the lease that was due next.
    pub(crate) async fn changed(&self) {
        self.changed.notified().await;
    }

    /// Wakes the task that waits for a change of the lease expiry timers.
    pub(crate) fn wake(&self) {
        self.changed.notify_one();
    }

    /// Queues a lease whose record must still be read from the storage.
    pub(crate) fn add_unread(&self, id: LeaseId) {
        self.state.lock().unread.push_back(id);
    }

    /// Returns the next lease whose record must be read, and moves it to the end of the queue.
    /// [`mark_read`](Self::mark_read) removes it from there. So a record that cannot be read does
    /// not block the others.
    pub(crate) fn next_unread(&self) -> Option<LeaseId> {
        let mut state = self.state.lock();
        let id = state.unread.pop_front()?;
        state.unread.push_back(LeaseId::clone(&id));
        Some(id)
    }

    /// Removes a lease that [`next_unread`](Self::next_unread) has returned from the queue of
    /// unread leases, and sets its timer.
    pub(crate) fn mark_read(&self, id: &LeaseId, timer_state: TimerState) {
        let mut state = self.state.lock();
        if let Some(index) = state.unread.iter().rposition(|other| Arc::ptr_eq(other, id)) {
            state.unread.remove(index);
        }
        drop(state);

        self.set(id, TimerState::Unset, timer_state);
    }

    pub(crate) fn unread_count(&self) -> usize {
        self.state.lock().unread.len()
    }

    pub(crate) fn set_waiting(&self, count: usize) {
        self.state.lock().waiting = count;
    }

    /// Returns the number of leases, without the irrevocable ones.
    pub(crate) fn len(&self) -> usize {
        let state = self.state.lock();
        state.due.len() + state.waiting + state.unread.len()
    }

    pub(crate) fn irrevocable_count(&self) -> usize {
        self.state.lock().irrevocable.len()
    }

    /// Returns the leases whose revocation has failed too often.
    pub(crate) fn irrevocable(&self) -> Vec<LeaseId> {
        self.state.lock().irrevocable.keys().cloned().collect()
    }
}
