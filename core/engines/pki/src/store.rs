//! The store of issued certificates, and the endpoints that read and list them.
//!
//! Certificates are local data. The roots that the mount has generated are not in the store, but the
//! endpoints show them too, as Vault does.

use std::collections::BTreeMap;

use sdk::{
    Base64, Collection, Context, Error, JsonSchema, Keys, Paging, PathAuth, Reply, Result, Routes,
    View, Warning,
};
use serde::{Deserialize, Serialize};

use crate::{
    Pki, crl,
    issuers::Issuers,
    x509::{self, Certificate, KeySpec, Serial},
};

/// The certificates, by [`Serial::key`].
pub(crate) const CERTS: Collection<Stored> = Collection::new("certs/");

/// Maximum number of certificates in one response of `certs/detailed`.
const DETAILS_MAX: usize = 10_000;
/// Maximum number of DNS names of one certificate in `certs/detailed`.
const DNS_NAMES_MAX: usize = 5;

/// An issued certificate.
#[derive(Clone, Deserialize, Serialize)]
pub(crate) struct Stored {
    /// The certificate in DER.
    pub(crate) certificate: Base64,
    /// ID of the issuer that has signed the certificate; empty if it is unknown.
    #[serde(default)]
    pub(crate) issuer_id: String,
    /// End of the validity in Unix seconds, so that tidy need not parse the certificate.
    pub(crate) not_after: i64,
}

#[derive(Deserialize, JsonSchema)]
struct BySerial {
    /// Serial number in hexadecimal, with colons or hyphens between the bytes.
    serial: String,
}

#[derive(JsonSchema, Serialize)]
struct Found {
    /// The certificate in PEM format.
    certificate: String,
    /// Revocation time in Unix seconds, or 0.
    revocation_time: i64,
    /// Revocation time in RFC 3339 format, or an empty string.
    revocation_time_rfc3339: String,
    /// ID of the issuer of a revoked certificate.
    #[serde(skip_serializing_if = "Option::is_none")]
    issuer_id: Option<String>,
    /// Identifier of the key that signed the certificate.
    authority_key_id: String,
}

#[derive(JsonSchema, Serialize)]
struct Detailed {
    /// Serial numbers.
    keys: Vec<String>,
    /// Names and validity of each certificate, by its serial number.
    key_info: BTreeMap<String, Details>,
}

#[derive(JsonSchema, Serialize)]
struct Details {
    /// Common name of the subject.
    common_name: String,
    /// The first five DNS names.
    dns_names: Vec<String>,
    /// Distinguished name of the issuer.
    issuer: String,
    /// Key type.
    key_type: &'static str,
    /// Key size; 0 for Ed25519.
    key_bits: u16,
    /// Start of the validity period, in RFC 3339 format.
    not_before: String,
    /// End of the validity period, in RFC 3339 format.
    not_after: String,
}

impl Stored {
    /// Parses the certificate.
    pub(crate) fn parse(&self) -> Result<Certificate> {
        Certificate::from_der(&self.certificate.0)
            .map_err(|error| Error::internal(format!("a stored certificate is corrupt: {error}")))
    }
}

impl Details {
    fn of(certificate: &Certificate) -> Self {
        let mut dns_names = certificate.alt_names().map(|names| names.dns).unwrap_or_default();
        dns_names.truncate(DNS_NAMES_MAX);
        let key = KeySpec::of_public(&certificate.public_key).ok();
        Self {
            common_name: certificate.common_name(),
            dns_names,
            issuer: certificate.issuer.to_string(),
            key_type: key.map_or("unknown", |key| key.kind.as_str()),
            key_bits: key.map_or(0, |key| key.bits),
            not_before: x509::format_time(certificate.not_before),
            not_after: x509::format_time(certificate.not_after),
        }
    }
}

/// Adds the endpoints. They must follow `cert/ca` and `cert/crl`, which `cert/:serial` also matches.
pub(crate) fn routes(routes: &mut Routes<Pki>) {
    routes.at("certs", "Lists the serial numbers of the stored certificates.").list(list);
    routes
        .at("certs/detailed", "Lists the stored certificates with their names and expiry.")
        // A `deny` for `certs` or for `cert/<serial>` also applies to the same data in this list.
        .reaches(&["certs"])
        .reaches_from("certs/detailed/:serial", &["cert/:serial"])
        .list(list_detailed);

    routes
        .at("cert/:serial", "Returns a certificate and its revocation time.")
        .auth(PathAuth::None)
        .read(read);
    routes
        .at("cert/:serial/raw", "Returns a certificate as a DER file.")
        .auth(PathAuth::None)
        .read(read_der);
    routes
        .at("cert/:serial/raw/pem", "Returns a certificate as a PEM file.")
        .auth(PathAuth::None)
        .read(read_pem);
}

