//! Settings of a client, from environment variables and command-line flags.
//!
//! For a setting `X`, the variables `STRONGROOM_X`, `BAO_X` and `VAULT_X` are read in this order.
//! The first that exists counts, even if it is empty: an empty `STRONGROOM_X` hides `VAULT_X`.

#[cfg(test)]
mod tests;

use std::{env, fmt, path::PathBuf, time::Duration};

pub use hcl::VARIABLE_PREFIXES as PREFIXES;
use outbound::Proxies;
use zeroize::Zeroizing;

use crate::{Error, Result};

/// Default address of the server.
pub const ADDRESS_DEFAULT: &str = "https://127.0.0.1:8200";
/// Default timeout of a request.
pub const TIMEOUT_DEFAULT: Duration = Duration::from_secs(60);
/// Default number of retries of a failed API request.
pub const RETRIES_DEFAULT: u32 = 2;
/// Maximum number of retries of an API request that can be configured.
pub const RETRIES_MAX: u32 = 1_000;
/// Default wait before the first retry of a failed API request. Each further wait is 1.5 times as
/// long as the previous one.
pub const RETRY_WAIT_DEFAULT: Duration = Duration::from_secs(1);

/// Token of a client. Its memory is wiped on drop, and `Debug` does not show it.
#[derive(Clone, Eq, PartialEq)]
pub struct Token(Zeroizing<String>);

impl Token {
    /// Creates a token from a text, without surrounding white space. Returns `None` if nothing
    /// remains.
    pub fn parse(text: &str) -> Option<Self> {
        let text = text.trim();
        (!text.is_empty()).then(|| Self(Zeroizing::new(text.to_owned())))
    }

    /// Returns the token in plain text.
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Token(…)")
    }
}

/// A client certificate and its private key as PEM text. The memory is wiped on drop, and `Debug`
/// does not show the text.
#[derive(Clone)]
pub struct ClientIdentity(Zeroizing<String>);

impl ClientIdentity {
    /// Combines a TLS client certificate and its private key.
    pub fn new(certificate: &str, key: &str) -> Self {
        Self(Zeroizing::new(format!("{certificate}\n{key}")))
    }

    pub(crate) fn as_bytes(&self) -> &[u8] {
        self.0.as_bytes()
    }
}

impl fmt::Debug for ClientIdentity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ClientIdentity(…)")
    }
}

/// The proxy of a client.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum ProxyChoice {
    /// The variables of the process, such as `HTTPS_PROXY` and `NO_PROXY`, decide for each host.
    Environment,
    /// All requests go through the proxy with this URL, even those for this machine.
    Url(String),
    /// No request goes through a proxy.
    Direct,
}

impl ProxyChoice {
    /// Returns the choice for requests to the IP addresses of the host in `url`. If `NO_PROXY`
    /// lists that host by name, its addresses bypass the proxy too.
    pub fn for_addresses_of(url: &str) -> Self {
        match url.parse() {
            Ok(url) if Proxies::of_process().for_url(&url).is_none() => Self::Direct,
            _ => Self::Environment,
        }
    }

    pub(crate) fn proxies(&self) -> Result<Proxies> {
        match self {
            Self::Environment => Ok(Proxies::of_process()),
            Self::Url(url) => Proxies::always(url)
                .ok_or_else(|| Error::Settings("the proxy address is not a URL".to_owned())),
            Self::Direct => Ok(Proxies::default()),
        }
    }
}

/// Settings of the API client, such as server address, token and TLS.
#[derive(Clone, Debug)]
pub struct ClientSettings {
    /// URL of the server. A path is put before `/v1/`.
    pub address: String,
    /// Value of the header `X-Vault-Token`.
    pub token: Option<Token>,
    /// Value of the header `X-Vault-Namespace`.
    pub namespace: String,
    /// PEM file with the trusted certificate authorities. Default: those of the system.
    pub ca_cert: Option<PathBuf>,
    /// PEM text with the trusted certificate authorities. Takes precedence over `ca_cert`.
    pub ca_cert_pem: Option<String>,
    /// Folder of PEM files with trusted certificate authorities. Used if neither `ca_cert` nor
    /// `ca_cert_pem` is set.
    pub ca_path: Option<PathBuf>,
    /// PEM file with the client certificate.
    pub client_cert: Option<PathBuf>,
    /// PEM file with the private key of the client certificate.
    pub client_key: Option<PathBuf>,
    /// Client certificate as text. Takes precedence over `client_cert` and `client_key`.
    pub client_identity: Option<ClientIdentity>,
    /// Server name for SNI and certificate verification. If empty, the host of the address.
    pub tls_server_name: String,
    /// Whether to accept any server certificate. This allows man-in-the-middle attacks.
    pub tls_skip_verify: bool,
    /// The proxy for requests to the server.
    pub proxy: ProxyChoice,
    /// Timeout of one HTTP request. Each retry and each redirect has this time again.
    pub timeout: Duration,
    /// Maximum number of retries of a failed API request.
    pub max_retries: u32,
    /// Wait before the first retry of a failed API request.
    pub retry_wait: Duration,
    /// Whether to return redirects to the caller instead of following them.
    pub disable_redirects: bool,
    /// Lifetime of the wrapping token, for example `5m`. If empty, responses are not wrapped.
    pub wrap_ttl: String,
    /// Additional HTTP headers that the client sends with each request.
    pub headers: Vec<(String, String)>,
}

