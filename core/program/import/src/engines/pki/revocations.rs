//! Converts the revocations of a PKI mount. The server signs new CRLs from them.

use std::collections::BTreeMap;

use engine_pki::import::{self, Revoker};
use sdk::Base64;
use tokio::sync::OnceCell;

use super::{issuers::RevokedIssuer, take_revocation_time};
use crate::{
    Result,
    part::{Entry, Part},
    record::Record,
    report::ItemKind,
    target::Target,
};

const REVOKED: &str = "revoked/";

/// Converts the revocations of issuers and certificates, and the number of the last CRL.
pub(super) async fn convert(part: &Part<'_>, issuers: &[RevokedIssuer]) -> Result {
    // The first item that needs the `Revoker` loads it, and all later items reuse it.
    let revoker = OnceCell::new();
    let mut has_all = !part.has_damaged(REVOKED);

    for RevokedIssuer { id, time } in issuers {
        let at = format!("issuer/{id}/revoke");
        let moved = part.item(&at, ItemKind::RevokedIssuer, async |target| {
            let revoker = revoker.get_or_try_init(|| Revoker::load(target.view)).await?;
            Ok(revoker.revoke_issuer(target.view, id, *time).await?)
        });
        has_all &= moved.await?.is_some();
    }

    part.covered(&[REVOKED]);
    for serial in part.names(REVOKED) {
        // The path is not below `certs/`, so that a `-skip` of certificates never drops a
        // revocation.
        let key = format!("{REVOKED}{}", serial?);
        let moved = part.item(&key, ItemKind::Revocation, async |target| {
            convert_revocation(part, &key, &revoker, target).await
        });
        has_all &= moved.await?.is_some();
    }
    if !has_all {
        part.note("A certificate whose revocation stays behind is valid again. Revoke it anew.");
    }

    // Each entry of `delta-wal/` is also in `revoked/`. Only Vault Enterprise serves unified CRLs.
    part.covered(&["crl", "delta-crl", "crls/", "delta-wal/", "unified-crls/"]);
    part.each("crls/config", "crl", ItemKind::CrlNumber, async |entry, target| {
        convert_crl_numbers(part, entry, target).await
    })
    .await
}

/// Converts the revocation that the source stores under `key`.
async fn convert_revocation(
    part: &Part<'_>,
    key: &str,
    revoker: &OnceCell<Revoker>,
    target: &Target<'_>,
) -> Result {
    let mut record = Record::parse(&part.get(key)?.unwrap_or_default())?;
    let time = take_revocation_time(&mut record)?.unwrap_or(part.run.now);
    let der: Base64 = record.take("certificate_bytes")?;
    let issuer_id: String = record.take("issuer_id")?;
    record.finish()?;

    let revoker = revoker.get_or_try_init(|| Revoker::load(target.view)).await?;
    Ok(revoker.revoke(target.view, &der.0, &issuer_id, time).await?)
}

/// Makes the server continue after the highest CRL number of all issuers.
async fn convert_crl_numbers(part: &Part<'_>, entry: Entry, target: &Target<'_>) -> Result {
    // The other fields describe the stored CRLs.
    let numbers: BTreeMap<String, u64> = entry.record()?.take("crl_number_map")?;
    let last = numbers.into_values().max().unwrap_or_default();
    Ok(import::continue_crl_numbers(target.view, last, part.run.now).await?)
}
