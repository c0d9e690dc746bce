//! Keeps the certificate files of listeners equal to their certificates in Azure Key Vault.
//!
//! This module only writes `cache_file`. The listener watches this file like any other certificate.

use std::{
    collections::BTreeMap, fs::DirBuilder, io, os::unix::fs::DirBuilderExt, path::Path,
    time::Duration,
};

use config::{Config, KeyVaultCertificate};
use plugin_api::{ErrorKind, Op, Secret};
use tls::Identity;
use tokio::{
    sync::Mutex,
    task::{JoinSet, spawn_blocking},
    time::sleep,
};

use crate::error::{Error, Result};

/// Time limit of a download, including the login.
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(20);
/// Maximum time until the next attempt after a failed download.
const RETRY_INTERVAL: Duration = Duration::from_secs(60);

/// The tasks that download renewed certificates. They end when this value is dropped.
pub(crate) struct Renewals(Mutex<JoinSet<()>>);

impl Renewals {
    /// Starts a task for each listener whose certificate is in Key Vault.
    pub(crate) fn start(config: &Config) -> Self {
        Self(Mutex::new(sources(config).cloned().map(renew_regularly).collect()))
    }

    /// Downloads the certificates of a new configuration now, and replaces the tasks that renew
    /// them.
    pub(crate) async fn reload(&self, config: &Config) {
        let mut tasks = self.0.lock().await;
        tasks.shutdown().await;
        for source in sources(config) {
            renew(source).await;
            tasks.spawn(renew_regularly(source.clone()));
        }
    }
}

fn sources(config: &Config) -> impl Iterator<Item = &KeyVaultCertificate> {
    config.listeners.iter().filter_map(|listener| listener.key_vault.as_ref())
}

/// Downloads the certificates before the listeners open. If Key Vault fails, the copy of an earlier
/// download is enough.
pub(crate) async fn download_all(config: &Config) -> Result {
    for source in sources(config) {
        let Err(error) = refresh(source).await else { continue };
        let location = &source.stanza.location;
        let file = source.cache_file.display();

        if error.kind == ErrorKind::ConfigInvalid {
            return Err(Error::at(location, format!("tls_azurekeyvault: {error}")));
        }
        if cached(source).is_none() {
            let problem = format!(
                "tls_azurekeyvault: cannot get the certificate, and {file} has no earlier copy: \
                 {error}"
            );
            return Err(Error::at(location, problem));
        }

        tracing::warn!(
            %error,
            "cannot get the certificate from Azure Key Vault; the listener starts with the copy in \
             {file}, and the server tries again"
        );
    }
    Ok(())
}

/// Downloads a certificate at its refresh interval, and sooner after a failure. Never returns.
async fn renew_regularly(source: KeyVaultCertificate) {
    // The download before this task may have failed.
    let mut is_current = false;
    loop {
        let interval = source.refresh_interval;
        sleep(if is_current { interval } else { interval.min(RETRY_INTERVAL) }).await;
        is_current = renew(&source).await;
    }
}

/// Refreshes the file of a running listener. Reports whether this succeeded, and logs a failure.
async fn renew(source: &KeyVaultCertificate) -> bool {
    let Err(error) = refresh(source).await else { return true };
    tracing::warn!(
        %error,
        "cannot get the certificate from Azure Key Vault; the previous one stays in use"
    );
    false
}

/// Downloads a certificate and replaces the file if it differs.
async fn refresh(source: &KeyVaultCertificate) -> plugin_api::Result<()> {
    let pem = download(Op::within(DOWNLOAD_TIMEOUT), source.stanza.flat()).await?;
    let source = source.clone();
    let stored = spawn_blocking(move || store(&source, &pem)).await;
    let stored = stored.unwrap_or_else(|error| Err(error.to_string()));
    stored.map_err(|problem| plugin_api::Error::new(ErrorKind::Unavailable, problem))
}

/// Writes a downloaded certificate to the cache file, unless the file has it already.
fn store(source: &KeyVaultCertificate, pem: &Secret<String>) -> Result<(), String> {
    let path = &source.cache_file;
    let pem = pem.expose().as_bytes();
    if tls::read(path).is_ok_and(|stored| stored.as_slice() == pem) {
        return Ok(());
    }

    let identity = Identity::from_pem(pem, pem, None).map_err(|error| error.to_string())?;
    // A version that clients would refuse must not replace one that they accept.
    if let Err(rejection) = identity.verify_as_server(None, None)
        && cached(source).is_some_and(|old| old.verify_as_server(None, None).is_ok())
    {
        return Err(format!("the newest version is not usable: {}", rejection.message));
    }

    write(path, pem).map_err(|error| {
        format!(
            "cannot write cache_file {}: {error}; name a file in a folder that the server's user \
             may write",
            path.display()
        )
    })?;
    tracing::info!(file = %path.display(), "downloaded a new certificate from Azure Key Vault");
    Ok(())
}

/// Replaces a file in one step. Only the server's user may read the new file.
fn write(path: &Path, content: &[u8]) -> io::Result<()> {
    let path = std::path::absolute(path)?;
    let folder = path.parent().unwrap_or(&path);
    DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
    atomic_file::Draft::beside(&path)?.with_content(content)?.commit(&path)
}

/// Returns the certificate of an earlier download, if its file is intact.
pub fn cached(source: &KeyVaultCertificate) -> Option<Identity> {
    let pem = tls::read(&source.cache_file).ok()?;
    Identity::from_pem(&pem, &pem, None).ok()
}

/// Returns the chain and the private key of a certificate in Key Vault as PEM.
#[cfg(feature = "azurekeyvault")]
pub async fn download(
    op: Op,
    settings: BTreeMap<String, String>,
) -> plugin_api::Result<Secret<String>> {
    seal_azurekeyvault::download_certificate(op, settings, &plugin_api::variables::get).await
}

/// Fails, because this build has no client of Azure.
#[cfg(not(feature = "azurekeyvault"))]
pub async fn download(_: Op, _: BTreeMap<String, String>) -> plugin_api::Result<Secret<String>> {
    let problem = "this server has no client of Azure; to add it, build the server with: cargo \
                   build --release --features azurekeyvault";
    Err(plugin_api::Error::config(problem))
}
