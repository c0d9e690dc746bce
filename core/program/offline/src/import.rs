//! `operator import`: moves the data of Vault or OpenBao into an empty storage.
//!
//! The crate `import` works on two temporary storages (`Scratch`): `old` gets the entries of the
//! source, and `new` the converted ones. This module adds what a server has: its configuration, its
//! seals and its storage. `destination` checks the storage without changing it, and `keys` opens
//! the seal. Only the last step, the copy, writes to the destination.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use barrier::Barrier;
use config::{Config, LoadedConfig, LogLevel, SourceConfig, Stanza};
use crypto::RootKey;
use import::{Copied, Report, Scratch, Source, SourceProgress, SourceStanza};
use node::NodeSettings;
use plugin_host::{Catalog, Runtime};

use self::keys::OpenSeal;
pub use self::{
    backup::{VerifiedSnapshot, verify_snapshot},
    keys::{KeyLines, Unseal, UnsealKeys},
};
use crate::{
    checks,
    migration::{Reporter, ShowProgress, imported, open},
};
use server::{
    ServerOptions,
    error::{Error, Result},
    lifecycle::block_on,
    logging::Log,
    plugins, process, reload, seals, setup,
};

mod backup;
mod destination;
mod keys;

/// Number of entries between two reports while the source is read.
const REPORT_ENTRIES: u64 = 256;

/// An import whose configurations are loaded. Nothing is open yet.
pub struct Import {
    source: Source,
    /// The configuration of the old server. `None` for a snapshot.
    old_config: Option<SourceConfig>,
    config: Config,
    catalog: Catalog,
    _log: Log,
}

/// Options of one run of an import.
pub struct ImportOptions<'a> {
    /// Whether the import ends before it writes to the destination.
    pub is_dry_run: bool,
    /// Whether a server on the result changes no other systems until its hold is released.
    pub is_test_copy: bool,
    /// API paths that stay behind.
    pub skips: Vec<String>,
    /// Folder for the temporary files, if it is not the default.
    pub work_folder: Option<PathBuf>,
    /// Where the keys of a Shamir seal come from.
    pub keys: UnsealKeys<'a>,
}

/// Result of an import that has converted all it could.
pub struct Imported {
    /// What moves and what cannot, for each mount.
    pub report: String,
    /// The part of the report about skips that weaken security; empty if there are none.
    pub weakening_skips: String,
    /// Why a server could not use the `ha_storage` stanza. Only a dry run checks that.
    pub lock_problem: Option<String>,
    /// How far the import has come.
    pub state: ImportState,
    /// How a server with the new configuration gets unsealed.
    pub unseal: Unseal,
    /// Whether the destination is the first node of a clustered storage, such as Raft.
    pub is_clustered: bool,
    /// Whether the configuration is one of `operator setup`, whose files do not exist yet.
    pub needs_setup: bool,
}

/// How far an import has come.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum ImportState {
    /// Something cannot move. Nothing was written.
    Refused,
    /// A dry run has found no problem.
    Checked,
    /// The destination has this number of verified entries.
    Written(u64),
}

impl Import {
    /// Loads the source (a snapshot, or the configuration of the old server) and the configuration
    /// of `options`. Starts the log and disables core dumps, so call this before reading any key.
    pub fn load(from: &Path, options: &ServerOptions) -> Result<Self> {
        let env = plugin_api::variables::get;
        let LoadedConfig { config, warnings } =
            reload::load_files(&options.providers, &options.config, &env)?;
        let log = Log::for_command(options, &config.log, LogLevel::Info)?;
        for warning in warnings {
            tracing::warn!("{warning}");
        }
        process::prepare_command(&config);

        let (source, old_config) = load_source(from)?;
        let catalog = open::catalog(&options.providers, &config)?;
        destination::check_stanzas(&catalog, &config, old_config.as_ref())?;
        Ok(Self { source, old_config, config, catalog, _log: log })
    }

