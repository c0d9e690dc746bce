//! Answers `sys/ha-status/connectivity` on nodes that cannot pass it to an active node.
//!
//! Operators need this report most during an outage, but only the active node can check a token. So
//! the other nodes add a report without addresses, versions and settings to their error.

use std::sync::Arc;

use bytes::Bytes;
use http::StatusCode;
use node::{Finding, HealthState, LocalConnectivity};
use serde_json::{Map, Value};

use crate::{
    decode::RequestHead, error_log::logged, json_writer::line, memory::Reservation,
    response::HttpResponse, router::Router, run, standby::redirect,
};

impl Router {
    /// Returns the report of the active node, or status 503 with the report of this node. A witness
    /// cannot forward requests, so it redirects the client to the active node.
    pub(crate) async fn connectivity(
        &self,
        head: &RequestHead<'_>,
        reservation: Reservation,
    ) -> Result<HttpResponse, HttpResponse> {
        let mut response = if self.must_forward() && self.node.missing_majority().is_some() {
            self.no_active_node().into()
        } else {
            self.serve(head, &Bytes::new(), reservation).await.unwrap_or_else(|error| error)
        };
        if response.status != StatusCode::SERVICE_UNAVAILABLE
            || self.is_cluster_port()
            || self.node.health_state() == HealthState::Active
        {
            return Ok(response);
        }

        let node = Arc::clone(&self.node);
        let work = async move { node.local_connectivity().await };
        let local = run::without_time_limit(work, &|| self.shared.backlog.abandon(head)).await;
        let local = local.map_err(logged)?;

        if let Some(active) = &local.active
            && self.node.is_witness()
            && let Ok(redirect) = redirect(head, active)
        {
            return Ok(redirect);
        }

        response.body = self.with_local_report(&response.body, &local);
        Ok(response)
    }

    /// Returns the body of an error, with the report of this node in the member `data`.
    fn with_local_report(&self, error_body: &[u8], local: &LocalConnectivity) -> Bytes {
        let mut body: Map<String, Value> = serde_json::from_slice(error_body).unwrap_or_default();
        let mut report = local.report.clone();

        // If the cluster has a majority, the error says why this standby cannot connect to the
        // active node. So the report repeats the error.
        if self.must_forward() && self.node.missing_majority().is_none() {
            let errors = body.get("errors").and_then(Value::as_array).into_iter().flatten();
            for error in errors.filter_map(Value::as_str) {
                report.notes.push(error.to_owned());
                report.findings.push(Finding::note(error));
            }
        }

        body.insert("data".to_owned(), serde_json::to_value(report).unwrap_or_default());
        line(&body)
    }
}
