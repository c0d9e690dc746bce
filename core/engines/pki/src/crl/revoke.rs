//! The revocation of certificates and issuers.

use jiff::Timestamp;
use logical::PeekView;
use sdk::{
    Context, Error, JsonSchema, Keys, Paging, Reply, Result, Routes, Sensitive, View, Writes,
};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{
    config::Config,
    encode,
    journal::{Journal, REVOKED, Revocation, issuer_revocation_time, revocation},
    read::IssuerPath,
};
use crate::{
    Pki,
    issuers::{Issuer, IssuerDetails, Issuers, Records},
    store,
    x509::{Certificate, Key, Serial},
};

/// A certificate that expires within these seconds counts as expired. So the end of its lease does
/// not put it on the CRL.
const EXPIRY_MARGIN: i64 = 2;

/// Number of characters of an unknown serial number that an error repeats.
const SHOWN_CHARS_MAX: usize = 128;

#[derive(Deserialize, JsonSchema)]
struct Target {
    /// Serial number of a stored certificate, in hexadecimal with colons or hyphens.
    serial_number: Option<String>,
    /// The certificate in PEM format, instead of its serial number. An issuer of the mount must
    /// have signed it.
    certificate: Option<String>,
}

#[derive(Deserialize, JsonSchema)]
struct TargetWithKey {
    #[serde(flatten)]
    target: Target,
    /// The private key of the certificate, in PEM format.
    private_key: Sensitive,
}

#[derive(JsonSchema, Serialize)]
struct Revoked {
    /// Revocation time, in Unix seconds.
    revocation_time: i64,
    /// Revocation time, in RFC 3339 format.
    revocation_time_rfc3339: String,
    /// Always "revoked".
    state: &'static str,
}

pub(super) fn routes(routes: &mut Routes<Pki>) {
    routes
        .at("revoke", "Revokes a certificate.")
        .write(revoke_any)
        .writes(Writes::Local)
        // Revocations must work even if the storage backend is full, so they may use the reserved
        // space.
        .using_reserve();
    routes
        .at(
            "revoke-with-key",
            "Revokes a certificate, using its private key as proof of possession.",
        )
        .write(revoke_with_key)
        .writes(Writes::Local)
        .using_reserve();
    routes
        .at("issuer/:issuer_ref/revoke", "Revokes an issuer.")
        .write(revoke_issuer)
        .using_reserve();

    routes.at("certs/revoked", "Lists the serial numbers of revoked certificates.").list(list);
}

/// Revokes a certificate in this cluster, unless it is revoked already. Returns `None` for an expired
/// certificate. The caller must know that the certificate belongs to the mount.
pub(crate) async fn revoke(
    view: &dyn View,
    now: Timestamp,
    certificate: &Certificate,
) -> Result<Option<Revocation>> {
    let issuers = Issuers::load(view).await?;
    if let Some(issuer) = issuers.by_certificate(certificate) {
        let id = &issuer.record.id;
        return Err(Error::invalid(format!(
            "adding issuer (id: {id}) to its own CRL is not allowed; use issuer/{id}/revoke"
        )));
    }

    if let Some(known) = revocation(view, certificate).await? {
        return Ok(Some(known));
    }

    let is_expired = certificate.not_after < now.as_second() + EXPIRY_MARGIN;
    if is_expired && !Config::load(view).await?.allow_expired_cert_revocation {
        return Ok(None);
    }

    record(&view.local(), certificate, issuer_of(&issuers, certificate), now).await.map(Some)
}

/// Revokes the certificate of a lease. It may have expired, or have become an issuer.
pub(crate) async fn revoke_leased(view: &dyn View, now: Timestamp, serial: &Serial) -> Result<()> {
    // One commit revokes several leases, and Consul checks only 32 keys in a commit. A stored
    // certificate never changes, so an unchecked read is safe.
    let Some(stored) = store::get(&PeekView(view), serial).await? else { return Ok(()) };
    let certificate = stored.parse()?;
    if Issuers::load(view).await?.by_certificate(&certificate).is_none() {
        revoke(view, now, &certificate).await?;
    }
    Ok(())
}

