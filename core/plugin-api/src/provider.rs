//! The entry point of every provider: its name, and the function that opens it.

use std::sync::Arc;

use async_trait::async_trait;

use crate::{
    Account, Capabilities, Declaration, Error, ErrorKind, HaLock, Placement, Properties, Result,
    Seal, Settings, Storage, Transport,
};

/// A storage, HA lock or seal implementation that a stanza of the configuration selects.
///
/// Plugin files have their [`Declaration`] in the manifest. A native library exports all methods, and
/// a WASM component all but [`open_clustered`](Self::open_clustered).
#[async_trait]
pub trait Provider: Send + Sync {
    /// Returns the label of the provider's stanza, for example `file` for `storage "file" { … }`.
    fn name(&self) -> &str;

    /// Opens a provider instance with the settings of its stanza.
    ///
    /// Returns `config_invalid` for a missing, unknown or invalid setting, and names the setting.
    /// Returns `conflict` if another instance uses the data exclusively. When the server replaces a
    /// running instance, it then closes the old instance and calls `open` again.
    ///
    /// `open` may contact the service. In an outage it then returns a retryable error, and never
    /// `config_invalid`. The server retries such a seal, and also opens further instances of a seal
    /// for health checks.
    async fn open(&self, settings: Settings) -> Result<Opened>;

    /// Opens a storage whose nodes replicate the data among themselves. It reaches the other nodes
    /// through `transport`. The server calls this for the placement [`Placement::Clustered`].
    async fn open_clustered(
        &self,
        settings: Settings,
        transport: Arc<dyn Transport>,
    ) -> Result<Opened> {
        drop(transport);
        self.open(settings).await
    }

    /// Returns the provider's settings, properties and wrap mode.
    fn declaration(&self) -> Declaration {
        Declaration::default()
    }

    /// Returns the properties of a storage backend, by default those of its declaration.
    fn properties(&self) -> Properties {
        self.declaration().properties
    }

    /// Returns the account that these settings select, or `None` if no secrets engine can rotate the
    /// provider's credential. May read local files, but sends no request.
    ///
    /// The server rejects rotations of this account. After an error, which is the default, each
    /// rotation warns that it could not be checked.
    fn account(&self, settings: Settings) -> Result<Option<Account>> {
        drop(settings);
        Err(Error::unsupported("reporting the account"))
    }

    /// Checks the settings and the local files of a storage backend, which a server may be using.
    /// Changes nothing, and takes no lock.
    ///
    /// Returns the capabilities that the open backend would have. With the default `None`,
    /// `operator diagnose` calls [`open_existing`](Self::open_existing) instead.
    fn inspect(&self, settings: Settings) -> Result<Option<Capabilities>> {
        drop(settings);
        Ok(None)
    }

    /// Opens a storage backend or an HA lock for a check, or as the source of a migration. It should
    /// create and repair nothing. The caller only reads the storage, but may acquire a lock.
    ///
    /// The default calls [`open`](Self::open), or returns `unsupported` for a clustered backend.
    async fn open_existing(&self, settings: Settings) -> Result<Existing> {
        if self.properties().placement == Placement::Clustered {
            let problem = "only a server can open this storage backend; ask its author to \
                           implement Provider::open_existing";
            return Err(Error::new(ErrorKind::Unsupported, problem));
        }
        self.open(settings).await.map(Existing::Open)
    }
}

/// The result of [`Provider::open_existing`].
pub enum Existing {
    /// The instance is open.
    Open(Opened),
    /// The service responds, but [`Provider::open`] has not created the tables yet. The storage
    /// backend will have these capabilities.
    NoTables(Capabilities),
}

/// An open instance of a provider, with the contracts that it implements.
#[derive(Clone, Default)]
pub struct Opened {
    /// Storage interface of the opened provider, if it implements one.
    pub storage: Option<Arc<dyn Storage>>,
    /// HA lock of the instance, if the stanza enables it.
    pub ha_lock: Option<Arc<dyn HaLock>>,
    /// Seal interface of the opened provider, if it implements one.
    pub seal: Option<Arc<dyn Seal>>,
}
