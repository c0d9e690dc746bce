//! Creation of HTTP clients, and the errors of their connections.

use std::{error::Error as StdError, iter::successors, path::Path, time::Duration};

use dial::{Resolver, http::DialSettings};
use plugin_api::{Error, ErrorKind, Result};
use reqwest::{Client, ClientBuilder, redirect::Policy};
use tls::{Identity, Trust, Verification};

use crate::Proxies;

/// Time limit for a connection to a cloud service.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The default of the header `User-Agent`. Firewalls such as AWS WAF refuse requests without one.
const USER_AGENT: &str = concat!("strongroom/", env!("CARGO_PKG_VERSION"));

/// Reads the trusted certificates from a file, or else those of the system. `source` names the
/// setting or variable with the file, for errors. The result follows changes of the file.
/// Blocks the thread.
pub fn trust(file: Option<&Path>, source: &str) -> Result<Trust> {
    // A system without certificates can still use HTTP. With HTTPS, the handshake gives the remedy.
    let Some(file) = file else { return Ok(Trust::system_on_demand()) };
    Trust::from_file(file)
        .map_err(|error| Error::config(format!("{source} names {}: {error}", file.display())))
}

/// Returns a builder for a client that uses no proxy, follows no redirect and repeats no request.
pub fn builder(trust: Trust, identity: Option<Identity>) -> Result<ClientBuilder> {
    builder_with(Verification::Full(trust), identity)
}

/// Returns a [`builder`] with another verification of the server's certificate.
pub fn builder_with(
    verification: Verification,
    identity: Option<Identity>,
) -> Result<ClientBuilder> {
    let tls = tls::client_config(verification, identity).map_err(creation_error)?;
    // A broken HTTP/2 connection would fail all requests until the system notices it.
    let builder = dial::http::builder().http1_only().tls_backend_preconfigured(tls);
    Ok(builder.user_agent(USER_AGENT).redirect(Policy::none()).retry(reqwest::retry::never()))
}

/// Creates the client of a seal for its cloud service.
pub fn client(trust: Trust, identity: Option<Identity>, proxies: Proxies) -> Result<Client> {
    let builder = builder(trust, identity)?.proxy(proxies.into_setting());
    let builder = builder.dial_resolver(Resolver::ForProviders).dial_timeout(CONNECT_TIMEOUT);
    builder.build().map_err(creation_error)
}

pub(crate) fn creation_error(error: impl std::fmt::Display) -> Error {
    Error::config(format!("cannot create an HTTP client: {error}"))
}

/// Converts the error of a request that got no response. `context` begins the message. A failed
/// TLS handshake is not retryable, because it needs a change of the configuration.
pub fn connection_error(context: &str, error: &(dyn StdError + 'static)) -> Error {
    let explanation = tls::explain(error);
    let retryable = explanation.is_none();
    let cause = explanation.unwrap_or_else(|| {
        successors(Some(error), |&error| error.source()).last().unwrap_or(error).to_string()
    });
    Error { retryable, ..Error::new(ErrorKind::Unavailable, format!("{context}: {cause}")) }
}
