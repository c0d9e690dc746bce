//! `sys/storage/raft/autopilot`: health of the members of a clustered storage, and the settings for
//! their automatic promotion and removal.

use std::time::Duration;

use logical::{FieldType, duration};
use sdk::{
    Context, Data, Error, Flag, JsonSchema, Nothing, Reply, Result, Routes, SignedSeconds, View,
    Writes,
};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use sys::Services;

use crate::facts::Facts;

mod state;

/// Storage key of the autopilot settings. Key and format are OpenBao's.
const KEY: &str = "core/raft/autopilot/configuration";
/// Smallest `min_quorum` with which autopilot may remove failed members.
const MIN_QUORUM: u64 = 3;
/// Smallest `dead_server_last_contact_threshold` with which autopilot may remove failed members.
const DEAD_MIN: Duration = Duration::from_secs(60);

#[derive(Deserialize, JsonSchema)]
struct ConfigChanges {
    /// Whether to remove dead servers automatically.
    cleanup_dead_servers: Option<bool>,
    /// Time without contact after which a member is unhealthy.
    last_contact_threshold: Option<SignedSeconds>,
    /// Time without contact after which a member is removed.
    dead_server_last_contact_threshold: Option<SignedSeconds>,
    /// Maximum number of log entries that a healthy member may lag behind.
    max_trailing_logs: Option<i64>,
    /// Minimum number of voters to keep.
    min_quorum: Option<i64>,
    /// How long a new member must be healthy before it becomes a voter.
    server_stabilization_time: Option<SignedSeconds>,
    /// Accepted, but has no effect.
    #[serde(rename = "disable_upgrade_migration")]
    _disable_upgrade_migration: Option<bool>,
}

/// The settings as responses and the storage have them, with durations such as `10s`.
#[derive(Deserialize, JsonSchema, Serialize)]
struct ConfigText {
    /// Whether to remove dead servers automatically.
    cleanup_dead_servers: bool,
    /// Time without contact after which a member is removed.
    dead_server_last_contact_threshold: String,
    /// Time without contact after which a member is unhealthy.
    last_contact_threshold: String,
    /// Maximum number of log entries that a healthy member may lag behind.
    max_trailing_logs: u64,
    /// Minimum number of voters to keep.
    min_quorum: u64,
    /// How long a new member must be healthy before it becomes a voter.
    server_stabilization_time: String,
}

#[derive(JsonSchema, Serialize)]
struct ShownConfig {
    #[serde(flatten)]
    config: ConfigText,
    /// Always false, because the setting has no effect.
    disable_upgrade_migration: bool,
}

#[derive(Deserialize, Serialize)]
struct StoredConfig {
    #[serde(flatten)]
    config: ConfigText,
    cleanup_dead_servers_value: u8,
}

/// Settings for the automatic promotion and removal of cluster members.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(crate) struct AutopilotConfig {
    /// Whether to remove cluster members that have failed.
    pub(crate) cleanup_dead_servers: bool,
    /// Time without contact after which a cluster member is unhealthy.
    pub(crate) last_contact_threshold: Duration,
    /// Time without contact after which a cluster member is removed.
    pub(crate) dead_server_last_contact_threshold: Duration,
    /// Number of writes by which a healthy cluster member may lag behind the leader.
    pub(crate) max_trailing_logs: u64,
    /// Minimum number of voters that autopilot keeps when it removes failed members.
    pub(crate) min_quorum: u64,
    /// Time for which a new member must be healthy before it gets a vote.
    pub(crate) server_stabilization_time: Duration,
}

impl Default for AutopilotConfig {
    fn default() -> Self {
        Self {
            cleanup_dead_servers: false,
            last_contact_threshold: Duration::from_secs(10),
            dead_server_last_contact_threshold: Duration::from_secs(24 * 3600),
            max_trailing_logs: 1000,
            min_quorum: 0,
            server_stabilization_time: Duration::from_secs(10),
        }
    }
}

impl AutopilotConfig {
    /// Reads the autopilot settings from the storage.
    pub(crate) async fn read(view: &dyn View) -> Result<Self> {
        let mut config = Self::default();
        let Some(stored) = view.get(KEY).await? else { return Ok(config) };

        let mut stored: Data = serde_json::from_slice(&stored).map_err(Error::internal)?;
        for (name, value) in &mut stored {
            if value.is_string() && (name.ends_with("_threshold") || name.ends_with("_time")) {
                *value = FieldType::Duration.convert(value).map_err(Error::internal)?;
            }
        }
        config.update(&ConfigChanges::deserialize(&stored).map_err(Error::internal)?);

        // OpenBao stores here whether the switch is unset (0), on (1) or off (2).
        if let Some(set) = stored.get("cleanup_dead_servers_value").and_then(Value::as_u64) {
            config.cleanup_dead_servers = set == 1;
        }
        Ok(config)
    }

