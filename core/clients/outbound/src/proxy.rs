//! The proxy variables. They follow the rules of programs in Go, such as Vault.

use std::{fmt, net::IpAddr};

use ipnet::IpNet;
use plugin_api::{Error, Result};
use reqwest::Url;

#[cfg(test)]
mod tests;

/// The proxies of `HTTPS_PROXY`, `HTTP_PROXY` and `ALL_PROXY`, with the exceptions of `NO_PROXY`.
#[derive(Clone, Default, Eq, PartialEq)]
pub struct Proxies {
    https: Option<Url>,
    http: Option<Url>,
    exceptions: Vec<Exception>,
}

/// An entry of `NO_PROXY`.
#[derive(Clone, Debug, Eq, PartialEq)]
struct Exception {
    hosts: Hosts,
    /// The only port to which the entry applies. `None` means all ports.
    port: Option<u16>,
}

#[derive(Clone, Debug, Eq, PartialEq)]
enum Hosts {
    All,
    Network(IpNet),
    /// A domain name and all names below it.
    Domain(String),
}

// === impl Proxies ===

impl Proxies {
    /// Reads the variables, whose names may also be in lower case. Fails if the proxy for HTTPS is
    /// not a URL. An invalid `HTTP_PROXY` is ignored, because the services use HTTPS.
    pub fn from_environment(environment: &dyn Fn(&str) -> Option<String>) -> Result<Self> {
        let variable = |name: &'static str| {
            let get = |name: &str| environment(name).filter(|value| !value.trim().is_empty());
            Some((name, get(name).or_else(|| get(&name.to_ascii_lowercase()))?))
        };
        let proxy = |name| {
            let found = variable(name).or_else(|| variable("ALL_PROXY"));
            found.map(|(name, text)| parse_proxy(name, text.trim())).transpose()
        };
        let list = variable("NO_PROXY").map(|(_, list)| list).unwrap_or_default();
        let entries = list.split([',', ' ', '\t', '\n']).filter(|entry| !entry.is_empty());
        Ok(Self {
            https: proxy("HTTPS_PROXY")?,
            http: proxy("HTTP_PROXY").unwrap_or_default(),
            exceptions: entries.map(Exception::parse).collect(),
        })
    }

    /// Returns the proxy for a URL, or `None` for a direct connection.
    pub(crate) fn for_url(&self, url: &Url) -> Option<&Url> {
        let proxy = if url.scheme() == "https" { &self.https } else { &self.http };
        let (host, port) = (url.host_str()?.trim_end_matches('.'), url.port_or_known_default()?);
        let address = parse_address(host);
        let is_direct = host == "localhost"
            || address.is_some_and(is_local)
            || self.exceptions.iter().any(|exception| exception.matches(host, address, port));
        proxy.as_ref().filter(|_| !is_direct)
    }

    /// Converts these proxies to the setting of a [`builder`](crate::builder).
    pub fn into_setting(self) -> reqwest::Proxy {
        reqwest::Proxy::custom(move |url| self.for_url(url).cloned())
    }
}

/// Omits the URLs, because they may contain passwords.
impl fmt::Debug for Proxies {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Proxies").field("exceptions", &self.exceptions).finish_non_exhaustive()
    }
}

/// Parses the URL of a proxy. The default scheme is `http`.
fn parse_proxy(variable: &str, text: &str) -> Result<Url> {
    let scheme = if text.contains("://") { "" } else { "http://" };
    let url = Url::parse(&format!("{scheme}{text}")).ok();
    // The HTTP client would silently connect without a proxy whose scheme it does not know.
    let is_known = |url: &Url| {
        url.has_host()
            && matches!(
                url.scheme(),
                "http" | "https" | "socks4" | "socks4a" | "socks5" | "socks5h"
            )
    };
    url.filter(is_known).ok_or_else(|| {
        let message = format!("the variable {variable} must be a URL such as http://proxy:3128");
        Error::config(message)
    })
}

/// Parses an IP address, which may be in brackets.
fn parse_address(text: &str) -> Option<IpAddr> {
    text.trim_start_matches('[').trim_end_matches(']').parse().ok()
}

/// Reports whether an address belongs to this machine or to its metadata service. A proxy would
/// reach its own service at such an address, and return the credentials of another machine.
fn is_local(address: IpAddr) -> bool {
    match address.to_canonical() {
        IpAddr::V4(address) => address.is_loopback() || address.is_link_local(),
        IpAddr::V6(address) => {
            // The metadata services of AWS have addresses in fd00:ec2::/32.
            let is_aws = matches!(address.segments(), [0xfd00, 0xec2, ..]);
            address.is_loopback() || address.is_unicast_link_local() || is_aws
        }
    }
}

// === impl Exception ===

impl Exception {
    fn parse(entry: &str) -> Self {
        if let Ok(network) = entry.parse() {
            return Self { hosts: Hosts::Network(network), port: None };
        }
        // The last part of an IPv6 address without brackets is no port.
        let split = entry.rsplit_once(':').filter(|_| entry.parse::<IpAddr>().is_err());
        let split = split.and_then(|(host, port)| Some((host, Some(port.parse().ok()?))));
        let (host, port) = split.unwrap_or((entry, None));
        let hosts = match parse_address(host) {
            Some(address) => Hosts::Network(address.into()),
            None if host == "*" => Hosts::All,
            None => {
                let domain = host.strip_prefix("*.").unwrap_or(host).trim_matches('.');
                Hosts::Domain(domain.to_ascii_lowercase())
            }
        };
        Self { hosts, port }
    }

    fn matches(&self, host: &str, address: Option<IpAddr>, port: u16) -> bool {
        let has_host = match &self.hosts {
            Hosts::All => true,
            Hosts::Network(network) => address.is_some_and(|address| network.contains(&address)),
            Hosts::Domain(domain) => {
                let rest = host.strip_suffix(domain.as_str()).filter(|_| address.is_none());
                rest.is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
            }
        };
        has_host && self.port.is_none_or(|only| only == port)
    }
}
