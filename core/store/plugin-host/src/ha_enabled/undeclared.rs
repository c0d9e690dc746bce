//! Rejects `ha_enabled` for a plugin that leaves the check for unknown settings to the server.

use std::sync::Arc;

use plugin_api::{
    Account, Capabilities, Existing, Opened, Provider, Result, Settings, Transport, async_trait,
};

use super::NAME;

/// A plugin that does not know `ha_enabled`, and would ignore it. After the rejection,
/// [`open`](super::open) applies the setting on the plugin's behalf.
pub(crate) struct Undeclared(pub(crate) Arc<dyn Provider>);

/// Fails if the settings contain `ha_enabled`.
fn check(mut settings: Settings) -> Result<Settings> {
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
        self.0.open(check(settings)?).await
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
        self.0.open_existing(check(settings)?).await
    }
}
