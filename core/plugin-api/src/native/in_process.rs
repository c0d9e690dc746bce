//! Exports a provider through the C ABI without a library, for the deterministic simulation.
//!
//! A library finds its plugin in a static variable. The simulation runs many servers in one process,
//! so each of its machines has a variable of its own here.

use std::{
    collections::BTreeMap,
    ptr,
    sync::{Mutex, OnceLock, PoisonError},
};

use tokio::runtime;

use super::{Host, Plugin, arguments::read, function_table};
use crate::{
    Provider,
    abi::{SrHost, SrPlugin},
};

/// Returns the number of the simulated machine on which the calling thread runs.
pub type CurrentMachine = fn() -> usize;

static CURRENT_MACHINE: OnceLock<CurrentMachine> = OnceLock::new();
/// The last plugin of each machine. Only that one can open further instances.
static PLUGINS: Mutex<BTreeMap<usize, &'static Plugin>> = Mutex::new(BTreeMap::new());

/// Works like the entry point of a library. The plugin's runtime has timers, but no sockets.
///
/// # Safety
///
/// `host` is null or points to a host table that stays valid until the process ends.
pub unsafe fn enter(
    host: *const SrHost,
    manifest: &'static [u8],
    provider: Box<dyn Provider>,
    current_machine: CurrentMachine,
) -> *const SrPlugin {
    // SAFETY: the caller's promise.
    let Some(host) = (unsafe { read(host) }) else { return ptr::null() };
    let mut builder = runtime::Builder::new_multi_thread();
    let Some(plugin) = Plugin::new(Host::new(host), provider, builder.enable_time()) else {
        return ptr::null();
    };

    let machine = CURRENT_MACHINE.get_or_init(|| current_machine)();
    let mut plugins = PLUGINS.lock().unwrap_or_else(PoisonError::into_inner);
    plugins.insert(machine, Box::leak(Box::new(plugin)));
    function_table(manifest)
}

/// Returns the plugin of the simulated machine on which the calling thread runs.
pub(super) fn plugin() -> Option<&'static Plugin> {
    let machine = CURRENT_MACHINE.get()?();
    PLUGINS.lock().unwrap_or_else(PoisonError::into_inner).get(&machine).copied()
}