/// Stores a revocation in the local or the shared data.
pub(super) async fn record(
    data: &dyn View,
    certificate: &Certificate,
    issuer: Option<&Issuer>,
    now: Timestamp,
) -> Result<Revocation> {
    // One entry that cannot be encoded would break the whole CRL.
    encode::serial_number(&certificate.serial)?;

    let mut journal = Journal::load(data).await?;
    let revocation = journal.add(data, certificate, issuer, now).await?;
    journal.save(data, now)?;
    Ok(revocation)
}

/// Returns an issuer of the mount that has signed a certificate, other than the certificate itself.
pub(super) fn issuer_of<'a>(issuers: &'a Issuers, certificate: &Certificate) -> Option<&'a Issuer> {
    let others = issuers.all.iter().filter(|issuer| issuer.certificate.der != certificate.der);
    others.map(AsRef::as_ref).find(|it: &&Issuer| certificate.is_signed_by(&it.certificate))
}

async fn revoke_any(_: &Pki, cx: Context<'_>, target: Target) -> Result<Reply<Revoked>> {
    let certificate = target.find(cx.view).await?;
    respond(&cx, &certificate).await
}

async fn revoke_with_key(_: &Pki, cx: Context<'_>, input: TargetWithKey) -> Result<Reply<Revoked>> {
    let certificate = input.target.find(cx.view).await?;

    // The check of an RSA key takes milliseconds.
    let public_key = cx.compute(input.private_key, |pem| {
        Ok(Key::from_pem("private_key", pem.expose())?.public_key().to_vec())
    });
    let public_key = public_key.await?;
    if !certificate.is_for_key(&public_key) {
        return Err(Error::invalid("provided private key does not match certificate's public key"));
    }
    respond(&cx, &certificate).await
}

/// Reports whether the caller's `denied_parameters` list a serial number, in any usual spelling.
fn is_denied_serial(cx: &Context<'_>, serial: &Serial) -> bool {
    let path = format!("{}{}", cx.mount.path, cx.path);
    let forbids = |value: Value| cx.grant.forbids(&path, "serial_number", &value);
    // No deny list contains null. So if the rule forbids null, it allows only some serial numbers
    // or none. Such a rule may intend that clients present the certificate, so it protects nothing
    // here.
    if forbids(Value::Null) {
        return false;
    }

    let spellings = [":", "-", ""].map(|separator| serial.to_string().replace(':', separator));
    spellings.into_iter().any(|text| forbids(text.to_uppercase().into()) || forbids(text.into()))
}

/// Revokes a certificate for a client, and returns the reply.
async fn respond(cx: &Context<'_>, certificate: &Certificate) -> Result<Reply<Revoked>> {
    if is_denied_serial(cx, &certificate.serial) {
        return Err(Error::denied());
    }

    let Some(revocation) = revoke(cx.view, cx.now, certificate).await? else {
        return Ok(Reply::warning(format!(
            "certificate with serial {} already expired; refusing to add to CRL",
            certificate.serial
        )));
    };

    // Store a presented certificate, unless its serial number already names another certificate or
    // an issuer.
    if store::get(cx.view, &certificate.serial).await?.is_none()
        && Issuers::load(cx.view).await?.by_serial(&certificate.serial).is_none()
    {
        store::put(cx.view, certificate, &revocation.issuer_id)?;
    }

    let reply = Reply::new(&Revoked {
        revocation_time: revocation.time.as_second(),
        revocation_time_rfc3339: revocation.time.to_string(),
        state: "revoked",
    })?;

    let entries = Journal::load(&cx.view.local()).await?.entries;
    match u64::try_from(Config::load(cx.view).await?.max_crl_entries) {
        Ok(limit) if entries > limit => Ok(reply.with_warning(format!(
            "the CRLs have {entries} entries, and max_crl_entries is {limit}; remove expired ones \
             with tidy_revoked_certs"
        ))),
        _ => Ok(reply),
    }
}