    fn write(&self, view: &dyn View) -> Result<()> {
        let cleanup_dead_servers_value = if self.cleanup_dead_servers { 1 } else { 2 };
        let stored = StoredConfig { config: self.text(), cleanup_dead_servers_value };
        view.put_record(KEY, &stored)
    }

    /// Applies autopilot settings from a request or from the storage. Zero restores the default.
    fn update(&mut self, changes: &ConfigChanges) {
        let default = Self::default();
        let duration = |given: SignedSeconds| Some(given.or_zero()).filter(|it| !it.is_zero());
        let number = |given: i64| u64::try_from(given).ok().filter(|it| *it > 0);

        if let Some(given) = changes.cleanup_dead_servers {
            self.cleanup_dead_servers = given;
        }
        if let Some(given) = changes.last_contact_threshold {
            self.last_contact_threshold = duration(given).unwrap_or(default.last_contact_threshold);
        }
        if let Some(given) = changes.dead_server_last_contact_threshold {
            self.dead_server_last_contact_threshold =
                duration(given).unwrap_or(default.dead_server_last_contact_threshold);
        }
        if let Some(given) = changes.server_stabilization_time {
            self.server_stabilization_time =
                duration(given).unwrap_or(default.server_stabilization_time);
        }
        if let Some(given) = changes.max_trailing_logs {
            self.max_trailing_logs = number(given).unwrap_or(default.max_trailing_logs);
        }
        if let Some(given) = changes.min_quorum {
            self.min_quorum = number(given).unwrap_or(default.min_quorum);
        }
    }

    /// Checks the autopilot settings that a request has changed.
    fn check(&self, changes: &ConfigChanges) -> Result<()> {
        if !self.cleanup_dead_servers {
            return Ok(());
        }

        if self.min_quorum < MIN_QUORUM {
            return Err(Error::invalid(format!(
                "min_quorum must be set when cleanup_dead_servers is set and it should at least be \
                 {MIN_QUORUM}; cleanup_dead_servers: true, min_quorum: {:#x}",
                self.min_quorum
            )));
        }

        if self.dead_server_last_contact_threshold < DEAD_MIN {
            let name = "dead_server_last_contact_threshold";
            let given = changes.dead_server_last_contact_threshold;
            let given = given.map_or("<nil>".to_owned(), |given| given.0.to_string());
            return Err(Error::invalid(format!(
                "{name} should not be set to less than 1m; received: {given}"
            )));
        }
        Ok(())
    }

    fn text(&self) -> ConfigText {
        ConfigText {
            cleanup_dead_servers: self.cleanup_dead_servers,
            dead_server_last_contact_threshold: duration::text(
                self.dead_server_last_contact_threshold,
            ),
            last_contact_threshold: duration::text(self.last_contact_threshold),
            max_trailing_logs: self.max_trailing_logs,
            min_quorum: self.min_quorum,
            server_stabilization_time: duration::text(self.server_stabilization_time),
        }
    }
}

pub(super) fn routes(routes: &mut Routes<Services>) {
    let help = "Reads or updates the autopilot configuration.";
    routes
        .at("storage/raft/autopilot/configuration", help)
        .flags(&[Flag::OnDrSecondaries])
        .read(configuration)
        .write(configure)
        .writes(Writes::Local);
    routes
        .at("storage/raft/autopilot/state", "Returns the health of all members.")
        .flags(&[Flag::OnDrSecondaries])
        .read(state::read);
}

async fn configuration(sys: &Services, cx: Context<'_>, _: Nothing) -> Result<Reply<ShownConfig>> {
    sys.part::<Facts>()?.clustered()?;
    let config = AutopilotConfig::read(cx.view).await?.text();
    Reply::new(&ShownConfig { config, disable_upgrade_migration: false })
}

async fn configure(sys: &Services, cx: Context<'_>, input: ConfigChanges) -> Result<Reply> {
    sys.part::<Facts>()?.clustered()?;
    let mut config = AutopilotConfig::read(cx.view).await?;
    config.update(&input);
    config.check(&input)?;
    config.write(cx.view)?;
    Ok(Reply::none())
}
