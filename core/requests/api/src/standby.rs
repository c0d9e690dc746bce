//! Handles requests on a standby: forwards them to the active node, or redirects the client there.
//! Each node answers the endpoints in `public` itself, and a standby also most `reads`.

use std::sync::Arc;

use bytes::Bytes;
use config::RequestLimits;
use http::{
    HeaderMap, HeaderName, Request, StatusCode, Uri,
    header::{
        CONNECTION, CONTENT_LENGTH, EXPECT, PROXY_AUTHENTICATE, PROXY_AUTHORIZATION, TE, TRAILER,
        TRANSFER_ENCODING, UPGRADE,
    },
};
use logical::{Code, Error, Flag};
use node::ActiveNode;
use tokio::time::Instant;

use crate::{
    client_header,
    decode::RequestHead,
    forwarder::{Link, RequestBody, SendOutcome, Target, full_body},
    monitor::is_log_request,
    response::HttpResponse,
    router::{CONNECTIVITY, METRICS, Router, key_holders::TOKEN_PREFIX},
};

mod reads;
mod redirect;

pub(crate) use redirect::redirect;

const NO_FORWARDING: HeaderName = HeaderName::from_static("x-vault-no-request-forwarding");

/// Headers that concern only the connection between the client and this node.
const HOP_BY_HOP: [HeaderName; 11] = [
    CONNECTION,
    CONTENT_LENGTH,
    EXPECT,
    HeaderName::from_static("keep-alive"),
    PROXY_AUTHENTICATE,
    PROXY_AUTHORIZATION,
    HeaderName::from_static("proxy-connection"),
    TE,
    TRAILER,
    TRANSFER_ENCODING,
    UPGRADE,
];

/// Body of a request that a standby forwards.
pub(crate) enum ClientBody {
    /// A request body that the standby has received completely and can forward several times.
    Complete(Bytes),
    /// A request body that the client is still sending. `None` after the standby has begun to
    /// forward it.
    Streamed(Option<RequestBody>),
}

impl ClientBody {
    fn take(&mut self) -> Option<RequestBody> {
        match self {
            Self::Complete(bytes) => Some(full_body(bytes.clone())),
            Self::Streamed(body) => body.take(),
        }
    }

    /// Puts back a forwarded request's body of which nothing was sent.
    fn restore(&mut self, unsent: RequestBody) {
        if let Self::Streamed(body) = self {
            *body = Some(unsent);
        }
    }
}

impl Router {
    /// Forwards a request to the active node and returns its response. During a failover, the
    /// request waits for the next active node. Returns `None` if this node is no longer a standby.
    ///
    /// A request that a node may have acted on is never sent again.
    /// `id` is the request ID, if the request has one already.
    pub(crate) async fn forward(
        &self,
        head: &RequestHead<'_>,
        mut body: ClientBody,
        id: Option<&str>,
    ) -> Option<HttpResponse> {
        if head.path.trim_end_matches('/') == "sys/seal" && !head.asks_for_help() {
            let why = "vault cannot seal when in standby mode; please restart instead";
            return Some(Error::invalid(why).into());
        }

        let forwarder = &self.shared.forwarder;
        let deadline = forwarder.deadline();
        while self.must_forward() {
            let link = match self.link_or_response(head, deadline).await {
                Ok(Some(link)) => link,
                Ok(None) => continue,
                Err(response) => return Some(response),
            };
            let Some(content) = body.take() else { return Some(self.no_active_node().into()) };

            let request = self.onward_request(head, content, id);
            match forwarder.send(&self.node, &link, request).await {
                SendOutcome::Done(response) => return Some(self.for_client(head, response)),
                SendOutcome::Refused => {}
                SendOutcome::Unsent(unsent) => body.restore(unsent),
            }
            forwarder.mark_outdated(&link);
        }
        None
    }

    /// Returns the request of a client for the cluster port of another node.
    pub(crate) fn onward_request(
        &self,
        head: &RequestHead<'_>,
        body: RequestBody,
        id: Option<&str>,
    ) -> Request<RequestBody> {
        // The path of a forwarded request already shows whether it needs a token.
        let needs_token = !self.is_cluster_port() && self.demands_token(head);
        let mut request = forwarded_request(head, body, needs_token);
        if let Some(id) = id {
            client_header::set_request_id(request.headers_mut(), id);
        }
        client_header::add_limits(request.headers_mut(), self.request_limits(head));
        request
    }

    /// Returns the limits for a request. A forwarded one must also stay within those of the listener
    /// that its client has reached.
    pub(crate) fn request_limits(&self, head: &RequestHead<'_>) -> RequestLimits {
        if self.is_cluster_port() {
            client_header::lowered_limits(&head.parts.headers, self.settings.limits)
        } else {
            self.settings.limits
        }
    }

