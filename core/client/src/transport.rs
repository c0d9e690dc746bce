//! Creates HTTP connection pools with the TLS, proxy and timeout settings of a client, and explains
//! their errors.

use std::{
    fs,
    net::{IpAddr, SocketAddr},
    path::{Path, PathBuf},
};

use reqwest::{Certificate, ClientBuilder, Identity, Proxy, Url, redirect::Policy};

use crate::{ClientSettings, Error, Result};

/// Maximum size of a PEM file.
const PEM_BYTES_MAX: u64 = 4 << 20;

/// Creates the connection pool for settings without `tls_server_name`.
pub(crate) fn connect(settings: &ClientSettings) -> Result<reqwest::Client> {
    finish(builder(settings)?)
}

/// Creates a connection pool for settings with `tls_server_name`, and the URL to use with it.
///
/// `reqwest` takes the name for SNI and verification from the URL. So the URL gets that name, and
/// the pool resolves it to the addresses of the real host.
pub(crate) async fn connect_as(
    settings: &ClientSettings,
    url: &Url,
) -> Result<(reqwest::Client, Url)> {
    let name = settings.tls_server_name.as_str();
    if name.parse::<IpAddr>().is_ok() {
        return Err(Error::Settings("the TLS server name must be a name, not an address".into()));
    }
    let addresses = resolve(url).await?;
    let mut named = url.clone();
    named
        .set_host(Some(name))
        .map_err(|_| Error::Settings(format!("{name:?} is not a TLS server name")))?;
    // A proxy would connect to the server with this name, and not to these addresses.
    let pool = finish(builder(settings)?.no_proxy().resolve_to_addrs(name, &addresses))?;
    Ok((pool, named))
}

async fn resolve(url: &Url) -> Result<Vec<SocketAddr>> {
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']).to_owned();
    let port = url.port_or_known_default().unwrap_or(443);
    match tokio::net::lookup_host((host.as_str(), port)).await {
        Ok(found) => Ok(found.collect()),
        Err(error) => Err(Error::Settings(format!("cannot resolve {host}: {error}"))),
    }
}

fn finish(builder: ClientBuilder) -> Result<reqwest::Client> {
    builder.build().map_err(|error| Error::Settings(reason(&error)))
}

fn builder(settings: &ClientSettings) -> Result<ClientBuilder> {
    // The client follows redirects and retries itself, because `reqwest` does not send the token to
    // another host.
    let mut builder = reqwest::Client::builder()
        .redirect(Policy::none())
        .retry(reqwest::retry::never())
        .timeout(settings.timeout)
        .user_agent(concat!("strongroom/", env!("CARGO_PKG_VERSION")));
    if let Some(authorities) = authorities(settings)? {
        builder = builder.tls_certs_only(authorities);
    }
    if let Some(identity) = identity(settings)? {
        builder = builder.identity(identity);
    }
    if settings.tls_skip_verify {
        builder = builder.tls_danger_accept_invalid_certs(true);
    }
    if !settings.proxy.is_empty() {
        let proxy = Proxy::all(&settings.proxy)
            .map_err(|_| Error::Settings("the proxy address is not a URL".to_owned()))?;
        builder = builder.proxy(proxy);
    }
    Ok(builder)
}

/// Loads the certificate authorities that the client settings name. Returns `None` to use those of
/// the system.
fn authorities(settings: &ClientSettings) -> Result<Option<Vec<Certificate>>> {
    if let Some(text) = &settings.ca_cert_pem {
        return bundle(text.as_bytes(), "the given CA certificate").map(Some);
    }
    if let Some(path) = &settings.ca_cert {
        return bundle(&pem(path)?, &path.display().to_string()).map(Some);
    }
    let Some(folder) = &settings.ca_path else { return Ok(None) };
    let mut found = Vec::new();
    for path in files(folder)? {
        found.extend(bundle(&pem(&path)?, &path.display().to_string())?);
    }
    Ok(Some(found))
}

fn bundle(text: &[u8], origin: &str) -> Result<Vec<Certificate>> {
    match Certificate::from_pem_bundle(text) {
        Ok(certificates) if !certificates.is_empty() => Ok(certificates),
        _ => Err(Error::Settings(format!("error loading CA file: {origin} holds no certificate"))),
    }
}

fn identity(settings: &ClientSettings) -> Result<Option<Identity>> {
    if let Some(given) = &settings.client_identity {
        return Identity::from_pem(given.as_bytes()).map(Some).map_err(|_| {
            let text = "the given client certificate and its private key are not valid PEM";
            Error::Settings(text.to_owned())
        });
    }
    let (cert, key) = match (&settings.client_cert, &settings.client_key) {
        (Some(cert), Some(key)) => (cert, key),
        (None, None) => return Ok(None),
        _ => {
            return Err(Error::Settings("both client cert and client key must be provided".into()));
        }
    };
    let mut text = pem(cert)?;
    text.push(b'\n');
    text.extend(pem(key)?);
    let identity = Identity::from_pem(&text).map_err(|_| {
        let (cert, key) = (cert.display(), key.display());
        Error::Settings(format!("{cert} and {key} are not a client certificate and its key in PEM"))
    })?;
    Ok(Some(identity))
}

fn pem(path: &Path) -> Result<Vec<u8>> {
    let failed = |error: std::io::Error| {
        Error::Settings(format!("error reading {}: {error}", path.display()))
    };
    if fs::metadata(path).map_err(failed)?.len() > PEM_BYTES_MAX {
        return Err(Error::Settings(format!("{} is too large for a PEM file", path.display())));
    }
    fs::read(path).map_err(failed)
}

/// Returns the files in a folder, sorted by name, without those in subfolders.
fn files(folder: &Path) -> Result<Vec<PathBuf>> {
    let failed = |error: std::io::Error| {
        Error::Settings(format!("error reading {}: {error}", folder.display()))
    };
    let mut found = Vec::new();
    for entry in fs::read_dir(folder).map_err(failed)? {
        let path = entry.map_err(failed)?.path();
        if path.is_file() {
            found.push(path);
        }
    }
    found.sort();
    Ok(found)
}

/// Returns the innermost cause of an error in words. The outer errors only say "request failed".
pub(crate) fn reason(error: &reqwest::Error) -> String {
    if error.is_timeout() {
        return "the request timed out".to_owned();
    }
    let mut cause: &dyn std::error::Error = error;
    while let Some(next) = cause.source() {
        cause = next;
    }
    let text = cause.to_string();
    if text.contains("InvalidContentType") {
        return "the server gave an HTTP response to an HTTPS client".to_owned();
    }
    if text.contains("UnknownIssuer") {
        return "the server's certificate is signed by an unknown authority; name a file with \
                the authority's certificate in STRONGROOM_CACERT"
            .to_owned();
    }
    if text.contains("CaUsedAsEndEntity") {
        return "the server shows a certificate authority's own certificate; make one for the \
                server (with openssl: -addext basicConstraints=critical,CA:FALSE)"
            .to_owned();
    }
    // Messages of the operating system end with an error number, which users do not need.
    let text = text.split(" (os error").next().unwrap_or_default();
    let mut letters = text.chars();
    let first = letters.next().into_iter().flat_map(char::to_lowercase);
    first.chain(letters).collect()
}
