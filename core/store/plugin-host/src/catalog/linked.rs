//! What the host adds to the bundled providers, which are linked into the binary.
//!
//! A shared storage without an HA lock gets one. On request, unknown settings become warnings,
//! because Vault ignores such settings. Plugins decide about their own settings, and the conformance
//! suite opens all providers strictly.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex},
};

use plugin_api::{
    Account, Capabilities, Declaration, Existing, Opened, Placement, Properties, Provider, Result,
    Settings, Transport, async_trait,
};

use super::{Catalog, ListedProvider};
use crate::{ProviderKind, declared, ha_enabled};

/// Keys of the stanzas `storage` and `ha_storage` that the server reads itself.
const STORAGE_KEYS: &[&str] = &["cluster_addr", "disable_clustering", "redirect_addr"];
/// Keys of the stanza of a clustered storage that the server reads itself.
const CLUSTERED_KEYS: &[&str] =
    &["cluster_addr", "redirect_addr", "retry_join", "retry_join_as_non_voter"];
/// Keys of the stanza `seal` that the server reads itself.
const SEAL_KEYS: &[&str] = &[
    "disabled",
    "health_check_enabled",
    "health_check_interval",
    "health_check_interval_unhealthy",
    "health_check_timeout",
    "name",
    "priority",
];

impl Catalog {
    /// Makes the present providers of the catalog log a warning for an unknown setting, instead of
    /// refusing it. Plugins that are loaded later are not affected.
    #[must_use]
    pub fn tolerating_unknown_settings(mut self) -> Self {
        for ListedProvider { kind, provider, .. } in &mut self.providers {
            let inner = Arc::clone(provider);
            *provider = Arc::new(Linked { kind: *kind, inner, logged: Some(Arc::default()) });
        }
        self
    }
}

/// Wraps a provider that is linked into the binary. The *strict* wrapper applies the provider's
/// declaration to the settings. A *tolerant* wrapper around it turns unknown settings into
/// warnings.
pub(super) struct Linked {
    kind: ProviderKind,
    inner: Arc<dyn Provider>,
    /// The warnings that were already logged, or `None` in a strict wrapper. Each is logged only
    /// once, because the server opens a provider repeatedly while its service is down.
    logged: Option<Arc<Mutex<BTreeSet<String>>>>,
}

impl Linked {
    /// Wraps a provider so that unknown settings remain errors.
    pub(super) fn strict(kind: ProviderKind, inner: Arc<dyn Provider>) -> Arc<dyn Provider> {
        Arc::new(Self { kind, inner, logged: None })
    }

    /// Returns the settings for the inner provider.
    fn prepare(&self, mut settings: Settings) -> Result<Settings> {
        // A tolerant provider wraps a strict one, so the declaration is applied once.
        let Some(logged) = self.logged.clone() else {
            return declared::settings::apply(self.declaration(), self.kind, settings);
        };

        let server_keys = match (self.kind, self.properties().placement) {
            (ProviderKind::Seal, _) => SEAL_KEYS,
            (_, Placement::Clustered) => CLUSTERED_KEYS,
            _ => {
                // The server has already read this key, and left it in the stanza only for plugins.
                // Removing it avoids a warning.
                settings.take("advertise_addr");
                STORAGE_KEYS
            }
        };

        let stanza = format!("{} \"{}\"", self.kind, self.name());
        let is_shared =
            self.kind != ProviderKind::Seal && self.properties().placement == Placement::Shared;

        Ok(settings.tolerating_unknown(server_keys, move |warning| {
            // The host reads this setting itself when it adds the HA lock to a shared storage.
            if is_shared && warning.starts_with(&format!("the setting {:?}", ha_enabled::NAME)) {
                return;
            }

            let is_new = logged.lock().is_ok_and(|mut logged| logged.insert(warning.clone()));
            if is_new {
                tracing::warn!("{stanza}: {warning}");
            }
        }))
    }
}

#[async_trait]
impl Provider for Linked {
    fn name(&self) -> &str {
        self.inner.name()
    }

    async fn open(&self, settings: Settings) -> Result<Opened> {
        let opened = self.inner.open(self.prepare(settings.clone())?).await?;
        Ok(ha_enabled::with_lock(opened, self.properties(), &settings))
    }

    async fn open_clustered(
        &self,
        settings: Settings,
        transport: Arc<dyn Transport>,
    ) -> Result<Opened> {
        self.inner.open_clustered(self.prepare(settings)?, transport).await
    }

    fn declaration(&self) -> Declaration {
        self.inner.declaration()
    }

    fn properties(&self) -> Properties {
        self.inner.properties()
    }

    fn account(&self, settings: Settings) -> Result<Option<Account>> {
        self.inner.account(self.prepare(settings)?)
    }

    fn inspect(&self, settings: Settings) -> Result<Option<Capabilities>> {
        self.inner.inspect(self.prepare(settings)?)
    }

    async fn open_existing(&self, settings: Settings) -> Result<Existing> {
        Ok(match self.inner.open_existing(self.prepare(settings.clone())?).await? {
            Existing::Open(opened) => {
                Existing::Open(ha_enabled::with_lock(opened, self.properties(), &settings))
            }
            without_tables @ Existing::NoTables(_) => without_tables,
        })
    }
}
