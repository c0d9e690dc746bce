//! The mount to which an intent belongs, and the cluster that carries the intent out.
//!
//! All keys here are relative to their namespace.
//!
//! | Key | Intent |
//! |---|---|
//! | `core/intents/logical/<uuid>/<name>` | shared: also sent to performance secondaries |
//! | `core/intents/local/logical/<uuid>/<name>` | local: not sent to performance secondaries |
//! | `core/purge/<uuid>` | deletes the data of a removed mount; the value is the data prefix |
//!
//! `logical/<uuid>/` is the *data prefix* of a secrets engine. An auth method has `auth/<uuid>/`.

use std::sync::Arc;

use logical::{INTENTS, LOCAL, Result, View};
use mount::Mount;

use crate::active::{Active, namespaces::NamespaceState};

/// Number of failures after which the background work of a removed mount is dropped. Nobody can
/// correct that mount's settings any more.
pub(super) const REMOVED_FAILURES_MAX: u32 = 10;

/// Returns the data prefix in the key of a shared or local intent.
pub(super) fn data_prefix(key: &str) -> &str {
    let part = key.strip_prefix(INTENTS).unwrap_or(key);
    let part = part.strip_prefix(LOCAL).unwrap_or(part);
    part.rfind('/').and_then(|end| part.get(..=end)).unwrap_or_default()
}

/// Returns the mount whose data the intent at `key` deletes. `key` lies below `core/purge/`.
/// Returns `None` if the intent or the last record of the mount is gone.
pub(super) async fn removed_mount(
    namespace: &NamespaceState,
    view: &dyn View,
    key: &str,
) -> Result<Option<Arc<Mount>>> {
    let Some(prefix) = view.get(key).await? else { return Ok(None) };
    namespace.mounts.removed(view, &String::from_utf8_lossy(&prefix)).await
}

/// Reports whether an intent is local data of its mount.
pub(super) fn is_local(key: &str) -> bool {
    key.strip_prefix(INTENTS).is_some_and(|it| it.starts_with(LOCAL))
}

/// Reports whether an intent waits until an operator releases a mount that was recovered from a
/// snapshot.
///
/// The recovery of a held mount copies no local intents. So each local intent was stored after the
/// recovery, for example to revoke a new lease, and must not wait.
pub(super) fn awaits_release(mount: &Mount, key: &str) -> bool {
    mount.record.is_held && !is_local(key)
}

/// Reports whether this cluster may change the shared data of a mount.
pub(super) fn is_primary(active: &Active, mount: &Mount) -> bool {
    active.roles.owns_shared_data() || mount.record.local
}

/// Reports whether this cluster carries out an intent of a mount, or the intents in a folder. A
/// performance secondary only stores the shared ones, in case of its promotion.
pub(super) fn runs_here(active: &Active, mount: &Mount, key: &str) -> bool {
    is_primary(active, mount) || is_local(key)
}
