//! A certificate chain with its private key.

use std::{
    fmt::Display,
    path::{Path, PathBuf},
    sync::Arc,
};

use rustls::{
    SignatureScheme,
    client::ResolvesClientCert,
    crypto::aws_lc_rs::sign::any_supported_type,
    pki_types::{CertificateDer, PrivateKeyDer},
    sign::CertifiedKey,
};
use watched::{Files, Watched};
use x509::Certificate;

use crate::{Error, Result, certificates, private_key};

/// Certificate chain and private key of a TLS server or client. The key belongs to the first
/// certificate.
#[derive(Clone, Debug)]
pub struct Identity(Watched<CertifiedKey>);

impl Identity {
    /// Reads a chain and its key from PEM or DER. Both inputs may be the same text.
    pub fn from_pem(chain: &[u8], key: &[u8], passphrase: Option<&str>) -> Result<Self> {
        Self::new(certificates(chain)?, &private_key(key, passphrase)?)
    }

    /// Loads an identity, and loads it again when a file has changed. The previous pair stays in use
    /// while the certificate and the key do not match.
    pub fn watch<E: Display>(
        load: impl Fn(&mut Files) -> Result<Self, E> + Send + Sync + 'static,
    ) -> Result<Self, E> {
        Watched::new(move |files| load(files).map(|it| CertifiedKey::clone(&it.0.get()))).map(Self)
    }

    /// Loads an identity from two files, and reloads it like [`Self::watch`].
    ///
    /// `settings` has the names of the settings for the chain and the key. `unusable` creates the
    /// error for a faulty file, from the name of its setting, its path and the cause.
    pub fn watch_files<E: Display + 'static>(
        (chain_file, key_file): (PathBuf, PathBuf),
        passphrase: Option<String>,
        settings: [&'static str; 2],
        unusable: fn(&str, &Path, &Error) -> E,
    ) -> Result<Self, E> {
        let [chain_setting, key_setting] = settings;
        Self::watch(move |files| {
            let chain = crate::read_watched(files, &chain_file).and_then(|pem| certificates(&pem));
            let chain = chain.map_err(|error| unusable(chain_setting, &chain_file, &error))?;

            crate::read_watched(files, &key_file)
                .and_then(|pem| Self::new(chain, &private_key(&pem, passphrase.as_deref())?))
                .map_err(|error| unusable(key_setting, &key_file, &error))
        })
    }

    /// Combines a chain and its key.
    pub fn new(chain: Vec<CertificateDer<'static>>, key: &PrivateKeyDer<'_>) -> Result<Self> {
        let first = chain.first().and_then(|der| Certificate::parse(der));
        if let Some(bits) = first.ok_or(Error::DamagedCertificate(1))?.short_key_bits() {
            return Err(Error::ShortKey(bits));
        }

        let key = any_supported_type(key).map_err(|_| Error::UnsupportedKey)?;
        let public_key = key.public_key().ok_or(Error::UnsupportedKey)?.to_vec();
        let has_key = |der: &CertificateDer<'_>| {
            Certificate::parse(der).is_some_and(|parsed| parsed.public_key == public_key)
        };
        match chain.iter().position(has_key) {
            Some(0) => Ok(Self(CertifiedKey::new(chain, key).into())),
            Some(index) => Err(Error::ChainOrder(index + 1)),
            None => Err(Error::KeyMismatch),
        }
    }

    /// Returns the chain and the key in the form of rustls.
    pub fn certified_key(&self) -> Arc<CertifiedKey> {
        self.0.get()
    }

    pub(crate) fn is_watched(&self) -> bool {
        !self.0.is_fixed()
    }
}

impl ResolvesClientCert for Identity {
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        Some(self.certified_key())
    }

    fn has_certs(&self) -> bool {
        true
    }
}
