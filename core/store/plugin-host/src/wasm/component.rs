//! A component, compiled and linked once. All its instances are created from it.

use std::{sync::Arc, time::Instant};

use plugin_api::{Error, ErrorKind};
use wasmtime::component::{Component, InstancePre, ResourceTable};
use wasmtime_wasi_http::WasiHttpCtx;

use crate::{
    PluginLimits, PluginSpec, ProviderKind,
    concurrency::ConcurrencyLimit,
    telemetry::{PluginTelemetry, truncated},
    wasm::{
        code_cache::CacheEntry,
        compiler,
        component_error::ComponentError,
        counters::Counters,
        engine::engine,
        exports::Indices,
        grants::{FolderAccess, Grants},
        host_state::HostState,
        http::{HttpGrants, HttpHooks},
        limits::{MemoryLimiter, RESOURCES_MAX},
        linker::linker,
        tcp::{TcpAccess, TcpGrants},
    },
};

/// A compiled component with its limits, its grants and its connections.
pub(crate) struct CompiledComponent {
    pub(crate) name: String,
    pub(crate) kind: ProviderKind,
    pub(crate) limits: PluginLimits,
    pub(crate) concurrency: ConcurrencyLimit,
    pub(crate) grants: Grants,
    /// The HTTP and key grants, or `None` if the stanza has none.
    pub(crate) http: Option<Arc<HttpGrants>>,
    tcp: Arc<TcpGrants>,
    pub(crate) telemetry: Arc<PluginTelemetry>,
    pub(crate) instances: Arc<Counters>,
    /// The compiled code with its imports resolved, from which each instance starts.
    pub(crate) linked: InstancePre<HostState>,
    /// The positions of the plugin interfaces among the component's exports.
    pub(crate) indices: Indices,
}

impl CompiledComponent {
    /// Compiles a component and checks the types of its imports and exports. No code of it runs.
    pub(crate) fn compile(spec: &PluginSpec, bytes: &[u8]) -> Result<Self, ComponentError> {
        let grants = Grants::new(spec)?;
        let telemetry =
            Arc::new(PluginTelemetry::new(&spec.name, spec.limits.log_lines_per_second));
        let http = HttpGrants::new(spec, telemetry.clone())?;
        let tcp = TcpGrants::new(spec, telemetry.clone())?;

        let linked = link(&compile(spec, bytes)?)?;
        let indices = Indices::find(&linked, spec.kind).map_err(type_mismatch)?;

        Ok(Self {
            name: spec.name.clone(),
            kind: spec.kind,
            limits: spec.limits,
            concurrency: ConcurrencyLimit::default(),
            grants,
            http,
            tcp,
            telemetry,
            instances: Arc::default(),
            linked,
            indices,
        })
    }

    /// Creates the host's state for a new instance, which is stopped at `deadline`.
    pub(crate) fn new_state(
        &self,
        access: FolderAccess,
        deadline: Instant,
    ) -> wasmtime::Result<HostState> {
        let mut table = ResourceTable::new();
        table.set_max_capacity(RESOURCES_MAX);

        Ok(HostState {
            wasi: self.grants.context(&self.telemetry, access)?,
            http: WasiHttpCtx::new(),
            http_hooks: HttpHooks::new(self.http.clone(), deadline),
            tcp_access: TcpAccess::new(self.tcp.clone()),
            table,
            memory: MemoryLimiter::new(self.limits.memory_bytes),
            telemetry: self.telemetry.clone(),
        })
    }

    /// Returns the time at which a call that begins now reaches the limit `call_time`.
    pub(crate) fn call_limit(&self) -> Instant {
        Instant::now() + self.limits.call_time
    }

    /// Returns an error that names the plugin: `the plugin "mystore" trapped`.
    pub(crate) fn error(&self, kind: ErrorKind, what: &str) -> Error {
        Error::new(kind, format!("the plugin \"{}\" {what}", self.name))
    }

    /// Returns the error for a WASM plugin that was stopped at its `call_time` limit.
    pub(crate) fn call_time_exceeded(&self, what: &str) -> Error {
        let limit = self.limits.call_time;
        let what = format!("did not {what} within its limit \"call_time\" of {limit:?}");
        self.error(ErrorKind::Timeout, &what)
    }
}

/// Compiles a component, or reads the code that an earlier start has kept on disk.
fn compile(spec: &PluginSpec, bytes: &[u8]) -> Result<Component, ComponentError> {
    let compile_on = |engine| compiler::compile(&spec.name, engine, bytes).map_err(malformed);

    let plain = engine(None).map_err(no_engine)?;
    let Some(folder) = &spec.code_cache else {
        return compile_on(&plain);
    };

    // The name of the entry depends on an engine's settings, so the plain engine is needed first.
    let entry = match CacheEntry::open(folder, &plain, bytes) {
        Ok(entry) => entry,
        Err(why) => {
            warn_not_cached(spec, &why);
            return compile_on(&plain);
        }
    };

    let caching = engine(Some(entry.cache())).map_err(no_engine)?;
    let component = compile_on(&caching)?;
    if let Err(why) = entry.record_use() {
        warn_not_cached(spec, &why.to_string());
    }
    Ok(component)
}

fn warn_not_cached(spec: &PluginSpec, why: &str) {
    tracing::warn!(
        plugin = spec.name,
        "the plugin's compiled code is not kept for the next start, which must compile it \
         again: {why}"
    );
}

/// Connects the imports of a component to the functions of the host.
fn link(component: &Component) -> Result<InstancePre<HostState>, ComponentError> {
    let linker = linker(component.engine()).map_err(no_engine)?;
    linker.instantiate_pre(component).map_err(type_mismatch)
}

fn no_engine(why: wasmtime::Error) -> ComponentError {
    ComponentError::Engine(one_line(&why))
}

fn malformed(why: wasmtime::Error) -> ComponentError {
    ComponentError::Malformed(one_line(&why))
}

fn type_mismatch(why: wasmtime::Error) -> ComponentError {
    ComponentError::TypeMismatch(one_line(&why))
}

/// Formats a wasmtime error and its causes as one line of at most 500 bytes.
pub(crate) fn one_line(error: &wasmtime::Error) -> String {
    let causes: Vec<String> = error.chain().map(ToString::to_string).collect();
    let text = causes.join(": ").split_whitespace().collect::<Vec<_>>().join(" ");
    truncated(&text, 500).to_owned()
}
