//! The result of the readiness check, as the test of a cluster and the replication status show it.

use replication::link::DifferenceKind;
use sdk::JsonSchema;
use serde::Serialize;

use crate::Finding;

/// Whether a node would serve what the active node serves, with the same protections.
#[derive(Clone, Debug, JsonSchema, Serialize)]
pub struct Readiness {
    /// "ready", "differs", "not-ready" or "not-checked".
    #[schemars(with = "String")]
    pub state: ReadinessState,
    /// Why the check is incomplete. Omitted if it is complete.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// What would change after a failover.
    pub differences: Vec<Difference>,
}

/// The summary of a readiness check.
#[derive(Clone, Copy, Debug, Eq, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum ReadinessState {
    /// The check is complete, and has found no difference.
    Ready,
    /// The node would serve with other settings or protections.
    Differs,
    /// Some requests would fail.
    NotReady,
    /// The check is incomplete, and has found no difference.
    NotChecked,
}

/// One thing that would change after a failover.
#[derive(Clone, Debug, Eq, JsonSchema, PartialEq, Serialize)]
pub struct Difference {
    /// Type of difference, such as "setting" or "plugin".
    #[schemars(with = "String")]
    pub kind: DifferenceKind,
    /// The difference. Its subject is what differs, such as the name of the setting.
    #[serde(flatten)]
    pub finding: Finding,
}

impl Readiness {
    /// Records that the result may be outdated. The differences stay.
    pub fn mark_incomplete(&mut self, reason: &str) {
        self.reason = Some(reason.to_owned());
        if self.state == ReadinessState::Ready {
            self.state = ReadinessState::NotChecked;
        }
    }
}
