//! The OCSP responder (RFC 6960). The issuers sign its responses themselves.

use ::x509::ocsp::{self, Answer, CertId, Failure, Request, ResponseData, Status};
use sdk::{Context, JsonSchema, Nothing, PathAuth, Reply, Result, Routes, View, Writes};
use serde::Deserialize;
use tokio::sync::Semaphore;

use super::{
    config::Config,
    journal::{Authority, revocations},
};
use crate::{
    Pki,
    issuers::{Issuer, Issuers, Signer, Usage},
    x509::{self, Scheme, Serial},
};

const RESPONSE_TYPE: &str = "application/ocsp-response";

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

/// Limits the number of OCSP requests that wait for a slow signature.
pub(crate) struct OcspPermits(Semaphore);

impl Default for OcspPermits {
    fn default() -> Self {
        Self(Semaphore::new(WAITING_MAX))
    }
}

#[derive(Deserialize, JsonSchema)]
struct InPath {
    /// The OCSP request: base64-encoded DER.
    req: String,
}

pub(super) fn routes(routes: &mut Routes<Pki>) {
    routes
        .at("ocsp", "Responds to the OCSP request in the body.")
        .auth(PathAuth::None)
        .body("application/ocsp-request", REQUEST_BYTES_MAX)
        .write(post)
        .writes(Writes::Nothing);
    routes
        .at("ocsp/:req*", "Responds to the OCSP request in the path.")
        .auth(PathAuth::None)
        .read(get);
}

async fn post(engine: &Pki, cx: Context<'_>, _: Nothing) -> Result<Reply> {
    respond(engine, &cx, cx.request.body.as_deref().unwrap_or_default()).await
}

async fn get(engine: &Pki, cx: Context<'_>, input: InPath) -> Result<Reply> {
    respond(engine, &cx, &crypto::base64::decode(input.req).unwrap_or_default()).await
}

async fn respond(engine: &Pki, cx: &Context<'_>, request: &[u8]) -> Result<Reply> {
    let config = Config::load(cx.view).await?;
    if config.ocsp_disable {
        return Ok(failed(Failure::Unauthorized));
    }
    let Some(request) = parse(request) else {
        return Ok(failed(Failure::MalformedRequest));
    };

    let issuers = Issuers::load(cx.view).await?;
    let Some(issuer) = responder(&issuers, &request) else {
        return Ok(failed(Failure::Unauthorized));
    };

    let now = cx.now.as_second();
    let validity = config.ocsp_expiry()?;
    let next_update = (validity > 0).then_some(now + validity);
    let mut answers = Vec::new();
    for id in request.ids {
        let status = status(cx.view, &id, issuer).await?;
        answers.push((id, Answer { status, this_update: now, next_update }));
    }
    let responder = x509::encode(&issuer.certificate.subject)?;
    let data = ResponseData { responder, produced_at: now, answers, nonce: request.nonce }.encode();

    let signer = Signer::load(cx.view, &issuers, &issuer.record.id, Usage::OcspSigning).await?;
    let signed = if signer.is_slow() {
        let Ok(_permit) = engine.ocsp_permits.0.try_acquire() else {
            return Ok(failed(Failure::TryLater));
        };
        cx.compute((signer, data), sign).await?.to_vec()
    } else {
        sign(&(signer, data))?
    };
    Ok(Reply::raw(200, RESPONSE_TYPE, ocsp::successful(&signed)))
}

/// Parses a request. Returns `None` if it is malformed or exceeds a limit.
fn parse(der: &[u8]) -> Option<Request> {
    if der.len() > REQUEST_BYTES_MAX {
        return None;
    }
    Request::parse(der).filter(|request| {
        (1..=QUERIES_MAX).contains(&request.ids.len())
            && request.nonce.as_ref().is_none_or(|it| it.value.len() <= NONCE_BYTES_MAX)
    })
}

/// Reports whether a request asks about a certificate of this issuer.
fn is_issued_by(id: &CertId, issuer: &Issuer) -> bool {
    let certificate = &issuer.certificate;
    x509::encode(&certificate.subject).is_ok_and(|it| id.has_issuer(&it, &certificate.public_key))
}

/// Returns the issuer that signs the response: that of the first certificate. If the mount has no
/// such issuer with a key, the default issuer answers "unknown".
fn responder<'a>(issuers: &'a Issuers, request: &Request) -> Option<&'a Issuer> {
    let id = request.ids.first()?;
    let has_key = |issuer: &&Issuer| !issuer.record.key_id.is_empty();
    let all = issuers.all.iter().map(AsRef::as_ref);
    let mut named: Vec<&Issuer> = all.filter(has_key).filter(|it| is_issued_by(id, it)).collect();
    if named.is_empty() {
        named.extend(issuers.find("default").map(AsRef::as_ref).filter(has_key));
    }
    named.into_iter().find(|issuer| issuer.allows(Usage::OcspSigning))
}

/// Returns the status of a certificate. One that the mount has not stored is good, as in Vault,
/// because a role with `no_store` may have issued it.
async fn status(view: &dyn View, id: &CertId, issuer: &Issuer) -> Result<Status> {
    if !is_issued_by(id, issuer) || id.serial.len() > SERIAL_BYTES_MAX {
        return Ok(Status::Unknown);
    }

    let all = revocations(view, &Serial::from_bytes(&id.serial)).await?;
    for found in &all {
        if found.belongs_to(Authority::of(&issuer.certificate)?)? {
            return Ok(Status::Revoked(found.time.as_second()));
        }
    }
    // If only another CA has revoked this serial number, the status is unknown.
    Ok(if all.is_empty() { Status::Good } else { Status::Unknown })
}

/// Signs a response. Go's OCSP client cannot verify RSA-PSS, so only an RSA-PSS key uses it.
fn sign((signer, data): &(Signer, Vec<u8>)) -> Result<Vec<u8>> {
    signer.sign_and_wrap(Scheme { use_pss: false, ..signer.issuer.revocation_scheme() }, data)
}

fn failed(failure: Failure) -> Reply {
    let status = match failure {
        Failure::MalformedRequest => 400,
        Failure::Unauthorized => 401,
        Failure::TryLater => 503,
    };
    Reply::raw(status, RESPONSE_TYPE, failure.encode())
}