impl Default for ClientSettings {
    fn default() -> Self {
        Self {
            address: ADDRESS_DEFAULT.to_owned(),
            token: None,
            namespace: String::new(),
            ca_cert: None,
            ca_cert_pem: None,
            ca_path: None,
            client_cert: None,
            client_key: None,
            client_identity: None,
            tls_server_name: String::new(),
            tls_skip_verify: false,
            proxy: ProxyChoice::Environment,
            timeout: TIMEOUT_DEFAULT,
            max_retries: RETRIES_DEFAULT,
            retry_wait: RETRY_WAIT_DEFAULT,
            disable_redirects: false,
            wrap_ttl: String::new(),
            headers: Vec::new(),
        }
    }
}

impl ClientSettings {
    /// Returns the default client settings for a server at this address.
    pub fn at(address: impl Into<String>) -> Self {
        Self { address: address.into(), ..Self::default() }
    }

    /// Sets the token that the client sends with its requests.
    #[must_use]
    pub fn with_token(mut self, token: &str) -> Self {
        self.token = Token::parse(token);
        self
    }

    /// Reads the client settings from the environment variables of the process.
    pub fn from_env() -> Result<Self> {
        Self::from_lookup(&variable)
    }

    /// Reads the settings from `lookup`, which gets names without prefix, such as `ADDR`.
    pub fn from_lookup(lookup: &dyn Fn(&str) -> Option<String>) -> Result<Self> {
        let text = |name: &str| lookup(name).unwrap_or_default();
        let non_empty = |name: &str| lookup(name).filter(|value| !value.is_empty());
        let base = Self::default();

        Ok(Self {
            address: non_empty("ADDR").unwrap_or(base.address),
            token: lookup("TOKEN").as_deref().and_then(Token::parse),
            namespace: text("NAMESPACE"),
            ca_cert: non_empty("CACERT").map(PathBuf::from),
            ca_cert_pem: non_empty("CACERT_BYTES"),
            ca_path: non_empty("CAPATH").map(PathBuf::from),
            client_cert: non_empty("CLIENT_CERT").map(PathBuf::from),
            client_key: non_empty("CLIENT_KEY").map(PathBuf::from),
            client_identity: None,
            tls_server_name: text("TLS_SERVER_NAME"),
            tls_skip_verify: flag("SKIP_VERIFY", &text("SKIP_VERIFY"))?,
            proxy: non_empty("PROXY_ADDR")
                .or_else(|| non_empty("HTTP_PROXY"))
                .map_or(base.proxy, ProxyChoice::Url),
            timeout: duration("CLIENT_TIMEOUT", &text("CLIENT_TIMEOUT"))?
                .filter(|timeout| !timeout.is_zero())
                .unwrap_or(base.timeout),
            max_retries: retries("MAX_RETRIES", &text("MAX_RETRIES"))?.unwrap_or(base.max_retries),
            retry_wait: base.retry_wait,
            disable_redirects: flag("DISABLE_REDIRECTS", &text("DISABLE_REDIRECTS"))?,
            wrap_ttl: text("WRAP_TTL"),
            headers: headers("HEADERS", &text("HEADERS"))?,
        })
    }
}

/// Returns an environment variable of the process by its name without prefix, such as `ADDR`.
pub fn variable(name: &str) -> Option<String> {
    PREFIXES
        .iter()
        .find_map(|prefix| env::var_os(format!("{prefix}{name}")))
        .map(|value| value.to_string_lossy().into_owned())
}

fn invalid_variable(name: &str, expected: &str) -> Error {
    Error::Settings(format!("environment variable {name} must be {expected}"))
}

fn flag(name: &str, text: &str) -> Result<bool> {
    match text.trim() {
        "" => Ok(false),
        text => hcl::units::boolean(text).ok_or_else(|| invalid_variable(name, "true or false")),
    }
}

fn retries(name: &str, text: &str) -> Result<Option<u32>> {
    if text.is_empty() {
        return Ok(None);
    }
    let number: u32 = text.trim().parse().map_err(|_| invalid_variable(name, "a whole number"))?;
    Ok(Some(number.min(RETRIES_MAX)))
}

fn duration(name: &str, text: &str) -> Result<Option<Duration>> {
    if text.trim().is_empty() {
        return Ok(None);
    }
    hcl::units::duration(text)
        .map(Some)
        .map_err(|_| invalid_variable(name, "a duration such as 60s"))
}

/// Parses a JSON object whose values are strings or lists of strings.
fn headers(name: &str, text: &str) -> Result<Vec<(String, String)>> {
    if text.trim().is_empty() {
        return Ok(Vec::new());
    }

    let parsed: serde_json::Map<String, serde_json::Value> = serde_json::from_str(text)
        .map_err(|_| invalid_variable(name, "a JSON object of header values"))?;

    let mut found = Vec::new();
    for (header, value) in parsed {
        let values = match value {
            serde_json::Value::Array(values) => values,
            single => vec![single],
        };
        for value in values {
            match value {
                serde_json::Value::String(value) => found.push((header.clone(), value)),
                _ => return Err(invalid_variable(name, "a JSON object of header values")),
            }
        }
    }
    Ok(found)
}
