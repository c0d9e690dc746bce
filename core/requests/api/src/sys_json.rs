//! JSON bodies of the `sys/` endpoints that respond without the usual envelope: initialization,
//! seal status, leader, and joining a cluster.

use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use crypto::Secret;
use http::StatusCode;
use jiff::Timestamp;
use logical::{Reason, Response, Warning, Warnings};
use node::{Fault, InitResult, JoinResult, Leader, NodeSealStatus, Progress, SealBackend};
use serde::Serialize;

use crate::{BuildInfo, json_writer::line, response::HttpResponse};

const SPLIT_BRAIN: &str = "Split brain: a former member runs a second cluster, and both clusters \
    accept writes. Choose one, repeat the writes of the other there, then stop the other and delete \
    its data. The log names the former member.";

/// Go's zero time, which Vault sends for a missing time.
const NO_TIME: &str = "0001-01-01T00:00:00Z";

pub(crate) fn init(keys: &InitResult) -> Bytes {
    #[derive(Serialize)]
    struct Body<'a> {
        keys: Vec<String>,
        keys_base64: Vec<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        recovery_keys: Option<Vec<String>>,
        #[serde(skip_serializing_if = "Option::is_none")]
        recovery_keys_base64: Option<Vec<String>>,
        root_token: &'a str,
    }

    let recovery = keys.recovery_keys.as_deref();
    line(&Body {
        keys: in_hex(&keys.unseal_keys),
        keys_base64: in_base64(&keys.unseal_keys),
        recovery_keys: recovery.map(in_hex),
        recovery_keys_base64: recovery.map(in_base64),
        root_token: keys.root_token.expose(),
    })
}

fn in_hex(keys: &[Secret<Vec<u8>>]) -> Vec<String> {
    keys.iter().map(|key| hex::encode(key.expose())).collect()
}

fn in_base64(keys: &[Secret<Vec<u8>>]) -> Vec<String> {
    keys.iter().map(|key| STANDARD.encode(key.expose())).collect()
}

#[derive(Serialize)]
struct SealStatusBody<'a> {
    r#type: &'a str,
    initialized: bool,
    sealed: bool,
    t: usize,
    n: usize,
    progress: usize,
    nonce: &'a str,
    recovery_seal: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    recovery_seal_type: Option<&'static str>,
    version: &'a str,
    commit_date: &'a str,
    /// Time of the build. Not sent by OpenBao, but read by older clients.
    build_date: &'a str,
    migration: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    cluster_name: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    cluster_id: Option<&'a str>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    split_brain: bool,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<&'a str>,
    storage_type: &'a str,
    storage_placement: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    removed_from_cluster: Option<bool>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    witness: bool,
}

fn status_warnings(status: &NodeSealStatus) -> Warnings {
    let mut response = Response::none();
    if status.has_split_brain {
        response.warn(Warning::in_body(SPLIT_BRAIN));
    }
    for fault in &status.faults {
        let reason = if *fault == Fault::SEAL { Reason::SealFailing } else { Reason::Other };
        response.warn_all(fault.warning().map(|text| Warning::in_body(text).with_reason(reason)));
    }
    response.warn_all(status.self_init_status.as_deref().map(Warning::in_body));
    response.warnings
}

pub(crate) fn seal_status(status: &NodeSealStatus, build: &BuildInfo) -> HttpResponse {
    let warnings = status_warnings(status);
    let is_clustered = status.storage_placement == plugin_api::Placement::Clustered.name();
    let body = line(&SealStatusBody {
        r#type: &status.kind,
        initialized: status.initialized,
        sealed: status.sealed,
        t: status.threshold,
        n: status.shares,
        progress: status.progress,
        nonce: &status.nonce,
        recovery_seal: status.recovery_seal,
        recovery_seal_type: status.recovery_seal.then_some("shamir"),
        version: &build.version,
        commit_date: &build.commit_date,
        build_date: &build.build_date,
        migration: status.migration,
        cluster_name: status.cluster.as_ref().map(|cluster| cluster.name.as_str()),
        cluster_id: status.cluster.as_ref().map(|cluster| cluster.id.as_str()),
        split_brain: status.has_split_brain,
        warnings: warnings.body(),
        storage_type: &status.storage_kind,
        storage_placement: status.storage_placement,
        removed_from_cluster: (is_clustered || status.is_removed).then_some(status.is_removed),
        witness: status.is_witness,
    });

    let mut response = HttpResponse::json(StatusCode::OK, body);
    response.add_warning_headers(&warnings);
    response
}

