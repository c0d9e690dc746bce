//! The server's side of the C ABI: loads a native plugin and calls its functions.
//!
//! The functions run on threads that belong to the plugin, so a plugin that blocks or loops delays
//! only the requests that wait for it. A library is never unloaded. Its [`Library`] and its host
//! table therefore live until the process ends, but its threads end once it is no longer used.
//!
//! - `image.rs`: checks of the file before it is loaded.
//! - `tables.rs`: the plugin's function tables. `host.rs`: the functions that a plugin may call.
//! - `call.rs`: the functions of the contracts with their arguments and results as Rust types.
//! - `arguments.rs`: conversion of arguments to the ABI. `answer.rs`: conversion of results.
//! - `packed.rs`: decoding of the packed lists in answers.
//! - `check.rs` in the crate root: validation of answers, and the limits on them.
//! - `library.rs`: a loaded library, and the execution of its calls: deadlines, cancellation,
//!   answers. `threads.rs`: the threads on which the calls run.
//! - `instance.rs`: an opened instance, which is closed after its last call.
//! - `provider.rs`, `storage.rs`, `ha_lock.rs`, `seal.rs`: the contracts, implemented by calls. The
//!   calls of a clustered backend use `plugin_api::channel`.
//! - `in_process.rs`: connects a linked provider through the ABI, for the simulation.
//!
//! `library.rs`, `arguments.rs` and `instance.rs` use each other on purpose. The library owns the
//! arguments of pending calls, and the arguments keep their instance open. A dropped instance asks
//! the library to close it.
//!
//! Rules such as R3 are those of the C header, `core/plugin-api/include/strongroom_plugin.h`.

#![expect(unsafe_code, reason = "a C ABI consists of raw pointers and function tables")]

