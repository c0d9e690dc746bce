//! The headers of `sys/config/ui/headers`, as this node has last read them.

use std::{sync::Arc, time::Duration};

use logical::{Error, Result};
use mount::view::translate;
use sys::UiHeaders;
use tokio::{
    sync::Mutex,
    time::{Instant, timeout},
};

use crate::facts::transition::CurrentState;

/// Time for which a node uses the headers without another read. Requests for the web UI need no
/// token, so each of them must not cause a read of the storage.
const FRESH_TIME: Duration = Duration::from_secs(1);
/// Time limit of the read. The web UI must also load while the storage does not answer.
const READ_TIMEOUT: Duration = Duration::from_millis(500);

#[derive(Default)]
pub(super) struct UiHeaderCache(Mutex<CachedUiHeaders>);

/// The last headers that could be read, and the end of the last attempt.
#[derive(Default)]
struct CachedUiHeaders {
    headers: Arc<UiHeaders>,
    read_at: Option<Instant>,
}

impl UiHeaderCache {
    /// Returns the headers. Reads them again if they are outdated, and the node is unsealed.
    pub(super) async fn get(&self, state: &CurrentState) -> Arc<UiHeaders> {
        let mut cached = self.0.lock().await;
        let unsealed = state.load().unsealed().cloned();
        if let Some(unsealed) = unsealed
            && cached.read_at.is_none_or(|at| at.elapsed() >= FRESH_TIME)
        {
            match read(&unsealed.barrier).await {
                Ok(headers) => cached.headers = Arc::new(headers),
                Err(error) => tracing::debug!(
                    error = error.with_cause(),
                    "cannot read the headers of the web UI; keeping the previous ones"
                ),
            }
            cached.read_at = Some(Instant::now());
        }
        Arc::clone(&cached.headers)
    }
}

async fn read(barrier: &barrier::Barrier) -> Result<UiHeaders> {
    let get = async {
        let stored = barrier.get(UiHeaders::KEY).await;
        if !matches!(stored, Err(barrier::Error::UnknownTerm { .. })) {
            return stored;
        }
        // A standby that answers no reads has not seen the last rotation of the key.
        barrier.refresh().await?;
        barrier.get(UiHeaders::KEY).await
    };
    let stored = timeout(READ_TIMEOUT, get).await;
    let stored =
        stored.map_err(|cause| Error::unavailable("the storage does not answer", cause))?;
    UiHeaders::parse(stored.map_err(translate)?.as_deref())
}
