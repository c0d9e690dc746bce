//! The parameters that roots, intermediates and their signing requests have in common.

use std::time::Duration;

use sdk::{Context, Error, JsonSchema, Reason, Result, Seconds, Warning};
use serde::{Deserialize, Serialize};

use super::{
    DEFAULT, Records,
    keys::{CaKey, NewKey},
    signer::private_key,
};
use crate::{
    output::{Format, KeyFormat},
    roles::check_texts,
    x509::{
        self, AltNames, Constraints, Csr, Key, KeyUsage, Name, NameLimits, OtherName, Subject,
        Template,
    },
};

pub(super) const NO_URLS: &str = "this mount has no URLs for its issuers, CRLs and OCSP, so clients \
                                  cannot check revocations; set them in config/urls";

/// Time by which a certificate is backdated, for clients whose clocks are late.
const BACKDATING: Seconds = Seconds(30);
/// Maximum number of alternative names of a CA.
const ALT_NAMES_MAX: usize = 256;

/// The names of a CA.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(super) struct Names {
    /// Common name of the subject.
    pub(super) common_name: String,
    /// DNS and email SANs, separated by commas.
    #[schemars(extend("format" = "comma-separated"))]
    alt_names: String,
    /// IP SANs.
    ip_sans: Vec<String>,
    /// URI SANs.
    uri_sans: Vec<String>,
    /// Other SANs, each in the form `<oid>;UTF8:<value>`.
    other_sans: Vec<String>,
    /// Whether to exclude the common name from the SANs.
    exclude_cn_from_sans: bool,
    /// The subject's `serialNumber` attribute. This is not the certificate's serial number.
    pub(super) serial_number: String,
    /// Organizational units of the subject.
    ou: Vec<String>,
    /// Organizations of the subject.
    organization: Vec<String>,
    /// Countries of the subject.
    country: Vec<String>,
    /// Localities of the subject.
    locality: Vec<String>,
    /// Provinces of the subject.
    province: Vec<String>,
    /// Street addresses of the subject.
    street_address: Vec<String>,
    /// Postal codes of the subject.
    postal_code: Vec<String>,
}

impl Names {
    pub(super) fn subject(&self) -> Result<Name> {
        self.attributes().to_name()
    }

    /// Returns the parameters with a name that a CSR lacks, apart from the common name.
    pub(super) fn missing_in(&self, csr: &Csr) -> Vec<&'static str> {
        let mut missing = self.attributes().missing_in(&csr.subject);
        missing.extend(csr.alt_names.lacks(&self.alt_names, &self.ip_sans, &self.uri_sans));
        missing
    }

    fn attributes(&self) -> Subject {
        Subject {
            common_name: self.common_name.clone(),
            serial_number: self.serial_number.clone(),
            country: self.country.clone(),
            province: self.province.clone(),
            locality: self.locality.clone(),
            street_address: self.street_address.clone(),
            postal_code: self.postal_code.clone(),
            organization: self.organization.clone(),
            ou: self.ou.clone(),
            user_ids: Vec::new(),
        }
    }

    pub(super) fn alt_names(&self) -> Result<AltNames> {
        let given = sdk::comma_separated(&self.alt_names);
        let lists = self.ip_sans.len() + self.uri_sans.len() + self.other_sans.len();
        let count = sdk::comma_separated(&self.alt_names).count() + lists;
        sdk::check_size("a CA", count, ALT_NAMES_MAX, "alternative names")?;

        let mut names = AltNames::default();
        if !self.exclude_cn_from_sans {
            // The common name of a CA is often no host name.
            add_name(&mut names, &self.common_name);
        }
        for name in given {
            if !add_name(&mut names, name) {
                return Err(refuse("alt_names", name, "a DNS name or an e-mail address"));
            }
        }

        for text in &self.ip_sans {
            names.ips.push(text.parse().map_err(|_| refuse("ip_sans", text, "an IP address"))?);
        }
        for text in &self.uri_sans {
            if url::Url::parse(text).is_err() || !text.bytes().all(|it| it.is_ascii_graphic()) {
                return Err(refuse("uri_sans", text, "an absolute URI in ASCII"));
            }
            names.uris.push(text.clone());
        }
        for text in &self.other_sans {
            names.others.push(OtherName::parse("other_sans", text)?);
        }
        Ok(names)
    }
}

fn refuse(field: &str, value: &str, what: &str) -> Error {
    Error::invalid(format!("{field}: {value:?} is not {what}; correct or remove it"))
}

/// Adds a DNS name or an e-mail address, unless it is there. Reports whether the name is valid.
fn add_name(names: &mut AltNames, name: &str) -> bool {
    let Some(name) = ascii_name(name) else { return false };

    let list = if name.contains('@') { &mut names.emails } else { &mut names.dns };
    if !list.contains(&name) {
        list.push(name);
    }
    true
}

