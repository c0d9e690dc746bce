//! Checks that clients will accept the certificate of a listener.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    time::{Duration, SystemTime},
};

use config::{Bind, CertificateFiles, Config, KeyVaultCertificate, ListenerStanza, Password};
use jiff::Timestamp;
use plugin_api::{ErrorKind, Op};
use rustix::fs::{Access, access};
use server::criteria::{VALIDITY_MIN, advertised_host};
use server::key_vault;
use tls::{Identity, Trust};

use super::{Checked, Finding, TIMEOUT, disk, failure, limit, passed, warning, with_warnings};

/// Names what has not answered if a check times out.
const TIMEOUT_SUBJECT: &str = "the source of the certificate";

/// The place of a certificate and its private key.
#[derive(Clone)]
pub enum CertificateSource {
    /// Two PEM files, which may be the same file.
    Pem {
        /// File with the certificate and its chain.
        cert_file: PathBuf,
        /// File with the private key.
        key_file: PathBuf,
    },
    /// A PKCS#12 file.
    Pkcs12 {
        /// Path of the file.
        file: PathBuf,
        /// Password of the file, or `env://NAME` or `file://PATH`.
        password: String,
    },
    /// A certificate in Azure Key Vault.
    AzureKeyVault {
        /// Settings of the block `tls_azurekeyvault`.
        settings: BTreeMap<String, String>,
    },
}

/// What clients expect of a certificate.
struct Expected {
    names: Vec<String>,
    /// Authorities of the clients. `None` means those of the system.
    ca_file: Option<PathBuf>,
    /// Whether clients may use other names and authorities than these. A missing name is then only a
    /// warning, and an authority that the system does not know is accepted.
    is_lenient: bool,
}

/// Checks that a certificate matches its key, is valid now, has all host names or IP addresses, and
/// leads to an authority in `ca_file`. Without this file, the system must know the authority.
pub fn certificate(
    source: &CertificateSource,
    names: &[String],
    ca_file: Option<&Path>,
) -> Finding {
    let source = source.clone();
    let expected =
        Expected { names: names.to_vec(), ca_file: ca_file.map(Path::to_owned), is_lenient: false };

    limit::run(TIMEOUT_SUBJECT, TIMEOUT, move |op| async move {
        let identity = match source {
            CertificateSource::Pem { cert_file, key_file } => {
                load_files(&CertificateFiles::Pem { cert_file, key_file })?
            }
            CertificateSource::Pkcs12 { file, password } => {
                load_files(&CertificateFiles::Pkcs12 { file, password: Password(password) })?
            }
            CertificateSource::AzureKeyVault { mut settings } => {
                // These two settings concern the server's cached copy, and not the download.
                settings.retain(|key, _| key != "cache_file" && key != "refresh_interval");
                download(op, settings).await.map_err(failure)?
            }
        };
        verify(&identity, &expected)
    })
}

/// Checks the TLS settings and the certificate of a listener.
pub(super) fn listener(
    config: &Config,
    stanza: &ListenerStanza,
    ca_file: Option<&Path>,
    time: Duration,
) -> Finding {
    let Some(settings) = stanza.tls.clone() else { return without_tls(&stanza.bind) };

    let expected = Expected {
        names: advertised_host(config, stanza).into_iter().collect(),
        ca_file: ca_file.map(Path::to_owned),
        is_lenient: true,
    };
    let source = stanza.key_vault.clone();

    limit::run(TIMEOUT_SUBJECT, time, move |op| async move {
        let (identity, warnings) = match &source {
            Some(source) => download_or_cached(op, source).await?,
            None => (load_files(&settings.certificate)?, Vec::new()),
        };
        api::check_tls_settings(&settings, &identity).map_err(failure)?;
        Ok(with_warnings(verify(&identity, &expected)?, &warnings))
    })
}

/// Judges a listener that has no TLS.
fn without_tls(bind: &Bind) -> Finding {
    match bind {
        Bind::Unix(_) => passed("the Unix socket needs no TLS"),
        Bind::Tcp(address) => warning(format!(
            "{address} has no TLS, so tokens and secrets travel unencrypted; remove \
             tls_disable and add a certificate"
        )),
    }
}