    /// Returns a warning for each lease TTL that differs from that of the old configuration.
    pub fn changed_ttls(&self) -> Vec<String> {
        let old = self.old_config.as_ref().and_then(|old| old.lease_ttls);
        let Some((default, max)) = old else { return Vec::new() };
        let all = [
            ("default_lease_ttl", default.as_secs(), self.config.default_lease_ttl.as_secs()),
            ("max_lease_ttl", max.as_secs(), self.config.max_lease_ttl.as_secs()),
        ];
        all.into_iter()
            .filter(|(_, old, new)| old != new)
            .map(|(key, old, new)| {
                format!(
                    "{key} changes from {old}s to {new}s for each mount that has no value of its \
                     own. To keep it, set {key} = \"{old}s\" in the new configuration."
                )
            })
            .collect()
    }

    /// Converts the data, and copies it unless this is a dry run. `show` gets the progress.
    ///
    /// Blocks the calling thread, and must not be called from an async runtime.
    pub fn run(self, options: &ImportOptions<'_>, show: ShowProgress<'_>) -> Result<Imported> {
        let reporter = Reporter::new(show);
        let lock_problem = if options.is_dry_run { self.lock_problem(&reporter) } else { None };

        let imported = block_on(self.convert_and_copy(options, &reporter))?;
        Ok(Imported { lock_problem, ..imported })
    }

    /// Checks the `ha_storage` stanza as `operator diagnose` does. A problem does not stop the
    /// import, which needs no lock and may run on a machine that cannot reach the lock's service.
    fn lock_problem(&self, reporter: &Reporter<'_>) -> Option<String> {
        let stanza = self.config.ha_storage.as_ref()?;
        reporter.step("checking the HA lock");

        let finding = checks::lock(&self.catalog, stanza, checks::TIMEOUT);
        finding.is_failure().then(|| format!("{}: {}", stanza.location, finding.message()))
    }

    /// Checks the destination, reads and converts the source, and then copies the result.
    async fn convert_and_copy(
        &self,
        options: &ImportOptions<'_>,
        reporter: &Reporter<'_>,
    ) -> Result<Imported> {
        let Self { catalog, config, .. } = self;
        reporter.step("checking the destination");
        let limits = destination::inspect(catalog, config).await?;

        let folder = options.work_folder.clone().unwrap_or_else(default_work_folder);
        // `new` gets the size limits of the destination, so that oversized entries fail before the
        // copy.
        let bytes = limits.max_value_bytes.min(limits.max_batch_bytes);
        let new = Scratch::with_limits(&folder, limits.max_key_bytes, bytes).map_err(Error::of)?;
        let plugins = Arc::new(Runtime::new(catalog.clone()));
        let seals = seals::open(&plugins, config).await?;

        let old = Scratch::new(&folder).map_err(Error::of)?;
        let copied = self.read_source(&old, options.is_dry_run, reporter).await?;

        let no_metrics = Arc::new(|_| setup::raw(404, "text/plain", String::new()));
        let mut settings = setup::settings(config, &plugins, no_metrics);
        settings.programs = Some(Arc::new(plugins::external(config)?));

        let converted = async {
            let old_seals = self.old_config.as_ref().map_or(&[][..], |old| &old.seals);
            let opened = keys::open(&old, seals, old_seals, &options.keys, reporter).await?;
            opened.check_recovery_key(&old).await?;
            opened.check_snapshot(copied.snapshot.as_ref()).await?;
            let report = convert(&old, &new, &opened, &settings, options, reporter).await?;
            Ok::<_, Error>((report, opened.unseal))
        };
        let converted = converted.await;
        drop(old);

        let check_unchanged =
            async || Ok(self.source.check_unchanged(&copied).await.map_err(Error::of)?);
        if !options.is_dry_run {
            // This error takes precedence, because the copy of a source in use can look damaged.
            check_unchanged().await?;
        }
        let (report, unseal) = converted?;

        let state = if report.has_problems() {
            ImportState::Refused
        } else if options.is_dry_run {
            ImportState::Checked
        } else {
            let entries = imported::copy(Arc::new(new), catalog, config, check_unchanged, reporter);
            ImportState::Written(entries.await?)
        };

        let is_clustered = config.has_clustered_storage();
        let needs_setup = config.peer_directory.as_ref().is_some_and(|folder| !folder.exists());
        Ok(Imported {
            report: report.to_string(),
            weakening_skips: report.weakening_skips(),
            lock_problem: None,
            state,
            unseal,
            is_clustered,
            needs_setup,
        })
    }

