//! The HTTP client of a native library: reqwest with rustls.

use std::{error::Error as _, iter, time::Duration};

use plugin_api::{Error, ErrorKind, Op, Result};
use reqwest::redirect::Policy;

/// Maximum size of a response body, in bytes.
const RESPONSE_BYTES_MAX: usize = 1 << 20;
/// Maximum time for connecting, including the TLS handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// HTTP methods that this plugin uses.
#[derive(Clone, Copy)]
pub(crate) enum Method {
    Get,
    Post,
}

/// A complete HTTP response.
pub(crate) struct Response {
    pub(crate) status: u16,
    pub(crate) body: Vec<u8>,
}

/// A pool of connections.
pub(crate) struct Client(reqwest::Client);

impl Client {
    /// Creates a client that trusts the certificate authorities of the system. Add a private CA or
    /// a client certificate here.
    pub(crate) fn new() -> Result<Self> {
        // A redirect, or a proxy from the server's environment, would take the credentials to a
        // host that the stanza does not name.
        let client = reqwest::Client::builder().redirect(Policy::none()).no_proxy();
        client.connect_timeout(CONNECT_TIMEOUT).build().map(Self).map_err(|error| {
            Error::config(format!("the HTTP client cannot start: {}", causes(error)))
        })
    }

    /// Sends a request. Returns the response, whatever its status is.
    pub(crate) async fn request(
        &self,
        op: Op,
        method: Method,
        url: &str,
        headers: &[(&str, &str)],
        body: &[u8],
    ) -> Result<Response> {
        let mut request = match method {
            Method::Get => self.0.get(url),
            Method::Post => self.0.post(url).body(body.to_vec()),
        };
        for (name, value) in headers {
            request = request.header(*name, *value);
        }

        // The timeout includes connecting, and reading the body.
        let mut response = request.timeout(op.remaining()).send().await.map_err(failed)?;

        let mut body = Vec::new();
        while let Some(chunk) = response.chunk().await.map_err(|it| failed(it).maybe_applied())? {
            if body.len() + chunk.len() > RESPONSE_BYTES_MAX {
                let message = "the response is too long to be from the KMS";
                return Err(Error::new(ErrorKind::Unavailable, message).maybe_applied());
            }
            body.extend_from_slice(&chunk);
        }
        Ok(Response { status: response.status().as_u16(), body })
    }
}

/// Converts an error of reqwest. After an error without `maybe_applied`, a sealed server retries
/// at once.
fn failed(error: reqwest::Error) -> Error {
    let (kind, what, is_reached) = if error.is_builder() {
        (ErrorKind::InvalidArgument, "the URL or a header is invalid", false)
    } else if error.is_connect() {
        (ErrorKind::Unavailable, "the KMS cannot be reached", false)
    } else if error.is_timeout() {
        (ErrorKind::Timeout, "the KMS did not answer in time", false)
    } else {
        (ErrorKind::Unavailable, "the connection to the KMS broke", true)
    };

    let error = Error::new(kind, format!("{what}: {}", causes(error)));
    if is_reached { error.maybe_applied() } else { error }
}

/// Returns the text of an error with its causes. It omits the URL, which may contain a secret.
fn causes(error: reqwest::Error) -> String {
    let error = error.without_url();
    let causes = iter::successors(error.source(), |&cause| cause.source());
    causes.fold(error.to_string(), |text, cause| format!("{text}: {cause}"))
}
