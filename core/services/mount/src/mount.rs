//! An open mount: its record, its backend, and its part of the store.

use std::sync::Arc;

use logical::{Backend, LockoutRules, MountInfo, PrefixView, Result, View, Writes};

use crate::{
    BackendType, LockoutDefaults, MountClass, MountRecord, Scope, SystemTtls, closing::Closer,
    record::record_key, ttl,
};

/// A mount with its running backend.
#[derive(Clone)]
pub struct Mount {
    /// Stored settings of the mount.
    pub record: MountRecord,
    /// Data that the backend receives with each call: full path, effective lease times and more.
    pub info: MountInfo,
    /// Whether the mount is a secrets engine or an auth method.
    pub class: MountClass,
    /// Part of the store that the backend can access.
    pub scope: Scope,
    /// Whether the mount is a part of the server. Clients can neither enable nor disable it.
    pub builtin: bool,
    /// Version of the mount's secrets engine or auth method.
    pub running_version: Arc<str>,
    /// The open backend that handles the mount's requests.
    pub backend: Arc<dyn Backend>,
    /// Health check of a backend that has issuers.
    pub expiry_check: Option<crate::catalog::ExpiryCheck>,
    /// See [`BackendType::has_external_leases`]. True for a secrets engine that this build lacks,
    /// because a secondary may have the engine.
    pub has_external_leases: bool,
    closer: Arc<Closer>,
    lockout_defaults: Arc<LockoutDefaults>,
    prefix: String,
}

impl Mount {
    /// Creates a mount from its record and its open backend.
    pub(crate) fn new(
        record: MountRecord,
        class: MountClass,
        kind: Option<&BackendType>,
        backend: Arc<dyn Backend>,
        system: SystemTtls,
    ) -> Self {
        let info = info(class, &record, system);
        // All external plugins of a class share one type, whose version and health check do not apply.
        let own_kind = if record.is_external { None } else { kind };

        Self {
            prefix: data_prefix(class, &record.uuid),
            closer: Arc::new(Closer::new(Arc::clone(&backend), info.path.clone())),
            info,
            class,
            scope: kind.map_or(Scope::Mount, |kind| kind.scope),
            builtin: kind.is_some_and(|kind| kind.builtin),
            running_version: match own_kind {
                Some(kind) => kind.running_version.clone(),
                None => record.config.plugin_version.as_str().into(),
            },
            backend,
            expiry_check: own_kind.and_then(|kind| kind.expiry_check),
            has_external_leases: match kind {
                Some(kind) => kind.has_external_leases,
                None => class == MountClass::Secret,
            },
            lockout_defaults: Arc::default(),
            record,
        }
    }

    /// Returns this mount with other settings and the same open backend. The record must keep the UUID,
    /// the type, the options and the plugin version.
    pub(crate) fn with_record(&self, record: MountRecord, system: SystemTtls) -> Self {
        Self { info: info(self.class, &record, system), record, ..self.clone() }
            .with_lockout(&self.lockout_defaults)
            .denying_server_identity(self.info.denies_server_identity)
            .ignoring_parameters(&self.info.ignored_parameters)
    }

    /// Sets the names of the unknown parameters that writes and deletions ignore.
    pub(crate) fn ignoring_parameters(mut self, names: &Arc<[String]>) -> Self {
        self.info.ignored_parameters = Arc::clone(names);
        self
    }

    /// Sets whether the mount must not use the server's cloud or pod identity.
    pub(crate) const fn denying_server_identity(mut self, denies: bool) -> Self {
        self.info.denies_server_identity = denies;
        self
    }

    /// Sets the rules for locking out users, from those of the server and the mount's own.
    pub(crate) fn with_lockout(mut self, defaults: &Arc<LockoutDefaults>) -> Self {
        self.info.lockout = defaults.rules(&self.record);
        self.lockout_defaults = Arc::clone(defaults);
        self
    }

    /// Returns the full mount path, such as `kv/` or `auth/approle/`.
    pub fn path(&self) -> &str {
        &self.info.path
    }

