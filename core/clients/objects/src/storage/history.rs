//! Deletes the old versions of the objects that the server rewrites all the time.
//!
//! With versioning, MinIO keeps all versions of an object in one file, and rewrites that file with
//! each write. The HA lock would become too slow within days. `object-storage.md` has the figures.
//!
//! A cleanup runs in the background, and deletes only versions that the service has listed as not
//! current. So it needs no lease, and no write depends on its success.

use std::{
    collections::HashMap,
    sync::{Arc, Once},
    time::{Duration, Instant},
};

use object_store::{UpdateVersion, path::Path};
use parking_lot::Mutex;
use plugin_api::{Op, Result};
use tokio::{task::JoinHandle, time::sleep};

use super::{HEARTBEAT_KEY, is_lock_entry, remote::Remote};

/// Keys of the heartbeat, and of a secondary's position, which each change set rewrites
/// (`replication/src/state.rs`).
const PROGRESS_KEYS: [&str; 3] =
    [HEARTBEAT_KEY, "core/replication/dr/data/state", "core/replication/performance/data/state"];
/// Folder of the journal, whose records have names that end in the number of their slot
/// (`barrier/src/journal/names.rs`).
const JOURNAL: &str = "core/journal/";
/// Number of writes of an object after which its old versions are deleted.
const WRITES_PER_CLEANUP: u32 = 16;
/// Maximum number of objects whose writes are counted. Each activation adds its journal's slots.
const OBJECTS_MAX: usize = 1024;
/// Maximum number of concurrent requests of all cleanups.
const PARALLEL_MAX: usize = 4;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// Time until the next cleanup of an object, if the service has refused one.
const REFUSAL_PAUSE: Duration = Duration::from_secs(3600);

/// Counts the writes of objects, and starts their cleanups. Dropping it ends the cleanups.
pub(super) struct History {
    cleaner: Arc<Cleaner>,
    objects: Mutex<HashMap<Path, Tracked>>,
}

/// An object whose history is kept short.
#[derive(Default)]
struct Tracked {
    /// Number of writes since the start of the last cleanup.
    writes: u32,
    cleanup: Option<JoinHandle<()>>,
}

/// The state that all cleanups share.
struct Cleaner {
    remote: Remote,
    warning: Once,
}

/// Reports whether the server rewrites this key all the time, and only needs its current value. The
/// old versions of all other keys are the operator's.
pub(super) fn is_rewritten(key: &str) -> bool {
    let slot = key.strip_prefix(JOURNAL).and_then(|name| name.split_once('_'));
    let is_slot = slot.is_some_and(|(_, number)| number.parse::<u8>().is_ok());
    is_slot || is_lock_entry(key) || PROGRESS_KEYS.contains(&key)
}

impl History {
    pub(super) fn new(remote: &Remote) -> Self {
        let cleaner = Cleaner { remote: remote.limited_to(PARALLEL_MAX), warning: Once::new() };
        Self { cleaner: Arc::new(cleaner), objects: Mutex::default() }
    }

    /// Counts a write of an object whose old versions nobody needs, and starts a cleanup if one is
    /// due. `written` is the tag that the service has returned.
    pub(super) fn note_write(&self, path: &Path, written: &UpdateVersion) {
        // Without versioning, S3 returns no ID, or "null".
        let is_versioned = written.version.as_deref().is_some_and(|id| id != "null");
        if !is_versioned || !self.cleaner.remote.deletes_versions() {
            return;
        }

        let mut objects = self.objects.lock();
        if objects.len() >= OBJECTS_MAX {
            objects.clear();
        }

        let object = objects.entry(path.clone()).or_default();
        object.writes = object.writes.saturating_add(1);

        let is_idle = object.cleanup.as_ref().is_none_or(JoinHandle::is_finished);
        if is_idle && object.writes >= WRITES_PER_CLEANUP {
            object.writes = 0;
            object.cleanup = Some(tokio::spawn(self.cleaner.clone().run(path.clone())));
        }
    }

    /// Ends all running cleanups.
    pub(super) fn stop(&self) {
        self.objects.lock().clear();
    }
}

impl Drop for Tracked {
    fn drop(&mut self) {
        if let Some(cleanup) = &self.cleanup {
            cleanup.abort();
        }
    }
}

impl Cleaner {
    /// Runs one cleanup of an object. The next one makes up for a temporary failure.
    async fn run(self: Arc<Self>, path: Path) {
        let Err(error) = self.delete_old_versions(&path).await else { return };
        if error.retryable {
            return;
        }

        self.warning.call_once(|| {
            tracing::warn!(
                %error,
                "cannot delete old versions of the objects that the server rewrites every few \
                 seconds, so writes to MinIO become slower each day; allow s3:ListBucketVersions \
                 and s3:DeleteObjectVersion, and use a bucket without a default retention"
            );
        });
        sleep(REFUSAL_PAUSE).await;
    }

    /// Deletes the old versions in the first page of an object's listing.
    async fn delete_old_versions(&self, path: &Path) -> Result<()> {
        for id in self.remote.old_versions(Op::within(REQUEST_TIMEOUT), path).await? {
            // MinIO locks the object and rewrites its history for each version, also in a bulk
            // deletion. So single deletions with pauses leave half of the time to other requests.
            let start = Instant::now();
            self.remote.delete_version(Op::within(REQUEST_TIMEOUT), path, &id).await?;
            sleep(start.elapsed()).await;
        }
        Ok(())
    }
}
