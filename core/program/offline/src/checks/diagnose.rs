//! Runs all checks that apply to a configuration.

use std::{
    path::PathBuf,
    time::{Duration, Instant},
};

use config::{Config, LoadedConfig, Pem, Stanza};
use plugin_host::Catalog;
use server::{join, listeners, providers::properties, reload, seals, setup, startup::Requirement};

use super::{
    Checked, Finding, Severity, address, certificate, disk, failure, limit, passed, provider,
    system, take_over, warning,
};

/// A kind of check. A configuration can need it several times, such as once for each listener.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Check {
    /// The files can be parsed.
    Configuration,
    /// The limit of open files, and the PID, log and audit files.
    System,
    /// The plugins load, and the external plugins start.
    Plugins,
    /// The limits of the confinement of external plugins on this kernel.
    Confinement,
    /// The storage answers.
    Storage,
    /// The disk of a storage on this machine.
    Disk,
    /// The provider of `ha_storage` grants a lock, and the node can take over.
    Lock,
    /// The settings with which a node reaches other nodes.
    Cluster,
    /// A seal wraps and unwraps.
    Seal,
    /// The addresses of a listener.
    Listener,
    /// The certificate and the TLS settings of a listener.
    Tls,
}

impl Check {
    /// The checks that can be skipped.
    pub const SKIPPABLE: [Self; 9] = [
        Self::System,
        Self::Storage,
        Self::Disk,
        Self::Lock,
        Self::Cluster,
        Self::Seal,
        Self::Listener,
        Self::Tls,
        Self::Confinement,
    ];

    /// Returns the code of the check's findings, which is also its word for `-skip`.
    pub fn code(self) -> &'static str {
        match self {
            Self::Configuration => "configuration",
            Self::System => "system",
            Self::Plugins => "plugins",
            Self::Confinement => "confinement",
            Self::Storage => "storage",
            Self::Disk => "disk",
            Self::Lock => "lock",
            Self::Cluster => "cluster",
            Self::Seal => "autounseal",
            Self::Listener => "listener",
            Self::Tls => "tls",
        }
    }

    /// Returns the name in reports. It is Vault's name if Vault has the check.
    pub fn name(self) -> &'static str {
        match self {
            Self::Configuration => "Parse Configuration",
            Self::System => "Check Operating System",
            Self::Plugins => "Load Plugins",
            Self::Confinement => "Check Plugin Confinement",
            Self::Storage => "Check Storage",
            Self::Disk => "Check Disk",
            Self::Lock => "HA Storage",
            Self::Cluster => "Check Cluster Address",
            Self::Seal => "Check Autounseal Encryption",
            Self::Listener => "Start Listeners",
            Self::Tls => "Check Listener TLS",
        }
    }

    /// Returns the remedy of each problem that has no more exact one.
    fn remedy(self) -> &'static str {
        match self {
            Self::Configuration | Self::Cluster => "correct the configuration",
            Self::System | Self::Disk => "correct the path or its permissions",
            Self::Plugins | Self::Confinement => "correct the plugin's stanza, or replace its file",
            Self::Storage | Self::Lock | Self::Seal => {
                "check the stanza, and the service that it names"
            }
            Self::Listener | Self::Tls => "correct the listener stanza, or the files that it names",
        }
    }
}

/// Options of [`diagnose`].
pub struct DiagnoseOptions {
    /// The providers that are linked into the program.
    pub providers: Catalog,
    /// Configuration files, and folders of them.
    pub config: Vec<PathBuf>,
    /// Checks that do not run.
    pub skip: Vec<Check>,
    /// Authorities to which the certificates of the listeners must lead.
    pub ca_file: Option<PathBuf>,
    /// Time limit of each check.
    pub timeout: Duration,
}

/// The result of one check of a configuration.
#[derive(Clone, Debug)]
pub struct CheckResult {
    /// Kind of the check.
    pub check: Check,
    /// What the check has found.
    pub finding: Finding,
    /// Time that the check took.
    pub duration: Duration,
}

