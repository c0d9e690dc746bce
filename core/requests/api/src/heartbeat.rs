//! Format of the heartbeats that standbys send to the active node.
//!
//! A heartbeat contains the addresses of the standby, its time, its health conditions, and its
//! profile for the readiness check. The response has only headers. They name the outages of the
//! active node, and the tests that the standby must run.

use http::{HeaderMap, HeaderName, HeaderValue};
use node::{Fault, HaNode};

/// Path of heartbeats on the cluster port. The paths of client requests begin with `/v1/`.
pub(crate) const PATH: &str = "/heartbeat";
/// Header of the response with the code of an outage.
const OUTAGE: HeaderName = HeaderName::from_static("x-strongroom-outage");
/// Header of the response with a number that changes when the standby must repeat the probes of its
/// readiness check.
pub(crate) const PROBES: HeaderName = HeaderName::from_static("x-strongroom-probes");
/// Header of the response to a standby if another standby would replace the active node better. The
/// receiver must let the other standby take over first.
pub(crate) const OUTRANKED: HeaderName = HeaderName::from_static("x-strongroom-outranked");
/// Header with which an active node that cannot write to the storage asks the standby for a test
/// write. The result shows whether the standby could replace it.
pub(crate) const TEST_WRITE: HeaderName = HeaderName::from_static("x-strongroom-test-write");
/// Header with which an active node whose write gate is stalled asks the standby to test its
/// connection to the storage.
pub(crate) const TEST_GATE: HeaderName = HeaderName::from_static("x-strongroom-test-gate");
/// Header of the response with a number that changes with each write behind the write gate.
pub(crate) const REVISION: HeaderName = HeaderName::from_static("x-strongroom-revision");

pub(crate) fn decode(body: &[u8]) -> Option<HaNode> {
    let mut node: HaNode = serde_json::from_slice(body).ok()?;
    node.profile = node.profile.map(|it| Box::new(it.bounded()));
    Some(node)
}

/// Returns the headers with which the active node reports its outages.
pub(crate) fn outage_headers(outages: &[Fault]) -> impl Iterator<Item = (HeaderName, HeaderValue)> {
    outages.iter().map(|fault| (OUTAGE, HeaderValue::from_static(fault.code)))
}

/// Returns the outages in the response to a heartbeat. A code that this version does not know
/// counts as [`Fault::ACTIVE_NODE`].
pub(crate) fn outages(headers: &HeaderMap) -> Vec<Fault> {
    let fault = |code: &HeaderValue| code.to_str().ok().and_then(Fault::of);
    headers.get_all(OUTAGE).iter().map(|code| fault(code).unwrap_or(Fault::ACTIVE_NODE)).collect()
}

/// Returns the number in a header of the response to a heartbeat.
pub(crate) fn number(headers: &HeaderMap, name: &HeaderName) -> Option<u64> {
    headers.get(name)?.to_str().ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_heartbeat_keeps_the_members_that_the_previous_release_reads() {
        // Further members of a condition would count against the size limit.
        let condition = serde_json::json!({
            "code": "plugin", "severity": "warning", "subject": "Mount a/", "message": "it fails; fix",
        });
        let heartbeat = serde_json::json!({
            "hostname": "h", "api_address": "a", "cluster_address": "c", "version": "v",
            "lock_fingerprint": "", "sent_at": "2026-01-01T00:00:00Z", "data_format": 2,
            "conditions": [condition], "profile": null,
        });

        let node = super::decode(heartbeat.to_string().as_bytes()).unwrap();
        assert_eq!(serde_json::to_value(node).unwrap(), heartbeat);
    }
}
