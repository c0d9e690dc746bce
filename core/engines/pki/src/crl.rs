//! Revocation: the records of revoked certificates, CRLs, OCSP, and the removal of expired records.
//!
//! No CRL is stored. A revocation writes three small entries (`journal.rs`), and each node signs a
//! CRL when a client asks for it (`publish.rs`). So a revocation takes constant time, and the limit
//! of the storage for one value does not limit a CRL.

mod config;
mod encode;
mod journal;
pub(crate) mod moved;
mod ocsp;
mod publish;
mod read;
mod resign;
mod revoke;
mod tidy;

use sdk::{BackgroundCall, Result, Routes};
use serde::{Deserialize, Serialize};

pub(crate) use self::{
    journal::{issuer_revocation_time, revocation},
    ocsp::OcspPermits,
    publish::Cache,
    revoke::{revoke, revoke_leased},
    tidy::{AcmeCounts, CountGauges, step as tidy_step},
};
use crate::Pki;

/// Work that continues after a request.
#[derive(Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Task {
    /// The next step of the running tidy operation.
    Tidy,
}

pub(crate) fn routes(routes: &mut Routes<Pki>) {
    config::routes(routes);
    ocsp::routes(routes);
    read::routes(routes);
    resign::routes(routes);
    revoke::routes(routes);
    tidy::routes(routes);
}

/// Shortens the delta CRLs and starts an automatic tidy operation, if they are due.
pub(crate) async fn periodic(engine: &Pki, call: BackgroundCall<'_>) -> Result<()> {
    tidy::periodic(&engine.counts, call).await?;
    publish::advance_delta_base(call).await
}
