//! Entries and listings that the cache keeps for a short time, even if it otherwise excludes them.

use std::{collections::BTreeMap, sync::Arc};

use parking_lot::RwLock;
use plugin_api::{Entry, Page};
use tokio::sync::OnceCell;

/// The pinned keys and folders, each with the result of its first read. A write removes the pins of
/// its key and of the key's folders before it is sent.
#[derive(Default)]
pub(super) struct Pins(RwLock<BTreeMap<&'static str, Arc<FirstRead>>>);

/// The result of the first read of a key, or of the first listing of a folder.
#[derive(Default)]
pub(super) struct FirstRead {
    pub(super) entry: OnceCell<Option<Entry>>,
    pub(super) page: OnceCell<Page>,
}

/// Guard that ends all pins when it is dropped.
#[must_use]
pub struct PinGuard<'a>(&'a Pins);

impl Pins {
    /// Replaces all pins with these keys and folders, which have not been read yet.
    pub(super) fn set(&self, names: &[&'static str]) -> PinGuard<'_> {
        *self.0.write() = names.iter().map(|name| (*name, Arc::default())).collect();
        PinGuard(self)
    }

    pub(super) fn get(&self, name: &str) -> Option<Arc<FirstRead>> {
        self.0.read().get(name).cloned()
    }

    /// Ends the pins of a key and of its folders.
    pub(super) fn forget(&self, key: &str) {
        if !self.0.read().is_empty() {
            self.0.write().retain(|name, _| !key.starts_with(name));
        }
    }

    pub(super) fn clear(&self) {
        self.0.write().clear();
    }
}

impl Drop for PinGuard<'_> {
    fn drop(&mut self) {
        self.0.clear();
    }
}
