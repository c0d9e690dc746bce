//! `operator migrate`: copies all entries of one storage to another, without decrypting them.
//!
//! The destination gets a marker before its first entry, and loses it after the copy has been
//! compared with the source. A server refuses a storage that has the marker. The marker also says
//! where the next run continues. The source is closed before the destination opens, so servers can
//! never use both.
//!
//! Start with [`Migration`]. `open` opens both storages, `source` only reads, and `destination`
//! writes the copy. `transfer` copies and compares, and `imported` does so for the result of an
//! import. `closing` keeps servers from using the source. If a run has kept the source open, `mark`
//! can close it later, if it finds the `receipt` of the copy.

use std::{fmt::Display, path::PathBuf, sync::Arc, time::Duration};

use config::MigrationConfig;
use parking_lot::Mutex;
use plugin_api::{Op, Properties, Storage};
use plugin_host::Catalog;
use server::{
    ServerOptions,
    error::{Error, Result},
    lifecycle::block_on,
    logging::Log,
    plugins,
    providers::properties,
};
use tokio::time::Instant;

use self::{
    destination::Destination,
    source::{CheckedSource, Source},
};

mod closing;
mod destination;
#[cfg(feature = "import")]
pub(crate) mod imported;
mod mark;
pub(crate) mod open;
mod receipt;
pub(crate) mod source;
#[cfg(test)]
mod tests;
mod transfer;

/// Default number of concurrent calls of each storage.
pub const PARALLEL: usize = 32;
/// Maximum number of concurrent calls of each storage.
pub const PARALLEL_MAX: usize = 1_024;
/// Maximum time for one call of a storage.
const CALL_TIME_MAX: Duration = Duration::from_secs(60);
/// Time between two log lines about the progress.
const LOG_INTERVAL: Duration = Duration::from_secs(5);
/// Maximum number of characters of a key in a message.
const SHOWN_CHARACTERS_MAX: usize = 200;
/// Key that every initialized storage has.
pub(crate) const KEYRING: &str = "core/keyring";

/// A migration whose configuration is loaded. Nothing is open yet.
pub struct Migration {
    config: MigrationConfig,
    catalog: Catalog,
    _log: Log,
}

/// Options of one run of a migration.
pub struct CopyOptions {
    /// First key to copy. Without it, a run continues where the last one has ended.
    pub start: Option<String>,
    /// Maximum number of concurrent calls of each storage.
    pub parallel: usize,
    /// Whether servers can still use the source afterwards. The run then only reads it.
    pub keeps_source: bool,
}

/// A copy that equals its source, but that no server can use yet.
struct VerifiedCopy {
    source: CheckedSource,
    destination: Destination,
    entries: u64,
}

/// Receiver of the progress. It passes each text to a callback, and some of them to the log.
pub(crate) struct Reporter<'a> {
    show: ShowProgress<'a>,
    /// Time of the last log line.
    logged: Mutex<Instant>,
}

/// Callback that gets one line about the progress.
pub type ShowProgress<'a> = &'a (dyn Fn(&str) + Sync);

// === impl Migration ===

impl Migration {
    /// Loads the configuration file and its plugins. Starts the log with the log settings of
    /// `options`.
    pub fn load(file: impl Into<PathBuf>, options: &ServerOptions) -> Result<Self> {
        let env = plugin_api::variables::get;
        let config =
            MigrationConfig::load(&file.into(), &env, address_template::expand, &options.providers);
        let config = config.map_err(Error::of)?;
        let log = Log::start(options, &config.rest.log)?;
        // The storage reports everything that an operator needs to know about a single node.
        log.ignore_raft_library();
        for warning in &config.warnings {
            tracing::warn!("{warning}");
        }

        let mut catalog = options.providers.clone().for_stanzas();
        let specs = plugins::specs(&config.rest)?;
        catalog.load(&specs).map_err(Error::of)?;

        open::check_stanzas(&catalog, &config)?;
        Ok(Self { config, catalog, _log: log })
    }

    /// Copies and verifies all entries, closes the source, and returns the number of entries. `show`
    /// gets the progress.
    ///
    /// Blocks the calling thread, and must not be called from an async runtime.
    pub fn run(self, options: &CopyOptions, show: ShowProgress<'_>) -> Result<u64> {
        block_on(async {
            let reporter = Reporter::new(show);

            // A copy that fails must not change the source, so the first access only reads.
            let storage = open::source(&self.catalog, &self.config).await?;
            let copied = self.copy_from(&storage, options, &reporter).await;
            open::close(storage.as_ref(), "storage_source").await;
            drop(storage);

            let copy = copied?;
            let storage = Arc::clone(copy.destination.storage());
            let switched = self.switch_to(copy, options, &reporter).await;
            open::close(storage.as_ref(), "storage_destination").await;
            switched
        })
    }

    /// Checks the open source, and copies it. The destination stays open only after a success.
    async fn copy_from(
        &self,
        source: &Arc<dyn Storage>,
        options: &CopyOptions,
        reporter: &Reporter<'_>,
    ) -> Result<VerifiedCopy> {
        let source = Source::new(Arc::clone(source), options.parallel, reporter).await?;
        let source = source.of_backend(&self.config.source.label);
        if source.was_closed {
            return self.find_interrupted_copy(source, options).await;
        }

        let storage = self.open_destination().await?;
        let mut destination = Destination::new(storage.clone(), options.parallel)
            .of_backend(&self.config.destination.label);

        let start = options.start.as_deref();
        let copied = async {
            open::check_limits(&self.catalog, &self.config.destination, storage.capabilities())?;
            open::create_cluster(storage.as_ref()).await?;
            transfer::run(&source, &mut destination, start, reporter).await
        }
        .await;
        if copied.is_err() {
            open::close(storage.as_ref(), "storage_destination").await;
        }
        Ok(VerifiedCopy { entries: copied?, source: source.detach(), destination })
    }

