//! The addresses of the directory's servers, and their TLS settings.

use std::sync::{Arc, LazyLock};

use rustls::{
    ClientConfig, SupportedProtocolVersion,
    pki_types::ServerName,
    version::{TLS12, TLS13},
};
use sdk::{Error, Result};
use tls::{Identity, Trust, Verification};
use url::Url;

use crate::config::Config;

/// Maximum number of URLs.
const SERVERS_MAX: usize = 16;

/// The authorities of the system. They are read once, because this blocks the thread.
static SYSTEM_TRUST: LazyLock<Trust> = LazyLock::new(Trust::system_on_demand);

/// One server of the directory.
pub(crate) struct Server {
    /// Host and port.
    pub(crate) address: String,
    pub(crate) encryption: Encryption,
}

/// Protection of the connections to a server.
pub(crate) enum Encryption {
    None,
    Tls {
        settings: Arc<ClientConfig>,
        name: ServerName<'static>,
        /// Whether the connection begins without TLS, and asks for it with StartTLS.
        needs_start: bool,
    },
    /// `tls_max_version` is older than TLS 1.2. Each connection fails.
    Obsolete,
}

/// Returns the servers in `urls`, which is the value of `field`, in their order.
pub(crate) fn servers(config: &Config, field: &str, urls: &str) -> Result<Vec<Server>> {
    let versions = versions(config)?;
    let identity = identity(config)?;
    let own_trust = match config.certificate.trim() {
        "" => None,
        pem => Some(Trust::from_pem(pem.as_bytes()).map_err(|why| {
            Error::invalid(format!("failed to parse server tls cert in certificate: {why}"))
        })?),
    };

    let urls: Vec<_> = urls.split(',').map(str::trim).filter(|it| !it.is_empty()).collect();
    if urls.is_empty() || urls.len() > SERVERS_MAX {
        return Err(invalid_url(field));
    }

    let tls = TlsSettings { config, versions, identity, own_trust };
    let mut servers = Vec::new();
    for text in urls {
        let url = parse_url(text).ok_or_else(|| invalid_url(field))?;
        let encryption = tls.encryption(url.scheme, url.name)?;
        servers.push(Server { address: url.address, encryption });
    }
    Ok(servers)
}

/// The parsed TLS settings, which all servers of a mount share.
struct TlsSettings<'a> {
    config: &'a Config,
    versions: Vec<&'static SupportedProtocolVersion>,
    identity: Option<Identity>,
    /// The authorities in `certificate`, which replace those of the system.
    own_trust: Option<Trust>,
}

impl TlsSettings<'_> {
    fn encryption(&self, scheme: Scheme, name: ServerName<'static>) -> Result<Encryption> {
        let is_plain = scheme == Scheme::Ldap;
        // Clients send `starttls=false` when it is unset, so that value cannot overrule a certificate.
        let has_certificate = self.own_trust.is_some() || self.identity.is_some();
        if is_plain && !self.config.starttls && !has_certificate {
            return Ok(Encryption::None);
        }
        if self.versions.is_empty() {
            return Ok(Encryption::Obsolete);
        }

        let check = if self.config.insecure_tls {
            Verification::Off
        } else {
            Verification::Full(self.own_trust.as_ref().unwrap_or_else(|| &SYSTEM_TRUST).clone())
        };
        let settings = tls::client_config_of(&self.versions, check, self.identity.clone());
        let settings = Arc::new(settings.map_err(Error::internal)?);
        Ok(Encryption::Tls { settings, name, needs_start: is_plain })
    }
}

#[derive(Clone, Copy, PartialEq)]
enum Scheme {
    Ldap,
    Ldaps,
}

struct ServerUrl {
    scheme: Scheme,
    /// Host and port.
    address: String,
    /// The host alone.
    name: ServerName<'static>,
}

fn parse_url(text: &str) -> Option<ServerUrl> {
    let url =
        Url::parse(text).ok().filter(|it| it.username().is_empty() && it.password().is_none())?;
    let (scheme, default_port) = match url.scheme() {
        "ldap" => (Scheme::Ldap, 389),
        "ldaps" => (Scheme::Ldaps, 636),
        _ => return None,
    };

    let host = url.host_str().filter(|host| !host.is_empty())?;
    let address = format!("{host}:{}", url.port().unwrap_or(default_port));
    let name = ServerName::try_from(host.trim_matches(['[', ']']).to_owned()).ok()?;
    Some(ServerUrl { scheme, address, name })
}

fn invalid_url(field: &str) -> Error {
    Error::invalid(format!(
        "{field} must have 1 to {SERVERS_MAX} URLs such as ldaps://host or ldap://host:389, \
         separated by commas"
    ))
}

/// Returns the client certificate with its key, if the mount has one.
fn identity(config: &Config) -> Result<Option<Identity>> {
    match (config.client_tls_cert.expose(), config.client_tls_key.expose()) {
        ("", "") => Ok(None),
        ("", _) | (_, "") => {
            Err(Error::invalid("both client_tls_cert and client_tls_key must be set"))
        }
        (chain, key) => {
            Identity::from_pem(chain.as_bytes(), key.as_bytes(), None).map(Some).map_err(|why| {
                Error::invalid(format!("cannot use client_tls_cert and client_tls_key: {why}"))
            })
        }
    }
}

/// Returns the supported TLS versions within the configured range.
fn versions(config: &Config) -> Result<Vec<&'static SupportedProtocolVersion>> {
    let min = config.tls_min_version.as_str();
    let max = config.tls_max_version.as_str();
    for (field, name) in [("tls_min_version", min), ("tls_max_version", max)] {
        if !matches!(name, "tls10" | "tls11" | "tls12" | "tls13") {
            return Err(Error::invalid(format!("invalid '{field}'; use tls12 or tls13")));
        }
    }
    // The four names sort like their versions.
    if max < min {
        let text = "'tls_max_version' must be greater than or equal to 'tls_min_version'";
        return Err(Error::invalid(text));
    }

    let supported = [("tls12", &TLS12), ("tls13", &TLS13)].into_iter();
    Ok(supported.filter(|(name, _)| (min..=max).contains(name)).map(|it| it.1).collect())
}
