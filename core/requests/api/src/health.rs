//! The endpoint `sys/health`, which reports the state of the node as an HTTP status. Load balancers
//! can choose the status for each state by query parameters.

use bytes::Bytes;
use http::StatusCode;
use logical::Error;
use node::{Health, HealthState, ReplicationKind, ReplicationMode, Severity, WitnessState};
use serde::Serialize;

use crate::{BuildInfo, decode::Method, json_writer::line, query::Query, response::HttpResponse};

/// Data for the response of `sys/health`.
pub(crate) struct NodeHealth<'a> {
    pub(crate) node: &'a Health,
    /// The node is a standby and cannot connect to the active node.
    pub(crate) is_disconnected: bool,
    /// Whether the node has a connection to the active node.
    pub(crate) is_connected: bool,
    /// Whether the storage backend has members, which can be removed.
    pub(crate) is_clustered: bool,
    /// Whether the node is a standby that answers reads.
    pub(crate) answers_reads: bool,
    /// Why the node is a standby that forwards all reads.
    pub(crate) read_problem: Option<&'static str>,
    /// Whether the node votes in a clustered storage. `None` if the client has not asked for this.
    pub(crate) is_voter: Option<bool>,
    pub(crate) build: &'a BuildInfo,
}

impl NodeHealth<'_> {
    /// Returns the response to a health check.
    pub(crate) fn response(
        &self,
        query: &Query,
        method: Method,
    ) -> Result<HttpResponse, HttpResponse> {
        let status = self.status(query)?;
        // Responses with these statuses must not have a body.
        let bodiless = matches!(status, StatusCode::NO_CONTENT | StatusCode::NOT_MODIFIED);
        let body =
            if method == Method::Head || bodiless { Bytes::new() } else { line(&self.body()) };
        Ok(HttpResponse { is_health_report: true, ..HttpResponse::json(status, body) })
    }

    /// Returns the HTTP status of `sys/health` for the state of the node.
    fn status(&self, query: &Query) -> Result<StatusCode, Error> {
        let codes = Codes::parse(query)?;
        let has_outage = self.node.faults.iter().any(|fault| fault.severity == Severity::Outage);

        Ok(match self.node.state {
            HealthState::Uninitialized => codes.uninitialized,
            HealthState::Sealed if self.node.witness == Some(WitnessState::Member) => codes.witness,
            HealthState::Sealed => codes.sealed,
            HealthState::Standby if has_outage => self.standby_in_outage(&codes),
            HealthState::Standby if self.is_disconnected => codes.disconnected,
            HealthState::Standby => self.healthy_standby(&codes),
            HealthState::Active if has_outage => codes.unhealthy,
            HealthState::Active if self.is_dr_secondary() => codes.dr_secondary,
            HealthState::Active => codes.active,
            HealthState::Removed => codes.removed,
        })
    }

    fn healthy_standby(&self, codes: &Codes) -> StatusCode {
        if self.is_dr_secondary() {
            codes.dr_secondary
        } else if self.answers_reads {
            codes.reading_standby
        } else {
            codes.standby
        }
    }

    /// Returns the status of a standby in an outage. An outage must not make a failing probe
    /// succeed, unless the probe has chosen that with `unhealthycode`.
    fn standby_in_outage(&self, codes: &Codes) -> StatusCode {
        // Without `haunhealthycode`, a disconnected standby gets the status of `standbycode`. But
        // `standbycode=200` must not keep such a standby in a load balancer during an outage.
        let succeeds_only_by_default =
            codes.disconnected.is_success() && !codes.has_disconnected_code;
        let status = if self.is_disconnected && !succeeds_only_by_default {
            codes.disconnected
        } else {
            codes.unhealthy
        };
        if codes.has_unhealthy_code || status >= StatusCode::BAD_REQUEST {
            return status;
        }

        // The status is below 400, so the probe might accept it. Probes accept 200 alone, or a
        // range that begins there, so the highest status is the strictest. The status of a reading
        // standby counts too, because the outage may be the reason why this standby answers no
        // reads.
        let without_outage = self.healthy_standby(codes);
        let reading =
            if self.is_dr_secondary() { codes.dr_secondary } else { codes.reading_standby };
        status.max(without_outage).max(reading)
    }

    /// Reports whether the node rejects clients as a DR secondary. The nodes of a cluster that has
    /// moved relay requests, so load balancers must keep them.
    fn is_dr_secondary(&self) -> bool {
        self.node.roles.is_some_and(|roles| roles.is_dr_secondary() && !roles.relays)
    }

    fn body(&self) -> HealthBody<'_> {
        let Health { state, cluster, now, has_split_brain, has_healthy_seals, witness, .. } =
            self.node;
        let sealed = !matches!(state, HealthState::Standby | HealthState::Active);
        let is_standby = *state == HealthState::Standby;
        let is_removed = *state == HealthState::Removed;

        let roles = if sealed { None } else { self.node.roles };
        let performance = roles.map(|roles| roles.of(ReplicationKind::Performance));
        let dr = roles.map(|roles| roles.dr);
        let is_secondary = [performance, dr].contains(&Some(ReplicationMode::Secondary));

        HealthBody {
            initialized: *state != HealthState::Uninitialized,
            sealed,
            standby: *state != HealthState::Active,
            performance_standby: self.answers_reads,
            replication_performance_mode: performance.map_or("unknown", ReplicationMode::as_str),
            replication_dr_mode: dr.map_or("unknown", ReplicationMode::as_str),
            server_time_utc: now.as_second(),
            version: &self.build.version,
            enterprise: false,
            echo_duration_ms: (!is_standby).then_some(0),
            clock_skew_ms: (!is_standby).then_some(0),
            replication_primary_canary_age_ms: (!is_secondary).then_some(0),
            cluster_name: cluster.as_ref().map(|cluster| cluster.name.as_str()),
            cluster_id: cluster.as_ref().map(|cluster| cluster.id.as_str()),
            ha_connection_healthy: is_standby.then_some(self.is_connected),
            standby_read_problem: self.read_problem,
            split_brain: has_split_brain.then_some(true),
            seal_healthy: (!has_healthy_seals).then_some(false),
            removed_from_cluster: (self.is_clustered || is_removed).then_some(is_removed),
            witness: witness.is_some(),
            voter: self.is_voter,
            problems: self.node.faults.iter().map(|fault| fault.code).collect(),
            warnings: self.node.faults.iter().filter_map(|fault| fault.warning()).collect(),
        }
    }
}

