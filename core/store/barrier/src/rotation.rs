//! Rotation settings: when the barrier's active encryption key is due to be replaced.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};

use crate::{Error, Result, Term, record::RotationRecord, vault};

#[cfg(test)]
mod tests;

/// Maximum number of encryptions with one key: 90 % of 2³², the limit for random nonces.
pub(crate) const OPERATIONS_MAX: u64 = 3_865_470_566;
/// Smallest limit of encryptions per key that can be configured.
pub(crate) const OPERATIONS_MIN: u64 = 1_000_000;
/// Shortest interval between key rotations that can be configured.
pub(crate) const INTERVAL_MIN: Duration = Duration::from_hours(24);

/// Settings for the automatic rotation of the active barrier key. They are stored in the keyring.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct RotationConfig {
    /// Whether the server rotates the barrier's encryption key automatically.
    pub enabled: bool,
    /// Number of encryptions after which the key is rotated, from 1,000,000 to 3,865,470,566.
    pub max_operations: u64,
    /// Age at which the barrier's active key is rotated: at least 24 hours, or zero for no limit.
    pub interval: Duration,
}

/// Changes to the settings of the automatic key rotation. `None` keeps the present setting.
#[derive(Clone, Copy, Debug, Default)]
pub struct RotationChange {
    /// Whether the server rotates the encryption key automatically.
    pub enabled: Option<bool>,
    /// Number of encryptions after which the barrier's encryption key is rotated.
    pub max_operations: Option<u64>,
    /// Age at which the encryption key is rotated; zero for no limit.
    pub interval: Option<Duration>,
}

/// Metadata of the active barrier key.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct KeyInfo {
    /// Number of the key in the keyring. It grows by 1 with each rotation.
    pub term: Term,
    /// Time at which the barrier's encryption key was created.
    pub install_time: Timestamp,
    /// Number of encryptions with the barrier's encryption key.
    pub encryptions: u64,
}

/// Reason for a rotation of the barrier's encryption key.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum RotationReason {
    /// The barrier's encryption key has reached [`RotationConfig::max_operations`].
    Operations,
    /// The barrier's encryption key has reached [`RotationConfig::interval`].
    Interval,
    /// The barrier's encryption key needs rotation: it is more than a year old, and its encryptions
    /// were not counted.
    Uncounted,
}

/// Number of encryptions that is stored with the keyring.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum SavedCount {
    /// The current encryption count plus its growth since it was last stored. This margin estimates
    /// how many encryptions a crash would leave uncounted.
    Estimate,
    /// The exact encryption count, without a margin. The keyring is stored with this count when the
    /// barrier is initialized or sealed.
    Exact,
}

impl RotationConfig {
    /// Checks that all key rotation settings are in range.
    fn check(&self) -> Result<()> {
        if !(OPERATIONS_MIN..=OPERATIONS_MAX).contains(&self.max_operations) {
            return Err(Error::RotationConfig(format!(
                "max_operations must be in the range [{OPERATIONS_MIN},{OPERATIONS_MAX}]"
            )));
        }

        if !self.interval.is_zero() && self.interval < INTERVAL_MIN {
            let message = "interval must be greater or equal to 24h0m0s";
            return Err(Error::RotationConfig(message.to_owned()));
        }
        Ok(())
    }

    /// Returns the reason to rotate a key now, or `None` if no rotation is due.
    pub(crate) fn due(&self, key: &KeyInfo, now: Timestamp) -> Option<RotationReason> {
        if !self.enabled {
            return None;
        }

        let age = now.duration_since(key.install_time);
        let interval = SignedDuration::try_from(self.interval).unwrap_or(SignedDuration::MAX);

        if key.encryptions >= self.max_operations {
            Some(RotationReason::Operations)
        } else if !self.interval.is_zero() && age.abs() >= interval {
            // The age is negative if the key stems from a clock that was ahead.
            Some(RotationReason::Interval)
        } else if vault::is_old_and_uncounted(key.encryptions, age) {
            Some(RotationReason::Uncounted)
        } else {
            None
        }
    }
}

impl RotationChange {
    /// Checks that the new key rotation settings are in range.
    pub(crate) fn check(&self) -> Result<()> {
        self.applied_to(RotationConfig::default()).check()
    }

    pub(crate) fn applied_to(&self, config: RotationConfig) -> RotationConfig {
        RotationConfig {
            enabled: self.enabled.unwrap_or(config.enabled),
            max_operations: self.max_operations.unwrap_or(config.max_operations),
            interval: self.interval.unwrap_or(config.interval),
        }
    }
}

impl Default for RotationConfig {
    fn default() -> Self {
        Self { enabled: true, max_operations: OPERATIONS_MAX, interval: Duration::ZERO }
    }
}

// Stored values out of range, such as the zeros of old keyrings, become the defaults. They must
// never prevent the store from being opened.
impl From<RotationRecord> for RotationConfig {
    fn from(record: RotationRecord) -> Self {
        let operations = u64::try_from(record.max_operations).unwrap_or(0);
        let allowed = (OPERATIONS_MIN..=OPERATIONS_MAX).contains(&operations);
        let interval = Duration::from_nanos(u64::try_from(record.interval).unwrap_or(0));

        Self {
            enabled: !record.disabled,
            max_operations: if allowed { operations } else { OPERATIONS_MAX },
            interval: if interval < INTERVAL_MIN { Duration::ZERO } else { interval },
        }
    }
}

impl From<RotationConfig> for RotationRecord {
    fn from(config: RotationConfig) -> Self {
        Self {
            disabled: !config.enabled,
            max_operations: i64::try_from(config.max_operations).unwrap_or(i64::MAX),
            interval: i64::try_from(config.interval.as_nanos()).unwrap_or(i64::MAX),
        }
    }
}
