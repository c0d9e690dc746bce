//! Stores the revocations that `operator import` brings from another server, with their original
//! times.

use std::sync::Arc;

use jiff::Timestamp;
use sdk::{Error, Result, View};

use super::{
    journal::{Journal, issuer_revocation_time, revocation},
    revoke::{issuer_of, record},
};
use crate::{issuers::Issuers, x509::Certificate};

/// Highest CRL number of another server. It leaves room for all later numbers.
const CRL_NUMBER_MAX: u64 = 1 << 60;

/// Stores imported revocations. It reads the issuers once, so they must be imported first.
pub struct Revoker(Arc<Issuers>);

impl Revoker {
    /// Reads the issuers.
    pub async fn load(view: &dyn View) -> Result<Self> {
        Issuers::load(view).await.map(Self)
    }

    /// Puts a revoked issuer on the CRL of its parent. Call this before [`revoke`](Self::revoke).
    pub async fn revoke_issuer(&self, view: &dyn View, id: &str, time: Timestamp) -> Result<()> {
        let certificate = &self.0.get(id)?.certificate;
        if issuer_revocation_time(view, certificate).await?.is_none() {
            record(view, certificate, issuer_of(&self.0, certificate), time).await?;
        }
        Ok(())
    }

    /// Revokes a certificate in DER, unless it is revoked already. It may have expired. If the
    /// issuer `issuer_id` exists and has the right name, no signature is verified.
    pub async fn revoke(
        &self,
        view: &dyn View,
        der: &[u8],
        issuer_id: &str,
        time: Timestamp,
    ) -> Result<()> {
        let certificate = Certificate::from_der(der)?;
        if revocation(view, &certificate).await?.is_some() {
            return Ok(());
        }

        let named = self.0.find(issuer_id).map(Arc::as_ref);
        let named = named
            .filter(|it| it.certificate.subject == certificate.issuer && it.certificate.der != der);
        let issuer = named.or_else(|| issuer_of(&self.0, &certificate));
        record(&view.local(), &certificate, issuer, time).await.map(drop)
    }
}

/// Gives all CRLs a number above `last`, and `now` as the time of their last update. Clients ignore
/// a CRL that seems older than the one that they have.
pub async fn continue_crl_numbers(view: &dyn View, last: u64, now: Timestamp) -> Result<()> {
    if last > CRL_NUMBER_MAX {
        return Err(Error::invalid(format!("a CRL number is above {CRL_NUMBER_MAX}")));
    }
    let local = view.local();
    let journal = Journal::load(&local).await?;
    Journal { version: journal.version.max(last), ..journal }.save(&local, now)
}
