//! Properties of a storage backend that the server needs before it opens the backend.

use serde::{Deserialize, Serialize};

/// Where a storage backend keeps its data.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Placement {
    /// In a service or a file that other processes can open too. The active node writes a
    /// heartbeat, by which `operator migrate` recognizes a running server.
    Shared,
    /// On this machine. While the backend is open, another process gets the error `conflict`.
    Local,
    /// On each node, with exclusive access as for [`Local`](Self::Local). The nodes replicate the
    /// data, and the backend has its own HA lock. The server reads the `retry_join` blocks of the
    /// stanza, and calls [`open_clustered`](crate::Provider::open_clustered).
    Clustered,
    /// In the memory of the process. The server warns, and migrations reject the backend.
    Memory,
}

impl Placement {
    /// Returns the name that `sys/seal-status` reports.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Shared => "shared",
            Self::Local => "local",
            Self::Clustered => "clustered",
            Self::Memory => "memory",
        }
    }
}

/// Properties of a storage backend that do not depend on its settings.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub struct Properties {
    /// Where the backend keeps its data.
    pub placement: Placement,
    /// Name of the setting that contains the backend's directory on this machine.
    pub directory_setting: Option<&'static str>,
    /// Subdirectory of the configured directory, if the backend writes only there.
    pub subdirectory: Option<&'static str>,
    /// Subdirectory of the configured directory in which the backend ignores unknown files.
    pub spare_directory: Option<&'static str>,
    /// Whether the server merges concurrent batches into one, if the backend has atomic batches.
    pub group_commit: bool,
    /// Whether the backend offers its HA lock if the stanza does not set `ha_enabled`.
    pub lock_by_default: bool,
    /// Whether the backend can compare and swap one key, although it has no
    /// [`checks`](crate::Capabilities::checks) of other keys.
    pub own_key_checks: bool,
}

impl Default for Properties {
    fn default() -> Self {
        Self::new(Placement::Shared)
    }
}

impl Properties {
    /// Returns the default properties for a placement.
    pub const fn new(placement: Placement) -> Self {
        Self {
            placement,
            directory_setting: None,
            subdirectory: None,
            spare_directory: None,
            group_commit: true,
            lock_by_default: matches!(placement, Placement::Clustered),
            own_key_checks: false,
        }
    }

    /// Declares the setting that contains the backend's directory. The server then watches the free
    /// space, `operator diagnose` tests the disk, and migrations reject overlapping directories.
    #[must_use]
    pub const fn with_directory(mut self, setting: &'static str) -> Self {
        self.directory_setting = Some(setting);
        self
    }

    /// Declares that the backend writes only to this subdirectory of its directory.
    #[must_use]
    pub const fn with_subdirectory(mut self, name: &'static str) -> Self {
        self.subdirectory = Some(name);
        self
    }

    /// Declares a subdirectory in which the backend ignores unknown files, or its directory itself
    /// with an empty name. The server may save a snapshot there before a restore.
    #[must_use]
    pub const fn with_spare_directory(mut self, name: &'static str) -> Self {
        self.spare_directory = Some(name);
        self
    }

    /// Declares that the backend gains nothing from group commit, for example because it merges
    /// concurrent batches itself.
    #[must_use]
    pub const fn without_group_commit(mut self) -> Self {
        self.group_commit = false;
        self
    }

    /// Declares that the default of the setting `ha_enabled` is `true`.
    #[must_use]
    pub const fn with_lock_by_default(mut self) -> Self {
        self.lock_by_default = true;
        self
    }

    /// Declares that [`apply`](crate::Storage::apply) accepts one put with one check of the same key.
    /// The server builds an HA lock on that. It passes `ha_enabled = true` whenever it has any lock,
    /// so a backend that keeps other servers out knows when to admit them.
    #[must_use]
    pub const fn with_own_key_checks(mut self) -> Self {
        self.own_key_checks = true;
        self
    }
}
