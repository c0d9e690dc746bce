//! A client whose exchanges are limited in time, size and redirects.

use std::time::Duration;

use bytes::Bytes;
use dial::{Resolver, http::DialSettings};
use plugin_api::{Error, ErrorKind, Result};
use reqwest::{Client, ClientBuilder, Url, redirect::Policy};
use tls::{Identity, Trust};

use crate::{Proxies, builder, client::creation_error, connection_error};

/// The limits of one exchange.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Limits {
    /// Time for a connection, including the TLS handshake but not the DNS lookup.
    pub connect_timeout: Duration,
    /// Time from the start of the request to the last byte of the response.
    pub timeout: Duration,
    /// Maximum size of the response body.
    pub response_bytes_max: usize,
    /// Number of redirects that the client follows, and only to the same scheme, host and port. Any
    /// other redirect is returned as the response.
    pub redirects_max: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            connect_timeout: Duration::from_secs(10),
            timeout: Duration::from_secs(20),
            response_bytes_max: 1 << 20,
            redirects_max: 0,
        }
    }
}

/// An HTTP client that receives whole responses within its [`Limits`]. Clones share the connections.
///
/// Errors name only the scheme, host and port of a URL, because the other parts may be secret.
#[derive(Clone)]
pub struct BoundedClient {
    client: Client,
    limits: Limits,
}

impl BoundedClient {
    /// Creates a client. It connects with its first request.
    pub fn new(
        trust: Trust,
        identity: Option<Identity>,
        proxies: Proxies,
        limits: Limits,
    ) -> Result<Self> {
        Self::with_resolver(Resolver::Standard, trust, identity, proxies, limits)
    }

    /// Creates a client that looks up names with this resolver.
    pub fn with_resolver(
        resolver: Resolver,
        trust: Trust,
        identity: Option<Identity>,
        proxies: Proxies,
        limits: Limits,
    ) -> Result<Self> {
        Self::from_builder(builder(trust, identity)?.dial_resolver(resolver), proxies, limits)
    }

    /// Creates a client from a [`builder`] to which the caller has added settings.
    pub fn from_builder(builder: ClientBuilder, proxies: Proxies, limits: Limits) -> Result<Self> {
        // Another origin must not get the credentials in the headers and the body.
        let redirects = Policy::custom(move |attempt| {
            let earlier = attempt.previous();
            let stays = earlier.first().is_some_and(|it| it.origin() == attempt.url().origin());
            if stays && earlier.len() <= limits.redirects_max {
                attempt.follow()
            } else {
                attempt.stop()
            }
        });

        let proxy = proxies.into_setting();
        let builder = builder.proxy(proxy).redirect(redirects).referer(false);
        let builder = builder.dial_timeout(limits.connect_timeout).timeout(limits.timeout);
        Ok(Self { client: builder.build().map_err(creation_error)?, limits })
    }

    /// Sends a request once, and returns the response, whatever its status is.
    pub async fn send(&self, request: http::Request<Bytes>) -> Result<http::Response<Bytes>> {
        let (parts, body) = request.into_parts();
        let url = Url::parse(&parts.uri.to_string()).ok();
        let url = url
            .filter(|url| matches!(url.scheme(), "http" | "https"))
            .ok_or_else(|| Error::config("the URL must begin with https:// or http://"))?;

        let origin = url.origin().ascii_serialization();
        let failed = |error| self.failure(&origin, error);
        let request = self.client.request(parts.method, url).headers(parts.headers).body(body);
        let mut received = request.send().await.map_err(failed)?;

        let limit = self.limits.response_bytes_max;
        let mut body = Vec::new();
        while let Some(chunk) = received.chunk().await.map_err(failed)? {
            if body.len() + chunk.len() > limit {
                let text = format!(
                    "the response of {origin} has more than {limit} bytes; check that the URL \
                     names the intended service"
                );
                return Err(Error { retryable: false, ..Error::new(ErrorKind::Unavailable, text) });
            }
            body.extend_from_slice(&chunk);
        }

        let mut response = http::Response::new(Bytes::from(body));
        *response.status_mut() = received.status();
        *response.headers_mut() = std::mem::take(received.headers_mut());
        Ok(response)
    }

    /// Converts an error of `reqwest`. The message has only the `origin` of the URL.
    fn failure(&self, origin: &str, error: reqwest::Error) -> Error {
        const REMEDY: &str = "check the address, the proxy, and that the service is running";
        if error.is_timeout() {
            let (what, limit) = match error.is_connect() {
                true => ("accept a connection", self.limits.connect_timeout),
                false => ("answer", self.limits.timeout),
            };
            let text = format!("{origin} did not {what} within {limit:?}; {REMEDY}");
            return Error::new(ErrorKind::Unavailable, text);
        }

        let error = error.without_url();
        let mut failure = connection_error(&format!("the request to {origin} failed"), &error);
        // The explanation of a failed TLS handshake has its own remedy.
        if failure.retryable {
            failure.message = format!("{}; {REMEDY}", failure.message);
        }
        failure
    }
}
