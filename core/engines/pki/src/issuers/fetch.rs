//! The certificates of issuers, which clients read without a token.

use std::collections::BTreeMap;

use jiff::fmt::rfc2822::{DateTimeParser, DateTimePrinter};
use sdk::{Code, Context, Error, JsonSchema, Nothing, Paging, Reply, Result};
use serde::Serialize;

use super::{DEFAULT, Issuer, IssuerRef, Issuers};
use crate::{
    Pki,
    x509::{format_time, hex_colons},
};

const DER: &str = "application/pkix-cert";
const PEM: &str = "application/pem-certificate-chain";

/// A list of IDs with details.
#[derive(JsonSchema, Serialize)]
pub(super) struct Listing<T> {
    /// The IDs.
    keys: Vec<String>,
    /// Details, by ID.
    key_info: BTreeMap<String, T>,
}

impl<T: Serialize> Listing<T> {
    /// Returns one page of `all`, or "not found" if the page is empty.
    pub(super) fn reply(mut all: BTreeMap<String, T>, paging: &Paging) -> Result<Reply<Self>> {
        all.retain(|id, _| *id > paging.after);
        let limit = if paging.limit() == 0 { usize::MAX } else { paging.limit() };
        let key_info: BTreeMap<String, T> = all.into_iter().take(limit).collect();

        let keys: Vec<String> = key_info.keys().cloned().collect();
        Reply::found((!keys.is_empty()).then_some(Self { keys, key_info }))
    }
}

#[derive(JsonSchema, Serialize)]
pub(super) struct Summary {
    issuer_name: String,
    is_default: bool,
    key_id: String,
    serial_number: String,
    common_name: String,
    /// End of the validity period, in RFC 3339 format.
    not_after: String,
}

#[derive(JsonSchema, Serialize)]
pub(super) struct Public {
    issuer_id: String,
    issuer_name: String,
    /// The certificate in PEM format.
    certificate: String,
    /// The chain in PEM format, beginning with the issuer.
    ca_chain: Vec<String>,
}

impl Public {
    pub(super) fn of(issuer: &Issuer) -> Self {
        Self {
            issuer_id: issuer.record.id.clone(),
            issuer_name: issuer.record.name.clone(),
            certificate: format!("{}\n", issuer.pem),
            ca_chain: issuer.chain.iter().map(|it| format!("{it}\n")).collect(),
        }
    }
}

/// The default issuer, in the form of `cert/:serial`.
#[derive(JsonSchema, Serialize)]
pub(super) struct DefaultIssuer {
    /// The certificate or the chain, in PEM format.
    certificate: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    ca_chain: Option<String>,
    authority_key_id: String,
    /// Revocation time in Unix seconds, or 0.
    revocation_time: i64,
    revocation_time_rfc3339: String,
}

pub(super) async fn list(
    _: &Pki,
    cx: Context<'_>,
    paging: Paging,
) -> Result<Reply<Listing<Summary>>> {
    let issuers = Issuers::load(cx.view).await?;
    let summaries = issuers.all.iter().map(|it| {
        let summary = Summary {
            issuer_name: it.record.name.clone(),
            is_default: it.record.id == issuers.default_id,
            key_id: it.record.key_id.clone(),
            serial_number: it.certificate.serial.to_string(),
            common_name: it.certificate.common_name(),
            not_after: format_time(it.certificate.not_after),
        };
        (it.record.id.clone(), summary)
    });
    Listing::reply(summaries.collect(), &paging)
}

pub(super) async fn default_der(_: &Pki, cx: Context<'_>, _: Nothing) -> Result<Reply> {
    default_file(cx, DER, |it| it.certificate.der.clone()).await
}

pub(super) async fn default_pem(_: &Pki, cx: Context<'_>, _: Nothing) -> Result<Reply> {
    default_file(cx, PEM, |it| it.pem.clone().into_bytes()).await
}

pub(super) async fn chain_pem(_: &Pki, cx: Context<'_>, _: Nothing) -> Result<Reply> {
    // Vault sends this PEM text with the media type of DER.
    default_file(cx, DER, |it| it.chain.join("\n").into_bytes()).await
}

