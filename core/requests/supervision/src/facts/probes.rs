//! The results of the probes of the readiness check, and what their next round must repeat.

use std::collections::BTreeSet;

use replication::link::{ProbeRequest, Profile};
use seal::WrappingKey;

/// How much a round repeats.
#[derive(Clone, Copy, Default, Eq, Ord, PartialEq, PartialOrd)]
pub enum Depth {
    /// The probes that are due.
    Routine,
    /// Also the search for new and changed probes.
    #[default]
    Scan,
    /// All probes.
    Fresh,
}

/// The results of the probes, and what their next round must repeat.
#[derive(Default)]
pub struct ProbeProgress {
    /// The part of the profile that the rounds find out.
    pub results: Profile,
    /// The request for probes that the active node has last sent to this standby, in the response
    /// to a heartbeat.
    pub heard: ProbeRequest,
    /// Minimum depth of the next round. It completes a round that was cancelled or has failed.
    pub(crate) owed: Depth,
    /// The subject of a plugin probe that has no result yet.
    pub(crate) starting_plugin: Option<String>,
    /// The servers that only a standby fails to reach: its address, and the subject of the probe.
    pub(crate) disputed: BTreeSet<(String, String)>,
    /// The KMS keys of the stored records at the last round.
    pub(crate) wrapping_keys: Vec<WrappingKey>,
}
