//! The OCSP responder (RFC 6960). The issuers sign its responses themselves.

mod messages;

use std::time::Duration;

use base64::{Engine as _, prelude::BASE64_STANDARD};
use der::{
    Decode,
    asn1::{GeneralizedTime, Null, OctetString},
};
use keypair::Digest;
use sdk::{Context, Error, JsonSchema, Nothing, PathAuth, Reply, Result, Routes, View, Writes};
use serde::Deserialize;
use tokio::sync::Semaphore;

use self::messages::{
    Answer, BASIC_RESPONSE, CertId, CertStatus, NONCE, Request, RequestContent, Response,
    ResponseBody, ResponseData, ResponseStatus, RevokedInfo,
};
use super::{
    config::Config,
    journal::{Authority, revocations},
};
use crate::{
    Pki,
    issuers::{Issuer, Issuers, Signer, Usage},
    x509::{self, Oid, Scheme, Serial},
};

/// Maximum size of a request. One about a single certificate has about 100 bytes.
const REQUEST_BYTES_MAX: usize = 2048;
/// Maximum number of certificates in one request. Each needs two reads, of which Consul checks 24.
const QUERIES_MAX: usize = 8;
/// Maximum size of an encoded nonce (RFC 9654).
const NONCE_BYTES_MAX: usize = 131;
/// Maximum size of a serial number, with a byte for its sign.
const SERIAL_BYTES_MAX: usize = 21;
/// Maximum number of requests of a mount that wait for a slow signature. They need no token, so they
/// must leave most of the mount's queue for slow work to other requests.
const WAITING_MAX: usize = 32;

/// The hash functions with which a request can name an issuer.
const DIGESTS: [(Oid, Digest); 4] = [
    (Oid::new_unwrap("1.3.14.3.2.26"), Digest::Sha1),
    (Oid::new_unwrap("2.16.840.1.101.3.4.2.1"), Digest::Sha256),
    (Oid::new_unwrap("2.16.840.1.101.3.4.2.2"), Digest::Sha384),
    (Oid::new_unwrap("2.16.840.1.101.3.4.2.3"), Digest::Sha512),
];

/// The places for OCSP requests that wait for a slow signature.
pub(crate) struct OcspPlaces(Semaphore);

impl Default for OcspPlaces {
    fn default() -> Self {
        Self(Semaphore::new(WAITING_MAX))
    }
}

#[derive(Deserialize, JsonSchema)]
struct InPath {
    /// The OCSP request: DER in base64.
    req: String,
}

pub(super) fn routes(routes: &mut Routes<Pki>) {
    routes
        .at("ocsp", "Answers the OCSP request in the body.")
        .auth(PathAuth::None)
        .body("application/ocsp-request", REQUEST_BYTES_MAX)
        .write(post)
        .writes(Writes::Nothing);
    routes.at("ocsp/:req*", "Answers the OCSP request in the path.").auth(PathAuth::None).read(get);
}

async fn post(engine: &Pki, cx: Context<'_>, _: Nothing) -> Result<Reply> {
    respond(engine, &cx, cx.request.body.as_deref().unwrap_or_default()).await
}

async fn get(engine: &Pki, cx: Context<'_>, input: InPath) -> Result<Reply> {
    respond(engine, &cx, &BASE64_STANDARD.decode(input.req).unwrap_or_default()).await
}

async fn respond(engine: &Pki, cx: &Context<'_>, request: &[u8]) -> Result<Reply> {
    let config = Config::load(cx.view).await?;
    if config.ocsp_disable {
        return reply(ResponseStatus::Unauthorized, None);
    }
    let Some(request) = parse(request) else {
        return reply(ResponseStatus::MalformedRequest, None);
    };
    let issuers = Issuers::load(cx.view).await?;
    let Some(issuer) = responder(&issuers, &request) else {
        return reply(ResponseStatus::Unauthorized, None);
    };
    let (now, validity) = (cx.now.as_second(), config.ocsp_expiry()?);
    let next_update = (validity > 0).then(|| time(now + validity)).transpose()?;
    let mut answers = Vec::new();
    for query in request.queries {
        let status = status(cx.view, &query.id, issuer).await?;
        answers.push(Answer { id: query.id, status, this_update: time(now)?, next_update });
    }
    let nonce = request.extensions.into_iter().flatten().find(|it| it.extn_id == NONCE);
    let data = x509::encode(&ResponseData {
        responder: issuer.certificate.subject.clone(),
        produced_at: time(now)?,
        answers,
        extensions: nonce.map(|nonce| vec![nonce]),
    })?;
    let signer = Signer::load(cx.view, &issuers, &issuer.record.id, Usage::OcspSigning).await?;
    let signed = match signer.is_slow() {
        true => match engine.ocsp_places.0.try_acquire() {
            Ok(_place) => cx.compute((signer, data), sign).await?.to_vec(),
            Err(_) => return reply(ResponseStatus::TryLater, None),
        },
        false => sign(&(signer, data))?,
    };
    let signed = OctetString::new(signed).map_err(Error::internal)?;
    reply(ResponseStatus::Successful, Some(ResponseBody { kind: BASIC_RESPONSE, signed }))
}

