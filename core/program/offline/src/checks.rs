//! Checks of addresses, disks, certificates and providers, for `operator setup` and `operator
//! diagnose`.
//!
//! Each function blocks for a limited time, works with or without an async runtime, and leaves
//! nothing behind. [`diagnose`] runs all checks that apply to a configuration.

#![expect(
    clippy::result_large_err,
    reason = "checks are rare, so the size of a finding costs nothing"
)]

mod address;
mod certificate;
mod diagnose;
mod disk;
mod limit;
mod provider;
mod sharing;
mod system;
mod take_over;

use std::fmt::Display;

pub use node::{Finding, Severity};
use server::error::Error;

#[cfg(feature = "import")]
pub(crate) use self::provider::lock;
pub use self::{
    address::{address, host},
    certificate::{CertificateSource, certificate},
    diagnose::{Check, CheckResult, DiagnoseOptions, diagnose},
    disk::disk,
    limit::TIMEOUT,
    provider::{offers_lock, provider, storage_beside_lock},
    sharing::{Comparison, compare_with_cluster},
};

/// Result of a check that can end early. `Err` is the finding that ended it.
type Checked<T = Finding> = Result<T, Finding>;

fn passed(message: impl Display) -> Finding {
    Finding::note(message)
}

/// Returns a finding with which the server would start, but the operator should act.
fn warning(message: impl Display) -> Finding {
    Finding::new(Severity::Warning, Error::of(message))
}

/// Returns a finding with which the server would not start, or would not work.
fn failure(message: impl Display) -> Finding {
    Finding::new(Severity::Problem, Error::of(message))
}

/// Adds warnings to a finding. They replace the message of a success, and are appended to that of a
/// warning or failure.
fn with_warnings(mut found: Finding, warnings: &[String]) -> Finding {
    if warnings.is_empty() {
        return found;
    }

    let added = warning(warnings.join("; "));
    if found.severity < Severity::Warning {
        return added;
    }

    // A semicolon separates the cause of a finding from its remedy. The warnings have their own
    // semicolons, so they go into parentheses at the very end.
    let end = if found.remedy.is_empty() { &mut found.cause } else { &mut found.remedy };
    *end = format!("{end} ({})", added.message());
    found
}

#[cfg(test)]
mod tests;
