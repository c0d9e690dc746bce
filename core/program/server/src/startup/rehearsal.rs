//! Takes the steps of a start beside the running server, without applying anything.
//!
//! Three configurations occur here and in `storage.rs`. `config` is what a restart would read now.
//! `started` is what this server has started with. `applied` has the seals and KMS plugins in use,
//! which a reload may have changed.

use std::{fmt::Display, path::PathBuf, sync::Arc, time::Duration};

use config::{Config, ProgramStanza, SealStanza, Stanza};
use node::{Fault, Finding, Node, runner};
use plugin_api::Storage;
use plugin_host::{Catalog, PluginSpec, ProviderKind, Runtime};
use seal::Protection;

use super::{Requirement, check_addresses, storage::Directories, try_unseal, verdict::Verdict};
use crate::{
    Error, plugins,
    providers::{open_error, provider_name},
    seals,
};

/// Time limit for the storage, and for the seals.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The running server whose start is rehearsed.
pub(super) struct Rehearsal {
    /// The paths of `-config`.
    pub(super) paths: Vec<PathBuf>,
    /// The providers that are linked into the program.
    pub(super) providers: Catalog,
    pub(super) started: Config,
    /// The directories of the storage, as they were at the start.
    pub(super) directories: Directories,
    pub(super) node: Arc<Node>,
    pub(super) plugins: Arc<Runtime>,
    pub(super) storage: Arc<dyn Storage>,
    /// The last result for the storage and the HA lock.
    pub(super) storage_verdict: Verdict,
    /// The last result for the seals.
    pub(super) seals_verdict: Verdict,
}

/// The result of one step of a rehearsal.
pub(super) type Step = Result<(), Finding>;

impl From<Error> for Finding {
    fn from(error: Error) -> Self {
        Fault::RESTART.because(format!("a restart of this node would fail: {error}"))
    }
}

/// Returns the finding of a step that has no result, or would have an effect such as running new code.
pub(super) fn untested(cause: impl Display) -> Finding {
    Fault::RESTART_UNTESTED.because(format!("a restart of this node is untested: {cause}"))
}

/// Returns the finding for a changed stanza that only a reload can try.
pub(super) fn not_applied(Stanza { location, label, .. }: &Stanza) -> Finding {
    untested(format!(
        "{location}: this check cannot try the changes of \"{label}\"; send SIGHUP, and read the \
         result in the log"
    ))
}

impl Rehearsal {
    /// Returns what would keep a server with `config` from serving. Blocks the thread.
    pub(super) async fn run(&self, config: &Config, applied: &Config) -> Vec<Finding> {
        self.storage_verdict.begin(config, [&config.storage].into_iter().chain(&config.ha_storage));
        self.seals_verdict.begin(config, config.seals.iter().map(|it| &it.stanza));

        // The providers are opened only if the checks without effects pass. Otherwise their last
        // results stay.
        let checked = Requirement::ALL.into_iter().try_for_each(|it| it.check(config));
        if let Err(error) =
            checked.and_then(|()| check_addresses(config, &self.started, &self.node))
        {
            let steps = [Err(error.into()), self.storage_verdict.last(), self.seals_verdict.last()];
            return steps.into_iter().filter_map(Step::err).collect();
        }

        let (storage, seals) = tokio::join!(
            runner::run("the storage", TIMEOUT, self.try_storage(config, applied)),
            runner::run("a seal", TIMEOUT, self.try_seals(config, applied)),
        );
        let unfinished = |why: Finding| -> Step { Err(untested(why.message())) };
        let storage = self.storage_verdict.settle(storage.unwrap_or_else(unfinished));
        let seals = self.seals_verdict.settle(seals.unwrap_or_else(unfinished));
        storage.into_iter().chain(seals).collect()
    }

    /// Fails unless a start would open a stanza with the code and the grants that are loaded now.
    pub(super) fn check_loaded(
        &self,
        config: &Config,
        applied: &Config,
        kind: ProviderKind,
        stanza: &Stanza,
    ) -> Step {
        let name = provider_name(&stanza.label);
        let is_seal = kind == ProviderKind::Seal;

        // A storage plugin may also serve as the HA lock.
        let is_for_stanza =
            |it: &&PluginSpec| it.name == name && (it.kind == ProviderKind::Seal) == is_seal;
        let code = |it: &PluginSpec| (it.sha256, it.grants.clone());
        let wanted = plugins::specs(config)?.iter().find(is_for_stanza).map(code);
        let loaded =
            self.plugins.catalog().loaded().iter().map(|it| &it.0).find(is_for_stanza).map(code);

        let program = |config: &Config| {
            let found =
                config.programs.iter().find(|it| is_seal && it.kind == "kms" && it.name == name);
            found.map(|it| ProgramStanza { location: stanza.location.clone(), ..it.clone() })
        };
        // Without a plugin, the provider must be linked into the binary.
        if wanted.is_none() && program(config).is_none() {
            self.providers.find(kind, name).map_err(|error| open_error(stanza, &error))?;
        }

        let is_loaded = wanted == loaded && program(config) == program(applied);
        if is_loaded { Ok(()) } else { Err(not_applied(stanza)) }
    }

    /// Fails while the running node is in a seal migration.
    fn check_no_migration(&self) -> Step {
        if self.node.seal_status().migration {
            Err(Fault::SEAL_MIGRATION.finding())
        } else {
            Ok(())
        }
    }

    /// Checks that the seals of `config` could unwrap the stored root key.
    async fn try_seals(&self, config: &Config, applied: &Config) -> Step {
        let with_provider = || config.seals.iter().filter(|it| it.stanza.label != seal::SHAMIR);
        with_provider().try_for_each(|it| {
            self.check_loaded(config, applied, ProviderKind::Seal, &it.stanza)
        })?;

        let key = |it: &SealStanza| {
            (it.name.clone(), it.disabled, it.stanza.label.clone(), it.stanza.flat())
        };
        let is_applied = config.seals.iter().map(key).eq(applied.seals.iter().map(key));
        // For unchanged seals, the node runs its own regular test of the stored keys. Opening the
        // enabled ones here too would double the KMS calls.
        let is_tested_by_node = is_applied && with_provider().any(|it| !it.disabled);

        let mut opened = Vec::new();
        for seal in config.seals.iter().filter(|it| it.disabled || !is_tested_by_node) {
            let provider = seals::open_again(&self.plugins, seal).await;
            let provider = provider.map_err(|error| open_error(&seal.stanza, &error))?;
            // This seal cannot be opened a second time without harm.
            if provider.is_none() && seal.stanza.label != seal::SHAMIR {
                return if is_applied {
                    self.check_no_migration()
                } else {
                    Err(not_applied(&seal.stanza))
                };
            }
            opened.push(seals::configured(&self.plugins.catalog(), seal, provider)?);
        }
        // A witness never unseals.
        if config.witness {
            return Ok(());
        }
        if is_tested_by_node {
            return self.check_no_migration();
        }

        // Other conditions report a storage that fails.
        let Ok(keys) = self.node.stored_keys().await else { return self.seals_verdict.last() };
        try_unseal(opened.clone(), &keys).await?;

        // Seals that differ from the stored ones would start a seal migration.
        let next = Protection::new(opened);
        let is_migrating = next.load(self.storage.as_ref()).await.is_ok() && next.is_migrating();
        if is_migrating { Err(Fault::SEAL_MIGRATION.finding()) } else { Ok(()) }
    }
}
