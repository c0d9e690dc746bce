//! Creates HTTP connection pools with the TLS, proxy and timeout settings of a client, and explains
//! their errors.

use std::{error::Error as StdError, io, net::IpAddr, path::Path};

use dial::{Resolver, http::DialSettings};
use outbound::Proxies;
use reqwest::{ClientBuilder, Url, redirect::Policy};
use rustls::{AlertDescription, CertificateError, Error as TlsError, InvalidMessage};
use tls::{Identity, Trust, Verification};
use zeroize::Zeroizing;

use crate::{ClientSettings, Error, Result, TransportKind};

/// Creates the connection pool for settings without `tls_server_name`.
pub(crate) fn connect(settings: &ClientSettings, proxies: &Proxies) -> Result<reqwest::Client> {
    let builder = builder(settings, certificates(settings, None)?)?;
    finish(builder.proxy(proxies.clone().into_setting()))
}

/// Creates a connection pool for settings with `tls_server_name`, and the URL to use with it.
pub(crate) fn connect_as(
    settings: &ClientSettings,
    proxies: &Proxies,
    url: &Url,
) -> Result<(reqwest::Client, Url)> {
    let name = settings.tls_server_name.as_str();
    let address = name.parse::<IpAddr>().ok();
    let certificates = certificates(settings, address)?;
    let builder = builder(settings, certificates.clone())?;

    // SNI has no form for an address, so only the verification changes.
    if address.is_some() {
        return Ok((finish(builder.proxy(proxies.clone().into_setting()))?, url.clone()));
    }

    let (builder, named) =
        outbound::with_server_name(builder, Resolver::Standard, name, url, proxies, certificates)
            .map_err(|error| Error::Settings(error.message))?;
    Ok((finish(builder)?, named))
}

fn finish(builder: ClientBuilder) -> Result<reqwest::Client> {
    builder.build().map_err(|error| Error::Settings(reason(&error)))
}

/// Loads the certificates of both sides. The server's must be valid for `address`, if one is given.
fn certificates(
    settings: &ClientSettings,
    address: Option<IpAddr>,
) -> Result<(Verification, Option<Identity>)> {
    let trust = authorities(settings)?;
    let verification = match address {
        _ if settings.tls_skip_verify => Verification::Off,
        Some(address) => Verification::Full(trust.with_server_address(address)),
        None => Verification::Full(trust),
    };
    Ok((verification, identity(settings)?))
}

/// Starts a connection pool without a proxy.
fn builder(
    settings: &ClientSettings,
    (verification, identity): (Verification, Option<Identity>),
) -> Result<ClientBuilder> {
    let config = tls::client_config(verification, identity);
    let mut config = config.map_err(|error| Error::Settings(error.to_string()))?;
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];

    // The client follows redirects and retries itself, because `reqwest` does not send the token to
    // another host.
    Ok(dial::http::builder()
        .tls_backend_preconfigured(config)
        .redirect(Policy::none())
        .retry(reqwest::retry::never())
        .dial_timeout(settings.timeout)
        .timeout(settings.timeout)
        .user_agent(concat!("strongroom/", env!("CARGO_PKG_VERSION"))))
}

/// Loads the certificate authorities that the client settings name, or those of the system.
fn authorities(settings: &ClientSettings) -> Result<Trust> {
    let failed = |origin: &str, error: tls::Error| {
        Error::Settings(format!("error loading CA file: {origin}: {error}"))
    };

    let paths = match (&settings.ca_cert_pem, &settings.ca_cert, &settings.ca_path) {
        (Some(text), _, _) => {
            let trust = Trust::from_pem(text.as_bytes());
            return trust.map_err(|error| failed("the given CA certificate", error));
        }
        (None, Some(path), _) => vec![path.clone()],
        (None, None, Some(path)) => tls::files(path).map_err(|error| unreadable(path, &error))?,
        // A system without authorities can still use plain HTTP.
        (None, None, None) => return Ok(Trust::system_on_demand()),
    };

    let mut trust = Trust::default();
    for path in paths {
        trust.add_pem(&read(&path)?).map_err(|error| failed(&path.display().to_string(), error))?;
    }
    Ok(trust)
}

