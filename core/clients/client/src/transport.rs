//! Creates HTTP connection pools with the TLS, proxy and timeout settings of a client, and explains
//! their errors.

use std::{error::Error as StdError, io, net::IpAddr, path::Path};

use dial::http::DialSettings;
use reqwest::{ClientBuilder, Proxy, Url, redirect::Policy};
use rustls::{AlertDescription, CertificateError, Error as TlsError, InvalidMessage};
use tls::{Identity, Trust, Verification};
use zeroize::Zeroizing;

use crate::{ClientSettings, Error, Result, TransportKind};

/// Creates the connection pool for settings without `tls_server_name`.
pub(crate) fn connect(settings: &ClientSettings) -> Result<reqwest::Client> {
    finish(builder(settings, None)?)
}

/// Creates a connection pool for settings with `tls_server_name`, and the URL to use with it.
///
/// `reqwest` takes the name for SNI and verification from the URL. So the URL gets that name, and
/// the pool resolves it to the addresses of the real host.
pub(crate) fn connect_as(settings: &ClientSettings, url: &Url) -> Result<(reqwest::Client, Url)> {
    let name = settings.tls_server_name.as_str();
    // SNI has no form for an address, so only the verification changes.
    if let Ok(address) = name.parse::<IpAddr>() {
        return Ok((finish(builder(settings, Some(address))?)?, url.clone()));
    }
    let host = url.host_str().unwrap_or_default();
    let mut named = url.clone();
    named
        .set_host(Some(name))
        .map_err(|_| Error::Settings(format!("{name:?} is not a TLS server name")))?;
    // A proxy would connect to the server with this name, and not to the host.
    let pool = finish(builder(settings, None)?.no_proxy().dial_host(host))?;
    Ok((pool, named))
}

fn finish(builder: ClientBuilder) -> Result<reqwest::Client> {
    builder.build().map_err(|error| Error::Settings(reason(&error)))
}

/// Starts a connection pool. The server's certificate must be valid for `address`, if one is given.
fn builder(settings: &ClientSettings, address: Option<IpAddr>) -> Result<ClientBuilder> {
    let trust = authorities(settings)?;
    let verification = match address {
        _ if settings.tls_skip_verify => Verification::Off,
        Some(address) => Verification::Full(trust.with_server_address(address)),
        None => Verification::Full(trust),
    };
    let config = tls::client_config(verification, identity(settings)?);
    let mut config = config.map_err(|error| Error::Settings(error.to_string()))?;
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    // The client follows redirects and retries itself, because `reqwest` does not send the token to
    // another host.
    let mut builder = dial::http::builder()
        .tls_backend_preconfigured(config)
        .redirect(Policy::none())
        .retry(reqwest::retry::never())
        .dial_timeout(settings.timeout)
        .timeout(settings.timeout)
        .user_agent(concat!("strongroom/", env!("CARGO_PKG_VERSION")));
    if !settings.proxy.is_empty() {
        let proxy = Proxy::all(&settings.proxy)
            .map_err(|_| Error::Settings("the proxy address is not a URL".to_owned()))?;
        builder = builder.proxy(proxy);
    } else if is_on_this_machine(&settings.address) {
        // A proxy would receive the token, and would connect to its own machine.
        builder = builder.no_proxy();
    }
    Ok(builder)
}

fn is_on_this_machine(address: &str) -> bool {
    let Ok(url) = crate::address::parse(address) else { return false };
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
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
        // The text may come from a join request, so the passphrases of this process do not apply.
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
        let (cert, key) = (cert.display(), key.display());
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

    // `Closed` can let a node found a cluster, so it must be certain. hyper's cancellation and
    // tokio-rustls's end of file have several causes, which only the library's text tells apart.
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
    let mut letters = text.chars();
    let first = letters.next().into_iter().flat_map(char::to_lowercase);
    first.chain(letters).collect()
}