    /// Takes over the copy of a run that was interrupted after it had closed the source. Refuses a
    /// closed source in all other cases.
    async fn find_interrupted_copy(
        &self,
        source: Source,
        options: &CopyOptions,
    ) -> Result<VerifiedCopy> {
        const CLOSED: &str = "the source is marked as migrated; if that migration has finished, start \
                              the servers on its destination; to copy the old data again, run the \
                              command with -unmark-source first";
        if options.keeps_source || open::is_unused_folder(&self.catalog, &self.config.destination) {
            return Err(Error::new(CLOSED));
        }

        let with_cause = |error: Error| Error::new(format!("{CLOSED} ({error})"));
        let storage = self.open_destination().await.map_err(with_cause)?;
        let mut destination = Destination::new(storage.clone(), options.parallel)
            .of_backend(&self.config.destination.label);

        let found: Result = async {
            if !open::is_bootstrapped(storage.as_ref()).await? || !destination.load_marker().await?
            {
                return Err(Error::new("the destination has no incomplete copy"));
            }
            destination.begin(&source).await
        }
        .await;
        if let Err(error) = found {
            open::close(storage.as_ref(), "storage_destination").await;
            return Err(with_cause(error));
        }

        // `switch_to` compares the storages again, and counts the entries.
        Ok(VerifiedCopy { source: source.detach(), destination, entries: 0 })
    }

    /// Closes the source unless the options keep it, and then lets servers use the copy. Returns the
    /// number of entries.
    async fn switch_to(
        &self,
        copy: VerifiedCopy,
        options: &CopyOptions,
        reporter: &Reporter<'_>,
    ) -> Result<u64> {
        let VerifiedCopy { source, mut destination, mut entries } = copy;

        if !options.keeps_source {
            let storage = open::writable_source(&self.catalog, &self.config).await.map_err(|error| {
                Error::new(format!(
                    "{error}; closing the source needs write access; run the command again, or add \
                     -keep-source to leave the source open"
                ))
            })?;

            let source = source.attach(Arc::clone(&storage));
            let properties = self.source_properties();
            let closed =
                closing::close_after_copy(&source, properties, &mut destination, reporter).await;
            open::close(storage.as_ref(), "storage_source").await;
            entries = closed?.unwrap_or(entries);
        }

        // The source stays closed after an error, because the destination may have opened.
        let storage = Arc::clone(destination.storage());
        let fingerprint = destination.marker.source.clone();
        destination.finish().await?;

        self.write_receipt(fingerprint, storage.as_ref()).await;
        Ok(entries)
    }

    fn source_properties(&self) -> Properties {
        properties(&self.catalog, &self.config.source)
    }

    /// Deletes the incomplete copy in the destination. Returns `false` if there is none; other data
    /// is never deleted. Blocks like [`run`](Self::run).
    pub fn reset(self, parallel: usize, show: ShowProgress<'_>) -> Result<bool> {
        // Opening a local storage would create its files.
        if open::is_unused_folder(&self.catalog, &self.config.destination) {
            return Ok(false);
        }
        block_on(async {
            let storage = self.open_destination().await?;
            let destination = Destination::new(storage.clone(), parallel);
            let deleted = match open::is_bootstrapped(storage.as_ref()).await {
                Ok(true) => destination.reset(&Reporter::new(show)).await,
                other => other,
            };
            open::close(storage.as_ref(), "storage_destination").await;
            deleted
        })
    }

    async fn open_destination(&self) -> Result<Arc<dyn Storage>> {
        open::destination(&self.catalog, &self.config.destination, &self.config.rest).await
    }
}

// === impl Reporter ===

impl<'a> Reporter<'a> {
    pub(crate) fn new(show: ShowProgress<'a>) -> Self {
        Self { show, logged: Mutex::new(Instant::now()) }
    }

    /// Reports the begin of a step.
    pub(crate) fn step(&self, text: &str) {
        (self.show)(text);
        tracing::info!("{text}");
        *self.logged.lock() = Instant::now();
    }

    /// Reports how far the current step has come.
    pub(crate) fn progress(&self, text: &str) {
        let logged = *self.logged.lock();
        if logged.elapsed() >= LOG_INTERVAL {
            self.step(text);
        } else {
            (self.show)(text);
        }
    }
}

/// Returns the deadline for one call of a storage.
pub(crate) fn op() -> Op {
    Op::within(CALL_TIME_MAX)
}

/// Returns a key for a message, in quotes and with a limited length.
fn quote_key(key: &str) -> String {
    let begin: String = key.chars().take(SHOWN_CHARACTERS_MAX).collect();
    format!("{begin:?}{}", if begin.len() < key.len() { "…" } else { "" })
}

/// Returns the error for a failed call of a storage. `action` completes "cannot …".
pub(crate) fn failed(action: &str, error: impl Display) -> Error {
    Error::new(format!("cannot {action}: {error}; when this is fixed, run the command again"))
}
