//! One instance of a component. It is opened once and serves calls until it fails or is no longer
//! needed.

use std::{sync::Arc, time::Instant};

use futures_util::future::BoxFuture;
use plugin_api::{Error, ErrorKind};
use tokio::time::timeout_at;
use wasmtime::Store;
use wasmtime_wasi::I32Exit;

use crate::{
    check,
    wasm::{
        backtrace,
        bindings::types,
        component::{CompiledComponent, one_line},
        convert,
        engine::YIELD_TICKS,
        exports::Exports,
        grants::FolderAccess,
        host_state::HostState,
        limits::RESOURCES_MAX,
        tcp::Outcome,
    },
};

/// An instance of a WASM component. It is dropped after a call that trapped or timed out, because
/// its state is then unknown.
pub(crate) struct Instance {
    pub(crate) store: Store<HostState>,
    /// Boxed, because each call moves the instance out of its pool and back.
    pub(crate) exports: Box<Exports>,
    component: Arc<CompiledComponent>,
    /// Counts this instance as open in the plugin's `Counters`.
    _counted: Arc<()>,
}

/// A new WASM instance and its answer to the first call.
pub(crate) struct Started<T> {
    pub(crate) instance: Instance,
    pub(crate) answer: T,
}

/// The result of a call to a WASM plugin: an error of the WASM runtime, or the plugin's own answer.
pub(crate) type GuestResult<T> = wasmtime::Result<Result<T, types::Error>>;

/// A function that calls an export of a WASM instance.
pub(crate) type GuestCall<T> =
    Box<dyn for<'a> FnOnce(&'a mut Instance, types::Op) -> BoxFuture<'a, GuestResult<T>> + Send>;

/// Boxes a closure as a [`GuestCall`]. The compiler cannot infer its lifetimes without this
/// function.
pub(crate) fn guest_call<T, F>(call: F) -> GuestCall<T>
where
    F: for<'a> FnOnce(&'a mut Instance, types::Op) -> BoxFuture<'a, GuestResult<T>>
        + Send
        + 'static,
{
    Box::new(call)
}

/// Why a call to a WASM plugin failed.
pub(crate) enum CallError {
    /// The WASM guest returned an error. The instance can be used again.
    Returned(Error),
    /// The WASM guest trapped or was stopped. The instance must be dropped.
    Fatal(Error),
}

impl CallError {
    /// Returns whether a request of the failed call may still be on its way, so that its
    /// connections must be reset.
    fn outcome(&self) -> Outcome {
        match self {
            Self::Returned(error) if !error.maybe_applied && error.kind != ErrorKind::Timeout => {
                Outcome::Answered
            }
            Self::Returned(_) | Self::Fatal(_) => Outcome::Abandoned,
        }
    }
}

impl Instance {
    /// Starts a WASM instance and makes its first call, such as `open`. Both steps share the time
    /// limit of one plugin call.
    pub(crate) async fn start_with<T>(
        component: &Arc<CompiledComponent>,
        access: FolderAccess,
        call: GuestCall<T>,
    ) -> Result<Started<T>, Error> {
        let limit = component.call_limit();
        let started = timeout_at(limit.into(), Self::start(component, access, limit)).await;
        let started = started.map_err(|_elapsed| component.call_time_exceeded("start"))?;
        let mut instance = started.map_err(|why| start_failed(component, &why))?;

        match instance.run(limit, limit, call).await {
            Ok(answer) => Ok(Started { instance, answer }),
            Err(CallError::Returned(error) | CallError::Fatal(error)) => Err(error),
        }
    }

    /// Creates a WASM instance. The code that the component runs at its start must end before
    /// `limit`.
    async fn start(
        component: &Arc<CompiledComponent>,
        access: FolderAccess,
        limit: Instant,
    ) -> wasmtime::Result<Self> {
        let state = component.new_state(access, limit)?;
        let mut store = Store::new(component.linked.engine(), state);
        store.limiter(|state| &mut state.memory);
        // This "fuel" limits the bytes that the guest passes to the host at once, not its computing
        // time.
        store.set_hostcall_fuel(usize::try_from(component.limits.fuel).unwrap_or(usize::MAX));
        store.set_max_component_handles(RESOURCES_MAX);
        // The guest yields after every few timer ticks (`engine.rs`), so that a timeout can stop
        // it.
        store.set_epoch_deadline(YIELD_TICKS);
        store.epoch_deadline_async_yield_and_update(YIELD_TICKS);

        let instance = component.linked.instantiate_async(&mut store).await?;
        let exports = Box::new(component.indices.load(&mut store, &instance)?);
        let counted = Arc::clone(&component.instances.open);
        Ok(Self { store, exports, component: Arc::clone(component), _counted: counted })
    }

