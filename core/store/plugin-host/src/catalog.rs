//! The catalog of providers: bundled ones and loaded plugins.

mod completed;
mod inherited;
mod linked;
mod misspelled;

use std::{path::Path, sync::Arc};

use config::PluginStanza;
use plugin_api::{
    Declaration, Existing, HaLock, Opened, Placement, Properties, Provider, Seal, Settings,
    Storage, Transport,
};

use self::{linked::Linked, misspelled::SpellChecked};
use crate::{Error, LoadedPlugin, PluginSpec, ProviderKind, declared};

/// All providers of a server, identified by kind and label.
#[derive(Clone, Default)]
pub struct Catalog {
    providers: Vec<ListedProvider>,
    loaded: Vec<(PluginSpec, LoadedPlugin)>,
    /// Names of the seals that run as separate programs.
    programs: Vec<String>,
}

/// A provider with the kind and label under which stanzas find it.
#[derive(Clone)]
struct ListedProvider {
    kind: ProviderKind,
    label: String,
    provider: Arc<dyn Provider>,
}

impl ListedProvider {
    fn is(&self, kind: ProviderKind, label: &str) -> bool {
        self.kind == kind && self.label == label
    }
}

impl Catalog {
    /// Creates a catalog of bundled providers.
    pub fn new(bundled: Vec<(ProviderKind, Arc<dyn Provider>)>) -> Self {
        let listed = bundled.into_iter().map(|(kind, provider)| ListedProvider {
            kind,
            label: provider.name().to_owned(),
            provider: SpellChecked::wrap(Linked::strict(kind, provider)),
        });
        Self { providers: listed.collect(), ..Self::default() }
    }

    /// Adds seals that run as separate programs. Each replaces a bundled seal of the same name. They get
    /// no wrapper, because a reload recognizes an unchanged program by its address.
    pub fn add_programs(&mut self, seals: Vec<Arc<dyn Provider>>) {
        for seal in seals {
            let name = seal.name().to_owned();
            self.insert(ProviderKind::Seal, &name, seal);
            self.programs.push(name);
        }
    }

