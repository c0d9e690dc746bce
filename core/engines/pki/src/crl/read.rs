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
    let is_pem = has("pem");
    let scope = if has("delta") { Scope::Delta } else { Scope::Complete };
    let media_type = if is_pem { PEM_TYPE } else { DER_TYPE };
    if Issuers::load(cx.view).await?.find("default").is_none() {
        return Ok(Reply::raw(204, media_type, Vec::new()));
    }

    respond(engine, &cx, "default", scope, |der| {
        let body = if is_pem { x509::pem(PEM_LABEL, der).into_bytes() } else { der.to_vec() };
        Ok(Reply::raw(200, media_type, body))
    })
    .await
}

async fn read_as_certificate(
    engine: &Pki,
    cx: Context<'_>,
    _: Nothing,
) -> Result<Reply<AsCertificate>> {
    let scope = if cx.path.contains("delta") { Scope::Delta } else { Scope::Complete };
    respond(engine, &cx, "default", scope, |der| {
        let certificate = x509::pem(PEM_LABEL, der);
        Reply::new(&AsCertificate { certificate, revocation_time: 0, revocation_time_rfc3339: "" })
    })
    .await
}

async fn read_of_issuer(engine: &Pki, cx: Context<'_>, path: IssuerPath) -> Result<Reply<CrlText>> {
    // The second segment is the name of the issuer, which may be "delta" or "pem".
    let has = |word: &str| cx.path.split('/').skip(2).any(|segment| segment == word);
    let scope = if has("delta") { Scope::Delta } else { Scope::Complete };

    respond(engine, &cx, &path.issuer_ref, scope, |der| {
        if has("der") {
            Ok(Reply::raw(200, DER_TYPE, der.to_vec()))
        } else if has("pem") {
            Ok(Reply::raw(200, PEM_TYPE, CrlText::pem(der).crl))
        } else {
            Reply::new(&CrlText::pem(der))
        }
    })
    .await
}

/// Returns the CRL in the form that `reply` gives it, or status 304 if the client has it already.
async fn respond<T>(
    engine: &Pki,
    cx: &Context<'_>,
    reference: &str,
    scope: Scope,
    reply: impl FnOnce(&[u8]) -> Result<Reply<T>>,
) -> Result<Reply<T>> {
    let crl = Crl::load(cx, reference, scope).await?;

    if let Some(text) = cx.request.header("if-modified-since") {
        // Another issuer may have become the default, or have got this name, since that time.
        let issuers = Issuers::load(cx.view).await?;
        let changed = crl.this_update(cx.now).max(issuers.modified.unwrap_or_default().as_second());
        let since = DateTimeParser::new().parse_timestamp(text);
        if since.is_ok_and(|since| changed + VISIBILITY_MARGIN < since.as_second()) {
            return not_modified(changed);
        }
    }

    reply(&crl.signed(cx, &engine.crls).await?)
}

/// Returns status 304 for a CRL whose last change was at the Unix time `changed`.
fn not_modified<T>(changed: i64) -> Result<Reply<T>> {
    let changed = Timestamp::from_second(changed).map_err(Error::internal)?;
    let text =
        DateTimePrinter::new().timestamp_to_rfc9110_string(&changed).map_err(Error::internal)?;
    Ok(Reply::raw(304, DER_TYPE, Vec::new()).with_header("Last-Modified", text))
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
    // Saving raises the version of the journal, which gives the CRLs a new number.
    Journal::load(&local).await?.save(&local, cx.now)?;
    Ok(reply)
}
