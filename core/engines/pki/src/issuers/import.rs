//! The import of issuers and keys from a PEM bundle.

use std::collections::BTreeMap;

use logical::PeekView;
use sdk::{Context, Error, JsonSchema, Reply, Result, Sensitive};
use serde::{Deserialize, Serialize};

use super::{Records, defaults::KEYLESS_DEFAULT, records::AddedKey, request::NO_URLS};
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

/// Whether a PEM text may contain private keys.
#[derive(Clone, Copy, Eq, PartialEq)]
enum PrivateKeys {
    Accepted,
    Refused,
}

/// The parameter from which a request imports.
#[derive(PartialEq)]
struct Source {
    field: &'static str,
    text: Sensitive,
    private_keys: PrivateKeys,
}

impl Input {
    /// Returns the only parameter that is set. `private_keys` is the rule of the endpoint.
    fn source(&self, private_keys: PrivateKeys) -> Result<Source> {
        match (self.pem_bundle.expose(), self.certificate.expose()) {
            ("", "") => Err(Error::invalid("'pem_bundle' and 'certificate' parameters were empty")),
            (text, "") | ("", text) if text.len() < PEM_BYTES_MIN => Err(Error::invalid(
                "provided data for import was too short; perhaps a path was passed to the API \
                 rather than the contents of a PEM file",
            )),
            (_, "") => {
                Ok(Source { field: "pem_bundle", text: self.pem_bundle.clone(), private_keys })
            }
            ("", _) => Ok(Source {
                field: "certificate",
                text: self.certificate.clone(),
                private_keys: PrivateKeys::Refused,
            }),
            _ => Err(Error::invalid(
                "pem_bundle and certificate are both set; send only one of them",
            )),
        }
    }
}

#[derive(Default)]
struct Bundle {
    certificates: Vec<Certificate>,
    keys: Vec<Key>,
}

impl Bundle {
    fn parse(source: &Source) -> Result<Self> {
        let field = source.field;
        let refuse = |why: &str| Err(Error::invalid(format!("{field}: {why}")));

        let mut bundle = Self::default();
        for block in pem_blocks(field, source.text.expose())? {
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
                _ if source.private_keys == PrivateKeys::Refused => {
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

        if bundle.certificates.is_empty() && bundle.keys.is_empty() {
            return refuse("no certificate or key was found; send them in PEM format");
        }
        Ok(bundle)
    }
}

/// Parses a certificate, and checks that it can be an issuer.
pub(super) fn ca_certificate(der: &[u8]) -> Result<Certificate> {
    let certificate = Certificate::from_der(der)?;
    if !certificate.is_ca() {
        return Err(Error::invalid("Refusing to import non-CA certificate; remove it"));
    }
    certificate.check_form()?;
    // Malformed constraints would later fail the loading of all issuers.
    certificate.name_constraints()?;
    Ok(certificate)
}

pub(super) async fn bundle(engine: &Pki, cx: Context<'_>, input: Input) -> Result<Reply<Imported>> {
    import(engine, cx, input, PrivateKeys::Accepted).await
}

pub(super) async fn certificates(
    engine: &Pki,
    cx: Context<'_>,
    input: Input,
) -> Result<Reply<Imported>> {
    import(engine, cx, input, PrivateKeys::Refused).await
}

async fn import(
    engine: &Pki,
    cx: Context<'_>,
    input: Input,
    private_keys: PrivateKeys,
) -> Result<Reply<Imported>> {
    let bundle = cx.compute(input.source(private_keys)?, Bundle::parse).await?;

    let mut records = Records::load(cx.view).await?;
    let first_new = records.issuers.len();
    let imported = add(&cx, &bundle, &mut records)?;
    // Find out which issuers have signed which, for their chains.
    records.link(&cx, first_new).await?;
    let mut reply = Reply::new(&imported)?;

    // An issuer that was revoked before its deletion stays revoked.
    let mut revoked = Vec::new();
    for issuer in records.issuers.iter().skip(first_new) {
        let certificate = Certificate::from_der(&issuer.certificate.0)?;
        // A commit cannot check one read for each certificate. The unchecked read is safe, because
        // a concurrent revocation also changes `records`, which the commit checks.
        if let Some(time) = crl::issuer_revocation_time(&PeekView(cx.view), &certificate).await? {
            revoked.push((issuer.id.clone(), time));
        }
    }
    for (id, time) in revoked {
        records.revoke(&id, time);
        reply =
            reply.with_warning(format!("the issuer {id} is revoked, and issues no certificates"));
    }

    // Warn of each certificate whose key has parameters with which the engine cannot sign.
    for Certificate { serial, public_key, .. } in &bundle.certificates {
        if let Err(error) = Scheme::default().for_issuer(public_key) {
            reply = reply.with_warning(format!("certificate {serial}: {}", error.public));
        }
    }

    let new = records.issuers.iter().skip(first_new);
    let signing = new.filter(|it| !it.key_id.is_empty() && it.revocation_time.is_none());
    let signing_ids: Vec<_> = signing.map(|it| it.id.clone()).collect();
    match signing_ids.as_slice() {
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

    records.save_with_metrics(engine, &cx)?;
    Ok(if records.urls.is_empty() { reply.with_warning(NO_URLS) } else { reply })
}

/// Adds the keys and then the certificates that the mount lacks.
fn add(cx: &Context<'_>, bundle: &Bundle, records: &mut Records) -> Result<Imported> {
    let mut result = Imported::default();
    for key in &bundle.keys {
        let AddedKey { record, is_new } = records.add_key(cx.view, key, "")?;
        let list = if is_new { &mut result.imported_keys } else { &mut result.existing_keys };
        list.get_or_insert_default().push(record.id);
    }

    for certificate in &bundle.certificates {
        let known = records.issuers.iter().find(|it| it.certificate.0 == certificate.der).cloned();
        let list = if known.is_some() {
            &mut result.existing_issuers
        } else {
            &mut result.imported_issuers
        };
        let issuer = match known {
            Some(issuer) => issuer,
            None => records.add_issuer(&crypto::random::uuid(), certificate).clone(),
        };

        list.get_or_insert_default().push(issuer.id.clone());
        result.mapping.insert(issuer.id, issuer.key_id);
    }
    Ok(result)
}
