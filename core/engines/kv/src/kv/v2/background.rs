//! Background work of a version 2 mount, for changes that do not fit into the commit of one
//! request. An [`Intent`] is a stored task, which the node runs until it succeeds.
//!
//! - **Removing versions**: the request removes the data of some versions, and an intent the rest.
//! - **Upgrade from version 1**: an intent converts all secrets. The mount serves them meanwhile.

use logical::Walk;
use sdk::{BackgroundCall, Result, View};
use serde::{Deserialize, Serialize, de::IgnoredAny};
use serde_json::value::RawValue;

use crate::kv::{
    v1,
    v2::{
        Kv2,
        store::{Store, version_key},
    },
};

/// Maximum number of secret versions that one transaction removes.
const REMOVED_MAX: usize = 64;

/// Maximum number of secrets that one transaction converts to KV version 2. Each needs two checks
/// and two writes.
const CONVERTED_MAX: usize = 45;

/// Maximum size of the secrets that one transaction converts, in bytes. A larger secret is converted
/// alone. The smallest limit of etcd is 256 KiB per batch.
const CONVERTED_BYTES_MAX: usize = 128 << 10;

/// Stored description of background work of a KV mount.
#[derive(Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Intent {
    /// Removes the data of versions of a secret.
    Remove { path: String, versions: Vec<u64> },
    /// Converts all secrets of the mount from KV version 1 to version 2.
    Upgrade,
}

/// Removes the data of versions that the metadata record of a KV secret no longer contains.
pub(super) fn remove(view: &dyn View, path: &str, mut versions: Vec<u64>) -> Result<()> {
    // Each key contains the path, and the replication log repeats the keys. So the keys together
    // may use only a quarter of the size of a commit.
    let fitting = (view.value_bytes_max() / 4 / path.len().max(1)).clamp(1, REMOVED_MAX);
    let rest = versions.split_off(versions.len().min(fitting).min(view.writes_max()));
    for number in versions {
        view.delete(&version_key(path, number))?;
    }
    if rest.is_empty() {
        return Ok(());
    }

    // The name is unique, because the secret may be written and deleted again before this intent is
    // done.
    let intent = Intent::Remove { path: path.to_owned(), versions: rest };
    sdk::add_task(view, &crypto::random::uuid(), &intent)
}

/// Schedules background work that converts the secrets of KV version 1, if there are any.
pub(super) async fn upgrade(store: &Store, view: &dyn View) -> Result<()> {
    if store.is_upgraded(view).await? {
        return Ok(());
    }
    sdk::add_task(view, "upgrade", &Intent::Upgrade)
}

/// Carries out the next step of stored background work (an intent).
pub(super) async fn resume(kv: &Kv2, call: BackgroundCall<'_>, intent: Intent) -> Result<()> {
    let store = &kv.store;
    let view = call.view;

    match intent {
        Intent::Remove { path, mut versions } => {
            // Versions that were created at the same path meanwhile keep their data.
            if let Some(record) = store.load::<IgnoredAny>(view, &path).await? {
                versions.retain(|&number| !record.has_entry(number));
            }
            remove(view, &path, versions)
        }
        Intent::Upgrade => {
            convert_batch(store, view).await?;
            upgrade(store, view).await
        }
    }
}

/// Converts one batch of secrets from KV version 1 to version 2.
async fn convert_batch(store: &Store, view: &dyn View) -> Result<()> {
    let count = CONVERTED_MAX.min(view.writes_max() / 2);
    let mut unconverted = Walk::new(view, v1::PREFIX).with_page_size(count);

    let mut bytes = 0;
    for path in unconverted.take(count).await? {
        let Some(record) = store.load::<Box<RawValue>>(view, &path).await? else { continue };
        let size = record.data.get().len() + 2 * path.len();
        if bytes > 0 && bytes + size > CONVERTED_BYTES_MAX {
            break;
        }
        bytes += size;

        if record.is_version_1() {
            store.save(view, &path, &record)?;
        } else {
            // A version 2 entry exists, so the old entry is no longer visible.
            view.delete(&v1::key(&path))?;
        }
    }
    Ok(())
}
