//! The mount table of an active node.

use std::sync::Arc;

use arc_swap::{ArcSwap, ArcSwapOption};
use bytes::Bytes;
use logical::{Error, Result, View, budget, read_each};

use crate::{
    BackendCatalog, LockoutDefaults, Mount, MountClass, MountRecord, SystemTtls,
    builtin::{BUILTINS, FailedBackend},
    record::{put_record, record_key},
    removed::RemovedMounts,
    routes::Routes,
};

#[cfg(test)]
pub(crate) mod tests;

/// Storage key of the counter of changes to the mount table. Each change reads and writes this
/// entry, so concurrent changes conflict, even if they concern different paths.
pub(crate) const GENERATION: &str = "core/mount-generation";

/// The mount table of an active node.
pub struct MountTable {
    pub(crate) routes: Arc<ArcSwap<Routes>>,
    pub(crate) removed: Arc<RemovedMounts>,
    catalog: ArcSwapOption<BackendCatalog>,
    pub(crate) system: SystemTtls,
    lockout: Arc<LockoutDefaults>,
    denies_server_identity: bool,
    ignored_parameters: Arc<[String]>,
}

/// The mounts that [`MountTable::load`] has found so far.
#[derive(Default)]
struct LoadedMounts {
    mounts: Vec<Arc<Mount>>,
    damaged: Vec<DamagedRecord>,
}

struct DamagedRecord {
    class: MountClass,
    error: Error,
}

impl MountTable {
    /// Creates an empty mount table.
    pub fn new(system: SystemTtls) -> Self {
        Self {
            routes: Arc::new(ArcSwap::from_pointee(Routes::default())),
            removed: Arc::default(),
            catalog: ArcSwapOption::empty(),
            system,
            lockout: Arc::default(),
            denies_server_identity: false,
            ignored_parameters: Arc::default(),
        }
    }

    /// Sets the server's rules for locking out users.
    #[must_use]
    pub fn with_lockout(mut self, defaults: Arc<LockoutDefaults>) -> Self {
        self.lockout = defaults;
        self
    }

    /// Sets whether the mounts must not use the server's cloud or pod identity.
    #[must_use]
    pub const fn denying_server_identity(mut self, denies: bool) -> Self {
        self.denies_server_identity = denies;
        self
    }

    /// Sets the names of the unknown parameters that writes and deletions ignore.
    #[must_use]
    pub fn ignoring_parameters(mut self, names: Arc<[String]>) -> Self {
        self.ignored_parameters = names;
        self
    }

    /// Reports whether the mounts must not use the server's cloud or pod identity.
    pub const fn denies_server_identity(&self) -> bool {
        self.denies_server_identity
    }

    /// Loads the mount table from the store when a node is activated, and creates missing built-in
    /// mounts.
    ///
    /// `view` must be the whole barrier. The table changes when the transaction of the view is
    /// committed.
    pub async fn load(&self, view: &dyn View, catalog: Arc<BackendCatalog>) -> Result<()> {
        // A damaged counter must not prevent the activation. The next change of the table replaces
        // it.
        let generation = Error::unless_damaged(read_generation(view).await)?.unwrap_or(0);

        let mut loaded = LoadedMounts::default();
        for class in [MountClass::Secret, MountClass::Auth] {
            self.load_class(view, &catalog, class, &mut loaded).await?;
        }
        self.create_missing_builtins(view, &catalog, &mut loaded)?;

        self.catalog.store(Some(catalog));
        self.swap_on_commit(view, Routes::new(loaded.mounts, generation));
        Ok(())
    }

    /// Opens the stored secrets engines or auth methods. A damaged record gets a placeholder.
    async fn load_class(
        &self,
        view: &dyn View,
        catalog: &BackendCatalog,
        class: MountClass,
        loaded: &mut LoadedMounts,
    ) -> Result<()> {
        let uuids = view.list(class.records(), "", 0).await?.keys;
        let records = read_each(uuids, |uuid| async move {
            let stored = view.get(&record_key(class, &uuid)).await;
            match stored {
                Err(error) if error.damaged_key().is_none() => Err(error),
                stored => Ok(Some((uuid, stored))),
            }
        });

        for (uuid, stored) in records.await? {
            budget::spend(1).await;

            let key = record_key(class, &uuid);
            let mount = match stored {
                Ok(None) => continue,
                Ok(Some(value)) => match MountRecord::decode(&key, &value)? {
                    record if record.is_staging() => continue,
                    record => self.open_stored(catalog, class, record),
                },
                Err(error) => {
                    tracing::error!(key, "a mount is disabled, because its record is damaged");
                    loaded.damaged.push(DamagedRecord { class, error });
                    self.placeholder(class, &uuid)
                }
            };
            loaded.mounts.push(Arc::new(mount));
        }

        Ok(())
    }

    /// Stores and opens each built-in mount that has no record.
    fn create_missing_builtins(
        &self,
        view: &dyn View,
        catalog: &BackendCatalog,
        LoadedMounts { mounts, damaged }: &mut LoadedMounts,
    ) -> Result<()> {
        for builtin in BUILTINS {
            let class = builtin.class;
            if mounts.iter().any(|mount| mount.class == class && mount.record.path == builtin.path)
            {
                continue;
            }

            // A damaged record may be that of this built-in mount. A new record would have another
            // UUID and default settings, so the mount would lose its data and its limits.
            if let Some(record) = damaged.extract_if(.., |record| record.class == class).next() {
                return Err(record.error);
            }

            let record = builtin.record();
            put_record(view, class, &record)?;
            mounts.push(Arc::new(self.open_stored(catalog, class, record)));
        }

        Ok(())
    }

