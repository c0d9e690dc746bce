//! The entry points of `health` and `readiness` for the server and the HTTP layer.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use activation::background::presence;
use plugin_api::ErrorKind;
use supervision::health;
use sys::{Fault, Finding, HaNode};
use tokio::sync::Notify;

use crate::{ActiveNode, Health, Node};

impl Node {
    /// Replaces the conditions of this node that the check `source` has found.
    pub fn report(&self, source: &'static str, found: Vec<Finding>) {
        self.facts.observed.replace(source, found);
    }

    /// Returns the name of the active node in messages.
    pub fn name_of(&self, active: &ActiveNode) -> String {
        self.facts.name_of(&active.cluster_addr, "")
    }

    /// Tests again whether the seals in use open the stored keys, because their files may have
    /// changed.
    pub fn request_seal_proofs(&self) {
        self.facts.protection.request_proofs();
    }

    /// Returns a copy of the entries that an unseal reads.
    pub async fn stored_keys(&self) -> logical::Result<seal::StoredKeys> {
        self.seal_proofs.stored_keys().await
    }

    /// Records whether the cluster refuses to renew this node's certificate.
    pub fn set_renewal_refused(&self, is_refused: bool) {
        let found = is_refused.then(|| Fault::RENEWAL_REFUSED.finding());
        self.report("enrollment", Vec::from_iter(found));
    }

    /// Returns the number with which this active node asks its standbys to run their readiness
    /// probes, or 0.
    pub fn probes_asked(&self) -> u64 {
        self.facts.probes.lock().results.asked.into()
    }

    /// Records the [`probes_asked`](Self::probes_asked) that the active node has sent to this
    /// standby.
    pub fn note_probes_asked(&self, number: u64) {
        self.facts.probes.lock().heard = number.into();
    }

    /// Returns the signal for a new result of the probes, which a heartbeat should carry at once.
    pub fn probe_news(&self) -> Arc<Notify> {
        Arc::clone(&self.rounds.has_news)
    }

    /// Reports whether another standby would replace this active node better than `standby`.
    pub fn is_outranked(&self, standby: &HaNode) -> bool {
        health::successor::is_outranked(&self.facts, standby)
    }

    /// Records whether the active node knows a better successor than this standby.
    pub fn note_outranked(&self, is_outranked: bool) {
        self.facts.checks.lock().succession.is_outranked = is_outranked;
    }

    /// Reports whether this active node cannot write to the storage, so that its standbys must try.
    pub fn needs_write_test(&self) -> bool {
        self.facts.state.load().active().is_some_and(|it| it.health.needs_write_test())
    }

    /// Starts a write that shows the active node whether this standby could replace it.
    pub fn start_write_test(&self) {
        tokio::spawn(presence::write_as_standby(Arc::clone(&self.facts.storage)));
    }

    /// Reports whether the write gate of this active node is stalled, so that its standbys must test
    /// their connections to the storage.
    pub fn needs_gate_test(&self) -> bool {
        health::successor::needs_gate_test(&self.facts)
    }

    /// Records whether the active node asks this standby to test its connection to the storage, and
    /// starts that test.
    pub fn note_gate_test_asked(&self, is_asked: bool) {
        health::successor::follow_stalled_gate(&self.facts, is_asked);
    }

    /// Returns the [revision](storage::WriteGate::revision) of the data behind the write gate.
    pub fn storage_revision(&self) -> Option<u64> {
        self.facts.store.gate()?.revision()
    }

    /// Records the revision that the active node has sent to this standby.
    pub fn note_storage_revision(&self, revision: Option<u64>) {
        if let Some(gate) = self.facts.store.gate() {
            gate.note_revision(revision);
        }
    }

    /// Reports whether this node is a standby that hears from the active node whether the storage is idle.
    pub fn is_standby_behind_gate(&self) -> bool {
        self.facts.store.has_gate() && self.facts.as_standby().is_some()
    }

    /// Reports whether the last attempt to acquire the HA lock has ended with an error.
    pub fn has_lock_failure(&self) -> bool {
        self.facts.checks.lock().lock_failures.is_some()
    }

    /// Reports whether a poll of the storage can be skipped. See [`barrier::Store::is_idle_since`].
    pub fn is_storage_idle_since(&self, time: Instant, age_max: Duration) -> bool {
        self.facts.store.is_idle_since(time, age_max)
    }

    /// Records the result of a health check of the storage.
    pub fn note_storage_health(&self, result: &plugin_api::Result<()>) {
        let mut checks = self.facts.checks.lock();
        let failures = checks.storage.as_ref().map_or(0, |(failures, _)| *failures);
        let error = result.as_ref().err().filter(|error| error.kind != ErrorKind::Unsupported);
        // An outage of the storage has ended, which may have caused the failed reload.
        if failures > 0 && error.is_none() {
            checks.has_failed_reload = false;
        }
        checks.storage = error.map(|error| (failures.saturating_add(1), error.clone()));
    }

    /// Records that this node needs no active node, or has reached one with these outages. Without
    /// another call within `patience`, a standby counts as having no active node.
    pub fn note_active_node(&self, patience: Duration, outages: Vec<Fault>) {
        health::successor::follow_audit_outage(&self.facts, outages.contains(&Fault::AUDIT));
        self.facts.checks.lock().active_node =
            Some((tokio::time::Instant::now() + patience, outages));
    }

    /// Returns the reasons why this node refuses nearly all clients, although it is unsealed.
    pub fn outages(&self) -> Vec<Fault> {
        health::outages(&self.facts)
    }

    /// Returns the health of this node, as reported by `sys/health`.
    pub fn health(&self) -> Health {
        let facts = &self.facts;
        let state = facts.state.load();
        Health {
            state: facts.health_state_of(&state),
            cluster: state.cluster(),
            roles: state.roles(),
            now: facts.clock.now(),
            has_split_brain: facts.has_split_brain(),
            has_healthy_seals: facts.protection.failures().is_empty(),
            witness: facts.witness_state(),
            faults: health::public_faults(facts),
        }
    }
}
