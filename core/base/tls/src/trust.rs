//! Trusted certificates, and the verification of a peer's chain against them.

use std::{
    env,
    net::IpAddr,
    path::{Path, PathBuf},
    sync::{Arc, LazyLock},
    time::Duration,
};

use rustls::{
    CertificateError, DistinguishedName, OtherError,
    client::verify_server_name,
    pki_types::{CertificateDer, ServerName, UnixTime},
    server::ParsedCertificate,
};
use watched::{Files, Watched};
use x509::{Cause, Certificate, GeneralName, Purpose, Refusal, Validation, oid};

use crate::{Error, Result, carrier::carrier, pem};

/// The files in which the common systems keep all their authorities.
const SYSTEM_BUNDLES: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

/// A set of trusted certificates. The default is empty.
///
/// A peer is trusted if an authority in the set has issued its certificate, or if the certificate
/// itself is in the set. In both cases, it must be valid now and for its purpose. A server's
/// certificate in the set is trusted only for itself: it cannot issue others.
#[derive(Clone, Debug, Default)]
pub struct Trust {
    certificates: Watched<Vec<Certificate>>,
    /// The certificates of the system, which replace `certificates`. Their files are large, so only
    /// a rejected certificate causes a check for changes.
    system: Option<Arc<LazyLock<Watched<Vec<Certificate>>>>>,
    accepts_common_names: bool,
    /// Address that replaces the host of a connection in the check of the name.
    address: Option<IpAddr>,
}

impl Trust {
    /// Reads the certificates that the system trusts, or those of the variables `SSL_CERT_FILE` and
    /// `SSL_CERT_DIR`. Blocks the thread. Fails if there are none.
    pub fn system() -> Result<Self> {
        let trust = Self::system_on_demand();
        if trust.certificates().cached().is_empty() { Err(Error::NoSystemTrust) } else { Ok(trust) }
    }

    /// Returns the set of [`system`](Self::system), but reads it only for the first verification.
    /// So a client that uses plain HTTP starts faster, and works on a system without certificates.
    pub fn system_on_demand() -> Self {
        let load: fn() -> _ = || Watched::new(system_certificates).unwrap_or_default();
        Self { system: Some(Arc::new(LazyLock::new(load))), ..Self::default() }
    }

    /// Returns the set of the certificates in PEM or DER input.
    pub fn from_pem(input: &[u8]) -> Result<Self> {
        Ok(Self { certificates: parse_all(input)?.into(), ..Self::default() })
    }

    /// Reads the certificates in a file, and follows its changes. Blocks the thread.
    pub fn from_file(path: &Path) -> Result<Self> {
        let path = path.to_owned();
        let certificates = Watched::new(move |files| parse_all(&pem::read_watched(files, &path)?))?;
        Ok(Self { certificates, ..Self::default() })
    }

    /// Reads a file or all files of a directory, and follows their changes. Blocks the thread. The
    /// error begins with the path of the unusable file.
    pub fn from_path(path: &Path) -> Result<Self, String> {
        let path = path.to_owned();
        let certificates = Watched::new(move |files| read_all_files(files, &path))?;
        Ok(Self { certificates, ..Self::default() })
    }

    /// Adds the certificates in PEM or DER input. The set no longer follows any file.
    pub fn add_pem(&mut self, input: &[u8]) -> Result<()> {
        let added = parse_all(input)?;
        let present = self.certificates().get();
        self.certificates = Watched::default();
        self.system = None;

        let mut all = Arc::unwrap_or_clone(present);
        all.extend(added);
        self.certificates = all.into();
        Ok(())
    }

    /// Accepts the common name as host name if a certificate has no `subjectAltName`, as
    /// PostgreSQL's client library does.
    #[must_use]
    pub fn with_common_names(self) -> Self {
        Self { accepts_common_names: true, ..self }
    }

    /// Checks that a server's certificate is valid for this address, instead of the host of the
    /// connection.
    #[must_use]
    pub fn with_server_address(self, address: IpAddr) -> Self {
        Self { address: Some(address), ..self }
    }

