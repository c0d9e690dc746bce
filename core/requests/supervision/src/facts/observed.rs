//! Conditions that tasks find by a call, such as those of the disk and the certificates.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use sys::{Condition, Fault};

/// Maximum number of conditions of one check. Heartbeats carry them, and have a limit.
const CONDITIONS_MAX: usize = 8;

/// What the checks have found.
#[derive(Default)]
pub struct Observed {
    /// The last result of each check, by its name.
    results: Mutex<BTreeMap<&'static str, Vec<Condition>>>,
}

impl Observed {
    /// Replaces the result of a check, and logs the conditions that begin or end.
    pub fn replace(&self, source: &'static str, mut found: Vec<Condition>) {
        found.truncate(CONDITIONS_MAX);
        let before = self.results.lock().insert(source, found.clone()).unwrap_or_default();
        // A message may contain a figure that changes.
        let lacks = |list: &[Condition], it: &Condition| {
            !list.iter().any(|other| other.code == it.code && other.subject == it.subject)
        };
        for new in found.iter().filter(|it| lacks(&before, it)) {
            tracing::warn!(condition = new.code, "{}", new.sentence());
        }
        for old in before.iter().filter(|it| lacks(&found, it)) {
            tracing::info!(condition = old.code, "the condition has ended");
        }
    }

    pub fn has(&self, fault: Fault) -> bool {
        self.results.lock().values().flatten().any(|condition| condition.is(fault))
    }

    pub(crate) fn all(&self) -> Vec<Condition> {
        self.results.lock().values().flatten().cloned().collect()
    }
}
