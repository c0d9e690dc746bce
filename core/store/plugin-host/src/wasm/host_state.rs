//! The host's state for one WASM instance, and the host functions for logs, metrics, time and
//! random bytes.

use std::{
    sync::{Arc, LazyLock},
    time::Instant,
};

use tracing::Level;
use wasmtime::component::ResourceTable;
use wasmtime_wasi::{WasiCtx, WasiCtxView, WasiView, sockets::WasiSocketsCtxView};
use wasmtime_wasi_http::{WasiHttpCtx, WasiHttpCtxView, WasiHttpView};

use crate::{
    telemetry::{MetricUpdate, PluginTelemetry},
    wasm::{
        bindings::{clock, log, metrics, random, types},
        http::HttpHooks,
        limits::MemoryLimiter,
        tcp::{GuestNetwork, TcpAccess},
    },
};

/// The start of the monotonic clock that plugins see.
static ORIGIN: LazyLock<Instant> = LazyLock::new(Instant::now);

/// The host's state for one WASM instance.
pub(crate) struct HostState {
    pub(crate) wasi: WasiCtx,
    pub(crate) http: WasiHttpCtx,
    pub(crate) http_hooks: HttpHooks,
    pub(crate) tcp_access: TcpAccess,
    pub(crate) table: ResourceTable,
    pub(crate) memory: MemoryLimiter,
    pub(crate) telemetry: Arc<PluginTelemetry>,
}

impl HostState {
    /// Returns the name lookups and the sockets of the WASM instance, which reach only granted hosts.
    pub(crate) fn network(&mut self) -> GuestNetwork<'_> {
        let wasi = WasiSocketsCtxView { ctx: self.wasi.sockets(), table: &mut self.table };
        GuestNetwork { wasi, tcp_access: &mut self.tcp_access }
    }
}

impl WasiView for HostState {
    fn ctx(&mut self) -> WasiCtxView<'_> {
        WasiCtxView { ctx: &mut self.wasi, table: &mut self.table }
    }
}

impl WasiHttpView for HostState {
    fn http(&mut self) -> WasiHttpCtxView<'_> {
        WasiHttpCtxView { ctx: &mut self.http, table: &mut self.table, hooks: &mut self.http_hooks }
    }
}

impl types::Host for HostState {}

impl log::Host for HostState {
    fn enabled(&mut self, level: log::Level) -> bool {
        match level {
            log::Level::Error => tracing::enabled!(Level::ERROR),
            log::Level::Warn => tracing::enabled!(Level::WARN),
            log::Level::Info => tracing::enabled!(Level::INFO),
            log::Level::Debug => tracing::enabled!(Level::DEBUG),
            log::Level::Trace => tracing::enabled!(Level::TRACE),
        }
    }

    fn emit(&mut self, level: log::Level, message: String, fields: Vec<(String, String)>) {
        let level = match level {
            log::Level::Error => Level::ERROR,
            log::Level::Warn => Level::WARN,
            log::Level::Info => Level::INFO,
            log::Level::Debug => Level::DEBUG,
            log::Level::Trace => Level::TRACE,
        };
        self.telemetry.log(level, &message, &fields);
    }
}

impl metrics::Host for HostState {
    fn add(&mut self, name: String, labels: Vec<(String, String)>, delta: u64) {
        self.telemetry.metric(&name, &labels, &MetricUpdate::Add(delta));
    }

    fn set(&mut self, name: String, labels: Vec<(String, String)>, value: f64) {
        self.telemetry.metric(&name, &labels, &MetricUpdate::Set(value));
    }

    fn observe(&mut self, name: String, labels: Vec<(String, String)>, value: f64) {
        self.telemetry.metric(&name, &labels, &MetricUpdate::Observe(value));
    }
}

impl clock::Host for HostState {
    fn now_ns(&mut self) -> u64 {
        u64::try_from(ORIGIN.elapsed().as_nanos()).unwrap_or(u64::MAX)
    }
}

impl random::Host for HostState {
    fn draw(&mut self, length: u16) -> Vec<u8> {
        let mut bytes = vec![0; length.into()];
        crypto::random::fill(&mut bytes);
        bytes
    }
}
