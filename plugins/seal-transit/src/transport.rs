//! Connections to a transit server: the TLS settings, proxies, and Unix sockets.

use std::{fmt::Display, net::IpAddr, path::Path};

use bytes::Bytes;
use http::{HeaderValue, Request, Response, header::HOST};
use outbound::{BoundedClient, DialSettings, Limits, Proxies, Resolver};
use plugin_api::{Error, ErrorKind, Result, Secret, Settings, settings::invalid};
use reqwest::Url;
use tls::{Identity, Trust, Verification};
use watched::{Credential, Files};

use crate::address::Address;

/// The settings for connections. They also apply to the target of a redirect.
pub(crate) struct Transport {
    verification: Verification,
    identity: Option<Identity>,
    /// DNS name that replaces the host in the TLS handshake.
    server_name: Option<String>,
    proxies: Proxies,
}

/// An HTTP client for one server.
pub(crate) struct Connection {
    client: BoundedClient,
    /// The URL whose host is `tls_server_name`, if that is set. Requests then use this host and
    /// port, and keep the original ones in the header `Host`.
    server_name_url: Option<Url>,
}

// === impl Transport ===

impl Transport {
    /// Reads the settings `tls_*` and their files.
    pub(crate) fn take(
        settings: &mut Settings,
        address: &Address,
        environment: &dyn Fn(&str) -> Option<String>,
    ) -> Result<Self> {
        let mut trust = take_trust(settings)?;

        let mut server_name = settings.take_filled("tls_server_name");
        // The TLS handshake cannot carry an IP address as the server name, so only the verification
        // uses it.
        if let Some(ip) = server_name.as_ref().and_then(|name| name.parse::<IpAddr>().ok()) {
            trust = trust.with_server_address(ip);
            server_name = None;
        }
        if server_name.as_deref().is_some_and(|name| !is_dns_name(name, address)) {
            return invalid(
                "tls_server_name",
                "must be a DNS name or an IP address, without a port",
            );
        }

        let verification = if settings.require_bool("tls_skip_verify")? {
            tracing::warn!(
                "seal \"transit\": with \"tls_skip_verify\", anybody on the network can get the \
                 token and the root key; set \"tls_ca_cert\" instead"
            );
            Verification::Off
        } else {
            Verification::Full(trust)
        };

        let identity = take_identity(settings, environment)?;
        Ok(Self {
            verification,
            identity,
            server_name,
            proxies: Proxies::from_environment(environment)?,
        })
    }

    /// Creates the client for a server. It connects with its first request.
    pub(crate) fn connect(&self, address: &Address) -> Result<Connection> {
        let resolver = Resolver::ForProviders;
        let builder = outbound::builder_with(self.verification.clone(), self.identity.clone())?;
        let mut builder = builder.dial_resolver(resolver);
        let mut proxies = self.proxies.clone();
        let mut server_name_url = None;

        if let Some(name) = &self.server_name
            && address.url.scheme() == "https"
        {
            let tls = (self.verification.clone(), self.identity.clone());
            let (dialing, url) =
                outbound::with_server_name(builder, resolver, name, &address.url, &proxies, tls)?;
            builder = dialing;
            server_name_url = Some(url);
            // The builder now opens the tunnel through the proxy itself.
            proxies = Proxies::default();
        }
        if let Some(path) = &address.socket {
            builder = builder.unix_socket(path.clone());
        }

        let client = BoundedClient::from_builder(builder, proxies, Limits::default())?;
        Ok(Connection { client, server_name_url })
    }
}

// === impl Connection ===

impl Connection {
    /// Sends a request to a URL of this server.
    pub(crate) async fn send(
        &self,
        url: &Url,
        mut request: Request<Bytes>,
    ) -> Result<Response<Bytes>> {
        let invalid = || Error::new(ErrorKind::Internal, "the URL of the request is invalid");
        let mut url = url.clone();
        if let Some(server_name_url) = &self.server_name_url {
            let host = HeaderValue::from_str(url.authority()).map_err(|_| invalid())?;
            request.headers_mut().insert(HOST, host);
            url.set_host(server_name_url.host_str()).map_err(|_| invalid())?;
            url.set_port(server_name_url.port()).map_err(|()| invalid())?;
        }
        *request.uri_mut() = url.as_str().parse().map_err(|_| invalid())?;
        self.client.send(request).await
    }
}

