//! The error of a program that does not start.

use crate::log::Log;

/// A failed start, with a sentence about its cause.
pub(crate) enum StartError {
    /// The program is a plugin of another kind than it was started as.
    OtherKind(String),
    Failed(String),
}

impl StartError {
    /// Adds the remedy for a denial that the program has reported.
    pub(crate) fn with_remedy(self, log: &Log) -> Self {
        match self {
            Self::OtherKind(cause) => Self::OtherKind(log.append_remedy(cause)),
            Self::Failed(cause) => Self::Failed(log.append_remedy(cause)),
        }
    }

    pub(crate) fn into_cause(self) -> String {
        let (Self::OtherKind(cause) | Self::Failed(cause)) = self;
        cause
    }
}

/// Converts a cause, such as a text or an unanswered call.
impl<T: Into<String>> From<T> for StartError {
    fn from(cause: T) -> Self {
        Self::Failed(cause.into())
    }
}
