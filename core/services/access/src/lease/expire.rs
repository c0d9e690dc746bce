//! Expiry of leases, and retries after errors of backends.

use std::time::Duration;

use backoff::Backoff;
use jiff::Timestamp;
use logical::{Code, PeekView, Result, View};

use crate::{
    Leases,
    intent::Budget,
    lease::{
        Lease, LeaseState, LeaseSubject,
        records::timer_state,
        timers::{LeaseId, TimerState},
    },
    time::after,
};

/// Number of failed revocations after which a lease is irrevocable.
const TRIES_MAX: u32 = 6;

/// Pause before the first retry of a failed lease revocation. Each further pause is twice as long.
const PAUSE: Duration = Duration::from_secs(10);

/// Longest pause before a retry.
pub(super) const PAUSE_MAX: Duration = Duration::from_hours(1);

/// Shortest pause before a retry of an irrevocable lease. From there up to [`PAUSE_MAX`], the pause is
/// the time since the end of the lease, so it doubles with each attempt.
const IRREVOCABLE_PAUSE_MIN: Duration = Duration::from_mins(5);

/// Maximum length of the error in the record of a lease, in bytes.
const ERROR_BYTES_MAX: usize = 1024;

/// Expiry of leases. The background worker of the node repeats these steps:
///
/// 1. [`due`](Self::due) returns the leases that have expired.
/// 2. [`expire`](Self::expire) ends each of them in its own transaction, with a limit for each
///    [`revocation_queue`](Self::revocation_queue).
/// 3. If `expire` fails, [`record_failure`](Self::record_failure) runs in a new transaction.
/// 4. If a commit fails, [`retry_at`](Self::retry_at) sets a new timer.
/// 5. The worker waits until [`next_due`](Self::next_due), or until [`changed`](Self::changed)
///    returns.
impl Leases {
    /// Removes the timers of up to `max` expired leases, and returns the IDs of these leases.
    pub fn due(&self, now: Timestamp, max: usize) -> Vec<LeaseId> {
        self.records.timers.due(now, max)
    }

    /// Returns the name of the queue for the revocation of a lease, which names its mount and its
    /// destination. It is empty for a token, which needs no backend, and for a lease that no longer
    /// exists. Irrevocable leases have their own queues, so that they delay no other lease.
    pub async fn revocation_queue(&self, view: &dyn View, id: &LeaseId) -> Result<String> {
        let view = PeekView(view);
        let Some(lease) = self.records.get(&view, id).await? else { return Ok(String::new()) };

        let mut queue = lease.mount.clone();
        if let LeaseSubject::Secret(internal) = &lease.subject {
            let destination = self.mounts.destination(&view, &lease, internal).await?;
            queue.push_str(&destination);
        }
        if matches!(lease.state, LeaseState::Irrevocable { .. }) {
            queue.push_str(" irrevocable");
        }

        Ok(queue)
    }

    /// Sets how many leases from [`due`](Self::due) still wait for their revocation.
    /// [`count`](Self::count) includes them.
    pub fn set_waiting(&self, count: usize) {
        self.records.timers.set_waiting(count);
    }

    /// Returns the time at which the next lease expires.
    pub fn next_due(&self) -> Option<Timestamp> {
        self.records.timers.next()
    }

    /// Waits until a lease may expire before [`next_due`](Self::next_due).
    pub async fn changed(&self) {
        self.records.timers.changed().await;
    }

    /// Schedules another attempt to end a lease, after a failed commit.
    pub fn retry_at(&self, id: &LeaseId, at: Timestamp) {
        self.records.timers.set(id, TimerState::Unset, TimerState::At(at));
    }

    /// Ends an expired lease. If it was renewed in the meantime, this only sets its timer again.
    pub async fn expire(&self, view: &dyn View, id: &LeaseId, now: Timestamp) -> Result<()> {
        let Some(lease) = self.records.get(view, id).await? else { return Ok(()) };
        if !lease.has_ended(now) {
            self.records.set_timer(view, id, TimerState::Unset, timer_state(&lease));
            return Ok(());
        }

        match &lease.subject {
            LeaseSubject::Token => {
                self.end_token(view, id, &lease, now, &mut Budget::full(view)).await
            }
            LeaseSubject::Secret(internal) => {
                self.mounts.revoke(view, &lease, internal, now).await?;
                self.records.remove(view, id, &lease)
            }
        }
    }

    /// Records that a lease could not be revoked, and sets a timer for the next attempt.
    pub async fn record_failure(
        &self,
        view: &dyn View,
        id: &LeaseId,
        error: &logical::Error,
        now: Timestamp,
    ) -> Result<()> {
        let Some(lease) = self.records.get(view, id).await? else { return Ok(()) };
        let retry_in = |pause: Duration| {
            self.records.set_timer(view, id, TimerState::Unset, TimerState::At(after(now, pause)));
        };

        if matches!(error.code, Code::Conflict | Code::Unavailable | Code::Sealed | Code::Standby) {
            // The store or this node failed, not the backend, so this does not count as a failed
            // revocation.
            retry_in(PAUSE);
            return Ok(());
        }

        let tries = match &lease.state {
            LeaseState::Forced => {
                tracing::warn!(
                    lease = %id,
                    "a forced revocation has failed, so the server deletes the lease; check the \
                     external system for its secret"
                );
                self.note_abandoned(id);
                return self.records.remove(view, id, &lease);
            }
            LeaseState::Live => 1,
            LeaseState::Failing { tries, .. } => tries + 1,
            LeaseState::Irrevocable { .. } => TRIES_MAX,
        };

        let error = error_text(error);
        let state = if tries < TRIES_MAX {
            retry_in(Backoff::new(PAUSE, PAUSE_MAX).after(tries - 1));
            LeaseState::Failing { tries, error }
        } else {
            LeaseState::Irrevocable { error }
        };

        if state != lease.state {
            self.records.update(view, id, &lease, &Lease { state, ..lease.clone() })?;
        }

        if tries >= TRIES_MAX {
            self.plan_irrevocable_retry(view, id, &lease, now);
        }
        Ok(())
    }

    /// Sets the timer for the next attempt to revoke an irrevocable lease, after the commit.
    fn plan_irrevocable_retry(&self, view: &dyn View, id: &str, lease: &Lease, now: Timestamp) {
        let since_end = now.duration_since(lease.expires).unsigned_abs();
        let pause = since_end.clamp(IRREVOCABLE_PAUSE_MIN, PAUSE_MAX);

        self.records.set_timer(view, id, TimerState::Unset, TimerState::Retry(after(now, pause)));
    }
}

/// Returns the text of an error and its cause, shortened to fit into a lease record. Only operators
/// see this text.
fn error_text(error: &logical::Error) -> String {
    let mut text = error.with_cause();
    text.truncate(text.floor_char_boundary(ERROR_BYTES_MAX));
    text
}
