//! The proxy variables. They follow the rules of programs in Go, such as Vault.

use std::{fmt, net::IpAddr};

use ipnet::IpNet;
use plugin_api::{Error, Result, variables};
use reqwest::Url;

#[cfg(test)]
mod tests;

/// The networks that always bypass the proxy: this machine and its metadata services. A proxy would
/// reach its own metadata service at such an address, and return the credentials of another
/// machine.
const LOCAL_NETWORKS: [&str; 5] =
    ["127.0.0.0/8", "::1/128", "169.254.0.0/16", "fe80::/10", "fd00:ec2::/32"];

/// Port of a SOCKS proxy whose URL has none.
const SOCKS_PORT: u16 = 1080;

/// The proxies of `HTTPS_PROXY`, `HTTP_PROXY` and `ALL_PROXY`, with the exceptions of `NO_PROXY`.
#[derive(Clone, Default, Eq, PartialEq)]
pub struct Proxies {
    https: Option<Url>,
    http: Option<Url>,
    exceptions: Vec<Exception>,
}

/// [`Proxies`] as the settings of a library that creates its own `reqwest` client.
pub struct PlainProxies {
    /// URL of the proxy for HTTPS.
    pub https: Option<String>,
    /// URL of the proxy for HTTP.
    pub http: Option<String>,
    /// Domains and networks that bypass the proxies, separated by commas.
    pub no_proxy: String,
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
    /// The name `localhost`, without the names below it.
    Localhost,
}

/// A proxy variable that is set.
struct Variable {
    /// The name in upper case, even if the value comes from the name in lower case.
    name: &'static str,
    value: String,
}

// === impl Proxies ===

impl Proxies {
    /// Reads the variables, whose names may also be in lower case. Fails if the proxy for HTTPS is
    /// not a URL. An invalid `HTTP_PROXY` is ignored, because the services use HTTPS.
    pub fn from_environment(environment: &dyn Fn(&str) -> Option<String>) -> Result<Self> {
        let list = read_variable(environment, "NO_PROXY").map(|it| it.value).unwrap_or_default();
        let entries = list.split([',', ' ', '\t', '\n']).filter(|entry| !entry.is_empty());
        let mut exceptions = vec![Exception { hosts: Hosts::Localhost, port: None }];
        exceptions.extend(LOCAL_NETWORKS.into_iter().chain(entries).map(Exception::parse));

        Ok(Self {
            https: read_proxy(environment, "HTTPS_PROXY")?,
            http: read_proxy(environment, "HTTP_PROXY").unwrap_or_default(),
            exceptions,
        })
    }

    /// Reads the variables of this process. As in Go, a proxy that is not a URL counts as unset.
    pub fn of_process() -> Self {
        let is_valid = |name: &str, value: &str| {
            !name.to_ascii_uppercase().ends_with("_PROXY")
                || name.eq_ignore_ascii_case("NO_PROXY")
                || parse_proxy(name, value.trim()).is_ok()
        };
        let variable = |name: &str| variables::get(name).filter(|value| is_valid(name, value));
        Self::from_environment(&variable).unwrap_or_default()
    }

    /// Returns one proxy for all hosts, even for this machine. Returns `None` if it is not a URL.
    pub fn always(proxy: &str) -> Option<Self> {
        let proxy = parse_proxy("", proxy.trim()).ok()?;
        Some(Self { https: Some(proxy.clone()), http: Some(proxy), exceptions: Vec::new() })
    }

    /// Returns the proxy for a URL, or `None` for a direct connection.
    pub fn for_url(&self, url: &Url) -> Option<&Url> {
        let proxy = if url.scheme() == "https" { &self.https } else { &self.http };
        let host = url.host_str()?.trim_end_matches('.');
        let port = url.port_or_known_default()?;

        let address = parse_address(host);
        let is_direct =
            self.exceptions.iter().any(|exception| exception.matches(host, address, port));
        if is_direct { None } else { proxy.as_ref() }
    }

    /// Converts these proxies to the setting of a [`builder`](crate::builder).
    pub fn into_setting(self) -> reqwest::Proxy {
        reqwest::Proxy::custom(move |url| self.for_url(url).cloned())
    }