fn parse(der: &[u8]) -> Option<RequestContent> {
    if der.len() > REQUEST_BYTES_MAX {
        return None;
    }
    let request = Request::from_der(der).ok()?.content;
    let mut nonces = request.extensions.iter().flatten().filter(|it| it.extn_id == NONCE);
    let is_valid = (1..=QUERIES_MAX).contains(&request.queries.len())
        && request.queries.iter().all(|query| digest(&query.id).is_some())
        && nonces.all(|nonce| nonce.extn_value.as_bytes().len() <= NONCE_BYTES_MAX);
    is_valid.then_some(request)
}

fn digest(id: &CertId) -> Option<Digest> {
    DIGESTS.iter().find(|(oid, _)| *oid == id.hash_algorithm.oid).map(|(_, digest)| *digest)
}

/// Reports whether a request asks about a certificate of this issuer.
fn names(id: &CertId, issuer: &Issuer) -> bool {
    let certificate = &issuer.certificate;
    digest(id).is_some_and(|digest| {
        digest.hash(&certificate.public_key_bits()) == id.issuer_key_hash.as_bytes()
            && x509::encode(&certificate.subject)
                .is_ok_and(|name| digest.hash(&name) == id.issuer_name_hash.as_bytes())
    })
}

/// Returns the issuer that signs the response: that of the first certificate. If the mount has no
/// such issuer with a key, the default issuer answers "unknown".
fn responder<'a>(issuers: &'a Issuers, request: &RequestContent) -> Option<&'a Issuer> {
    let id = &request.queries.first()?.id;
    let has_key = |issuer: &&Issuer| !issuer.record.key_id.is_empty();
    let all = issuers.all.iter().map(AsRef::as_ref);
    let mut named: Vec<&Issuer> = all.filter(has_key).filter(|it| names(id, it)).collect();
    if named.is_empty() {
        named.extend(issuers.find("default").map(AsRef::as_ref).filter(has_key));
    }
    named.into_iter().find(|issuer| issuer.allows(Usage::OcspSigning))
}

/// Returns the status of a certificate. One that the mount has not stored is good, as in Vault,
/// because a role with `no_store` may have issued it.
async fn status(view: &dyn View, id: &CertId, issuer: &Issuer) -> Result<CertStatus> {
    if !names(id, issuer) || id.serial.as_bytes().len() > SERIAL_BYTES_MAX {
        return Ok(CertStatus::Unknown(Null));
    }
    let all = revocations(view, &Serial::from_bytes(id.serial.as_bytes())).await?;
    for found in &all {
        if found.belongs_to(Authority::of(&issuer.certificate)?)? {
            return Ok(CertStatus::Revoked(RevokedInfo { time: time(found.time.as_second())? }));
        }
    }
    Ok(if all.is_empty() { CertStatus::Good(Null) } else { CertStatus::Unknown(Null) })
}

/// Signs a response. Go's OCSP client cannot verify RSA-PSS, so RSA always uses PKCS #1 v1.5.
fn sign((signer, data): &(Signer, Vec<u8>)) -> Result<Vec<u8>> {
    signer.seal(Scheme { use_pss: false, ..signer.issuer.revocation_scheme() }, data)
}

fn time(seconds: i64) -> Result<GeneralizedTime> {
    GeneralizedTime::from_unix_duration(Duration::from_secs(seconds.unsigned_abs()))
        .map_err(Error::internal)
}

fn reply(status: ResponseStatus, body: Option<ResponseBody>) -> Result<Reply> {
    let http_status = match status {
        ResponseStatus::Successful => 200,
        ResponseStatus::MalformedRequest => 400,
        ResponseStatus::Unauthorized => 401,
        ResponseStatus::TryLater => 503,
    };
    let der = x509::encode(&Response { status, body })?;
    Ok(Reply::raw(http_status, "application/ocsp-response", der))
}
