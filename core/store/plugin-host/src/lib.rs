//! Loads, opens and reloads the providers of storages, HA locks and seals.
//!
//! A provider is either linked into the server or comes from the file of a `plugin` stanza
//! (`stanza.rs`, `spec.rs`). After the checks in `file.rs`, `wasm.rs` loads a sandboxed WASM
//! component, or `native.rs` loads a library with a C ABI. Only the native loader contains unsafe
//! code. [`Catalog`] finds a provider by kind and label. [`Runtime`] opens providers, measures
//! their calls and replaces plugins by new versions while the server runs. `report.rs` and
//! `telemetry.rs` handle the conformance report, the log lines and the metrics of a plugin.
//! Through `cloud_key.rs`, the server supplies the credentials for the cloud keys that plugins are
//! granted.
//!
//! Start with `catalog.rs`, `load.rs` and `runtime.rs`.

mod cache_folder;
mod catalog;
#[cfg(any(feature = "native", feature = "wasm"))]
mod check;
mod cloud_key;
#[cfg(any(feature = "native", feature = "wasm"))]
mod concurrency;
mod declared;
mod describe;
mod error;
mod file;
mod ha_enabled;
mod hcl_string;
mod host_version;
mod instances;
mod kind;
mod load;
mod load_error;
#[cfg(all(feature = "native", target_os = "linux"))]
mod native;
mod own_thread;
mod progress;
mod quiet;
mod redaction;
mod report;
mod runtime;
mod spec;
mod stanza;
#[cfg(any(feature = "native", feature = "wasm"))]
mod telemetry;
#[cfg(feature = "wasm")]
mod wasm;

#[cfg(all(feature = "in-process", target_os = "linux"))]
pub use crate::native::in_process::through_abi;
#[cfg(feature = "wasm")]
pub use crate::wasm::ComponentError;
pub use crate::{
    cache_folder::cache_folder,
    catalog::Catalog,
    cloud_key::{CloudKey, KeyGrant, KeyOpener, KeyService, set_key_opener},
    describe::{PluginDescription, describe},
    error::Error,
    file::FILE_BYTES_MAX,
    hcl_string::hcl_string,
    host_version::HostVersion,
    kind::ProviderKind,
    load::{check_file, load, load_for},
    load_error::LoadError,
    own_thread::on_own_thread,
    progress::log_progress,
    quiet::{is_quiet, quietly},
    redaction::Redaction,
    report::ReportSummary,
    runtime::{
        Change, OpenedStorage, ProviderInUse, Refusal, Runtime, StagedProviders, StagedSeal,
    },
    spec::{GrantTls, LoadedPlugin, Loader, PluginLimits, PluginSpec, SandboxGrant, TcpTls},
    stanza::WrittenGrant,
};