    /// Converts these proxies for a client of a service at `port`. [`PlainProxies`] cannot express
    /// ports, so the exceptions for other ports are omitted.
    pub fn into_plain(self, port: u16) -> PlainProxies {
        let exceptions = self.exceptions.iter().filter(|it| it.port.is_none_or(|it| it == port));
        let hosts = exceptions.map(|exception| match &exception.hosts {
            Hosts::All => "*,0.0.0.0/0,::/0".to_owned(),
            Hosts::Network(network) => network.to_string(),
            Hosts::Domain(domain) => domain.clone(),
            Hosts::Localhost => "localhost".to_owned(),
        });

        PlainProxies {
            no_proxy: Vec::from_iter(hosts).join(","),
            https: self.https.map(String::from),
            http: self.http.map(String::from),
        }
    }
}

/// Omits the URLs, because they may contain passwords.
impl fmt::Debug for Proxies {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Proxies").field("exceptions", &self.exceptions).finish_non_exhaustive()
    }
}

/// Reads a variable by its name in upper case, or else in lower case. A blank value counts as unset.
fn read_variable(
    environment: &dyn Fn(&str) -> Option<String>,
    name: &'static str,
) -> Option<Variable> {
    let get = |name: &str| environment(name).filter(|value| !value.trim().is_empty());
    // In a CGI program, the remote client sets this variable with the header `Proxy`.
    let is_forged = name == "HTTP_PROXY" && get("REQUEST_METHOD").is_some();

    let value = match get(name) {
        Some(value) if !is_forged => value,
        _ => get(&name.to_ascii_lowercase())?,
    };
    Some(Variable { name, value })
}

/// Returns the proxy in the variable `name`, or else in `ALL_PROXY`.
fn read_proxy(
    environment: &dyn Fn(&str) -> Option<String>,
    name: &'static str,
) -> Result<Option<Url>> {
    let found =
        read_variable(environment, name).or_else(|| read_variable(environment, "ALL_PROXY"));
    found.map(|variable| parse_proxy(variable.name, variable.value.trim())).transpose()
}

/// Parses the URL of a proxy. The default scheme is `http`.
fn parse_proxy(variable: &str, text: &str) -> Result<Url> {
    let scheme = if text.contains("://") { "" } else { "http://" };
    let url = Url::parse(&format!("{scheme}{text}")).ok();
    url.filter(Url::has_host).and_then(normalize).ok_or_else(|| {
        let message = format!("the variable {variable} must be a URL such as http://proxy:3128");
        Error::config(message)
    })
}

/// Gives a SOCKS proxy its port, and lets it resolve names as in Go. Returns `None` for an unknown
/// scheme, with which the HTTP client would silently connect without the proxy.
fn normalize(mut proxy: Url) -> Option<Url> {
    let scheme = match proxy.scheme() {
        "http" | "https" => return Some(proxy),
        "socks4" | "socks4a" => "socks4a",
        "socks5" | "socks5h" => "socks5h",
        _ => return None,
    };

    proxy.set_scheme(scheme).ok()?;
    proxy.set_port(proxy.port().or(Some(SOCKS_PORT))).ok()?;
    Some(proxy)
}

/// Parses an IP address, which may be in brackets.
fn parse_address(text: &str) -> Option<IpAddr> {
    text.trim_start_matches('[').trim_end_matches(']').parse().ok()
}

/// Splits an entry of `NO_PROXY` into its host and its port, if it has one.
fn split_port(entry: &str) -> (&str, Option<u16>) {
    // The last part of an IPv6 address without brackets is no port.
    if entry.parse::<IpAddr>().is_err()
        && let Some((host, port)) = entry.rsplit_once(':')
        && let Ok(port) = port.parse()
    {
        return (host, Some(port));
    }
    (entry, None)
}

// === impl Exception ===

impl Exception {
    fn parse(entry: &str) -> Self {
        if let Ok(network) = entry.parse() {
            return Self { hosts: Hosts::Network(network), port: None };
        }

        let (host, port) = split_port(entry);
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
            Hosts::Localhost => host == "localhost",
            Hosts::Network(network) => address.is_some_and(|address| {
                network.contains(&address) || network.contains(&address.to_canonical())
            }),
            Hosts::Domain(domain) => {
                let rest = host.strip_suffix(domain.as_str());
                address.is_none() && rest.is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
            }
        };
        has_host && self.port.is_none_or(|only| only == port)
    }
}
