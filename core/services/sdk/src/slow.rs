//! Limits for slow work, and the reuse of its results when a handler reruns.
//!
//! Logins need no token, so anybody can ask for slow work. Each mount has a bounded queue, and
//! namespaces and mounts share half of the processors fairly. A few additional threads are reserved
//! for mounts without running work, so these do not wait for the work of other mounts.
//!
//! The generation of an RSA key can take seconds. It has its own queues and threads, so that no
//! other slow work waits for it.

use std::{
    future::poll_fn,
    num::NonZero,
    pin::pin,
    sync::{Arc, LazyLock},
    task::Poll,
    time::Duration,
};

use fair::{FairSemaphore, Tenant};
use logical::{Code, Error, Memo, Result};
use tokio::sync::{Semaphore, SemaphorePermit};

use super::destinations::Destinations;

/// Maximum number of requests of one mount that do slow work or wait for it.
const WAITING_MAX: usize = 128;

/// Minimum number of additional threads for mounts that have no running work.
const RESERVE_MIN: usize = 4;

/// Time after which the call of another system is given up.
const CALL_TIME_MAX: Duration = Duration::from_secs(30);

/// The threads that may compute at the same time.
static THREADS: LazyLock<FairSemaphore> = LazyLock::new(half_of_processors);

/// The threads that may generate RSA keys at the same time, in addition to [`THREADS`].
static RSA_THREADS: LazyLock<FairSemaphore> = LazyLock::new(half_of_processors);

fn half_of_processors() -> FairSemaphore {
    let half = std::thread::available_parallelism().map_or(1, NonZero::get).div_ceil(2);
    FairSemaphore::new(half, RESERVE_MIN.max(half / 2))
}

/// The request or task for which slow work runs.
#[derive(Clone, Copy)]
pub(crate) struct Requester {
    pub(crate) tenant: Tenant,
    /// Whether the work is useless once the client has left.
    pub(crate) needs_client: bool,
}

/// The queue of one mount for slow work.
pub(crate) struct Queue {
    places: Semaphore,
    rsa_places: Semaphore,
    destinations: Destinations,
    /// [`CALL_TIME_MAX`], except in tests.
    call_time_max: Duration,
}

impl Queue {
    pub(crate) fn new() -> Self {
        Self {
            places: Semaphore::new(WAITING_MAX),
            rsa_places: Semaphore::new(WAITING_MAX),
            destinations: Destinations::default(),
            call_time_max: CALL_TIME_MAX,
        }
    }

    /// Runs `work` on a separate thread as soon as one is free.
    pub(crate) async fn compute<T: Send + 'static>(
        &self,
        requester: Requester,
        work: impl FnOnce() -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let _place = enter(&self.places, "slow work")?;
        run(&THREADS, requester, work).await
    }

    /// Runs `work` on a thread for the generation of RSA keys as soon as one is free.
    pub(crate) async fn generate_rsa<T: Send + 'static>(
        &self,
        requester: Requester,
        work: impl FnOnce() -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let _place = enter(&self.rsa_places, "new RSA keys")?;
        run(&RSA_THREADS, requester, work).await
    }

    /// Awaits the call of another system, for at most [`CALL_TIME_MAX`].
    pub(crate) async fn call<T>(
        &self,
        destination: String,
        call: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        let _permit = self.destinations.admit(&destination)?;
        tokio::time::timeout(self.call_time_max, call).await.unwrap_or_else(|_| {
            let text = format!(
                "the service that this mount calls did not answer within {} s; check the service \
                 and the address in the mount's configuration",
                self.call_time_max.as_secs()
            );
            Err(Error::new(Code::Upstream, text))
        })
    }
}

/// Takes a place in a queue. `awaited` tells a refused client what the other requests wait for.
fn enter<'a>(places: &'a Semaphore, awaited: &str) -> Result<SemaphorePermit<'a>> {
    places.try_acquire().map_err(|_| {
        let text = format!(
            "{WAITING_MAX} requests to this mount wait for {awaited} already; retry the request \
             later"
        );
        Error::new(Code::Unavailable, text)
    })
}

/// Runs the generation of an RSA key for a task or for periodic work, as soon as a thread for such
/// keys is free. A handler calls [`Context::generate_rsa`](crate::Context::generate_rsa) instead.
pub async fn generate_rsa<T: Send + 'static>(
    tenant: Tenant,
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    run(&RSA_THREADS, Requester { tenant, needs_client: false }, work).await
}

/// Waits for the requester's turn, and runs `work` on a blocking thread. Gives up the wait if the
/// client that needs the result leaves.
async fn run<T: Send + 'static>(
    threads: &'static FairSemaphore,
    requester: Requester,
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    let mut turn = pin!(threads.acquire(requester.tenant));
    // A request is polled again when its client leaves.
    let thread = poll_fn(|context| {
        if requester.needs_client && logical::has_client_left() {
            return Poll::Ready(Err(logical::client_left()));
        }
        turn.as_mut().poll(context).map(Ok)
    })
    .await?;

    // The thread keeps the permit, because it goes on if this future is dropped.
    let running = tokio::task::spawn_blocking(move || {
        let _thread = thread;
        work()
    });
    running.await.map_err(Error::internal)?
}

/// The result of slow work in the memo of a request. An error is kept without its cause, so only
/// the first attempt gets that cause.
type Remembered<T> = Result<Arc<T>, Arc<Error>>;

/// Returns the result that `memo` has for `key`, or else awaits `work` and keeps its result.
pub(crate) async fn remember<K, T>(
    memo: &Memo,
    key: K,
    work: impl Future<Output = Result<T>>,
) -> Result<Arc<T>>
where
    K: PartialEq + Send + 'static,
    T: Send + Sync + 'static,
{
    if let Some(known) = memo.get::<K, Remembered<T>>(&key) {
        return known.map_err(|error| error.without_cause());
    }

    let result = work.await.map(Arc::new);
    match &result {
        Ok(value) => memo.insert::<K, Remembered<T>>(key, Ok(Arc::clone(value))),
        // A conflict comes from a read of the storage, which the next attempt must repeat.
        Err(error) if error.is_conflict() => {}
        Err(error) => memo.insert::<K, Remembered<T>>(key, Err(Arc::new(error.without_cause()))),
    }
    result
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_call_without_an_answer_is_given_up() {
        let queue = Queue { call_time_max: Duration::from_millis(1), ..Queue::new() };
        let hanging = queue.call(String::new(), std::future::pending::<Result<()>>());
        assert_eq!(hanging.await.unwrap_err().code, Code::Upstream);
    }
}