    /// Copies the encrypted entries of the source. A dry run also reads a source that is in use.
    async fn read_source(
        &self,
        old: &Scratch,
        is_dry_run: bool,
        reporter: &Reporter<'_>,
    ) -> Result<Copied> {
        reporter.step(&format!("reading {}", self.source));
        match self.source.check_stopped().await {
            Err(error) if is_dry_run => {
                tracing::warn!("the dry run goes on, but a real import would stop here: {error}");
            }
            stopped => stopped.map_err(Error::of)?,
        }

        let progress = |SourceProgress { entries, bytes }| {
            if entries.is_multiple_of(REPORT_ENTRIES) {
                reporter.progress(&format!("read {entries} entries ({} MiB)", bytes >> 20));
            }
        };
        self.source.copy(old, &progress).await.map_err(Error::of)
    }
}

/// Returns the source that `-from` names, and the configuration of its server if that is known.
fn load_source(from: &Path) -> Result<(Source, Option<SourceConfig>)> {
    if import::is_snapshot(from) {
        return Ok((Source::snapshot(from), None));
    }

    let config = SourceConfig::load(from).map_err(|error| {
        let problem = match error {
            config::Error::NoStorage(name) => format!("{name} has no storage stanza"),
            config::Error::NoFiles(name) => format!("{name} contains no .hcl or .json file"),
            other => other.to_string(),
        };
        Error::new(format!(
            "{problem}; -from must name a Raft snapshot, or the configuration of the old server"
        ))
    })?;

    let environment = Arc::new(plugin_api::variables::get);
    let stanza = |it: &Stanza| SourceStanza {
        kind: it.label.clone(),
        settings: it.clone().with_source_variables(&*environment).flat(),
    };
    let storage = stanza(&config.storage);
    let ha_storage = config.ha_storage.as_ref().map(stanza);
    let source = Source::storage(storage, ha_storage, config.listeners.clone(), environment);
    Ok((source.map_err(|error| Error::at(&config.storage.location, error))?, Some(config)))
}

/// Returns `TMPDIR` if it is set. Otherwise prefers a writable `/var/tmp` to `/tmp`, which many
/// systems keep in memory.
fn default_work_folder() -> PathBuf {
    let on_disk = "/var/tmp";
    if std::env::var_os("TMPDIR").is_none() && tempfile::tempfile_in(on_disk).is_ok() {
        return PathBuf::from(on_disk);
    }
    std::env::temp_dir()
}

/// Converts `old` into `new`. If the report has no problem, also unseals and loads the result as a
/// test. For a test copy, then adds the marker of the hold to `new`.
async fn convert(
    old: &Scratch,
    new: &Scratch,
    seal: &OpenSeal,
    settings: &NodeSettings,
    run: &ImportOptions<'_>,
    reporter: &Reporter<'_>,
) -> Result<Report> {
    reporter.step("converting the data");
    let options = import::Options {
        skips: &run.skips,
        ttls: settings.ttls,
        audit_restrictions: &settings.audit_restrictions,
        declared_audit: &settings.audit_devices,
        programs: &settings.programs.as_ref().map(|it| it.declared()).unwrap_or_default(),
        progress: &|text| reporter.progress(text),
    };
    let report = import::convert(old, new, seal.root_key(), options).await.map_err(Error::of)?;

    if !report.has_problems() {
        reporter.step("loading the result as a server would");
        load_result(new, &seal.reopen(new).await?, settings).await?;
    }
    if run.is_test_copy {
        new.insert(node::HOLD_MARKER.into(), node::TEST_COPY.into()).map_err(Error::of)?;
    }
    Ok(report)
}

/// Fails unless a node can load the converted data.
async fn load_result(new: &Scratch, root_key: &RootKey, settings: &NodeSettings) -> Result {
    let loaded = match Barrier::open(Arc::new(new.clone()), root_key).await {
        Ok(barrier) => node::load_on_trial(&barrier, settings).await.map_err(|it| it.with_cause()),
        Err(error) => Err(error.to_string()),
    };
    // An I/O error of the temporary file, such as a full disk, is the better explanation.
    new.check().map_err(Error::of)?;
    loaded.map_err(|why| {
        Error::new(format!(
            "a server could not load the converted data: {why}; nothing was written; leave this \
             part behind with -skip, and report the error as a bug"
        ))
    })
}
