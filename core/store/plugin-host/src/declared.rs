//! Applies the declaration in the manifest of a plugin file.

use std::sync::{Arc, LazyLock};

use parking_lot::RwLock;
use plugin_api::{Declaration, Manifest, Opened, Provider, Result, Settings, async_trait};

use crate::{LoadedPlugin, Loader, Redaction};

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

/// A plugin with its declaration.
pub(crate) struct Declared {
    plugin: Arc<dyn Provider>,
    declaration: Declaration,
    plugin_checks_required: bool,
    secrets: Secrets,
}

impl Declared {
    pub(crate) fn new(loaded: &LoadedPlugin, secrets: Secrets) -> Self {
        let declared = loaded.manifest.declaration.as_ref();
        Self {
            plugin: Arc::clone(&loaded.provider),
            declaration: of(&loaded.manifest, loaded.loader).unwrap_or_default(),
            plugin_checks_required: declared.is_some_and(|it| it.checks_required),
            secrets,
        }
    }
}

#[async_trait]
impl Provider for Declared {
    fn name(&self) -> &str {
        self.plugin.name()
    }

    fn declaration(&self) -> Declaration {
        self.declaration
    }

    async fn open(&self, settings: Settings) -> Result<Opened> {
        let mut given = settings.clone();
        given.declare(self.declaration.settings);

        for setting in self.declaration.settings {
            if setting.is_required && !self.plugin_checks_required {
                given.clone().require_filled(&setting.name)?;
            }
            if setting.is_secret
                && self.secrets == Secrets::Redacted
                && let Some(value) = given.clone().take(&setting.name)
            {
                SECRETS.write().add_text(&value);
            }
        }

        self.plugin.open(settings).await
    }
}
