//! Limits on the memory and the resources of an instance.

use wasmtime::ResourceLimiter;

/// Maximum number of resources (files, streams, requests) of a WASM instance. Each may hold a file
/// descriptor or a whole directory listing.
pub(crate) const RESOURCES_MAX: usize = 128;
/// Maximum number of elements in all tables of a WASM instance.
const TABLE_ELEMENTS_MAX: usize = 1_000_000;
/// Maximum number of core instances, and of tables, in a WASM component.
const PARTS_MAX: usize = 1_000;
/// Maximum number of WASM linear memories of an instance.
const MEMORIES_MAX: usize = 64;

/// Counts and limits the memory of one WASM instance.
#[derive(Debug)]
pub(crate) struct MemoryLimiter {
    limit: usize,
    used: usize,
    table_elements: usize,
    /// Whether the limiter has ever denied more memory. This explains a later trap.
    exhausted: bool,
}

impl MemoryLimiter {
    /// Creates a memory limiter for a WASM instance that may use `limit` bytes.
    pub(crate) fn new(limit: u64) -> Self {
        let limit = usize::try_from(limit).unwrap_or(usize::MAX);
        Self { limit, used: 0, table_elements: 0, exhausted: false }
    }

    /// Returns the memory limit if the WASM instance has tried to exceed it.
    pub(crate) fn exhausted(&self) -> Option<usize> {
        self.exhausted.then_some(self.limit)
    }

    /// Reports whether a WASM instance uses more than three quarters of its memory limit.
    pub(crate) fn is_near_memory_limit(&self) -> bool {
        self.used > self.limit / 4 * 3
    }
}

impl ResourceLimiter for MemoryLimiter {
    fn memory_growing(
        &mut self,
        current: usize,
        desired: usize,
        _maximum: Option<usize>,
    ) -> wasmtime::Result<bool> {
        let used = self.used.saturating_add(desired.saturating_sub(current));
        if used > self.limit {
            self.exhausted = true;
            return Ok(false);
        }
        self.used = used;
        Ok(true)
    }

    fn table_growing(
        &mut self,
        current: usize,
        desired: usize,
        _maximum: Option<usize>,
    ) -> wasmtime::Result<bool> {
        let elements = self.table_elements.saturating_add(desired.saturating_sub(current));
        if elements > TABLE_ELEMENTS_MAX {
            return Ok(false);
        }
        self.table_elements = elements;
        Ok(true)
    }

    fn instances(&self) -> usize {
        PARTS_MAX
    }

    fn tables(&self) -> usize {
        PARTS_MAX
    }

    fn memories(&self) -> usize {
        MEMORIES_MAX
    }
}