    /// Makes one call to the WASM instance. The guest is told to answer before `deadline`, when its
    /// caller stops waiting, and is stopped at `limit`.
    pub(crate) async fn run<T>(
        &mut self,
        deadline: Instant,
        limit: Instant,
        call: GuestCall<T>,
    ) -> Result<T, CallError> {
        let deadline = deadline.min(limit);
        self.store.set_epoch_deadline(YIELD_TICKS);
        self.store.data_mut().http_hooks.deadline = deadline;

        let op = convert::op(deadline.saturating_duration_since(Instant::now()));
        // `current` tracks the TCP connections on which this call writes, and resets them at the
        // deadline.
        let current = Arc::clone(&self.store.data().tcp_access.call);
        let ended = timeout_at(limit.into(), current.run(deadline, call(self, op))).await;

        // The host records why TLS or a request for a granted key has failed, because the guest
        // cannot know. These records are also taken after a success, so that no later call reports
        // them.
        let tls_failure = self.store.data().tcp_access.take_tls_failure();
        let key_failure = self.store.data().http_hooks.take_key_failure();
        let mut failed = match ended {
            Ok(Ok(Ok(answer))) => {
                current.end(Outcome::Answered);
                return Ok(answer);
            }
            Ok(Ok(Err(error))) => CallError::Returned(convert::error(error)),
            Ok(Err(trap)) => CallError::Fatal(self.trapped(&trap)),
            Err(_elapsed) => CallError::Fatal(self.component.call_time_exceeded("answer")),
        };

        // The host resets the guest's connections at the deadline. The guest reports that as
        // `Unavailable`, but the cause is the timeout.
        if let CallError::Returned(error) = &mut failed
            && error.kind == ErrorKind::Unavailable
            && Instant::now() >= deadline
        {
            error.kind = ErrorKind::Timeout;
        }
        current.end(failed.outcome());

        if let Some(failure) = key_failure
            && let CallError::Returned(error) = &mut failed
        {
            failure.add_cause_to(error);
        }
        // The guest has seen only a broken socket, so its own error cannot name the cause.
        if let Some(cause) = tls_failure {
            let (CallError::Returned(error) | CallError::Fatal(error)) = &mut failed;
            error.message = format!("{}; {cause}", error.message);
        }
        Err(failed)
    }

    /// Calls `close` of the provider, so that it releases its files and connections.
    pub(crate) async fn close(mut self) -> Result<(), Error> {
        let close = guest_call(move |Self { store, exports, .. }, _op| {
            Box::pin(async move { exports.provider.call_close(store).await })
        });

        let limit = self.component.call_limit();
        match self.run(limit, limit, close).await {
            Ok(()) => Ok(()),
            Err(CallError::Returned(error) | CallError::Fatal(error)) => Err(error),
        }
    }

    /// Reports whether the WASM instance has nearly reached its memory limit.
    pub(crate) fn is_near_memory_limit(&self) -> bool {
        self.store.data().memory.is_near_memory_limit()
    }

    /// Logs the backtrace of a WASM call that ended with a trap, and returns its error.
    fn trapped(&self, trap: &wasmtime::Error) -> Error {
        let cause = trap.root_cause().to_string();
        let what = if let Some(limit) = self.store.data().memory.exhausted() {
            format!("needs more than its limit \"memory\" of {limit} bytes; raise the limit")
        } else if let Some(I32Exit(status)) = trap.downcast_ref::<I32Exit>() {
            format!("exited with the status {status}")
        } else if cause.contains("fuel allocated for hostcalls has been exhausted") {
            // wasmtime has no public type for this error.
            let limit = self.store.hostcall_fuel();
            format!("passed more than its limit \"fuel\" of {limit} bytes at once; raise the limit")
        } else {
            let cause = cause.strip_prefix("wasm trap: ").unwrap_or(&cause);
            format!("trapped: {}", check::message(cause.as_bytes()))
        };

        backtrace::log(&self.component.name, &what, trap);
        self.component.error(ErrorKind::Panicked, &what)
    }
}

/// Logs the backtrace of an instance that could not be started, and returns its error.
fn start_failed(component: &CompiledComponent, why: &wasmtime::Error) -> Error {
    backtrace::log(&component.name, "cannot be started", why);
    component.error(ErrorKind::Internal, &format!("cannot be started: {}", one_line(why)))
}

/// Returns the error for a call of an interface that the component does not export.
pub(crate) fn absent(contract: &str) -> wasmtime::Error {
    wasmtime::Error::msg(format!("the component does not export {contract}"))
}
