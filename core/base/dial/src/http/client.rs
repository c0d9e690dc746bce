//! An HTTP client that sends nothing of a request after its caller has given up.
//!
//! `reqwest` cannot do this, because it hides its sockets. So this client uses the connection pool
//! of `hyper-util` with [`Abortable`](crate::Abortable) connections. It follows no redirect, and
//! never sends a request twice.

mod connector;
mod stream;

use std::{
    error::Error as StdError, fmt, io, iter::successors, net::SocketAddr, sync::Arc, time::Duration,
};

use base64::{Engine, engine::general_purpose::STANDARD};
use futures_util::future::BoxFuture;
use http::{
    Extensions, HeaderValue, Request, Response, StatusCode,
    header::{ACCEPT, AUTHORIZATION, PROXY_AUTHORIZATION, SERVER, USER_AGENT},
};
use hyper_util::{
    client::legacy::{
        self,
        connect::{CaptureConnection, capture_connection},
    },
    rt::{TokioExecutor, TokioTimer},
};
use percent_encoding::percent_decode_str;
use reqwest::{Body, Url};
use tokio_rustls::rustls::ClientConfig;
use tower::BoxError;

use self::connector::{Connector, Route};
use crate::ResetHandle;

#[cfg(test)]
mod tests;

/// The default `User-Agent` header. Firewalls such as AWS WAF reject requests without one.
const AGENT: &str = concat!("strongroom/", env!("CARGO_PKG_VERSION"));

/// A function that returns the addresses of a host name or an IP address. Their ports are ignored.
pub type FindAddresses =
    Box<dyn Fn(String) -> BoxFuture<'static, io::Result<Vec<SocketAddr>>> + Send + Sync>;
/// A function that returns the proxy for a URL: `http`, `https`, `socks4a` or `socks5h`.
pub type FindProxy = Box<dyn Fn(&Url) -> Option<Url> + Send + Sync>;

/// The settings of an [`AbortingClient`].
pub struct ClientOptions {
    /// The lookup of the hosts to which the client connects.
    pub addresses: FindAddresses,
    /// The choice of a proxy.
    pub proxy: FindProxy,
    /// The TLS settings. The client uses HTTP/2 if they offer it and the service agrees.
    pub tls: Arc<ClientConfig>,
    /// Maximum age of unacknowledged data; see [`Abortable::new`](crate::Abortable::new).
    pub delay_max: Duration,
    /// Time for which an unused connection stays open.
    pub idle_timeout: Duration,
    /// Maximum number of unused connections for each origin.
    pub idle_max: usize,
}

/// An HTTP client that resets the connection of an abandoned request. Clones share the connections.
#[derive(Clone)]
pub struct AbortingClient {
    pool: legacy::Client<Connector, Body>,
    options: Arc<ClientOptions>,
}

/// The error of a request without a response. It does not quote the URL.
#[derive(Debug)]
pub enum SendError {
    /// Nothing of the request has been sent.
    NotSent(BoxError),
    /// The service has not processed the request, for example because it is closing its connection
    /// with HTTP/2. The caller may send the request again.
    Refused(BoxError),
    /// The service may have received the request.
    Unanswered(BoxError),
}

/// A guard for a request that has no response yet. Dropping it keeps later requests off the
/// request's connection.
struct AbandonOnDrop {
    /// The connection of the request. `None` disarms the guard.
    connection: Option<CaptureConnection>,
    /// Whether the connection is also reset, which only a write needs. A read that arrives late
    /// does no harm, and a reset would fail the other requests on the connection.
    must_reset: bool,
}

/// The user and the password in a URL.
struct Login {
    user: String,
    password: String,
}

impl AbortingClient {
    /// Creates a client without connections.
    pub fn new(options: ClientOptions) -> Self {
        let options = Arc::new(options);
        let pool = legacy::Builder::new(TokioExecutor::new())
            .timer(TokioTimer::new())
            .pool_timer(TokioTimer::new())
            .pool_idle_timeout(options.idle_timeout)
            .pool_max_idle_per_host(options.idle_max)
            .build(Connector(Arc::clone(&options)));
        Self { pool, options }
    }

