//! Records the measurements and problems of a tested node, with any kind of storage.

use std::time::Duration;

use jiff::SignedDuration;
use logical::duration;
use replication::link::{DifferenceKind, Profile};
use sys::{Condition, Fault, HaNode, NodeConnection, Severity};

use crate::{facts::Facts, readiness::standbys};

/// Largest difference of two clocks that is not a problem. The round trip is added to it.
const CLOCK_DIFFERENCE_MAX: Duration = Duration::from_secs(5);

/// Problem of a sealed node that is not a witness.
pub(super) const SEALED: &str = "the node cannot become active until it is unsealed; run \
                                 \"strongroom operator unseal\" on it, or restart it if it has \
                                 auto-unseal";

/// Methods that add findings to the result of a node.
pub(super) trait Findings {
    /// Adds a problem that needs an operator.
    fn fail(&mut self, problem: &str);

    /// Adds a problem that usually ends within seconds.
    fn wait(&mut self, problem: &str);

    /// Adds the conditions that the node reports. Those that are not warnings are problems.
    fn add_conditions(&mut self, conditions: Vec<Condition>);

    /// Marks the last problem as a failed connection. A failover cannot rely on such a node.
    fn mark_disconnected(&mut self);

    /// Records the round trip, and how far the node's clock is ahead of this node's clock.
    fn measure(&mut self, round_trip: Duration, ahead: Option<SignedDuration>);
}

impl Findings for NodeConnection {
    fn fail(&mut self, problem: &str) {
        self.needs_operator = true;
        self.wait(problem);
    }

    fn wait(&mut self, problem: &str) {
        self.problems.push(problem.to_owned());
    }

    fn add_conditions(&mut self, conditions: Vec<Condition>) {
        for condition in conditions.iter().filter(|it| it.severity > Severity::Warning) {
            self.fail(&condition.sentence());
            if condition.disables_node() {
                self.mark_disconnected();
            }
        }
        self.conditions.extend(conditions);
    }

    fn mark_disconnected(&mut self) {
        if self.connection_error.is_none() {
            self.connection_error = self.problems.last().cloned();
        }
    }

    fn measure(&mut self, round_trip: Duration, ahead: Option<SignedDuration>) {
        self.round_trip_ms = Some((round_trip.as_secs_f64() * 1e6).round() / 1e3);
        let Some(ahead) = ahead else { return };
        self.clock_difference_ms = i64::try_from(ahead.as_millis()).ok();
        let difference = ahead.unsigned_abs();
        if difference > CLOCK_DIFFERENCE_MAX + round_trip {
            let rounded = (difference + Duration::from_millis(500)).as_secs();
            let time = duration::text(Duration::from_secs(rounded));
            let direction = if ahead.is_negative() { "behind" } else { "ahead" };
            self.fail(&format!(
                "the clock of the node is {time} {direction}; synchronize the clocks of all nodes, \
                 because tokens, leases and certificates expire by them"
            ));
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
        tested.wait(
            "the node sends no heartbeats to the active node; send this command to it with \
             -address to learn why",
        );
        return tested.mark_disconnected();
    };
    let readiness = standbys::readiness_of(facts, heartbeat);
    let essential = standbys::settings_for_older_releases(facts, &Profile::default());
    for difference in &readiness.differences {
        let is_warning = match difference.kind {
            // The addresses of the nodes must differ, so the node itself has no problem.
            DifferenceKind::Issuer => true,
            // Scripts change the other settings node by node, and run this test in between.
            DifferenceKind::Setting => !essential.contains_key(&difference.subject),
            DifferenceKind::Seal | DifferenceKind::AuditStanza | DifferenceKind::Outage => false,
            // A non-voter cannot become active, so it needs no plugins and databases.
            _ => tested.voter == Some(false),
        };
        if is_warning {
            tested.conditions.push(Fault::STANDBY_DIFFERS.because(&difference.message));
        } else {
            tested.fail(&difference.message);
            tested.differences.push(difference.message.clone());
        }
    }
    tested.readiness = Some(readiness);
}
