//! The settings of the stanza `storage "raft"`.

use std::{path::PathBuf, str::FromStr, time::Duration};

use plugin_api::{Error, ErrorKind, Result, Settings, transport::MESSAGE_BYTES_MAX};

/// Settings of Vault and OpenBao that this provider accepts, although it does not need them.
const WITHOUT_EFFECT: [&str; 9] = [
    "snapshot_threshold",
    "snapshot_interval",
    "autopilot_reconcile_interval",
    "autopilot_update_interval",
    "autopilot_upgrade_version",
    "autopilot_redundancy_zone",
    "raft_wal",
    "raft_log_verifier_enabled",
    "max_mount_and_namespace_table_entry_size",
];

/// Maximum size of a command for the Raft state machine. The leader must be able to send it in a
/// message, together with its position in the log.
pub(crate) const COMMAND_BYTES_MAX: usize = MESSAGE_BYTES_MAX - (64 << 10);

/// The settings of a Raft node.
#[derive(Clone, Debug)]
pub(crate) struct RaftSettings {
    pub(crate) path: PathBuf,
    pub(crate) node_id: Option<String>,
    /// Number of log entries that are kept for members that were away for a short time.
    pub(crate) trailing_logs: u64,
    pub(crate) max_entry_bytes: usize,
    pub(crate) max_batch_bytes: usize,
    pub(crate) timing: Timing,
    /// Growth of the Raft log, in bytes, that triggers the next checkpoint. A restarted node reads
    /// about this much of the log again.
    pub(crate) checkpoint_bytes: u64,
    #[cfg(test)]
    pub(crate) bug: Option<crate::bugs::Bug>,
}

/// Timeouts of Raft elections and heartbeats. All nodes of a cluster should use the same values.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Timing {
    pub(crate) heartbeat: Duration,
    pub(crate) election_min: Duration,
    /// Maximum election timeout. It is also the time for which a leader's lease lasts after a
    /// heartbeat.
    pub(crate) election_max: Duration,
}

impl Timing {
    /// Returns the default timeouts multiplied by `factor`, for slow networks and disks.
    pub(crate) fn with_multiplier(factor: u32) -> Self {
        let millis = |millis| Duration::from_millis(millis) * factor;
        Self { heartbeat: millis(100), election_min: millis(300), election_max: millis(600) }
    }
}

impl RaftSettings {
    pub(crate) fn read(mut settings: Settings) -> Result<Self> {
        let path = PathBuf::from(settings.require("path")?);
        let node_id = settings.take("node_id").filter(|id| !id.is_empty());
        let factor = number(&mut settings, "performance_multiplier", 1)?;
        if !(1..=10).contains(&factor) {
            let problem = format!("\"performance_multiplier\" must be from 1 to 10, not {factor}");
            return Err(Error::new(ErrorKind::ConfigInvalid, problem));
        }
        let read = Self {
            path,
            node_id,
            trailing_logs: number(&mut settings, "trailing_logs", 10_000)?,
            max_entry_bytes: size(&mut settings, "max_entry_size", 1 << 20)?,
            max_batch_bytes: size(&mut settings, "max_transaction_size", 8 << 20)?,
            timing: Timing::with_multiplier(factor),
            checkpoint_bytes: 64 << 20,
            #[cfg(test)]
            bug: None,
        };
        for name in WITHOUT_EFFECT {
            if settings.take(name).is_some() {
                tracing::warn!("storage \"raft\": the setting \"{name}\" has no effect");
            }
        }
        settings.finish()?;
        Ok(read)
    }
}

fn size(settings: &mut Settings, name: &str, default: usize) -> Result<usize> {
    let size = number(settings, name, default)?;
    if size > COMMAND_BYTES_MAX {
        let problem =
            format!("the setting \"{name}\" must be at most {COMMAND_BYTES_MAX}, not {size}");
        return Err(Error::new(ErrorKind::ConfigInvalid, problem));
    }
    Ok(size)
}

fn number<T: FromStr>(settings: &mut Settings, name: &str, default: T) -> Result<T> {
    let Some(text) = settings.take(name) else { return Ok(default) };
    text.parse().map_err(|_| {
        let problem = format!("the setting \"{name}\" must be a whole number, not \"{text}\"");
        Error::new(ErrorKind::ConfigInvalid, problem)
    })
}