    /// Sends a request, and waits for the head of the response. Cancelling a write resets its
    /// connection at once. With HTTP/2, the other requests on that connection then fail too.
    pub async fn send(&self, mut request: Request<Body>) -> Result<Response<Body>, SendError> {
        self.complete(&mut request).map_err(SendError::NotSent)?;
        let connection = Some(capture_connection(&mut request));
        let must_reset = !request.method().is_safe();

        // The guard is declared last, so it is dropped first. Dropping the future could otherwise
        // return the connection to the pool.
        let mut sending = self.pool.request(request);
        let mut unanswered = AbandonOnDrop { connection, must_reset };

        match (&mut sending).await {
            Ok(response) if closes_silently(&response) => {
                // The guard keeps later requests off the connection, and the body stays readable.
                unanswered.must_reset = false;
                Ok(response.map(Body::wrap))
            }
            Ok(response) => {
                unanswered.connection = None;
                Ok(response.map(Body::wrap))
            }
            Err(error) if error.is_connect() => Err(SendError::NotSent(error.into())),
            Err(error) if is_refusal(&error) => {
                // The service may still be answering other requests on this connection.
                unanswered.must_reset = false;
                Err(SendError::Refused(error.into()))
            }
            Err(error) => Err(SendError::Unanswered(error.into())),
        }
    }

    /// Normalizes the URL of a request, and adds the default headers.
    fn complete(&self, request: &mut Request<Body>) -> Result<(), BoxError> {
        let mut url = Url::parse(&request.uri().to_string())?;
        let headers = request.headers_mut();
        headers.entry(USER_AGENT).or_insert(HeaderValue::from_static(AGENT));
        headers.entry(ACCEPT).or_insert(HeaderValue::from_static("*/*"));

        if let Some(login) = Login::of(&url) {
            headers.entry(AUTHORIZATION).or_insert(login.header()?);
            // Both calls fail only for a URL without a host, which has no login.
            let _ = url.set_password(None).and(url.set_username(""));
        }
        if let Route::Forwarded(proxy) = Route::to(&url, &self.options)
            && let Some(login) = Login::of(&proxy)
        {
            headers.insert(PROXY_AUTHORIZATION, login.header()?);
        }

        *request.uri_mut() = url.as_str().parse()?;
        Ok(())
    }
}

/// Reports whether the service closes the connection after this response, without a header that says
/// so. MinIO does this after a failed condition. A write that followed would have an unknown outcome.
fn closes_silently<B>(response: &Response<B>) -> bool {
    response.status() == StatusCode::PRECONDITION_FAILED
        && response.headers().get(SERVER).is_some_and(|name| name == "MinIO")
}

/// Reports whether a service guarantees that it has not processed a request (RFC 9113, section 8.7).
fn is_refusal(error: &(dyn StdError + 'static)) -> bool {
    let mut causes = successors(Some(error), |&error| error.source());
    let Some(error) = causes.find_map(|it| it.downcast_ref::<h2::Error>()) else { return false };

    let harmless =
        if error.is_go_away() { h2::Reason::NO_ERROR } else { h2::Reason::REFUSED_STREAM };
    error.is_remote() && error.reason() == Some(harmless)
}

impl Drop for AbandonOnDrop {
    fn drop(&mut self) {
        let Some(captured) = &self.connection else { return };

        let mut extras = Extensions::new();
        if let Some(connection) = &*captured.connection_metadata() {
            connection.poison();
            connection.get_extras(&mut extras);
        }
        if self.must_reset
            && let Some(handle) = extras.get::<ResetHandle>()
        {
            handle.reset();
        }
    }
}

impl Login {
    fn of(url: &Url) -> Option<Self> {
        if url.username().is_empty() && url.password().is_none() {
            return None;
        }

        let decode = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
        let password = decode(url.password().unwrap_or_default());
        Some(Self { user: decode(url.username()), password })
    }

    /// Returns the header value for basic authentication.
    fn header(&self) -> Result<HeaderValue, BoxError> {
        let encoded = STANDARD.encode(format!("{}:{}", self.user, self.password));
        let mut value = HeaderValue::try_from(format!("Basic {encoded}"))?;
        value.set_sensitive(true);
        Ok(value)
    }
}

impl fmt::Display for SendError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NotSent(_) => "cannot send the request",
            Self::Refused(_) => "the service has refused the request",
            Self::Unanswered(_) => "the request got no response",
        })
    }
}

impl StdError for SendError {
    fn source(&self) -> Option<&(dyn StdError + 'static)> {
        let (Self::NotSent(cause) | Self::Refused(cause) | Self::Unanswered(cause)) = self;
        Some(&**cause)
    }
}
