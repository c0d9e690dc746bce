//! The instances of one opened provider, shared by its calls.
//!
//! ```text
//! call ──▶ permit ──▶ instance: an idle one, or a new one ──▶ guest ──▶ idle again
//!                        └ trap, timeout, limit: the instance is dropped and later replaced
//! ```
//!
//! A call begins on its caller's task. Most guests answer at once, and moving the call to another
//! task would cost several times as much as the call itself. A call that has to wait continues on a
//! task of its own. So a caller that stops waiting does not interrupt the guest.

mod failures;

use std::{
    future::poll_fn,
    sync::Arc,
    task::Poll,
    time::{Duration, Instant},
};

use futures_util::future::{BoxFuture, join_all};
use parking_lot::Mutex;
use plugin_api::{Error, ErrorKind, Op, Result};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use self::failures::Failures;
use crate::wasm::{
    bindings::{provider, provider_extras::Existing, types},
    component::CompiledComponent,
    exports::OpenFunction,
    folders::FolderLocks,
    grants::FolderAccess,
    instance::{CallError, GuestCall, Instance, Started, guest_call},
    worker,
};

/// Idle time after which a WASM instance is closed. The last instance is kept.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// Number of calls after which a WASM instance of a shareable provider is replaced.
const CALLS_MAX: u64 = 100_000;
/// The longest restart delay of a WASM instance that a call waits for. During a longer one it is
/// refused.
const PAUSE_MAX: Duration = Duration::from_millis(500);

/// The WASM instances of one opened provider. They are closed in the background when the pool is
/// dropped.
pub(crate) struct Pool {
    shared: Arc<PoolState>,
}

/// The state that the calls to a pool of WASM instances share.
struct PoolState {
    component: Arc<CompiledComponent>,
    opening: Opening,
    /// Whether several instances may be open on the same data. Otherwise the only instance may keep
    /// data in its memory, so it is replaced only after a failure.
    shareable: bool,
    /// Maximum number of WASM instances in the pool.
    max: usize,
    /// One permit for each WASM instance. Closed with the pool.
    permits: Arc<Semaphore>,
    /// Ordinary calls wait here, so that at most one of them waits for a permit. Calls for the HA
    /// lock skip this queue.
    queue: tokio::sync::Mutex<()>,
    /// Idle WASM instances. The one used last is at the end.
    idle: Mutex<Vec<PooledInstance>>,
    failures: Mutex<Failures>,
    /// Locks on the folders that the WASM instances write to. Released when the last instance is
    /// closed.
    folders: Mutex<Option<FolderLocks>>,
}

/// A pooled WASM instance, with statistics about its use.
struct PooledInstance {
    /// The WASM instance. It is boxed, because each call moves it out of the pool and back.
    instance: Box<Instance>,
    calls: u64,
    /// Start of the last call to the WASM instance.
    used: Instant,
}

/// The call that opens each instance of a pool.
#[derive(Clone)]
pub(crate) struct Opening {
    pub(crate) function: OpenFunction,
    pub(crate) settings: Vec<(String, String)>,
}

/// The result of opening a pool.
pub(crate) enum OpenedPool {
    /// The new pool, and the answer of its first instance.
    Open(Pool, provider::Opened),
    /// `open-existing` has found no tables. The storage will have these capabilities.
    NoTables(types::Capabilities),
}

/// Whether a call to a WASM plugin can change something. If the answer to a `Write` or `Lock` call
/// is lost, the error has `maybe_applied` set.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Effect {
    Read,
    Write,
    /// A call for the HA lock or the write gate. It overtakes the waiting calls, so that load cannot
    /// cause a failover.
    Lock,
}

// === impl Pool ===

impl Pool {
    /// Opens the first WASM instance, whose answer describes the provider.
    pub(crate) async fn open(
        component: Arc<CompiledComponent>,
        opening: Opening,
    ) -> Result<OpenedPool> {
        let folders =
            match FolderLocks::acquire(&component.grants.writable(), &component.telemetry).await {
                Ok(folders) => folders,
                Err(in_use) => {
                    return Err(find_settings_error(&component, &opening).await.unwrap_or(in_use));
                }
            };

        let Started { instance, answer } =
            open_instance(&component, &opening, FolderAccess::AsGranted).await?;
        let opened = match answer {
            Existing::Open(opened) => opened,
            Existing::NoTables(capabilities) => return Ok(OpenedPool::NoTables(capabilities)),
        };

        let max = instances_max(&component, opened.shareable);
        let shared = PoolState {
            component,
            opening,
            shareable: opened.shareable,
            max,
            permits: Arc::new(Semaphore::new(max)),
            queue: tokio::sync::Mutex::default(),
            idle: Mutex::new(vec![PooledInstance::new(instance)]),
            failures: Mutex::default(),
            folders: Mutex::new(Some(folders)),
        };
        Ok(OpenedPool::Open(Self { shared: Arc::new(shared) }, opened))
    }

