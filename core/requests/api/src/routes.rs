//! Entry point of all HTTP requests: checks them, answers endpoints without a token, and passes the
//! others to this node or to the active one.
//!
//! Forwarding and uploads are boxed, because they would make the future of every request large.

use std::{borrow::Cow, sync::Arc, time::Duration};

use bytes::Bytes;
use config::MetricsSettings;
use http::{
    HeaderMap, HeaderName, Request, StatusCode, Version,
    header::{HOST, ORIGIN},
    request::Parts,
};
use http_body_util::BodyExt;
use hyper::body::{Body, Incoming};
use logical::{Code, Error, Flag, Peer};
use node::{PublicEndpoint, TOKEN_REQUIRED, has_flag};
use tokio::{
    sync::oneshot,
    time::{Instant, sleep},
};

use crate::{
    ListenerSettings, activity,
    archive::ArchiveUpload,
    body, client_header, cors,
    decode::{Method, NAMESPACE, RequestHead, header, namespace_name},
    encode::{self, RequestInfo},
    error_log, forwarded,
    forwarder::BoxError,
    memory::Reservation,
    path::{PathKind, classify},
    public::{self, PublicCall},
    rate_limit::AddedHeaders,
    redact, reports,
    response::{EncodedResponse, HttpResponse},
    router::{CONNECTIVITY, METRICS, Router, key_holders::TOKEN_PREFIX},
    run,
    standby::ClientBody,
    status_counts,
};

const REQUEST: HeaderName = HeaderName::from_static("x-vault-request");
/// Minimum size in bytes of a body that a standby forwards while it receives it. A standby receives
/// smaller bodies completely, so that it can send them again during a failover.
const STREAMED_BYTES_MIN: u64 = 64 << 10;
/// Pause before a request is tried again while this node becomes active or a standby.
const TRANSITION_PAUSE: Duration = Duration::from_millis(50);

impl Router {
    /// Handles one request and returns the complete HTTP response. Records the progress in `guard`,
    /// so that the connection can enforce its timeouts.
    pub(crate) async fn respond(
        &self,
        request: Request<Incoming>,
        peer: &Peer,
        guard: &mut activity::RequestGuard,
    ) -> EncodedResponse {
        let (mut parts, body) = request.into_parts();
        if self.serves_ui() && cors::is_same_origin(&parts) {
            parts.headers.remove(ORIGIN);
        }

        let mut added_headers = AddedHeaders::new();
        let response = self.route(&parts, body, peer, guard, &mut added_headers).await;
        let mut response = response.unwrap_or_else(|response| response);

        if response.is_ui_file {
            Box::pin(self.add_ui_headers(&mut response)).await;
        }
        response.headers.append(&mut added_headers);
        response.close |= guard.ends_connection();

        if self.is_cluster_port() {
            // The standby adds the headers of the listener that the client uses.
            response.omit_default_headers = true;
        } else if let Some(namespace) = header(&parts.headers, &NAMESPACE) {
            response.headers.push((NAMESPACE, namespace.clone()));
        }
        // For HTTP/1, hyper omits the body of a response to HEAD and keeps its `Content-Length`.
        if parts.method == http::Method::HEAD && parts.version == Version::HTTP_2 {
            response.body = Bytes::new();
        }

        // A forwarded request counts only at the node that its client has reached.
        if !self.is_cluster_port() {
            status_counts::record(parts.uri.path(), &response);
        }
        response.into_response(parts.version, &self.default_headers)
    }

