//! Parses the address of a server: a URL, or the path of a Unix socket.

use reqwest::{Url, redirect::Policy};

use crate::{ClientSettings, Error, Result};

/// Returns the URL that precedes `/v1/` in requests to the server at this address.
pub(crate) fn parse(text: &str) -> Result<Url> {
    let bad =
        |why: &str| Error::Settings(format!("failed to create client: parse {text:?}: {why}"));

    // Requests through a socket still need a URL, whose host is not used for the connection.
    let given = if socket_path(text).is_some() { "http://localhost" } else { text.trim() };
    if !given.contains("://") {
        return Err(bad("the scheme is missing; begin the address with https:// or http://"));
    }

    // As in Go, a port without a host is one of this machine.
    let given = match given.split_once("://:") {
        Some((scheme, rest)) if !rest.contains('@') => format!("{scheme}://localhost:{rest}"),
        _ => given.to_owned(),
    };
    let mut url = Url::parse(&given).map_err(|error| bad(&error.to_string()))?;
    url.set_query(None);
    url.set_fragment(None);

    match url.scheme() {
        "http" | "https" if url.has_host() => Ok(url),
        "http" | "https" => Err(bad("no host")),
        _ => Err(bad("the scheme must be http or https, or unix for a socket")),
    }
}

/// Creates the connection pool for an address such as `unix:///run/strongroom.sock`. Returns `None`
/// for other addresses.
pub(crate) fn connect_to_socket(settings: &ClientSettings) -> Option<Result<reqwest::Client>> {
    let builder = dial::http::builder()
        .user_agent(concat!("strongroom/", env!("CARGO_PKG_VERSION")))
        .unix_socket(socket_path(&settings.address)?)
        .redirect(Policy::none())
        .retry(reqwest::retry::never())
        .timeout(settings.timeout)
        .tls_certs_only([]);
    Some(builder.build().map_err(|error| Error::Settings(error.to_string())))
}

/// Returns the path in an address such as `unix:///run/strongroom.sock`.
fn socket_path(address: &str) -> Option<&str> {
    address.trim().strip_prefix("unix://").filter(|path| !path.is_empty())
}