/// Returns the file that `body` makes of the default issuer, or status 204 without such an issuer.
async fn default_file(
    cx: Context<'_>,
    media_type: &str,
    body: fn(&Issuer) -> Vec<u8>,
) -> Result<Reply> {
    let issuers = Issuers::load(cx.view).await?;
    let Some(issuer) = issuers.find(DEFAULT) else {
        return Ok(Reply::raw(204, media_type, Vec::new()));
    };
    Ok(not_modified_reply(&cx, &issuers)
        .unwrap_or_else(|| Reply::raw(200, media_type, body(issuer))))
}

pub(super) async fn default_issuer(
    _: &Pki,
    cx: Context<'_>,
    _: Nothing,
) -> Result<Reply<DefaultIssuer>> {
    let issuers = Issuers::load(cx.view).await?;
    let issuer = issuers.get(DEFAULT)?;
    if let Some(reply) = not_modified_reply(&cx, &issuers) {
        return Ok(reply);
    }

    let ca_chain = cx.path.starts_with("cert/ca_chain").then(|| issuer.chain.join("\n"));
    let revoked = issuer.record.revocation_time;
    Reply::new(&DefaultIssuer {
        certificate: ca_chain.clone().unwrap_or_else(|| issuer.pem.clone()),
        ca_chain,
        authority_key_id: hex_colons(&issuer.certificate.authority_key_id().unwrap_or_default()),
        revocation_time: revoked.map_or(0, |it| it.as_second()),
        revocation_time_rfc3339: revoked.map(|it| it.to_string()).unwrap_or_default(),
    })
}

pub(super) async fn json(_: &Pki, cx: Context<'_>, input: IssuerRef) -> Result<Reply<Public>> {
    let issuers = Issuers::load(cx.view).await?;
    let issuer = issuers.get(&input.issuer_ref).map_err(not_found)?;
    match not_modified_reply(&cx, &issuers) {
        Some(reply) => Ok(reply),
        None => Reply::new(&Public::of(issuer)),
    }
}

pub(super) async fn der(_: &Pki, cx: Context<'_>, input: IssuerRef) -> Result<Reply> {
    let issuers = Issuers::load(cx.view).await?;
    let der = &issuers.get(&input.issuer_ref).map_err(not_found)?.certificate.der;
    Ok(not_modified_reply(&cx, &issuers).unwrap_or_else(|| Reply::raw(200, DER, der.clone())))
}

pub(super) async fn pem(_: &Pki, cx: Context<'_>, input: IssuerRef) -> Result<Reply> {
    let issuers = Issuers::load(cx.view).await?;
    let issuer = find_for_client(&issuers, &input.issuer_ref)?;
    let file = || Reply::raw(200, PEM, format!("{}\n", issuer.pem));
    Ok(not_modified_reply(&cx, &issuers).unwrap_or_else(file))
}

/// Returns an issuer, or Vault's status 500 for an unknown ID. Terraform's provider creates a deleted
/// root again only after this status, and hvac expects it.
pub(super) fn find_for_client<'a>(issuers: &'a Issuers, reference: &str) -> Result<&'a Issuer> {
    // An ID has the form of a UUID.
    let is_id = reference.split('-').map(str::len).eq([8, 4, 4, 4, 12]);
    let code = if is_id { Code::Internal } else { Code::NotFound };
    Ok(issuers.get(reference).map_err(|error| Error::new(code, error.public))?)
}

/// Gives the error for an unknown reference the status of a read.
pub(super) fn not_found(error: Error) -> Error {
    Error::new(Code::NotFound, error.public)
}

/// Returns status 304 if no issuer has changed since the time in `If-Modified-Since`.
fn not_modified_reply<T>(cx: &Context<'_>, issuers: &Issuers) -> Option<Reply<T>> {
    let header = cx.request.header("if-modified-since")?;
    let since = DateTimeParser::new().parse_timestamp(header).ok()?;
    let modified = issuers.modified?;
    if modified >= since {
        return None;
    }

    let text = DateTimePrinter::new().timestamp_to_rfc9110_string(&modified).ok()?;
    Some(Reply::raw(304, "", Vec::new()).with_header("Last-Modified", text))
}
