//! Counts the detached calls of each mount. The data of a disabled mount stays until they have
//! ended, because the secret of such a call must then be revoked. A staging mount likewise stays
//! while a request fills it.

use std::collections::HashSet;

use fair::{KeyedLimiter, Ticket};
use parking_lot::Mutex;

/// The mounts that requests use outside their transactions.
#[derive(Default)]
pub struct DetachedCalls {
    /// The running detached calls, by the UUID of their mount.
    pub(crate) running: KeyedLimiter,
    /// Data prefixes of the staging mounts that are in use.
    pub staging: Mutex<HashSet<String>>,
}

impl DetachedCalls {
    /// Counts a call until the result is dropped.
    pub fn begin(&self, mount: &str) -> Ticket {
        self.running.enter(mount)
    }
}