    /// Returns the folder of the mount's data, such as `logical/<uuid>/`.
    pub fn data_prefix(&self) -> &str {
        &self.prefix
    }

    /// Returns the other paths to the object of a request, which policies check too. `path` is
    /// relative to the mount, and `endpoint` handles it.
    ///
    /// Twins are the paths of other endpoints that reach the same object. Without the request's
    /// `parameters`, the result has none.
    pub fn spellings(
        &self,
        path: &str,
        endpoint: &logical::EndpointInfo,
        parameters: Option<&logical::Data>,
    ) -> logical::Spellings {
        self.spellings_at(self.path(), path, endpoint, parameters)
    }

    /// Returns the [`spellings`](Self::spellings) that a request would have after a move of the mount
    /// to `mount_path`.
    pub fn spellings_at(
        &self,
        mount_path: &str,
        path: &str,
        endpoint: &logical::EndpointInfo,
        parameters: Option<&logical::Data>,
    ) -> logical::Spellings {
        let mut twins = match parameters {
            Some(parameters) => self.backend.twins(path, parameters),
            None => Vec::new(),
        };

        // The backend counts segments from the mount, and policies count them from the namespace.
        let depth = || mount_path.matches('/').count();
        for twin in &mut twins {
            twin.path.insert_str(0, mount_path);
            twin.older_segments = twin.older_segments.map(|count| count + depth());
            twin.explicit_segment = twin.explicit_segment.map(|index| index + depth());
            twin.exempting_segment = twin.exempting_segment.map(|index| index + depth());
        }

        logical::Spellings {
            twins,
            ignores_case_after: endpoint.ignores_case.then(depth),
            keeps_final_slash: endpoint.keeps_final_slash,
            kv_routes_after: endpoint.has_kv_routes.then(depth),
        }
    }

    /// Starts to close the backend. Otherwise it is closed when the last mount that has it is dropped.
    pub(crate) fn close(&self) {
        self.closer.close();
    }

    /// Waits until the node closes the backend, because it stops being active or reloads its state.
    pub async fn closed(&self) {
        self.closer.closed().await;
    }

    /// Reports whether the mount is still enabled. The commit fails if the mount is disabled or
    /// tuned after this call.
    pub async fn is_enabled(&self, barrier: &dyn View) -> Result<bool> {
        Ok(barrier.get(&record_key(self.class, &self.record.uuid)).await?.is_some())
    }

    /// Restricts a view of the whole barrier to the part that the backend can access.
    pub fn view<'a>(&'a self, barrier: &'a dyn View) -> PrefixView<'a> {
        let prefix = match self.scope {
            Scope::Barrier => "",
            Scope::Mount => self.prefix.as_str(),
        };
        PrefixView::new(barrier, prefix)
    }

    /// Returns the [`view`](Self::view) for a handler, limited to the writes that it declares.
    ///
    /// A backend of the whole barrier has local and shared data in the same folders. Its view can
    /// therefore enforce only [`Writes::Nothing`].
    pub fn view_for<'a>(&'a self, barrier: &'a dyn View, writes: Writes) -> PrefixView<'a> {
        match (self.scope, writes) {
            (Scope::Mount, _) | (_, Writes::Nothing) => self.view(barrier).allowing(writes),
            (Scope::Barrier, _) => self.view(barrier),
        }
    }
}

/// Returns the folder of the data of the mount with this UUID.
pub fn data_prefix(class: MountClass, uuid: &str) -> String {
    format!("{}{uuid}/", class.data())
}

/// Returns what a backend learns about its mount, with the default rules for lockouts.
pub(crate) fn info(class: MountClass, record: &MountRecord, system: SystemTtls) -> MountInfo {
    let terms = ttl::effective(&record.config, system);
    MountInfo {
        path: format!("{}{}", class.prefix(), record.path),
        kind: record.kind.clone(),
        accessor: record.accessor.clone(),
        uuid: record.uuid.clone(),
        options: record.options.clone().unwrap_or_default(),
        default_ttl: terms.default,
        max_ttl: terms.max,
        lockout: LockoutRules::default(),
        denies_server_identity: false,
        ignored_parameters: Arc::default(),
    }
}