fn load_files(files: &CertificateFiles) -> Checked<Identity> {
    api::load_certificate(files).map_err(failure)
}

async fn download(op: Op, settings: BTreeMap<String, String>) -> plugin_api::Result<Identity> {
    let pem = key_vault::download(op, settings).await?;
    let pem = pem.expose().as_bytes();
    Identity::from_pem(pem, pem, None)
        .map_err(|error| plugin_api::Error::new(ErrorKind::Corrupt, error.to_string()))
}

/// Returns the certificate with which the server would start. If the download fails, that is the
/// cached copy, with a warning. Fails if the server could not write that copy.
async fn download_or_cached(
    op: Op,
    source: &KeyVaultCertificate,
) -> Checked<(Identity, Vec<String>)> {
    let file = std::path::absolute(&source.cache_file).unwrap_or_default();
    let folder = disk::nearest_folder(file.parent().unwrap_or(&file))?;
    access(&folder, Access::WRITE_OK).map_err(|error| disk::unwritable(&folder, &error.into()))?;

    match (download(op, source.stanza.flat()).await, key_vault::cached(source)) {
        (Ok(identity), _) => Ok((identity, Vec::new())),
        (Err(error), Some(identity)) if error.kind != ErrorKind::ConfigInvalid => {
            let text = format!("the server would use the copy in {}: {error}", file.display());
            Ok((identity, vec![text]))
        }
        (Err(error), _) => Err(failure(format!("tls_azurekeyvault: {error}"))),
    }
}

/// Checks the validity period, the names and the chain of a certificate. Warns if it expires soon.
fn verify(identity: &Identity, expected: &Expected) -> Checked {
    // Without authorities and a name, this call checks only the first certificate itself.
    identity.verify_as_server(None, None).map_err(|it| failure(it.message))?;
    let mut warnings = check_names(identity, expected)?;

    let note = match is_trusted(identity, expected.ca_file.as_deref())? {
        true => "",
        false if expected.is_lenient => "; clients need the CA file of its authority",
        false => {
            let problem = "the system does not know the authority of the certificate; give the \
                           file of its authority";
            return Err(failure(problem));
        }
    };

    let end = identity.validity().map(|period| period.end);
    let date = end.and_then(|end| Timestamp::try_from(end).ok()).unwrap_or(Timestamp::MAX);
    if end.is_some_and(|end| end < SystemTime::now() + VALIDITY_MIN) {
        warnings.push(format!("the certificate expires at {date}; renew it"));
    }

    let names = match expected.names.join(", ") {
        names if names.is_empty() => names,
        names => format!(" for {names}"),
    };
    let date = date.strftime("%Y-%m-%d");
    let message = format!("the certificate matches its key and is valid{names} until {date}{note}");
    Ok(with_warnings(passed(message), &warnings))
}

/// Fails if the certificate lacks an expected name. A lenient check returns a warning for each.
fn check_names(identity: &Identity, expected: &Expected) -> Checked<Vec<String>> {
    let mut warnings = Vec::new();
    for name in &expected.names {
        match identity.verify_as_server(None, Some(name.trim_matches(['[', ']']))) {
            Ok(()) => {}
            Err(rejection) if expected.is_lenient => warnings.push(rejection.message),
            Err(rejection) => return Err(failure(rejection.message)),
        }
    }
    Ok(warnings)
}

/// Reports whether the chain leads to a trusted authority. Fails if it is invalid, or if it does
/// not lead to the authorities in `ca_file`.
fn is_trusted(identity: &Identity, ca_file: Option<&Path>) -> Checked<bool> {
    let trust = match ca_file {
        None => Trust::system_on_demand(),
        Some(path) => authorities(path)?,
    };
    match (identity.verify_as_server(Some(&trust), None), ca_file) {
        (Ok(()), _) => Ok(true),
        (Err(rejection), _) if !rejection.is_issuer_unknown => Err(failure(rejection.message)),
        (Err(_), None) => Ok(false),
        (Err(_), Some(path)) => Err(failure(format!(
            "the certificate does not lead to an authority in {}; append the intermediate \
             certificates to it, or name the file of its authority",
            path.display()
        ))),
    }
}

pub(super) fn authorities(path: &Path) -> Checked<Trust> {
    server::criteria::authorities(path).map_err(failure)
}
