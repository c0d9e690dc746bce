//! Reload on SIGHUP: certificates, audit devices, the log, plugins and providers.
//!
//! `signals.rs` calls [`Reload::run`], one reload at a time. `providers.rs` reloads the seals, the HA
//! lock and the storage backend. A reload affects only the node that gets the signal.

mod providers;

use std::{path::PathBuf, sync::Arc};

use api::Server;
use config::{Config, LoadedConfig, Rejection, Stanza};
use node::{Fault, Node};
use plugin_api::variables;
use plugin_host::{Catalog, Runtime};
use tokio::sync::Mutex;

use crate::{
    compared,
    dev::DevConfig,
    error::{Error, Result},
    key_vault::Renewals,
    listeners,
    logging::Log,
    options::ServerOptions,
    registration, setup, web_ui,
};

/// Parts of a running server that a reload changes.
pub(crate) struct Reload<'s> {
    pub(crate) options: &'s ServerOptions,
    pub(crate) generated: Option<&'s DevConfig>,
    pub(crate) log: &'s Log,
    pub(crate) servers: &'s [Server],
    pub(crate) node: &'s Arc<Node>,
    pub(crate) plugins: &'s Arc<Runtime>,
    pub(crate) programs: external::ExternalPlugins,
    /// Configuration whose seals and KMS plugins are in use. It changes whenever the seals are
    /// accepted, even if the reload refuses another part.
    pub(crate) seal_config: Mutex<Config>,
    pub(crate) renewals: Renewals,
    /// Configuration with which the server has started.
    pub(crate) started_with: &'s Config,
    /// The configuration of the start, with the TLS settings and external plugins that reloads have
    /// applied.
    pub(crate) in_effect: parking_lot::Mutex<Config>,
}

/// The outcome of a reload, or of a part of it.
///
/// A certificate that cannot be loaded does not count. Its files can be repaired without SIGHUP, so
/// the periodic `restart` check reports it instead (`startup/health.rs`).
#[derive(Clone, Copy, Eq, PartialEq)]
enum Outcome {
    /// Nothing was refused, although a change may need a restart.
    Accepted,
    /// The configuration, an audit stanza, a plugin or a seal was refused. The node reports this
    /// until the next reload.
    Refused,
}

impl Reload<'_> {
    /// Reloads all reloadable parts of the running server. A part that fails keeps its previous
    /// state, and the log says why.
    pub(crate) async fn run(&self) {
        self.node.reopen_audit().await;

        let loaded = self.read_config();

        // Certificates are read again even if the configuration is invalid.
        let config = loaded.as_ref().and_then(|loaded| Some(&loaded.as_ref().ok()?.config));
        if let Some(config) = config {
            self.renewals.reload(config).await;
        }
        listeners::reload(self.servers, config, &mut self.in_effect.lock().listeners);

        let outcome = match loaded {
            Some(Ok(loaded)) => self.apply(&loaded).await,
            Some(Err(error)) => {
                tracing::error!(%error, "cannot reload the configuration, keeping the previous one");
                Outcome::Refused
            }
            None => Outcome::Accepted,
        };

        compared::update(self.node, &self.in_effect.lock());
        let refused = (outcome == Outcome::Refused).then(|| Fault::RELOAD.finding());
        self.node.report("reload", Vec::from_iter(refused));
        tracing::info!("configuration reload finished");
    }

    /// Reads the configuration again. Returns `None` for a development server without files.
    fn read_config(&self) -> Option<Result<LoadedConfig>> {
        match (self.generated, &self.options.dev) {
            (Some(_), Some(dev)) if dev.config.is_empty() => None,
            (Some(generated), Some(dev)) => Some(generated.reload(dev)),
            _ => Some(load_config(self.options)),
        }
    }

    /// Applies the parts of a new configuration independently of each other.
    async fn apply(&self, LoadedConfig { config, warnings }: &LoadedConfig) -> Outcome {
        self.log.configure(self.options, &config.log);
        for warning in warnings {
            tracing::warn!("{warning}");
        }
        changes_that_need_a_restart(self.started_with, config)
            .into_iter()
            .for_each(warn_needs_restart);
        if self.started_with.ha_storage.is_some() && config.ha_storage.is_none() {
            warn_backend_kept("ha_storage", "the stanza is missing");
        }

        let devices = config.audit.iter().map(setup::declared_device).collect();
        let audit = self.node.configure_audit(devices).await;
        if let Err(error) = &audit {
            let error = error.with_cause();
            tracing::error!(error, "cannot reload the audit stanzas, keeping the previous ones");
        }

        let programs = self.programs.clone();
        let new = config.clone();
        let programs = tokio::task::spawn_blocking(move || programs.reload(&new)).await;
        let programs = programs.unwrap_or_else(|error| Err(error.to_string()));
        if let Err(error) = &programs {
            tracing::error!(error, "cannot reload the external plugins, keeping the previous ones");
        } else {
            self.in_effect.lock().programs.clone_from(&config.programs);
        }

        let providers = self.replace_providers(config).await;
        if audit.is_ok() && programs.is_ok() { providers } else { Outcome::Refused }
    }
}

