//! An answer as a flag or the answer file gives it.

use super::plan::Settings;

/// The value of an answer. Booleans, numbers and durations are text.
pub(super) enum AnswerValue {
    Text(String),
    List(Vec<String>),
    Map(Settings),
}

/// An answer, with its source.
pub(super) struct GivenAnswer {
    pub(super) value: AnswerValue,
    /// The flag, or the file, line and key, for error messages.
    pub(super) origin: String,
}
