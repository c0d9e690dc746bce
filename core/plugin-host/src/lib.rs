//! Loads, opens and reloads the providers of storages, HA locks and seals.
//!
//! A provider is either linked into the server or comes from the file of a `plugin` stanza. A file
//! is a native library with a C ABI, or a WASM component that runs in a sandbox. [`Catalog`] finds
//! a provider by kind and label. [`Runtime`] opens providers, measures their calls and replaces
//! plugins by new versions while the server runs. Start with `catalog.rs`, `load.rs` and
//! `runtime.rs`.
//!
//! - `stanza.rs`, `spec.rs`: the `plugin` stanza, with grants and limits.
//! - `file.rs`, `load_error.rs`: checks of a plugin's file, and their errors.
//! - `native.rs`: loader for libraries. It contains the only unsafe code of this crate.
//! - `wasm.rs`: loader for components.
//! - `report.rs`, `telemetry.rs`: conformance report, log lines and metrics of a plugin.

mod catalog;
mod error;
mod file;
mod host_version;
mod instances;
mod kind;
mod load;
mod load_error;
#[cfg(all(feature = "native", target_os = "linux"))]
mod native;
mod report;
mod runtime;
mod spec;
mod stanza;
#[cfg(any(feature = "native", feature = "wasm"))]
mod telemetry;
#[cfg(feature = "wasm")]
mod wasm;

#[cfg(feature = "wasm")]
pub use crate::wasm::ComponentError;
pub use crate::{
    catalog::Catalog,
    error::Error,
    file::FILE_BYTES_MAX,
    host_version::HostVersion,
    kind::ProviderKind,
    load::{check_file, load, load_for},
    load_error::LoadError,
    report::Report,
    runtime::{Change, OpenedStorage, ReloadRequest, ReloadResult, Runtime},
    spec::{GrantTls, Loaded, Loader, PluginLimits, PluginSpec, SandboxGrant},
};
