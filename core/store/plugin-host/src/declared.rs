//! Applies the declaration in the manifest of a plugin file.

pub(crate) mod settings;

use std::sync::{Arc, LazyLock};

use parking_lot::RwLock;
use plugin_api::{Account, Declaration, Manifest, Opened, Provider, Result, Settings, async_trait};

use crate::{LoadedPlugin, Loader, ProviderKind, Redaction, ha_enabled};

/// The values of all secret settings that plugins have received. A library logs from its own
/// threads, so a line belongs to no instance. Only a changed configuration adds values.
pub(crate) static SECRETS: LazyLock<RwLock<Redaction>> = LazyLock::new(RwLock::default);

/// What happens to secret settings in the errors and log lines of a plugin.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(crate) enum Secrets {
    Redacted,
    /// The conformance suite searches for them.
    Visible,
}

/// Returns what a plugin file declares, as far as it applies to the loader.
pub(crate) fn of(manifest: &Manifest, loader: Loader) -> Option<Declaration> {
    manifest.leak_declaration().map(|declaration| for_loader(declaration, loader))
}

/// Removes the directory of a component: its setting names a grant, not a path of this machine.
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
        if declaration.reject_unknown_settings && declaration.setting(ha_enabled::NAME).is_none() {
            plugin.provider = Arc::new(ha_enabled::Undeclared(plugin.provider));
        }

        Self { plugin, kind, declaration, secrets }
    }
}

#[async_trait]
impl Provider for Declared {
    fn name(&self) -> &str {
        self.plugin.provider.name()
    }

    fn account(&self, settings: Settings) -> Result<Option<Account>> {
        self.plugin.provider.account(settings)
    }

    fn declaration(&self) -> Declaration {
        self.declaration
    }

    async fn open(&self, settings: Settings) -> Result<Opened> {
        let settings = settings::apply(self.declaration, self.kind, settings)?;

        let LoadedPlugin { provider, manifest, earlier_contract, .. } = &self.plugin;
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

        match (self.kind, earlier_contract) {
            (ProviderKind::Seal, _) => provider.open(settings).await,
            (_, Some(contract)) => contract.open(provider.as_ref(), settings).await,
            (_, None) => {
                let is_lock =
                    |kind: &String| ProviderKind::from_word(kind) == Some(ProviderKind::HaLock);
                let has_lock = manifest.kinds.iter().any(is_lock);

                let lockless = (!has_lock).then_some(self.declaration.properties);
                ha_enabled::open(provider.as_ref(), lockless, settings).await
            }
        }
    }
}
