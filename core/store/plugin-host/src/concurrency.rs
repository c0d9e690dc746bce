//! Enforces `max_concurrent_calls`, the limit that a plugin file declares for all its instances
//! together.

use std::{sync::Arc, time::Instant};

use plugin_api::{Error, ErrorKind, Manifest, Result};
use tokio::{
    sync::{Mutex, OwnedSemaphorePermit, Semaphore},
    time::timeout_at,
};

/// The right to run one call. It is `None` if the plugin has no limit.
pub(crate) type CallPermit = Option<OwnedSemaphorePermit>;

/// Admits the calls of a plugin file. The default admits all at once.
#[derive(Default)]
pub(crate) struct ConcurrencyLimit {
    plugin: String,
    pub(crate) calls_max: Option<usize>,
    permits: Option<Arc<Semaphore>>,
    /// Ordinary calls queue here, so that only one of them waits for `permits` at a time. A call
    /// for the HA lock skips this queue, and so has at most one ordinary call ahead of it.
    queue: Mutex<()>,
}

impl ConcurrencyLimit {
    pub(crate) fn new(plugin: &str, manifest: &Manifest) -> Self {
        let declared = manifest.declaration.as_ref().and_then(|it| it.max_concurrent_calls);
        let calls_max = declared.map(|calls| Semaphore::MAX_PERMITS.min(calls.get() as usize));

        let permits = calls_max.map(|calls| Arc::new(Semaphore::new(calls)));
        Self { plugin: plugin.to_owned(), calls_max, permits, queue: Mutex::default() }
    }

    /// Waits until one more call may run. A call for the HA lock overtakes the waiting calls, so
    /// that load cannot cause a failover.
    pub(crate) async fn permit(&self, is_for_lock: bool, deadline: Instant) -> Result<CallPermit> {
        let Some(permits) = &self.permits else { return Ok(None) };

        let waiting = async {
            let _turn = if is_for_lock { None } else { Some(self.queue.lock().await) };
            Arc::clone(permits).acquire_owned().await
        };
        // The box keeps the future of a call without a limit small.
        if let Ok(Ok(permit)) = Box::pin(timeout_at(deadline.into(), waiting)).await {
            return Ok(Some(permit));
        }

        let message = format!(
            "the deadline passed while the plugin \"{}\" ran as many calls as its \
             \"max_concurrent_calls\" allows; reduce the load, or check its service",
            self.plugin
        );
        Err(Error::new(ErrorKind::Timeout, message))
    }

    /// Waits for a permit on a thread outside of the async runtime. Gives up at the deadline.
    #[cfg(all(feature = "native", target_os = "linux"))]
    pub(crate) fn permit_blocking(&self, deadline: Instant) -> CallPermit {
        // A plugin without a limit needs no permit, and so no runtime.
        self.calls_max?;

        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().ok()?;
        // The argument `false` marks an ordinary call, which waits in the queue.
        runtime.block_on(self.permit(false, deadline)).ok()?
    }
}
