//! TLS configuration of a listener, and reloading of its certificates.

use std::{
    fs,
    path::{Path, PathBuf},
    sync::Arc,
    time::SystemTime,
};

use arc_swap::ArcSwap;
use config::{CertificateFiles, ClientCertificates, TlsVersion};
use rustls::{
    CipherSuite, RootCertStore, ServerConfig, SupportedCipherSuite, SupportedProtocolVersion,
    crypto::{CryptoProvider, aws_lc_rs},
    server::{NoServerSessionStorage, WebPkiClientVerifier, danger::ClientCertVerifier},
    sign::CertifiedKey,
    version::{TLS12, TLS13},
};
use rustls_pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject};

use crate::{Error, Result};

#[cfg(feature = "pkcs12")]
mod pkcs12;
#[cfg(not(feature = "pkcs12"))]
#[path = "tls/no_pkcs12.rs"]
mod pkcs12;
mod serial;
pub(crate) use serial::serial;

/// Current TLS configuration of a running listener.
pub(crate) struct Tls {
    settings: config::TlsSettings,
    config: ArcSwap<ServerConfig>,
}

impl Tls {
    pub(crate) fn load(settings: config::TlsSettings) -> Result<Self> {
        let config = ArcSwap::from(build(&settings)?);
        Ok(Self { settings, config })
    }

    /// Reloads the certificate files. On an error, the previous certificates stay in use.
    pub(crate) fn reload(&self) -> Result<()> {
        self.config.store(build(&self.settings)?);
        Ok(())
    }

    /// Reloads the certificate files whenever one of them has changed, if `auto_reload` is set.
    /// Never returns.
    pub(crate) async fn reload_on_change(&self) {
        let Some(pause) = self.settings.auto_reload else {
            return std::future::pending().await;
        };
        let mut seen = self.modification_times();
        loop {
            tokio::time::sleep(pause).await;
            let now = self.modification_times();
            if now == seen {
                continue;
            }
            match self.reload() {
                Ok(()) => tracing::info!("the TLS certificates were reloaded"),
                Err(error) => tracing::error!(
                    %error,
                    "cannot reload the TLS certificates; the previous ones stay in use"
                ),
            }
            seen = now;
        }
    }

    /// Returns the modification time of each certificate file.
    fn modification_times(&self) -> Vec<Option<SystemTime>> {
        let files = self.settings.certificate.paths();
        let modified = |path: &PathBuf| fs::metadata(path).and_then(|file| file.modified()).ok();
        files.into_iter().chain(&self.settings.client_ca_file).map(modified).collect()
    }

    /// Returns the TLS configuration for a new connection.
    pub(crate) fn config(&self) -> Arc<ServerConfig> {
        self.config.load_full()
    }
}

fn build(settings: &config::TlsSettings) -> Result<Arc<ServerConfig>> {
    let provider = Arc::new(provider(&settings.cipher_suites)?);
    let certified = match &settings.certificate {
        CertificateFiles::Pem { cert_file, key_file } => {
            certified_key(cert_file, key_file, &provider)?
        }
        CertificateFiles::Pkcs12 { file, password } => pkcs12::load(file, password, &provider)?,
    };
    let builder = ServerConfig::builder_with_provider(Arc::clone(&provider))
        .with_protocol_versions(&versions(settings))
        .map_err(|error| Error::Tls(error.to_string()))?;
    let builder = match client_verifier(settings, &provider)? {
        None => builder.with_no_client_auth(),
        Some(verifier) => builder.with_client_cert_verifier(verifier),
    };
    let resolver = rustls::sign::SingleCertAndKey::from(certified);
    let mut config = builder.with_cert_resolver(Arc::new(resolver));
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    config.ignore_client_order = true;
    // Session tickets need no memory per client, unlike a session cache.
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.ticketer = aws_lc_rs::Ticketer::new().map_err(|error| Error::Tls(error.to_string()))?;
    Ok(Arc::new(config))
}

fn versions(settings: &config::TlsSettings) -> Vec<&'static SupportedProtocolVersion> {
    let enabled = settings.min_version..=settings.max_version;
    let all = [(TlsVersion::Tls13, &TLS13), (TlsVersion::Tls12, &TLS12)];
    all.into_iter()
        .filter(|(version, _)| enabled.contains(version))
        .map(|(_, version)| version)
        .collect()
}

