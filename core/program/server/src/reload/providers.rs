//! Reloads the seals, the HA lock and the storage backend, whether they are bundled or plugins.
//!
//! The seals change together or not at all:
//!
//! 1. Each seal whose settings or code have changed gets a new instance, while the node still uses
//!    the old one ([`NewSeals::open`]).
//! 2. Each changed seal is tested ([`NewSeals::check`]). If its provider allows only one instance,
//!    the test closes the old one, which opens again if the reload fails.
//! 3. The HA lock and the storage backend are checked, and the backend is replaced.
//! 4. The node gets the new seals ([`node::Node::configure_seals`]).
//!
//! These steps write no key. The active node then wraps the root key for new seals in the background,
//! and removes the records of old ones (`node/src/lifecycle/seals.rs`).

use config::{Config, ProgramStanza};
use plugin_api::{Settings, settings::has_message};
use plugin_host::{Catalog, Change, ProviderKind, StagedProviders};

use super::{Outcome, Reload, warn_backend_kept, warn_needs_restart};
use crate::{
    error::{Error, Result},
    plugins,
    providers::{open_error, provider_name, storage_stanza},
    seals::NewSeals,
};

const PLUGIN_KEPT: &str = "cannot replace a plugin, keeping the previous one";

impl Reload<'_> {
    /// Replaces the providers whose settings or code have changed.
    pub(super) async fn replace_providers(&self, config: &Config) -> Outcome {
        let mut used = self.seal_config.lock().await;
        let mut config = config.clone();
        // A change of the role needs a restart. Until then, each node keeps its seals.
        if config.witness || self.node.is_witness() {
            config.seals.clone_from(&used.seals);
        }

        match self.try_replace(&config, &used).await {
            Ok(backends) => {
                *used = config;
                backends
            }
            // The seal stanzas are unchanged, so the error concerns a plugin.
            Err(error) if used.seals == config.seals => {
                tracing::error!(%error, "{PLUGIN_KEPT}");
                Outcome::Refused
            }
            Err(error) => {
                tracing::error!(%error, "cannot reload the seals, keeping the previous ones");
                Outcome::Refused
            }
        }
    }

    /// Replaces the seals, and returns the outcome for the HA lock and the storage backend. `used`
    /// is the configuration of the seals in use.
    ///
    /// The seals are replaced even if the result is `Ok(Refused)`. After an error, all providers
    /// keep their settings and code. However, a provider that allows only one instance may have to
    /// open again.
    async fn try_replace(&self, config: &Config, used: &Config) -> Result<Outcome> {
        let mut staged = StagedProviders::new(self.plugins, self.catalog(config, used)?);
        let fallible_steps = async {
            for spec in plugins::specs(config)? {
                staged.load(spec).await.map_err(Error::of)?;
            }

            let seals = NewSeals::open(&mut staged, config, &used.seals).await?;
            seals.check(staged.catalog(), self.node).await?;
            // The stanzas also differ if a seal was only removed, or has another priority.
            let seals = (seals.has_changed_seal() || config.seals != used.seals).then_some(seals);
            if let Some(seals) = &seals {
                seals.check_independence(self.node).await?;
            }

            // A new storage backend takes effect at once, so no later step may fail.
            let backends = replace_backends(&mut staged, config).await?;
            Ok::<_, Error>((seals, backends))
        };
        let (seals, backends) =
            fallible_steps.await.inspect_err(|error| staged.note_refusal(&error.to_string()))?;

        staged.commit();

        if let Some(seals) = seals {
            self.node.configure_seals(seals.start_health_checks(self.plugins));
        }
        Ok(backends)
    }

    /// Returns the catalog that a start would begin with, but with the running providers of the
    /// unchanged KMS plugins. With new providers, their seals would count as changed.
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

/// Stages the HA lock, and replaces the storage backend. Fails if a new plugin file does not work.
///
/// An unknown setting or an invalid value is refused. Valid settings that do not work cause only a
/// warning, because they may be meant for a migration. Neither keeps the seals from changing. The
/// restart check reports settings that lead to other data.
async fn replace_backends(staged: &mut StagedProviders<'_>, config: &Config) -> Result<Outcome> {
    let mut outcome = Outcome::Accepted;
    let storage = storage_stanza(staged.catalog(), config);
    for (key, kind, stanza) in [
        ("ha_storage", ProviderKind::HaLock, config.ha_storage.as_ref()),
        ("storage", ProviderKind::Storage, Some(&storage)),
    ] {
        let Some(stanza) = stanza else { continue };
        let settings = Settings::new(stanza.flat());
        let change = staged.backend(kind, provider_name(&stanza.label), settings).await;

        let change = change.map_err(|error| open_error(stanza, &error))?;
        if let Some(mistake) = mistake_in_settings(staged.catalog(), kind, stanza, &change) {
            let error = Error::at(&stanza.location_of(&mistake), mistake);
            tracing::error!(%error, "cannot reload the {key} stanza, keeping the previous one");
            outcome = Outcome::Refused;
            continue;
        }

        match change {
            Change::None | Change::Replaced => (),
            Change::NeedsRestart => warn_needs_restart(key),
            Change::Kept(why) => warn_backend_kept(key, &why),
            Change::Refused(error) => {
                tracing::error!(%error, stanza = key, "{PLUGIN_KEPT}");
                outcome = Outcome::Refused;
            }
        }
    }
    Ok(outcome)
}

/// Returns the provider's error about a setting, if that is why a backend keeps its old settings.
fn mistake_in_settings(
    catalog: &Catalog,
    kind: ProviderKind,
    stanza: &config::Stanza,
    change: &Change,
) -> Option<String> {
    let why = match change {
        Change::Kept(why) if has_message(why) => why.clone(),
        // The reload may have kept the backend without trying the new settings.
        Change::Kept(_) | Change::NeedsRestart => {
            let provider = catalog.find(kind, provider_name(&stanza.label)).ok()?;
            provider.inspect(Settings::new(stanza.flat())).err()?.message
        }
        Change::None | Change::Replaced | Change::Refused(_) => return None,
    };
    has_message(&why).then_some(why)
}
