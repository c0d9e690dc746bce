//! Vault's parameters for the automatic rotation and the federation of a mount's own credentials.

use schemars::JsonSchema;
use serde::Serialize;

use crate::{Endpoint, Engine};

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

/// A parameter that turns such a feature on is rejected. One that only adjusts it restricts nothing.
impl<E: Engine> Endpoint<E> {
    /// Declares the parameters of scheduled rotation.
    pub fn lacks_rotation(&mut self) -> &mut Self {
        self.lacks(&["rotation_period", "rotation_schedule"]);
        self.tolerates(&["disable_automated_rotation", "rotation_policy", "rotation_window"])
    }

    /// Declares the parameters of workload identity federation.
    pub fn lacks_federation(&mut self) -> &mut Self {
        self.lacks(&["identity_token_audience"]).tolerates(&["identity_token_ttl"])
    }
}