/// Checks a configuration without starting a server. Calls `on_start` before each check. If the
/// files have problems, only the checks of plugins and providers follow.
pub fn diagnose(options: &DiagnoseOptions, on_start: &dyn Fn(Check)) -> Vec<CheckResult> {
    let mut run = Diagnosis { options, on_start, results: Vec::new() };
    let Some(LoadedConfig { config, warnings }) = run.check_files() else { return run.results };
    let are_files_valid = run.has_passed(Check::Configuration);

    // These warnings concern line breaks in environment variables. They are only notes, so that
    // they do not change the exit code. If a line break does harm, a later check fails.
    for text in plugin_api::variables::warnings() {
        run.check(Check::Configuration, || passed(text));
    }
    for text in warnings {
        run.check(Check::Configuration, || warning(text));
    }

    if are_files_valid {
        run.check_system(&config);
    }
    // Only a provider knows its settings, so it must look at them even if the files are invalid.
    let catalog = run.check_plugins(&config);
    if let Some(catalog) = &catalog {
        run.check_providers(catalog, &config);
    }
    if are_files_valid {
        run.check_listeners(catalog.as_ref().unwrap_or(&options.providers), &config);
    }
    Requirement::ALL.into_iter().for_each(|it| run.check_requirement(it, &config));
    run.results
}

/// The results of one call of [`diagnose`] so far.
struct Diagnosis<'r> {
    options: &'r DiagnoseOptions,
    on_start: &'r dyn Fn(Check),
    results: Vec<CheckResult>,
}

