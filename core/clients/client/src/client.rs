//! HTTP client with retries and redirects.
//!
//! - **Retries** follow status 412, any 5xx except 501, and a failed connection. A write whose
//!   outcome is unknown is not retried. The outcome is unknown if there was no response, or after
//!   status 502 or 504.
//! - **Redirects** lead from a standby to the active node. Method, body and token are sent again.
//!   The client refuses redirects from `https` to `http` and redirect loops.

#[cfg(test)]
mod tests;

use std::{
    fs::File,
    io::{self, Seek, Write},
    sync::Arc,
    time::Duration,
};

use http::{
    HeaderMap, HeaderName, HeaderValue, StatusCode,
    header::{CONTENT_LENGTH, CONTENT_TYPE, HOST, LOCATION, RETRY_AFTER},
};
use outbound::Proxies;
use reqwest::{RequestBuilder, Url};

pub use crate::reply::REPLY_BYTES_MAX;
use crate::{
    ApiRequest, ClientSettings, Error, Reply, Result, Token, TransportKind, address,
    reports::{self, Listener, Parts, Report},
    transport,
};

/// Maximum number of redirects of one request.
pub const REDIRECTS_MAX: usize = 5;
/// Maximum wait before a retry, even if the server's `Retry-After` is longer.
pub const RETRY_WAIT_MAX: Duration = Duration::from_secs(30);

/// Maximum duration of a request that transfers a file. Broken connections end earlier, because the
/// operating system sends TCP keepalive probes.
const TRANSFER_MAX: Duration = Duration::from_hours(24);

