//! The settings of the stanza `storage "raft"`.

use std::{fmt::Display, path::PathBuf, time::Duration};

use backoff::AdaptiveTimeout;
use plugin_api::{
    Declaration, Placement, Properties, Result, Setting, Settings,
    settings::{optional, required},
    transport::MESSAGE_BYTES_MAX,
};

/// Settings of Vault and OpenBao that this provider accepts, although it does not need them.
const WITHOUT_EFFECT: [(&str, &str); 12] = [
    ("snapshot_threshold", "the size of the log triggers checkpoints"),
    ("snapshot_interval", "the size of the log triggers checkpoints"),
    ("autopilot_reconcile_interval", "autopilot has a fixed interval"),
    ("autopilot_update_interval", "autopilot has a fixed interval"),
    ("autopilot_upgrade_version", "autopilot does not manage upgrades"),
    ("autopilot_redundancy_zone", "autopilot does not know zones"),
    ("raft_wal", "the storage always uses its own write-ahead log"),
    ("raft_log_verifier_enabled", "each record of the log has a checksum"),
    ("max_mount_and_namespace_table_entry_size", "each mount is an entry of its own"),
    ("raft_log_verification_interval", "each record of the log has a checksum"),
    ("max_append_entries", "the storage chooses the size of its messages"),
    ("max_rpcs_in_flight", "the storage chooses the number of open messages"),
];

/// Maximum size of a command for the Raft state machine. The leader must be able to send it in a
/// message, together with its position in the log.
pub(crate) const COMMAND_BYTES_MAX: usize = MESSAGE_BYTES_MAX - (64 << 10);

/// Interval of the leader's heartbeats. It does not depend on the settings, because it must suit
/// the member with the shortest timeouts.
pub(crate) const HEARTBEAT: Duration = Duration::from_millis(100);

/// The lower and the upper limit of the election timeout and of a [promise](crate::promise) not to
/// vote. They hold for every node, whatever its release and settings.
pub(crate) const TIMEOUT_MIN: Duration = Duration::from_millis(600);
pub(crate) const TIMEOUT_MAX: Duration = Duration::from_secs(6);

/// What [`RaftProvider`](crate::RaftProvider) declares.
pub const DECLARATION: Declaration =
    Declaration::new("The nodes store the data themselves and replicate it.", SETTINGS)
        .with_properties(
            Properties::new(Placement::Clustered)
                .with_directory("path")
                .with_subdirectory("raft")
                .with_spare_directory(""),
        );

const SETTINGS: &[Setting] = &[
    required("path", "The data directory."),
    optional("node_id", "The node's permanent name, by default derived from its key."),
    optional(
        "performance_multiplier",
        "Multiplies the shortest election and lease times, and may differ between nodes. 0 \
         means 1, and values above 10 mean 10.",
    )
    .or("1"),
    optional(
        "trailing_logs",
        "The log entries kept for absent nodes. A node further behind gets a snapshot.",
    )
    .or("10000"),
    optional("max_entry_size", "The maximum size of a value in bytes.").or("1048576"),
    optional("max_transaction_size", "The maximum size of a request's writes in bytes.")
        .or("8388608"),
];

/// The settings of a Raft node.
#[derive(Clone, Debug)]
pub(crate) struct RaftSettings {
    pub(crate) path: PathBuf,
    pub(crate) node_id: Option<String>,
    /// Number of Raft log entries that are kept for members that were away for a short time.
    pub(crate) trailing_logs: u64,
    pub(crate) max_entry_bytes: usize,
    pub(crate) max_batch_bytes: usize,
    pub(crate) timing: Timing,
    /// Growth of the Raft log, in bytes, that triggers the next checkpoint. A restarted node reads
    /// about this much of the log again.
    pub(crate) checkpoint_bytes: u64,
}

/// Timeouts of Raft elections. The nodes of a cluster may have different values.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Timing {
    /// The election timeout and the promise of this node while nothing is slow.
    pub(crate) timeout: Duration,
}

impl Timing {
    /// Returns the default timeout multiplied by `factor`.
    pub(crate) fn with_multiplier(factor: u32) -> Self {
        Self { timeout: TIMEOUT_MIN * factor }
    }

    /// Returns a timeout that grows from the configured one to [`TIMEOUT_MAX`].
    pub(crate) fn adaptive(self) -> AdaptiveTimeout {
        AdaptiveTimeout::new(self.timeout, TIMEOUT_MAX)
    }
}

impl RaftSettings {
    pub(crate) fn read(mut settings: Settings) -> Result<Self> {
        settings.declare(SETTINGS);

        let path = PathBuf::from(settings.require("path")?);
        let node_id = settings.take_filled("node_id");
        // As in Vault, 0 means the default.
        let factor =
            settings.require_with("performance_multiplier", Settings::take_number::<u32>)?.max(1);
        let read = Self {
            path,
            node_id,
            trailing_logs: settings.require_with("trailing_logs", Settings::take_number)?,
            max_entry_bytes: size(&mut settings, "max_entry_size")?,
            max_batch_bytes: size(&mut settings, "max_transaction_size")?,
            timing: Timing::with_multiplier(at_most("performance_multiplier", factor, 10)),
            checkpoint_bytes: 64 << 20,
        };

        for warning in settings.take_without_effect(&WITHOUT_EFFECT) {
            tracing::warn!("storage \"raft\": {warning}");
        }
        settings.finish()?;
        Ok(read)
    }
}

/// Reads a size in bytes, and limits it to what fits into one Raft command.
fn size(settings: &mut Settings, name: &str) -> Result<usize> {
    let configured = settings.require_with(name, Settings::take_size)?;
    Ok(at_most(name, configured, COMMAND_BYTES_MAX))
}

/// Lowers a setting to its maximum, with a warning, because Vault starts with larger values.
fn at_most<T: Ord + Display>(name: &str, value: T, max: T) -> T {
    if value > max {
        tracing::warn!("storage \"raft\": the setting \"{name}\" is too large; using {max}");
    }
    value.min(max)
}
