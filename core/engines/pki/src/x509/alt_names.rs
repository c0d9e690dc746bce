//! Subject alternative names.

use std::{collections::BTreeSet, net::IpAddr};

use sdk::{Error, Result};
use x509::GeneralName as Parsed;
use x509_cert::{
    der::{Any, Tag},
    ext::pkix::name::{self, GeneralName},
};

use super::{Extension, Oid, extension, find_extension, ia5, oid, parse_oid};

/// The DER tag of a `UTF8String`.
const UTF8_STRING: u8 = 0x0c;

/// The subject alternative names of a certificate or a signing request.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct AltNames {
    pub(crate) dns: Vec<String>,
    pub(crate) emails: Vec<String>,
    pub(crate) uris: Vec<String>,
    pub(crate) ips: Vec<IpAddr>,
    pub(crate) others: Vec<OtherName>,
    /// Whether the parsed input had a name of another type. Such names are never written.
    pub(crate) has_unsupported: bool,
}

/// A name of the type `otherName` whose value is a `UTF8String`.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct OtherName {
    pub(crate) oid: Oid,
    pub(crate) value: String,
}

impl OtherName {
    /// Parses the form `<oid>;UTF8:<value>`.
    pub(crate) fn parse(field: &str, text: &str) -> Result<Self> {
        let parts = text.split_once(';').and_then(|(oid, rest)| Some((oid, rest.split_once(':')?)));
        match parts {
            Some((oid, (kind, value))) if matches!(&*kind.to_lowercase(), "utf8" | "utf-8") => {
                Ok(Self { oid: parse_oid(field, oid)?, value: value.to_owned() })
            }
            _ => Err(Error::invalid(format!(
                "{field}: {text:?} is not valid; write it like 1.3.6.1.4.1.311.20.2.3;UTF8:value"
            ))),
        }
    }
}

impl AltNames {
    /// Returns which of the parameters `alt_names`, `ip_sans` and `uri_sans` have a name that is not
    /// among these. Clients such as cert-manager repeat the names of their CSR as parameters.
    pub(crate) fn lacks(&self, hosts: &str, ips: &[String], uris: &[String]) -> Vec<&'static str> {
        let texts = self.dns.iter().chain(&self.emails).chain(&self.uris);
        // A comma in a URI has split the parameter.
        let parts = texts.flat_map(|text| sdk::comma_separated(text).chain([text.as_str()]));
        let texts: BTreeSet<String> = parts.map(str::to_ascii_lowercase).collect();
        let addresses: BTreeSet<IpAddr> = self.ips.iter().map(IpAddr::to_canonical).collect();

        let has_text = |text: &str| texts.contains(&text.to_ascii_lowercase());
        let has_host = |host: &str| {
            has_text(host) || idna::domain_to_ascii(host).is_ok_and(|ascii| has_text(&ascii))
        };
        let has_address = |text: &String| {
            text.parse::<IpAddr>().is_ok_and(|ip| addresses.contains(&ip.to_canonical()))
        };

        let checks = [
            ("alt_names", sdk::comma_separated(hosts).all(has_host)),
            ("ip_sans", ips.iter().all(has_address)),
            ("uri_sans", uris.iter().all(|uri| has_text(uri))),
        ];
        checks.into_iter().filter(|(_, has_all)| !has_all).map(|(name, _)| name).collect()
    }

    pub(crate) fn is_empty(&self) -> bool {
        let texts = [&self.dns, &self.emails, &self.uris];
        texts.iter().all(|it| it.is_empty()) && self.ips.is_empty() && self.others.is_empty()
    }

    /// Reads the names from a list of extensions.
    pub(super) fn of(extensions: &[Extension]) -> Result<Self> {
        let mut names = Self::default();
        let Some(value) = find_extension(extensions, oid::SUBJECT_ALT_NAME) else {
            return Ok(names);
        };

        for name in Parsed::parse_all(value).ok_or_else(malformed)? {
            match name {
                Parsed::Dns(it) => names.dns.push(ascii(it)?),
                Parsed::Email(it) => names.emails.push(ascii(it)?),
                Parsed::Uri(it) => names.uris.push(ascii(it)?),
                Parsed::Ip(_) => names.ips.push(name.address().ok_or_else(malformed)?),
                Parsed::Other(id, value) if value.starts_with(&[UTF8_STRING]) => {
                    let oid = Oid::from_bytes(&id).map_err(|_| malformed())?;
                    let value = x509::der::text(&value).ok_or_else(malformed)?;
                    names.others.push(OtherName { oid, value });
                }
                _ => names.has_unsupported = true,
            }
        }
        Ok(names)
    }

    pub(super) fn to_extension(&self, critical: bool) -> Result<Extension> {
        let mut names = Vec::new();
        for other in &self.others {
            let value = Any::new(Tag::Utf8String, other.value.as_bytes());
            let value = value.map_err(Error::internal)?;
            names.push(GeneralName::OtherName(name::OtherName { type_id: other.oid, value }));
        }
        for name in &self.dns {
            names.push(GeneralName::DnsName(ia5("the DNS name", name)?));
        }
        for address in &self.emails {
            names.push(GeneralName::Rfc822Name(ia5("the e-mail address", address)?));
        }
        names.extend(self.ips.iter().map(|it| GeneralName::from(it.to_canonical())));
        for uri in &self.uris {
            names.push(GeneralName::UniformResourceIdentifier(ia5("the URI", uri)?));
        }

        extension(oid::SUBJECT_ALT_NAME, critical, &names)
    }
}

fn ascii(text: String) -> Result<String> {
    if text.is_ascii() { Ok(text) } else { Err(malformed()) }
}

fn malformed() -> Error {
    Error::invalid("the subject alternative names are malformed")
}
