//! Failures that requests and workers notice, for the reports of health.

use std::sync::{Arc, atomic::AtomicBool};

use parking_lot::Mutex;

/// What has failed in one activation.
#[derive(Default)]
pub struct ActiveHealth {
    /// Whether requests to a performance secondary time out, because it applies a change set.
    pub is_applying: AtomicBool,
    /// Whether this cluster has moved, and has not reached its primary for a while.
    pub cannot_relay: AtomicBool,
    /// Whether this cluster has moved, and the last reply of its primary has named an outage.
    pub primary_has_outage: AtomicBool,
    /// Whether the probes of the readiness check have begun after the last change of what they try.
    pub is_probed: Arc<AtomicBool>,
    /// Why a shared storage has refused the last heartbeat.
    pub write_failure: Mutex<Option<String>>,
    /// Whether the last heartbeat in the storage has failed, so that standbys must try to write one.
    pub needs_write_test: AtomicBool,
    /// Whether a standby has written a heartbeat between the last two failures of this node.
    pub only_standby_writes: AtomicBool,
}