/// A file that is the body of a request or of a response, and can be larger than the memory.
#[derive(Clone, Copy, Debug)]
pub enum Transfer<'f> {
    /// The request sends the content of this file.
    Upload(&'f File),
    /// The body of a successful response goes into this file.
    Download(&'f File),
}

/// A client of one server or cluster. Cloning is cheap and shares the connections.
#[derive(Clone, Debug)]
pub struct Client {
    settings: ClientSettings,
    base: Url,
    pool: reqwest::Client,
    proxies: Proxies,
    listener: Option<Listener>,
}

impl Client {
    /// Creates a client. Connections are opened by the first request.
    pub fn from_settings(settings: ClientSettings) -> Result<Self> {
        let base = address::parse(&settings.address)?;
        let socket = address::connect_to_socket(&settings);
        let proxies =
            if socket.is_some() { Proxies::default() } else { settings.proxy.proxies()? };
        let pool = socket.unwrap_or_else(|| transport::connect(&settings, &proxies))?;
        Ok(Self { settings, base, pool, proxies, listener: None })
    }

    /// Returns the settings of this client.
    pub fn settings(&self) -> &ClientSettings {
        &self.settings
    }

    /// Returns a client that uses another token, or none, and shares the connections.
    #[must_use]
    pub fn with_token(&self, token: Option<Token>) -> Self {
        let mut client = self.clone();
        client.settings.token = token;
        client
    }

    /// Returns a client whose requests ask for a wrapping token with this lifetime. With an empty
    /// text, responses are not wrapped.
    #[must_use]
    pub fn with_wrap_ttl(&self, wrap_ttl: &str) -> Self {
        let mut client = self.clone();
        wrap_ttl.clone_into(&mut client.settings.wrap_ttl);
        client
    }

    /// Returns a client whose requests have an additional header.
    #[must_use]
    pub fn with_header(&self, name: &str, value: &str) -> Self {
        let mut client = self.clone();
        client.settings.headers.push((name.to_owned(), value.to_owned()));
        client
    }

    /// Returns a client that passes the progress and the early warnings of its requests to
    /// `listener`. Its requests get as much time as a transfer.
    #[must_use]
    pub fn with_reports(&self, listener: impl Fn(Report<'_>) + Send + Sync + 'static) -> Self {
        Self { listener: Some(Listener(Arc::new(listener))), ..self.clone() }
    }

    /// Returns a client that never retries, for callers that want to see the first error.
    #[must_use]
    pub fn without_retries(&self) -> Self {
        let mut client = self.clone();
        client.settings.max_retries = 0;
        client
    }

    /// Sends a request and returns the reply, whatever its status. See [`Reply::check`].
    pub async fn send(&self, request: &ApiRequest) -> Result<Reply> {
        let mut wait = self.settings.retry_wait;
        for _ in 0..self.settings.max_retries {
            let pause = match self.send_following_redirects(request, None).await {
                Ok(reply) if !is_retryable(reply.status, request) => return Ok(reply),
                Ok(reply) => retry_after(&reply.headers).unwrap_or(wait),
                Err(Failure::Retryable(_)) => wait,
                Err(Failure::Final(error)) => return Err(error),
            };
            tokio::time::sleep(pause.min(RETRY_WAIT_MAX)).await;
            wait = wait.saturating_mul(3) / 2;
        }
        self.send_following_redirects(request, None).await.map_err(Failure::into_error)
    }

    /// Sends a request that transfers a file, without retries, and returns the reply, whatever its
    /// status. The text of a reply whose body went into the file is empty.
    pub async fn transfer(&self, request: &ApiRequest, file: Transfer<'_>) -> Result<Reply> {
        self.send_following_redirects(request, Some(file)).await.map_err(Failure::into_error)
    }

    /// Returns the full URL of a request.
    pub fn url(&self, request: &ApiRequest) -> String {
        self.target(request).to_string()
    }

    /// Returns the headers that are sent with every request, sorted by name and without the token.
    pub fn plain_headers(&self) -> Vec<(String, String)> {
        let mut headers = vec![("X-Vault-Request".to_owned(), "true".to_owned())];
        let settings = &self.settings;
        for (name, value) in
            [("X-Vault-Namespace", &settings.namespace), ("X-Vault-Wrap-TTL", &settings.wrap_ttl)]
        {
            if !value.is_empty() {
                headers.push((name.to_owned(), value.clone()));
            }
        }
        headers.extend(settings.headers.iter().cloned());
        headers.sort();
        headers
    }

    /// Returns the URL of a request at the configured address.
    fn target(&self, request: &ApiRequest) -> Url {
        let mut url = self.base.clone();

        // `set_path` escapes most characters. But it keeps `%`, takes `\` for `/`, and drops tabs
        // and line breaks, so that the request would go to another path.
        let escape =
            |path: String, byte: &u8| path.replace(char::from(*byte), &format!("%{byte:02X}"));
        let path = b"%\\\t\n\r".iter().fold(request.path.clone(), escape);

        let before = self.base.path().trim_end_matches('/');
        url.set_path(&format!("{before}/v1/{path}"));
        if !request.query.is_empty() {
            url.query_pairs_mut().extend_pairs(&request.query);
        }
        url
    }

    /// Sends a request and follows redirects.
    async fn send_following_redirects(
        &self,
        request: &ApiRequest,
        file: Option<Transfer<'_>>,
    ) -> Result<Reply, Failure> {
        let mut url = self.target(request);
        let mut redirects = 0;
        loop {
            let reply = self.send_once(request, &url, file).await?;
            if self.settings.disable_redirects || !is_redirect(reply.status) {
                return Ok(reply);
            }
            let Some(location) = reply.headers.get(LOCATION) else { return Ok(reply) };

            let next = location.to_str().ok().and_then(|location| url.join(location).ok());
            let failed = |reason: String| Failure::Final(transport_error(request, &url, reason));
            let next = next.ok_or_else(|| failed("redirected to no valid address".to_owned()))?;
            if url.scheme() == "https" && next.scheme() != "https" {
                return Err(failed(format!("refused a redirect away from https, to {next}")));
            }
            // Behind a load balancer, the same URL can lead to another node.
            if redirects == REDIRECTS_MAX {
                let hint = "check api_addr of the active node and the load balancer";
                return Err(failed(format!("redirected in a circle, to {next}: {hint}")));
            }

            redirects += 1;
            url = next;
        }
    }

    /// Sends a request to one URL, without retries or redirects.
    async fn send_once(
        &self,
        request: &ApiRequest,
        url: &Url,
        file: Option<Transfer<'_>>,
    ) -> Result<Reply, Failure> {
        let call = self.prepare(request, url, file).await.map_err(Failure::Final)?;
        let response =
            call.send().await.map_err(|error| self.send_failure(request, url, file, &error))?;

        let has_reports = response
            .headers()
            .get(CONTENT_TYPE)
            .is_some_and(|it| it == reports::PROGRESS_MEDIA_TYPE);
        let parts = match &self.listener {
            Some(listener) if has_reports => listener.read(response).await,
            _ => read(response, file).await,
        };
        let Parts { status, headers, text } =
            parts.map_err(|why| Failure::Final(transport_error(request, url, why)))?;

        Ok(Reply {
            method: request.method.clone(),
            url: url.to_string(),
            namespace: self.settings.namespace.clone(),
            status,
            headers,
            json: exact_json::parse_stored(text.as_bytes()).ok(),
            text,
        })
    }

    /// Explains why a request got no response, and decides whether it may be retried.
    fn send_failure(
        &self,
        request: &ApiRequest,
        url: &Url,
        file: Option<Transfer<'_>>,
        error: &reqwest::Error,
    ) -> Failure {
        let was_not_sent = error.is_connect();
        let mut reason = transport::reason(error);
        // A server that refuses an upload closes the connection, and its answer can get lost.
        if matches!(file, Some(Transfer::Upload(_))) && !was_not_sent {
            reason += "; check that the server is unsealed and accepts the token, and see its log";
        }

        let mut kind = transport::kind(error);
        if was_not_sent
            && kind != TransportKind::Untrusted
            && let Some(proxy) = self.proxies.for_url(url).and_then(Url::host_str)
        {
            // The proxy may be down, so the failure does not show that no server is there.
            kind = TransportKind::Other;
            reason = format!("{reason}; check the proxy {proxy}, or list the server in NO_PROXY");
        }

        let failure =
            Error::Transport { method: request.method.clone(), url: url.to_string(), kind, reason };
        if was_not_sent || request.idempotent() {
            Failure::Retryable(failure)
        } else {
            Failure::Final(failure)
        }
    }

    /// Builds the HTTP request for one URL, with its headers and its body.
    async fn prepare(
        &self,
        request: &ApiRequest,
        url: &Url,
        file: Option<Transfer<'_>>,
    ) -> Result<RequestBuilder> {
        // With `tls_server_name`, the URL has that name for the handshake, and `Host` has the real
        // host.
        let has_server_name = url.scheme() == "https" && !self.settings.tls_server_name.is_empty();
        let mut headers = self.headers(request)?;
        let call = if has_server_name {
            let (pool, named_url) = transport::connect_as(&self.settings, &self.proxies, url)?;
            if let Ok(host) = HeaderValue::from_str(url.authority()) {
                headers.insert(HOST, host);
            }
            pool.request(request.method.clone(), named_url)
        } else {
            self.pool.request(request.method.clone(), url.clone())
        };

        let call = match (&request.body, file) {
            (_, Some(Transfer::Upload(file))) => {
                let (length, body) = upload(file)
                    .map_err(|error| transport_error(request, url, error.to_string()))?;
                headers.insert(CONTENT_LENGTH, length.into());
                call.body(body).timeout(TRANSFER_MAX)
            }
            (_, Some(Transfer::Download(_))) => call.timeout(TRANSFER_MAX),
            (Some(body), None) => call.body(body.to_string()),
            (None, None) => call,
        };

        let call = call.headers(headers);
        Ok(match self.listener {
            Some(_) => call.header(reports::PROGRESS_HEADER, "true").timeout(TRANSFER_MAX),
            None => call,
        })
    }

    fn headers(&self, request: &ApiRequest) -> Result<HeaderMap> {
        let mut headers = HeaderMap::new();
        for (name, value) in self.plain_headers() {
            let header = HeaderName::from_bytes(name.as_bytes())
                .map_err(|_| Error::Settings(format!("{name:?} is not the name of a header")))?;
            let value = HeaderValue::from_str(&value)
                .map_err(|_| Error::Settings(format!("the value of header {name} is not valid")))?;
            headers.append(header, value);
        }

        if let Some(token) = &self.settings.token {
            let mut value = HeaderValue::from_str(token.expose()).map_err(|_| {
                let text = "the configured token contains non-printable characters and cannot be \
                            used";
                Error::Settings(text.to_owned())
            })?;
            value.set_sensitive(true);
            headers.insert("x-vault-token", value);
        }

        if request.body.is_some() {
            headers.insert(CONTENT_TYPE, HeaderValue::from_static(request.content_type()));
        }
        Ok(headers)
    }
}

/// Error of one attempt to send an HTTP request.
enum Failure {
    /// The request has failed, but a retry may succeed.
    Retryable(Error),
    /// A failure that the client does not retry, because a retry would also fail or could repeat a
    /// write.
    Final(Error),
}

impl Failure {
    fn into_error(self) -> Error {
        let (Self::Retryable(error) | Self::Final(error)) = self;
        error
    }
}

fn transport_error(request: &ApiRequest, url: &Url, reason: String) -> Error {
    Error::Transport {
        method: request.method.clone(),
        url: url.to_string(),
        kind: TransportKind::Other,
        reason,
    }
}

fn is_redirect(status: StatusCode) -> bool {
    matches!(
        status,
        StatusCode::TEMPORARY_REDIRECT
            | StatusCode::PERMANENT_REDIRECT
            | StatusCode::MOVED_PERMANENTLY
            | StatusCode::FOUND
    )
}

/// Reports whether a retry may succeed after a response with this status, and repeats no write.
fn is_retryable(status: StatusCode, request: &ApiRequest) -> bool {
    match status {
        // Vault's clients also retry this status, which means that a node's data is not current
        // yet.
        StatusCode::PRECONDITION_FAILED => true,
        StatusCode::NOT_IMPLEMENTED => false,
        StatusCode::BAD_GATEWAY | StatusCode::GATEWAY_TIMEOUT => request.idempotent(),
        other => other.is_server_error(),
    }
}

fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    let seconds: u64 = headers.get(RETRY_AFTER)?.to_str().ok()?.trim().parse().ok()?;
    Some(Duration::from_secs(seconds))
}

/// Returns the length of a file, and its content from the start as a body.
fn upload(mut file: &File) -> io::Result<(u64, reqwest::Body)> {
    file.rewind()?;
    Ok((file.metadata()?.len(), tokio::fs::File::from_std(file.try_clone()?).into()))
}

/// Reads a response. The body of a successful download goes into its file.
async fn read(response: reqwest::Response, file: Option<Transfer<'_>>) -> Result<Parts, String> {
    let status = response.status();
    let headers = response.headers().clone();
    let target = match file {
        Some(Transfer::Download(file)) if status.is_success() => Some(file),
        _ => None,
    };

    Ok(Parts { status, headers, text: body(response, target).await? })
}

/// Returns the body of a response as text, or writes it to a file.
async fn body(mut response: reqwest::Response, file: Option<&File>) -> Result<String, String> {
    let mut bytes = Vec::new();
    while let Some(chunk) = response.chunk().await.map_err(|error| transport::reason(&error))? {
        if let Some(mut file) = file {
            file.write_all(&chunk).map_err(|error| error.to_string())?;
            continue;
        }
        if bytes.len() + chunk.len() > REPLY_BYTES_MAX {
            return Err(format!("the response is longer than {REPLY_BYTES_MAX} bytes"));
        }
        bytes.extend_from_slice(&chunk);
    }
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}
