//! Loader for plugins that are WASM components. They run in a sandbox and can use only the
//! resources that their stanza grants. The running code of a component is called the guest.
//!
//! ```text
//! load      outline → grants → compile → link      once; no code of the component runs
//! open      pool → instance → `open`
//! call      contract → pool → instance → guest → checked answer
//! ```
//!
//! An instance serves one call at a time. After a trap, a timeout or an exhausted limit it is
//! dropped, and the next call gets a new one.
//!
//! - `outline.rs`, `component_error.rs`: imports and exports of a file, and errors of loading it.
//! - `grants.rs`, `folders.rs`, `http.rs`, `tcp.rs`, `grant_tls.rs`, `addresses.rs`: access to the
//!   machine and the network. `key_grant.rs`: requests for a key in a cloud.
//! - `limits.rs`: limits on memory and resources. `log_stream.rs`, `backtrace.rs`: the output and
//!   the traps of a guest in the server's log.
//! - `component.rs`, `engine.rs`, `bindings.rs`: the compiled component and its interfaces.
//!   `compiler.rs`, `code_cache.rs`: its compilation, and its compiled code on disk.
//! - `instance.rs`, `host_state.rs`: one instance, and the host's state for it. `linker.rs`: the
//!   functions of the host that it can call.
//! - `pool.rs`, `worker.rs`, `counters.rs`: the instances of a provider, the threads they run on,
//!   and their number.
//! - `provider.rs`, `storage.rs`, `ha_lock.rs`, `seal.rs`: the contracts.
//! - `exports.rs`: the exported interfaces of an instance.
//! - `convert.rs`: conversion between the types of WIT and Rust.
//! - `check.rs` in the crate root: validation of answers, and the limits on them.

mod addresses;
mod backtrace;
mod bindings;
mod code_cache;
mod compiler;
mod component;
mod component_error;
mod convert;
mod counters;
mod engine;
mod exports;
mod folders;
mod grant_tls;
mod grants;
mod ha_lock;
mod host_state;
mod http;
mod instance;
mod key_grant;
mod limits;
mod linker;
mod log_stream;
mod outline;
mod pool;
mod provider;
mod seal;
mod storage;
mod tcp;
mod worker;

use std::sync::Arc;

use plugin_api::{Manifest, manifest::WASM_SECTION};

pub use crate::wasm::component_error::ComponentError;
use crate::{
    LoadError, LoadedPlugin, Loader, PluginSpec,
    concurrency::ConcurrencyLimit,
    file::PluginFile,
    telemetry::PluginTelemetry,
    wasm::{component::CompiledComponent, outline::Outline, provider::WasmProvider},
};

/// Loads a WASM component: checks its exports, imports and grants, and compiles it. No code of it
/// runs.
pub(crate) fn load(spec: &PluginSpec, file: PluginFile) -> Result<LoadedPlugin, LoadError> {
    let PluginFile { bytes, digest } = file;
    let outline = Outline::read(&bytes)?;
    let manifest = manifest(&spec.name, &outline)?;

    outline.check_exports(spec.kind)?;
    if let Some(error) = grants::missing_imports(&outline, spec).next() {
        return Err(error.into());
    }

    let mut component = CompiledComponent::compile(spec, &bytes)?;
    component.concurrency = ConcurrencyLimit::new(&spec.name, &manifest);

    let instances = component.instances.clone();
    let has_open_existing = component.indices.has_extras();
    let provider = Arc::new(WasmProvider { component: Arc::new(component) });
    Ok(LoadedPlugin {
        provider,
        manifest,
        digest,
        loader: Loader::Wasm,
        has_open_existing,
        report: None,
        // `load_file` sets this field and `report`.
        tls_digest: [0; 32],
        instances,
    })
}

/// Returns all errors of a WASM component and its stanza that can be found without compiling it.
pub(crate) fn check(spec: &PluginSpec, bytes: &[u8]) -> Vec<LoadError> {
    let outline = match Outline::read(bytes) {
        Ok(outline) => outline,
        Err(error) => return vec![error],
    };

    let mut errors = Vec::new();
    errors.extend(manifest(&spec.name, &outline).err());
    errors.extend(outline.check_exports(spec.kind).err().map(LoadError::from));
    errors.extend(grants::missing_imports(&outline, spec).map(LoadError::from));
    errors.extend(check_grants(spec).err().map(LoadError::from));
    errors
}

/// Prepares all grants as a load would, and returns the first error.
fn check_grants(spec: &PluginSpec) -> Result<(), ComponentError> {
    // A limit of 0 lines per second keeps this check out of the log.
    let telemetry = Arc::new(PluginTelemetry::new(&spec.name, 0));

    grants::Grants::new(spec)?;
    http::HttpGrants::new(spec, Arc::clone(&telemetry))?;
    tcp::TcpGrants::new(spec, telemetry)?;
    Ok(())
}

/// Reads the manifest of a component. Without one, the plugin gets this name.
pub(crate) fn read_manifest(name: &str, bytes: &[u8]) -> Result<Manifest, LoadError> {
    manifest(name, &Outline::read(bytes)?)
}

/// Returns the manifest of the plugin file. Without one, it is made from the exports.
fn manifest(name: &str, outline: &Outline) -> Result<Manifest, LoadError> {
    let mut manifest = match &outline.manifest {
        Some(section) => {
            Manifest::parse(section).map_err(|why| LoadError::BadManifest(why.to_string()))?
        }
        None => {
            let mut manifest = Manifest::default();
            name.clone_into(&mut manifest.name);
            manifest.kinds = outline.kinds();
            manifest
        }
    };

    if crate::declared::is_clustered(&manifest) {
        let why = "only a native library can have the placement \"clustered\"";
        return Err(LoadError::BadManifest(why.to_owned()));
    }

    manifest.world.get_or_insert_with(|| outline.world());
    tracing::debug!(plugin = name, section = WASM_SECTION, "read the component's outline");
    Ok(manifest)
}
