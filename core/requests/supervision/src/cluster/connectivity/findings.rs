//! Records the measurements and problems of a tested node, with any kind of storage.

use std::time::Duration;

use jiff::SignedDuration;
use logical::duration;
use replication::link::DifferenceKind;
use sys::{Fault, Finding, HaNode, NodeConnection};

use crate::{facts::Facts, readiness::standbys};

/// Largest difference of two clocks that is not a problem. The round trip is added to it.
const CLOCK_DIFFERENCE_MAX: Duration = Duration::from_secs(5);

/// The settings that must be equal on all nodes, because they limit TTLs or guard secrets.
const ESSENTIAL_SETTINGS: [&str; 7] = [
    "default_lease_ttl",
    "max_lease_ttl",
    "raw_storage_endpoint",
    "unsafe_allow_api_audit_creation",
    "unsafe_allow_api_audit_log_raw",
    "audit_destinations",
    "audit_directory",
];

/// The node that runs a test.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(super) enum Tester {
    ActiveNode,
    /// The report of such a node needs no token, so it must contain no addresses or settings.
    OtherNode,
}

/// The results of some nodes, and notes that belong to none of them.
pub(super) struct Tested {
    pub(super) nodes: Vec<NodeConnection>,
    pub(super) notes: Vec<Finding>,
}

/// Methods that add findings to the result of a node.
pub(super) trait Findings {
    /// Adds a problem that needs an operator.
    fn fail(&mut self, problem: Finding);

    /// Adds a problem that usually ends within seconds.
    fn add_transient(&mut self, problem: Finding);

    /// Adds the conditions that the node reports. Those that are not warnings are problems.
    fn add_conditions(&mut self, conditions: Vec<Finding>);

    /// Marks the last problem as a failed connection. A failover cannot rely on such a node.
    fn mark_disconnected(&mut self);

    /// Records the round trip, and how far the node's clock is ahead of this node's clock.
    fn measure(&mut self, round_trip: Duration, ahead: Option<SignedDuration>);
}

impl Findings for NodeConnection {
    fn fail(&mut self, problem: Finding) {
        self.needs_operator = true;
        self.add_transient(problem);
    }

    fn add_transient(&mut self, problem: Finding) {
        self.findings.push(problem);
    }

    fn add_conditions(&mut self, conditions: Vec<Finding>) {
        for condition in &conditions {
            self.needs_operator |= condition.is_failure();
            self.findings.push(condition.clone());
            if condition.disables_node() {
                self.mark_disconnected();
            }
        }
        self.conditions.extend(conditions);
    }

    fn mark_disconnected(&mut self) {
        if self.connection_error.is_none() {
            self.connection_error = self.findings.last().map(Finding::sentence);
        }
    }

    fn measure(&mut self, round_trip: Duration, ahead: Option<SignedDuration>) {
        // The value is in milliseconds, with three decimals.
        self.round_trip_ms = Some((round_trip.as_secs_f64() * 1e6).round() / 1e3);

        let Some(ahead) = ahead else { return };
        self.clock_difference_ms = i64::try_from(ahead.as_millis()).ok();

        let difference = ahead.unsigned_abs();
        if difference > CLOCK_DIFFERENCE_MAX + round_trip {
            let rounded = (difference + Duration::from_millis(500)).as_secs();
            let time = duration::text(Duration::from_secs(rounded));
            let direction = if ahead.is_negative() { "behind" } else { "ahead" };
            self.fail(Fault::CLOCK.because(format!("the clock of the node is {time} {direction}")));
        }
    }
}

/// Checks that a standby reaches this active node, and that it could replace it.
pub(super) fn check_heartbeat(
    facts: &Facts,
    tested: &mut NodeConnection,
    heartbeat: Option<&HaNode>,
) {
    let Some(heartbeat) = heartbeat.filter(|it| facts.has_fresh_heartbeat(it)) else {
        tested.add_transient(Fault::NO_HEARTBEAT.finding());
        return tested.mark_disconnected();
    };

    let readiness = standbys::readiness_of(facts, heartbeat);
    for difference in &readiness.differences {
        let is_warning = match difference.kind {
            // The addresses of the nodes must differ, so the node itself has no problem.
            DifferenceKind::Issuer => true,
            // A setting that is not essential causes only a warning. Scripts change such settings
            // node by node, and run this test in between.
            DifferenceKind::Setting => !ESSENTIAL_SETTINGS.contains(&&*difference.finding.subject),
            DifferenceKind::Seal | DifferenceKind::AuditStanza | DifferenceKind::Outage => false,
            // A non-voter cannot become active, so it needs no plugins and databases.
            _ => tested.voter == Some(false),
        };

        let message = difference.finding.message();
        if is_warning {
            tested.add_conditions(vec![Fault::STANDBY_DIFFERS.because(message)]);
        } else {
            let is_unready = difference.finding.is(Fault::STANDBY_NOT_READY);
            let fault = if is_unready { Fault::STANDBY_NOT_READY } else { Fault::SETTINGS };
            tested.fail(fault.because(&message));
            tested.differences.push(message);
        }
    }
    tested.readiness = Some(readiness);
}
