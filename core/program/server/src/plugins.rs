//! Loads the plugins of the configuration at the start, and reloads them on SIGHUP.

use std::sync::Arc;

use config::{Config, SealStanza, Stanza};
use external::ExternalPlugins;
use logical::Data;
use plugin_api::{Provider, Settings};
use plugin_host::{Catalog, Change, PluginSpec, ProviderKind, ReloadRequest, Runtime};

use crate::{
    error::{Error, Result},
    providers::provider_name,
    seals,
};

/// Loads the plugins of all `plugin` stanzas, but opens none of them. Fails if one cannot be
/// loaded.
pub(crate) fn load(providers: &Catalog, config: &Config) -> Result<Arc<Runtime>> {
    let mut catalog = catalog(providers, config)?;
    let specs = specs(config)?;
    catalog.load(&specs).map_err(|error| Error::new(error.to_string()))?;
    for (spec, loaded) in catalog.loaded() {
        tracing::info!(
            kind = %spec.kind,
            plugin = spec.name,
            loader = %loaded.loader,
            version = loaded.manifest.version,
            sha256 = hex::encode(loaded.digest),
            "plugin loaded",
        );
        if let (ProviderKind::Storage, Some(contract)) = (spec.kind, loaded.earlier_contract) {
            tracing::warn!(
                plugin = spec.name,
                "the storage plugin was built for {contract} and serves only a single node; its HA \
                 lock, if it has one, is not used; for a cluster, build it with this server's SDK"
            );
        }
    }
    Ok(Arc::new(Runtime::new(catalog)))
}

/// Returns the bundled providers and the KMS plugins, but no native or WASM plugin yet.
pub fn catalog(providers: &Catalog, config: &Config) -> Result<Catalog> {
    let mut catalog = providers.clone().tolerating_unknown_settings();
    catalog.add_programs(kms(config)?);
    Ok(catalog)
}

/// Reads the stanzas of the KMS plugins.
pub fn kms(config: &Config) -> Result<Vec<Arc<dyn Provider>>> {
    external::seals(config).map_err(Error::new)
}

/// Reads the stanzas of the external plugins.
pub fn external(config: &Config) -> Result<ExternalPlugins> {
    ExternalPlugins::new(config).map_err(Error::new)
}

/// Parses the `plugin` stanzas.
pub fn specs(config: &Config) -> Result<Vec<PluginSpec>> {
    let folder = config.plugin_directory.as_deref();
    let code_cache = plugin_host::cache_folder(Some(config));
    let mut specs: Vec<PluginSpec> = Vec::new();
    for stanza in &config.plugins {
        let mut spec = PluginSpec::from_stanza(stanza, folder)
            .map_err(|error| Error::at(&stanza.location, error))?;
        spec.code_cache.clone_from(&code_cache);
        if specs.iter().any(|it| (it.kind, &it.name) == (spec.kind, &spec.name)) {
            let problem = format!(
                "a second stanza of plugin \"{}\" \"{}\": give each plugin a name of its own",
                spec.kind, spec.name
            );
            return Err(Error::at(&stanza.location, problem));
        }
        specs.push(spec);
    }
    Ok(specs)
}

/// Replaces the plugins whose stanzas have changed, and reports whether that has succeeded. Otherwise
/// all plugins stay, and the log says why.
///
/// `replaced_seals` are the seals in use, if the reload changes them too. Then the new seals must work.
pub(crate) async fn reload(
    runtime: &Runtime,
    config: &Config,
    replaced_seals: Option<&[SealStanza]>,
) -> bool {
    let specs = match specs(config) {
        Ok(specs) => specs,
        Err(error) => {
            tracing::error!(%error, "cannot reload plugins, keeping the previous ones");
            return false;
        }
    };
    let wanted = specs.into_iter().map(|spec| {
        let settings = stanza_using(config, &spec).map(|stanza| Settings::new(stanza.flat()));
        ReloadRequest { spec, settings }
    });
    let try_seals = |catalog: Catalog| async move {
        let Some(used) = replaced_seals else { return Ok(()) };
        let opened = seals::open_checked(&Runtime::new(catalog), config, used).await;
        opened.map(drop).map_err(|error| error.to_string())
    };
    let mut is_applied = true;
    for result in runtime.reload_if(wanted.collect(), try_seals).await {
        let (kind, plugin) = (result.kind, result.name);
        match result.outcome {
            Ok(Change::None) => (),
            Ok(Change::Loaded) => {
                tracing::info!(%kind, plugin, "plugin loaded, but no stanza uses it")
            }
            Ok(Change::Replaced { generation }) => {
                tracing::info!(%kind, plugin, generation, "plugin replaced by its new version");
            }
            Err(error) => {
                tracing::error!(%error, "cannot replace a plugin, keeping the previous one");
                is_applied = false;
            }
        }
    }
    is_applied
}

/// Returns the storage, lock or seal stanza that uses a plugin, unless several do.
fn stanza_using<'c>(config: &'c Config, spec: &PluginSpec) -> Option<&'c Stanza> {
    let seals = config.seals.iter().map(|seal| &seal.stanza);
    let used: Box<dyn Iterator<Item = &Stanza>> = match spec.kind {
        ProviderKind::Storage => Box::new(std::iter::once(&config.storage)),
        ProviderKind::HaLock => Box::new(config.ha_storage.iter()),
        ProviderKind::Seal => Box::new(seals),
    };
    let mut using = used.filter(|stanza| provider_name(&stanza.label) == spec.name);
    using.next().filter(|_| using.next().is_none())
}

/// Returns a function that describes the plugins for `sys/plugins/runtime`.
pub(crate) fn describe(runtime: &Arc<Runtime>) -> Arc<dyn Fn() -> Vec<Data> + Send + Sync> {
    let runtime = Arc::clone(runtime);
    Arc::new(move || runtime.status())
}
