//! Time limits that have no configuration key. The tests of `node` replace those in [`Waits`].

use std::time::Duration;

/// Maximum duration of one attempt at the background work of an intent.
pub(crate) const ATTEMPT_TIME: Duration = Duration::from_secs(60);

/// Times for which an activation waits for other clusters and systems.
#[derive(Clone, Copy)]
pub struct Waits {
    /// Time for which a request to a performance secondary waits until a change set is applied.
    pub change_set: Duration,
    /// Time for which a performance secondary waits for a certain commit of its primary.
    pub primary_commit: Duration,
    /// Maximum time for which DR secondaries delay a task that changes another system.
    pub dr_secondaries: Duration,
    /// Time for which a call to another system from an earlier activation may still take effect.
    pub late_call: Duration,
    /// Returns the time after which the renewal or revocation of a lease fails, by type of mount.
    pub lease_call: fn(&str) -> Duration,
    /// Time after which the remaining leases of a revocation cause a warning.
    pub revocation_warning: Duration,
}

impl Default for Waits {
    fn default() -> Self {
        Self {
            change_set: Duration::from_secs(10),
            primary_commit: Duration::from_secs(2),
            dr_secondaries: Duration::from_secs(10),
            late_call: ATTEMPT_TIME,
            lease_call: |_| Duration::from_secs(30),
            revocation_warning: Duration::from_secs(10),
        }
    }
}
