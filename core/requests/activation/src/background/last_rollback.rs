//! The last call to an external plugin before its data is deleted. The plugin undoes its unfinished
//! work, such as a half-created user.

use std::{sync::Arc, time::Duration};

use futures_util::future::join_all;
use logical::{Error, Namespace, Result};
use mount::Mount;
use tokio::time::timeout;

use crate::{
    active::{Active, intent_queue::OpenIntent},
    background::work::{REMOVED_FAILURES_MAX, is_primary},
};

/// Time for the call. It must end before the attempt does, or a hanging plugin would never be given up.
const CALL_TIME_MAX: Duration = Duration::from_secs(30);

/// Calls those plugins of the mounts that have unfinished work. Reports whether the data may be
/// deleted now. Otherwise `open`, the intent to delete it, is queued again or held.
pub(super) async fn run(
    active: &Active,
    namespace: &Namespace,
    mounts: &[Arc<Mount>],
    open: &OpenIntent,
) -> Result<bool> {
    let mut calls = Vec::new();
    for mount in mounts {
        // The plugin of a recovered mount must not run before its release.
        let plugin = mount.backend.as_plugin().filter(|_| !mount.record.is_held);
        let Some(plugin) = plugin else { continue };
        if !is_primary(active, mount) || !plugin.has_unfinished_work().await? {
            continue;
        }
        if active.intents.hold_if(open, || active.hold().holds(mount)) {
            return Ok(false);
        }
        if active.detached.running.contains(&mount.record.uuid) {
            active.intents.retry(open.clone());
            return Ok(false);
        }
        calls.push(async move {
            let answer = timeout(CALL_TIME_MAX, plugin.roll_back_all(&mount.info)).await;
            let late = |late| Err(Error::unavailable("the plugin does not answer", late));
            Some((mount.path(), answer.unwrap_or_else(late).err()?))
        });
    }
    let (gives_up, mut has_failed) = (open.failures >= REMOVED_FAILURES_MAX, false);
    for (mount, error) in join_all(calls).await.into_iter().flatten() {
        let next = match gives_up {
            true => "the server gives up; check external systems for objects that it has created",
            false => "retrying",
        };
        tracing::error!(
            namespace = &*namespace.path,
            mount,
            error = error.with_cause(),
            "the plugin of a removed mount cannot undo its unfinished work; {next}"
        );
        has_failed = true;
    }
    let is_done = gives_up || !has_failed;
    if !is_done {
        active.intents.retry(open.clone());
    }
    Ok(is_done)
}
