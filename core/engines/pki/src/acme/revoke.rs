//! Revocation by an ACME client (RFC 8555, section 7.6).

use jose::PublicKey;
use sdk::Reply;
use serde::Deserialize;

use super::{
    finalize::OWNERS,
    jws::decode_field,
    problem::{Cause, Result},
    protocol::Signed,
};
use crate::{crl, store, x509::Certificate};

#[derive(Deserialize)]
struct Payload {
    certificate: String,
    reason: Option<i64>,
}

/// Handles `revoke-cert`. The request must be signed by the account that has ordered the
/// certificate, or with the certificate's key.
pub(super) async fn revoke(request: &Signed<'_>) -> Result<Reply> {
    let view = request.cx.view;
    let payload = request.message.payload::<Payload>()?;
    if payload.reason.is_some_and(|reason| reason != 0) {
        return Cause::BadRevocationReason.fail("CRLs have no reasons; send 0 or no reason");
    }

    let malformed = |error| Cause::Malformed.for_invalid_input(error);
    let der = decode_field("certificate", &payload.certificate)?;
    let certificate = Certificate::from_der(&der).map_err(malformed)?;
    let serial = &certificate.serial;
    // Anybody can make a certificate with a known serial number and their own key. So the whole
    // certificate must equal the stored one.
    if store::get(view, serial).await.map_err(malformed)?.is_none_or(|it| it.certificate.0 != der) {
        return Cause::Malformed.fail("this cluster has not stored the certificate");
    }

    let is_owner = match &request.account {
        Some(account) => {
            OWNERS.get(&view.local(), &serial.key()).await?.as_ref() == Some(&account.id)
        }
        None => PublicKey::from_der(&certificate.public_key)
            .is_ok_and(|it| it.der() == request.key.der()),
    };
    if !is_owner {
        return Cause::Unauthorized.fail(
            "sign the request with the certificate's key, or the account that has ordered it",
        );
    }

    if crl::revocation(view, &certificate).await?.is_some() {
        return Cause::AlreadyRevoked.fail("the certificate is revoked already");
    }
    match crl::revoke(view, request.cx.now, &certificate).await.map_err(malformed)? {
        // acme.sh takes any body for an error.
        Some(_) => Ok(Reply::raw(200, "", "")),
        None => Cause::Malformed.fail("refusing to revoke expired certificate"),
    }
}