    /// Makes a call on a free WASM instance.
    pub(crate) async fn call<T: Send + 'static>(
        &self,
        op: Op,
        effect: Effect,
        call: GuestCall<T>,
    ) -> Result<T> {
        let permit = match Arc::clone(&self.shared.permits).try_acquire_owned() {
            Ok(permit) => permit,
            Err(_busy_or_closed) => Box::pin(self.shared.wait_for_permit(op, effect)).await?,
        };

        let left = op.remaining();
        if left.is_zero() {
            return Err(self.shared.busy_error());
        }

        // Polls the call once on this task. It moves to a task of its own only if it has to wait.
        let mut running = Box::pin(Arc::clone(&self.shared).run(permit, op, effect, call));
        let first = poll_fn(|task| Poll::Ready(running.as_mut().poll(task))).await;
        match first {
            Poll::Ready(answer) => answer,
            Poll::Pending => Box::pin(self.continue_in_task(running, effect, left)).await,
        }
    }

    /// Continues a pending WASM call in a task of its own, and waits up to `left` for the answer.
    async fn continue_in_task<T: Send + 'static>(
        &self,
        running: BoxFuture<'static, Result<T>>,
        effect: Effect,
        left: Duration,
    ) -> Result<T> {
        let lost = |kind, what: &str| {
            let error = self.shared.component.error(kind, what);
            if effect == Effect::Read { error } else { error.maybe_applied() }
        };

        match tokio::time::timeout(left, tokio::spawn(worker::finish(running))).await {
            Ok(Ok(answer)) => answer,
            Ok(Err(_panicked)) => Err(lost(ErrorKind::Panicked, "ended a call without an answer")),
            Err(_elapsed) => {
                let what = format!("did not answer within the {left:?} that its caller waited");
                Err(lost(ErrorKind::Timeout, &what))
            }
        }
    }

    /// Closes all WASM instances after their current calls. Later calls are refused.
    pub(crate) async fn close(&self) -> Result<()> {
        self.shared.close().await
    }
}

impl Drop for Pool {
    fn drop(&mut self) {
        if self.shared.permits.is_closed() {
            return;
        }

        let shared = Arc::clone(&self.shared);
        // Without a runtime nothing can run any more.
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            runtime.spawn(async move { shared.close().await });
        }
    }
}

/// Returns the maximum number of instances in the pool of a component.
fn instances_max(component: &CompiledComponent, is_shareable: bool) -> usize {
    let max = if is_shareable { component.limits.instances.max(1) } else { 1 };
    component.concurrency.calls_max.map_or(max, |calls| calls.min(max))
}

/// Opens a plugin without write access when its folders are in use, and returns the error if its
/// settings are invalid. An error about a wrong setting is more useful than one about the folders.
async fn find_settings_error(
    component: &Arc<CompiledComponent>,
    opening: &Opening,
) -> Option<Error> {
    let refused = open_instance(component, opening, FolderAccess::ReadOnly).await.err()?;
    (refused.kind == ErrorKind::ConfigInvalid).then_some(refused)
}

/// Opens a WASM instance. Its code may compute for as long as the limit `call_time` allows.
async fn open_instance(
    component: &Arc<CompiledComponent>,
    opening: &Opening,
    access: FolderAccess,
) -> Result<Started<Existing>> {
    let component = Arc::clone(component);
    let call = opening.call();

    let starting = async move {
        // The argument `false` marks an ordinary call. Only calls for the HA lock overtake others.
        let _admitted = component.concurrency.permit(false, component.call_limit()).await?;
        Instance::start_with(&component, access, call).await
    };
    worker::finish(Box::pin(starting)).await
}

/// Calls `close` of an instance that has left the pool.
async fn close_instance(component: Arc<CompiledComponent>, pooled: PooledInstance) -> Result<()> {
    let _admitted = component.concurrency.permit(false, component.call_limit()).await?;
    worker::finish(Box::pin(pooled.instance.close())).await
}

// === impl Opening ===

impl Opening {
    fn call(&self) -> GuestCall<Existing> {
        let Self { function, settings } = self.clone();
        guest_call(move |Instance { store, exports, .. }, _op| {
            Box::pin(async move { exports.call_open(store, function, &settings).await })
        })
    }
}

// === impl PooledInstance ===

impl PooledInstance {
    fn new(instance: Instance) -> Self {
        Self { instance: Box::new(instance), calls: 0, used: Instant::now() }
    }

    /// Reports whether the instance has served many calls or uses much memory. WASM memory never
    /// shrinks, so only a new instance frees it.
    fn needs_replacement(&self) -> bool {
        self.calls >= CALLS_MAX || self.instance.is_near_memory_limit()
    }
}

// === impl PoolState ===

