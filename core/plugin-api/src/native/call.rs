//! One call inside a native plugin: its deadline, the execution of the provider's future, and its
//! completion.

use std::{
    ffi::c_void,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
    time::{Duration, Instant},
};

use tokio::time::sleep_until;

use crate::{
    Error, ErrorKind, Op, Result,
    abi::SrCall,
    channel::PluginRuntime,
    native::{
        Plugin,
        answer::{CallOutput, Responder},
        arguments::read,
        instance::Instance,
    },
};

/// Time after a call's deadline at which the plugin cancels the call itself. A cancellation that
/// arrives before its call has begun is lost, so that call would otherwise never end.
const GRACE: Duration = Duration::from_secs(1);

/// Whether a call to the plugin can change data. A write that ends with a panic may have taken
/// effect.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(super) enum Effect {
    Reads,
    Writes,
}

/// A call from the server that the native plugin must complete.
pub(super) struct IncomingCall {
    plugin: &'static Plugin,
    /// The plugin's runtime, unless it has ended.
    runtime: Option<Arc<PluginRuntime>>,
    op_id: u64,
    op: Op,
    effect: Effect,
}

impl IncomingCall {
    /// Reads the server's description of a call.
    ///
    /// # Safety
    ///
    /// `call` is null or the server's description of a call.
    pub(super) unsafe fn new(
        plugin: &'static Plugin,
        call: *const SrCall,
        effect: Effect,
    ) -> Option<Self> {
        // SAFETY: the caller's promise.
        let call = unsafe { read(call) }?;
        let remaining = Duration::from_nanos(call.deadline_ns.saturating_sub(plugin.host.now_ns()));
        let op = Op { deadline: Instant::now().checked_add(remaining)? };
        Some(Self { plugin, runtime: plugin.runtime.upgrade(), op_id: call.op_id, op, effect })
    }

    /// Runs a future to its end on this thread. Returns a panic as an error.
    pub(super) fn run<T>(&self, work: impl Future<Output = Result<T>>) -> Result<T> {
        let Some(runtime) = &self.runtime else {
            return Err(Error::new(ErrorKind::Cancelled, "the server has replaced the plugin"));
        };

        let run = AssertUnwindSafe(|| runtime.handle.block_on(work));
        // The panic hook logs the location. The payload may contain a secret.
        catch_unwind(run).unwrap_or_else(|_payload| {
            Err(self.interrupted(ErrorKind::Panicked, "the plugin panicked"))
        })
    }

    /// Returns the error for an interrupted plugin call.
    fn interrupted(&self, kind: ErrorKind, message: &str) -> Error {
        let error = Error::new(kind, message);
        if self.effect == Effect::Writes { error.maybe_applied() } else { error }
    }

    /// Sends the result of the plugin call to the server. Must be called exactly once.
    pub(super) fn complete<T: CallOutput>(&self, result: &Result<T>) {
        let responder = Responder { host: &self.plugin.host, op_id: self.op_id };
        match result {
            Ok(value) => value.send(&responder),
            Err(error) => responder.fail(error),
        }
    }
}

/// Runs a function of a native plugin instance until it ends or is cancelled, and completes the
/// call.
///
/// # Safety
///
/// `h` is the handle of an open instance, and `call` the server's description of the call.
pub(super) unsafe fn run<T: CallOutput>(
    h: *mut c_void,
    call: *const SrCall,
    effect: Effect,
    function: impl AsyncFnOnce(&Instance, Op) -> Result<T>,
) {
    // SAFETY: the caller's promise. The instance stays open until this function returns (R7).
    let Some(instance) = (unsafe { h.cast::<Instance>().as_ref() }) else { return };
    // SAFETY: the caller's promise.
    let Some(call) = (unsafe { IncomingCall::new(instance.plugin, call, effect) }) else { return };

    let cancelled = instance.begin(call.op_id);
    let result = call.run(async {
        tokio::select! {
            biased;
            result = function(instance, call.op) => result,
            _ = cancelled => Err(call.interrupted(ErrorKind::Cancelled, "the call was cancelled")),
            () = sleep_until((call.op.deadline + GRACE).into()) => {
                Err(call.interrupted(ErrorKind::Timeout, "the deadline has passed"))
            }
        }
    });
    instance.end(call.op_id);
    call.complete(&result);
}
