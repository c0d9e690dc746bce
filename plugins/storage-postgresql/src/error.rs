//! Conversion of database errors to plugin errors.

use std::error::Error as _;

use plugin_api::{Error, ErrorKind};
use tokio_postgres::error::{Severity, SqlState};

/// Error message for a pooler that runs the statements of one connection in several sessions.
pub(crate) const SHARED_SESSION: &str = "a connection pooler shares database sessions between its \
     clients, so transactions would not be serializable; set pool_mode = session in PgBouncer, or \
     connect to PostgreSQL directly";

/// Codes, and classes of codes, with which PostgreSQL rolls a statement back. A pooler reports the
/// loss of its own connection with other codes, such as 08006, 40003, 58000 or XX000.
const ROLLED_BACK: [&str; 16] = [
    "0A", "21", "22", "23", "25", "26", "3F", "40001", "40P01", "42", "53", "54", "55", "57014",
    "XX001", "XX002",
];

/// Marks a failed TLS handshake in a message, because plugin errors have no such kind.
const TLS_FAILED: &str = "the TLS handshake failed";

fn tls_failure(cause: &str) -> Error {
    Error::new(ErrorKind::Unavailable, format!("{TLS_FAILED}: {cause}"))
}

/// Reports whether an error includes the [`tls_failure`] of any host.
pub(crate) fn has_tls_failure(error: &Error) -> bool {
    error.message.contains(TLS_FAILED)
}

/// Returns the error of a connection parameter that asks for a protection which is not available.
pub(crate) fn unsupported(parameter: &str, remedy: &str) -> Error {
    Error::config(format!(
        "the connection parameter {parameter} is not supported, and the server does not start \
         without a protection that is asked for; {remedy}, and remove the parameter"
    ))
}

/// Reports whether a transaction was rolled back because of concurrent ones. It can be repeated.
pub(crate) fn is_serialization_failure(error: &tokio_postgres::Error) -> bool {
    let code = error.code();
    code == Some(&SqlState::T_R_SERIALIZATION_FAILURE)
        || code == Some(&SqlState::T_R_DEADLOCK_DETECTED)
}

/// Reports whether a transaction was rolled back for lack of memory. The records of serializable
/// reads stay until all concurrent transactions have ended, and then there is room again.
pub(crate) fn is_out_of_memory(error: &tokio_postgres::Error) -> bool {
    error.code() == Some(&SqlState::OUT_OF_MEMORY) && !outcome_is_unknown(error)
}

/// Reports whether a failed write may have taken effect. Only the severity `ERROR` with a code in
/// [`ROLLED_BACK`] proves that it has not. With a higher severity, the connection is lost, possibly
/// after the commit.
pub(crate) fn outcome_is_unknown(error: &tokio_postgres::Error) -> bool {
    error.as_db_error().is_none_or(|error| {
        error.parsed_severity() != Some(Severity::Error)
            || !ROLLED_BACK.iter().any(|start| error.code().code().starts_with(start))
    })
}

/// Converts a PostgreSQL error. Its message contains no details, because they can contain values.
pub(crate) fn convert(error: &tokio_postgres::Error) -> Error {
    let Some(reported) = error.as_db_error() else {
        if let Some(cause) = tls::explain(error) {
            return tls_failure(&cause);
        }
        if let Some(text) = sql::postgresql::explain_missing_tls(error) {
            return Error::new(ErrorKind::Unavailable, format!("the database failed: {text}"));
        }

        let cause = error.source().map(|cause| format!(": {cause}")).unwrap_or_default();
        return Error::new(ErrorKind::Unavailable, format!("the database failed: {error}{cause}"));
    };

    let code = reported.code().code();
    // These codes reveal a pooler that shares sessions. The statements divide by zero on purpose if
    // their session is not serializable (22012). The other two codes mean that a prepared statement
    // is missing, or exists already.
    if ["22012", "26000", "42P05"].contains(&code) {
        return Error::new(ErrorKind::Unavailable, SHARED_SESSION);
    }

    let message = reported.message();
    // PgBouncer has one code for all its errors.
    let is_login = code == "08P01" && message.contains("authentication failed");
    let kind = if is_login { ErrorKind::Unauthenticated } else { kind(code) };

    let hint = hint(code, message);
    Error::new(kind, format!("the database reports: {message} (SQLSTATE {code}){hint}"))
}

/// Returns the advice that follows the message of a PostgreSQL error. It is empty for most codes.
fn hint(code: &str, message: &str) -> &'static str {
    match code {
        // The codes mean a read-only transaction, no memory, too many connections, and a protocol
        // violation.
        "25006" => "; its disk may be full, or it is a replica",
        "53200" => {
            "; end its long serializable transactions, or raise its max_pred_locks_per_transaction"
        }
        "53300" => "; raise its max_connections or lower the setting \"max_parallel\"",
        "08P01" if message.contains("startup parameter") => {
            "; write each setting of options or PGOPTIONS as a parameter of \"connection_url\""
        }
        _ => "",
    }
}

/// Returns the error kind for a PostgreSQL error code (SQLSTATE). Its first two characters are the
/// class of the error.
fn kind(code: &str) -> ErrorKind {
    match code {
        // The codes mean a missing privilege, a full disk, and too many connections.
        "42501" => ErrorKind::PermissionDenied,
        "53100" => ErrorKind::Full,
        "53300" => ErrorKind::RateLimited,
        // The statement was cancelled, or waited too long for a lock.
        "57014" | "55P03" => ErrorKind::Timeout,
        // The server only answers reads, or a table was altered. A new connection may help.
        "25006" | "0A000" => ErrorKind::Unavailable,
        // The data or an index is corrupt.
        "XX001" | "XX002" => ErrorKind::Corrupt,
        _ => match code.get(..2) {
            // The classes are connection, rollback, resources, operator intervention and system.
            Some("08" | "40" | "53" | "57" | "58") => ErrorKind::Unavailable,
            // The classes are invalid data and failed authorization.
            Some("22") => ErrorKind::InvalidArgument,
            Some("28") => ErrorKind::Unauthenticated,
            _ => ErrorKind::Internal,
        },
    }
}
