//! CRLs with content from the client: `resign-crls` and `sign-revocation-list`.

use std::collections::{BTreeMap, BTreeSet};

use logical::{FieldType, resembles_date};
use sdk::{Base64, Context, DurationText, Error, JsonSchema, Reply, Result, Routes, Writes};
use serde::{
    Deserialize, Deserializer,
    de::{DeserializeOwned, Error as _},
};
use serde_json::Value;
use x509_cert::{
    crl::CertificateList,
    der::{Decode, asn1::OctetString},
};

use super::{
    config,
    encode::{CRL_NUMBER, DELTA_CRL_INDICATOR, Draft, PEM_LABEL, Revoked},
    read::CrlText,
};
use crate::{
    Pki,
    issuers::{Issuers, Signer, Usage},
    x509::{self, Extension, Serial},
};

/// Maximum number of CRLs in one request.
const CRLS_MAX: usize = 64;
/// Maximum number of extensions of a CRL, and of one of its entries.
const EXTENSIONS_MAX: usize = 32;

#[derive(Deserialize, JsonSchema)]
struct Common {
    /// Name or ID of the issuer, or "default".
    issuer_ref: String,
    /// Number of the new CRL.
    #[serde(default)]
    crl_number: u64,
    /// For a delta CRL, the number of its complete CRL. The default, -1, makes a complete CRL.
    delta_crl_base_number: Option<i64>,
    /// How long the new CRL is valid. The default is 72 hours.
    next_update: Option<DurationText>,
    /// "pem" (the default), or "der" for base64-encoded DER.
    #[schemars(extend("x-ignores-null" = true))]
    format: Option<String>,
}

#[derive(Deserialize, JsonSchema)]
struct Resign {
    #[serde(flatten)]
    common: Common,
    /// CRLs in PEM format that the issuer has signed, such as those of several clusters.
    #[serde(default)]
    crls: Vec<String>,
}

#[derive(Deserialize, JsonSchema)]
struct SignList {
    #[serde(flatten)]
    common: Common,
    /// The entries of the CRL.
    #[serde(default, deserialize_with = "list_or_item")]
    revoked_certs: Vec<GivenEntry>,
    /// Additional extensions of the CRL.
    #[serde(default, deserialize_with = "list_or_item")]
    extensions: Vec<GivenExtension>,
}

/// Reads a list of objects. As in Vault, a single object is a list with one item.
fn list_or_item<'de, D: Deserializer<'de>, T: DeserializeOwned>(
    deserializer: D,
) -> std::result::Result<Vec<T>, D::Error> {
    let list = match Value::deserialize(deserializer)? {
        item @ Value::Object(_) => Value::Array(vec![item]),
        other => other,
    };
    serde_json::from_value(list).map_err(D::Error::custom)
}

#[derive(Deserialize, JsonSchema)]
struct GivenEntry {
    /// Serial number in hexadecimal, with or without colons or hyphens.
    serial_number: Value,
    /// Revocation time, in RFC 3339 format or in Unix seconds.
    revocation_time: Value,
    /// Extensions of the entry.
    extensions: Option<Vec<GivenExtension>>,
}

#[derive(Deserialize, JsonSchema)]
struct GivenExtension {
    /// OID of the extension.
    id: String,
    /// Whether a client must reject the CRL if it does not know the extension.
    #[serde(default)]
    critical: Value,
    /// Extension value, as base64-encoded DER.
    value: Base64,
}

pub(super) fn routes(routes: &mut Routes<Pki>) {
    routes
        .at("issuer/:issuer_ref/resign-crls", "Combines several CRLs of an issuer into one.")
        .write(resign)
        .writes(Writes::Nothing);
    routes
        .at("issuer/:issuer_ref/sign-revocation-list", "Signs a CRL with the given entries.")
        .write(sign_list)
        .writes(Writes::Nothing);
}

impl Common {
    /// Returns a CRL without entries.
    async fn draft(&self, cx: &Context<'_>) -> Result<Draft> {
        let validity = match &self.next_update {
            Some(text) => config::seconds("next_update", text)?,
            None => 72 * 3600,
        };
        if validity == 0 {
            return Err(Error::invalid("next_update parameter must be greater than 0"));
        }

        let base = self.delta_crl_base_number.unwrap_or(-1);
        if base < -1 {
            return Err(Error::invalid("delta_crl_base_number parameter must be -1 or greater"));
        }

        let issuers = Issuers::load(cx.view).await?;
        Ok(Draft {
            signer: Signer::load(cx.view, &issuers, &self.issuer_ref, Usage::CrlSigning).await?,
            number: self.crl_number,
            base_number: u64::try_from(base).ok(),
            this_update: cx.now.as_second(),
            next_update: cx.now.as_second() + validity,
            revoked: Vec::new(),
            extensions: Vec::new(),
        })
    }

    async fn sign(&self, cx: &Context<'_>, draft: Draft) -> Result<Reply<CrlText>> {
        let text = match self.format.as_deref().unwrap_or("pem").to_ascii_lowercase().as_str() {
            "pem" => CrlText::pem,
            "der" => CrlText::base64,
            _ => return Err(Error::invalid("format must be \"pem\" or \"der\"")),
        };
        Reply::new(&text(&cx.compute(draft, Draft::sign).await?))
    }
}

