//! Expiry of leases, and retries after errors of backends.

use std::time::Duration;

use jiff::Timestamp;
use logical::{Code, Result, View};

use crate::{
    Leases,
    intent::Budget,
    lease::{
        Lease, LeaseState, LeaseSubject,
        timers::{LeaseId, TimerState},
    },
    time::after,
};

/// Number of failed revocations after which a lease is irrevocable.
pub(crate) const TRIES_MAX: u32 = 6;

/// Pause before the first retry of a failed lease revocation. Each further pause is twice as long.
const PAUSE: Duration = Duration::from_secs(10);

/// Maximum length of the error in the record of a lease, in bytes.
const ERROR_BYTES_MAX: usize = 1024;

/// Expiry of leases. The background worker of the node repeats these steps:
///
/// 1. [`due`](Self::due) returns the leases that have expired.
/// 2. [`expire`](Self::expire) ends each of them in its own transaction.
/// 3. If `expire` fails, [`failed`](Self::failed) notes this in a new transaction.
/// 4. If a commit fails, [`retry_at`](Self::retry_at) sets a new timer.
/// 5. The worker waits until [`next_due`](Self::next_due), or until [`changed`](Self::changed)
///    returns.
impl Leases {
    /// Removes the timers of up to `max` expired leases, and returns the IDs of these leases.
    pub fn due(&self, now: Timestamp, max: usize) -> Vec<LeaseId> {
        self.records.timers.due(now, max)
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
        if lease.expires > now {
            let (timers, id) = (self.records.timers.clone(), LeaseId::clone(id));
            let timer_state = super::records::timer_state(&lease);
            view.on_commit(Box::new(move || timers.set(&id, TimerState::Unset, timer_state)));
            return Ok(());
        }
        match &lease.subject {
            LeaseSubject::Token => {
                self.end_token(view, (id, &lease), now, &mut Budget::full()).await
            }
            LeaseSubject::Secret(internal) => {
                self.mounts.revoke(view, &lease, internal).await?;
                self.records.remove(view, id, &lease)
            }
        }
    }

    /// Notes that a lease could not be ended, and sets a timer for the next try.
    pub async fn failed(
        &self,
        view: &dyn View,
        id: &LeaseId,
        error: &logical::Error,
        now: Timestamp,
    ) -> Result<()> {
        let Some(lease) = self.records.get(view, id).await? else { return Ok(()) };
        if matches!(error.code, Code::Conflict | Code::Unavailable | Code::Sealed | Code::Standby) {
            // The store or this node failed, not the backend, so this does not count as a failed
            // revocation.
            self.retry_after(view, id, after(now, PAUSE));
            return Ok(());
        }
        let tries = match &lease.state {
            LeaseState::Forced => return self.records.remove(view, id, &lease),
            LeaseState::Live => 1,
            LeaseState::Failing { tries, .. } => tries + 1,
            LeaseState::Irrevocable { .. } => return Ok(()),
        };
        let error = brief(error);
        let state = match tries < TRIES_MAX {
            true => LeaseState::Failing { tries, error },
            false => LeaseState::Irrevocable { error },
        };
        let retry = matches!(state, LeaseState::Failing { .. });
        self.records.update(view, id, &lease, &Lease { state, ..lease.clone() })?;
        if retry {
            self.retry_after(view, id, after(now, PAUSE * 2u32.saturating_pow(tries - 1)));
        }
        Ok(())
    }

    fn retry_after(&self, view: &dyn View, id: &LeaseId, at: Timestamp) {
        let (timers, id) = (self.records.timers.clone(), LeaseId::clone(id));
        view.on_commit(Box::new(move || timers.set(&id, TimerState::Unset, TimerState::At(at))));
    }
}

/// Returns the text of an error and its cause, shortened to fit into a lease record. Only operators
/// see this text.
fn brief(error: &logical::Error) -> String {
    let mut text = match &error.source {
        Some(source) => format!("{error}: {source}"),
        None => error.to_string(),
    };
    let end = (0..=ERROR_BYTES_MAX).rev().find(|&end| text.is_char_boundary(end)).unwrap_or(0);
    text.truncate(end);
    text
}
