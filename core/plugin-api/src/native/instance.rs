//! An opened provider and its running calls.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use tokio::sync::oneshot;

use crate::{
    Capabilities, Error, HaLock, Opened, Result, Seal, Storage, channel::PluginRuntime,
    native::Plugin,
};

/// An opened provider in a native plugin. The handle of the ABI points to it.
pub(super) struct Instance {
    pub(super) plugin: &'static Plugin,
    pub(super) opened: Opened,
    /// The capabilities of the storage, or the basic ones if there is no storage.
    pub(super) capabilities: Capabilities,
    /// Channels that cancel the provider's running calls, by `op_id`.
    running: Mutex<HashMap<u64, oneshot::Sender<()>>>,
    /// Keeps the plugin's runtime alive while the instance is open.
    _runtime: Option<Arc<PluginRuntime>>,
}

impl Instance {
    pub(super) fn new(plugin: &'static Plugin, opened: Opened) -> Self {
        let capabilities = match &opened.storage {
            Some(storage) => storage.capabilities(),
            None => Capabilities::basic(),
        };

        let runtime = plugin.runtime.upgrade();
        Self { plugin, opened, capabilities, running: Mutex::default(), _runtime: runtime }
    }

    /// Registers a running call to the provider. The returned receiver completes when the call is
    /// cancelled.
    pub(super) fn begin(&self, op_id: u64) -> oneshot::Receiver<()> {
        let (cancel, cancelled) = oneshot::channel();
        self.running().insert(op_id, cancel);
        cancelled
    }

    /// Unregisters a provider call that has ended.
    pub(super) fn end(&self, op_id: u64) {
        self.running().remove(&op_id);
    }

    /// Cancels a call to the provider if it is running.
    pub(super) fn cancel(&self, op_id: u64) {
        if let Some(cancel) = self.running().remove(&op_id) {
            // The call may have ended in the meantime.
            let _ = cancel.send(());
        }
    }

    fn running(&self) -> MutexGuard<'_, HashMap<u64, oneshot::Sender<()>>> {
        self.running.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn storage(&self) -> Result<&dyn Storage> {
        self.opened.storage.as_deref().ok_or_else(|| Error::unsupported("storage"))
    }

    pub(super) fn ha_lock(&self) -> Result<&dyn HaLock> {
        self.opened.ha_lock.as_deref().ok_or_else(|| Error::unsupported("ha-lock"))
    }

    pub(super) fn seal(&self) -> Result<&dyn Seal> {
        self.opened.seal.as_deref().ok_or_else(|| Error::unsupported("seal"))
    }
}
