//! The HTTP client with which engines call other systems. It needs the cargo feature `http`.
//!
//! A [`Client`] keeps its connections open, so keep it with the parsed configuration of the mount
//! (`get_parsed`). A handler sends requests inside [`Context::once`](crate::Context::once), or in a
//! task if they change the other system.

use std::sync::LazyLock;

use bytes::Bytes;
pub use http::{Method, Request, Response, StatusCode, header};
use logical::{Code, Error, Result};
pub use outbound::Limits;
use outbound::{BoundedClient, Proxies, Retries};
use serde::de::DeserializeOwned;
use tls::{Identity, Trust};

/// Maximum number of redirects to other origins for one public document.
const REDIRECTS_MAX: usize = 5;

/// The authorities of the system. They are read once, because this blocks the thread.
static SYSTEM_TRUST: LazyLock<Trust> = LazyLock::new(Trust::system_on_demand);

/// The settings of a [`Client`], usually from the configuration of a mount. An empty text means
/// that the setting is not used.
#[derive(Clone, Copy, Default)]
pub struct Settings<'a> {
    /// Trusted certificates in PEM. They replace the authorities of the system. With these or with
    /// `certificate_pem`, requests to `http://` URLs fail.
    pub ca_pem: &'a str,
    /// Certificate chain in PEM that the client presents.
    pub certificate_pem: &'a str,
    /// Private key of `certificate_pem`, in PEM.
    pub key_pem: &'a str,
    /// URL of a proxy. It replaces `HTTPS_PROXY`, `NO_PROXY` and the like of the server's
    /// environment. Loopback and link-local addresses are always reached directly.
    pub proxy: &'a str,
    /// Limits of each request. The defaults are 10 s to connect, 20 s in all, 1 MiB and no redirect.
    pub limits: Limits,
}

/// An HTTP client with limits. Clones share the connections.
#[derive(Clone)]
pub struct Client {
    bounded: BoundedClient,
    /// A description of the configured certificate, which forbids requests without TLS.
    certificate: Option<&'static str>,
}

impl Client {
    /// Creates a client. Wrong settings cause an error with the code `InvalidRequest`, so a handler
    /// can check a configuration with this function before it stores it.
    pub fn new(settings: &Settings<'_>) -> Result<Self> {
        let invalid = |what, error| Error::invalid(format!("cannot use the {what}: {error}"));
        let trust = match settings.ca_pem {
            "" => SYSTEM_TRUST.clone(),
            pem => Trust::from_pem(pem.as_bytes()).map_err(|it| invalid("CA certificates", it))?,
        };

        let identity = match (settings.certificate_pem, settings.key_pem) {
            ("", "") => None,
            (chain, key) => Some(Identity::from_pem(chain.as_bytes(), key.as_bytes(), None)),
        };
        let identity = identity.transpose().map_err(|it| invalid("client certificate", it))?;

        let certificate = match settings.ca_pem {
            "" => identity.as_ref().map(|_| "the client certificate"),
            _ => Some("the CA certificate"),
        };
        let client = BoundedClient::new(trust, identity, proxies(settings.proxy)?, settings.limits);
        Ok(Self { bounded: client.map_err(translate)?, certificate })
    }

    /// Converts a request. Fails if it would not use the TLS that a certificate asks for.
    fn checked(&self, request: Request<impl Into<Bytes>>) -> Result<Request<Bytes>> {
        plugin_api::plaintext::check("the URL", &request.uri().to_string(), self.certificate)
            .map_err(|text| Error::new(Code::Upstream, text))?;
        Ok(request.map(Into::into))
    }

    /// Sends a request once, and returns the response, whatever its status is. If no complete one
    /// arrives, the error has the code `Upstream`. It contains no path, query, header or body.
    pub async fn send(&self, request: Request<impl Into<Bytes>>) -> Result<Response<Bytes>> {
        self.bounded.send(self.checked(request)?).await.map_err(translate)
    }

    /// Sends a request that changes nothing. Repeats it twice after a network error, throttling or
    /// a server error, and obeys `Retry-After`.
    pub async fn query(&self, request: Request<impl Into<Bytes>>) -> Result<Response<Bytes>> {
        let request = self.checked(request)?;
        Retries::default()
            .run(|| Box::pin(self.bounded.send(request.clone())))
            .await
            .map_err(translate)
    }

    /// Sends a GET request once.
    pub async fn get(&self, url: &str) -> Result<Response<Bytes>> {
        self.send(get_request(url)?).await
    }

    /// Fetches a document that needs no credentials, with the retries of [`query`](Self::query).
    /// Also follows redirects to other origins, but never from HTTPS to HTTP.
    pub async fn get_public(&self, url: &str) -> Result<Response<Bytes>> {
        let mut url = url.to_owned();
        let mut redirects = 0;
        loop {
            let response = self.query(get_request(&url)?).await?;
            match redirect(&url, &response) {
                Some(next) if redirects < REDIRECTS_MAX => {
                    url = next;
                    redirects += 1;
                }
                _ => return Ok(response),
            }
        }
    }
}

fn get_request(url: &str) -> Result<Request<Bytes>> {
    let request = Request::get(url).body(Bytes::new());
    request.map_err(|why| Error::invalid(format!("the URL is invalid: {why}")))
}

/// Returns the target of a redirect that names a host, unless it has less protection than `from`.
fn redirect(from: &str, response: &Response<Bytes>) -> Option<String> {
    let location = response.headers().get(header::LOCATION)?.to_str().ok()?;
    let (old_scheme, _) = from.split_once("//")?;
    let (scheme, rest) = location.split_once("//")?;
    let scheme = if scheme.is_empty() { old_scheme } else { scheme };

    let is_safe = scheme.eq_ignore_ascii_case("https:") || scheme.eq_ignore_ascii_case(old_scheme);
    (is_safe && response.status().is_redirection()).then(|| format!("{scheme}//{rest}"))
}

/// Parses the JSON body of a successful response. `service` names the other system in errors, which
/// have the code `Upstream` and never quote the body.
pub fn json<T: DeserializeOwned>(service: &str, response: &Response<Bytes>) -> Result<T> {
    let status = response.status();
    if status.is_success() {
        return serde_json::from_slice(response.body()).map_err(|it| unexpected_json(service, &it));
    }

    let remedy = match status.as_u16() {
        300..=399 => "configure the URL to which it redirects",
        401 | 403 => "check the configured credentials and their permissions",
        429 | 500.. => "try again later",
        _ => "check the configured URL, and the log of the service",
    };
    Err(Error::new(Code::Upstream, format!("{service} answered with status {status}; {remedy}")))
}

fn unexpected_json(service: &str, error: &serde_json::Error) -> Error {
    let line = error.line();
    let column = error.column();
    let text = format!(
        "{service} did not answer with the expected JSON (line {line}, column {column}); check \
         the configured URL"
    );
    Error::new(Code::Upstream, text)
}

fn proxies(own: &str) -> Result<Proxies> {
    if own.is_empty() {
        return Proxies::from_environment(&|name| std::env::var(name).ok()).map_err(translate);
    }
    Proxies::from_environment(&|name| (name == "ALL_PROXY").then(|| own.to_owned()))
        .map_err(|_| Error::invalid("the proxy must be a URL such as http://proxy:3128"))
}

fn translate(error: plugin_api::Error) -> Error {
    let is_setting = error.kind == plugin_api::ErrorKind::ConfigInvalid;
    Error::new(if is_setting { Code::InvalidRequest } else { Code::Upstream }, error.message)
}
