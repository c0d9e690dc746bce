//! Opens the seals of a configuration: for a check, at the start and on SIGHUP.
//!
//! Opening fails only for an error in the configuration. A seal whose KMS is down opens with a
//! later call. On SIGHUP, the changed seals must also work; `reload/providers.rs` lists those
//! steps.

use std::sync::Arc;

use config::{Config, SealStanza};
use node::Node;
use plugin_api::{ErrorKind, Placement, Seal, Settings};
use plugin_host::{Catalog, Change, ProviderKind, Runtime, StagedProviders, StagedSeal};
use seal::{AutoSeal, ConfiguredSeal, HealthChecks, Reopen, SHAMIR, SealName, WrapMode};

use crate::{
    error::{Error, Result},
    providers::open_error,
    startup::files,
};

/// Opens all seals anew, and leaves those of a running server alone. Disabled ones are needed for
/// the migration to another seal.
pub async fn open(plugins: &Runtime, config: &Config) -> Result<Vec<ConfiguredSeal>> {
    // This call only checks that the names are valid and unique.
    names(config)?;
    let mut seals = Vec::new();
    for seal in &config.seals {
        let stanza = &seal.stanza;
        let mut provider = None;
        if stanza.label != SHAMIR {
            let opened = plugins.seal(&stanza.label, Settings::new(stanza.flat())).await;
            provider = Some(opened.map_err(|error| open_error(stanza, &error))?);
        }
        seals.push(configured(&plugins.catalog(), seal, provider)?);
    }
    Ok(seals)
}

/// Opens the seals of a starting server, and puts them into service.
pub(crate) async fn start(plugins: &Arc<Runtime>, config: &Config) -> Result<Vec<ConfiguredSeal>> {
    let mut staged = StagedProviders::new(plugins, plugins.catalog());
    let seals = NewSeals::open(&mut staged, config, &[]).await?;
    staged.commit();
    Ok(seals.start_health_checks(plugins))
}

/// The seals of a configuration, before the node uses them.
pub(crate) struct NewSeals<'c> {
    stanzas: &'c [SealStanza],
    /// One seal for each stanza, in the same order.
    all: Vec<ConfiguredSeal>,
    /// The seals that are new, or whose stanza or code has changed.
    changed: Vec<SealName>,
}

impl<'c> NewSeals<'c> {
    /// Opens the seals whose settings or code have changed. The others keep their instances. `used`
    /// has the stanzas of the seals that the node uses now.
    pub(crate) async fn open(
        staged: &mut StagedProviders<'_>,
        config: &'c Config,
        used: &[SealStanza],
    ) -> Result<Self> {
        let mut seals = Self { stanzas: &config.seals, all: Vec::new(), changed: Vec::new() };
        for (seal, name) in config.seals.iter().zip(names(config)?) {
            let stanza = &seal.stanza;
            if stanza.label == SHAMIR {
                seals.all.push(configured(staged.catalog(), seal, None)?);
                continue;
            }

            let opened = staged.seal(&seal.name, &stanza.label, Settings::new(stanza.flat())).await;
            let StagedSeal { seal: provider, change } =
                opened.map_err(|error| open_error(stanza, &error))?;
            seals.all.push(configured(staged.catalog(), seal, Some(provider))?);

            // A running instance needs the check too, if it gets another name or is enabled again.
            let is_same = |old: &SealStanza| {
                old.name == seal.name
                    && old.disabled == seal.disabled
                    && old.stanza.flat() == stanza.flat()
            };
            if change != Change::None || !used.iter().any(is_same) {
                seals.changed.push(name);
            }
        }
        Ok(seals)
    }

    pub(crate) fn has_changed_seal(&self) -> bool {
        !self.changed.is_empty()
    }

    /// Checks that each changed seal works, and unwraps the stored key if the old seal still does.
    /// An unchanged or disabled seal may be down, so that the others can still be changed.
    ///
    /// The seals that remain after a removal may be down too: [`seal::Protection::maintain`] keeps
    /// the record of a removed seal until a remaining seal can unseal.
    ///
    /// The probe of a seal wraps and unwraps a random secret. If the probe passes but the stored
    /// key does not unwrap, the seal has another key.
    pub(crate) async fn check(&self, catalog: &Catalog, node: &Node) -> Result {
        for (seal, SealStanza { stanza, .. }) in self.all.iter().zip(self.stanzas) {
            let name = &seal.name;
            let needs_check = !seal.is_disabled && self.changed.contains(name);
            let Some(provider) = seal.provider.as_ref().filter(|_| needs_check) else { continue };
            let refusal = |problem: String| Error::at(&stanza.location, problem);

            // This check needs the old instance, so it precedes the probe. If a provider allows only one
            // instance, the first call of the new instance closes the old one.
            let stored_key_check = node.check_seal_replacement(name, provider).await;

            // The probe wraps and unwraps a random secret, so it tells an outage from another key.
            let probe = match &stored_key_check {
                // The probe would repeat a wrong PIN, or wait a second time.
                Err(seal::Error::Seal(error))
                    if error.retryable || error.kind == ErrorKind::Unauthenticated =>
                {
                    Err(seal::Error::Seal(error.clone()))
                }
                _ => provider.probe().await,
            };
            probe
                .map_err(|error| refusal(format!("the seal \"{name}\" does not work: {error}")))?;

            // If the file of a key is lost, the old seal still unwraps from memory, but is unhealthy.
            // A new key is then the only repair.
            let accepts_new_key = has_key_in_memory(catalog, &stanza.label)
                && node
                    .seal_backends()
                    .iter()
                    .any(|it| it.name == name.as_str() && it.unhealthy_since.is_some());
            if !accepts_new_key && let Err(error) = stored_key_check {
                return Err(refusal(format!(
                    "the changed seal cannot decrypt the root key: {error}; if its key is new, \
                     restore the settings and add that key as a second seal, and else check the KMS"
                )));
            }
        }
        Ok(())
    }