    /// Verifies the chain that a TLS client has sent, which starts with its own certificate.
    pub fn verify_client(&self, chain: &[CertificateDer<'_>]) -> Result<(), rustls::Error> {
        let (own, others) = chain.split_first().ok_or(rustls::Error::NoCertificatesPresented)?;
        self.verify(own, others, Purpose::Client, None, UnixTime::now())
    }

    /// Reports whether each handshake must look for changed files.
    pub(crate) fn is_watched(&self) -> bool {
        !self.certificates.is_fixed()
    }

    /// Returns the trusted certificates. The first call loads those of the system, if they are
    /// used.
    fn certificates(&self) -> &Watched<Vec<Certificate>> {
        self.system.as_deref().map_or(&self.certificates, LazyLock::force)
    }

    /// Returns the names from which a TLS client chooses its certificate. An empty list means any.
    pub(crate) fn issuer_names(&self) -> Vec<DistinguishedName> {
        // A trusted certificate that is no authority has no issuer in this list, so its client
        // would not send it. One such certificate therefore makes the list empty.
        let name = |it: &Certificate| it.can_be_root().then(|| it.subject.der.clone().into());
        self.certificates().get().iter().map(name).collect::<Option<_>>().unwrap_or_default()
    }

    /// Verifies a peer's certificate, and its name if one is given.
    pub(crate) fn verify(
        &self,
        der: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        purpose: Purpose,
        name: Option<&ServerName<'_>>,
        now: UnixTime,
    ) -> Result<(), rustls::Error> {
        let own = parse_peer(der)?;
        let sent: Vec<_> = intermediates.iter().filter_map(|it| Certificate::parse(it)).collect();
        let uses_common_name = self.accepts_common_names && name.is_some();
        let implied = if uses_common_name { implied_host(&own) } else { None };

        let validate = |trusted: &[Certificate]| {
            let validation = Validation {
                trusted,
                intermediates: &sent,
                purpose,
                implied_name: implied.as_ref(),
                now: now.as_secs().try_into().unwrap_or(i64::MAX),
            };
            validation.path(&own).map(drop).map_err(|refusal| convert(refusal, now))
        };
        // `get` checks the files for changes, and `cached` does not. The files of the system are
        // large, so they are checked only after the cached certificates have rejected the peer.
        if self.system.is_none() || validate(&self.certificates().cached()).is_err() {
            validate(&self.certificates().get())?;
        }

        if let Some(name) = name {
            let address = self.address.map(|address| ServerName::IpAddress(address.into()));
            let name = address.as_ref().unwrap_or(name);
            let hosts = carrier(&own, &implied.map_or_else(|| own.alt_names(), |host| vec![host]));
            verify_server_name(&ParsedCertificate::try_from(&hosts)?, name)?;
        }
        Ok(())
    }
}

fn parse_all(input: &[u8]) -> Result<Vec<Certificate>> {
    let numbered = pem::certificates(input)?.into_iter().zip(1..);
    numbered.map(|(der, n)| Certificate::parse(&der).ok_or(Error::DamagedCertificate(n))).collect()
}

/// Reads the certificates in a file, or in all files of a directory.
fn read_all_files(files: &mut Files, path: &Path) -> Result<Vec<Certificate>, String> {
    let name = path.display();
    let mut all = Vec::new();
    for file in files.list(path).map_err(|error| format!("{name}: {error}"))? {
        let found = pem::read_watched(files, &file).and_then(|it| parse_all(&it));
        all.extend(found.map_err(|error| format!("{}: {error}", file.display()))?);
    }

    if all.is_empty() {
        return Err(format!("{name}: the folder has no files; add the certificates"));
    }
    Ok(all)
}

fn system_certificates(files: &mut Files) -> Result<Vec<Certificate>> {
    // `rustls_native_certs` does not tell which files it reads. So the likely files are read here
    // too, only to let `files` watch them for changes.
    let mut sources: Vec<PathBuf> =
        env::var_os("SSL_CERT_DIR").iter().flat_map(env::split_paths).collect();
    sources.extend(SYSTEM_BUNDLES.map(PathBuf::from).into_iter().find(|path| path.exists()));
    for source in sources {
        for file in files.list(&source).unwrap_or_default() {
            pem::read_watched(files, &file).ok();
        }
    }

    // `rustls_native_certs` skips certificates after a byte order mark, so this file is also parsed
    // here.
    let file = env::var_os("SSL_CERT_FILE")
        .and_then(|path| pem::read_watched(files, Path::new(&path)).ok());
    let mut found = rustls_native_certs::load_native_certs().certs;
    found.extend(file.and_then(|file| pem::certificates(&file).ok()).unwrap_or_default());

    // One damaged certificate of the system must not disable the others.
    let all: Vec<_> = found.iter().filter_map(|der| Certificate::parse(der)).collect();
    // On a reload, an error keeps the previous certificates in use.
    if all.is_empty() && files.is_reload() { Err(Error::NoSystemTrust) } else { Ok(all) }
}

/// Parses a peer's certificate. Rejects a short RSA key here, because the later error would only
/// say that a signature is invalid.
pub(crate) fn parse_peer(der: &[u8]) -> Result<Certificate, CertificateError> {
    let certificate = Certificate::parse(der).ok_or(CertificateError::BadEncoding)?;
    match certificate.short_key_bits() {
        Some(bits) => Err(CertificateError::Other(OtherError(Arc::new(Error::ShortKey(bits))))),
        None => Ok(certificate),
    }
}

/// Returns the first common name as a host, if the certificate has no alternative names.
fn implied_host(own: &Certificate) -> Option<GeneralName> {
    if own.extension(oid::SUBJECT_ALT_NAME).is_some() {
        return None;
    }

    let name = own.subject.values(oid::COMMON_NAME).next()?;
    Some(name.parse::<IpAddr>().map_or_else(|_| GeneralName::Dns(name.to_owned()), Into::into))
}

/// Converts a refusal to an error of rustls, whose variant decides which alert the peer gets.
fn convert(refusal: Refusal, time: UnixTime) -> CertificateError {
    let at = |seconds: i64| UnixTime::since_unix_epoch(Duration::from_secs(seconds.unsigned_abs()));
    match refusal.cause {
        Cause::Expired(end) => CertificateError::ExpiredContext { time, not_after: at(end) },
        Cause::NotValidYet(start) => {
            CertificateError::NotValidYetContext { time, not_before: at(start) }
        }
        Cause::UnknownIssuer(_) => CertificateError::UnknownIssuer,
        Cause::BadSignature => CertificateError::BadSignature,
        Cause::WrongPurpose => CertificateError::InvalidPurpose,
        _ => CertificateError::Other(OtherError(Arc::new(refusal))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Verification, client_config};

    #[test]
    fn a_client_without_a_handshake_reads_no_certificates_of_the_system() {
        let load: fn() -> _ = || panic!("the certificates were read");
        let trust = Trust { system: Some(Arc::new(LazyLock::new(load))), ..Trust::default() };
        assert!(client_config(Verification::Full(trust), None).is_ok());
    }
}
