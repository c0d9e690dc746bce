//! Errors of the benchmark programs.

use std::fmt;

/// Result type of the benchmark's fallible functions.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Reason why a benchmark failed.
#[derive(thiserror::Error)]
pub enum Error {
    /// The benchmark failed with an I/O error of a socket, a file or a process.
    #[error("{0}: {1}")]
    Io(String, std::io::Error),
    /// The benchmark got an unexpected response or program output.
    #[error("{0}")]
    Unexpected(String),
    /// A TLS certificate of the benchmark is invalid.
    #[error("TLS: {0}")]
    Tls(String),
    /// The benchmark's command line is invalid.
    #[error("usage: {0}")]
    Usage(String),
}

impl Error {
    /// Returns a function that converts an I/O error. `operation` begins the message.
    pub fn io(operation: &str) -> impl FnOnce(std::io::Error) -> Self {
        move |error| Self::Io(operation.to_owned(), error)
    }

    /// Converts a library's error to a benchmark error.
    pub fn unexpected(error: impl fmt::Display) -> Self {
        Self::Unexpected(error.to_string())
    }
}

/// Prints the message of the error, because Rust prints the error of `main` with `Debug`.
impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