/// Returns the health of the seals. The cause of an outage is only in the log, because this response
/// needs no token.
pub(crate) fn seal_backend_status(seals: &[SealBackend]) -> Bytes {
    #[derive(Serialize)]
    struct Body<'a> {
        healthy: bool,
        #[serde(skip_serializing_if = "Option::is_none")]
        unhealthy_since: Option<Timestamp>,
        /// Whether every seal can unseal the server.
        fully_wrapped: bool,
        backends: Vec<Backend<'a>>,
    }
    #[derive(Serialize)]
    struct Backend<'a> {
        name: &'a str,
        healthy: bool,
        configured: bool,
        /// Always false, because disabled seals are not listed.
        disabled: bool,
        #[serde(skip_serializing_if = "Option::is_none")]
        unhealthy_since: Option<Timestamp>,
    }

    let unhealthy_since = seals.iter().filter_map(|seal| seal.unhealthy_since).min();
    let backends = seals.iter().map(|seal| Backend {
        name: &seal.name,
        healthy: seal.unhealthy_since.is_none(),
        configured: seal.is_stored,
        disabled: false,
        unhealthy_since: seal.unhealthy_since,
    });

    line(&Body {
        healthy: unhealthy_since.is_none(),
        unhealthy_since,
        fully_wrapped: seals.iter().all(|seal| seal.is_stored),
        backends: backends.collect(),
    })
}

/// Returns the active node, and the indexes of the last writes of a clustered storage.
pub(crate) fn leader(leader: &Leader, progress: Option<Progress>, answers_reads: bool) -> Bytes {
    #[derive(Default, Serialize)]
    struct Body<'a> {
        ha_enabled: bool,
        is_self: bool,
        active_time: String,
        leader_address: &'a str,
        leader_cluster_address: &'a str,
        performance_standby: bool,
        /// Always 0, because standbys receive no write-ahead log of Vault Enterprise.
        performance_standby_last_remote_wal: u64,
        #[serde(skip_serializing_if = "Option::is_none")]
        raft_committed_index: Option<u64>,
        #[serde(skip_serializing_if = "Option::is_none")]
        raft_applied_index: Option<u64>,
    }

    let inactive = Body { active_time: NO_TIME.to_owned(), ..Body::default() };
    let body = match leader {
        Leader::NoHa => inactive,
        Leader::ThisNode { since, api_addr, cluster_addr } => Body {
            ha_enabled: true,
            is_self: true,
            active_time: since.to_string(),
            leader_address: api_addr,
            leader_cluster_address: cluster_addr,
            ..Body::default()
        },
        Leader::Other { api_addr, cluster_addr } => Body {
            ha_enabled: true,
            leader_address: api_addr,
            leader_cluster_address: cluster_addr,
            ..inactive
        },
    };

    line(&Body {
        performance_standby: answers_reads,
        raft_committed_index: progress.map(|progress| progress.committed),
        raft_applied_index: progress.map(|progress| progress.applied),
        ..body
    })
}

/// Returns the response to a join request. A warning says if the node was a member before, or keeps
/// trying.
pub(crate) fn joined(result: &JoinResult) -> Bytes {
    #[derive(Serialize)]
    struct Body {
        joined: bool,
        #[serde(skip_serializing_if = "Option::is_none")]
        warnings: Option<[String; 1]>,
    }

    let warning = match result {
        JoinResult::Joined => None,
        JoinResult::AlreadyMember => {
            Some("this node already belongs to that cluster, so nothing has changed".to_owned())
        }
        JoinResult::Retrying(why) => {
            Some(format!("this node has not joined yet, and keeps trying: {why}"))
        }
    };
    let joined = !matches!(result, JoinResult::Retrying(_));
    line(&Body { joined, warnings: warning.map(|warning| [warning]) })
}
