//! The `x_forwarded_for_*` keys of a listener.

use std::net::SocketAddr;

use hcl::network::{self, IpNet};

use crate::{error::Result, section::Section};

/// Rules of a listener for the header `X-Forwarded-For`.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct ForwardedFor {
    /// Networks of trusted proxies.
    pub authorized: Vec<IpNet>,
    /// Number of addresses to skip at the end of the header `X-Forwarded-For`.
    pub hop_skips: u64,
    /// Whether a request is refused if it has no `X-Forwarded-For` header.
    pub reject_not_present: bool,
    /// Whether a request with `X-Forwarded-For` is refused if it does not come from a trusted
    /// proxy.
    pub reject_not_authorized: bool,
}

const ADDRESSES: &str = "x_forwarded_for_authorized_addrs";
const HOP_SKIPS: &str = "x_forwarded_for_hop_skips";
const NOT_PRESENT: &str = "x_forwarded_for_reject_not_present";
const NOT_AUTHORIZED: &str = "x_forwarded_for_reject_not_authorized";

/// Reads the `x_forwarded_for_*` settings. Returns `None` if no proxy is trusted.
pub(super) fn read(section: &mut Section<'_>) -> Result<Option<ForwardedFor>> {
    let forwarded = ForwardedFor {
        authorized: networks(section, ADDRESSES)?,
        hop_skips: section.count(HOP_SKIPS)?.unwrap_or(0),
        reject_not_present: section.flag(NOT_PRESENT)?.unwrap_or(true),
        reject_not_authorized: section.flag(NOT_AUTHORIZED)?.unwrap_or(true),
    };

    if !forwarded.authorized.is_empty() {
        return Ok(Some(forwarded));
    }

    let problem = format!("needs {ADDRESSES}; set it, or remove this key");
    section.refuse_protections(&[HOP_SKIPS, NOT_PRESENT, NOT_AUTHORIZED], &problem)?;
    Ok(None)
}

/// Reads a list of addresses and networks. Ignores the port of an address, as Vault does.
pub(super) fn networks(section: &mut Section<'_>, key: &'static str) -> Result<Vec<IpNet>> {
    let texts = section.list(key)?;
    let Some(entry) = section.entry(key) else { return Ok(Vec::new()) };
    let parse = |text: &str| match text.trim().parse::<SocketAddr>() {
        Ok(address) => Ok(IpNet::from(address.ip())),
        Err(_) => network::parse(text).map_err(|problem| entry.error(problem)),
    };
    texts.iter().flat_map(|text| text.split(',')).map(parse).collect()
}
