//! The code and the settings from which the provider of a stanza is opened.

use std::sync::Arc;

use plugin_api::{Opened, Placement, Provider, Settings};

use crate::{Catalog, Error, LoadedPlugin, PluginSpec, ProviderKind};

/// Everything that opens the provider of one stanza. A reload replaces the provider if this changes.
#[derive(Clone)]
pub(super) struct Source {
    pub(super) kind: ProviderKind,
    pub(super) label: String,
    pub(super) settings: Settings,
    pub(super) provider: Arc<dyn Provider>,
    /// The native or WASM file that contains the provider.
    pub(super) plugin: Option<(PluginSpec, LoadedPlugin)>,
    /// Whether the provider runs as a separate program.
    is_program: bool,
}

impl Source {
    pub(super) fn new(
        catalog: &Catalog,
        kind: ProviderKind,
        label: &str,
        settings: Settings,
    ) -> Result<Self, Error> {
        Ok(Self {
            kind,
            label: label.to_owned(),
            settings,
            provider: Arc::clone(catalog.find(kind, label)?),
            plugin: catalog.loaded_as(catalog.listed_kind(kind, label), label).cloned(),
            is_program: catalog.is_program(kind, label),
        })
    }

    pub(super) async fn open(&self) -> plugin_api::Result<Opened> {
        self.provider.open(self.settings.clone()).await
    }

    pub(super) fn open_error(&self, source: plugin_api::Error) -> Error {
        Error::Open { kind: self.kind, label: self.label.clone(), source }
    }

    /// Reports whether two sources have the same label and run the same code.
    pub(super) fn has_code_of(&self, other: &Self) -> bool {
        self.label == other.label && self.code_address() == other.code_address()
    }

    /// Returns an address that identifies the loaded plugin file or program. Returns `None` for a
    /// bundled provider, whose code cannot change.
    fn code_address(&self) -> Option<*const ()> {
        match &self.plugin {
            Some((_, loaded)) => Some(Arc::as_ptr(&loaded.provider).cast()),
            None => self.is_program.then(|| Arc::as_ptr(&self.provider).cast()),
        }
    }

    /// Reports whether the provider comes from any version of this plugin.
    pub(super) fn uses(&self, spec: &PluginSpec) -> bool {
        self.plugin.as_ref().is_some_and(|(own, _)| own.kind == spec.kind && own.name == spec.name)
    }

    /// Reports whether the data lives in the open instance, so that no other instance can take over.
    pub(super) fn is_irreplaceable(&self) -> bool {
        matches!(self.provider.properties().placement, Placement::Memory | Placement::Clustered)
    }
}

impl PartialEq for Source {
    fn eq(&self, other: &Self) -> bool {
        self.has_code_of(other) && self.settings == other.settings
    }
}