impl PoolState {
    /// Runs a call on an instance. It releases the permit only after the instance is idle again, so
    /// that the next call finds it.
    async fn run<T>(
        self: Arc<Self>,
        permit: OwnedSemaphorePermit,
        op: Op,
        effect: Effect,
        call: GuestCall<T>,
    ) -> Result<T> {
        let concurrency = &self.component.concurrency;
        let _admitted = concurrency.permit(effect == Effect::Lock, op.deadline).await?;

        let idle = self.idle.lock().pop();
        let mut pooled = match idle {
            Some(pooled) => pooled,
            // This rare step is boxed, because it would make the future of each call large.
            None => Box::pin(self.take_or_start_instance()).await?,
        };

        // Starting an instance may have taken until after the deadline. The call must not begin
        // then, because the caller expects no write after its deadline.
        pooled.used = Instant::now();
        if pooled.used >= op.deadline {
            self.release(pooled);
            return Err(self.busy_error());
        }

        let counted_as_busy = Arc::clone(&self.component.instances.busy);
        let limit = pooled.used + self.component.limits.call_time;
        let ended = pooled.instance.run(op.deadline, limit, call).await;
        drop(counted_as_busy);

        match &ended {
            Ok(_) | Err(CallError::Returned(_)) => {
                self.failures.lock().clear();
                self.release(pooled);
            }
            Err(CallError::Fatal(_)) => {
                drop(pooled);
                self.component.instances.restart();
                self.failures.lock().add();
            }
        }
        drop(permit);

        ended.map_err(|ended| match ended {
            CallError::Returned(error) => error,
            CallError::Fatal(error) if effect != Effect::Read => error.maybe_applied(),
            CallError::Fatal(error) => error,
        })
    }

    /// Waits for a permit to use a WASM instance of the pool, until the deadline of the call.
    async fn wait_for_permit(&self, op: Op, effect: Effect) -> Result<OwnedSemaphorePermit> {
        // Yielding lets the calls that already wait run first. The semaphore reserves a free permit
        // for the first waiting task, even before that task runs. If new calls joined the queue at
        // once, it would never become empty under load.
        tokio::task::yield_now().await;

        let waiting = async {
            let _turn = match effect {
                Effect::Read | Effect::Write => Some(self.queue.lock().await),
                Effect::Lock => None,
            };
            Arc::clone(&self.permits).acquire_owned().await
        };
        match tokio::time::timeout(op.remaining(), waiting).await {
            Ok(permit) => permit.map_err(|_closed| self.closed_error()),
            Err(_elapsed) => Err(self.busy_error()),
        }
    }

    /// Returns an idle WASM instance or starts one. After repeated failures it waits before it
    /// starts one; if the delay is long, it returns an error.
    async fn take_or_start_instance(&self) -> Result<PooledInstance> {
        loop {
            if let Some(instance) = self.idle.lock().pop() {
                return Ok(instance);
            }

            let pause = self.failures.lock().remaining_delay();
            match pause {
                None => break,
                Some(pause) if pause <= PAUSE_MAX => tokio::time::sleep(pause).await,
                Some(pause) => {
                    let what = format!("keeps failing; it is started again in {pause:?}");
                    return Err(self.component.error(ErrorKind::Unavailable, &what));
                }
            }
        }

        let call = self.opening.call();
        match Instance::start_with(&self.component, FolderAccess::AsGranted, call).await {
            Ok(Started { instance, answer: Existing::Open(_) }) => {
                Ok(PooledInstance::new(instance))
            }
            Ok(Started { answer: Existing::NoTables(_), .. }) => {
                Err(self.component.error(ErrorKind::Unavailable, "no longer finds its tables"))
            }
            Err(mut error) => {
                self.failures.lock().add();
                // From `open`, `Conflict` means that the data is in use. The caller of a storage
                // call would mistake it for a failed check.
                if error.kind == ErrorKind::Conflict {
                    error.kind = ErrorKind::Unavailable;
                }
                Err(error)
            }
        }
    }

    /// Returns an instance to the pool, or drops it if it needs a replacement. Also closes the
    /// least recently used instance if that has been idle for [`IDLE_TIMEOUT`].
    fn release(&self, mut pooled: PooledInstance) {
        pooled.calls += 1;
        if self.shareable && pooled.needs_replacement() {
            return;
        }

        let mut idle = self.idle.lock();
        idle.push(pooled);

        if idle.len() > 1 && idle.first().is_some_and(|it| it.used.elapsed() >= IDLE_TIMEOUT) {
            let unused = idle.remove(0);
            tokio::spawn(close_instance(Arc::clone(&self.component), unused));
        }
    }

    /// Waits for the running calls, closes all instances and unlocks the folders. Does nothing if
    /// the pool is already closed.
    async fn close(&self) -> Result<()> {
        let all = u32::try_from(self.max).unwrap_or(u32::MAX);
        let Ok(_permits) = self.permits.acquire_many(all).await else { return Ok(()) };
        // The semaphore is closed while all permits are held, so that no call can begin in between.
        self.permits.close();

        // The instances close concurrently, so that together they take no longer than one call may.
        let idle = std::mem::take(&mut *self.idle.lock());
        let closing = idle.into_iter().map(|it| close_instance(Arc::clone(&self.component), it));
        let closed = join_all(closing).await;

        // The folders stay locked until here, because an instance may write while it closes.
        self.folders.lock().take();
        closed.into_iter().collect()
    }

    fn closed_error(&self) -> Error {
        self.component.error(ErrorKind::Unavailable, "has been closed")
    }

    fn busy_error(&self) -> Error {
        let what = "had no free instance before the deadline; raise \"instances\" in its limits if \
                    this happens often";
        self.component.error(ErrorKind::Timeout, what)
    }
}
