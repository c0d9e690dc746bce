//! The plugin's side of the C ABI: exports a [`Provider`] through the function tables.
//!
//! The server calls these functions on threads that belong to the plugin. Each call runs the
//! provider's future to its end on that thread, so a provider may block without harming others.
//! Tasks, timers and connections of the provider run on a tokio runtime that the plugin owns.
//!
//! - `call.rs`: one call, from its arguments to its completion. `instance.rs`: an opened provider.
//! - `functions.rs`: the functions of the contracts. `arguments.rs`: conversion of their arguments.
//! - `answer.rs`: conversion of their results. `port.rs`: the messages of the channel.
//! - `host.rs`: the functions of the server. `log.rs`: sends log events and panics to the server.
//! - `in_process.rs`: lets tests export a provider without a library.
//!
//! Rules such as R3 are those of the C header, `include/strongroom_plugin.h`.

#![expect(unsafe_code, reason = "a C ABI consists of raw pointers and function tables")]

use std::{
    ffi::{CStr, c_char, c_void},
    panic::catch_unwind,
    ptr,
    sync::{Arc, OnceLock, Weak},
};

use tokio::runtime;

use crate::{
    Provider, Settings,
    abi::{self, SrBytes, SrCall, SrChannel, SrHost, SrPlugin, SrPort, SrSetting, struct_size},
    channel::{Channel, PluginRuntime},
    native::{
        arguments::{read, settings_of},
        call::{Effect, IncomingCall},
        instance::Instance,
    },
};

mod answer;
mod arguments;
mod call;
mod functions;
mod host;
#[cfg(feature = "in-process")]
#[doc(hidden)]
pub mod in_process;
#[deny(unsafe_code)]
mod instance;
#[deny(unsafe_code)]
mod log;
mod port;

pub use host::Host;

/// Maximum number of worker threads of the plugin's runtime.
const WORKER_THREADS_MAX: u32 = 16;

/// Global state of the native plugin that this library exports.
static PLUGIN: OnceLock<Plugin> = OnceLock::new();

static CHANNEL: SrChannel = SrChannel {
    struct_size: struct_size::<SrChannel>(),
    reserved: 0,
    connect: Some(connect),
    open_object: Some(open_object),
};

/// The provider that a library exports, with its connections to the server.
struct Plugin {
    host: Host,
    provider: &'static dyn Provider,
    /// The runtime ends when the server has released the provider and closed all instances.
    runtime: Weak<PluginRuntime>,
    channel: &'static Channel,
}

/// Implements the entry point that [`export!`](crate::export) defines. Returns null on failure.
///
/// # Safety
///
/// `host` is null or points to a host table that stays valid until the process ends.
#[doc(hidden)]
pub unsafe fn enter(
    host: *const SrHost,
    manifest: &'static [u8],
    provider: fn() -> Box<dyn Provider>,
) -> *const SrPlugin {
    let start = || {
        // SAFETY: the caller's promise.
        let host = Host::new(unsafe { read(host) }?);
        let plugin =
            Plugin::new(host, provider(), runtime::Builder::new_multi_thread().enable_all());
        PLUGIN.set(plugin?).ok()?;

        log::install();
        Some(function_table(manifest))
    };
    catch_unwind(start).ok().flatten().unwrap_or(ptr::null())
}

/// Returns the interface to the server that loaded this native plugin, or `None` outside of a
/// server.
pub fn host() -> Option<&'static Host> {
    plugin().map(|plugin| &plugin.host)
}

/// Returns the plugin of this library, for the functions that get no instance handle. In the
/// simulation, returns the plugin of the current machine.
fn plugin() -> Option<&'static Plugin> {
    #[cfg(feature = "in-process")]
    if let Some(plugin) = in_process::plugin() {
        return Some(plugin);
    }
    PLUGIN.get()
}

/// Returns the result of the entry point. It is never freed.
fn function_table(manifest: &'static [u8]) -> *const SrPlugin {
    Box::leak(Box::new(SrPlugin {
        struct_size: struct_size::<SrPlugin>(),
        abi_major: abi::ABI_MAJOR,
        abi_minor: abi::ABI_MINOR,
        flags: abi::HAS_CHANNEL,
        reserved: 0,
        manifest: SrBytes::of(manifest),
        open: Some(open),
        close: Some(close),
        cancel: Some(cancel),
        query: Some(query),
    }))
}

