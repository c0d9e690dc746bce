//! The headers of `sys/config/ui/headers`, as this node has last read them.

use std::{sync::Arc, time::Duration};

use arc_swap::ArcSwap;
use logical::Result;
use mount::view::translate;
use supervision::facts::transition::CurrentState;
use sys::UiHeaders;
use tokio::{
    sync::Mutex,
    time::{Instant, timeout},
};

/// Time for which a node uses the headers without another read. Requests for the web UI need no
/// token, so each of them must not cause a read of the storage.
const FRESH_TIME: Duration = Duration::from_secs(1);
/// Time for which requests wait for a read. The web UI must also load while the storage hangs.
const WAIT_MAX: Duration = Duration::from_millis(500);

#[derive(Default)]
pub(super) struct UiHeaderCache {
    /// The last headers that could be read.
    headers: Arc<ArcSwap<UiHeaders>>,
    /// The end of the last read. Locked during a read.
    read_at: Arc<Mutex<Option<Instant>>>,
}

impl UiHeaderCache {
    /// Returns the headers. Reads them again if they are outdated, and the node is unsealed.
    pub(super) async fn get(&self, state: &CurrentState) -> Arc<UiHeaders> {
        let _ = timeout(WAIT_MAX, self.refresh(state)).await;
        self.headers.load_full()
    }

    /// Reads outdated headers. A slow read outlasts this call, and serves later requests.
    async fn refresh(&self, state: &CurrentState) {
        let Some(unsealed) = state.load().unsealed().cloned() else { return };
        let mut read_at = Arc::clone(&self.read_at).lock_owned().await;
        if read_at.is_some_and(|at| at.elapsed() < FRESH_TIME) {
            return;
        }

        let headers = Arc::clone(&self.headers);
        let reading = tokio::spawn(async move {
            match read(&unsealed.barrier).await {
                Ok(found) => headers.store(Arc::new(found)),
                Err(error) => tracing::debug!(
                    error = error.with_cause(),
                    "cannot read the headers of the web UI; keeping the previous ones"
                ),
            }
            *read_at = Some(Instant::now());
        });
        let _ = reading.await;
    }
}

async fn read(barrier: &barrier::Barrier) -> Result<UiHeaders> {
    let mut stored = barrier.get(UiHeaders::KEY).await;
    // A standby that answers no reads has not seen the last rotation of the key.
    if matches!(stored, Err(barrier::Error::UnknownTerm { .. })) {
        barrier.refresh().await.map_err(translate)?;
        stored = barrier.get(UiHeaders::KEY).await;
    }
    UiHeaders::parse(stored.map_err(translate)?.as_deref())
}