/// Returns a DNS name or an e-mail address in ASCII, if it is valid.
fn ascii_name(name: &str) -> Option<String> {
    if let Some((user, domain)) = name.split_once('@') {
        if user.is_empty() || !user.bytes().all(|it| it.is_ascii_graphic()) {
            return None;
        }
        return Some(format!("{user}@{}", host(domain)?));
    }

    match name.strip_prefix("*.") {
        Some(domain) => Some(format!("*.{}", host(domain)?)),
        None => host(name),
    }
}

/// Returns a host name in ASCII, if it is valid. An ASCII name keeps its case, as in Vault.
fn host(name: &str) -> Option<String> {
    let ascii = idna::domain_to_ascii_strict(name).ok()?;
    Some(if name.is_ascii() { name.to_owned() } else { ascii })
}

/// The validity of a CA.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(super) struct Lifetime {
    /// TTL of the certificate. The mount sets its default and its maximum.
    ttl: Seconds,
    /// End of the validity period, such as `2040-12-31T23:59:59Z`, instead of `ttl`. It has no
    /// maximum.
    #[schemars(extend("x-stands-for" = "ttl"))]
    not_after: String,
    /// How far to backdate the certificate. The default is 30 s.
    not_before_duration: Seconds,
    /// Start of the validity period, instead of `not_before_duration`.
    #[schemars(extend("x-stands-for" = "not_before_duration"))]
    not_before: String,
}

impl Lifetime {
    /// Returns the start of the validity, in Unix seconds.
    fn start(&self, cx: &Context<'_>) -> Result<i64> {
        if !self.not_before.is_empty() {
            return x509::parse_time("not_before", &self.not_before);
        }

        let backdating = match self.not_before_duration {
            Seconds(0) => BACKDATING,
            given => given,
        };
        Ok(cx.now.as_second().saturating_sub_unsigned(backdating.0))
    }

    /// Returns the end of the validity, in Unix seconds.
    fn end(&self, cx: &Context<'_>, warnings: &mut Vec<Warning>) -> Result<i64> {
        let ttl = match (self.not_after.as_str(), self.ttl) {
            ("", Seconds(0)) => cx.mount.default_ttl,
            ("", ttl) => Duration::from(ttl),
            (text, Seconds(0)) => return x509::parse_time("not_after", text),
            _ => {
                return Err(Error::invalid(
                    "Either ttl or not_after should be provided. Both should not be provided in \
                     the same request.",
                ));
            }
        };

        let ttl_max = cx.mount.max_ttl;
        if ttl > ttl_max {
            warnings.push(format!(
                "ttl is longer than the maximum of the mount, so the certificate gets {} s; raise \
                 max_lease_ttl of the mount for a longer lifetime",
                ttl_max.as_secs()
            ).into());
        }
        Ok(cx.now.as_second().saturating_add_unsigned(ttl.min(ttl_max).as_secs()))
    }
}

/// The parameters of a CA certificate.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(super) struct CaFields {
    #[serde(flatten)]
    pub(super) names: Names,
    #[serde(flatten)]
    lifetime: Lifetime,
    #[serde(flatten)]
    limits: NameLimits,
    /// Maximum path length, or -1 for no limit. The default is one less than the signing issuer's.
    max_path_length: Option<i64>,
    /// A CA always has `CertSign` and `CRLSign`. This parameter can add `DigitalSignature`.
    key_usage: Vec<String>,
    /// Extended key usages to which the CA is limited, such as `ServerAuth`.
    ext_key_usage: Vec<String>,
    /// Additional extended key usages, as OIDs.
    ext_key_usage_oids: Vec<String>,
    /// Hash size in bits for an RSA signature: 256 (the default), 384 or 512.
    signature_bits: i64,
    /// Whether an RSA signature uses PSS.
    use_pss: bool,
    /// Format of the response.
    pub(super) format: Format,
}

impl CaFields {
    pub(super) fn scheme(&self) -> Result<x509::Scheme> {
        x509::Scheme::new(self.signature_bits, self.use_pss)
    }

    /// Returns the content of the certificate, without its key. `path_length_max` is the longest
    /// path that the signing issuer allows, or `None` for no limit.
    pub(super) fn template(
        &self,
        cx: &Context<'_>,
        path_length_max: Option<u8>,
        warnings: &mut Vec<Warning>,
    ) -> Result<Template> {
        Ok(Template {
            not_before: self.lifetime.start(cx)?,
            not_after: self.lifetime.end(cx, warnings)?,
            constraints: Constraints::Ca {
                path_length: self.path_length(path_length_max, warnings)?,
            },
            subject: self.names.subject()?,
            alt_names: self.names.alt_names()?,
            key_usage: self.key_usage(warnings)?,
            ext_key_usage: self.ext_key_usage()?,
            extensions: self.limits.to_extension()?.into_iter().collect(),
            ..Template::default()
        })
    }

