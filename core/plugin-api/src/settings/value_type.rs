//! The types that a provider can declare for its settings.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{duration, units};

/// The type of a setting. The server checks the value, and passes it on in one notation.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(from = "Value", rename_all = "lowercase")]
#[non_exhaustive]
pub enum SettingType {
    /// Any text, which the provider receives unchanged.
    #[default]
    String,
    /// The provider receives `true` or `false`.
    Boolean,
    /// A signed 64-bit number, which the provider receives in decimal.
    Integer,
    /// The provider receives milliseconds, as in `1500ms`.
    Duration,
    /// The provider receives a number of bytes.
    Size,
    /// The path of a file that the provider reads. The setup wizard makes it absolute.
    File,
}

impl SettingType {
    /// Returns the name of the type in a manifest.
    pub const fn name(self) -> &'static str {
        match self {
            Self::String => "string",
            Self::Boolean => "boolean",
            Self::Integer => "integer",
            Self::Duration => "duration",
            Self::Size => "size",
            Self::File => "file",
        }
    }

    /// Returns a value as the provider receives it. The error completes "the setting NAME …".
    pub fn normalize(self, text: &str) -> Result<String, &'static str> {
        match self {
            Self::String | Self::File => Ok(text.to_owned()),
            Self::Boolean => {
                units::boolean(text).map(|flag| flag.to_string()).ok_or("must be true or false")
            }
            Self::Integer => {
                text.parse::<i64>().map(|it| it.to_string()).or(Err("must be a whole number"))
            }
            Self::Duration => duration::parse(text)
                .map(|time| format!("{}ms", time.as_nanos().div_ceil(1_000_000)))
                .or(Err("must be a duration, such as \"90s\" or \"1h30m\"")),
            Self::Size => units::size(text)
                .map(|bytes| bytes.to_string())
                .ok_or("must be a size, such as 1048576 or \"1MiB\""),
        }
    }
}

/// An unknown type counts as a string, so that a plugin for a later server still loads.
impl From<Value> for SettingType {
    fn from(name: Value) -> Self {
        let known = [Self::Boolean, Self::Integer, Self::Duration, Self::Size, Self::File];
        known.into_iter().find(|it| name == it.name()).unwrap_or_default()
    }
}
