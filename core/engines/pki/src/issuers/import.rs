//! The import of issuers and keys from a PEM bundle.

use std::collections::BTreeMap;

use logical::PeekView;
use sdk::{Context, Error, JsonSchema, Reply, Result, Sensitive};
use serde::{Deserialize, Serialize};

use super::{Records, defaults::KEYLESS_DEFAULT, request::NO_URLS};
use crate::{
    Pki, crl,
    x509::{Certificate, Key, Scheme, pem_blocks},
};

/// Maximum number of certificates in one bundle.
const CERTIFICATES_MAX: usize = 64;
/// Maximum number of keys in one bundle. They must fit into one commit on each storage.
const KEYS_MAX: usize = 16;
/// Size below which a text cannot be a PEM block.
const PEM_BYTES_MIN: usize = 75;

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(super) struct Input {
    /// CA certificates in PEM format, and unencrypted private keys if the endpoint accepts keys.
    pem_bundle: Sensitive,
    /// The same as `pem_bundle`, but only for certificates.
    #[schemars(extend("x-stands-for" = "pem_bundle"))]
    certificate: Sensitive,
}

/// The IDs of what the bundle contains. An empty list is `null`, as in Vault.
#[derive(Default, JsonSchema, Serialize)]
pub(super) struct Imported {
    /// Each issuer's key ID, or an empty string.
    mapping: BTreeMap<String, String>,
    imported_issuers: Option<Vec<String>>,
    imported_keys: Option<Vec<String>>,
    existing_issuers: Option<Vec<String>>,
    existing_keys: Option<Vec<String>>,
}

#[derive(Default)]
struct Bundle {
    certificates: Vec<Certificate>,
    keys: Vec<Key>,
}

impl Bundle {
    fn parse(field: &str, text: &str, takes_keys: bool) -> Result<Self> {
        let refuse = |why: &str| Err(Error::invalid(format!("{field}: {why}")));
        let mut bundle = Self::default();
        for block in pem_blocks(field, text)? {
            match block.label.as_str() {
                label if Certificate::is_label(label) => {
                    let place = format!("{field}, certificate {}", bundle.certificates.len() + 1);
                    let named = |error: Error| Error::invalid(format!("{place}: {}", error.public));
                    bundle.certificates.push(ca_certificate(&block.der).map_err(named)?);
                }
                // OpenSSL and other CAs put these blocks beside keys and certificates.
                "EC PARAMETERS" | "X509 CRL" | "CRL" => {}
                label if !label.ends_with("PRIVATE KEY") => {
                    return refuse(&format!("remove the block {label:?}, which is no certificate"));
                }
                _ if !takes_keys => {
                    return Err(Error::invalid(
                        "private keys found in the PEM bundle but not allowed by the path; use \
                         /issuers/import/bundle",
                    ));
                }
                _ if block.is_encrypted => {
                    return refuse("a key has a passphrase; remove it with \"openssl pkey\"");
                }
                _ => bundle.keys.push(Key::from_der(field, &block.der)?),
            }
            if bundle.certificates.len() > CERTIFICATES_MAX || bundle.keys.len() > KEYS_MAX {
                let limits = format!("{CERTIFICATES_MAX} certificates and {KEYS_MAX} keys");
                return refuse(&format!("the limit is {limits}; split the bundle"));
            }
        }
        match bundle.certificates.is_empty() && bundle.keys.is_empty() {
            true => refuse("no certificate or key was found; send them in PEM format"),
            false => Ok(bundle),
        }
    }
}

pub(super) fn ca_certificate(der: &[u8]) -> Result<Certificate> {
    let certificate = Certificate::from_der(der)?;
    if !certificate.is_ca() {
        return Err(Error::invalid("Refusing to import non-CA certificate; remove it"));
    }
    certificate.check_form()?;
    certificate.name_constraints()?;
    Ok(certificate)
}

pub(super) async fn bundle(engine: &Pki, cx: Context<'_>, input: Input) -> Result<Reply<Imported>> {
    import(engine, cx, input, true).await
}