    /// Returns the number of CAs that may follow below the new one, or `None` for no limit.
    fn path_length(
        &self,
        path_length_max: Option<u8>,
        warnings: &mut Vec<Warning>,
    ) -> Result<Option<u8>> {
        let path_length = match self.max_path_length {
            None => path_length_max,
            Some(-1) => None,
            Some(length) => Some(u8::try_from(length).map_err(|_| {
                Error::invalid("max_path_length must be from 0 to 255, or -1 for no limit")
            })?),
        };

        if let Some(max) = path_length_max
            && path_length.is_none_or(|it| it > max)
        {
            return Err(Error::invalid(format!(
                "max_path_length exceeds what the issuer allows; set it to a value from 0 to {max}"
            )));
        }

        if path_length == Some(0) {
            let text = "the maximum path length is zero, so this CA cannot sign CAs";
            warnings.push(Warning::from(text).with_reason(Reason::ZeroPathLength));
        }
        Ok(path_length)
    }

    fn key_usage(&self, warnings: &mut Vec<Warning>) -> Result<KeyUsage> {
        let always = KeyUsage::CERT_SIGN.with(KeyUsage::CRL_SIGN);
        let given = KeyUsage::from_names(&self.key_usage);
        check_texts("key_usage", &self.key_usage)?;
        warnings.extend(KeyUsage::warnings(&self.key_usage).map(Warning::from));

        let ignored = given.without(always).without(KeyUsage::DIGITAL_SIGNATURE);
        if !ignored.is_empty() {
            let text = "key_usage of a CA can add only DigitalSignature; other values are ignored";
            warnings.push(text.into());
        }
        Ok(always.with(given.without(ignored)))
    }

    fn ext_key_usage(&self) -> Result<Vec<x509::Oid>> {
        let named = self.ext_key_usage.iter().map(|name| {
            x509::ext_key_usage(name).ok_or_else(|| {
                Error::invalid(format!("ext_key_usage: {name:?} is unknown; use its OID instead"))
            })
        });
        let oids = self.ext_key_usage_oids.iter();
        named.chain(oids.map(|it| x509::parse_oid("ext_key_usage_oids", it))).collect()
    }
}

/// The parameters that select or generate the key of a CA.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(super) struct KeySource {
    /// Source of the key: `internal` generates it, `exported` also returns it, and `existing`
    /// takes `key_ref`.
    pub(super) exported: String,
    /// ID or name of an existing key. The default is the default key.
    #[schemars(extend("x-ignores-null" = true))]
    key_ref: Option<String>,
    #[serde(flatten)]
    new: NewKey,
    /// Format of an exported key: `der` for PKCS #1 or SEC 1, or `pkcs8`.
    private_key_format: KeyFormat,
}

/// The private key in a response, if the client has asked for it.
#[derive(Default, JsonSchema, Serialize)]
pub(super) struct ExportedKey {
    /// The private key. It cannot be retrieved later.
    #[serde(skip_serializing_if = "Option::is_none")]
    private_key: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    private_key_type: Option<&'static str>,
}

impl ExportedKey {
    /// Returns the text of a certificate or a CSR. In the format `pem_bundle`, an exported key
    /// comes first.
    pub(super) fn bundle(&self, format: Format, text: String) -> String {
        match &self.private_key {
            Some(key) if format == Format::PemBundle => format!("{key}\n{text}"),
            _ => text,
        }
    }
}

fn unused_key_parameter(text: &'static str) -> Error {
    Error::invalid(text).with_reason(Reason::UnusedKeyParameter)
}

impl KeySource {
    /// Returns the key. A new key is added to the records.
    pub(super) async fn obtain(&self, cx: &Context<'_>, records: &mut Records) -> Result<CaKey> {
        self.new.refuse_managed(&self.exported)?;
        match self.exported.as_str() {
            "internal" | "exported" => match self.key_ref.as_deref() {
                None | Some("" | DEFAULT) => self.new.generate(cx, records).await,
                Some(_) => Err(unused_key_parameter(
                    "key_ref has no effect, because the path does not end in existing; leave it \
                     out, or change the path",
                )),
            },
            "existing" if self.new.key_type.is_some() || self.new.key_bits.is_some() => {
                Err(Error::invalid("an existing key has its type; leave out key_type and key_bits"))
            }
            "existing" => {
                let reference = self.key_ref.as_deref().unwrap_or(DEFAULT);
                records.check_key_denials(cx, reference)?;
                let record = records.key(reference)?.clone();
                if !self.new.key_name.is_empty() && self.new.key_name != record.name {
                    return Err(unused_key_parameter(
                        "key_name has no effect, because the key exists; select it with key_ref",
                    ));
                }

                let key = private_key(cx.view, &record.id).await?;
                Ok(CaKey { record, key })
            }
            _ => Err(Error::invalid("the path must end in internal, exported or existing")),
        }
    }

    /// Returns the private key for the response, if the path ends in `exported`.
    pub(super) fn export(&self, key: &Key, format: Format) -> Result<ExportedKey> {
        if self.exported != "exported" {
            return Ok(ExportedKey::default());
        }
        Ok(ExportedKey {
            private_key: Some(String::clone(&*format.private_key(key, self.private_key_format)?)),
            private_key_type: Some(key.spec().kind.as_str()),
        })
    }
}