async fn resign(_: &Pki, cx: Context<'_>, input: Resign) -> Result<Reply<CrlText>> {
    if input.crls.len() > CRLS_MAX {
        return Err(Error::invalid(format!("crls must have at most {CRLS_MAX} CRLs")));
    }

    let mut draft = input.common.draft(&cx).await?;
    let public_key = draft.signer.issuer.certificate.public_key.clone();
    let merged = cx.compute((input.crls, public_key), |(crls, key)| merge(crls, key)).await?;
    for (serial, &time) in &merged.times {
        draft.revoked.push(Revoked { serial: serial.clone(), time, extensions: Vec::new() });
    }

    let reply = input.common.sign(&cx, draft).await?;
    Ok(match merged.differences {
        0 => reply,
        count => reply.with_warning(format!(
            "{count} entries repeat a serial number with another time; the CRL has the oldest time"
        )),
    })
}

/// The entries of several CRLs.
#[derive(Default)]
struct Merged {
    /// The oldest revocation time of each serial number.
    times: BTreeMap<Serial, i64>,
    /// Number of entries that repeat a serial number with another time.
    differences: usize,
}

/// Verifies CRLs with the public key of their issuer, and collects their entries.
fn merge(crls: &[String], public_key: &[u8]) -> Result<Merged> {
    let mut merged = Merged::default();
    for (index, pem) in crls.iter().enumerate() {
        let crl = verified_crl(pem, public_key)
            .map_err(|why| Error::invalid(format!("CRL index: {index} {why}")))?;

        for entry in crl.tbs_cert_list.revoked_certificates.unwrap_or_default() {
            let time = entry.revocation_date.to_unix_duration().as_secs().cast_signed();
            let serial = Serial::from_bytes(entry.serial_number.as_bytes());
            let oldest = merged.times.entry(serial).or_insert(time);
            merged.differences += usize::from(*oldest != time);
            *oldest = time.min(*oldest);
        }
    }
    Ok(merged)
}

/// Parses a CRL and verifies its signature. The error says what is wrong with the CRL.
fn verified_crl(pem: &str, public_key: &[u8]) -> Result<CertificateList, &'static str> {
    let blocks = keypair::pem::blocks(pem.as_bytes()).unwrap_or_default();
    let der = match blocks.as_slice() {
        [block] if block.label == PEM_LABEL => &block.der,
        _ => return Err("must be exactly one PEM block of the type X509 CRL"),
    };

    let crl = CertificateList::from_der(der).map_err(|_| "is not a valid CRL")?;
    if !x509::is_signed_by(der, public_key) {
        return Err("was not signed by requested issuer");
    }
    Ok(crl)
}

async fn sign_list(_: &Pki, cx: Context<'_>, input: SignList) -> Result<Reply<CrlText>> {
    let mut draft = input.common.draft(&cx).await?;
    draft.extensions = extensions(input.extensions)?;

    let mut seen = BTreeSet::new();
    for entry in input.revoked_certs {
        let serial = serial(&entry.serial_number)?;
        if !seen.insert(serial.clone()) {
            let text = format!("duplicate serial number: {serial}; remove it from revoked_certs");
            return Err(Error::invalid(text));
        }

        let time = time(&entry.revocation_time)?;
        let extensions = extensions(entry.extensions.unwrap_or_default())?;
        draft.revoked.push(Revoked { serial, time, extensions });
    }

    let date = draft.revoked.iter().map(|entry| entry.time).find(|time| resembles_date(*time));
    let warning = date.map(|date| {
        format!(
            "the revocation_time {date} counts as seconds since 1970; write a date like \
             2030-12-31T00:00:00Z"
        )
    });
    Ok(input.common.sign(&cx, draft).await?.with_warnings(warning))
}

/// Returns a string, or the digits of a number.
fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

fn serial(value: &Value) -> Result<Serial> {
    let bytes = hex::decode(text(value).replace([':', '-', '.', ' '], "")).ok();
    // A serial number of 20 bytes may have a further byte for its sign.
    let bytes = bytes.filter(|bytes| (1..=21).contains(&bytes.len())).ok_or_else(|| {
        Error::invalid("a serial_number in revoked_certs must have 1 to 20 bytes in hexadecimal")
    })?;
    Ok(Serial::from_bytes(&bytes))
}

fn time(value: &Value) -> Result<i64> {
    let text = text(value);
    let seconds = text.parse().or_else(|_| x509::parse_time("revocation_time", &text))?;
    x509::time(seconds).map_err(|_| {
        Error::invalid(
            "a revocation_time must be between the years 1970 and 9999, and a number counts as \
             seconds since 1970; write a date like 2030-12-31T00:00:00Z",
        )
    })?;
    Ok(seconds)
}

fn extensions(given: Vec<GivenExtension>) -> Result<Vec<Extension>> {
    if given.len() > EXTENSIONS_MAX {
        return Err(Error::invalid(format!("extensions must have at most {EXTENSIONS_MAX} items")));
    }

    let mut extensions: Vec<Extension> = Vec::new();
    for extension in given {
        let extn_id = x509::parse_oid("extensions", &extension.id)?;
        let invalid = |why: &str| Error::invalid(format!("the extension {extn_id} {why}"));
        if [x509::oid::AUTHORITY_KEY_ID, CRL_NUMBER, DELTA_CRL_INDICATOR].contains(&extn_id) {
            return Err(invalid("is reserved, because the server writes it; leave it out"));
        }
        if extensions.iter().any(|known| known.extn_id == extn_id) {
            return Err(invalid("is given twice; remove one"));
        }

        let critical = !extension.critical.is_null()
            && FieldType::Bool
                .convert(&extension.critical)
                .map_err(|_| invalid("needs true or false in critical"))?
                == true;
        let extn_value = OctetString::new(extension.value.0).map_err(|_| invalid("is too long"))?;
        extensions.push(Extension { extn_id, critical, extn_value });
    }
    Ok(extensions)
}
