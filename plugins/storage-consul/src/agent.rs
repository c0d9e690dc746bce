//! Sends requests to the Consul agent, each only once, and converts its error responses.

use std::sync::Arc;

use outbound::Pause;
use plugin_api::{Error, ErrorKind, Op, Result};
use reqwest::{Client, Method, Url, header::HeaderMap};
use tokio::{sync::Semaphore, task::spawn_blocking, time::timeout_at};
use watched::Watched;

use crate::{
    config::{Config, Scope},
    connection,
};

/// Maximum size of a response. Consul sends all names of a folder at once.
const RESPONSE_BYTES_MAX: usize = 1 << 30;
/// Maximum number of characters that an error quotes from Consul.
const QUOTED_CHARACTERS_MAX: usize = 200;
/// Errors of a request that has reached no leader, so that the server can repeat it.
const NO_LEADER: [&str; 4] = [
    "No cluster leader",
    "No known Consul servers",
    "Raft leader not found",
    "node is not the leader",
];
/// Error of a request whose token Consul does not know.
const UNKNOWN_TOKEN: &str = "ACL not found";

/// The connections to a Consul agent.
pub(crate) struct Agent {
    config: Arc<Config>,
    client: Client,
    /// The headers with the token. They follow changes of the token's file.
    headers: Watched<HeaderMap>,
    /// Limits the number of concurrent requests.
    permits: Semaphore,
    /// The time without requests that an error response of Consul has asked for.
    pause: Pause,
}

/// A response with any status, from the agent or from a proxy in front of it.
pub(crate) struct Response {
    pub(crate) status: u16,
    /// Whether the response has a header `X-Consul-…`. The result of a read always has one. In
    /// Consul 1.7, errors and the results of writes have none, so only their bodies identify them.
    pub(crate) has_consul_header: bool,
    /// Whether Consul says that it has left out results which the token must not read.
    pub(crate) is_filtered: bool,
    pub(crate) body: Vec<u8>,
}

impl Response {
    /// Reports whether the body is plain text with these words, like an error of Consul.
    fn says(&self, words: &str) -> bool {
        let text = String::from_utf8_lossy(&self.body);
        !text.trim_start().starts_with(['<', '{']) && text.contains(words)
    }

    /// Reports whether Consul knows the token, but denies it the request.
    pub(crate) fn is_denial(&self) -> bool {
        self.status == 403
            && !self.says(UNKNOWN_TOKEN)
            && (self.has_consul_header || self.says("Permission denied"))
    }
}

impl Agent {
    /// Creates a client that sends at most `requests_max` requests at the same time.
    pub(crate) async fn new(config: Arc<Config>, requests_max: usize) -> Result<Self> {
        let created = spawn_blocking(move || {
            Ok(Self {
                client: connection::client(&config)?,
                headers: connection::headers(Arc::clone(&config))?,
                config,
                permits: Semaphore::new(requests_max),
                pause: Pause::default(),
            })
        });
        created.await.map_err(|error| Error::new(ErrorKind::Internal, error.to_string()))?
    }

    /// Returns a client of the same agent whose requests do not wait for those of this one.
    pub(crate) fn with_own_request_limit(&self, requests_max: usize) -> Self {
        Self {
            config: Arc::clone(&self.config),
            client: self.client.clone(),
            headers: self.headers.clone(),
            permits: Semaphore::new(requests_max),
            pause: Pause::default(),
        }
    }

    /// Returns the URL for a path of the API, which is already encoded. A read at this URL sees all
    /// earlier writes.
    pub(crate) fn url(&self, path: &str) -> Url {
        let mut url = self.config.address.url.clone();
        url.set_path(&format!("{}v1/{path}", self.config.address.url.path()));
        url.query_pairs_mut().append_key_only("consistent").extend_pairs(self.scope().query());
        url
    }

    pub(crate) fn scope(&self) -> &Scope {
        &self.config.scope
    }

    /// Fails if the body of a request is too large. Consul may close the connection before it has
    /// read such a body, and the outcome would be unknown.
    pub(crate) fn check_size(&self, bytes: usize) -> Result<()> {
        let limit = self.config.max_request_bytes;
        if bytes <= limit {
            return Ok(());
        }

        let text = format!("the batch has too many bytes: {bytes} as JSON, the limit is {limit}");
        Err(Error::new(ErrorKind::TooLarge, text))
    }

    /// Sends a request. An error has `maybe_applied` set if Consul may have received the request.
    pub(crate) async fn send(
        &self,
        op: Op,
        method: Method,
        url: Url,
        body: Vec<u8>,
    ) -> Result<Response> {
        let deadline = op.deadline.into();
        self.pause.wait(op, "Consul").await?;
        let _permit =
            timeout_at(deadline, self.permits.acquire()).await.map_err(|_| self.timeout_error())?;

        let exchange = timeout_at(deadline, self.exchange(method, url, body)).await;
        exchange.map_err(|_elapsed| self.timeout_error().maybe_applied())?
    }

