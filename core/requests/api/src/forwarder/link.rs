//! The connection over which a standby forwards requests to the active node.

use std::{error::Error as StdError, future::pending, io, time::Duration};

use bytes::Bytes;
use cluster::{Channel, SendError};
use http::{
    HeaderMap, Method, Request, Response, StatusCode, Uri,
    header::{CONTENT_LENGTH, CONTENT_TYPE, DATE},
};
use http_body_util::{BodyExt, Full, combinators::UnsyncBoxBody};
use hyper::body::Incoming;
use logical::{Code, Error, Result};
use node::{ActiveNode, Fault, Node};
use parking_lot::Mutex;
use tokio::{
    sync::OnceCell,
    time::{sleep, timeout},
};

use super::finder::HEARTBEAT_INTERVAL;
use crate::{
    archive, client_header, decode,
    error_log::logged,
    heartbeat,
    json_writer::line,
    response::{HttpResponse, REPEATABLE},
};

/// Maximum time until the response to a heartbeat, including the time to connect.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(15);

pub(crate) type BoxError = Box<dyn StdError + Send + Sync>;
/// Body of a request to another node.
pub(crate) type RequestBody = UnsyncBoxBody<Bytes, BoxError>;

/// Connection to the node that was active when the link was created.
pub(crate) struct Link {
    pub(crate) active: ActiveNode,
    pub(super) channel: Channel<RequestBody>,
    /// Duration of the last successful heartbeat.
    pub(super) round_trip: Mutex<Duration>,
    /// Marker that is set once the node at the other end has not answered a probe in time.
    silence: OnceCell<()>,
}

/// Result of sending a request to the active node.
pub(crate) enum SendOutcome {
    /// Response of the node, or an error if the node may have acted on the request without a
    /// response.
    Done(HttpResponse),
    /// The node that got the forwarded request is not active and has done nothing. A part of the
    /// body may already be sent.
    Refused,
    /// There is no connection to the active node, and nothing was sent.
    Unsent(RequestBody),
}

/// Creates a request body from bytes in memory.
pub(crate) fn full_body(body: Bytes) -> RequestBody {
    Full::new(body).map_err(BoxError::from).boxed_unsync()
}

impl Link {
    /// Creates a link to the active node, without connecting yet. Returns `None` if this node is
    /// sealed.
    pub(crate) async fn new(node: &Node, active: ActiveNode) -> Result<Option<Self>> {
        let address = active.cluster_addr.trim_start_matches("https://").to_owned();
        let secret = node.cluster_secret().await?;
        let channel = secret.map(|secret| Channel::new(address, secret));
        Ok(channel.map(|channel| Self {
            active,
            channel,
            round_trip: Mutex::default(),
            silence: OnceCell::new(),
        }))
    }

    /// Returns the time after which the response to a heartbeat is overdue.
    pub(super) fn response_time_max(&self) -> Duration {
        HEARTBEAT_INTERVAL + *self.round_trip.lock()
    }

    /// Waits until the node at the other end hangs. Only one caller at a time sends probes.
    pub(super) async fn wait_until_silent(&self) {
        self.silence.get_or_init(|| self.probe_until_silent()).await;
    }

    /// Sends probes until a response is overdue. A node that refuses the connection does not hang,
    /// because a stopping node still finishes its running requests.
    async fn probe_until_silent(&self) {
        loop {
            // Each node rejects an empty request at once, whether it is active or not.
            let probe = self.channel.send(Request::new(full_body(Bytes::new())));
            if timeout(self.response_time_max(), probe).await.is_err() {
                return;
            }
            sleep(HEARTBEAT_INTERVAL).await;
        }
    }

    /// Returns a request that only the process at the other end of this link accepts.
    pub(crate) fn addressed(&self, mut request: Request<RequestBody>) -> Request<RequestBody> {
        client_header::add_receiver(request.headers_mut(), &self.active.id);
        request
    }

    /// Fails unless both nodes use the same storage, and not a copy. The link must send no request
    /// before this check has passed.
    ///
    /// The first check takes several round trips while clients wait, so the link connects meanwhile.
    async fn confirm_storage(&self, node: &Node) -> Result<(), String> {
        let mut confirmation = node.confirm_active_node(&self.active);

        tokio::select! {
            biased;
            result = &mut confirmation => result,
            // If the connection fails, the heartbeat tries again and reports the error.
            _ = self.channel.connect() => confirmation.await,
        }
    }