fn warn_needs_restart(key: &str) {
    tracing::warn!("reload cannot change {key}; restart the server to apply the change");
}

/// Warns that a reload ignores new settings that may lead to other data or to another HA lock. A
/// restart of one node with these settings would split the cluster.
fn warn_backend_kept(key: &str, why: &str) {
    tracing::warn!(
        "reload keeps the previous {key} settings: {why}; correct the stanza, or stop all nodes \
         before any of them uses it"
    );
}

/// Returns the keys whose values differ between two configurations, and which a reload ignores.
fn changes_that_need_a_restart(old: &Config, new: &Config) -> Vec<&'static str> {
    macro_rules! changed {
        ($($key:ident),*) => { [$((old.$key != new.$key).then_some(stringify!($key))),*] };
    }
    let keys = changed!(
        api_addr,
        audit_destinations,
        audit_directory,
        cache_size,
        cluster_addr,
        cluster_name,
        default_lease_ttl,
        disable_cache,
        disable_clustering,
        disable_mlock,
        disable_request_forwarding,
        disable_server_identity_in_namespaces,
        disable_standby_reads,
        ha_lock_ttl,
        ignored_request_parameters,
        introspection_endpoint,
        max_lease_ttl,
        peer_directory,
        raw_storage_endpoint,
        ui,
        unsafe_allow_api_audit_creation,
        unsafe_allow_api_audit_log_raw,
        unseal_from_peers,
        user_lockout,
        witness
    );

    let registration_of = |config: &Config| {
        (config.pod_registration.clone(), config.consul_registration.as_ref().map(Stanza::flat))
    };
    let pod = (registration_of(old) != registration_of(new)).then_some("service_registration");
    keys.into_iter().chain([pod]).flatten().collect()
}

/// Loads the configuration from the files that the options name.
pub(crate) fn load_config(options: &ServerOptions) -> Result<LoadedConfig> {
    // A variable such as `VAULT_RAFT_PATH` must not lead a development node to real data.
    let applies = |name: &str| options.dev_node.is_none() || name.contains("_LOG_");
    let env = |name: &str| variables::get(name).filter(|_| applies(name));
    let loaded = load_files(&options.providers, &options.config, &env)?;
    let is_dev = options.dev.is_some() || options.dev_node.is_some();
    Ok(if is_dev { web_ui::for_development(loaded) } else { loaded })
}

/// Loads a configuration from files and folders, and replaces its address templates.
pub fn load_files(
    providers: &Catalog,
    paths: &[PathBuf],
    env: &dyn Fn(&str) -> Option<String>,
) -> Result<LoadedConfig> {
    let loaded = Config::load_for(paths, env, address_template::expand, providers);
    registration::check(loaded.map(web_ui::check_build).map_err(|error| load_error(&error))?)
}

/// Loads a configuration like [`load_files`], but returns each problem by itself. The configuration
/// lacks its faulty parts then; see [`config::Rejection::rest`].
pub fn examine_files(
    providers: &Catalog,
    paths: &[PathBuf],
    env: &dyn Fn(&str) -> Option<String>,
) -> (Option<LoadedConfig>, Vec<Error>) {
    let (loaded, mut problems) =
        match Config::examine(paths, env, address_template::expand, providers) {
            Ok(loaded) => (Some(loaded), Vec::new()),
            Err(Rejection { error, rest }) => {
                (rest.map(|rest| *rest), error.problems().iter().map(load_error).collect())
            }
        };

    let loaded = loaded.map(web_ui::check_build).map(|loaded| {
        registration::check(loaded.clone()).unwrap_or_else(|problem| {
            problems.push(problem);
            loaded
        })
    });
    (loaded, problems)
}

fn load_error(error: &config::Error) -> Error {
    let hint = match error {
        config::Error::Read { .. } => "; check the path, and that the server's user may read it",
        _ => "",
    };
    Error::new(format!("{error}{hint}"))
}
