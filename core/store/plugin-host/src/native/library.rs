//! A loaded library, and the execution of its calls: where they run, how long the server waits, and
//! how an answer reaches its caller.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, LazyLock, OnceLock,
        atomic::{AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use plugin_api::{
    Error, ErrorKind, Manifest, Op, Result,
    abi::{SrCall, struct_size},
    channel::Channel,
};
use tokio::{
    sync::{Semaphore, SemaphorePermit, oneshot},
    time::timeout_at,
};

use crate::{
    LoadError, PluginSpec, ProviderKind,
    check::violation,
    concurrency::{CallPermit, ConcurrencyLimit},
    declared,
    instances::{InstanceCounts, Instances},
    native::{
        arguments::Arguments,
        call::{NativeCall, Output},
        instance::InstanceGuard,
        tables::{Handle, Tables},
        threads::Threads,
    },
    telemetry::PluginTelemetry,
};

/// Maximum number of concurrent calls of one plugin, each on a thread. A plugin that leaves
/// this many calls unanswered after their deadline gets no more calls.
const CALLS_MAX: usize = 256;
/// Number of further threads for renewals and releases of the HA lock, so that a slow storage under
/// load cannot end the lock.
const LOCK_CALLS_MAX: usize = 8;
/// Maximum number of the plugin's threads. Each call may need a second thread for its `cancel`, or
/// for a `close`.
const THREADS_MAX: usize = 2 * (CALLS_MAX + LOCK_CALLS_MAX);

/// The origin of the clock that plugins share with the server.
static START: LazyLock<Instant> = LazyLock::new(Instant::now);

type NativeResult = Result<Output>;

/// The loaded shared library of a native plugin, with its threads and pending calls.
///
/// A call passes two limits. `concurrency` is the limit that the plugin declares. `permits` or
/// `lock_permits` then reserves a thread, unless the plugin promises not to block.
pub(super) struct Library {
    pub(super) name: String,
    pub(super) kind: ProviderKind,
    pub(super) is_clustered: bool,
    /// The longest time that a call to the plugin may take.
    pub(super) call_time: Duration,
    pub(super) telemetry: PluginTelemetry,
    pub(super) threads: Threads,
    /// Limits the number of concurrent calls on the plugin's threads.
    permits: Semaphore,
    /// The separate limit for renewals and releases of the HA lock.
    lock_permits: Semaphore,
    /// The limit that the plugin's manifest declares.
    pub(super) concurrency: ConcurrencyLimit,
    calls: Mutex<PendingCalls>,
    /// The number of open plugin instances.
    pub(super) open: AtomicUsize,
    /// Function tables of the plugin. Set once its entry point has returned.
    pub(super) tables: OnceLock<Tables>,
    /// The channel for methods that the function tables lack, if the plugin has one. Set with the
    /// tables.
    pub(super) channel: OnceLock<&'static Channel>,
    /// Reason why the plugin is disabled. Not set while it is enabled.
    disabled: OnceLock<&'static str>,
}

/// The calls that a plugin has not completed.
#[derive(Default)]
struct PendingCalls {
    last_id: u64,
    by_id: BTreeMap<u64, PendingCall>,
}

/// A call that the plugin has not completed. The caller may have stopped waiting.
pub(super) struct PendingCall {
    pub(super) arguments: Arc<Arguments>,
    pub(super) answer: oneshot::Sender<NativeResult>,
}

/// The caller's side of a [`PendingCall`].
struct RegisteredCall {
    arguments: Arc<Arguments>,
    answer: oneshot::Receiver<NativeResult>,
}

/// Returns the time of the plugins' clock in nanoseconds.
pub(super) fn clock_ns(time: Instant) -> u64 {
    u64::try_from(time.saturating_duration_since(*START).as_nanos()).unwrap_or(u64::MAX)
}

impl Library {
    pub(super) fn new(spec: &PluginSpec, manifest: &Manifest) -> Result<Self, LoadError> {
        Ok(Self {
            name: spec.name.clone(),
            kind: spec.kind,
            is_clustered: declared::is_clustered(manifest),
            call_time: spec.limits.call_time,
            telemetry: PluginTelemetry::new(&spec.name, spec.limits.log_lines_per_second),
            threads: Threads::new(&spec.name, THREADS_MAX)
                .map_err(|error| LoadError::Refused(error.to_string()))?,
            permits: Semaphore::new(CALLS_MAX),
            lock_permits: Semaphore::new(LOCK_CALLS_MAX),
            concurrency: ConcurrencyLimit::new(&spec.name, manifest),
            calls: Mutex::default(),
            open: AtomicUsize::new(0),
            tables: OnceLock::new(),
            channel: OnceLock::new(),
            disabled: OnceLock::new(),
        })
    }

    /// Disables a plugin that has broken a rule on which memory safety depends. All later calls
    /// fail, and so do those that wait on the channel.
    pub(super) fn disable(&self, reason: &'static str) {
        if self.disabled.set(reason).is_ok() {
            let plugin = &self.name;
            tracing::error!(
                plugin,
                "disabled a plugin until the server is restarted, because it {reason}"
            );
        }

        if let Some(channel) = self.channel.get()
            && let Err(error) = self.check_enabled()
        {
            channel.close(&error);
        }
    }

    /// Calls the plugin and waits for the answer, but not longer than the deadline and `call_time`
    /// allow. `instance` is `None` for a call that opens an instance.
    pub(super) async fn call(
        &'static self,
        op: Op,
        instance: Option<InstanceGuard>,
        call: NativeCall,
    ) -> Result<Output> {
        self.check_usable()?;

        let name = call.name();
        let writes = call.writes();
        let is_nonblocking = self.tables.get().is_some_and(Tables::is_nonblocking);
        // A call that opens an instance always gets a thread of the plugin.
        let runs_inline = instance.is_some() && is_nonblocking;

        let start = Instant::now();
        let deadline = self.deadline(op, start);
        if deadline <= start {
            return Err(self.not_started_error(name));
        }

        let concurrency_permit = match call {
            // This call only completes an opening that began through the channel, so it needs no
            // second permit.
            NativeCall::OpenObject { .. } => None,
            _ => self.concurrency.permit(call.is_for_lock(), deadline).await?,
        };
        let thread_permit =
            if runs_inline { None } else { Some(self.thread_permit(&call, deadline).await?) };

        let handle = instance.as_ref().map_or(Handle::NULL, |instance| instance.handle());
        let plugin_deadline = plugin_deadline(&call, start, deadline);
        // The plugin may answer before its function returns, so the call is registered first.
        let RegisteredCall { arguments, answer } =
            self.register(call, plugin_deadline, handle, instance, concurrency_permit);
        let _cancel = CancelOnDrop { library: self, op_id: arguments.context.op_id };

        if runs_inline {
            self.run(&arguments);
        } else {
            self.threads.run(move || {
                self.run(&arguments);
                drop((arguments, thread_permit));
            });
        }

        let error = match timeout_at(deadline.into(), answer).await {
            Ok(Ok(answer)) => return answer,
            Ok(Err(_dropped)) => violation("its answer could not be read"),
            Err(_elapsed) => self.timeout_error(name, deadline.saturating_duration_since(start)),
        };
        // Without an answer, it is unknown whether a write took effect.
        Err(if writes { error.maybe_applied() } else { error })
    }

    /// Returns the time until which the server waits for a call that begins at `start`.
    fn deadline(&self, op: Op, start: Instant) -> Instant {
        let limit = start.checked_add(self.call_time);
        limit.map_or(op.deadline, |limit| limit.min(op.deadline))
    }

    fn timeout_error(&self, function: &str, time: Duration) -> Error {
        let plugin = &self.name;
        let message = format!("the plugin {plugin} did not answer {function} within {time:.1?}");
        Error::new(ErrorKind::Timeout, message)
    }

    fn not_started_error(&self, function: &str) -> Error {
        let plugin = &self.name;
        let message =
            format!("the deadline passed before {function} of the plugin {plugin} was called");
        Error::new(ErrorKind::Timeout, message)
    }

    /// Closes a plugin instance. This does not wait for a free thread, so that an instance can be
    /// closed while other calls block.
    pub(super) fn close(&'static self, handle: Handle) -> oneshot::Receiver<NativeResult> {
        self.open.fetch_sub(1, Ordering::Relaxed);

        let deadline = Instant::now() + self.call_time;
        // `close` needs neither a guard for the instance nor a permit yet. Its thread waits for the
        // permit.
        let RegisteredCall { arguments, answer } =
            self.register(NativeCall::Close, deadline, handle, None, None);

        self.threads.run(move || {
            let _concurrency_permit = self.concurrency.permit_blocking(deadline);
            self.run(&arguments);
        });
        answer
    }

    /// Fails if the plugin is disabled.
    pub(super) fn check_enabled(&self) -> Result<()> {
        let Some(reason) = self.disabled.get() else { return Ok(()) };
        let message = format!(
            "the plugin {} {reason} and is disabled until the server is restarted",
            self.name
        );
        Err(Error::new(ErrorKind::Internal, message))
    }

    /// Fails if the plugin is disabled or leaves too many calls unanswered.
    fn check_usable(&self) -> Result<()> {
        self.check_enabled()?;

        // Counting the abandoned calls takes a pass over all pending ones. The length shows cheaply
        // when they cannot reach the limit.
        let calls = &self.calls.lock().by_id;
        if calls.len() < CALLS_MAX {
            return Ok(());
        }
        let abandoned = calls.values().filter(|call| call.answer.is_closed()).count();
        if abandoned < CALLS_MAX {
            return Ok(());
        }

        let message = format!(
            "the plugin {} has not answered {abandoned} calls and gets no new ones until it answers \
             some",
            self.name
        );
        Err(Error::new(ErrorKind::Unavailable, message))
    }

    /// Waits until the plugin has a thread for one more call.
    async fn thread_permit(
        &'static self,
        call: &NativeCall,
        deadline: Instant,
    ) -> Result<SemaphorePermit<'static>> {
        let (permits, count) = match call {
            NativeCall::Renew { .. } | NativeCall::Release { .. } => {
                (&self.lock_permits, LOCK_CALLS_MAX)
            }
            _ => (&self.permits, CALLS_MAX),
        };
        if let Ok(permit) = permits.try_acquire() {
            return Ok(permit);
        }

        match timeout_at(deadline.into(), permits.acquire()).await {
            Ok(Ok(permit)) => Ok(permit),
            _ => {
                let plugin = &self.name;
                let message = format!(
                    "the deadline passed while all {count} threads of the plugin {plugin} were busy"
                );
                Err(Error::new(ErrorKind::Timeout, message))
            }
        }
    }

    /// Registers a pending call to a native plugin, so that the plugin can complete it.
    fn register(
        &self,
        call: NativeCall,
        deadline: Instant,
        handle: Handle,
        instance: Option<InstanceGuard>,
        concurrency_permit: CallPermit,
    ) -> RegisteredCall {
        let (sender, receiver) = oneshot::channel();

        let mut calls = self.calls.lock();
        calls.last_id += 1;
        let op_id = calls.last_id;

        let deadline_ns = clock_ns(deadline);
        let context = SrCall { struct_size: struct_size::<SrCall>(), flags: 0, op_id, deadline_ns };
        let arguments =
            Arc::new(Arguments::new(call, context, handle, instance, concurrency_permit));

        let pending = PendingCall { arguments: Arc::clone(&arguments), answer: sender };
        calls.by_id.insert(op_id, pending);
        RegisteredCall { arguments, answer: receiver }
    }

    /// Removes and returns the pending call that the plugin is completing. Returns `None` if there
    /// is no such call.
    pub(super) fn take_call(&self, op_id: u64) -> Option<PendingCall> {
        self.calls.lock().by_id.remove(&op_id)
    }

    /// Calls the requested function of the native plugin on this thread. Completes the call with an
    /// error if it cannot begin.
    fn run(&self, arguments: &Arguments) {
        if let Err(error) = self.call_function(arguments)
            && let Some(call) = self.take_call(arguments.context.op_id)
        {
            let _ = call.answer.send(Err(error));
        }
    }

    /// Calls the plugin's function, unless the plugin is disabled or the call is an `apply` whose
    /// deadline has passed. The answer arrives through the callback `done`.
    fn call_function(&self, arguments: &Arguments) -> Result<()> {
        let Arguments { call, context, .. } = arguments;

        // The call may have waited for this thread, so both conditions are checked again. A late
        // write could overwrite a newer write of another node.
        self.check_enabled()?;
        let is_late = || clock_ns(Instant::now()) >= context.deadline_ns;
        if matches!(call, NativeCall::Apply { .. }) && is_late() {
            return Err(self.not_started_error(call.name()));
        }

        let is_called = self.tables.get().is_some_and(|tables| tables.call(arguments));
        if is_called { Ok(()) } else { Err(Error::unsupported(call.name())) }
    }
}

