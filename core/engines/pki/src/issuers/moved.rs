//! Stores the keys and issuers that `operator import` brings from another server, with their
//! original IDs.

use jiff::Timestamp;
use sdk::{Result, View};

use super::{Issuers, Records, import::ca_certificate};
use crate::x509::{Certificate, Key};

/// Stores a private key, which is given in PEM.
pub async fn add_key(
    view: &dyn View,
    id: &str,
    name: &str,
    pem: &str,
    now: Timestamp,
) -> Result<()> {
    let mut records = Records::load(view).await?;
    records.put_key(view, id, &Key::from_pem("private_key", pem)?, name)?;
    records.save_within_limit(view, now)
}

/// Stores an issuer with default settings, and links it to its key, its parents and its children.
/// [`Revoker::revoke_issuer`](crate::import::Revoker::revoke_issuer) lists a revoked one on the CRL.
pub async fn add_issuer(
    view: &dyn View,
    id: &str,
    pem: &str,
    revoked: Option<Timestamp>,
    now: Timestamp,
) -> Result<()> {
    let certificate = ca_certificate(&Certificate::from_pem("certificate", pem)?.der)?;
    let mut records = Records::load(view).await?;

    // `add_issuer` may choose a default, but the import sets the default separately.
    let default = records.default_issuer.clone();
    records.add_issuer(id, &certificate);
    records.default_issuer = default;

    records.link_newest()?;
    if let Some(time) = revoked {
        records.revoke(id, time);
    }
    records.save_within_limit(view, now)
}

/// Orders the parents of an issuer as in `chain`, which has certificates in PEM. Returns the
/// issuer's chain in PEM afterwards. With cross-signed issuers, the two can still differ.
pub async fn follow_chain(
    view: &dyn View,
    id: &str,
    chain: &[String],
    now: Timestamp,
) -> Result<Vec<String>> {
    let issuers = Issuers::load(view).await?;
    let mut records = Records::load(view).await?;

    let position = |parent: &String| {
        let pem = &issuers.find(parent)?.pem;
        chain.iter().position(|it| it.trim() == pem)
    };
    for issuer in records.issuers.iter_mut().filter(|it| it.id == id) {
        issuer.signed_by.sort_by_key(|parent| position(parent).unwrap_or(usize::MAX));
    }

    records.save(view, now)?;
    Ok(Issuers::try_from(records)?.get(id)?.chain.clone())
}

/// Sets the default issuer. Unlike the endpoint, this accepts the empty ID, which names none.
pub async fn set_default_issuer(
    view: &dyn View,
    id: &str,
    follows_latest: bool,
    now: Timestamp,
) -> Result<()> {
    let mut records = Records::load(view).await?;
    if !id.is_empty() {
        records.issuer(id)?;
    }
    id.clone_into(&mut records.default_issuer);
    records.default_follows_latest_issuer = follows_latest;
    records.save(view, now)
}
