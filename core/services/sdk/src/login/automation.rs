//! Vault's parameters for the automatic rotation and the federation of a mount's own credentials.

use logical::{Data, Result};

use crate::{Reply, refuse_parameters};

/// Parameters that turn such a feature on.
const SWITCHES: [&str; 4] =
    ["identity_token_audience", "role_arn", "rotation_period", "rotation_schedule"];
/// Parameters that only adjust such a feature.
const DETAILS: [&str; 4] =
    ["identity_token_ttl", "root_password_ttl", "rotation_policy", "rotation_window"];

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
