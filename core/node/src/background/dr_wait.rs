//! The wait for DR secondaries before a shared task changes another system.
//!
//! Such a task may set a password that only its own commit contains. If the primary is lost right
//! afterwards, the promoted secondary must know this password.

use std::time::Duration;

use futures_util::future::join_all;
use logical::{INTENTS, LOCAL};
use mount::Mount;
use replication::Kind;
use tokio::time::timeout;

use crate::active::Active;

/// Maximum time for which secondaries delay a task. Unit tests use a shorter time.
pub(crate) const WAIT_MAX: Duration = Duration::from_secs(if cfg!(test) { 3 } else { 10 });

/// Waits until the connected DR secondaries have all commits so far, if the task at `key` needs this.
pub(super) async fn before_task(active: &Active, mount: &Mount, key: &str) {
    let is_local =
        mount.record.local || key.strip_prefix(INTENTS).is_some_and(|rest| rest.starts_with(LOCAL));
    if is_local || mount.backend.has_internal_intents() {
        return;
    }
    let Some(log) = active.stream().and_then(|stream| stream.log()) else { return };
    let number = log.position().number;
    let wait = async |id: String| {
        let progress = active.replication.progress(Kind::Dr, &id);
        // A secondary without data cannot be promoted, and its first copy may take long.
        if progress.status().position.is_none() && progress.status().copy.is_some() {
            return;
        }
        progress.hurry();
        if timeout(WAIT_MAX, progress.reached(number)).await.is_err() {
            tracing::warn!(
                id,
                mount = mount.path(),
                "a task changes another system, although a DR secondary has not stored the task \
                 within {WAIT_MAX:?}; check the lag of this secondary before you promote it"
            );
        }
    };
    join_all(active.links.connected(Kind::Dr).into_iter().map(wait)).await;
}
