//! The endpoints that return and renew CRLs.

use base64::{Engine as _, prelude::BASE64_STANDARD};
use jiff::{
    Timestamp,
    fmt::rfc2822::{DateTimeParser, DateTimePrinter},
};
use sdk::{Context, Error, JsonSchema, Nothing, PathAuth, Reply, Result, Routes, Writes};
use serde::{Deserialize, Serialize};

use super::{
    config::Config,
    encode::PEM_LABEL,
    journal::Journal,
    publish::{self, Crl, Scope},
};
use crate::{Pki, issuers::Issuers, x509};

const DER_TYPE: &str = "application/pkix-crl";
const PEM_TYPE: &str = "application/x-pem-file";

/// Seconds by which `If-Modified-Since` must be later than the last change. A change has the time at
/// which its request began, but readers see it only after its commit and its replication.
const VISIBILITY_MARGIN: i64 = 5 * 60;

#[derive(Deserialize, JsonSchema)]
pub(super) struct IssuerPath {
    /// Name or ID of the issuer, or "default".
    pub(super) issuer_ref: String,
}

#[derive(JsonSchema, Serialize)]
pub(super) struct CrlText {
    /// The CRL in PEM format, or in base64 if the request asked for DER.
    crl: String,
}

impl CrlText {
    pub(super) fn pem(der: &[u8]) -> Self {
        Self { crl: x509::pem(PEM_LABEL, der) + "\n" }
    }

    pub(super) fn base64(der: &[u8]) -> Self {
        Self { crl: BASE64_STANDARD.encode(der) }
    }
}

#[derive(JsonSchema, Serialize)]
struct AsCertificate {
    /// The CRL in PEM format.
    certificate: String,
    /// Always 0.
    revocation_time: i64,
    /// Always empty.
    revocation_time_rfc3339: &'static str,
}

#[derive(JsonSchema, Serialize)]
struct Rotated {
    /// Always true.
    success: bool,
}

pub(super) fn routes(routes: &mut Routes<Pki>) {
    routes
        .at("crl", "Returns the CRL of the default issuer, in DER or PEM.")
        .also_at("crl/pem")
        .also_at("crl/delta")
        .also_at("crl/delta/pem")
        .auth(PathAuth::None)
        .read(read_default);
    routes
        .at("cert/crl", "Returns the CRL of the default issuer in JSON.")
        .also_at("cert/delta-crl")
        .auth(PathAuth::None)
        .read(read_as_certificate);
    routes
        .at("issuer/:issuer_ref/crl", "Returns the CRL of an issuer, in JSON, DER or PEM.")
        .also_at("issuer/:issuer_ref/crl/der")
        .also_at("issuer/:issuer_ref/crl/pem")
        .also_at("issuer/:issuer_ref/crl/delta")
        .also_at("issuer/:issuer_ref/crl/delta/der")
        .also_at("issuer/:issuer_ref/crl/delta/pem")
        .auth(PathAuth::None)
        .read(read_of_issuer);
    routes
        .at("crl/rotate", "Rebuilds all CRLs on this cluster.")
        .read(rotate)
        .writes(Writes::Local);
    routes
        .at("crl/rotate-delta", "Rebuilds the delta CRLs on this cluster.")
        .read(rotate_delta)
        .writes(Writes::Local);
}

async fn read_default(engine: &Pki, cx: Context<'_>, _: Nothing) -> Result<Reply> {
    let has = |word: &str| cx.path.split('/').any(|segment| segment == word);
    let media_type = if has("pem") { PEM_TYPE } else { DER_TYPE };
    if Issuers::load(cx.view).await?.find("default").is_none() {
        return Ok(Reply::raw(204, media_type, Vec::new()));
    }
    respond(engine, &cx, "default", has("delta"), |der| match has("pem") {
        true => Ok(Reply::raw(200, media_type, x509::pem(PEM_LABEL, der))),
        false => Ok(Reply::raw(200, media_type, der.to_vec())),
    })
    .await
}

async fn read_as_certificate(
    engine: &Pki,
    cx: Context<'_>,
    _: Nothing,
) -> Result<Reply<AsCertificate>> {
    respond(engine, &cx, "default", cx.path.contains("delta"), |der| {
        let certificate = x509::pem(PEM_LABEL, der);
        Reply::new(&AsCertificate { certificate, revocation_time: 0, revocation_time_rfc3339: "" })
    })
    .await
}

async fn read_of_issuer(engine: &Pki, cx: Context<'_>, path: IssuerPath) -> Result<Reply<CrlText>> {
    // The second segment is the name of the issuer, which may be "delta" or "pem".
    let has = |word: &str| cx.path.split('/').skip(2).any(|segment| segment == word);
    respond(engine, &cx, &path.issuer_ref, has("delta"), |der| match (has("der"), has("pem")) {
        (true, _) => Ok(Reply::raw(200, DER_TYPE, der.to_vec())),
        (_, true) => Ok(Reply::raw(200, PEM_TYPE, CrlText::pem(der).crl)),
        _ => Reply::new(&CrlText::pem(der)),
    })
    .await
}

/// Returns the CRL in the form that `reply` gives it, or status 304 if the client has it already.
async fn respond<T>(
    engine: &Pki,
    cx: &Context<'_>,
    reference: &str,
    is_delta: bool,
    reply: impl FnOnce(&[u8]) -> Result<Reply<T>>,
) -> Result<Reply<T>> {
    let scope = if is_delta { Scope::Delta } else { Scope::Complete };
    let crl = Crl::load(cx, reference, scope).await?;
    if let Some(text) = cx.request.header("if-modified-since") {
        // Another issuer may have become the default, or have got this name, since that time.
        let issuers = Issuers::load(cx.view).await?;
        let changed = crl.this_update(cx.now).max(issuers.modified.unwrap_or_default().as_second());
        let since = DateTimeParser::new().parse_timestamp(text);
        if since.is_ok_and(|since| changed + VISIBILITY_MARGIN < since.as_second()) {
            let changed = Timestamp::from_second(changed).map_err(Error::internal)?;
            let changed = DateTimePrinter::new().timestamp_to_rfc9110_string(&changed);
            let reply = Reply::raw(304, DER_TYPE, Vec::new());
            return Ok(reply.with_header("Last-Modified", changed.map_err(Error::internal)?));
        }
    }
    reply(&crl.signed(cx, &engine.crls).await?)
}

async fn rotate(_: &Pki, cx: Context<'_>, _: Nothing) -> Result<Reply<Rotated>> {
    publish::rotate(cx.view, cx.now).await?;
    Reply::new(&Rotated { success: true })
}

async fn rotate_delta(_: &Pki, cx: Context<'_>, _: Nothing) -> Result<Reply<Rotated>> {
    let reply = Reply::new(&Rotated { success: true })?;
    if !Config::load(cx.view).await?.enable_delta {
        return Ok(reply.with_warning("nothing was renewed, because enable_delta is false"));
    }
    let local = cx.view.local();
    Journal::load(&local).await?.save(&local, cx.now)?;
    Ok(reply)
}
