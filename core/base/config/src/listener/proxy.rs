//! The `proxy_protocol_*` keys of a listener.

use hcl::network::IpNet;

use super::{Bind, forwarded::networks};
use crate::{error::Result, section::Section};

const BEHAVIOR: &str = "proxy_protocol_behavior";
const ADDRESSES: &str = "proxy_protocol_authorized_addrs";

/// Rules of a listener for the PROXY protocol. With all rules, the header is optional.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum ProxyProtocol {
    /// The header of every connection names the client.
    UseAlways,
    /// Only headers from these networks name the client. Other headers are skipped.
    AllowAuthorized(Vec<IpNet>),
    /// Only these networks may connect, and their headers name the client.
    DenyUnauthorized(Vec<IpNet>),
}

/// Reads the `proxy_protocol_*` settings. Returns `None` if the listener expects no such headers.
pub(super) fn read(section: &mut Section<'_>, bind: &Bind) -> Result<Option<ProxyProtocol>> {
    let authorized = networks(section, ADDRESSES)?;
    let has_proxies = !authorized.is_empty();
    let rules = section.parsed(BEHAVIOR, |behavior| match behavior {
        "use_always" => Ok(ProxyProtocol::UseAlways),
        "allow_authorized" => Ok(ProxyProtocol::AllowAuthorized(authorized)),
        "deny_unauthorized" if matches!(bind, Bind::Unix(_)) => Err("clients of a unix listener \
            have no address; write use_always, and restrict the access with socket_mode"
            .to_owned()),
        "deny_unauthorized" if !has_proxies => {
            Err(format!("deny_unauthorized would deny all clients; set {ADDRESSES}"))
        }
        "deny_unauthorized" => Ok(ProxyProtocol::DenyUnauthorized(authorized)),
        other => Err(format!(
            "must be use_always, allow_authorized or deny_unauthorized, not \"{other}\""
        )),
    })?;

    match rules {
        None | Some(ProxyProtocol::UseAlways) if has_proxies => {
            let problem = format!(
                "needs {BEHAVIOR} allow_authorized or deny_unauthorized; set one, or remove this key"
            );
            Err(section.error(ADDRESSES, problem))
        }
        Some(ProxyProtocol::AllowAuthorized(_)) if !has_proxies => {
            Err(section.error(BEHAVIOR, format!("trusts no proxy; set {ADDRESSES}")))
        }
        rules => Ok(rules),
    }
}