    /// Fails if each of these seals works only while this cluster runs.
    pub(crate) async fn check_independence(&self, node: &Node) -> Result {
        node.check_independent_seal(Some(&self.all)).await.map_err(Error::of)
    }

    /// Starts the health checks of the enabled seals, and returns all seals for the node.
    pub(crate) fn start_health_checks(mut self, plugins: &Arc<Runtime>) -> Vec<ConfiguredSeal> {
        for (seal, stanza) in self.all.iter_mut().zip(self.stanzas) {
            let Some(provider) = seal.provider.as_mut().filter(|_| !stanza.disabled) else {
                continue;
            };
            provider.reopen_with(reopen(Arc::clone(plugins), stanza.clone()));
            if let Some(checks) = stanza.health_checks {
                let config::HealthChecks { interval, interval_unhealthy, timeout } = checks;
                provider.watch(HealthChecks { interval, interval_unhealthy, timeout });
            }
        }
        self.all
    }
}

/// Returns the callback with which a health check opens a new instance, as a restart would.
fn reopen(plugins: Arc<Runtime>, stanza: SealStanza) -> Reopen {
    Arc::new(move || {
        let plugins = Arc::clone(&plugins);
        let stanza = stanza.clone();
        Box::pin(async move {
            let opened = plugin_host::quietly(open_again(&plugins, &stanza)).await;
            opened.map_err(|it| plugin_api::Error::config(it.to_string()))
        })
    })
}

/// Reports whether background checks may call a seal. They may if health checks are configured for
/// it, or if its key is in memory, so that a check costs no KMS request.
pub(crate) fn has_checks(plugins: &Runtime, seal: &SealStanza) -> bool {
    seal.health_checks.is_some() || has_key_in_memory(&plugins.catalog(), &seal.stanza.label)
}

fn has_key_in_memory(catalog: &Catalog, label: &str) -> bool {
    catalog.declaration(ProviderKind::Seal, label).properties.placement == Placement::Memory
}

/// Opens a second instance of a seal's provider for a check. Returns `None` for a Shamir seal, and
/// if opening could do harm, such as locking an HSM.
pub(crate) async fn open_again(
    plugins: &Runtime,
    seal: &SealStanza,
) -> Result<Option<Arc<dyn Seal>>, plugin_host::Error> {
    let label = &seal.stanza.label;
    let settings = seal.stanza.flat();
    // A KMS plugin reports a wrong PIN like an outage, so the retries would lock the HSM. Its
    // protocol has no declaration, so only the name of the setting shows a PIN.
    let repeats_pin =
        settings.contains_key("pin") && plugins.catalog().is_program(ProviderKind::Seal, label);
    if label == SHAMIR
        || repeats_pin
        || plugins.would_repeat_pin(label, Settings::new(settings.clone()))
        || !has_checks(plugins, seal)
        || !files::can_open_again(&seal.stanza)
    {
        return Ok(None);
    }

    // A conflict means that the provider allows only one instance.
    match plugins.seal(label, Settings::new(settings)).await {
        Err(plugin_host::Error::Open { source, .. }) if source.kind == ErrorKind::Conflict => {
            Ok(None)
        }
        opened => opened.map(Some),
    }
}

/// Returns the names of the seals. Fails if one is invalid or occurs twice.
pub fn names(config: &Config) -> Result<Vec<SealName>> {
    let mut names = Vec::new();
    for stanza in &config.seals {
        let location = &stanza.stanza.location;
        let name = SealName::new(&stanza.name).map_err(|error| Error::at(location, error))?;
        if names.contains(&name) {
            let problem = format!("a second seal with the name \"{name}\": set another name");
            return Err(Error::at(location, problem));
        }
        names.push(name);
    }
    Ok(names)
}

/// Combines a stanza with its open provider, which is `None` for a Shamir seal.
pub(crate) fn configured(
    catalog: &Catalog,
    seal: &SealStanza,
    provider: Option<Arc<dyn Seal>>,
) -> Result<ConfiguredSeal> {
    let label = &seal.stanza.label;
    // An external KMS plugin encrypts the whole value itself.
    let wrapping = match catalog.declaration(ProviderKind::Seal, label).wrap_mode {
        _ if catalog.is_program(ProviderKind::Seal, label) => WrapMode::Whole,
        plugin_api::WrapMode::Envelope => WrapMode::Envelope,
        plugin_api::WrapMode::Anonymous => WrapMode::Anonymous,
        _ => WrapMode::Direct,
    };
    let key_name = seal.stanza.settings.get("key_name").cloned().unwrap_or_default();
    let auto =
        |opened| AutoSeal::named(&seal.name, label, opened, wrapping).with_key_name(key_name);

    Ok(ConfiguredSeal {
        name: SealName::new(&seal.name).map_err(|error| Error::at(&seal.stanza.location, error))?,
        priority: seal.priority,
        is_disabled: seal.disabled,
        provider: provider.map(auto),
    })
}