/// Returns the deadline that the plugin is told, for a call that the server awaits until `deadline`.
fn plugin_deadline(call: &NativeCall, start: Instant, deadline: Instant) -> Instant {
    match call {
        // `acquire` may wait until the deadline that it is told. The last tenth of the time lets
        // its answer arrive before the server stops waiting.
        NativeCall::Acquire { .. } => start + (deadline - start) / 10 * 9,
        _ => deadline,
    }
}

impl InstanceCounts for &'static Library {
    fn now(&self) -> Instances {
        let open = self.open.load(Ordering::Relaxed);
        let busy = self.calls.lock().by_id.len();
        Instances { open, busy, restarts: 0 }
    }
}

/// Tells the plugin to cancel a call if the caller stops waiting before the answer.
struct CancelOnDrop {
    library: &'static Library,
    op_id: u64,
}

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        let library = self.library;
        let pending =
            library.calls.lock().by_id.get(&self.op_id).map(|call| Arc::clone(&call.arguments));

        // An instance that is being opened or closed has no handle that could be used.
        let Some(arguments) = pending.filter(|arguments| arguments.instance.is_some()) else {
            return;
        };

        library.threads.run(move || {
            if library.check_enabled().is_ok()
                && let Some(tables) = library.tables.get()
            {
                tables.cancel(&arguments);
            }
        });
    }
}
