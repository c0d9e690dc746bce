//! Name constraints, with which a CA limits the names of all certificates below it.

use std::net::IpAddr;

use sdk::{Cidr, Error, JsonSchema, Result};
use serde::Deserialize;
use x509_cert::{
    der::{Decode, asn1::OctetString},
    ext::pkix::{self, constraints::name::GeneralSubtree, name::GeneralName},
};

use super::{AltNames, Extension, extension, ia5, oid};

/// The parameters that give a new CA its name constraints.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(crate) struct NameLimits {
    /// Domains to which the DNS names below the CA are limited.
    permitted_dns_domains: Vec<String>,
    /// Domains that are forbidden for DNS names below the CA.
    excluded_dns_domains: Vec<String>,
    /// Networks to which the IP addresses below the CA are limited.
    permitted_ip_ranges: Vec<Cidr>,
    /// Networks that are forbidden for IP addresses below the CA.
    excluded_ip_ranges: Vec<Cidr>,
    /// Addresses or domains to which the e-mail addresses below the CA are limited.
    permitted_email_addresses: Vec<String>,
    /// Addresses or domains that are forbidden for e-mail addresses below the CA.
    excluded_email_addresses: Vec<String>,
    /// Domains to which the URIs below the CA are limited.
    permitted_uri_domains: Vec<String>,
    /// Domains that are forbidden for URIs below the CA.
    excluded_uri_domains: Vec<String>,
}

impl NameLimits {
    /// Returns the extension, or `None` without any limit.
    pub(crate) fn to_extension(&self) -> Result<Option<Extension>> {
        let permitted = [
            &self.permitted_dns_domains,
            &self.permitted_email_addresses,
            &self.permitted_uri_domains,
        ];
        let excluded = [
            &self.excluded_dns_domains,
            &self.excluded_email_addresses,
            &self.excluded_uri_domains,
        ];
        let value = pkix::NameConstraints {
            permitted_subtrees: subtrees(permitted, &self.permitted_ip_ranges)?,
            excluded_subtrees: subtrees(excluded, &self.excluded_ip_ranges)?,
        };
        let is_set = value.permitted_subtrees.is_some() || value.excluded_subtrees.is_some();
        is_set.then(|| extension(oid::NAME_CONSTRAINTS, true, &value)).transpose()
    }
}

fn subtrees(
    [dns, emails, uris]: [&Vec<String>; 3],
    networks: &[Cidr],
) -> Result<Option<Vec<GeneralSubtree>>> {
    let text = |text: &String| {
        let text = text.trim();
        let domain = text.rsplit('@').next().unwrap_or(text);
        let is_label = |label: &str| {
            !label.is_empty()
                && label.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c))
        };
        match domain.strip_prefix('.').unwrap_or(domain).split('.').all(is_label) {
            true => ia5("the name constraint", text),
            false => Err(Error::invalid(format!(
                "the name constraint {text:?} is not a domain; write it like example.com, or like \
                 .example.com for subdomains only"
            ))),
        }
    };
    let mut names = Vec::new();
    for domain in dns {
        names.push(GeneralName::DnsName(text(domain)?));
    }
    for Cidr(network) in networks {
        let bytes = [octets(network.network()), octets(network.netmask())].concat();
        names.push(GeneralName::IpAddress(OctetString::new(bytes).map_err(Error::internal)?));
    }
    for address in emails {
        names.push(GeneralName::Rfc822Name(text(address)?));
    }
    for domain in uris {
        names.push(GeneralName::UniformResourceIdentifier(text(domain)?));
    }
    let subtree = |base| GeneralSubtree { base, minimum: 0, maximum: None };
    Ok((!names.is_empty()).then(|| names.into_iter().map(subtree).collect()))
}

/// The name constraints of a CA. Only those for DNS names, IP addresses, e-mail addresses and URIs
/// are checked here. Clients check the others.
#[derive(Clone, Debug)]
pub(crate) struct NameConstraints(pkix::NameConstraints);

