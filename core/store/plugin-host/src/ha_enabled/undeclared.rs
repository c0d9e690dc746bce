//! Rejects `ha_enabled` for a plugin that leaves the check for unknown settings to the server.

use std::sync::Arc;

use plugin_api::{
    Account, Capabilities, Existing, Opened, Provider, Result, Settings, Transport, async_trait,
};

use super::NAME;

/// Wraps a plugin that does not declare `ha_enabled`, and would silently ignore it.
///
/// This wrapper rejects the setting. [`open`](super::open) reacts by opening the plugin without it,
/// and applies the setting on the plugin's behalf.
pub(crate) struct Undeclared(pub(crate) Arc<dyn Provider>);

/// Fails if the settings contain `ha_enabled`.
fn reject_ha_enabled(mut settings: Settings) -> Result<Settings> {
    match settings.take_bool(NAME)? {
        Some(_) => plugin_api::settings::invalid(NAME, "is not known here; remove it"),
        None => Ok(settings),
    }
}

#[async_trait]
impl Provider for Undeclared {
    fn name(&self) -> &str {
        self.0.name()
    }

    fn account(&self, settings: Settings) -> Result<Option<Account>> {
        self.0.account(settings)
    }

    async fn open(&self, settings: Settings) -> Result<Opened> {
        self.0.open(reject_ha_enabled(settings)?).await
    }

    async fn open_clustered(
        &self,
        settings: Settings,
        transport: Arc<dyn Transport>,
    ) -> Result<Opened> {
        self.0.open_clustered(settings, transport).await
    }

    fn inspect(&self, settings: Settings) -> Result<Option<Capabilities>> {
        self.0.inspect(settings)
    }

    async fn open_existing(&self, settings: Settings) -> Result<Existing> {
        self.0.open_existing(reject_ha_enabled(settings)?).await
    }
}