    /// Returns `program` for a seal that runs as a separate program, and otherwise `bundled`. The
    /// result does not apply to native and WASM plugins.
    pub fn origin(&self, kind: ProviderKind, name: &str) -> &'static str {
        if self.is_program(kind, name) { "program" } else { "bundled" }
    }

    /// Reports whether a provider comes from [`add_programs`](Self::add_programs).
    pub fn is_program(&self, kind: ProviderKind, name: &str) -> bool {
        kind == ProviderKind::Seal && self.programs.iter().any(|it| it == name)
    }

    /// Loads plugins and adds them under the names of their stanzas. A plugin replaces a bundled
    /// provider of the same name. After an error the catalog is unchanged.
    pub fn load(&mut self, specs: &[PluginSpec]) -> Result<(), Error> {
        let mut loaded = Vec::with_capacity(specs.len());
        for spec in specs {
            let mut earlier = self.loaded.iter().chain(&loaded);
            if earlier.any(|(other, _)| other.kind == spec.kind && other.name == spec.name) {
                return Err(duplicate_stanza(spec));
            }
            loaded.push((spec.clone(), crate::load(spec)?));
        }

        for (spec, plugin) in loaded {
            self.replace(spec, plugin);
        }
        Ok(())
    }

    /// Returns the loaded plugins in the order of their stanzas.
    pub fn loaded(&self) -> &[(PluginSpec, LoadedPlugin)] {
        &self.loaded
    }

    /// Returns a loaded plugin, or `None` if the provider is bundled or unknown.
    pub(crate) fn loaded_as(
        &self,
        kind: ProviderKind,
        name: &str,
    ) -> Option<&(PluginSpec, LoadedPlugin)> {
        self.loaded.iter().find(|(spec, _)| spec.kind == kind && spec.name == name)
    }

    /// Adds a plugin or replaces the provider of the same kind and name.
    pub(crate) fn replace(&mut self, spec: PluginSpec, loaded: LoadedPlugin) {
        // A file without a declaration inherits that of the provider which it replaces.
        let replaced = self.declaration(spec.kind, &spec.name);
        let provider = completed::complete(&loaded, &spec.name, replaced);

        self.insert(spec.kind, &spec.name, SpellChecked::wrap(provider));
        self.loaded.retain(|(other, _)| other.kind != spec.kind || other.name != spec.name);
        self.loaded.push((spec, loaded));
    }

    /// Lists a provider, in place of the one with the same kind and label.
    fn insert(&mut self, kind: ProviderKind, label: &str, provider: Arc<dyn Provider>) {
        self.providers.retain(|listed| !listed.is(kind, label));
        self.providers.push(ListedProvider { kind, label: label.to_owned(), provider });
    }

    /// Returns the sorted labels of all providers of a kind.
    pub fn labels(&self, kind: ProviderKind) -> Vec<String> {
        let of_kind = self.providers.iter().filter(|listed| listed.kind == kind);
        let mut labels: Vec<String> = of_kind.map(|listed| listed.label.clone()).collect();
        labels.sort();
        labels
    }

    /// Returns what a provider of any form declares, or the defaults if the label is unknown.
    pub fn declaration(&self, kind: ProviderKind, label: &str) -> Declaration {
        // A bundled provider may override `properties` without overriding `declaration`.
        let declared = |it: &Arc<dyn Provider>| it.declaration().with_properties(it.properties());
        self.find(kind, label).map(declared).unwrap_or_default()
    }

    /// Returns the properties of a storage backend, or the defaults if the label is unknown.
    pub fn properties(&self, label: &str) -> Properties {
        self.declaration(ProviderKind::Storage, label).properties
    }

    /// Returns the labels of the clustered storage backends.
    pub fn clustered_labels(&self) -> Vec<String> {
        let mut labels = self.labels(ProviderKind::Storage);
        labels.retain(|label| self.properties(label).placement == Placement::Clustered);
        labels
    }

    /// Opens a storage backend or an HA lock with [`Provider::open_existing`].
    pub async fn open_existing(
        &self,
        kind: ProviderKind,
        label: &str,
        settings: Settings,
    ) -> Result<Existing, Error> {
        let provider = self.find(kind, label)?;
        provider.open_existing(settings).await.map_err(|source| open_error(kind, label, source))
    }

    /// Opens the provider of a `storage` stanza. It may have an HA lock too.
    ///
    /// A clustered storage needs a `transport` to its other nodes.
    pub async fn storage(
        &self,
        label: &str,
        settings: Settings,
        transport: Option<Arc<dyn Transport>>,
    ) -> Result<(Arc<dyn Storage>, Option<Arc<dyn HaLock>>), Error> {
        let provider = self.find(ProviderKind::Storage, label)?;
        let opened = match transport {
            Some(transport) => provider.open_clustered(settings, transport).await,
            None => provider.open(settings).await,
        };
        let opened = opened.map_err(|source| open_error(ProviderKind::Storage, label, source))?;

        let storage = opened.storage.ok_or_else(|| wrong_kind(ProviderKind::Storage, label))?;
        Ok((storage, opened.ha_lock))
    }

    /// Opens the provider of a `ha_storage` stanza.
    pub async fn ha_lock(&self, label: &str, settings: Settings) -> Result<Arc<dyn HaLock>, Error> {
        let opened = self.open(ProviderKind::HaLock, label, settings).await?;
        opened.ha_lock.ok_or_else(|| wrong_kind(ProviderKind::HaLock, label))
    }

    /// Opens the provider of a `seal` stanza.
    pub async fn seal(&self, label: &str, settings: Settings) -> Result<Arc<dyn Seal>, Error> {
        let opened = self.open(ProviderKind::Seal, label, settings).await?;
        opened.seal.ok_or_else(|| wrong_kind(ProviderKind::Seal, label))
    }

    /// Returns the provider with this kind and label.
    pub fn find(&self, kind: ProviderKind, label: &str) -> Result<&Arc<dyn Provider>, Error> {
        let listed_kind = self.listed_kind(kind, label);
        match self.providers.iter().find(|listed| listed.is(listed_kind, label)) {
            Some(listed) => Ok(&listed.provider),
            None => {
                Err(Error::NotFound { kind, label: label.to_owned(), known: self.labels(kind) })
            }
        }
    }

    /// Returns the kind under which the catalog lists the provider of a stanza.
    ///
    /// This differs from `kind` only for an `ha_storage` stanza whose label names no HA lock. Such
    /// a stanza uses the storage of that name, if that is a plugin or other nodes can reach it.
    pub(crate) fn listed_kind(&self, kind: ProviderKind, label: &str) -> ProviderKind {
        if kind != ProviderKind::HaLock || self.labels(kind).iter().any(|it| it == label) {
            return kind;
        }

        let is_reachable = self.find(ProviderKind::Storage, label).is_ok_and(|storage| {
            matches!(storage.properties().placement, Placement::Shared | Placement::Clustered)
        });
        let uses_storage = is_reachable || self.loaded_as(ProviderKind::Storage, label).is_some();
        if uses_storage { ProviderKind::Storage } else { kind }
    }

    async fn open(
        &self,
        kind: ProviderKind,
        label: &str,
        settings: Settings,
    ) -> Result<Opened, Error> {
        let provider = self.find(kind, label)?;
        provider.open(settings).await.map_err(|source| open_error(kind, label, source))
    }
}

impl config::Backends for Catalog {
    /// Returns the labels of the clustered backends, including plugin files that are not loaded
    /// yet.
    fn clustered(&self, plugins: &[PluginStanza], folder: Option<&Path>) -> Vec<String> {
        // Invalid stanzas and files are skipped here, because loading the plugins reports them
        // later.
        let specs = plugins.iter().filter_map(|it| PluginSpec::from_stanza(it, folder).ok());
        let storages = specs.filter(|spec| spec.kind == ProviderKind::Storage);

        let mut labels = self.clustered_labels();
        labels.extend(storages.filter(has_clustered_file).map(|spec| spec.name));
        labels
    }
}

/// Reports whether the file of a plugin can be read and declares a clustered backend.
fn has_clustered_file(spec: &PluginSpec) -> bool {
    crate::describe(&spec.path).is_ok_and(|file| declared::is_clustered(&file.manifest))
}

fn duplicate_stanza(spec: &PluginSpec) -> Error {
    Error::Stanza {
        kind: spec.kind.to_string(),
        name: spec.name.clone(),
        why: "there are two stanzas of this name; give each plugin its own name".to_owned(),
    }
}

fn wrong_kind(kind: ProviderKind, label: &str) -> Error {
    Error::WrongKind { kind, label: label.to_owned() }
}

fn open_error(kind: ProviderKind, label: &str, source: plugin_api::Error) -> Error {
    Error::Open { kind, label: label.to_owned(), source }
}

#[cfg(test)]
mod tests;
