//! Access of a component to the machine. Each import must be harmless or granted, and an instance
//! gets only the granted folders and environment variables.

use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use plugin_api::Manifest;
use tracing::Level;
use wasmtime_wasi::{FsPerms, WasiCtx, WasiCtxBuilder};

use crate::{
    PluginSpec, ProviderKind, SandboxGrant,
    cloud_key::declared_key_grant,
    telemetry::PluginTelemetry,
    wasm::{
        code_cache::private_folder, component_error::ComponentError, log_stream::LogStream,
        outline::Outline,
    },
};

/// Interfaces that every WASM component may import. Without a grant they give access to nothing
/// outside the instance.
const ALWAYS_ALLOWED: &[&str] = &[
    "strongroom:plugin/types",
    "strongroom:plugin/log",
    "strongroom:plugin/metrics",
    "strongroom:plugin/clock",
    "strongroom:plugin/random",
    "wasi:cli/environment",
    "wasi:cli/exit",
    "wasi:cli/stdin",
    "wasi:cli/stdout",
    "wasi:cli/stderr",
    "wasi:cli/terminal-input",
    "wasi:cli/terminal-output",
    "wasi:cli/terminal-stdin",
    "wasi:cli/terminal-stdout",
    "wasi:cli/terminal-stderr",
    "wasi:clocks/monotonic-clock",
    "wasi:clocks/wall-clock",
    "wasi:filesystem/preopens",
    "wasi:filesystem/types",
    "wasi:io/error",
    "wasi:io/poll",
    "wasi:io/streams",
    "wasi:random/insecure",
    "wasi:random/insecure-seed",
    "wasi:random/random",
];
/// Prefix of the socket interfaces. Every component may import them, because the runtimes of some
/// languages, such as Python, always do. Opening a socket needs a `tcp` grant (`tcp.rs`).
const SOCKETS: &str = "wasi:sockets/";
/// WASI interfaces that a plugin may import only with an `http` grant or a key grant.
const HTTP: &[&str] = &["wasi:http/types", "wasi:http/outgoing-handler"];
const HTTP_GRANT: &str = r#"grant "http" "service" { origins = ["https://service.example.com"] }"#;
/// Maximum number of random bytes that a guest may request at once.
const RANDOM_BYTES_MAX: u64 = 64 << 10;

/// The folders and environment variables that every instance of a plugin gets.
#[derive(Debug)]
pub(crate) struct Grants {
    folders: Vec<Folder>,
    environment: Vec<(String, String)>,
}

/// The folder of a grant "dir". The guest sees `path` under `name`.
#[derive(Debug)]
pub(crate) struct Folder {
    pub(crate) name: String,
    pub(crate) path: PathBuf,
    permissions: FsPerms,
}

/// Whether a WASM instance may write to its granted folders.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum FolderAccess {
    AsGranted,
    /// The WASM instance can only read its granted folders, because another plugin or server may be
    /// using one of them.
    ReadOnly,
}

/// Returns an error for each import that is not available to a plugin with this stanza.
pub(crate) fn missing_imports(
    outline: &Outline,
    spec: &PluginSpec,
) -> impl Iterator<Item = ComponentError> {
    outline.imports.iter().filter_map(|import| check_import(import, outline, spec).err())
}

/// Checks that the server provides an imported interface, and that the stanza has the grant that it
/// needs.
fn check_import(import: &str, outline: &Outline, spec: &PluginSpec) -> Result<(), ComponentError> {
    let (name, version) = import.split_once('@').unwrap_or((import, ""));
    let not_provided = |advice| ComponentError::NotProvided { import: import.to_owned(), advice };

    if name.starts_with("wasi:") && !version.starts_with("0.2.") {
        return Err(not_provided("build it for WASI 0.2 (the target wasm32-wasip2)"));
    }
    if ALWAYS_ALLOWED.contains(&name) || name.starts_with(SOCKETS) {
        return Ok(());
    }
    if !HTTP.contains(&name) {
        return Err(not_provided("build it without this import"));
    }

    if spec.grants.iter().any(allows_http) {
        return Ok(());
    }

    // The error shows an example of the missing grant: a key grant if the manifest expects one.
    let manifest = outline.manifest.as_ref().and_then(|section| Manifest::parse(section).ok());
    let grant = manifest.as_ref().and_then(declared_key_grant).unwrap_or_else(|| HTTP_GRANT.into());
    Err(ComponentError::NotGranted { import: import.to_owned(), grant })
}