/// Stores a certificate in the local data of the mount's `view`.
pub(crate) fn put(view: &dyn View, certificate: &Certificate, issuer_id: &str) -> Result<()> {
    let stored = Stored {
        certificate: Base64(certificate.der.clone()),
        issuer_id: issuer_id.to_owned(),
        not_after: certificate.not_after,
    };
    CERTS.put(&view.local(), &certificate.serial.key(), &stored)
}

/// Reads a certificate from the local data of the mount's `view`.
pub(crate) async fn get(view: &dyn View, serial: &Serial) -> Result<Option<Stored>> {
    CERTS.get(&view.local(), &serial.key()).await
}

/// Returns a stored certificate or a generated root.
async fn find(view: &dyn View, serial: &str) -> Result<Option<Certificate>> {
    let serial = Serial::parse(serial)?;
    if let Some(stored) = get(view, &serial).await? {
        return stored.parse().map(Some);
    }

    let issuers = Issuers::load(view).await?;
    let root = issuers.generated().find(|root| root.certificate.serial == serial);
    Ok(root.map(|root| root.certificate.clone()))
}

/// Returns at most `limit` serial numbers after `after`, or all if `limit` is 0.
async fn serials(view: &dyn View, after: &str, limit: usize) -> Result<Vec<String>> {
    let after = after.to_ascii_lowercase().replace(':', "-");
    let mut keys = CERTS.page(&view.local(), &after, limit).await?.keys;

    let issuers = Issuers::load(view).await?;
    let roots = issuers.generated().map(|root| root.certificate.serial.key());
    keys.extend(roots.filter(|key| *key > after));

    keys.sort();
    keys.dedup();
    if limit > 0 {
        keys.truncate(limit);
    }
    Ok(keys.into_iter().map(|key| key.replace('-', ":")).collect())
}

async fn list(_: &Pki, cx: Context<'_>, paging: Paging) -> Result<Reply<Keys>> {
    serials(cx.view, &paging.after, paging.limit()).await.map(Reply::keys)
}

async fn list_detailed(_: &Pki, cx: Context<'_>, paging: Paging) -> Result<Reply<Detailed>> {
    // Without a usable limit, one extra serial number shows that the list is cut off.
    let is_limited = (1..=DETAILS_MAX).contains(&paging.limit());
    let limit = if is_limited { paging.limit() } else { DETAILS_MAX + 1 };
    let listed = serials(cx.view, &paging.after, limit).await?;

    let view: &dyn View = &logical::PeekView(cx.view);
    let details = sdk::read_each(listed.iter().take(DETAILS_MAX), |serial| async move {
        logical::budget::spend(1).await;
        // Tidy may have removed the certificate since the listing.
        Ok(find(view, serial).await?.map(|it| (serial.clone(), Details::of(&it))))
    });
    let key_info: BTreeMap<_, _> = details.await?.into_iter().collect();

    let keys: Vec<String> = key_info.keys().cloned().collect();
    let detailed = if keys.is_empty() { None } else { Some(Detailed { keys, key_info }) };
    let reply = Reply::found(detailed)?;
    if listed.len() <= DETAILS_MAX {
        return Ok(reply);
    }

    Ok(reply.with_warning(Warning::in_body(format!(
        "The list ends after {DETAILS_MAX} certificates. Pass the last serial number as \
         \"after\" to get the next ones."
    ))))
}

async fn read(_: &Pki, cx: Context<'_>, input: BySerial) -> Result<Reply<Found>> {
    let Some(certificate) = find(cx.view, &input.serial).await? else { return Ok(Reply::none()) };
    let revocation = crl::revocation(cx.view, &certificate).await?;
    let time = revocation.as_ref().map(|revocation| revocation.time);

    Reply::new(&Found {
        certificate: certificate.pem(),
        revocation_time: time.map_or(0, |time| time.as_second()),
        revocation_time_rfc3339: time.map(|time| time.to_string()).unwrap_or_default(),
        issuer_id: revocation.map(|revocation| revocation.issuer_id).filter(|id| !id.is_empty()),
        authority_key_id: x509::hex_colons(&certificate.authority_key_id().unwrap_or_default()),
    })
}

async fn read_der(_: &Pki, cx: Context<'_>, input: BySerial) -> Result<Reply> {
    let der = find(cx.view, &input.serial).await?.map(|certificate| certificate.der);
    Ok(file("application/pkix-cert", der))
}

async fn read_pem(_: &Pki, cx: Context<'_>, input: BySerial) -> Result<Reply> {
    let pem = find(cx.view, &input.serial).await?.map(|certificate| certificate.pem().into_bytes());
    Ok(file("application/pem-certificate-chain", pem))
}

/// Returns a file. As in Vault, a missing one has the status 204.
fn file(content_type: &str, content: Option<Vec<u8>>) -> Reply {
    let status = if content.is_some() { 200 } else { 204 };
    Reply::raw(status, content_type, content.unwrap_or_default())
}