impl Diagnosis<'_> {
    /// Runs a check, and records its result. A skipped kind of check is recorded only once.
    fn check(&mut self, check: Check, run: impl FnOnce() -> Finding) {
        let start = Instant::now();
        let mut finding = if !self.options.skip.contains(&check) {
            (self.on_start)(check);
            run()
        } else if self.results.iter().all(|it| it.check != check) {
            Finding::new(Severity::Skipped, "skipped as requested")
        } else {
            return;
        };

        finding.code = check.code().to_owned();
        if finding.severity >= Severity::Warning {
            finding = finding.or_remedy(check.remedy());
        }
        self.results.push(CheckResult { check, finding, duration: start.elapsed() });
    }

    /// Runs a check that returns a value for later checks. `ok` is the message of a success.
    fn prepare<T>(
        &mut self,
        check: Check,
        ok: &str,
        run: impl FnOnce() -> Checked<T>,
    ) -> Option<T> {
        let mut value = None;
        self.check(check, || match run() {
            Ok(result) => {
                value = Some(result);
                passed(ok)
            }
            Err(problem) => problem,
        });
        value
    }

    /// Records one failure for each problem in the files. Returns the configuration, which then
    /// lacks its faulty parts.
    fn check_files(&mut self) -> Option<LoadedConfig> {
        let paths = self.options.config.clone();
        let providers = self.options.providers.clone();
        let examine = move |_| async move {
            let env = &plugin_api::variables::get;
            let (loaded, problems) = reload::examine_files(&providers, &paths, env);
            Ok((loaded, problems.into_iter().map(failure).collect::<Vec<_>>()))
        };

        let mut loaded = None;
        let mut problems = Vec::new().into_iter();
        self.check(Check::Configuration, || {
            let examined = limit::within("the disk of the configuration", limit::TIMEOUT, examine);
            let (config, found) = examined.unwrap_or_else(|problem| (None, vec![problem]));
            loaded = config;
            problems = found.into_iter();
            problems.next().unwrap_or_else(|| passed("the configuration is valid"))
        });

        for problem in problems {
            self.check(Check::Configuration, || problem);
        }
        loaded
    }

    /// Runs one of the server's own startup checks, to find problems that the detailed checks miss.
    /// Does nothing if any check has failed, or if the matching check has warned or was skipped.
    fn check_requirement(&mut self, requirement: Requirement, config: &Config) {
        let check = match requirement {
            Requirement::Settings => Check::Cluster,
            Requirement::Plugins => Check::Plugins,
            Requirement::Listeners => Check::Tls,
            Requirement::Outputs => Check::System,
        };
        let covers = |it: &CheckResult| {
            it.finding.is_failure() || (it.check == check && it.finding.severity != Severity::Note)
        };
        if self.results.iter().any(covers) {
            return;
        }

        let config = config.clone();
        let step = move |_| async move { requirement.check(&config).map_err(failure) };
        if let Err(problem) = limit::within("a disk", limit::TIMEOUT, step) {
            self.check(check, || problem);
        }
    }

    fn check_system(&mut self, config: &Config) {
        let time = self.options.timeout;
        self.check(Check::System, system::open_files);
        for (name, path) in system::output_files(config) {
            let subject = format!("the disk of {}", path.display());
            let check = move |_| async move { Ok(system::output_file(name, &path)) };
            self.check(Check::System, || limit::run(&subject, time, check));
        }
    }

    /// Checks all plugins. Returns the catalog with the provider plugins, if they load.
    fn check_plugins(&mut self, config: &Config) -> Option<Catalog> {
        let have_started = self.check_programs(config);

        let bundled = self.options.providers.clone().for_stanzas();
        if config.plugins.is_empty() && config.programs.is_empty() {
            return Some(bundled);
        }

        let success =
            if have_started { "all plugins load" } else { "no other plugin has a problem" };
        self.prepare(Check::Plugins, success, || provider::load_plugins(bundled, config))
    }

    /// Starts each external plugin, and reports whether all of them have started.
    fn check_programs(&mut self, config: &Config) -> bool {
        // `provider::load_plugins` reports an invalid stanza.
        let Ok(plugins) = server::plugins::external(config) else { return false };
        let time = self.options.timeout;

        let mut have_started = true;
        let mut has_confined = false;
        for plugin in server::DeclaredPlugin::all(&plugins) {
            let subject = plugin.to_string();
            let is_confined = plugin.is_confined();
            let start = move |_| async move { plugin.try_out().await.map_err(failure) };
            self.check(Check::Plugins, || {
                let started = limit::within(&subject, time, start);
                have_started &= started.is_ok();
                has_confined |= is_confined && started.is_ok();
                started.map_or_else(|problem| problem, passed)
            });
        }

        if has_confined {
            self.check(Check::Confinement, || match server::confinement_gaps() {
                // Most kernels have these documented limits, so they must not change the exit code.
                // A plugin whose stanza the kernel cannot enforce has already failed to start.
                Some(gaps) => passed(gaps),
                None => passed("the kernel enforces all rules for confined plugins"),
            });
        }
        have_started
    }

    fn check_providers(&mut self, catalog: &Catalog, config: &Config) {
        let time = self.options.timeout;
        self.check(Check::Storage, || {
            located(provider::storage(catalog, config, time), &config.storage)
        });
        if let Some(folder) =
            server::criteria::local_folder(&config.storage, properties(catalog, &config.storage))
        {
            self.check(Check::Disk, || disk::check(folder, time));
        }
        if let Some(stanza) = &config.ha_storage {
            self.check(Check::Lock, || located(provider::lock(catalog, stanza, time), stanza));
        }
        if uses_ha_lock(catalog, config) {
            self.check_take_over(catalog, config);

            let config = config.clone();
            let check = move |_| async move { check_cluster_settings(&config) };
            self.check(Check::Cluster, || limit::run("the disk of a CA file", time, check));
        }

        self.check_seals(catalog, config);
    }

    /// Checks each seal, and then whether the seals unwrap the stored root key.
    fn check_seals(&mut self, catalog: &Catalog, config: &Config) {
        let time = self.options.timeout;
        if let Err(error) = seals::names(config) {
            self.check(Check::Seal, || failure(error));
        }
        for seal in &config.seals {
            self.check(Check::Seal, || {
                located(provider::seal(catalog, &seal.stanza, time), &seal.stanza)
            });
        }

        // This check opens the seals again. After a failure, that could repeat a wrong PIN.
        if self.has_passed(Check::Storage)
            && self.has_passed(Check::Seal)
            && let Err(problem) = provider::check_root_key(catalog, config, time)
        {
            self.check(Check::Seal, || problem);
        } else if config.seals.is_empty() {
            self.check(Check::Seal, || Finding::new(Severity::Skipped, "no seal is configured"));
        }
    }

    /// Reports whether a check is not skipped, and has found no failure so far.
    fn has_passed(&self, check: Check) -> bool {
        !self.options.skip.contains(&check)
            && self.results.iter().all(|it| it.check != check || !it.finding.is_failure())
    }

    /// Adds the reasons why the node cannot replace the active node.
    fn check_take_over(&mut self, catalog: &Catalog, config: &Config) {
        let DiagnoseOptions { skip, timeout, .. } = self.options;
        if skip.contains(&Check::Lock) {
            return;
        }

        let mut found = take_over::conditions_of_running_server(config, *timeout);
        if !skip.contains(&Check::Storage) {
            found.extend(take_over::check_empty_lock_folder(catalog, config, *timeout));
        }
        for finding in found {
            self.check(Check::Lock, || finding);
        }
    }

    fn check_listeners(&mut self, catalog: &Catalog, config: &Config) {
        let time = self.options.timeout;
        let ca_file = self.options.ca_file.as_deref();
        let has_cluster_port = uses_ha_lock(catalog, config) && !config.disable_clustering;

        if config.listeners.is_empty() {
            let problem = "there is no listener, so no client can connect; add a listener stanza";
            self.check(Check::Listener, || warning(problem));
        }
        if let Some(repeated) = address::duplicate_address(&config.listeners, has_cluster_port) {
            let problem =
                format!("the configuration uses {repeated} twice; change one of the ports");
            self.check(Check::Listener, || failure(problem));
        }

        for stanza in &config.listeners {
            self.check(Check::Listener, || address::listener(stanza, has_cluster_port, time));
            self.check(Check::Tls, || certificate::listener(config, stanza, ca_file, time));
        }
    }
}

