//! The entry point of every provider: its name, and the function that opens it.

use std::sync::Arc;

use async_trait::async_trait;

use crate::{HaLock, Result, Seal, Settings, Storage, Transport};

/// A storage, HA lock or seal implementation that a stanza of the configuration selects.
#[async_trait]
pub trait Provider: Send + Sync {
    /// Returns the label of the provider's stanza, for example `file` for `storage "file" { … }`.
    fn name(&self) -> &str;

    /// Opens a provider instance with the settings of its stanza.
    ///
    /// Returns `config_invalid` for a missing, unknown or invalid setting, and names the setting.
    /// Returns `conflict` if another instance uses the data exclusively. When the server replaces a
    /// running instance, it then closes the old instance and calls `open` again.
    async fn open(&self, settings: Settings) -> Result<Opened>;

    /// Opens a storage whose nodes replicate the data among themselves. It reaches the other nodes
    /// through `transport`. Only bundled providers can offer this; the others keep the default.
    async fn open_clustered(
        &self,
        settings: Settings,
        transport: Arc<dyn Transport>,
    ) -> Result<Opened> {
        drop(transport);
        self.open(settings).await
    }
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
