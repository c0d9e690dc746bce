//! Compares the limits of the storage backend with the server's needs when the server starts.

use std::{sync::Arc, time::Duration};

use config::Stanza;
use plugin_api::{Placement, Storage};
use storage::{BATCH_BYTES_MIN, BATCH_OPS_MIN, ProviderLimits, has_small_batches};
use tokio::time::sleep;

use crate::error::{Error, Result};

/// Time between two attempts to read a storage that does not answer.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Returns the storage as the server uses it, and logs what its limits mean. Waits as long as the
/// storage cannot be reached. Low limits are no error here, because existing data must open.
pub(crate) async fn apply(
    opened: &Arc<dyn Storage>,
    stanza: &Stanza,
    placement: Placement,
    limits: &ProviderLimits,
) -> Result<Arc<dyn Storage>> {
    let Stanza { label, location, .. } = stanza;
    let used = loop {
        match storage::choose_batches(opened, placement).await {
            Ok(used) => break used,
            Err(error) if error.retryable => {
                tracing::warn!(%error, "cannot read the storage, retrying until it answers");
            }
            Err(error) => return Err(Error::at(location, limits.explain(error))),
        }
        sleep(RETRY_INTERVAL).await;
    };

    let minimum = format!("{BATCH_OPS_MIN} writes and {BATCH_BYTES_MIN} bytes");
    if let Err(problem) = limits.check(opened.capabilities()) {
        tracing::warn!("{location}: {problem}");
    } else if has_small_batches(used.capabilities()) {
        tracing::warn!(
            "{location}: the data was initialized with batches, but the storage {label:?} allows \
             less than {minimum}, so large requests can fail; raise its limits, or copy the data \
             to an empty storage with \"strongroom operator migrate\""
        );
    } else if used.capabilities() != opened.capabilities() {
        tracing::info!(
            "using a journal instead of the batches of the storage {label:?}; batches need \
             {minimum} from the initialization on"
        );
    }
    Ok(used)
}