fn allows_http(grant: &SandboxGrant) -> bool {
    matches!(grant, SandboxGrant::Http { .. } | SandboxGrant::Key(_))
}

impl Grants {
    /// Reads the grants of a `plugin` stanza, and checks that the granted folders and environment
    /// variables exist.
    pub(crate) fn new(spec: &PluginSpec) -> Result<Self, ComponentError> {
        let mut grants = Self { folders: Vec::new(), environment: Vec::new() };
        let code_cache = spec.code_cache.as_deref().and_then(|folder| private_folder(folder).ok());

        for grant in &spec.grants {
            match grant {
                SandboxGrant::Http { .. } | SandboxGrant::Tcp { .. } | SandboxGrant::Key(_) => (),
                SandboxGrant::Dir { name, path, writable } => {
                    let folder = Folder::new(name, path, *writable, code_cache.as_deref())?;
                    grants.folders.push(folder);
                }
                SandboxGrant::Env { variable } => {
                    let Ok(value) = std::env::var(variable) else {
                        return Err(refused("env", variable, "the server has no such variable"));
                    };
                    grants.environment.push((variable.clone(), value));
                }
            }
        }
        Ok(grants)
    }

    /// Returns the folders that the plugin may write to.
    pub(crate) fn writable(&self) -> Vec<&Folder> {
        self.folders.iter().filter(|it| it.permissions == FsPerms::ReadWrite).collect()
    }

    /// Creates the WASI context of a new instance. Its output goes to the server's log.
    pub(crate) fn context(
        &self,
        telemetry: &Arc<PluginTelemetry>,
        access: FolderAccess,
    ) -> wasmtime::Result<WasiCtx> {
        let mut builder = WasiCtxBuilder::new();
        builder
            .stdout(LogStream::new(telemetry.clone(), Level::INFO))
            .stderr(LogStream::new(telemetry.clone(), Level::WARN))
            .envs(&self.environment)
            .max_random_size(RANDOM_BYTES_MAX);

        for folder in &self.folders {
            let permissions = match access {
                FolderAccess::AsGranted => folder.permissions,
                FolderAccess::ReadOnly => FsPerms::ReadOnly,
            };
            builder.preopened_dir(&folder.path, &folder.name, permissions)?;
        }

        // `tcp.rs` has the only sockets that a guest gets.
        builder.allow_tcp(false).allow_udp(false);
        Ok(builder.build())
    }
}

impl Folder {
    /// Checks that a granted folder is readable, and that the guest cannot write to the code cache
    /// through it. `code_cache` must be a path without symbolic links.
    fn new(
        name: &str,
        path: &Path,
        writable: bool,
        code_cache: Option<&Path>,
    ) -> Result<Self, ComponentError> {
        let unusable = |why: io::Error| refused("dir", name, &format!("{}: {why}", path.display()));
        std::fs::read_dir(path).map_err(unusable)?;
        let canonical = path.canonicalize().map_err(unusable)?;

        let overlaps = |other: &Path| other.starts_with(&canonical) || canonical.starts_with(other);
        if writable && code_cache.is_some_and(overlaps) {
            let why = "the server keeps compiled plugins there, which run outside the \
                       sandbox; choose another \"plugin_cache_directory\"";
            return Err(refused("dir", name, why));
        }

        let permissions = if writable { FsPerms::ReadWrite } else { FsPerms::ReadOnly };
        Ok(Self { name: name.to_owned(), path: path.to_owned(), permissions })
    }
}

/// Returns the time after which the kernel must stop retransmitting the data of a plugin's
/// connections.
///
/// For a storage or an HA lock this time is short, because a late write could undo a newer one. A
/// late request of a seal does no harm, so its connections may outlast a short outage.
pub(crate) fn delay_max(spec: &PluginSpec) -> Duration {
    const FOR_SEALS: Duration = Duration::from_secs(40);

    if spec.kind == ProviderKind::Seal { FOR_SEALS } else { dial::WRITE_DELAY_MAX }
}

/// Returns the error for a grant that cannot be used.
pub(crate) fn refused(kind: &str, name: &str, why: &str) -> ComponentError {
    ComponentError::Grant { grant: format!("\"{kind}\" \"{name}\""), why: why.to_owned() }
}