/// The status that a probe has chosen for each state of a node.
struct Codes {
    uninitialized: StatusCode,
    sealed: StatusCode,
    witness: StatusCode,
    removed: StatusCode,
    active: StatusCode,
    standby: StatusCode,
    reading_standby: StatusCode,
    dr_secondary: StatusCode,
    disconnected: StatusCode,
    unhealthy: StatusCode,
    /// Whether the probe has the parameter `haunhealthycode`.
    has_disconnected_code: bool,
    /// Whether the probe has the parameter `unhealthycode`.
    has_unhealthy_code: bool,
}

impl Codes {
    /// Reads all parameters, so that an error does not appear only after a failover.
    fn parse(query: &Query) -> Result<Self, Error> {
        let has = |name| !query.first(name).is_empty();
        let active = code(query, "activecode", 200)?;
        let sealed = code(query, "sealedcode", 503)?;
        let standby = code(query, "standbycode", 429)?;

        // Older clients know only the parameter for standbys.
        let default = if has("standbycode") { standby.as_u16() } else { 474 };
        let disconnected = code(query, "haunhealthycode", default)?;

        let standby = if query.flag("standbyok")?.unwrap_or(false) { active } else { standby };
        let reading = code(query, "performancestandbycode", standby.as_u16())?;
        let reading = if query.flag("perfstandbyok")?.unwrap_or(false) { active } else { reading };

        Ok(Self {
            uninitialized: code(query, "uninitcode", 501)?,
            sealed,
            witness: code(query, "witnesscode", sealed.as_u16())?,
            removed: code(query, "removedcode", 530)?,
            active,
            standby,
            reading_standby: reading,
            dr_secondary: code(query, "drsecondarycode", 472)?,
            disconnected,
            // The default is the status of a sealed node. A liveness probe that accepts a sealed
            // node must also accept an outage, because a restart would seal the node.
            unhealthy: code(query, "unhealthycode", sealed.as_u16())?,
            has_disconnected_code: has("haunhealthycode"),
            has_unhealthy_code: has("unhealthycode"),
        })
    }
}

/// Returns the status that the client chose by a query parameter, or the default. Informational
/// statuses (1xx) are an error, because they cannot be the final status.
fn code(query: &Query, name: &str, default: u16) -> Result<StatusCode, Error> {
    let text = query.first(name);
    let number = if text.is_empty() { Some(default) } else { text.parse().ok() };
    number
        .and_then(|number| StatusCode::from_u16(number).ok())
        .filter(|status| !status.is_informational())
        .ok_or_else(|| Error::invalid(""))
}

#[derive(Serialize)]
struct HealthBody<'a> {
    initialized: bool,
    sealed: bool,
    standby: bool,
    /// Whether the node is a standby that answers reads.
    performance_standby: bool,
    replication_performance_mode: &'static str,
    replication_dr_mode: &'static str,
    server_time_utc: i64,
    version: &'a str,
    enterprise: bool,
    /// Null on a standby, which does not measure its heartbeats.
    echo_duration_ms: Option<u64>,
    /// Null on a standby, because only the active node compares the clocks.
    clock_skew_ms: Option<i64>,
    /// Null on a secondary, whose lag is in `sys/replication/status`.
    replication_primary_canary_age_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    cluster_name: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    cluster_id: Option<&'a str>,
    /// Whether this standby is connected to the active node. Other nodes omit the field.
    #[serde(skip_serializing_if = "Option::is_none")]
    ha_connection_healthy: Option<bool>,
    /// Why this standby forwards all reads, if an operator can change that.
    #[serde(skip_serializing_if = "Option::is_none")]
    standby_read_problem: Option<&'static str>,
    /// `true` if a former member runs a second cluster. Otherwise the response omits the field.
    #[serde(skip_serializing_if = "Option::is_none")]
    split_brain: Option<bool>,
    /// Health of the seals; present only if a seal does not work.
    #[serde(skip_serializing_if = "Option::is_none")]
    seal_healthy: Option<bool>,
    /// Whether this node was removed from its cluster. Only a clustered storage has the field.
    #[serde(skip_serializing_if = "Option::is_none")]
    removed_from_cluster: Option<bool>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    witness: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    voter: Option<bool>,
    /// Codes of the conditions that need no token.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    problems: Vec<&'static str>,
    /// Causes and remedies of these conditions.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<&'static str>,
}