fn identity(settings: &ClientSettings) -> Result<Option<Identity>> {
    if let Some(given) = &settings.client_identity {
        // The text may come from a join request, so it must not use a passphrase of this process.
        // `Some("")` prevents that.
        let identity = Identity::from_pem(given.as_bytes(), given.as_bytes(), Some(""));
        return identity.map(Some).map_err(|error| {
            let why = match error.needs_passphrase() {
                true => "a key with a passphrase must be given as a file".to_owned(),
                false => error.to_string(),
            };
            Error::Settings(format!("error loading the given client certificate and key: {why}"))
        });
    }

    let (cert, key) = match (&settings.client_cert, &settings.client_key) {
        (Some(cert), Some(key)) => (cert, key),
        (None, None) => return Ok(None),
        _ => {
            return Err(Error::Settings("both client cert and client key must be provided".into()));
        }
    };
    Identity::from_pem(&read(cert)?, &read(key)?, None).map(Some).map_err(|error| {
        let cert = cert.display();
        let key = key.display();
        Error::Settings(format!("error loading client cert {cert} with key {key}: {error}"))
    })
}

fn read(path: &Path) -> Result<Zeroizing<Vec<u8>>> {
    tls::read(path).map_err(|error| unreadable(path, &error))
}

fn unreadable(path: &Path, error: &tls::Error) -> Error {
    Error::Settings(format!("error reading {}: {error}", path.display()))
}

/// Returns an error and its causes, the outermost first.
fn causes<'e>(
    error: &'e (dyn StdError + 'static),
) -> impl Iterator<Item = &'e (dyn StdError + 'static)> {
    std::iter::successors(Some(error), |&error| {
        // The `source` of an I/O error skips the error that it wraps.
        match error.downcast_ref::<io::Error>().and_then(io::Error::get_ref) {
            Some(inner) => Some(inner),
            None => error.source(),
        }
    })
}

/// Returns the innermost cause that has the type `E`.
fn cause<E: StdError + 'static>(error: &reqwest::Error) -> Option<&E> {
    causes(error).filter_map(|cause| cause.downcast_ref()).last()
}

/// Classifies the error of a request whose response has not begun.
pub(crate) fn kind(error: &reqwest::Error) -> TransportKind {
    use io::ErrorKind::{BrokenPipe, ConnectionRefused, ConnectionReset, UnexpectedEof};

    if let Some(cause) = cause::<TlsError>(error) {
        return match cause {
            TlsError::AlertReceived(AlertDescription::ProtocolVersion) => TransportKind::Other,
            TlsError::InvalidCertificate(_) | TlsError::AlertReceived(_) => {
                TransportKind::Untrusted
            }
            _ => TransportKind::Other,
        };
    }

    // A joining node may start a new cluster after `Closed`, so this kind must be certain. A
    // cancellation in hyper and an end of file in tokio-rustls have several causes, which only
    // their texts tell apart.
    let text = causes(error).last().unwrap_or(error).to_string();
    let is_closed = |cause: &hyper::Error| {
        cause.is_incomplete_message() || (cause.is_canceled() && text == "connection closed")
    };
    match cause(error).map(io::Error::kind) {
        Some(ConnectionRefused) => TransportKind::Refused,
        Some(ConnectionReset | BrokenPipe) => TransportKind::Closed,
        Some(UnexpectedEof) if text == "tls handshake eof" => TransportKind::Closed,
        None if cause(error).is_some_and(is_closed) => TransportKind::Closed,
        _ => TransportKind::Other,
    }
}

/// Returns the innermost cause of an error in words. The outer errors only say "request failed".
pub(crate) fn reason(error: &reqwest::Error) -> String {
    if error.is_timeout() {
        return "the request timed out".to_owned();
    }

    if let Some(TlsError::InvalidMessage(InvalidMessage::InvalidContentType)) = cause(error) {
        return "the server gave an HTTP response to an HTTPS client".to_owned();
    }
    if let Some(TlsError::InvalidCertificate(CertificateError::UnknownIssuer)) = cause(error) {
        return "the server's certificate is signed by an unknown authority; name a file with \
                the authority's certificate in VAULT_CACERT, or for a join in \
                leader_ca_cert_file"
            .to_owned();
    }
    if let Some(explanation) = tls::explain(error) {
        return explanation;
    }

    let text = causes(error).last().unwrap_or(error).to_string();
    // Messages of the operating system end with an error number, which users do not need.
    let text = text.split(" (os error").next().unwrap_or_default();
    if text.starts_with("SOCKS") {
        return text.to_owned();
    }
    let mut letters = text.chars();
    let first = letters.next().into_iter().flat_map(char::to_lowercase);
    first.chain(letters).collect()
}