    /// Returns the response of another node, as the client gets it.
    pub(crate) fn for_client(
        &self,
        head: &RequestHead<'_>,
        response: HttpResponse,
    ) -> HttpResponse {
        // The other node has checked the token, but the metrics are those of this node.
        if is_metrics(head) && response.status == StatusCode::OK {
            return self.metrics(head).unwrap_or_else(|error| error);
        }
        response
    }

    /// Returns the link to the active node, or `None` if this node is no longer a standby. If the
    /// request is not forwarded, the error is its response: a redirect or a failure. A request for
    /// which a redirect is wanted is still forwarded if the redirect may lead back to this standby.
    async fn link_or_response(
        &self,
        head: &RequestHead<'_>,
        deadline: Instant,
    ) -> Result<Option<Arc<Link>>, HttpResponse> {
        // A request for metrics is forwarded even if this node redirects other requests. The active
        // node then checks the token, and this node answers with its own metrics.
        let redirects = (self.shared.forwarder.redirects && !is_metrics(head))
            || wants_redirect(&head.parts.headers)
            || is_redirected_endpoint(head);
        let send_to =
            |active: &ActiveNode| redirect(head, active).unwrap_or_else(HttpResponse::from);

        match self.shared.forwarder.target(&self.node, deadline).await {
            // The cluster port does not serve the log stream.
            Target::Node(link) if is_log_request(head) && !head.asks_for_help() => {
                Err(send_to(&link.active))
            }
            Target::Node(link) if redirects && !self.may_redirect_to_itself(head, &link.active) => {
                Err(send_to(&link.active))
            }
            Target::Node(link) => Ok(Some(link)),
            Target::ForwardingDisabled(active) => Err(send_to(&active)),
            // The cluster has no majority, so the last known active node has probably failed too. A
            // redirect to it would not help.
            Target::Unreachable { .. } if self.node.missing_majority().is_some() => {
                Err(self.no_active_node().into())
            }
            // This node was the last active one, and cannot become active again.
            Target::Unreachable { active, .. } if self.has_own_addresses(&active) => {
                Err(self.no_active_node().into())
            }
            // The client wants to know the reason, and a redirect would hide it.
            Target::Unreachable { error, .. } if head.path == CONNECTIVITY => {
                Err(Error::new(Code::Unavailable, error).into())
            }
            Target::Unreachable { active, .. } => Err(send_to(&active)),
            Target::Unknown if Instant::now() >= deadline => Err(self.no_active_node().into()),
            Target::Unknown => Ok(None),
        }
    }

    fn has_own_addresses(&self, active: &ActiveNode) -> bool {
        active.cluster_addr == self.node.settings().identity.cluster_addr
            && active.api_addr == self.node.settings().identity.api_addr
    }
}

fn is_metrics(head: &RequestHead<'_>) -> bool {
    head.path == METRICS && !head.asks_for_help()
}

fn is_redirected_endpoint(head: &RequestHead<'_>) -> bool {
    node::has_flag(head.path, Flag::Redirected) && !head.asks_for_help()
}

fn wants_redirect(headers: &HeaderMap) -> bool {
    headers.get(&NO_FORWARDING).is_some_and(|value| !value.is_empty())
}

/// Returns the request for the active node. It has the method, path and headers of the client's
/// request, except the headers that concern only the client's connection.
fn forwarded_request(
    head: &RequestHead<'_>,
    body: RequestBody,
    needs_token: bool,
) -> Request<RequestBody> {
    let mut request = Request::new(body);
    *request.method_mut() = head.parts.method.clone();
    *request.uri_mut() = match head.parts.uri.path_and_query() {
        // A listener may serve the metrics at another path.
        _ if is_metrics(head) => Uri::from_static("/v1/sys/metrics"),
        // If the path becomes too long, the active node answers that it is unknown.
        Some(path) if needs_token => format!("{TOKEN_PREFIX}{path}").parse().unwrap_or_default(),
        Some(path) => Uri::from(path.clone()),
        None => Uri::default(),
    };

    let headers = request.headers_mut();
    copy_end_to_end_headers(&head.parts.headers, headers);
    client_header::set(headers, &head.peer);
    request
}

/// Copies all headers except [`HOP_BY_HOP`] and those that the header `Connection` names.
fn copy_end_to_end_headers(from: &HeaderMap, to: &mut HeaderMap) {
    to.clone_from(from);

    for names in from.get_all(CONNECTION) {
        for name in names.to_str().unwrap_or_default().split(',') {
            to.remove(name.trim());
        }
    }
    for name in &HOP_BY_HOP {
        to.remove(name);
    }
}
