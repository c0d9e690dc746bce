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

    pub(super) fn has_code_of(&self, other: &Self) -> bool {
        let code = |it: &Self| match &it.plugin {
            Some((_, loaded)) => Some(Arc::as_ptr(&loaded.provider).cast::<()>()),
            None => it.is_program.then(|| Arc::as_ptr(&it.provider).cast::<()>()),
        };
        self.label == other.label && code(self) == code(other)
    }

    /// Reports whether the provider comes from any version of this plugin.
    pub(super) fn uses(&self, spec: &PluginSpec) -> bool {
        self.plugin.as_ref().is_some_and(|(it, _)| it.kind == spec.kind && it.name == spec.name)
    }

    /// Fails for a storage plugin that serves only a single node.
    pub(super) fn check_serves_cluster(&self) -> Result<(), Error> {
        match self.plugin.as_ref().and_then(|(_, loaded)| loaded.earlier_contract) {
            Some(contract) if self.kind == ProviderKind::Storage => {
                Err(Error::SingleNode { storage: self.label.clone(), contract })
            }
            _ => Ok(()),
        }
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
