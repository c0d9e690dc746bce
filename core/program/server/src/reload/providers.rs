//! Reloads the seals, the HA lock and the storage backend, whether they are bundled or plugins.

use config::{Config, ProgramStanza};
use plugin_api::Settings;
use plugin_host::{Catalog, Change, ProviderKind};

use super::{Reload, needs_restart};
use crate::{
    error::{Error, Result},
    plugins,
    providers::{open_error, provider_name},
    seals::NewSeals,
};

const PLUGIN_KEPT: &str = "cannot replace a plugin, keeping the previous one";

impl Reload<'_> {
    /// Replaces the providers whose settings or code have changed. Returns `false` if one is refused.
    pub(super) async fn replace_providers(&self, config: &Config) -> bool {
        let mut used = self.seals.lock().await;
        let mut config = config.clone();
        // A change of the role needs a restart. Until then, each node keeps its seals.
        if config.witness || self.node.is_witness() {
            config.seals.clone_from(&used.seals);
        }

        match self.try_replace(&config, &used).await {
            Ok(has_backends) => {
                *used = config;
                has_backends
            }
            Err(error) if used.seals == config.seals => {
                tracing::error!(%error, "{PLUGIN_KEPT}");
                false
            }
            Err(error) => {
                tracing::error!(%error, "cannot reload the seals, keeping the previous ones");
                false
            }
        }
    }

    /// Changes nothing if it fails. Returns the result of [`replace_backends`].
    async fn try_replace(&self, config: &Config, used: &Config) -> Result<bool> {
        let mut reload = plugin_host::Reload::new(self.plugins, self.catalog(config, used)?);
        let steps = async {
            for spec in plugins::specs(config)? {
                reload.load(spec).await.map_err(Error::of)?;
            }
            let seals = NewSeals::open(&mut reload, config, &used.seals).await?;
            seals.check(reload.catalog(), self.node).await?;
            Ok::<_, Error>((seals, replace_backends(&mut reload, config).await?))
        };
        let prepared = steps.await;
        let (seals, has_backends) =
            prepared.inspect_err(|it| reload.note_refusal(&it.to_string()))?;

        reload.commit();
        if seals.differ_from(&used.seals) {
            self.node.configure_seals(seals.watched(self.plugins));
        }
        Ok(has_backends)
    }

    /// Returns the catalog that a start would begin with, but with the running providers of the
    /// unchanged KMS plugins.
    fn catalog(&self, config: &Config, used: &Config) -> Result<Catalog> {
        let mut catalog = plugins::catalog(&self.options.providers, config)?;
        let running = self.plugins.catalog();
        for new in config.programs.iter().filter(|it| it.kind == "kms") {
            let is_same = |old: &ProgramStanza| {
                *new == ProgramStanza { location: new.location.clone(), ..old.clone() }
            };
            if used.programs.iter().any(is_same)
                && used.plugin_directory == config.plugin_directory
                && let Ok(provider) = running.find(ProviderKind::Seal, &new.name)
            {
                catalog.add_programs(vec![provider.clone()]);
            }
        }
        Ok(catalog)
    }
}

/// Replaces the HA lock and the storage backend. Returns `false` if a plugin's new settings fail.
async fn replace_backends(reload: &mut plugin_host::Reload<'_>, config: &Config) -> Result<bool> {
    let mut has_passed = true;
    for (key, kind, stanza) in [
        ("ha_storage", ProviderKind::HaLock, config.ha_storage.as_ref()),
        ("storage", ProviderKind::Storage, Some(&config.storage)),
    ] {
        let Some(stanza) = stanza else { continue };
        let settings = Settings::new(stanza.flat());
        let change = reload.backend(kind, provider_name(&stanza.label), settings).await;
        match change.map_err(|error| open_error(stanza, &error))? {
            Change::None | Change::Replaced => (),
            Change::NeedsRestart => needs_restart(key),
            Change::Refused(error) => {
                tracing::error!(%error, stanza = key, "{PLUGIN_KEPT}");
                has_passed = false;
            }
        }
    }
    Ok(has_passed)
}