    /// Starts to close the backends of all mounts, also of removed ones. Never blocks.
    pub fn close(&self) {
        self.routes().with_hidden().for_each(|mount| mount.close());
        self.removed.close();
    }

    /// Removes all mounts and the engine catalog from memory.
    pub fn clear(&self) {
        self.routes.store(Arc::default());
        self.catalog.store(None);
    }

    /// Returns the mount that handles a path, and the rest of the path.
    pub fn resolve<'p>(&self, path: &'p str) -> Option<(Arc<Mount>, &'p str)> {
        let routes = self.routes.load();
        routes.resolve(path).map(|(mount, rest)| (Arc::clone(mount), rest))
    }

    /// Returns the mount at this full path, such as `kv`, `kv/` or `auth/approle/`.
    pub fn at(&self, path: &str) -> Option<Arc<Mount>> {
        self.routes.load().at(path).cloned()
    }

    /// Returns all secrets engines or all auth methods, sorted by path.
    pub fn list(&self, class: MountClass) -> Vec<Arc<Mount>> {
        self.routes.load().class(class).cloned().collect()
    }

    /// Fails if the backend of a mount cannot be opened. Loading keeps such a mount, so that an
    /// operator can disable it.
    pub fn check_backends(&self) -> Result<()> {
        let catalog = self.catalog()?;

        for mount in self.routes().with_hidden() {
            if let Err(error) = self.open(&catalog, mount.class, mount.record.clone()) {
                let why = format!("the mount {} cannot be used: {error}", mount.path());
                return Err(Error::invalid(why));
            }
        }
        Ok(())
    }

    /// Returns the mount with this accessor.
    pub fn by_accessor(&self, accessor: &str) -> Option<Arc<Mount>> {
        self.routes.load().by_accessor(accessor).cloned()
    }

    /// Returns the mount that keeps its data at a prefix, unless the mount was removed.
    pub fn by_data_prefix(&self, prefix: &str) -> Option<Arc<Mount>> {
        let routes = self.routes.load();
        routes.with_hidden().find(|mount| mount.data_prefix() == prefix).cloned()
    }

    /// Returns a snapshot of the mount table.
    pub fn routes(&self) -> Arc<Routes> {
        self.routes.load_full()
    }

    /// Returns the server-wide default and maximum lease TTL.
    pub const fn system_ttls(&self) -> SystemTtls {
        self.system
    }

    /// Returns the catalog of backend types. Fails until the table is loaded.
    pub fn catalog(&self) -> Result<Arc<BackendCatalog>> {
        self.catalog.load_full().ok_or_else(|| {
            Error::unavailable("the mount table is not loaded", "no catalog of backends")
        })
    }

    /// Begins a change of the mount table. Returns the present snapshot, or a conflict if the
    /// stored table is newer.
    pub(crate) async fn begin_change(&self, view: &dyn View) -> Result<Arc<Routes>> {
        // The change replaces a damaged counter.
        let stored = Error::unless_damaged(read_generation(view).await)?;
        let routes = self.routes.load_full();
        if stored.is_none_or(|stored| stored == routes.generation()) {
            return Ok(routes);
        }

        // Another change was just committed and will replace the snapshot in a moment.
        Err(crate::view::conflict())
    }

    /// Ends a change of the mount table. `next` becomes the present snapshot after the transaction
    /// was committed.
    pub(crate) fn finish_change(&self, view: &dyn View, next: Routes) -> Result<()> {
        view.put(GENERATION, Bytes::from(next.generation().to_string()))?;
        self.swap_on_commit(view, next);
        Ok(())
    }

    /// Opens the backend of a mount record.
    pub(crate) fn open(
        &self,
        catalog: &BackendCatalog,
        class: MountClass,
        record: MountRecord,
    ) -> Result<Mount> {
        let kind =
            catalog.of(class, &record).ok_or_else(|| crate::catalog::unknown(&record.kind))?;
        let backend = (kind.open)(&record)?;

        let mount = Mount::new(record, class, Some(kind), backend, self.system);
        Ok(mount
            .with_lockout(&self.lockout)
            .denying_server_identity(self.denies_server_identity)
            .ignoring_parameters(&self.ignored_parameters))
    }

    /// Opens the backend of a stored mount record. If this fails, the mount stays in the table, and
    /// its requests return the error.
    pub(crate) fn open_stored(
        &self,
        catalog: &BackendCatalog,
        class: MountClass,
        record: MountRecord,
    ) -> Mount {
        match self.open(catalog, class, record.clone()) {
            Ok(mount) => mount,
            Err(error) => {
                let why = format!("the mount {} cannot be used: {error}", record.path);
                let kind = catalog.of(class, &record);
                Mount::new(record, class, kind, Arc::new(FailedBackend { why }), self.system)
            }
        }
    }

    /// Replaces the snapshot of the mount table after the commit.
    pub(crate) fn swap_on_commit(&self, view: &dyn View, next: Routes) {
        let routes = Arc::clone(&self.routes);
        let next = Arc::new(next);
        view.on_commit(Box::new(move || routes.store(next)));
    }
}

async fn read_generation(view: &dyn View) -> Result<u64> {
    let Some(value) = view.get(GENERATION).await? else { return Ok(0) };
    std::str::from_utf8(&value)
        .ok()
        .and_then(|text| text.parse().ok())
        .ok_or_else(|| Error::internal(format!("corrupt mount table counter {GENERATION}")))
}
