//! Name constraints, with which a CA limits the names of all certificates below it.

use std::net::IpAddr;

use sdk::{Cidr, Error, JsonSchema, Result};
use serde::Deserialize;
use x509_cert::{
    der::asn1::{Ia5String, OctetString},
    ext::pkix::{self, constraints::name::GeneralSubtree, name::GeneralName},
};

use super::{Extension, extension, ia5, oid};

/// The parameters that give a new CA its name constraints.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(crate) struct NameLimits {
    /// Name constraint: permitted DNS domains.
    permitted_dns_domains: Vec<String>,
    /// Name constraint: excluded DNS domains.
    excluded_dns_domains: Vec<String>,
    /// Name constraint: permitted IP ranges, in CIDR notation.
    permitted_ip_ranges: Vec<Cidr>,
    /// Name constraint: excluded IP ranges, in CIDR notation.
    excluded_ip_ranges: Vec<Cidr>,
    /// Name constraint: permitted email addresses or domains.
    permitted_email_addresses: Vec<String>,
    /// Name constraint: excluded email addresses or domains.
    excluded_email_addresses: Vec<String>,
    /// Name constraint: permitted URI domains.
    permitted_uri_domains: Vec<String>,
    /// Name constraint: excluded URI domains.
    excluded_uri_domains: Vec<String>,
}

impl NameLimits {
    /// Returns the extension, or `None` without any limit.
    pub(crate) fn to_extension(&self) -> Result<Option<Extension>> {
        let permitted = NameSet {
            dns_domains: &self.permitted_dns_domains,
            ip_ranges: &self.permitted_ip_ranges,
            email_addresses: &self.permitted_email_addresses,
            uri_domains: &self.permitted_uri_domains,
        };
        let excluded = NameSet {
            dns_domains: &self.excluded_dns_domains,
            ip_ranges: &self.excluded_ip_ranges,
            email_addresses: &self.excluded_email_addresses,
            uri_domains: &self.excluded_uri_domains,
        };

        let value = pkix::NameConstraints {
            permitted_subtrees: permitted.subtrees()?,
            excluded_subtrees: excluded.subtrees()?,
        };
        if value.permitted_subtrees.is_none() && value.excluded_subtrees.is_none() {
            return Ok(None);
        }
        // RFC 5280 demands that this extension is critical (`true`).
        extension(oid::NAME_CONSTRAINTS, true, &value).map(Some)
    }
}

/// Either the permitted or the excluded names.
struct NameSet<'a> {
    dns_domains: &'a [String],
    ip_ranges: &'a [Cidr],
    email_addresses: &'a [String],
    uri_domains: &'a [String],
}

impl NameSet<'_> {
    /// Returns one subtree for each name, or `None` if there are no names.
    fn subtrees(&self) -> Result<Option<Vec<GeneralSubtree>>> {
        let mut names = Vec::new();
        for domain in self.dns_domains {
            names.push(GeneralName::DnsName(checked_constraint(domain)?));
        }
        for Cidr(network) in self.ip_ranges {
            let bytes = [octets(network.network()), octets(network.netmask())].concat();
            names.push(GeneralName::IpAddress(OctetString::new(bytes).map_err(Error::internal)?));
        }
        for address in self.email_addresses {
            names.push(GeneralName::Rfc822Name(checked_constraint(address)?));
        }
        for domain in self.uri_domains {
            names.push(GeneralName::UniformResourceIdentifier(checked_constraint(domain)?));
        }

        if names.is_empty() {
            return Ok(None);
        }
        let subtrees =
            names.into_iter().map(|base| GeneralSubtree { base, minimum: 0, maximum: None });
        Ok(Some(subtrees.collect()))
    }
}

/// Checks that a constraint is a domain, or an e-mail address in a domain.
fn checked_constraint(text: &str) -> Result<Ia5String> {
    let text = text.trim();
    let domain = text.rsplit('@').next().unwrap_or(text);
    let labels = domain.strip_prefix('.').unwrap_or(domain);

    if !labels.split('.').all(is_label) {
        return Err(Error::invalid(format!(
            "the name constraint {text:?} is not a domain; write it like example.com, or like \
             .example.com for subdomains only"
        )));
    }
    ia5("the name constraint", text)
}

fn is_label(label: &str) -> bool {
    !label.is_empty() && label.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c))
}

fn octets(address: IpAddr) -> Vec<u8> {
    match address {
        IpAddr::V4(it) => it.octets().to_vec(),
        IpAddr::V6(it) => it.octets().to_vec(),
    }
}