/// Returns the cryptography provider, limited to the configured cipher suites. The suites of TLS
/// 1.3 are always enabled.
fn provider(names: &[String]) -> Result<CryptoProvider> {
    let mut provider = aws_lc_rs::default_provider();
    // AES-128 is secure enough and the fastest cipher, so its suites are preferred.
    provider.cipher_suites.sort_by_key(|suite| {
        !matches!(
            suite.suite(),
            CipherSuite::TLS13_AES_128_GCM_SHA256
                | CipherSuite::TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256
                | CipherSuite::TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256
        )
    });
    if names.is_empty() {
        return Ok(provider);
    }
    let is_tls12 = |suite: &SupportedCipherSuite| matches!(suite, SupportedCipherSuite::Tls12(_));
    let name = |suite: &SupportedCipherSuite| format!("{:?}", suite.suite());
    let known = &provider.cipher_suites;
    if let Some(unknown) = names.iter().find(|n| !known.iter().any(|s| name(s) == **n)) {
        let all: Vec<_> = known.iter().filter(|suite| is_tls12(suite)).map(name).collect();
        let all = all.join(", ");
        return Err(Error::Tls(format!("tls_cipher_suites: {unknown} is not one of {all}")));
    }
    provider.cipher_suites.retain(|suite| !is_tls12(suite) || names.contains(&name(suite)));
    Ok(provider)
}

fn certified_key(
    cert_file: &Path,
    key_file: &Path,
    provider: &CryptoProvider,
) -> Result<CertifiedKey> {
    let chain = certificates("tls_cert_file", cert_file)?;
    let pem = read("tls_key_file", key_file)?;
    let key = PrivateKeyDer::from_pem_slice(&pem).map_err(|_| Error::MissingPem {
        setting: "tls_key_file",
        path: key_file.to_owned(),
        wanted: "private key (one with a passphrase must be decrypted first)",
    })?;
    let key = provider.key_provider.load_private_key(key).map_err(|error| Error::InvalidFile {
        setting: "tls_key_file",
        path: key_file.to_owned(),
        why: error.to_string(),
    })?;
    let certified = CertifiedKey::new(chain, key);
    match certified.keys_match() {
        Ok(()) => Ok(certified),
        Err(rustls::Error::InconsistentKeys(_)) => {
            Err(Error::KeyMismatch { key: key_file.to_owned(), cert: cert_file.to_owned() })
        }
        Err(error) => Err(Error::InvalidFile {
            setting: "tls_cert_file",
            path: cert_file.to_owned(),
            why: error.to_string(),
        }),
    }
}

fn client_verifier(
    settings: &config::TlsSettings,
    provider: &Arc<CryptoProvider>,
) -> Result<Option<Arc<dyn ClientCertVerifier>>> {
    const SETTING: &str = "tls_client_ca_file";
    let required = match settings.client_certificates {
        ClientCertificates::Ignored => return Ok(None),
        ClientCertificates::Requested => false,
        ClientCertificates::Required => true,
    };
    let path = match &settings.client_ca_file {
        Some(path) => path,
        // Without a CA file, client certificates could not be verified.
        None if !required => return Ok(None),
        None => {
            let why = "tls_require_and_verify_client_cert needs tls_client_ca_file";
            return Err(Error::Tls(why.to_owned()));
        }
    };
    let broken = |why: String| Error::InvalidFile { setting: SETTING, path: path.clone(), why };
    let mut roots = RootCertStore::empty();
    for certificate in certificates(SETTING, path)? {
        roots.add(certificate).map_err(|error| broken(error.to_string()))?;
    }
    let builder =
        WebPkiClientVerifier::builder_with_provider(Arc::new(roots), Arc::clone(provider));
    let builder = if required { builder } else { builder.allow_unauthenticated() };
    let verifier = builder.build().map_err(|error| broken(error.to_string()))?;
    Ok(Some(verifier))
}

fn certificates(setting: &'static str, path: &Path) -> Result<Vec<CertificateDer<'static>>> {
    let pem = read(setting, path)?;
    let certificates: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&pem).collect();
    match certificates {
        Ok(some) if !some.is_empty() => Ok(some),
        _ => Err(Error::MissingPem { setting, path: path.to_owned(), wanted: "certificate" }),
    }
}

fn read(setting: &'static str, path: &Path) -> Result<Vec<u8>> {
    fs::read(path).map_err(|source| Error::File { setting, path: path.to_owned(), source })
}

#[cfg(test)]
mod tests;
