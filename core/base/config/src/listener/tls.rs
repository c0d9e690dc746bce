//! The `tls_*` keys of a listener.

use std::{fmt, path::PathBuf, time::Duration};

use super::{Bind, KeyVaultCertificate, warn};
use crate::{
    error::{Error, Result},
    section::Section,
};

/// TLS settings of a listener.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct TlsSettings {
    /// Files with the listener's TLS certificate and its private key.
    pub certificate: CertificateFiles,
    /// Oldest accepted TLS version.
    pub min_version: TlsVersion,
    /// Newest accepted TLS version.
    pub max_version: TlsVersion,
    /// Names of the cipher suites for TLS 1.2. If empty, a secure default.
    pub cipher_suites: Vec<String>,
    /// Names of the allowed key exchange algorithms. If empty, a secure default.
    pub key_exchanges: Vec<String>,
    /// Whether the listener ignores, requests or requires TLS client certificates.
    pub client_certificates: ClientCertificates,
    /// PEM file with the certificate authorities for client certificates. Without this file, the
    /// listener leaves the verification of client certificates to auth methods.
    pub client_ca_file: Option<PathBuf>,
    /// Interval between checks for new certificate files. `None` means no checks.
    pub auto_reload: Option<Duration>,
}

/// Files with the certificate of the server, its chain, and its private key.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum CertificateFiles {
    /// The TLS certificate and its private key are in two PEM files.
    Pem {
        /// File with the listener's TLS certificate and its chain.
        cert_file: PathBuf,
        /// File with the private key of the listener's TLS certificate.
        key_file: PathBuf,
    },
    /// The TLS certificate and its private key are in one PKCS#12 file.
    Pkcs12 {
        /// Path of the PKCS#12 file with the TLS certificate.
        file: PathBuf,
        /// Password of the PKCS#12 file with the TLS certificate.
        password: Password,
    },
}

/// A password, or its source: `env://NAME` or `file://PATH`.
#[derive(Clone, Default, Eq, PartialEq)]
pub struct Password(pub String);

/// Hides the password in debug output.
impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Password")
    }
}

impl CertificateFiles {
    /// Returns the paths of the TLS certificate and key files.
    pub fn paths(&self) -> Vec<&PathBuf> {
        match self {
            Self::Pem { cert_file, key_file } => vec![cert_file, key_file],
            Self::Pkcs12 { file, .. } => vec![file],
        }
    }
}

/// Version of TLS. Older versions are insecure and not supported.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub enum TlsVersion {
    /// TLS 1.2.
    Tls12,
    /// TLS 1.3.
    Tls13,
}

/// Whether the server requests certificates from clients.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum ClientCertificates {
    /// Clients send no TLS certificate.
    Ignored,
    /// Clients may send a TLS certificate. The listener ignores it unless `client_ca_file` verifies
    /// it.
    Requested,
    /// Clients must send a valid TLS certificate.
    Required,
}

/// Minimum interval between checks for new certificate files.
const RELOAD_MIN: Duration = Duration::from_secs(5);
const RELOAD_DEFAULT: Duration = Duration::from_secs(30);

/// Keys with which a listener verifies its clients.
const CLIENT_PROTECTIONS: &[&str] = &["tls_require_and_verify_client_cert", CLIENT_CA];
const CLIENT_CA: &str = "tls_client_ca_file";

/// Keys that only describe the TLS of the server. Templates leave them in a listener without TLS.
const SERVER_KEYS: &[&str] = &[
    "tls_auto_reload",
    "tls_auto_reload_interval",
    "tls_azurekeyvault",
    "tls_cert_file",
    "tls_cipher_suites",
    "tls_key_exchange_preferences",
    "tls_key_file",
    "tls_max_version",
    "tls_min_version",
    "tls_pkcs12_file",
    "tls_pkcs12_password",
    "tls_reload_interval",
];