/// Reports whether a name has only the characters of DNS, and can replace the host of the address.
fn is_dns_name(name: &str, address: &Address) -> bool {
    name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte))
        && address.url.clone().set_host(Some(name)).is_ok()
}

/// Reads the trusted authorities from the first source that is set, in Vault's order.
fn take_trust(settings: &mut Settings) -> Result<Trust> {
    let names = ["tls_ca_cert", "tls_ca_cert_bytes", "tls_ca_path"];
    match names.map(|name| settings.take_filled(name)) {
        [None, Some(text), _] => {
            Trust::from_pem(text.as_bytes()).or_else(|error| unusable("tls_ca_cert_bytes", &error))
        }
        [None, None, Some(path)] => Trust::from_path(Path::new(&path))
            .or_else(|error| invalid("tls_ca_path", &format!("names {error}"))),
        [file, ..] => {
            outbound::trust(file.as_deref().map(Path::new), "the setting \"tls_ca_cert\"")
        }
    }
}

/// The source of a client certificate or of its key.
struct PemSource {
    setting: &'static str,
    value: Credential,
    /// Whether the value may be the path of a PEM file, instead of the PEM text itself.
    may_be_path: bool,
}

impl PemSource {
    /// Takes a setting and its variant with the suffix `_bytes`. The plain setting wins.
    fn take(
        settings: &mut Settings,
        setting: &'static str,
        environment: &dyn Fn(&str) -> Option<String>,
    ) -> Result<Option<Self>> {
        let text = Credential::take(settings, &format!("{setting}_bytes"), environment)?;
        let path = Credential::take(settings, setting, environment)?;
        let may_be_path =
            path.as_ref().is_some_and(|it| !tls::is_pem(it.get().expose().as_bytes()));
        Ok(path.or(text).map(|value| Self { setting, value, may_be_path }))
    }

    /// Returns the PEM text, from the value itself or from the file that it names.
    fn read(&self, files: &mut Files) -> Result<Secret<Vec<u8>>> {
        let value = self.value.read(files);
        let text = value.expose();
        // With `file://`, the text is already the content of the file. PEM is never treated as a
        // path, because the error would show the key.
        if !self.may_be_path || tls::is_pem(text.as_bytes()) {
            return Ok(Secret::new(text.as_bytes().to_vec()));
        }
        let content = tls::read_watched(files, Path::new(text));
        Ok(Secret::new(content.or_else(|error| unreadable(self.setting, text, &error))?.to_vec()))
    }
}

/// Reads the client certificate and its key.
fn take_identity(
    settings: &mut Settings,
    environment: &dyn Fn(&str) -> Option<String>,
) -> Result<Option<Identity>> {
    let certificate = PemSource::take(settings, "tls_client_cert", environment)?;
    let key = PemSource::take(settings, "tls_client_key", environment)?;

    match (certificate, key) {
        (Some(certificate), Some(key)) => {
            Identity::watch(move |files| read_identity(files, &certificate, &key)).map(Some)
        }
        (Some(_), None) => invalid("tls_client_key", "is missing; the client certificate needs it"),
        (None, Some(_)) => invalid("tls_client_cert", "is missing; the client key needs it"),
        (None, None) => Ok(None),
    }
}

fn read_identity(files: &mut Files, certificate: &PemSource, key: &PemSource) -> Result<Identity> {
    let certificate = certificate.read(files)?;
    let key = key.read(files)?;

    Identity::from_pem(certificate.expose(), key.expose(), None).or_else(|error| {
        invalid("tls_client_cert", &format!("cannot be used with \"tls_client_key\": {error}"))
    })
}

fn unusable<T>(setting: &str, error: &dyn Display) -> Result<T> {
    invalid(setting, &format!("cannot be used: {error}"))
}

fn unreadable<T>(setting: &str, path: &dyn Display, error: &dyn Display) -> Result<T> {
    invalid(setting, &format!("names {path}: {error}"))
}
