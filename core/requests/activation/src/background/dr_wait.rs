//! The wait for DR secondaries before a shared task changes another system.
//!
//! Such a task may set a password that only its own commit contains. If the primary is lost right
//! afterwards, the promoted secondary must know this password.

use futures_util::future::join_all;
use logical::{INTENTS, Response, Result, View};
use mount::{Mount, TransactionView};
use replication::Kind;
use tokio::time::timeout;

use crate::{active::Active, background::intent_owner::is_local};

/// Waits until the connected DR secondaries have all commits so far, if the task at `key` needs this.
pub(super) async fn before_task(active: &Active, mount: &Mount, key: &str) {
    if !needs_dr_wait(active, mount) || is_local(key) {
        return;
    }

    // The task itself reports a storage that fails.
    for warning in warnings(active).await.unwrap_or_default() {
        tracing::warn!(mount = mount.path(), "{warning}");
    }

    let Some(log) = active.stream().and_then(|stream| stream.log()) else { return };
    let number = log.position().number;
    let connected = active.links.connected(Kind::Dr);
    join_all(connected.into_iter().map(|id| wait_for_secondary(active, mount, id, number))).await;
}

/// Waits for a limited time until a DR secondary has stored the commit with this number.
async fn wait_for_secondary(active: &Active, mount: &Mount, id: String, number: u64) {
    let progress = active.replication.progress(Kind::Dr, &id);
    // A secondary without data cannot be promoted, and its first copy may take long.
    if progress.status().position.is_none() && progress.status().copy.is_some() {
        return;
    }

    progress.hurry();
    let wait_max = active.waits().dr_secondaries;
    if timeout(wait_max, progress.reached(number)).await.is_err() {
        tracing::warn!(
            id,
            mount = mount.path(),
            "a task changes another system, although a DR secondary has not stored the task \
             within {wait_max:?}; check the lag of this secondary before you promote it"
        );
    }
}

/// Warns the client whose request waits for a shared task while a DR secondary is away. `view` is the
/// view of the mount's namespace.
pub async fn warn_of_dr_wait(
    active: &Active,
    mount: &Mount,
    view: &dyn View,
    response: &mut Response,
) -> Result<()> {
    let Some(name) = &response.awaited_intent else { return Ok(()) };
    // This is the key of a shared task. A local task has another key, and needs no warning.
    let key = format!("{INTENTS}{}{name}", mount.data_prefix());
    if needs_dr_wait(active, mount) && view.peek(&key).await?.is_some() {
        for text in warnings(active).await? {
            response.warn(text);
        }
    }
    Ok(())
}

/// Reports whether this DR primary runs shared tasks of a mount that change other systems.
fn needs_dr_wait(active: &Active, mount: &Mount) -> bool {
    let is_primary = active.roles.is_primary(Kind::Dr) && active.roles.owns_shared_data();
    is_primary && !mount.record.local && !mount.backend.has_internal_intents()
}

/// Returns a warning for each DR secondary or former primary that is not connected.
async fn warnings(active: &Active) -> Result<Vec<String>> {
    let connected = active.links.connected(Kind::Dr);
    let ids = replication::link::secondary_ids(&TransactionView(&active.begin()), Kind::Dr).await?;
    Ok(ids.iter().filter(|id| !connected.contains(id)).map(|id| not_connected(id)).collect())
}

fn not_connected(id: &str) -> String {
    format!(
        "the cluster {id} is not connected, so it does not know of this change of another system, \
         such as a new password; let it catch up before it serves clients"
    )
}
