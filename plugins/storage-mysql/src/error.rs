//! Classification of failed requests, and their conversion to plugin errors.

use mysql_async::{DriverError, Error as ClientError, IoError, ServerError};
use plugin_api::{Error, ErrorKind};
use tokio::task::JoinError;

/// Error message for a database server that only answers reads.
pub(crate) const READ_ONLY: &str = "the database server is read-only, as a replica is; set \
     \"address\" to the primary server, or check whether its disk is full";
const UNKNOWN_PLUGIN: &str = "the user's authentication plugin is not supported; create the user \
     with caching_sha2_password or mysql_native_password";

const UNKNOWN_DATABASE: u16 = 1049;
const DUPLICATE_KEY: u16 = 1062;
const UNKNOWN_TABLE: u16 = 1146;
const OUT_OF_RANGE: u16 = 1690;
/// Codes for a transaction that has failed because of concurrent ones: a changed row, a timeout of
/// a lock, a deadlock, and a conflict in a replication group.
const CONTENTION: [u16; 4] = [1020, 1205, 1213, 3101];
/// Codes with which a read-only server refuses a request. The first two mean an invalid value of a
/// variable, which `sql::read_only_guard` sets on purpose on such a server.
const REFUSED_WRITE: [u16; 5] = [1231, 1232, 1290, 1792, 1836];
/// Codes for a full disk or table.
const FULL: [u16; 2] = [1021, 1114];
/// Codes for missing privileges.
const DENIED: [u16; 4] = [1044, 1142, 1143, 1227];

/// The reason why a request to the database has failed.
#[derive(Debug)]
pub(crate) enum Failure {
    /// The deadline had passed before the request was sent.
    Unsent,
    /// The deadline passed while the request ran.
    Unanswered,
    Client(ClientError),
}

impl Failure {
    /// Reports whether a statement failed because of concurrent transactions. Its transaction can
    /// be repeated.
    pub(crate) fn is_contention(&self) -> bool {
        self.has_code(&CONTENTION)
    }

    /// Reports whether a statement of `batch.rs` has found a check that does not hold. An insert
    /// then meets an existing key, or the checking statement overflows on purpose.
    pub(crate) fn is_failed_check(&self) -> bool {
        self.has_code(&[DUPLICATE_KEY, OUT_OF_RANGE])
    }

    /// Reports whether a table or its database is missing.
    pub(crate) fn is_missing_table(&self) -> bool {
        self.has_code(&[UNKNOWN_DATABASE, UNKNOWN_TABLE])
    }

    /// Converts the failure of a request that commits. Only the listed codes prove that nothing was
    /// committed. Others, such as that of a shutdown, can follow a commit.
    pub(crate) fn of_commit(self) -> Error {
        let is_refused = matches!(self, Self::Unsent)
            || self.is_missing_table()
            || [&CONTENTION[..], &REFUSED_WRITE, &FULL, &DENIED].iter().any(|it| self.has_code(it));
        let error = Error::from(self);
        if is_refused { error } else { error.maybe_applied() }
    }

    fn has_code(&self, codes: &[u16]) -> bool {
        matches!(self, Self::Client(ClientError::Server(error)) if codes.contains(&error.code))
    }
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        let Failure::Client(error) = failure else {
            let message = "the database has not answered before the deadline";
            return Self::new(ErrorKind::Timeout, message);
        };
        if let Some(cause) = tls::explain(&error) {
            return Self::new(ErrorKind::Unavailable, format!("the TLS handshake failed: {cause}"));
        }

        let cause = match &error {
            ClientError::Server(error) => return from_server_error(error),
            ClientError::Driver(DriverError::NoClientSslFlagFromServer) => {
                return Self::config(
                    "the database server offers no TLS; enable TLS in its settings",
                );
            }
            ClientError::Driver(
                DriverError::UnknownAuthPlugin { .. }
                | DriverError::CleartextPluginDisabled
                | DriverError::MysqlOldPasswordDisabled,
            ) => return Self::new(ErrorKind::Unauthenticated, UNKNOWN_PLUGIN),
            ClientError::Io(IoError::Io(error)) => error.to_string(),
            other => other.to_string(),
        };
        Self::new(ErrorKind::Unavailable, format!("the connection to the database failed: {cause}"))
    }
}

/// Converts an error that the database server has sent.
fn from_server_error(error: &ServerError) -> Error {
    let code = error.code;
    let (kind, remedy) = match code {
        _ if REFUSED_WRITE.contains(&code) => return Error::new(ErrorKind::Unavailable, READ_ONLY),
        _ if FULL.contains(&code) => (ErrorKind::Full, "; give the database more space"),
        _ if DENIED.contains(&code) => (ErrorKind::PermissionDenied, ""),
        _ if CONTENTION.contains(&code) => (ErrorKind::Timeout, ""),
        // The password is wrong or expired, the account is locked, or its host is not permitted.
        1045 | 1130 | 1698 | 1820 | 1862 | 3118 | 4151 => (ErrorKind::Unauthenticated, ""),
        // The server accepts only encrypted connections.
        3159 => (ErrorKind::ConfigInvalid, "; set \"tls_ca_file\""),
        // The server or the user has too many connections, or has reached a resource limit.
        1040 | 1203 | 1226 => (
            ErrorKind::RateLimited,
            "; raise its limit of connections or lower the setting \"max_parallel\"",
        ),
        // A value is too long for its column.
        1406 => (ErrorKind::TooLarge, ""),
        // A table or an index is corrupt.
        1034 | 1712 | 1877 => (ErrorKind::Corrupt, ""),
        // The message of a syntax error quotes the statement, which contains values.
        1064 => return Error::new(ErrorKind::Internal, "the database reports a syntax error"),
        _ => (ErrorKind::Unavailable, ""),
    };

    Error::new(kind, format!("the database reports: {} (error {code}){remedy}", error.message))
}

/// Converts the error of a task that ran requests.
pub(crate) fn of_task(error: &JoinError) -> Error {
    // The client library panics if the server asks for the plugin `ed25519` or `parsec`.
    if error.to_string().contains("authentication plugin") {
        return Error::new(ErrorKind::Unauthenticated, UNKNOWN_PLUGIN);
    }
    Error::new(ErrorKind::Panicked, format!("the database client failed: {error}")).maybe_applied()
}