impl Target {
    /// Returns the certificate, if it is stored or signed by an issuer of the mount.
    async fn find(self, view: &dyn View) -> Result<Certificate> {
        let serial_number = self.serial_number.filter(|text| !text.is_empty());
        let certificate = self.certificate.filter(|text| !text.is_empty());

        match (serial_number, certificate) {
            (Some(serial), None) => find_stored(view, &serial).await,
            (None, Some(pem)) => {
                check_presented(view, Certificate::from_pem("certificate", &pem)?).await
            }
            (None, None) => {
                Err(Error::invalid("The serial number or certificate to revoke must be provided."))
            }
            (Some(_), Some(_)) => Err(Error::invalid(
                "Must provide either the certificate or the serial to revoke; not both.",
            )),
        }
    }
}

async fn find_stored(view: &dyn View, text: &str) -> Result<Certificate> {
    let serial = Serial::parse(text.trim()).map_err(|_| unknown_serial(text))?;
    if let Some(stored) = store::get(view, &serial).await? {
        return stored.parse();
    }

    let issuers = Issuers::load(view).await?;
    let issuer = issuers.by_serial(&serial).ok_or_else(|| unknown_serial(text))?;
    Ok(issuer.certificate.clone())
}

fn unknown_serial(text: &str) -> Error {
    let shown = text.escape_debug().take(SHOWN_CHARS_MAX).collect::<String>();
    Error::invalid(format!("certificate with serial {shown} not found."))
}

/// Returns a certificate from a request if the mount has stored it, or one of its issuers has
/// signed it.
async fn check_presented(view: &dyn View, certificate: Certificate) -> Result<Certificate> {
    let issuers = Issuers::load(view).await?;
    match store::get(view, &certificate.serial).await? {
        Some(stored) if stored.certificate.0 == certificate.der => Ok(certificate),
        _ if issuers.all.iter().any(|it| certificate.is_signed_by(&it.certificate)) => {
            Ok(certificate)
        }
        _ => Err(Error::invalid(
            "unable to verify signature on presented cert from any present issuer in this mount; \
             import its issuer first",
        )),
    }
}

async fn revoke_issuer(_: &Pki, cx: Context<'_>, path: IssuerPath) -> Result<Reply<IssuerDetails>> {
    let issuers = Issuers::load(cx.view).await?;
    let issuer = issuers.get(&path.issuer_ref)?;
    if issuer.record.revocation_time.is_some() {
        return Reply::new(&IssuerDetails::of(issuer));
    }

    let id = &issuer.record.id;
    let certificate = &issuer.certificate;
    let parent = issuer_of(&issuers, certificate);
    // Another issuer may have the same certificate with another signature, and be revoked already.
    let time = match issuer_revocation_time(cx.view, certificate).await? {
        Some(time) => time,
        None => record(cx.view, certificate, parent, cx.now).await?.time,
    };

    let mut records = Records::load(cx.view).await?;
    records.revoke(id, time);
    records.save(cx.view, cx.now)?;

    let mut reply = Reply::new(&IssuerDetails::of(Issuers::try_from(records)?.get(id)?))?;
    if parent.is_none() {
        let advice = if certificate.is_signed_by(certificate) {
            "This issuer is self-signed, so no CRL lists it. Remove it from the trust stores."
        } else {
            "The CA that signed this issuer is not in the mount. Revoke the issuer there too."
        };
        reply = reply.with_warning(advice);
    }
    if issuers.default_id == *id {
        reply = reply.with_warning(
            "This issuer is the default issuer, and issues no more certificates. Choose another \
             one in config/issuers.",
        );
    }
    Ok(reply)
}

async fn list(_: &Pki, cx: Context<'_>, paging: Paging) -> Result<Reply<Keys>> {
    let after = paging.after.to_ascii_lowercase().replace(':', "-");
    let limit = paging.limit();
    let mut names = REVOKED.page(&cx.view.local(), &after, limit).await?.keys;
    names.extend(REVOKED.page(cx.view, &after, limit).await?.keys);

    names.sort();
    names.dedup();
    if limit > 0 {
        names.truncate(limit);
    }
    Ok(Reply::keys(names.iter().map(|name| name.replace('-', ":")).collect()))
}
