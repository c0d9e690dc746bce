//! Settings of the log file: the configuration keys `log_file` and `log_rotate_*`.

use std::{path::PathBuf, time::Duration};

use hcl::units;

use crate::{error::Result, section::Section};

/// Settings of the log file, from the configuration or from flags. `None` means that a setting is
/// not given.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct LogFileSettings {
    /// Path of the log file, or of its folder.
    pub path: Option<PathBuf>,
    /// Time after which the file is rotated. Zero means the default.
    pub rotate_duration: Option<Duration>,
    /// Size at which the file is rotated. Zero means no limit.
    pub rotate_bytes: Option<u64>,
    /// Number of rotated files to keep. Zero keeps all, and a negative number keeps none.
    pub rotate_max_files: Option<i64>,
}

impl LogFileSettings {
    /// Returns these settings, completed with those of `other`.
    #[must_use]
    pub fn or(&self, other: &Self) -> Self {
        Self {
            path: self.path.clone().or_else(|| other.path.clone()),
            rotate_duration: self.rotate_duration.or(other.rotate_duration),
            rotate_bytes: self.rotate_bytes.or(other.rotate_bytes),
            rotate_max_files: self.rotate_max_files.or(other.rotate_max_files),
        }
    }

    /// Parses a value of `log_rotate_duration`.
    pub fn parse_duration(text: &str) -> Result<Duration, String> {
        units::duration(text).map_err(|_| format!("must be a duration like 24h, not \"{text}\""))
    }

    /// Parses a value of `log_rotate_bytes`.
    pub fn parse_bytes(text: &str) -> Result<u64, String> {
        units::size(text).map_err(|_| format!("must be a number of bytes, not \"{text}\""))
    }

    /// Parses a value of `log_rotate_max_files`.
    pub fn parse_max_files(text: &str) -> Result<i64, String> {
        text.parse().map_err(|_| format!("must be a whole number, not \"{text}\""))
    }
}

/// Reads the keys of the log file.
pub(crate) fn read(root: &mut Section<'_>) -> Result<LogFileSettings> {
    Ok(LogFileSettings {
        path: root.text("log_file")?.map(PathBuf::from),
        rotate_duration: root.parsed("log_rotate_duration", LogFileSettings::parse_duration)?,
        rotate_bytes: root.parsed("log_rotate_bytes", LogFileSettings::parse_bytes)?,
        rotate_max_files: root.parsed("log_rotate_max_files", LogFileSettings::parse_max_files)?,
    })
}