    /// Takes a request through all checks, and chooses its handler. `added_headers` gets the
    /// headers that each response needs, even an error. `Err` is a complete response that ends the
    /// request early.
    async fn route(
        &self,
        parts: &Parts,
        body: Incoming,
        peer: &Peer,
        guard: &mut activity::RequestGuard,
        added_headers: &mut AddedHeaders,
    ) -> Result<HttpResponse, HttpResponse> {
        if parts.version == Version::HTTP_11 && !parts.headers.contains_key(HOST) {
            let text = "400 Bad Request: missing required Host header";
            return Err(
                HttpResponse::without_default_headers(StatusCode::BAD_REQUEST, text).closing()
            );
        }

        let method = Method::of(&parts.method);
        let path = self.path(parts, method)?;
        if parts.headers.contains_key(ORIGIN) {
            Box::pin(self.check_origin(parts, peer, added_headers)).await?;
        }
        let head = self.head(parts, &path, method, peer)?;
        let _in_flight_entry =
            self.node.in_flight().add(parts.method.as_str(), &path, head.peer.address);

        let endpoint = PublicEndpoint::at(&path).filter(|_| !head.asks_for_help());
        // Clients send their namespace with each request, also to read the state of the server.
        let reads_status = endpoint.is_some() && matches!(head.method, Method::Get | Method::Head);
        if !namespace_name(&parts.headers).is_empty() && !reads_status {
            node::check_path_in_namespace(&path)?;
        }
        self.check_token_is_sent(&head)?;
        head.check_token_size(self.settings.limits.max_token_header_size)?;
        head.check_content_type()?;

        // These three kinds of requests are handled before their body is read.
        if self.settings.metrics.unauthenticated && is_get_of(&head, METRICS) {
            return self.count_in_backlog(&head, self.metrics(&head));
        }
        if head.method == Method::Write && has_flag(&path, Flag::Archive) {
            guard.set_complete();
            // After an error, the rest of the body is not read.
            let received = Box::pin(self.receive_archive(&head, body)).await;
            return received.map_err(HttpResponse::closing);
        }
        let is_long = body.size_hint().exact().is_some_and(|bytes| bytes >= STREAMED_BYTES_MIN);
        if is_long && head.method.has_body() && endpoint.is_none() && self.must_forward() {
            if body.size_hint().lower() > self.settings.limits.max_request_size {
                return Err(body::too_large());
            }
            guard.set_complete();
            return Box::pin(self.forward_streamed(&head, body)).await;
        }

        let (body, reservation) = self.read_body(&head, body, guard).await?;
        guard.set_complete();
        if !reads_status {
            self.admit(&head)?;
        }
        if self.node.has_rate_limits() {
            Box::pin(self.limit_rate(&head, &body, added_headers)).await?;
        }

        if is_get_of(&head, CONNECTIVITY) {
            return Box::pin(self.connectivity(&head, reservation)).await;
        }
        let Some(endpoint) = endpoint else {
            let response =
                self.count_in_backlog(&head, self.serve(&head, &body, reservation).await)?;
            return self.add_log_stream(&head, response, guard);
        };
        let call = PublicCall { router: self, head: &head, body: &body };
        let handled = Box::pin(public::handle(endpoint.handler, call));
        Ok(redact::apply(self.settings.redaction, &path, handled.await?))
    }

