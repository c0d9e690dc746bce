//! Keeps a program that retries an outdated secret ID from locking out its whole role.
//!
//! The record of an outdated secret ID is soon deleted, so later logins with it look like guesses.
//! A repeated guess tells an attacker nothing new, so it counts towards the lockout only once.

use std::{collections::HashSet, sync::Arc};

use parking_lot::Mutex;
use sdk::View;

use crate::secret::is_uuid;

/// Maximum number of failures that a mount remembers. A forgotten failure counts once more.
const REMEMBERED_MAX: usize = 4096;

/// Hashes of the wrong credentials that this node has counted.
#[derive(Default)]
pub(crate) struct CountedFailures(Arc<Mutex<HashSet<String>>>);

impl CountedFailures {
    /// Reports whether a failed login counts towards a lockout, and remembers it after the commit.
    /// A secret ID that is no UUID cannot be a generated one, and counts each time, as in Vault.
    pub(crate) fn register(&self, view: &dyn View, role_id: &str, secret_id: &str) -> bool {
        if !is_uuid(secret_id) {
            return true;
        }

        let hash =
            [role_id, secret_id].map(|id| hex::encode(crypto::sha256(id.as_bytes()))).concat();
        if self.0.lock().contains(&hash) {
            return false;
        }

        let counted = Arc::clone(&self.0);
        view.on_commit(Box::new(move || {
            let mut counted = counted.lock();
            if counted.len() >= REMEMBERED_MAX {
                counted.clear();
            }
            counted.insert(hash);
        }));
        true
    }
}
