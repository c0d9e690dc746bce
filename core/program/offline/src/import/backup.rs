//! `operator snapshot verify`: decrypts and loads a snapshot without a server.
//!
//! The entries are copied into a temporary file, still encrypted. No storage of the configuration is
//! opened, and only the seal reaches another system.

use std::{fs::File, io, path::Path, sync::Arc, time::Duration};

use barrier::{Barrier, Origin};
use config::{Config, LogLevel};
use import::Scratch;
use node::VerifyReport;
use plugin_api::Storage;
use plugin_host::Runtime;
use server::{
    ServerOptions,
    error::{Error, Result},
    lifecycle::block_on,
    logging::Log,
    process, reload, seals, setup,
};
use snapshot::Summary;

use super::{UnsealKeys, default_work_folder, keys};
use crate::migration::{Reporter, open};

/// The result of checking a snapshot whose archive and keys are intact.
pub struct VerifiedSnapshot {
    /// The entries that cannot be decrypted.
    pub report: VerifyReport,
    /// Why a server could not load the data, although all entries can be decrypted.
    pub load_error: Option<String>,
    /// Whether encrypted checksums prove that no entry was removed. This is false if emergency keys
    /// have opened the snapshot of an older release, because they cannot decrypt its checksums.
    pub is_complete: bool,
}

/// Checks a snapshot with the seals of the configuration in `options`. Without a configuration, the
/// snapshot must have a Shamir seal, either alone or as an *emergency seal* beside an auto-unseal.
///
/// `seal` names the seal to which the keys belong, and `path` names the file in errors. `force`
/// accepts a file without *sealed checksums*, which are the checksums that its seal has encrypted.
///
/// Blocks the calling thread, and must not be called from an async runtime.
pub fn verify_snapshot(
    file: &File,
    path: &Path,
    options: &ServerOptions,
    keys: &UnsealKeys<'_>,
    seal: Option<&str>,
    force: bool,
) -> Result<VerifiedSnapshot> {
    let config = load_config(options)?;
    let _log = Log::for_command(options, &config.log, LogLevel::Error)?;
    process::prepare_command(&config);

    let catalog = open::catalog(&options.providers, &config)?;
    let scratch = Scratch::new(&default_work_folder()).map_err(Error::of)?;
    let summary = copy(file, path, &scratch)?;

    let verified = block_on(async {
        let plugins = Arc::new(Runtime::new(catalog));
        unseal_and_verify(&scratch, &summary, &config, &plugins, keys, seal, force).await
    });
    // An I/O error of the temporary file, such as a full disk, takes precedence over the result.
    scratch.check().map_err(Error::of)?;
    verified
}

/// Loads the configuration that the options name, or else one without seals.
fn load_config(options: &ServerOptions) -> Result<Config> {
    let loaded = if options.config.is_empty() {
        Config::from_texts("the defaults", &["storage \"inmem\" {}"], &|_| None)
            .map_err(Error::of)?
    } else {
        reload::load_files(&options.providers, &options.config, &plugin_api::variables::get)?
    };
    Ok(loaded.config)
}

/// Copies the entries of a snapshot, and checks the checksums of the archive.
fn copy(file: &File, path: &Path, scratch: &Scratch) -> Result<Summary> {
    let unreadable = |why: String| Error::new(format!("cannot read {}: {why}", path.display()));
    let mut origin = Origin::default();
    let read = snapshot::read(file, |key, value| {
        origin.add(&key);
        scratch.insert(key, value).map_err(|error| snapshot::Error::Io(io::Error::other(error)))
    });

    if origin.foreign_key().is_some() {
        return Err(Error::new(
            "the snapshot contains data of Vault or OpenBao; check it with \"strongroom operator \
             import -dry-run\"",
        ));
    }
    read.map_err(|error| unreadable(error.to_string()))
}

/// Opens the seal of the snapshot in `scratch`, and checks that the snapshot is unchanged. Then
/// decrypts all entries, and loads them as a node would.
async fn unseal_and_verify(
    scratch: &Scratch,
    summary: &Summary,
    config: &Config,
    plugins: &Arc<Runtime>,
    keys: &UnsealKeys<'_>,
    seal: Option<&str>,
    force: bool,
) -> Result<VerifiedSnapshot> {
    let tries_emergency_keys = seal.is_some() || config.seals.is_empty();
    let emergency =
        if tries_emergency_keys { keys::open_emergency(scratch, seal, keys).await? } else { None };
    let (seal, seal_verified_checksums) = match emergency {
        Some(seal) => (seal, false),
        None if summary.sealed.is_empty() && !force => {
            return Err(Error::new(
                "the snapshot is incomplete or was changed: it has no sealed checksums; add -force \
                 for a safety snapshot that was saved offline or as an unverified copy",
            ));
        }
        None => {
            let seals = seals::open(plugins, config).await?;
            let seal = keys::open(scratch, seals, &[], keys, &Reporter::new(&|_| ())).await?;
            let is_sealed = !summary.sealed.is_empty();
            seal.check_snapshot(is_sealed.then_some(summary)).await?;
            (seal, is_sealed)
        }
    };

    let storage: Arc<dyn Storage> = Arc::new(scratch.clone());
    let barrier = Barrier::open(Arc::clone(&storage), seal.root_key()).await;
    let barrier = barrier.map_err(Error::of)?;
    // `None` means that the snapshot has no checksums that its keyring can verify.
    let matches_keyring = node::snapshot_matches_keyring(&barrier, summary);
    if matches_keyring == Some(false) {
        return Err(Error::new("the snapshot was changed after it was saved; save a new snapshot"));
    }

    let report = decrypt_all(&barrier, &storage).await?;
    let mut load_error = None;
    if report.damaged.is_empty() {
        let no_metrics = Arc::new(|_| setup::raw(404, "text/plain", String::new()));
        let settings = setup::settings(config, plugins, no_metrics);
        load_error = node::load_on_trial(&barrier, &settings).await.err().map(|it| it.with_cause());
    }
    Ok(VerifiedSnapshot {
        report,
        load_error,
        is_complete: seal_verified_checksums || matches_keyring.is_some(),
    })
}

/// Tries to decrypt each entry, and reports the damaged ones.
async fn decrypt_all(barrier: &Barrier, storage: &Arc<dyn Storage>) -> Result<VerifyReport> {
    let mut report = VerifyReport::default();
    loop {
        let part = node::verify(barrier, storage, "", &report.next, Duration::MAX, None).await;
        report.append(part.map_err(|error| Error::new(error.with_cause()))?);
        if report.next.is_empty() {
            return Ok(report);
        }
    }
}
