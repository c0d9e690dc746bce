//! The pause of requests before a change of role.
//!
//! The change ends the activation, which would fail the running requests. So it waits for them, and
//! new requests wait for its commit. They then run in the new role.

use std::{sync::Arc, time::Duration};

use logical::{Error, Result};
use tokio::{
    sync::{OwnedRwLockWriteGuard, RwLock, RwLockReadGuard},
    time::{sleep, timeout},
};

/// Time after which an ordinary change of role no longer waits for running requests.
const WAIT_MAX: Duration = Duration::from_secs(2);
/// The times for which a move waits for running requests. Clients continue between two attempts.
const ATTEMPTS: [Duration; 3] = [Duration::from_millis(500), WAIT_MAX, Duration::from_secs(5)];

/// A lock that each request shares while it runs, and that a change of role takes alone.
#[derive(Clone, Default)]
pub struct RequestLock(Arc<RwLock<()>>);

/// No request runs until this value is dropped.
pub type Pause = OwnedRwLockWriteGuard<()>;

impl RequestLock {
    /// Waits until no change of role is under way. The request keeps the result while it runs.
    pub async fn enter(&self) -> RwLockReadGuard<'_, ()> {
        self.0.read().await
    }

    /// Works like [`enter`](Self::enter) for a request that cannot wait, because its connection ends
    /// with the activation.
    pub(crate) fn try_enter(&self) -> Result<RwLockReadGuard<'_, ()>> {
        let text = "the primary is changing its role; retry the request";
        self.0.try_read().map_err(|busy| Error::unavailable(text, busy))
    }

    /// Pauses the requests. Returns `None` if some do not end soon.
    pub async fn try_pause(&self) -> Option<Pause> {
        self.pause_within(WAIT_MAX).await
    }

    /// Pauses the requests for a move. Makes one attempt for each time in `ATTEMPTS`. After a
    /// failed attempt, clients run for as long as they were blocked. Fails if the last attempt
    /// fails too.
    pub async fn pause(&self) -> Result<Pause> {
        let mut time_for_clients = Duration::ZERO;
        for time in ATTEMPTS {
            sleep(time_for_clients).await;
            if let Some(pause) = self.pause_within(time).await {
                return Ok(pause);
            }
            time_for_clients = time;
        }

        Err(Error::invalid(
            "a slow request is running, such as a snapshot, and the move would make it fail; \
             sys/in-flight-req lists the requests. Try again when it has ended",
        ))
    }

    async fn pause_within(&self, time: Duration) -> Option<Pause> {
        timeout(time, Arc::clone(&self.0).write_owned()).await.ok()
    }
}