    /// Checks the method and the required headers, and determines the client.
    fn head<'a>(
        &self,
        parts: &'a Parts,
        path: &'a str,
        method: Option<Method>,
        peer: &Peer,
    ) -> Result<RequestHead<'a>, HttpResponse> {
        let Some(method) = method else {
            return Err(HttpResponse::empty_error(StatusCode::METHOD_NOT_ALLOWED));
        };
        if self.settings.require_request_header && !is_true(&parts.headers, &REQUEST) {
            let why = "missing 'X-Vault-Request' header";
            return Err(Error::new(Code::PreconditionFailed, why).into());
        }

        let head = RequestHead { parts, path, method, peer: self.client(peer, &parts.headers)? };
        if !public::accepts(path, method) && !head.asks_for_help() {
            return Err(HttpResponse::empty_error(StatusCode::METHOD_NOT_ALLOWED));
        }
        Ok(head)
    }

    /// Returns the client of a request: the peer of the connection, or the one that a proxy names.
    fn client(&self, connection: &Peer, headers: &HeaderMap) -> Result<Peer, Error> {
        let mut peer = connection.clone();
        // The certificate comes first, because its check needs the address of the proxy. The next
        // step replaces that address by the client's.
        if let Some(rules) = &self.settings.certificate_header {
            forwarded::certificate::apply(rules, &mut peer, headers)?;
        }
        if let Some(rules) = &self.settings.forwarded_for {
            peer.address = forwarded::client(rules, peer.address, headers)?;
        }
        Ok(peer)
    }

    /// Reads the body of a write, a patch or a deletion. Other methods have an empty body.
    async fn read_body(
        &self,
        head: &RequestHead<'_>,
        body: Incoming,
        guard: &activity::RequestGuard,
    ) -> Result<(Bytes, Reservation), HttpResponse> {
        if head.method.reads() {
            return Ok((Bytes::new(), Reservation::default()));
        }
        if has_flag(head.path, Flag::CarriesKeys) {
            // The connection closes after this request, because its buffers would keep the keys.
            guard.set_last();
        }

        let ListenerSettings { limits, timeouts, .. } = &self.settings;
        let mut reservation = self.shared.memory.reservation(head.peer.address.ip());
        reservation.grow(head.bytes())?;
        Ok((body::read(body, limits, timeouts, &mut reservation).await?, reservation))
    }

    /// Returns the decoded path below `/v1/`, or else the complete response: a page, a redirect or
    /// an error.
    fn path<'a>(
        &self,
        parts: &'a Parts,
        method: Option<Method>,
    ) -> Result<Cow<'a, str>, HttpResponse> {
        let mut raw = parts.uri.path();
        if self.is_cluster_port() {
            raw = raw.strip_prefix(TOKEN_PREFIX).unwrap_or(raw);
        }

        let path = match classify(raw) {
            _ if self.settings.metrics.path.as_deref() == Some(raw) => Cow::Borrowed(METRICS),
            PathKind::Api(path) => path,
            PathKind::Page => return Err(self.page(parts)),
            other => return Err(non_api_response(other, parts, method)),
        };

        if self.hides(&path) {
            return Err(HttpResponse::empty_error(StatusCode::NOT_FOUND));
        }
        Ok(path)
    }

    /// Reports whether the settings of this listener switch a path off.
    fn hides(&self, path: &str) -> bool {
        let MetricsSettings { only, disallowed, .. } = self.settings.metrics;
        (self.settings.disable_replication_status && has_flag(path, Flag::ReplicationStatus))
            || (only && path != METRICS)
            || (disallowed && path == METRICS)
    }

    /// Forwards a request with a long body while the client sends it.
    async fn forward_streamed(
        &self,
        head: &RequestHead<'_>,
        body: Incoming,
    ) -> Result<HttpResponse, HttpResponse> {
        self.admit(head).map_err(|error| HttpResponse::from(error).closing())?;
        let body = body.map_err(BoxError::from).boxed_unsync();
        let response = self.forward(head, ClientBody::Streamed(Some(body)), None).await;
        self.count_in_backlog(head, response.ok_or_else(|| self.no_active_node().into()))
    }

    /// Handles a request whose body is a snapshot archive. The active node authorizes the request
    /// before it receives the body, so `max_request_size` does not apply.
    async fn receive_archive(
        &self,
        head: &RequestHead<'_>,
        body: Incoming,
    ) -> Result<HttpResponse, HttpResponse> {
        if self.must_forward() {
            return self.forward_streamed(head, body).await;
        }
        self.admit(head)?;

        let mut request = head.request_from_query(&self.settings.limits)?;
        request.upload = Some(Arc::new(ArchiveUpload::new(body)));
        let response = self.handle(head, request, Reservation::default()).await?;
        response.ok_or_else(|| self.no_active_node().into())
    }

    /// Handles a request that needs the request pipeline, on this node or on the active one. Tries
    /// again if another node becomes active in the meantime.
    pub(crate) async fn serve(
        &self,
        head: &RequestHead<'_>,
        body: &Bytes,
        mut reservation: Reservation,
    ) -> Result<HttpResponse, HttpResponse> {
        if self.is_take_over(head)
            && let Some(response) = Box::pin(self.take_over(head, body, &mut reservation)).await?
        {
            return Ok(response);
        }

        // A request keeps one ID on all nodes, so that their audit logs agree.
        let mut id = None;
        if self.is_cluster_port() {
            id = client_header::request_id(&head.parts.headers);
        } else if self.must_forward()
            && let Some(response) =
                Box::pin(self.read_locally(head, body, &mut reservation, &mut id)).await
        {
            return Ok(response);
        }

        let mut deadline = None;
        loop {
            let is_relayed = self.must_relay(head);
            let response = if is_relayed {
                Box::pin(self.relay(head, body, id.as_deref())).await
            } else if self.must_forward() {
                let body = ClientBody::Complete(body.clone());
                Box::pin(self.forward(head, body, id.as_deref())).await
            } else {
                // The first attempt takes the reservation. A second attempt is rare, so its memory
                // is not counted.
                let mut reservation = std::mem::take(&mut reservation);
                let mut request = self.decode(head, body, &mut reservation).await?;
                if let Some(id) = &id {
                    id.clone_into(&mut request.id);
                }
                if self.demands_token(head) {
                    request.headers.push((TOKEN_REQUIRED.to_owned(), String::new()));
                }

                self.handle(head, request, reservation).await?
            };

            match response {
                Some(response) => return Ok(response),
                // The cluster has just moved, or has moved back.
                None if is_relayed != self.must_relay(head) => continue,
                None if self.is_cluster_port() => {
                    return Err(HttpResponse::empty_error(StatusCode::MISDIRECTED_REQUEST));
                }
                None => {}
            }

            let deadline = *deadline.get_or_insert_with(|| self.shared.forwarder.deadline());
            if Instant::now() >= deadline {
                return Err(self.no_active_node().into());
            }
            sleep(TRANSITION_PAUSE).await;
        }
    }

    /// Passes a request to the request pipeline of this node and encodes the response. Returns
    /// `None` if this node is no longer the active one of its cluster, or if the cluster has moved.
    /// The request has then had no effect.
    async fn handle(
        &self,
        head: &RequestHead<'_>,
        request: logical::Request,
        reservation: Reservation,
    ) -> Result<Option<HttpResponse>, HttpResponse> {
        let info = RequestInfo::of(&request);
        let duration_max = if has_flag(&request.path, Flag::Archive) {
            Duration::MAX
        } else {
            self.request_limits(head).max_request_duration
        };

        let node = Arc::clone(&self.node);
        // The tests of this crate check the decoded request, which a real node does not return.
        #[cfg(test)]
        let node = crate::tests::Echo { node, blocker: Arc::clone(&self.shared.blocker) };
        let mut work: run::BoxFuture<_> = Box::pin(async move {
            // The request keeps its memory reservation until it has ended.
            let _reservation = reservation;
            node.handle(request).await
        });

        // If the request sends a progress report, a streamed response replaces its result.
        let mut streamed = None;
        if head.parts.headers.contains_key(reports::WANTED) {
            let (sender, receiver) = oneshot::channel();
            work = Box::pin(reports::until_first(work, info.clone(), sender));
            streamed = Some(receiver);
        }

        let abandon = || self.shared.backlog.abandon(head);
        let turn = self.shared.backlog.read_turn(head).await;
        // This is called if the request or its response turns out to be large. It limits further
        // reads of the path, and returns the tenant under which the work waits for a thread.
        let on_large = || {
            turn.set_large(head);
            run::offload::tenant(head)
        };
        let result = run::with_time_limit(work, duration_max, &abandon, on_large).await;
        if let Some(response) = streamed.and_then(|mut it| it.try_recv().ok()) {
            return Ok(Some(response));
        }

        match result {
            Ok(response) if encode::is_large(&response) => {
                Ok(Some(encode::large_response(response, info, on_large()).await))
            }
            Ok(response) => Ok(Some(encode::response(response, &info))),
            Err(error)
                if error.code == Code::Standby && (self.node.has_ha() || self.node.relays()) =>
            {
                Ok(None)
            }
            Err(error) => {
                error_log::log(&error, &info.id);
                Err(error.into())
            }
        }
    }
}

/// Returns the response for a path outside the API: a redirect or an error.
fn non_api_response(kind: PathKind<'_>, parts: &Parts, method: Option<Method>) -> HttpResponse {
    match kind {
        PathKind::Redirect(clean) => match parts.uri.query() {
            Some(query) => redirect(&format!("{clean}?{query}"), method),
            None => redirect(&clean, method),
        },
        PathKind::NotFound | PathKind::Api(_) | PathKind::Page => {
            HttpResponse::empty_error(StatusCode::NOT_FOUND)
        }
        PathKind::Unprintable => HttpResponse::without_default_headers(StatusCode::BAD_REQUEST, ""),
        PathKind::Relative => Error::invalid("relative paths not supported").into(),
    }
}

fn redirect(location: &str, method: Option<Method>) -> HttpResponse {
    match method {
        Some(Method::Get) => HttpResponse::redirect_with_page(location),
        _ => HttpResponse::redirect(location),
    }
}

fn is_get_of(head: &RequestHead<'_>, path: &str) -> bool {
    head.path == path && head.method == Method::Get && !head.asks_for_help()
}

fn is_true(headers: &HeaderMap, name: &HeaderName) -> bool {
    headers.get(name).is_some_and(|value| value == "true")
}
