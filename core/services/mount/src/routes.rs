//! Immutable snapshots of the mount table, which route requests.

use std::sync::Arc;

use crate::{Mount, MountClass};

#[cfg(test)]
mod tests;

/// All mounts at one time, sorted by path.
///
/// No mount lies below another one. So only the last mount that sorts at or before a path can be a
/// prefix of it, and a binary search finds it.
#[derive(Clone, Default)]
pub struct Routes {
    mounts: Vec<Arc<Mount>>,
    /// Shared mounts of a performance secondary whose paths collide with its local mounts.
    hidden: Vec<Arc<Mount>>,
    generation: u64,
}

impl Routes {
    /// Creates a snapshot of the mount table. `generation` counts the changes of the stored table.
    pub(crate) fn new(mut mounts: Vec<Arc<Mount>>, generation: u64) -> Self {
        mounts.sort_by(|a, b| a.path().cmp(b.path()));

        let local = mounts.iter().filter(|mount| mount.record.local).cloned().collect();
        let local = Self { mounts: local, ..Self::default() };
        let is_hidden =
            |mount: &mut Arc<Mount>| !mount.record.local && local.conflict(mount.path()).is_some();
        let hidden = mounts.extract_if(.., is_hidden).collect();

        Self { mounts, hidden, generation }
    }

    /// Returns the shared mounts that no request reaches, because a local mount has their path.
    pub fn hidden(&self) -> &[Arc<Mount>] {
        &self.hidden
    }

    /// Returns the mounts that requests can reach, and then the hidden ones.
    pub fn with_hidden(&self) -> impl Iterator<Item = &Arc<Mount>> {
        self.mounts.iter().chain(&self.hidden)
    }

    /// Returns how often the stored mount table was changed before this snapshot.
    pub(crate) fn generation(&self) -> u64 {
        self.generation
    }

    /// Returns the mount that handles a path, and the rest of the path.
    pub fn resolve<'p>(&self, path: &'p str) -> Option<(&Arc<Mount>, &'p str)> {
        let after = self.mounts.partition_point(|mount| mount.path() <= path);
        let found = after.checked_sub(1).and_then(|at| self.mounts.get(at));
        if let Some(mount) = found
            && let Some(rest) = path.strip_prefix(mount.path())
        {
            return Some((mount, rest));
        }

        // `kv` means `kv/`.
        self.at(path).map(|mount| (mount, ""))
    }

    /// Returns the mount at this full path, with or without a trailing `/`.
    pub fn at(&self, path: &str) -> Option<&Arc<Mount>> {
        let path = path.strip_suffix('/').unwrap_or(path);
        let slashed = || path.bytes().chain(std::iter::once(b'/'));
        let at = self.mounts.binary_search_by(|mount| mount.path().bytes().cmp(slashed())).ok()?;
        self.mounts.get(at)
    }

    /// Returns a mount that is above, below or at this full path. The path must end in `/`.
    pub fn conflict(&self, path: &str) -> Option<&Arc<Mount>> {
        let from = self.mounts.partition_point(|mount| mount.path() < path);

        let previous = from.checked_sub(1).and_then(|at| self.mounts.get(at));
        if let Some(above) = previous.filter(|mount| path.starts_with(mount.path())) {
            return Some(above);
        }

        self.mounts.get(from).filter(|mount| mount.path().starts_with(path))
    }

    /// Returns all secrets engines or all auth methods, sorted by path.
    pub fn class(&self, class: MountClass) -> impl Iterator<Item = &Arc<Mount>> {
        self.mounts.iter().filter(move |mount| mount.class == class)
    }

    /// Returns the mount with this accessor.
    pub fn by_accessor(&self, accessor: &str) -> Option<&Arc<Mount>> {
        self.mounts.iter().find(|mount| mount.record.accessor == accessor)
    }

    /// Returns all mounts except the [hidden](Self::hidden) ones, sorted by path.
    pub fn all(&self) -> &[Arc<Mount>] {
        &self.mounts
    }

    /// Returns the next snapshot of the mount table, in which `mount` replaces the mount at `path`.
    /// `None` removes that mount.
    pub(crate) fn replaced(&self, path: &str, mount: Option<Arc<Mount>>) -> Self {
        let kept = self.mounts.iter().filter(|mount| mount.path() != path).cloned();
        let kept = kept.chain(self.hidden.iter().cloned());
        Self::new(kept.chain(mount).collect(), self.generation + 1)
    }
}
