//! What the host adds to the bundled providers, which are linked into the binary.
//!
//! A shared storage without an HA lock gets one. In the stanzas of a configuration, a provider
//! also accepts empty values and the keys that the server reads itself. The conformance suite opens
//! providers without this addition.

use std::sync::Arc;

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
    /// Makes the present providers of the catalog take their settings from stanzas of a
    /// configuration. Plugins that are loaded later are not affected.
    #[must_use]
    pub fn for_stanzas(mut self) -> Self {
        for ListedProvider { kind, provider, .. } in &mut self.providers {
            let inner = Arc::clone(provider);
            *provider = Arc::new(Linked { kind: *kind, inner, step: Step::Stanza });
        }
        self
    }
}

/// Wraps a provider that is linked into the binary, and prepares its settings.
pub(super) struct Linked {
    kind: ProviderKind,
    inner: Arc<dyn Provider>,
    step: Step,
}

/// What a wrapper does with the settings.
#[derive(Clone, Copy, Eq, PartialEq)]
enum Step {
    /// Applies the provider's declaration. Each provider has this wrapper once.
    Declaration,
    /// Marks the settings as those of a stanza. This wrapper surrounds the other one.
    Stanza,
}

impl Linked {
    /// Wraps a provider so that its declaration applies to its settings.
    pub(super) fn strict(kind: ProviderKind, inner: Arc<dyn Provider>) -> Arc<dyn Provider> {
        Arc::new(Self { kind, inner, step: Step::Declaration })
    }

    /// Returns the settings for the inner provider.
    fn prepare(&self, mut settings: Settings) -> Result<Settings> {
        if self.step == Step::Declaration {
            return declared::settings::apply(self.declaration(), self.kind, settings);
        }

        Ok(match (self.kind, self.properties().placement) {
            (ProviderKind::Seal, _) => settings.of_stanza(SEAL_KEYS),
            (_, Placement::Clustered) => settings.of_stanza(CLUSTERED_KEYS),
            (_, placement) => {
                // The server has already read this key, and left it in the stanza only for plugins.
                settings.take("advertise_addr");
                settings = settings.of_stanza(STORAGE_KEYS);

                // The host reads this setting itself when it adds the HA lock to a shared storage.
                if placement == Placement::Shared {
                    settings.clone().take_bool(ha_enabled::NAME)?;
                    settings = settings.of_stanza(&[ha_enabled::NAME]);
                }
                settings
            }
        })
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