pub(super) async fn certificates(
    engine: &Pki,
    cx: Context<'_>,
    input: Input,
) -> Result<Reply<Imported>> {
    import(engine, cx, input, false).await
}

async fn import(
    engine: &Pki,
    cx: Context<'_>,
    input: Input,
    takes_keys: bool,
) -> Result<Reply<Imported>> {
    let source = match (input.pem_bundle.expose(), input.certificate.expose()) {
        ("", "") => Err("'pem_bundle' and 'certificate' parameters were empty"),
        (text, "") | ("", text) if text.len() < PEM_BYTES_MIN => Err(
            "provided data for import was too short; perhaps a path was passed to the API rather \
             than the contents of a PEM file",
        ),
        (_, "") => Ok(("pem_bundle", input.pem_bundle.clone(), takes_keys)),
        ("", _) => Ok(("certificate", input.certificate.clone(), false)),
        _ => Err("pem_bundle and certificate are both set; send only one of them"),
    };
    let source = source.map_err(Error::invalid)?;
    let bundle = cx.compute(source, |it| Bundle::parse(it.0, it.1.expose(), it.2)).await?;
    let mut records = Records::load(cx.view).await?;
    let first_new = records.issuers.len();
    let imported = add(&cx, &bundle, &mut records)?;
    records.link(&cx, first_new).await?;
    let mut reply = Reply::new(&imported)?;

    // An issuer that was revoked before its deletion stays revoked.
    let mut revoked = Vec::new();
    for issuer in records.issuers.iter().skip(first_new) {
        let certificate = Certificate::from_der(&issuer.certificate.0)?;
        // A commit cannot check a key for each certificate. But a revocation also changes the records.
        if let Some(time) = crl::issuer_revocation_time(&PeekView(cx.view), &certificate).await? {
            revoked.push((issuer.id.clone(), time));
        }
    }
    for (id, time) in revoked {
        records.revoke(&id, time);
        reply =
            reply.with_warning(format!("the issuer {id} is revoked, and issues no certificates"));
    }

    for Certificate { serial, public_key, .. } in &bundle.certificates {
        if let Err(error) = Scheme::default().for_issuer(public_key) {
            reply = reply.with_warning(format!("certificate {serial}: {}", error.public));
        }
    }

    let new = records.issuers.iter().skip(first_new);
    let signing = new.filter(|it| !it.key_id.is_empty() && it.revocation_time.is_none());
    match signing.map(|it| it.id.clone()).collect::<Vec<_>>().as_slice() {
        [only] if records.default_follows_latest_issuer => records.default_issuer.clone_from(only),
        [_, _, ..] => {
            let text = "several new issuers have a key; check the default in config/issuers";
            reply = reply.with_warning(text);
        }
        _ => {}
    }
    if imported.mapping.get(&records.default_issuer).is_some_and(String::is_empty) {
        reply = reply.with_warning(KEYLESS_DEFAULT);
    }
    records.publish(engine, &cx)?;
    Ok(if records.urls.is_empty() { reply.with_warning(NO_URLS) } else { reply })
}

/// Adds the keys and then the certificates that the mount lacks.
fn add(cx: &Context<'_>, bundle: &Bundle, records: &mut Records) -> Result<Imported> {
    let mut result = Imported::default();
    for key in &bundle.keys {
        let (record, is_new) = records.add_key(cx.view, key, "")?;
        let list = if is_new { &mut result.imported_keys } else { &mut result.existing_keys };
        list.get_or_insert_default().push(record.id);
    }
    for certificate in &bundle.certificates {
        let known = records.issuers.iter().find(|it| it.certificate.0 == certificate.der).cloned();
        let (list, issuer) = match known {
            Some(issuer) => (&mut result.existing_issuers, issuer),
            None => {
                let issuer = records.add_issuer(&crypto::random::uuid(), certificate).clone();
                (&mut result.imported_issuers, issuer)
            }
        };
        list.get_or_insert_default().push(issuer.id.clone());
        result.mapping.insert(issuer.id, issuer.key_id);
    }
    Ok(result)
}