/// Adds the file and the line to a failure that is about a setting of a provider.
fn located(mut finding: Finding, stanza: &Stanza) -> Finding {
    if finding.is_failure() && plugin_api::settings::has_message(&finding.cause) {
        finding.cause = format!("{}: {}", stanza.location_of(&finding.message()), finding.cause);
    }
    finding
}

/// Reports whether a configuration asks for an HA lock, and so describes a node of a cluster.
fn uses_ha_lock(catalog: &Catalog, config: &Config) -> bool {
    let is_enabled = plugin_api::Settings::new(config.storage.flat()).take_bool("ha_enabled");
    let default = properties(catalog, &config.storage).lock_by_default;
    let is_enabled = is_enabled.ok().flatten().unwrap_or(default);
    config.raft.is_some() || config.ha_storage.is_some() || is_enabled
}

/// Checks the addresses of a node and its `retry_join` blocks. Contacts no other node.
fn check_cluster_settings(config: &Config) -> Checked {
    listeners::peer_transport(config).map_err(failure)?;
    if let Some(problem) = setup::address_problem(config) {
        return Err(failure(problem));
    }

    join::settings(config).map_err(failure)?;
    for block in config.raft.iter().flat_map(|raft| &raft.retry_join) {
        if let Some(Pem::File(path)) = &block.leader_ca_cert {
            certificate::authorities(path)?;
        }
    }

    for (key, url) in [("api_addr", &config.api_addr), ("cluster_addr", &config.cluster_addr)] {
        let is_any = |url: &&str| url.contains("//0.0.0.0") || url.contains("//[::]");
        if let Some(url) = url.as_deref().filter(is_any) {
            return Ok(warning(format!(
                "{key} is {url}, which other machines cannot reach; set it to an address of this node"
            )));
        }
    }

    let address = config.cluster_addr.as_ref().or(config.api_addr.as_ref());
    Ok(passed(format!("other nodes use {}", address.map_or("", String::as_str))))
}
