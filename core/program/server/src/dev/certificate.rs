//! TLS certificate of a development server, issued at each start by a new certificate authority.
//!
//! Clients trust the authority. Its private key is never written to disk, so that nobody can issue
//! another certificate that these clients would trust.

#[cfg(test)]
mod tests;

use std::{
    fs,
    io::{self, Write},
    net::IpAddr,
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
};

use jiff::{Span, Timestamp, civil::Date, tz::TimeZone};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, date_time_ymd,
};
use tempfile::TempDir;

use crate::{
    error::{Error, Result},
    options::DevTls,
    process,
};

const VALID_DAYS: i64 = 365;

// Vault uses these file names, and scripts rely on them.
const CA_FILE: &str = "vault-ca.pem";
const CERT_FILE: &str = "vault-cert.pem";
const KEY_FILE: &str = "vault-key.pem";

/// Paths of the PEM files of a certificate.
pub(crate) struct Certificate {
    /// File with the development server's CA certificate, for clients.
    pub(crate) ca: PathBuf,
    /// File with the development server's TLS certificate.
    pub(crate) cert: PathBuf,
    /// File with the development server's TLS private key.
    pub(crate) key: PathBuf,
    /// Temporary folder of the certificate files, which is removed on drop.
    _folder: Option<TempDir>,
}

/// The development server's CA certificate, TLS certificate and private key as PEM.
struct Pem {
    ca: String,
    cert: String,
    key: String,
}

impl Certificate {
    /// Issues a certificate for the listener at `address`, and for `more_names`. Returns `None` if
    /// TLS is off.
    pub(crate) fn issue(
        tls: &DevTls,
        address: &str,
        more_names: &[String],
    ) -> Result<Option<Self>> {
        let (path, folder) = match tls {
            DevTls::Off => return Ok(None),
            DevTls::Folder(path) => (path.clone(), None),
            DevTls::Temporary => {
                let folder = temporary_folder()?;
                (folder.path().to_owned(), Some(folder))
            }
        };

        let pem =
            generate_pem([&subject_names(address), more_names].concat()).map_err(|error| {
                Error::new(format!("cannot issue a certificate for -dev-tls: {error}"))
            })?;
        write(&path, &pem).map_err(|error| {
            Error::new(format!(
                "cannot write the certificate of -dev-tls to {}: {error}; name another \
                 folder with -dev-tls-cert-dir",
                path.display()
            ))
        })?;

        Ok(Some(Self {
            ca: path.join(CA_FILE),
            cert: path.join(CERT_FILE),
            key: path.join(KEY_FILE),
            _folder: folder,
        }))
    }
}

fn temporary_folder() -> Result<TempDir> {
    tempfile::Builder::new().prefix("strongroom-tls-").tempdir().map_err(|error| {
        Error::new(format!(
            "cannot create a temporary folder for -dev-tls: {error}; name one with \
             -dev-tls-cert-dir"
        ))
    })
}

/// Returns the host names and IP addresses for the certificate: those of this machine, and the host
/// of the listener's address.
fn subject_names(address: &str) -> Vec<String> {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    let host = host.trim_start_matches('[').trim_end_matches(']').to_owned();
    let is_unspecified = host.parse::<IpAddr>().is_ok_and(|address| address.is_unspecified());

    let mut names: Vec<String> = ["localhost", "127.0.0.1", "::1"].map(str::to_owned).into();
    if !is_unspecified && !host.is_empty() {
        names.push(host);
    }
    let hostname = process::hostname();
    if is_dns_name(&hostname) {
        names.push(hostname);
    }

    names.sort();
    names.dedup();
    names
}

fn is_dns_name(name: &str) -> bool {
    !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '-' || c == '.')
}

/// Creates a certificate authority, and a server certificate for `names` that the authority signs.
fn generate_pem(names: Vec<String>) -> Result<Pem, rcgen::Error> {
    let mut authority = certificate_params(Vec::new(), "Strongroom dev authority")?;
    authority.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    authority.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    let authority_key = KeyPair::generate()?;
    let ca = authority.self_signed(&authority_key)?;
    let issuer = Issuer::new(authority, authority_key);

    let mut server = certificate_params(names, "Strongroom dev server")?;
    server.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    server.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    server.use_authority_key_identifier_extension = true;
    let key = KeyPair::generate()?;
    let cert = server.signed_by(&key, &issuer)?;
    Ok(Pem { ca: ca.pem(), cert: cert.pem(), key: key.serialize_pem() })
}

/// Returns the parameters that both certificates need: names, common name and validity period.
fn certificate_params(names: Vec<String>, title: &str) -> Result<CertificateParams, rcgen::Error> {
    let mut params = CertificateParams::new(names)?;
    params.distinguished_name.push(DnType::CommonName, title);

    let today = Timestamp::now().to_zoned(TimeZone::UTC).date();
    // Valid from yesterday on, because a client's clock may be behind.
    let from = today.saturating_sub(Span::new().days(1));
    let until = today.saturating_add(Span::new().days(VALID_DAYS));

    let midnight = |day: Date| {
        date_time_ymd(day.year().into(), day.month().unsigned_abs(), day.day().unsigned_abs())
    };
    params.not_before = midnight(from);
    params.not_after = midnight(until);
    Ok(params)
}

/// Writes the three PEM files. Only the user may read the private key.
fn write(folder: &Path, pem: &Pem) -> io::Result<()> {
    fs::create_dir_all(folder)?;
    fs::write(folder.join(CA_FILE), &pem.ca)?;
    fs::write(folder.join(CERT_FILE), &pem.cert)?;

    // An existing file would keep its permissions, and others might be allowed to read it.
    let key = folder.join(KEY_FILE);
    match fs::remove_file(&key) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let mut file = fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(&key)?;
    file.write_all(pem.key.as_bytes())
}
