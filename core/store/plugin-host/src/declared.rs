//! Applies the declaration in the manifest of a plugin file.

pub(crate) mod settings;

use std::sync::{Arc, LazyLock};

use parking_lot::RwLock;
use plugin_api::{
    Account, Capabilities, Declaration, Existing, Manifest, Opened, Properties, Provider, Result,
    Settings, Transport, async_trait,
};

use crate::{LoadedPlugin, Loader, ProviderKind, Redaction, ha_enabled};

/// The values of all secret settings that plugins have received, for redacting their messages.
///
/// The set is global, because a library logs from its own threads, so a log line cannot be traced
/// to an instance. The set grows only when the configuration changes.
pub(crate) static SECRETS: LazyLock<RwLock<Redaction>> = LazyLock::new(RwLock::default);

/// What happens to secret settings in the errors and log lines of a plugin.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(crate) enum Secrets {
    Redacted,
    /// Secrets stay in the texts, so that the conformance suite can detect a leak.
    Visible,
}

/// Returns what a plugin file declares, as far as it applies to the loader.
pub(crate) fn of(manifest: &Manifest, loader: Loader) -> Option<Declaration> {
    manifest.leak_declaration().map(|declaration| for_loader(declaration, loader))
}

/// Reports whether a plugin file declares a clustered backend.
pub(crate) fn is_clustered(manifest: &Manifest) -> bool {
    manifest.declaration.as_ref().is_some_and(|declaration| declaration.is_clustered())
}

/// Adapts a declaration to the loader. A WASM component has no `directory_setting`, because its
/// paths refer to its sandbox and not to this machine.
pub(crate) fn for_loader(mut declaration: Declaration, loader: Loader) -> Declaration {
    if loader == Loader::Wasm {
        declaration.properties.directory_setting = None;
    }
    declaration
}

/// A plugin file as a provider. It applies the declaration and `ha_enabled` to the settings.
pub(crate) struct Declared {
    plugin: LoadedPlugin,
    kind: ProviderKind,
    declaration: Declaration,
    secrets: Secrets,
}

impl Declared {
    pub(crate) fn new(mut plugin: LoadedPlugin, kind: ProviderKind, secrets: Secrets) -> Self {
        let declaration = of(&plugin.manifest, plugin.loader).unwrap_or_default();
        // With `reject_unknown_settings`, a plugin relies on the server to reject unknown settings.
        // But the server always lets `ha_enabled` pass, so a plugin that does not declare it would
        // silently ignore it.
        if declaration.reject_unknown_settings && declaration.setting(ha_enabled::NAME).is_none() {
            plugin.provider = Arc::new(ha_enabled::Undeclared(plugin.provider));
        }

        Self { plugin, kind, declaration, secrets }
    }

    /// Checks the settings against the declaration, and returns those that the plugin gets. Also
    /// adds the values of secret settings to [`SECRETS`].
    fn prepare(&self, settings: Settings) -> Result<Settings> {
        let settings = settings::apply(self.declaration, self.kind, settings)?;

        // The checks below work on copies, because reading a setting removes it.
        let manifest = &self.plugin.manifest;
        let plugin_checks_required =
            manifest.declaration.as_ref().is_some_and(|it| it.checks_required);
        let mut given = settings.clone();
        given.declare(self.declaration.settings);

        for setting in self.declaration.settings {
            if setting.is_required && !plugin_checks_required {
                given.clone().require_filled(&setting.name)?;
            }
            if setting.is_secret
                && self.secrets == Secrets::Redacted
                && let Some(value) = given.clone().take(&setting.name)
            {
                SECRETS.write().add_text(&value);
            }
        }

        Ok(settings)
    }

    /// Returns the plugin's properties if it implements no HA lock. The server needs them to build
    /// its own lock on the plugin's storage.
    fn properties_if_lockless(&self) -> Option<Properties> {
        let is_lock = |kind: &String| ProviderKind::from_word(kind) == Some(ProviderKind::HaLock);
        let has_lock = self.plugin.manifest.kinds.iter().any(is_lock);
        (!has_lock).then_some(self.declaration.properties)
    }
}

#[async_trait]
impl Provider for Declared {
    fn name(&self) -> &str {
        self.plugin.provider.name()
    }

    fn account(&self, settings: Settings) -> Result<Option<Account>> {
        ha_enabled::query(|it| self.plugin.provider.account(it), self.prepare(settings)?)
    }

    fn declaration(&self) -> Declaration {
        self.declaration
    }

    async fn open(&self, settings: Settings) -> Result<Opened> {
        let provider = &self.plugin.provider;
        let settings = self.prepare(settings)?;

        if self.kind == ProviderKind::Seal {
            return provider.open(settings).await;
        }
        ha_enabled::open(provider.as_ref(), self.properties_if_lockless(), settings).await
    }

    async fn open_clustered(
        &self,
        settings: Settings,
        transport: Arc<dyn Transport>,
    ) -> Result<Opened> {
        if !is_clustered(&self.plugin.manifest) {
            return self.open(settings).await;
        }

        let attempt = |it| self.plugin.provider.open_clustered(it, Arc::clone(&transport));
        // A clustered backend has its own HA lock, so `None` tells the server to build none.
        ha_enabled::open_with(attempt, None, self.prepare(settings)?).await
    }

    fn inspect(&self, settings: Settings) -> Result<Option<Capabilities>> {
        ha_enabled::query(|it| self.plugin.provider.inspect(it), self.prepare(settings)?)
    }

    async fn open_existing(&self, settings: Settings) -> Result<Existing> {
        if self.kind == ProviderKind::Seal {
            return self.open(settings).await.map(Existing::Open);
        }

        let attempt = |it| self.plugin.provider.open_existing(it);
        ha_enabled::open_with(attempt, self.properties_if_lockless(), self.prepare(settings)?).await
    }
}