    /// Tells the active node that this node is a standby, and returns the outages of the active
    /// node. The error names the setting to check.
    pub(crate) async fn send_heartbeat(&self, node: &Node) -> Result<Vec<Fault>, String> {
        self.confirm_storage(node).await?;

        let is_active = false;
        let mut request =
            self.addressed(Request::new(full_body(line(&node.as_ha_node(is_active)))));
        *request.method_mut() = Method::POST;
        *request.uri_mut() = Uri::from_static(heartbeat::PATH);

        let address = self.channel.address();
        let response = match timeout(HEARTBEAT_TIMEOUT, self.channel.send(request)).await {
            Ok(Ok(response)) => response,
            Ok(Err(SendError::NotSent { source, .. })) => return Err(source.to_string()),
            Ok(Err(error)) => return Err(error.to_string()),
            Err(_) => {
                let seconds = HEARTBEAT_TIMEOUT.as_secs();
                return Err(format!(
                    "{address} did not answer within {seconds} s; check that the node is not \
                     overloaded, and that no firewall blocks its cluster port"
                ));
            }
        };

        match response.status() {
            StatusCode::NO_CONTENT => {
                apply_heartbeat_headers(node, response.headers());
                Ok(heartbeat::outages(response.headers()))
            }
            StatusCode::MISDIRECTED_REQUEST => Err(node.explain_outdated_address(address)),
            status => Err(format!(
                "{address} answered a heartbeat with status {status}; check that all nodes have the \
                 same version"
            )),
        }
    }
}

/// Tells this standby what the active node has answered to its heartbeat.
fn apply_heartbeat_headers(node: &Node, headers: &HeaderMap) {
    node.note_probes_asked(heartbeat::number(headers, &heartbeat::PROBES).unwrap_or(0));
    node.note_storage_revision(heartbeat::number(headers, &heartbeat::REVISION));
    node.note_gate_test_asked(headers.contains_key(heartbeat::TEST_GATE));
    node.note_outranked(headers.contains_key(heartbeat::OUTRANKED));
    if headers.contains_key(heartbeat::TEST_WRITE) {
        node.start_write_test();
    }
}

/// Sends the request of a client to an active node.
pub(crate) async fn send(
    channel: &Channel<RequestBody>,
    request: Request<RequestBody>,
) -> SendOutcome {
    send_until(channel, request, pending()).await
}

/// Sends the request of a client. If `given_up` completes first, the outcome is unknown.
pub(super) async fn send_until(
    channel: &Channel<RequestBody>,
    request: Request<RequestBody>,
    given_up: impl Future<Output = String>,
) -> SendOutcome {
    let method = decode::Method::of(request.method());
    let outcome = tokio::select! {
        biased;
        outcome = exchange(channel, request) => outcome,
        cause = given_up => Err(cause),
    };
    outcome.unwrap_or_else(|cause| SendOutcome::Done(lost_response(cause, method)))
}

/// Sends a request and receives its response. After an error, the other node may have acted on it.
pub(super) async fn exchange(
    channel: &Channel<RequestBody>,
    request: Request<RequestBody>,
) -> Result<SendOutcome, String> {
    match channel.send(request).await {
        Ok(response) if response.status() == StatusCode::MISDIRECTED_REQUEST => {
            Ok(SendOutcome::Refused)
        }
        Ok(response) => {
            receive(response).await.map(SendOutcome::Done).map_err(|error| error.to_string())
        }
        Err(SendError::NotSent { request, .. }) => Ok(SendOutcome::Unsent(request.into_body())),
        Err(error) => Err(error.to_string()),
    }
}

/// Receives a response completely before the client gets it. If the connection to the active node
/// fails in the meantime, the client gets an error instead of an incomplete response. Only archives
/// and reports are passed on while they are received.
async fn receive(response: Response<Incoming>) -> hyper::Result<HttpResponse> {
    let (mut parts, body) = response.into_parts();
    let content_type = parts.headers.remove(CONTENT_TYPE);
    let (body, large_body) = match &content_type {
        Some(kind) if *kind == archive::GZIP || *kind == crate::reports::LINES => {
            (Bytes::new(), Some(body.map_err(io::Error::other).boxed_unsync()))
        }
        _ => (body.collect().await?.to_bytes(), None),
    };

    let is_repeatable = parts.headers.remove(REPEATABLE).is_some();
    // hyper sets these two again.
    parts.headers.remove(CONTENT_LENGTH);
    parts.headers.remove(DATE);
    let headers = parts.headers.iter().map(|(name, value)| (name.clone(), value.clone()));
    let headers = headers.collect();

    // After these errors, the active node has not read the whole body of the request.
    let close = matches!(parts.status, StatusCode::REQUEST_TIMEOUT | StatusCode::PAYLOAD_TOO_LARGE);
    let plain = HttpResponse::json(parts.status, body);
    Ok(HttpResponse { content_type, large_body, headers, close, is_repeatable, ..plain })
}

/// Returns the response to a request whose connection has failed after the request was sent.
fn lost_response(cause: String, method: Option<decode::Method>) -> HttpResponse {
    // The client can repeat a read without harm.
    let error = if method.is_some_and(decode::Method::reads) {
        Error {
            source: Some(cause.into()),
            ..Error::new(Code::Upstream, "the connection to the active node failed; try again")
        }
    } else {
        Error::unconfirmed(
            "the connection to the active node failed after the request was sent, so its outcome \
             is unknown; check whether it has taken effect before you send it again",
            cause,
        )
    };
    logged(error).into()
}
