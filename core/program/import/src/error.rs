//! Errors of an import. Their texts never contain a stored value.

/// Result of a step of the import.
pub type Result<T = (), E = Error> = std::result::Result<T, E>;

/// Reason why an item cannot move, or why the whole import ends.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// One item cannot move. The conversion goes on, so that the report names all such items.
    #[error("{0}")]
    Item(String),
    /// The import cannot go on, for example because the source is not readable or a disk is full.
    #[error("{0}")]
    Fatal(String),
}

impl Error {
    /// Returns the error of one item. `reason` says what is wrong, and what the operator can do.
    pub(crate) fn item(reason: impl Into<String>) -> Self {
        Self::Item(reason.into())
    }

    /// Returns an error that ends the import.
    pub(crate) fn fatal(reason: impl Into<String>) -> Self {
        Self::Fatal(reason.into())
    }
}

impl From<logical::Error> for Error {
    fn from(error: logical::Error) -> Self {
        Self::Item(error.with_cause())
    }
}

impl From<plugin_api::Error> for Error {
    /// An error of the source's storage backend ends the import.
    fn from(error: plugin_api::Error) -> Self {
        Self::Fatal(error.message)
    }
}