/// Reads the `tls_*` settings. Returns `None` if TLS is disabled.
pub(super) fn read(
    section: &mut Section<'_>,
    bind: &Bind,
    key_vault: Option<&KeyVaultCertificate>,
    warnings: &mut Vec<String>,
) -> Result<Option<TlsSettings>> {
    let disabled = section.is_on("tls_disable")?;

    // All keys are read even without TLS, so that none is reported as unknown. An error about the
    // certificate counts only below, if the listener needs these files.
    let certificate = read_certificate_files(section);
    let mut version_warnings = Vec::new();
    let min_version = min_version(section, &mut version_warnings)?;
    let max_version = section.parsed("tls_max_version", version)?.unwrap_or(TlsVersion::Tls13);
    let cipher_suites = section.list("tls_cipher_suites")?;
    let key_exchanges = section.list("tls_key_exchange_preferences")?;
    let client_certificates = client_certificates(section)?;
    let client_ca_file = section.path(CLIENT_CA)?;
    let reload = section.is_on("tls_auto_reload")?;
    let interval = section.duration("tls_auto_reload_interval")?.unwrap_or(RELOAD_DEFAULT);
    // This key of Vault both turns the reload on and sets its interval.
    let reload = section.nonzero_duration("tls_reload_interval")?.or(reload.then_some(interval));

    if disabled {
        let problem = "cannot be set together with tls_disable; remove one of them";
        return check_plain(section, problem, warnings).map(|()| None);
    }

    // Vault never uses TLS on a Unix socket. So such a listener needs no `tls_disable`.
    if matches!(bind, Bind::Unix(_)) && key_vault.is_none() && lacks_certificate_files(section) {
        let problem = "needs TLS; set tls_cert_file and tls_key_file, or remove this key";
        return check_plain(section, problem, warnings).map(|()| None);
    }

    warnings.append(&mut version_warnings);
    if client_certificates == ClientCertificates::Ignored && client_ca_file.is_some() {
        let text =
            "has no effect, because tls_disable_client_certs rules out all client certificates";
        warn(section, CLIENT_CA, text, warnings);
    }

    if min_version > max_version {
        let problem = "must not be newer than tls_max_version";
        return Err(section.error("tls_min_version", problem));
    }

    // The server downloads a certificate from Key Vault into one file, together with its key. The
    // listener must then notice each new version of this file.
    let (certificate, auto_reload) = match key_vault.map(|it| &it.cache_file) {
        Some(file) => {
            let files = CertificateFiles::Pem { cert_file: file.clone(), key_file: file.clone() };
            (files, Some(RELOAD_MIN))
        }
        None => (certificate?, reload.map(|interval| interval.max(RELOAD_MIN))),
    };
    Ok(Some(TlsSettings {
        certificate,
        min_version,
        max_version,
        cipher_suites,
        key_exchanges,
        client_certificates,
        client_ca_file,
        auto_reload,
    }))
}

/// Checks the `tls_*` keys of a listener without TLS. A protection fails with `problem`, and all
/// other keys share one warning.
fn check_plain(section: &mut Section<'_>, problem: &str, warnings: &mut Vec<String>) -> Result<()> {
    section.refuse_protections(CLIENT_PROTECTIONS, problem)?;

    let is_set = |key: &&'static str| {
        section.entry(key).is_some_and(|entry| entry.item.value.scalar() != Some(""))
    };
    let unused: Vec<_> = SERVER_KEYS.iter().copied().filter(is_set).collect();
    if !unused.is_empty() {
        warnings.push(format!(
            "{}: the listener serves plain HTTP, so these keys have no effect: {}",
            section.location(),
            unused.join(", ")
        ));
    }
    Ok(())
}

fn lacks_certificate_files(section: &mut Section<'_>) -> bool {
    matches!(read_certificate_files(section), Err(Error::NoCertificate { .. }))
}

fn read_certificate_files(section: &mut Section<'_>) -> Result<CertificateFiles> {
    let cert_file = section.path("tls_cert_file")?;
    let key_file = section.path("tls_key_file")?;
    let pkcs12_file = section.path("tls_pkcs12_file")?;
    let password = section.text("tls_pkcs12_password")?.map(Password);

    let missing = |key| Error::NoCertificate { location: section.location(), missing: key };
    match (pkcs12_file, cert_file, key_file) {
        (Some(file), None, None) => {
            Ok(CertificateFiles::Pkcs12 { file, password: password.unwrap_or_default() })
        }
        (Some(_), _, _) => {
            let problem = "cannot be set together with tls_cert_file or tls_key_file";
            Err(section.error("tls_pkcs12_file", problem))
        }
        (None, Some(cert_file), Some(key_file)) => {
            Ok(CertificateFiles::Pem { cert_file, key_file })
        }
        (None, None, _) => Err(missing("tls_cert_file")),
        (None, Some(_), None) => Err(missing("tls_key_file")),
    }
}

/// Reads `tls_min_version`. An insecure minimum is raised, because it also allows newer versions.
fn min_version(section: &mut Section<'_>, warnings: &mut Vec<String>) -> Result<TlsVersion> {
    const KEY: &str = "tls_min_version";
    if matches!(section.text(KEY)?.as_deref(), Some("tls10" | "tls11")) {
        let text = "is raised to tls12, because older versions are insecure and not supported; \
                    update the clients that need them, and write tls12";
        warn(section, KEY, text, warnings);
        return Ok(TlsVersion::Tls12);
    }
    Ok(section.parsed(KEY, version)?.unwrap_or(TlsVersion::Tls12))
}

fn version(word: &str) -> Result<TlsVersion, String> {
    match word {
        "tls12" => Ok(TlsVersion::Tls12),
        "tls13" => Ok(TlsVersion::Tls13),
        "tls10" | "tls11" => {
            Err(format!("{word} is insecure and not supported; write tls12 or tls13"))
        }
        other => Err(format!("must be tls12 or tls13, not \"{other}\"")),
    }
}

fn client_certificates(section: &mut Section<'_>) -> Result<ClientCertificates> {
    let required = section.is_on("tls_require_and_verify_client_cert")?;
    let disabled = section.is_on("tls_disable_client_certs")?;
    match (required, disabled) {
        (true, true) => {
            let problem = "cannot be set together with tls_disable_client_certs";
            Err(section.error("tls_require_and_verify_client_cert", problem))
        }
        (true, false) => Ok(ClientCertificates::Required),
        (false, true) => Ok(ClientCertificates::Ignored),
        (false, false) => Ok(ClientCertificates::Requested),
    }
}
