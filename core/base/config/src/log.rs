//! Settings of the server's log: the configuration keys `log_*`.

use crate::{
    env::Environment,
    error::Result,
    log_file::{self, LogFileSettings},
    section::Section,
};

/// Settings of the server's log.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct LogSettings {
    /// Least severe level that is logged.
    pub level: LogLevel,
    /// Format of a log line.
    pub format: LogFormat,
    /// The file that gets the log in addition to standard error.
    pub file: LogFileSettings,
}

/// Severity of a log line.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub enum LogLevel {
    /// Log level with details for developers.
    Trace,
    /// Log level with details for troubleshooting.
    Debug,
    /// Log level for normal events.
    #[default]
    Info,
    /// Log level for events that may need attention.
    Warn,
    /// Log level that logs only failures.
    Error,
    /// Log level that turns logging off.
    Off,
}

/// Format of a log line.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub enum LogFormat {
    /// Log lines are plain text.
    #[default]
    Standard,
    /// Each log line is a JSON object.
    Json,
}

impl LogLevel {
    /// Parses the name of a log level, ignoring case.
    pub fn parse(word: &str) -> Result<Self, String> {
        match word.trim().to_ascii_lowercase().as_str() {
            "trace" => Ok(Self::Trace),
            "debug" => Ok(Self::Debug),
            "info" | "notice" => Ok(Self::Info),
            "warn" | "warning" => Ok(Self::Warn),
            "error" | "err" => Ok(Self::Error),
            "off" => Ok(Self::Off),
            _ => Err(format!("must be trace, debug, info, warn or error, not \"{word}\"")),
        }
    }
}

impl LogFormat {
    /// Parses the name of a log format, ignoring case.
    pub fn parse(word: &str) -> Result<Self, String> {
        match word.trim().to_ascii_lowercase().as_str() {
            "standard" | "unspecified" => Ok(Self::Standard),
            "json" => Ok(Self::Json),
            _ => Err(format!("must be standard or json, not \"{word}\"")),
        }
    }
}

/// Reads the keys `log_*`. Environment variables take precedence.
pub(crate) fn read(root: &mut Section<'_>, env: Environment<'_>) -> Result<LogSettings> {
    let level = root.parsed("log_level", LogLevel::parse)?;
    let format = root.parsed("log_format", LogFormat::parse)?;
    Ok(LogSettings {
        level: env.parsed("LOG_LEVEL", LogLevel::parse)?.or(level).unwrap_or_default(),
        format: env.parsed("LOG_FORMAT", LogFormat::parse)?.or(format).unwrap_or_default(),
        file: log_file::read(root)?,
    })
}
