//! The path filters of performance secondaries, and their stored form.
//!
//! One entry has all filters, so that the move of a mount conflicts with each change of a filter.

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use logical::{Error, Parse, Result, View};
use sdk::JsonSchema;
use serde::{Deserialize, Serialize};

const KEY: &str = "core/replication/performance/filters";

/// Key of a replicated copy of the filters. Secondaries without a filter receive this copy, and use
/// it if they are promoted.
pub const SHARED_FILTERS: &str = "core/replication/shared/filters";

/// Version of the stored entry. It is the first byte.
const VERSION: u8 = 1;

/// Mounts that each namespace needs. Only the filter of their namespace applies to them.
pub(super) const BUILT_IN: [&str; 4] = ["auth/token/", "cubbyhole/", "identity/", "sys/"];

/// The filters of all secondaries.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct PathFilters {
    pub(super) by_id: BTreeMap<String, PathFilter>,
}

/// The namespaces and mounts that one secondary gets.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct PathFilter {
    pub(super) mode: Mode,
    /// Sorted paths from the root namespace, each with a trailing `/`.
    pub(super) paths: Vec<String>,
    /// Random number other than 0. A new value makes the secondary start a full copy. It changes
    /// when the filter changes, and when a mount moves into or out of the replicated paths.
    pub generation: u64,
}

/// The meaning of the paths of a filter.
#[derive(Clone, Copy, Debug, Deserialize, Eq, JsonSchema, PartialEq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Mode {
    Allow,
    Deny,
}

// === impl PathFilters ===

impl PathFilters {
    /// Reads the filters. `root` is the view of the root namespace.
    pub async fn read(root: &dyn View) -> Result<Arc<Self>> {
        Ok(root.get_parsed(KEY).await?.unwrap_or_default())
    }

    /// Returns the filter of the secondary with this ID.
    pub fn of(&self, id: &str) -> Option<&PathFilter> {
        self.by_id.get(id)
    }

    pub(super) fn write(&self, root: &dyn View) -> Result<()> {
        if self.by_id.is_empty() {
            root.delete(SHARED_FILTERS)?;
            return root.delete(KEY);
        }

        // The new value keeps the fields of the stored value that this release does not know.
        let stored = root.seen(KEY);
        let old = stored.as_deref().and_then(|value| value.strip_prefix(&[VERSION]));
        let json = sdk::keep_unknown(old, sdk::encode(KEY, self)?, sdk::recode::<Self>);
        let value = Bytes::from([[VERSION].as_slice(), json.as_ref()].concat());

        root.put(SHARED_FILTERS, value.clone())?;
        root.put(KEY, value)
    }

    /// Takes over the filters of the former primary, at a promotion. Filters from an earlier time as
    /// primary stay for other IDs, because their secondaries may still have a link to this cluster.
    pub async fn inherit(root: &dyn View) -> Result<()> {
        let mut filters = Self::clone(&*Self::read(root).await?);
        // Mounts may have moved into or out of the filtered paths since this cluster was a primary.
        for filter in filters.by_id.values_mut() {
            filter.generation = new_generation();
        }

        let received: Arc<Self> = root.get_parsed(SHARED_FILTERS).await?.unwrap_or_default();
        filters.by_id.extend(received.by_id.clone());
        if filters.by_id.is_empty() { Ok(()) } else { filters.write(root) }
    }

    /// Fails if [`inherit`](Self::inherit) could not read the filters.
    pub async fn check(root: &dyn View) -> Result<()> {
        Self::read(root).await?;
        root.get_parsed::<Self>(SHARED_FILTERS).await.map(drop)
    }

    /// Rewrites [`SHARED_FILTERS`] if it differs from this cluster's filters. Older releases do not
    /// write that copy.
    pub async fn share(root: &dyn View) -> Result<()> {
        let filters = Self::read(root).await?;
        // `shared` is `None` if the copy is damaged, so a damaged copy is rewritten too.
        let shared = Error::unless_damaged(root.get(SHARED_FILTERS).await)?;
        let own = root.get(KEY).await?;
        if shared == Some(own) { Ok(()) } else { filters.write(root) }
    }

    /// Starts a full copy for each secondary that gains or loses a mount by its move. Both paths
    /// begin in the root namespace.
    pub(crate) async fn note_move(root: &dyn View, from: &str, to: &str) -> Result<()> {
        let mut filters = Self::clone(&*Self::read(root).await?);

        let mut is_changed = false;
        for filter in filters.by_id.values_mut() {
            if filter.has_mount(from) != filter.has_mount(to) {
                filter.generation = new_generation();
                is_changed = true;
            }
        }
        if is_changed { filters.write(root) } else { Ok(()) }
    }
}

impl Parse for PathFilters {
    fn parse(key: &str, value: Bytes) -> Result<Self> {
        match value.split_first() {
            Some((&VERSION, json)) => serde_json::from_slice(json)
                .map_err(|why| Error::internal(format!("storage entry {key} is corrupt: {why}"))),
            _ => Err(Error::internal(format!(
                "storage entry {key} has the format of a newer release; upgrade this node"
            ))),
        }
    }
}

// === impl PathFilter ===

impl PathFilter {
    /// Reports whether the secondary gets a mount that is not built in. The path begins in the root
    /// namespace, and ends in `/`.
    pub fn has_mount(&self, path: &str) -> bool {
        let is_listed = self.paths.iter().any(|it| path.starts_with(it));
        match self.mode {
            Mode::Allow => is_listed,
            Mode::Deny => !is_listed,
        }
    }

    /// Reports whether the secondary gets a namespace with its policies and identities. An allowed
    /// path needs the namespaces above it.
    pub fn has_namespace(&self, path: &str) -> bool {
        if path.is_empty() || self.has_mount(path) {
            return true;
        }
        self.mode == Mode::Allow && self.paths.iter().any(|allowed| allowed.starts_with(path))
    }
}

/// Reports whether a mount has one of the paths that a filter cannot name. The path is relative to
/// the mount's namespace.
pub fn is_built_in(path: &str) -> bool {
    BUILT_IN.contains(&path)
}

pub(super) fn new_generation() -> u64 {
    u64::from_be_bytes(crypto::random::bytes()).max(1)
}