/// One alternative name.
#[derive(Clone, Copy)]
enum AltName<'a> {
    Dns(&'a str),
    Email(&'a str),
    Uri(&'a str),
    Ip(IpAddr),
}

impl NameConstraints {
    pub(super) fn from_der(der: &[u8]) -> Result<Self> {
        let parsed = pkix::NameConstraints::from_der(der).map(Self);
        parsed.map_err(|_| Error::invalid("the name constraints of the certificate are malformed"))
    }

    /// Fails if a name is excluded, or lies outside the permitted names of its type.
    pub(crate) fn check(&self, names: &AltNames) -> Result<()> {
        names.dns.iter().try_for_each(|it| self.check_name(AltName::Dns(it), it))?;
        names.emails.iter().try_for_each(|it| self.check_name(AltName::Email(it), it))?;
        names.uris.iter().try_for_each(|it| self.check_name(AltName::Uri(it), it))?;
        names.ips.iter().try_for_each(|it| self.check_name(AltName::Ip(*it), &it.to_string()))
    }

    fn check_name(&self, name: AltName<'_>, text: &str) -> Result<()> {
        let results = |subtrees: &Option<Vec<GeneralSubtree>>, is_excluded| -> Vec<bool> {
            subtrees.iter().flatten().filter_map(|it| name.is_in(&it.base, is_excluded)).collect()
        };
        let permitted = results(&self.0.permitted_subtrees, false);
        let problem = if results(&self.0.excluded_subtrees, true).contains(&true) {
            "is excluded by a name constraint"
        } else if !permitted.is_empty() && !permitted.contains(&true) {
            "is not permitted by any name constraint"
        } else {
            return Ok(());
        };
        Err(Error::invalid(format!(
            "the name {text:?} {problem} of the issuer or its parents; use another name or issuer"
        )))
    }
}

impl AltName<'_> {
    /// Reports whether the name lies in a subtree. Returns `None` for a subtree of another type.
    fn is_in(self, base: &GeneralName, is_excluded: bool) -> Option<bool> {
        Some(match (self, base) {
            (Self::Dns(name), GeneralName::DnsName(base)) => {
                let (name, base) = (normal(name), normal(base.as_str()));
                // `*.example.com` also stands for an excluded `secret.example.com`.
                let parent = base.split_once('.').map(|(_, parent)| parent);
                let covers = name.strip_prefix("*.").is_some_and(|rest| Some(rest) == parent);
                is_host(&name, &base)
                    || is_host(&name, &format!(".{base}"))
                    || is_excluded && covers
            }
            (Self::Email(address), GeneralName::Rfc822Name(base)) => {
                let (user, host) = address.rsplit_once('@').unwrap_or(("", address));
                match base.as_str().rsplit_once('@') {
                    Some((only, base)) => user == only && normal(host) == normal(base),
                    None => is_host(&normal(host), &normal(base.as_str())),
                }
            }
            (Self::Uri(uri), GeneralName::UniformResourceIdentifier(base)) => {
                // RFC 5280, 4.2.1.10: a URI without a domain never meets a constraint.
                let url = url::Url::parse(uri).ok();
                let domain = url.as_ref().and_then(url::Url::domain);
                domain.map_or(is_excluded, |it| is_host(&normal(it), &normal(base.as_str())))
            }
            (Self::Ip(address), GeneralName::IpAddress(base)) => {
                let address = octets(address.to_canonical());
                let (network, mask) = base.as_bytes().split_at(base.as_bytes().len() / 2);
                let mut bytes = address.iter().zip(network).zip(mask);
                address.len() == network.len() && bytes.all(|((a, b), mask)| (a ^ b) & mask == 0)
            }
            _ => return None,
        })
    }
}

/// Reports whether `host` is `base`, or lies below a `base` that starts with a dot.
fn is_host(host: &str, base: &str) -> bool {
    base.is_empty() || host == base || base.starts_with('.') && host.ends_with(base)
}

fn normal(domain: &str) -> String {
    domain.trim_end_matches('.').to_ascii_lowercase()
}

fn octets(address: IpAddr) -> Vec<u8> {
    match address {
        IpAddr::V4(it) => it.octets().to_vec(),
        IpAddr::V6(it) => it.octets().to_vec(),
    }
}
