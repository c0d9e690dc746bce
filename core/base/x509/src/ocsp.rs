//! The Online Certificate Status Protocol (RFC 6960): its messages, and a client's checks.

mod request;
mod response;

pub use self::{
    request::{CertId, Request},
    response::{Answer, Failure, ResponseData, Status, successful},
};
use crate::{
    Certificate,
    der::{content, items},
    oid,
};

/// Seconds by which the clock of a server may be ahead.
const CLOCK_SKEW_MAX: i64 = 300;
/// Number of certificates in a response that are tried as its signer.
const SIGNERS_MAX: usize = 8;

/// An OCSP query for the status of one certificate.
pub struct Query<'a> {
    issuer: &'a Certificate,
    id: CertId,
}

impl<'a> Query<'a> {
    /// Creates the question. Returns `None` if the key of the issuer is damaged.
    pub fn new(certificate: &Certificate, issuer: &'a Certificate) -> Option<Self> {
        Some(Self { issuer, id: CertId::new(certificate, issuer)? })
    }

    /// Returns the request in DER.
    pub fn request(&self) -> Vec<u8> {
        self.id.request()
    }

    /// Verifies a response, and returns the status of the certificate.
    ///
    /// The signer must be the issuer, one of `trusted`, or a responder that one of these has
    /// certified for OCSP signing. The text of an error continues a sentence that begins with "the
    /// server".
    pub fn verify(
        &self,
        response: &[u8],
        trusted: &[Certificate],
        now: i64,
    ) -> Result<Answer, &'static str> {
        let signed = response::signed(response).ok_or("sent an error or no OCSP response")?;
        let answer = response::find(signed.data, &self.id);

        let authorities = || [self.issuer].into_iter().chain(trusted);
        let is_responder = |signer: Certificate| {
            signer.names_purpose(oid::OCSP_SIGNING)
                && signer.validity.contains(&now)
                && authorities().any(|authority| signer.is_issued_by(authority))
                && signed.is_by(&signer.public_key)
        };
        let attached = signed.appendix.and_then(content).and_then(items).unwrap_or_default();
        let mut signers = attached.into_iter().take(SIGNERS_MAX).filter_map(Certificate::parse);
        if !authorities().any(|it| signed.is_by(&it.public_key)) && !signers.any(is_responder) {
            return Err("sent a response without a trusted signature");
        }

        let answer = answer.ok_or("sent no status of this certificate")?;
        if answer.this_update.saturating_sub(now) > CLOCK_SKEW_MAX {
            return Err("sent a response from the future");
        }
        Ok(answer)
    }
}