use std::{
    ffi::c_int,
    os::fd::AsRawFd,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use libloading::os::unix;
use plugin_api::{
    Manifest,
    abi::{self, SrHost, SrPlugin},
};

use crate::{
    HostVersion, LoadError, LoadedPlugin, Loader, PluginSpec, ProviderKind, SandboxGrant,
    file::PluginFile,
    native::{
        library::Library,
        provider::NativeProvider,
        tables::{Tables, refused},
    },
};

mod answer;
#[deny(unsafe_code)]
mod arguments;
#[deny(unsafe_code)]
mod call;
#[deny(unsafe_code)]
mod ha_lock;
mod host;
#[deny(unsafe_code)]
pub(crate) mod image;
#[cfg(feature = "in-process")]
pub(crate) mod in_process;
#[deny(unsafe_code)]
mod instance;
#[deny(unsafe_code)]
mod library;
#[deny(unsafe_code)]
mod packed;
#[deny(unsafe_code)]
mod provider;
#[deny(unsafe_code)]
mod seal;
#[deny(unsafe_code)]
mod storage;
mod tables;
#[deny(unsafe_code)]
mod threads;

/// Flag of `dlopen` that keeps a library in memory. Linux uses this value on all machines, but
/// POSIX does not define it.
const RTLD_NODELETE: c_int = 0x1000;

/// Maximum number of loaded libraries that contain a Go runtime.
///
/// The signal handler of each runtime forwards a fault to the previously loaded one. Each step
/// takes 272 bytes of the 32 KiB signal stack on x86-64. With 110 runtimes, a nil pointer in the
/// first one would overflow that stack and end the process.
const GO_RUNTIMES_MAX: usize = 32;

/// The only function that a plugin exports. It takes the server's table and returns the plugin's.
type EntryPoint = unsafe extern "C" fn(*const SrHost) -> *const SrPlugin;

/// Returns all errors of a plugin's library and its stanza. No code of the library runs.
pub(crate) fn check(spec: &PluginSpec, bytes: &[u8]) -> Vec<LoadError> {
    let kind = image::manifest(bytes).and_then(|manifest| check_kind(spec.kind, &manifest));
    let results = [kind, check_trust(spec), check_grants(spec)];
    results.into_iter().filter_map(Result::err).collect()
}

/// Loads the library of a native plugin, which then has all rights of the server.
pub(crate) fn load(
    spec: &PluginSpec,
    file: PluginFile,
    host: HostVersion,
) -> Result<LoadedPlugin, LoadError> {
    // All checks come first, because loading runs code of the library and cannot be undone.
    let manifest = image::manifest(&file.bytes)?;
    check_kind(spec.kind, &manifest)?;
    check_trust(spec)?;
    check_grants(spec)?;
    if image::has_go_runtime(&file.bytes) {
        count_go_runtime()?;
    }

    let entry = link(spec, &file)?;
    // SAFETY: the entry point of a plugin, which gets a host table that is never freed.
    let library = unsafe { Library::start(spec, host, &manifest, |table| entry(table)) }?;

    Ok(LoadedPlugin {
        provider: Arc::new(NativeProvider::new(library)),
        manifest,
        digest: file.digest,
        loader: Loader::Native,
        has_open_existing: library.channel.get().is_some(),
        report: None,
        // `load_file` sets this field and `report`.
        tls_digest: [0; 32],
        instances: Arc::new(library),
    })
}

/// Fails unless the stanza has `trust = "full"`.
fn check_trust(spec: &PluginSpec) -> Result<(), LoadError> {
    if spec.trust_full { Ok(()) } else { Err(LoadError::NotTrusted) }
}

/// Rejects grants for which the server would have to add TLS or credentials. A library opens its
/// own connections, so the server cannot do that.
fn check_grants(spec: &PluginSpec) -> Result<(), LoadError> {
    spec.grants.iter().try_for_each(|grant| match grant {
        SandboxGrant::Tcp { name, tls: Some(_), .. } => Err(LoadError::TlsForLibrary(name.clone())),
        SandboxGrant::Key(grant) => Err(LoadError::KeyForLibrary(grant.name.clone())),
        _ => Ok(()),
    })
}

/// Counts an attempt to load a library in Go. Fails if there were too many.
fn count_go_runtime() -> Result<(), LoadError> {
    static COUNT: AtomicUsize = AtomicUsize::new(0);
    if COUNT.fetch_add(1, Ordering::Relaxed) < GO_RUNTIMES_MAX {
        return Ok(());
    }
    Err(LoadError::TooManyGoRuntimes(GO_RUNTIMES_MAX))
}

/// Checks that a plugin file contains the kind of provider that its `plugin` stanza names.
fn check_kind(wanted: ProviderKind, manifest: &Manifest) -> Result<(), LoadError> {
    // A clustered backend must be loaded as a storage, even if only `ha_storage` uses it.
    if wanted != ProviderKind::Storage && crate::declared::is_clustered(manifest) {
        let found = vec![ProviderKind::Storage.to_string()];
        return Err(LoadError::WrongKind { found, wanted: wanted.to_string() });
    }

    let has_kind = manifest.kinds.iter().any(|word| ProviderKind::from_word(word) == Some(wanted));
    if !has_kind {
        let found = manifest.kinds.clone();
        return Err(LoadError::WrongKind { found, wanted: wanted.to_string() });
    }
    Ok(())
}

/// Links a library into the process for good, and returns its entry point.
///
/// The dynamic linker gets a sealed copy of the checked bytes, so a later change of the plugin's
/// file has no effect.
fn link(spec: &PluginSpec, checked: &PluginFile) -> Result<EntryPoint, LoadError> {
    let file = image::sealed_copy(checked).map_err(|error| LoadError::Linker(error.to_string()))?;
    let path = unique_path(&file);
    // The operator knows the path in the stanza, not the path of the copy.
    let linker_error = |error: libloading::Error| {
        LoadError::Linker(error.to_string().replace(&path, &spec.path.to_string_lossy()))
    };

    let flags = unix::RTLD_NOW | unix::RTLD_LOCAL | RTLD_NODELETE;
    // SAFETY: this runs the library's constructors. The operator trusts exactly these bytes.
    let linked = unsafe { unix::Library::open(Some(&path), flags) }.map_err(linker_error)?;

    // SAFETY: the symbol has this type in all plugins of this major version.
    let entry = unsafe { linked.get::<EntryPoint>(abi::ENTRY.as_bytes()) }.map(|symbol| *symbol);
    std::mem::forget(linked);
    entry.map_err(linker_error)
}

/// Returns a path of an open file that no earlier call has returned.
///
/// The dynamic linker identifies libraries by path, and a later file may get the same descriptor.
/// So the path encodes a counter in binary, with `./` for 0 and `/` for 1. Neither changes the file
/// that the path leads to. For example, the counter 2 and the descriptor 7 yield
/// `/proc/self/fd//./7`.
fn unique_path(file: &impl AsRawFd) -> String {
    static COUNT: AtomicUsize = AtomicUsize::new(0);
    let digits = format!("{:b}", COUNT.fetch_add(1, Ordering::Relaxed));

    let separators = digits.replace('0', "./").replace('1', "/");
    format!("/proc/self/fd/{separators}{}", file.as_raw_fd())
}

impl Library {
    /// Calls the entry point of a plugin, and checks the function tables that it returns.
    ///
    /// # Safety
    ///
    /// `enter` returns what the entry point of a plugin with this manifest returns.
    unsafe fn start(
        spec: &PluginSpec,
        host: HostVersion,
        manifest: &Manifest,
        enter: impl FnOnce(*const SrHost) -> *const SrPlugin,
    ) -> Result<&'static Self, LoadError> {
        // The host table points to the library, and the plugin may keep it even if a check fails.
        let library: &'static Self = Box::leak(Box::new(Self::new(spec, manifest)?));
        let table = host::table(library, host);

        // SAFETY: the caller's promise.
        let tables = unsafe { Tables::read(enter(table), spec.kind) }?;
        if !tables.has_manifest(manifest) {
            return Err(refused("its manifest differs from the one in the file"));
        }

        let channel = tables.connect()?;
        if library.is_clustered && channel.is_none() {
            return Err(refused("it is clustered, but has no function table \"channel\""));
        }

        let _ = library.tables.set(tables);
        if let Some(channel) = channel {
            library.channel.get_or_init(|| channel);
        }
        Ok(library)
    }
}
