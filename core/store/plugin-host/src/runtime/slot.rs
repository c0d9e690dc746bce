//! Holds the open instance of a storage, and lets a reload replace it while calls are running.

use std::{sync::Arc, time::Duration};

use arc_swap::ArcSwapOption;
use plugin_api::{Error, ErrorKind, Op, Result, Storage};
use tokio::{
    sync::{Notify, watch},
    time::{error::Elapsed, timeout},
};

/// Holds the current generation of an open storage.
pub(super) struct Slot {
    /// The plugin in use. `None` while its old version is closed and the new one is not open yet.
    current: ArcSwapOption<Generation>,
    /// Wakes the calls that wait while `current` is `None`.
    filled: Notify,
}

/// One open instance of the storage, until a reload replaces it. Each running call holds a
/// reference.
pub(super) struct Generation {
    pub(super) plugin: Arc<dyn Storage>,
    /// Sends nothing. Its channel closes when the last running call drops this generation.
    alive: watch::Sender<()>,
}

impl Slot {
    pub(super) fn new(plugin: Arc<dyn Storage>) -> Self {
        Self { current: ArcSwapOption::new(Some(Generation::new(plugin))), filled: Notify::new() }
    }

    /// Returns the current version of the plugin for a new call. If no version is in service, waits
    /// for one until the call's deadline.
    pub(super) async fn current(&self, op: Op) -> Result<Arc<Generation>> {
        if let Some(generation) = self.current.load_full() {
            return Ok(generation);
        }

        let waiting = async {
            loop {
                // Created before the check, so that no notification in between is lost.
                let filled = self.filled.notified();
                if let Some(generation) = self.current.load_full() {
                    return generation;
                }
                filled.await;
            }
        };
        timeout(op.remaining(), waiting).await.map_err(|_elapsed| {
            Error::new(ErrorKind::Unavailable, "the plugin is being replaced by a new version")
        })
    }

    /// Returns the plugin in use, or `None` if none is open. The returned reference does not count
    /// as a running call.
    pub(super) fn plugin(&self) -> Option<Arc<dyn Storage>> {
        self.current.load_full().map(|generation| Arc::clone(&generation.plugin))
    }

    /// Sends new calls to another plugin. Returns the old generation, whose calls may still run.
    pub(super) fn replace(&self, plugin: Arc<dyn Storage>) -> Option<Arc<Generation>> {
        let old = self.current.swap(Some(Generation::new(plugin)));
        self.filled.notify_waiters();
        old
    }

    /// Takes the plugin out of service once its calls have ended. New calls wait. If the running
    /// calls do not end within `time_max`, the plugin stays.
    pub(super) async fn empty(&self, time_max: Duration) -> Result<(), Elapsed> {
        let Some(old) = self.current.swap(None) else { return Ok(()) };
        let plugin = Arc::clone(&old.plugin);

        let waited = old.wait_for_calls(time_max).await;
        if waited.is_err() {
            self.replace(plugin);
        }
        waited
    }
}

impl Generation {
    fn new(plugin: Arc<dyn Storage>) -> Arc<Self> {
        Arc::new(Self { plugin, alive: watch::Sender::new(()) })
    }

    /// Waits for the running calls of a generation that has left its slot.
    pub(super) async fn wait_for_calls(self: Arc<Self>, time_max: Duration) -> Result<(), Elapsed> {
        let mut alive = self.alive.subscribe();
        // The channel cannot close while this function holds a reference to the generation.
        drop(self);
        timeout(time_max, alive.changed()).await.map(drop)
    }
}
