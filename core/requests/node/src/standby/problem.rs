//! The reasons why a standby stops answering reads.

use std::time::Duration;

use logical::{Code, Error};

/// The sentence for the operator while no audit device accepts entries. The session continues.
pub(super) const AUDIT_ADVICE: &str = "this standby forwards reads, because none of its audit \
    devices works; repair the device that fails or hangs";

/// The reason why a [`Session`](super::session::Session) has ended.
#[derive(Debug)]
pub(super) enum Problem {
    /// The active node, its activation or this node has changed, or this node has missed commits.
    Outdated,
    /// The active node has not answered. The forwarder reports lasting failures of the connection.
    NoAnswer(String),
    /// The active node has another build or other limits of leases.
    OtherSettings,
    /// The clocks of the two nodes differ.
    Clock,
    /// Only one of the two nodes declares the audit devices with these names.
    OtherAuditStanzas(String),
    /// This node's copy of a clustered storage lacks commits.
    Lagging,
    /// The cluster is a secondary that serves no secrets, or the storage cannot be shared.
    NotServing,
    /// The state cannot be read from the storage.
    Load(String),
}

impl Problem {
    /// Converts the error of a call of the active node.
    pub(super) fn of_call(error: &Error) -> Self {
        match error.code {
            Code::UnsupportedPath => Self::OtherSettings,
            _ => Self::NoAnswer(error.with_cause()),
        }
    }

    /// Returns the sentence for the operator, or `None` if there is nothing to do.
    pub(super) const fn advice(&self) -> Option<&'static str> {
        Some(match self {
            Self::Outdated | Self::NoAnswer(_) | Self::NotServing => return None,
            Self::OtherSettings => {
                "this standby forwards reads, because the active node has another version, commit, \
                 default_lease_ttl or max_lease_ttl; give all nodes the same ones"
            }
            Self::Clock => {
                "this standby forwards reads, because its clock differs from that of the active \
                 node by more than a second; synchronize the clocks"
            }
            Self::OtherAuditStanzas(_) => {
                "this standby forwards reads, because it has other audit stanzas than the active \
                 node; give all nodes the same ones, and send SIGHUP"
            }
            Self::Lagging => {
                "this standby forwards reads, because its copy of the storage is behind; if this \
                 lasts, check its disk and its connection to the active node"
            }
            Self::Load(_) => {
                "this standby forwards reads, because it cannot load its state; check the error in \
                 its log, and its connection to the storage"
            }
        })
    }

    /// Reports whether the problem is a part of each upgrade.
    pub(super) const fn is_expected(&self) -> bool {
        matches!(self, Self::OtherSettings)
    }

    /// Returns the details that only the log shows.
    pub(super) fn detail(&self) -> Option<&str> {
        match self {
            Self::NoAnswer(text) | Self::OtherAuditStanzas(text) | Self::Load(text) => Some(text),
            _ => None,
        }
    }

    /// Returns the pause before the next session.
    pub(super) const fn pause(&self) -> Duration {
        match self {
            Self::Outdated | Self::NoAnswer(_) => Duration::from_millis(100),
            _ => Duration::from_secs(1),
        }
    }
}

impl From<Error> for Problem {
    fn from(error: Error) -> Self {
        Self::Load(error.with_cause())
    }
}
