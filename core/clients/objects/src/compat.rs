//! Support for the configurations of older releases.

use cloud::Variables;

/// Warns about a certificate for Azure that lacks its tenant or client ID. `problem` has the remedy.
///
/// This is no error: version 0.1.0 ignores the variable, so servers with a managed identity may have
/// it.
pub(crate) fn warn_of_unused_certificate(variables: &Variables, problem: &str) {
    if variables.contains_key("AZURE_CLIENT_CERTIFICATE_PATH") {
        tracing::warn!("using the managed identity, not AZURE_CLIENT_CERTIFICATE_PATH: {problem}");
    }
}