impl Plugin {
    /// Starts the plugin's runtime, and creates its end of the channel. Logs the cause and returns
    /// `None` if the runtime cannot start.
    fn new(
        host: Host,
        provider: Box<dyn Provider>,
        builder: &mut runtime::Builder,
    ) -> Option<Self> {
        builder.worker_threads(host.worker_threads().clamp(1, WORKER_THREADS_MAX) as usize);
        builder.thread_name(format!("plugin-{}", provider.name()));

        let runtime = match builder.build() {
            Ok(runtime) => Arc::new(PluginRuntime::new(runtime)),
            Err(error) => {
                let message = format!("the plugin cannot start its runtime: {error}");
                host.log(abi::LOG_ERROR, "plugin", &message);
                return None;
            }
        };

        let provider = Box::leak(provider);
        let channel = Channel::of_plugin(provider, Arc::clone(&runtime));
        Some(Self { host, provider, runtime: Arc::downgrade(&runtime), channel })
    }
}

/// Returns the function table with this name, or null if the name or the major version is unknown.
unsafe extern "C" fn query(name: *const c_char, major: u32) -> *const c_void {
    if name.is_null() || major != u32::from(abi::ABI_MAJOR) {
        return ptr::null();
    }
    // SAFETY: the server passes a string that ends in NUL.
    match unsafe { CStr::from_ptr(name) }.to_bytes() {
        b"storage" => ptr::from_ref(&functions::STORAGE).cast(),
        b"ha-lock" => ptr::from_ref(&functions::HA_LOCK).cast(),
        b"seal" => ptr::from_ref(&functions::SEAL).cast(),
        b"channel" => ptr::from_ref(&CHANNEL).cast(),
        _ => ptr::null(),
    }
}

/// Opens the provider with the settings of a stanza, and answers with the handle of the new
/// instance.
unsafe extern "C" fn open(settings: *const SrSetting, n: usize, call: *const SrCall) {
    let Some(plugin) = plugin() else { return };
    // SAFETY: R3 of the header, the arguments are valid.
    let Some(call) = (unsafe { IncomingCall::new(plugin, call, Effect::Reads) }) else { return };
    // SAFETY: as above.
    let settings = unsafe { settings_of(settings, n) };

    let result = call.run(async {
        let opened = plugin.provider.open(Settings::new(settings?)).await?;
        Ok(Arc::new(Instance::new(plugin, opened)))
    });
    call.complete(&result);
}

/// Connects the channel to the server's port. Returns the plugin's port, or null on failure.
unsafe extern "C" fn connect(server: *const SrPort) -> *const SrPort {
    match plugin() {
        // SAFETY: the server's port stays valid until the process ends.
        Some(plugin) if unsafe { plugin.channel.connect(server) } => plugin.channel.port(),
        _ => ptr::null(),
    }
}

/// Answers with an instance handle for a backend that a call through the channel has opened.
unsafe extern "C" fn open_object(object: u64, call: *const SrCall) {
    let Some(plugin) = plugin() else { return };
    // SAFETY: R3 of the header, the arguments are valid.
    let Some(call) = (unsafe { IncomingCall::new(plugin, call, Effect::Reads) }) else { return };

    let result = call.run(async {
        let opened = plugin.channel.opened(object)?;
        Ok(Arc::new(Instance::new(plugin, opened)))
    });
    call.complete(&result);
}

/// Closes the storage of an instance, if it has one, and frees the handle.
unsafe extern "C" fn close(h: *mut c_void, call: *const SrCall) {
    // SAFETY: R7 of the header. `open` made the handle with `Arc::into_raw`, and the server does not
    // use it after this call.
    let instance = unsafe { Arc::from_raw(h.cast::<Instance>()) };
    // SAFETY: R3 of the header, the arguments are valid.
    let call = unsafe { IncomingCall::new(instance.plugin, call, Effect::Reads) };
    let Some(call) = call else { return };

    let result = call.run(async move {
        match &instance.opened.storage {
            Some(storage) => storage.close().await,
            None => Ok(()),
        }
    });
    call.complete(&result);
}

/// Cancels a running call of an instance. The call still completes, as R5 requires.
unsafe extern "C" fn cancel(h: *mut c_void, op_id: u64) {
    // SAFETY: the server keeps the instance open during this call.
    if let Some(instance) = unsafe { h.cast::<Instance>().as_ref() } {
        instance.cancel(op_id);
    }
}
