//! Logs the internal causes of errors, which clients do not see.

use logical::{Code, Error, ErrorDetails};

use crate::status::status;

/// Logs the internal cause of an error and returns the error.
pub(crate) fn logged(error: Error) -> Error {
    log(&error, "");
    error
}

/// Logs the internal cause of an error, which is not sent to the client. Server errors are logged
/// at level `error`, client errors at level `debug`. An unconfirmed request is a server error,
/// although its status is 409.
pub(crate) fn log(error: &Error, request_id: &str) {
    let Some(source) = &error.source else { return };
    // The error of a plugin is no failure of this server, and any client of a login can cause one.
    if source.is::<ErrorDetails>()
        || (status(error.code).is_client_error() && error.code != Code::Unconfirmed)
    {
        tracing::debug!(request_id, code = ?error.code, error = %source, "request rejected");
    } else {
        tracing::error!(
            request_id,
            code = ?error.code,
            error = %source,
            "request failed because of a server error"
        );
    }
}
