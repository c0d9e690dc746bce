//! Name constraints, with which a CA limits the names of all certificates below it.

use std::net::IpAddr;

use sdk::{Cidr, Error, JsonSchema, Result};
use serde::Deserialize;
use x509_cert::{
    der::asn1::OctetString,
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

fn octets(address: IpAddr) -> Vec<u8> {
    match address {
        IpAddr::V4(it) => it.octets().to_vec(),
        IpAddr::V6(it) => it.octets().to_vec(),
    }
}
