//! Counts the detached calls of each mount. The data of a disabled mount stays until they have
//! ended, because the secret of such a call must then be revoked. A staging mount likewise stays
//! while a request fills it.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};

use parking_lot::Mutex;

/// The mounts that requests use outside their transactions.
#[derive(Default)]
pub(crate) struct DetachedCalls {
    /// The number of running detached calls, by the UUID of their mount.
    counts: Arc<Mutex<HashMap<String, usize>>>,
    /// Data prefixes of the staging mounts that are in use.
    pub(crate) staging: Mutex<HashSet<String>>,
}

/// A call that counts until this value is dropped.
pub(crate) struct DetachedCall {
    counts: Arc<Mutex<HashMap<String, usize>>>,
    mount: String,
}

impl DetachedCalls {
    pub(crate) fn begin(&self, mount: &str) -> DetachedCall {
        *self.counts.lock().entry(mount.to_owned()).or_default() += 1;
        DetachedCall { counts: Arc::clone(&self.counts), mount: mount.to_owned() }
    }

    pub(crate) fn has_any(&self) -> bool {
        !self.counts.lock().is_empty()
    }

    pub(crate) fn has_any_of(&self, mount: &str) -> bool {
        self.counts.lock().contains_key(mount)
    }
}

impl Drop for DetachedCall {
    fn drop(&mut self) {
        let mut counts = self.counts.lock();
        match counts.get_mut(&self.mount) {
            Some(count @ 2..) => *count -= 1,
            _ => drop(counts.remove(&self.mount)),
        }
    }
}
