//! An issuer together with its private key.

use std::sync::Arc;

use sdk::{Context, Error, Result, View};
use x509_cert::AlgorithmIdentifier;

use super::{Issuer, Issuers, Usage, records::PRIVATE_KEYS};
use crate::x509::{Certificate, Key, Parent, Scheme, Serial, Template, Urls};

/// An issuer that can sign.
#[derive(Clone)]
pub(crate) struct Signer {
    pub(crate) issuer: Arc<Issuer>,
    /// The URLs for its certificates, with the templates filled.
    pub(crate) urls: Urls,
    key: Key,
}

impl PartialEq for Signer {
    fn eq(&self, other: &Self) -> bool {
        self.issuer.certificate.der == other.issuer.certificate.der && self.urls == other.urls
    }
}

impl Signer {
    /// Reads the key of an issuer. Fails if the issuer is unknown, or lacks its key or the usage.
    pub(crate) async fn load(
        view: &dyn View,
        issuers: &Issuers,
        reference: &str,
        usage: Usage,
    ) -> Result<Self> {
        let issuer = issuers.get(reference)?;
        let id = &issuer.record.id;
        if issuer.record.key_id.is_empty() {
            return Err(Error::invalid(format!(
                "unable to fetch corresponding key for issuer {id}; import its key, or use another \
                 issuer"
            )));
        }
        if !issuer.allows(usage) {
            let state = if issuer.record.revocation_time.is_some() { "revoked " } else { "" };
            return Err(Error::invalid(format!(
                "the {state}issuer {id} lacks the usage {}; use another issuer",
                usage.name()
            )));
        }

        let urls = match issuers.urls_of(issuer).resolve(view, id).await {
            // A template that this cluster cannot fill must not stop CRLs and OCSP.
            Err(error)
                if error.code == sdk::Code::InvalidRequest
                    && usage != Usage::IssuingCertificates =>
            {
                Urls::default()
            }
            result => result?,
        };

        let key = private_key(view, &issuer.record.key_id).await?;
        Ok(Self { issuer: Arc::clone(issuer), urls, key })
    }

    /// Signs a certificate with a random serial number. The caller limits `not_after`.
    pub(crate) async fn issue(
        &self,
        cx: &Context<'_>,
        template: Template,
        scheme: Scheme,
    ) -> Result<Arc<Certificate>> {
        self.issue_numbered(cx, template, scheme, None).await
    }

    /// Signs a certificate like [`issue`](Self::issue), with a given serial number if there is one.
    pub(super) async fn issue_numbered(
        &self,
        cx: &Context<'_>,
        template: Template,
        scheme: Scheme,
        serial: Option<Serial>,
    ) -> Result<Arc<Certificate>> {
        if !self.is_slow() {
            return self.certify(&template, scheme, serial).map(Arc::new);
        }

        cx.compute(
            (self.clone(), template, scheme, serial),
            |(signer, template, scheme, serial)| signer.certify(template, *scheme, serial.clone()),
        )
        .await
    }

    /// Signs a certificate on this thread, and checks it against the name constraints of the chain.
    fn certify(
        &self,
        template: &Template,
        scheme: Scheme,
        serial: Option<Serial>,
    ) -> Result<Certificate> {
        let parent = Parent {
            name: &self.issuer.certificate.subject,
            key_id: self.issuer.key_identifier.as_deref(),
            key: &self.key,
            urls: &self.urls,
        };
        let scheme = scheme.for_issuer(&self.issuer.certificate.public_key)?;
        let certificate = template.sign(serial.unwrap_or_else(Serial::random), &parent, scheme)?;
        // The check reads the result, so it sees the same names as a client.
        for constraints in &self.issuer.name_constraints {
            certificate.check_names(constraints)?;
        }
        Ok(certificate)
    }

    /// Reports whether a signature takes so long that it must run on another thread, with
    /// `cx.compute`.
    pub(crate) fn is_slow(&self) -> bool {
        self.key.spec().is_slow()
    }

    pub(crate) fn algorithm(&self, scheme: Scheme) -> Result<AlgorithmIdentifier> {
        self.key.algorithm(scheme.for_issuer(&self.issuer.certificate.public_key)?)
    }

    /// Signs `content`, and returns the DER sequence of the content, the algorithm and the
    /// signature, as in a CRL.
    pub(crate) fn sign_and_wrap(&self, scheme: Scheme, content: &[u8]) -> Result<Vec<u8>> {
        self.key.sign_and_wrap(scheme.for_issuer(&self.issuer.certificate.public_key)?, content)
    }
}

/// Reads a private key that the records name.
pub(super) async fn private_key(view: &dyn View, id: &str) -> Result<Key> {
    let found = PRIVATE_KEYS.get_parsed::<Key>(view, id).await?;
    // Another request can delete the key after this one has read the records.
    let missing = || Error::invalid(format!("the key {id} has been deleted; use another issuer"));
    found.as_deref().cloned().ok_or_else(missing)
}
