//! Checks of addresses, disks, certificates and providers, for `operator setup` and `operator
//! diagnose`.
//!
//! Each function blocks for a limited time, works with or without an async runtime, and leaves
//! nothing behind. [`diagnose`] runs all checks that apply to a configuration.

mod address;
mod certificate;
mod diagnose;
mod disk;
mod limit;
mod provider;
mod system;

use std::fmt::Display;

pub use self::{
    address::{address, host},
    certificate::{CertificateSource, certificate},
    diagnose::{Check, DiagnoseOptions, Finding, diagnose},
    disk::disk,
    limit::TIMEOUT,
    provider::{offers_lock, provider, storage_beside_lock},
};
use server::criteria::one_line;

use server::error::Error;

/// Verdict of a check, from the best to the worst.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub enum Status {
    /// The check did not run.
    Skipped,
    /// The check found no problem.
    Ok,
    /// The server would start, but the operator should act.
    Warning,
    /// The server would not start, or would not work.
    Failure,
}

/// Result of a check.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Outcome {
    /// Verdict of the check.
    pub status: Status,
    /// What the check found, and the remedy for a problem. One line without secrets.
    pub message: String,
}

/// Result of a check that can end early. `Err` is the outcome that ended it.
type Checked<T = Outcome> = Result<T, Outcome>;

impl Outcome {
    /// Reports whether the server would not start, or would not work.
    pub fn is_failure(&self) -> bool {
        self.status == Status::Failure
    }

    fn new(status: Status, message: impl Display) -> Self {
        Self { status, message: one_line(&Error::new(message.to_string()).to_string()) }
    }

    fn ok(message: impl Display) -> Self {
        Self::new(Status::Ok, message)
    }

    fn warning(message: impl Display) -> Self {
        Self::new(Status::Warning, message)
    }

    fn failure(message: impl Display) -> Self {
        Self::new(Status::Failure, message)
    }

    /// Adds warnings. They replace the message of a success, and follow that of a problem.
    fn with_warnings(self, warnings: &[String]) -> Self {
        match (self.status, warnings.join("; ")) {
            (_, text) if text.is_empty() => self,
            (Status::Ok | Status::Skipped, text) => Self::warning(text),
            (status, text) => Self::new(status, format!("{} ({text})", self.message)),
        }
    }
}

#[cfg(test)]
mod tests;
