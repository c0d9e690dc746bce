//! Options of `plugin test`.

use std::{path::PathBuf, time::Duration};

use conformance::ProgressLines;

/// Options of a test run of the conformance suite.
#[derive(Clone, Debug, Default)]
pub struct TestOptions {
    /// Length of the run of the conformance suite: `quick`, `full` or `soak`.
    pub class: Option<String>,
    /// Seed for random numbers, to repeat a run of the conformance suite.
    pub seed: Option<u64>,
    /// Conformance cases (`S01`) or groups (`S`) to run; all if empty.
    pub only: Vec<String>,
    /// Conformance cases or groups that may fail, each with the reason.
    pub exceptions: Vec<(String, String)>,
    /// Whether the provider loses its data when it is closed.
    pub volatile: bool,
    /// Lease time for HA locks in the conformance tests.
    pub ttl: Option<Duration>,
    /// Setting with the address of the provider's service, for tests of network faults.
    pub address_setting: Option<String>,
    /// Name of the provider setting that holds the password for its service.
    pub password_setting: Option<String>,
    /// Maximum number of connections that the provider opens.
    pub connections_max: Option<usize>,
    /// Shell command that stops the provider's service in an orderly way.
    pub stop_command: Option<String>,
    /// Shell command that kills the provider's service.
    pub kill_command: Option<String>,
    /// Shell command that starts the provider's service again.
    pub start_command: Option<String>,
    /// Shell command that rotates the key of a seal in its service.
    pub rotate_command: Option<String>,
    /// Shell command that disables the key of a seal in its service.
    pub disable_command: Option<String>,
    /// Shell command that enables the key again.
    pub enable_command: Option<String>,
    /// Directory with the blobs of each version of a seal.
    pub blobs: Option<PathBuf>,
    /// Whether the author says that the provider uses no service.
    pub no_service: bool,
    /// Whether three real nodes use the provider during faults, after the other cases.
    pub cluster: bool,
    /// Receiver of a line for each step of the run.
    pub progress: ProgressLines,
}
