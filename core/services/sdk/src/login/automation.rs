//! Vault's parameters for the automatic rotation and the federation of a mount's own credentials.

use logical::{Data, Result};
use schemars::JsonSchema;
use serde::Serialize;

use crate::{Reply, ignored::is_set, refuse_parameters};

/// Parameters that turn such a feature on.
const SWITCHES: [&str; 4] =
    ["identity_token_audience", "role_arn", "rotation_period", "rotation_schedule"];
/// Parameters that only adjust such a feature.
const DETAILS: [&str; 4] =
    ["identity_token_ttl", "root_password_ttl", "rotation_policy", "rotation_window"];
/// Flags that only switch off a part of such a feature.
const OPT_OUTS: [&str; 2] = ["disable_automated_rotation", "skip_static_role_import_rotation"];

/// A configuration as a read returns it, with the fields `U` of unsupported features.
///
/// Vault sends zero values for a feature that is off, and its clients expect them.
#[derive(JsonSchema, Serialize)]
pub struct WithUnset<T, U> {
    #[serde(flatten)]
    config: T,
    #[serde(flatten)]
    unset: U,
}

impl<T, U: Default> WithUnset<T, U> {
    /// Adds the zero values to a configuration.
    pub fn new(config: T) -> Self {
        Self { config, unset: U::default() }
    }
}

/// The settings of a mount without scheduled rotation.
#[derive(Default, JsonSchema, Serialize)]
pub struct NoRotation {
    /// Always false, because scheduled rotation is not supported.
    disable_automated_rotation: bool,
    /// Always 0.
    rotation_period: u64,
    /// Always empty.
    rotation_policy: &'static str,
    /// Always empty.
    rotation_schedule: &'static str,
    /// Always 0.
    rotation_window: u64,
}

/// The settings of a mount without scheduled rotation and workload identity federation.
#[derive(Default, JsonSchema, Serialize)]
pub struct NoAutomation {
    #[serde(flatten)]
    rotation: NoRotation,
    /// Always empty, because workload identity federation is not supported.
    identity_token_audience: &'static str,
    /// Always 0.
    identity_token_ttl: u64,
}

/// The settings of an AWS mount without scheduled rotation and workload identity federation.
#[derive(Default, JsonSchema, Serialize)]
pub struct NoAwsAutomation {
    #[serde(flatten)]
    common: NoAutomation,
    /// Always empty, because workload identity federation is not supported.
    role_arn: &'static str,
}

/// Reports whether `name` is a setting of rotation or federation that has its zero value in `given`.
pub(crate) fn is_unset_automation(given: &Data, name: &str) -> bool {
    (SWITCHES.contains(&name) || DETAILS.contains(&name) || OPT_OUTS.contains(&name))
        && !given.get(name).is_some_and(is_set)
}

/// Fails if a configuration turns on automatic rotation or workload identity federation. Otherwise
/// returns the reply to the write, with a warning for each setting of these features.
pub fn refuse_automation(given: &Data) -> Result<Reply> {
    refuse_parameters(given, &SWITCHES)?;
    Ok(ignore_automation(given))
}

/// Returns the reply to the write of a configuration, with a warning for each setting of automatic
/// rotation or workload identity federation.
pub fn ignore_automation(given: &Data) -> Reply {
    Reply::none().ignoring(given, &[SWITCHES, DETAILS].concat(), "its feature is not supported")
}
