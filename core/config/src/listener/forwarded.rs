//! The `x_forwarded_for_*` keys of a listener.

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

/// Reads the `x_forwarded_for_*` settings. Returns `None` if no proxy is trusted.
pub(super) fn read(section: &mut Section<'_>) -> Result<Option<ForwardedFor>> {
    const ADDRESSES: &str = "x_forwarded_for_authorized_addrs";
    let mut authorized = Vec::new();
    for text in section.list(ADDRESSES)? {
        authorized.push(match (network::parse(&text), section.entry(ADDRESSES)) {
            (Ok(network), _) => network,
            (Err(problem), Some(entry)) => return Err(entry.error(problem)),
            (Err(_), None) => continue,
        });
    }
    let mut is_on = |key| -> Result<bool> { Ok(section.flag(key)?.unwrap_or(true)) };
    let reject_not_present = is_on("x_forwarded_for_reject_not_present")?;
    let reject_not_authorized = is_on("x_forwarded_for_reject_not_authorized")?;
    let forwarded = ForwardedFor {
        authorized,
        hop_skips: section.count("x_forwarded_for_hop_skips")?.unwrap_or(0),
        reject_not_present,
        reject_not_authorized,
    };
    Ok(Some(forwarded).filter(|forwarded| !forwarded.authorized.is_empty()))
}
