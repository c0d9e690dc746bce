//! The chain of layers between the barrier and a storage.

use std::sync::Arc;

use plugin_api::Storage;

use crate::{Cache, CacheOptions, GroupCommit, Limits, PARALLEL_MAX, Retry};

/// Settings of the cache and the concurrency limit in front of a storage.
#[derive(Clone, Debug)]
pub struct StackOptions {
    /// Settings of the storage cache; `None` for `disable_cache = true`.
    pub cache: Option<CacheOptions>,
    /// Maximum number of concurrent calls of the storage.
    pub parallel: usize,
    /// Whether concurrent batches are merged, if the storage has atomic batches.
    pub group_commit: bool,
}

/// A storage, wrapped in the layers for caching, limits, group commit and retries.
pub struct Stack {
    top: Arc<dyn Storage>,
    cache: Option<Arc<Cache>>,
}

/// Wraps a storage into all layers.
///
/// ```text
/// barrier
///    │  cache     returns cached values, which do not count towards the limits below
///    │  limits    checks keys, sizes and the deadline, which all retries share; limits concurrency;
///    │            confirms the end of a large listing
///    │  group     writes concurrent batches together
///    │  retry     repeats calls that failed and had no effect
///    ▼
/// storage      or a write gate in front of it
/// ```
pub fn stack(storage: Arc<dyn Storage>, options: &StackOptions) -> Arc<Stack> {
    let mut inner: Arc<dyn Storage> = Arc::new(Retry::new(storage));
    if options.group_commit && inner.capabilities().atomic_batch() {
        inner = Arc::new(GroupCommit::new(inner));
    }
    let limits: Arc<dyn Storage> = Arc::new(Limits::new(inner, options.parallel));

    let stack = match &options.cache {
        None => Stack { top: limits, cache: None },
        Some(cache_options) => {
            let cache = Arc::new(Cache::new(limits, cache_options));
            Stack { top: cache.clone(), cache: Some(cache) }
        }
    };
    Arc::new(stack)
}

// === impl StackOptions ===

impl Default for StackOptions {
    fn default() -> Self {
        Self { cache: Some(CacheOptions::default()), parallel: PARALLEL_MAX, group_commit: true }
    }
}

// === impl Stack ===

impl Stack {
    /// Returns the topmost storage layer, which the barrier uses.
    pub fn storage(&self) -> Arc<dyn Storage> {
        self.top.clone()
    }

    /// Returns the storage cache, if it is enabled.
    pub fn cache(&self) -> Option<&Arc<Cache>> {
        self.cache.as_ref()
    }
}
