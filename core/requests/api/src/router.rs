//! A listener's access to the node, which all its connections share.

use std::sync::Arc;

use http::{StatusCode, header::ACCEPT};
use logical::{Code, Error};
use node::{HealthState, MetricsFormat, Node};

use crate::{
    ListenerSettings, SharedState,
    backlog::{COUNTED_BYTES_MIN, is_urgent},
    decode::RequestHead,
    encode,
    headers::DefaultHeaders,
    response::{HttpResponse, REPEATABLE},
};

pub(crate) mod key_holders;
mod take_over;

/// API path of the metrics endpoint.
pub(crate) const METRICS: &str = "sys/metrics";
/// API path of the test of the cluster's connections.
pub(crate) const CONNECTIVITY: &str = "sys/ha-status/connectivity";

/// Handles the requests of all connections of a listener. `routes` has the entry point,
/// [`respond`](Self::respond).
pub(crate) struct Router {
    pub(crate) node: Arc<Node>,
    pub(crate) settings: ListenerSettings,
    pub(crate) shared: SharedState,
    pub(crate) default_headers: DefaultHeaders,
    pub(crate) source: Source,
}

/// The sender of a router's requests.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(crate) enum Source {
    Client,
    Standby,
    /// A cluster that has moved to this one.
    FormerCluster,
}

impl Router {
    /// Reports whether this router serves the cluster port, whose requests another node has checked.
    pub(crate) fn is_cluster_port(&self) -> bool {
        self.source != Source::Client
    }

    /// Reports whether this node must forward requests, because it is a standby. Requests that
    /// arrive at the cluster port are already forwarded, and are never forwarded again.
    pub(crate) fn must_forward(&self) -> bool {
        !self.is_cluster_port()
            && self.node.has_ha()
            && self.node.health_state() == HealthState::Standby
    }

    /// Rejects a request before it runs, if it would add to an overload.
    pub(crate) fn admit(&self, head: &RequestHead<'_>) -> Result<(), Error> {
        self.shared.backlog.admit(head)?;
        let connections = &self.shared.connections;
        if connections.is_nearly_full() && !self.is_cluster_port() && !is_urgent(head) {
            connections.check_reserve(head.peer.address.ip())?;
        }
        Ok(())
    }

    /// Counts a response in the budget for unread responses. If the budget is full and the request
    /// has had no effect, replaces the response by status 503.
    pub(crate) fn count_in_backlog(
        &self,
        head: &RequestHead<'_>,
        mut result: Result<HttpResponse, HttpResponse>,
    ) -> Result<HttpResponse, HttpResponse> {
        let (Ok(response) | Err(response)) = &mut result;
        if response.body.len() >= COUNTED_BYTES_MIN {
            self.shared.backlog.hold(head, response);
            if response.is_repeatable && self.is_cluster_port() {
                response.headers.push((REPEATABLE, http::HeaderValue::from_static("true")));
            }
        }
        result
    }

    /// Returns the error for a request that no node has handled. The client may send it again.
    pub(crate) fn no_active_node(&self) -> Error {
        const TEXT: &str = "no active Vault instance found";
        match self.node.outage_cause() {
            Some(cause) => Error::new(Code::Standby, format!("{TEXT}: {cause}")),
            None => Error::new(Code::Standby, TEXT),
        }
    }

    /// Returns the metrics of the node in the format that the client prefers.
    pub(crate) fn metrics(&self, head: &RequestHead<'_>) -> Result<HttpResponse, HttpResponse> {
        let query = head.query()?;
        let accept = head.parts.headers.get(ACCEPT).and_then(|value| value.to_str().ok());
        match MetricsFormat::choose(query.first("format"), accept.unwrap_or_default()) {
            Ok(format) => {
                Ok(HttpResponse { is_repeatable: true, ..encode::raw(self.node.metrics(format)) })
            }
            Err(other) => {
                let text = format!("metric response format {other:?} unknown");
                Err(HttpResponse::text(StatusCode::BAD_REQUEST, text))
            }
        }
    }
}
