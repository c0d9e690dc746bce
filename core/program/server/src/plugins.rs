//! Loads the plugins of the configuration.

use std::sync::Arc;

use config::Config;
use external::ExternalPlugins;
use logical::Data;
use plugin_api::Provider;
use plugin_host::{Catalog, PluginSpec, Runtime};

use crate::error::{Error, Result};

/// Loads the plugins of all `plugin` stanzas, but opens none of them. Fails if one cannot be
/// loaded.
pub(crate) fn load(providers: &Catalog, config: &Config) -> Result<Arc<Runtime>> {
    let mut catalog = catalog(providers, config)?;
    let specs = specs(config)?;
    catalog.load(&specs).map_err(Error::of)?;

    for (spec, loaded) in catalog.loaded() {
        tracing::info!(
            kind = %spec.kind,
            plugin = spec.name,
            loader = %loaded.loader,
            version = loaded.manifest.version,
            sha256 = hex::encode(loaded.digest),
            "plugin loaded",
        );
    }
    Ok(Arc::new(Runtime::new(catalog)))
}

/// Returns the bundled providers and the KMS plugins, but no native or WASM plugin yet.
pub fn catalog(providers: &Catalog, config: &Config) -> Result<Catalog> {
    let mut catalog = providers.clone().for_stanzas();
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

/// Returns a function that describes the plugins for `sys/plugins/runtime`.
pub(crate) fn describe(runtime: &Arc<Runtime>) -> Arc<dyn Fn() -> Vec<Data> + Send + Sync> {
    let runtime = Arc::clone(runtime);
    Arc::new(move || runtime.status())
}