    /// Sends a request and reads its whole response. Has no time limit.
    async fn exchange(&self, method: Method, url: Url, body: Vec<u8>) -> Result<Response> {
        let headers = HeaderMap::clone(&self.headers.get());
        let request = self.client.request(method, url).headers(headers).body(body);
        let mut received = request.send().await.map_err(|error| self.connection_error(error))?;

        let status = received.status().as_u16();
        let header = |name: &str| received.headers().get(name)?.to_str().ok();
        self.pause.note(status, header);
        let is_filtered = header("x-consul-results-filtered-by-acls") == Some("true");
        let has_consul_header =
            received.headers().keys().any(|name| name.as_str().starts_with("x-consul-"));

        let mut body = Vec::new();
        while let Some(chunk) =
            received.chunk().await.map_err(|error| self.connection_error(error))?
        {
            if body.len() + chunk.len() > RESPONSE_BYTES_MAX {
                let text = "the response of Consul exceeds 1 GiB; use smaller folders";
                return Err(Error::new(ErrorKind::TooLarge, text).maybe_applied());
            }
            body.extend_from_slice(&chunk);
        }
        Ok(Response { status, has_consul_header, is_filtered, body })
    }

    fn timeout_error(&self) -> Error {
        let name = self.config.address.name();
        let text = format!("Consul at {name} did not answer in time; check that it has a leader");
        Error::new(ErrorKind::Timeout, text)
    }

    /// Converts an error of the HTTP client. Only a failure to connect proves that Consul has not
    /// received the request.
    fn connection_error(&self, error: reqwest::Error) -> Error {
        let maybe_applied = !error.is_connect();
        let context = format!("the request to Consul at {} failed", self.config.address.name());
        let mut error = outbound::connection_error(&context, &error.without_url());
        // The explanation of a failed TLS handshake has its own remedy.
        if error.retryable {
            error.message.push_str("; check the address, and that the agent is running");
        }
        Error { maybe_applied, ..error }
    }

    /// Returns the error for a response with an unexpected status or body.
    pub(crate) fn response_error(&self, response: &Response) -> Error {
        let (status, is_consul) = (response.status, response.has_consul_header);
        let name = self.config.address.name();
        let says = |words: &str| response.says(words);

        let (kind, remedy) = match status {
            _ if response.is_denial() => return self.permission_error(),
            403 if says(UNKNOWN_TOKEN) => (ErrorKind::Unauthenticated, "check the token"),
            // A proxy sends this status before it forwards the request, so only this write fails.
            413 => (
                ErrorKind::TooLarge,
                "max_txn_ops and max_request_bytes must fit the limits of Consul and its proxy",
            ),
            // The status 429 of Consul 1.7 has no body, and a proxy's also rejects the request. A
            // server of Consul answers 503 if only the leader could have served the request.
            429 | 503 if status == 429 || says("rate limit exceeded") => {
                (ErrorKind::RateLimited, "raise the limits of Consul, or lower max_parallel")
            }
            500.. => (ErrorKind::Unavailable, "check that Consul has a leader"),
            400 if says("HTTP request to an HTTPS server") => {
                (ErrorKind::Unavailable, "check the address and its scheme")
            }
            300..500 if is_consul => (ErrorKind::Unavailable, "check the settings"),
            _ => return outbound::foreign_response(&format!("Consul at {name}"), status),
        };

        let quoted = quote(&String::from_utf8_lossy(&response.body));
        let mut error =
            Error::new(kind, format!("Consul at {name} answered {status} ({quoted}); {remedy}"));

        if kind == ErrorKind::Unavailable {
            error.retryable = matches!(status, 408 | 500..);
            // A leader that loses its role cannot know whether its successor commits the write.
            error.maybe_applied = !matches!(status, 300..500) && !NO_LEADER.into_iter().any(says);
        }
        error
    }

    /// Returns the error for a token that lacks the permission.
    pub(crate) fn permission_error(&self) -> Error {
        let text = format!(
            "Consul at {} denied the access; set a token whose policy has key_prefix {:?} {{ policy \
             = \"write\" }}",
            self.config.address.name(),
            self.config.path
        );
        Error::new(ErrorKind::PermissionDenied, text)
    }
}

/// Shortens a text of Consul, and removes its control characters.
pub(crate) fn quote(text: &str) -> String {
    text.trim().chars().filter(|c| !c.is_control()).take(QUOTED_CHARACTERS_MAX).collect()
}
