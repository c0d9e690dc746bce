//! The error type of storage, HA lock and seal providers.

use std::fmt;

/// Start of the message of [`Error::missing_tables`]. It is part of the contract, because the C and
/// WIT interfaces have no error kind for this case.
const MISSING_TABLES: &str = "tables are missing";

/// The result of a call to a provider.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// The kind of a provider's error. The numbers are part of the contract and equal in Rust, C and
/// WIT.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
#[non_exhaustive]
#[repr(u32)]
pub enum ErrorKind {
    /// The arguments violate the contract, for example an invalid key. Never retried.
    InvalidArgument = 1,
    /// A provider setting is missing, unknown or invalid. Only the methods of
    /// [`Provider`](crate::Provider) return this kind, and the message names the setting.
    ConfigInvalid = 2,
    /// The provider cannot reach its store or service.
    Unavailable = 3,
    /// The deadline of the call to the provider passed.
    Timeout = 4,
    /// The caller cancelled the call to the provider.
    Cancelled = 5,
    /// A check of [`apply`](crate::Storage::apply) failed, and nothing was written. When a provider
    /// is opened: another instance uses the data exclusively.
    Conflict = 6,
    /// The store has no space left. Nothing was written, and reads still work.
    Full = 7,
    /// A key, value or batch exceeds a declared limit. Nothing was written.
    TooLarge = 8,
    /// The provider's external service rejected the credentials.
    Unauthenticated = 9,
    /// The credentials are valid but do not permit the operation.
    PermissionDenied = 10,
    /// The provider's external service received too many requests.
    RateLimited = 11,
    /// The provider does not declare the capability that the call needs.
    Unsupported = 12,
    /// Stored data cannot be decoded.
    Corrupt = 13,
    /// The provider has a bug.
    Internal = 14,
    /// The provider panicked, or its component trapped.
    Panicked = 15,
}

impl ErrorKind {
    /// Returns the error kind with this number, or [`Internal`](Self::Internal) if the number is
    /// unknown.
    pub fn from_number(number: i32) -> Self {
        match number {
            1 => Self::InvalidArgument,
            2 => Self::ConfigInvalid,
            3 => Self::Unavailable,
            4 => Self::Timeout,
            5 => Self::Cancelled,
            6 => Self::Conflict,
            7 => Self::Full,
            8 => Self::TooLarge,
            9 => Self::Unauthenticated,
            10 => Self::PermissionDenied,
            11 => Self::RateLimited,
            12 => Self::Unsupported,
            13 => Self::Corrupt,
            15 => Self::Panicked,
            _ => Self::Internal,
        }
    }
}

/// The error of a failed call to a provider.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Error {
    /// Kind of the provider's error, such as `Timeout` or `Conflict`.
    pub kind: ErrorKind,
    /// Error message for the operator. It begins in lower case, has no full stop, and never
    /// contains values of entries, secret settings or key material.
    pub message: String,
    /// Whether the same call may succeed if it is repeated.
    pub retryable: bool,
    /// Whether the failed write may have taken effect, for example if the response was lost.
    /// For a seal: whether its service responded.
    pub maybe_applied: bool,
    /// Index of the failed check, if a check of [`apply`](crate::Storage::apply) failed.
    pub failed_check: Option<u32>,
}

impl Error {
    /// Returns a provider error of this kind. `Unavailable`, `Timeout` and `RateLimited` are
    /// retryable.
    pub fn new(kind: ErrorKind, message: impl Into<String>) -> Self {
        let retryable =
            matches!(kind, ErrorKind::Unavailable | ErrorKind::Timeout | ErrorKind::RateLimited);
        Self { kind, message: message.into(), retryable, maybe_applied: false, failed_check: None }
    }

    /// Returns an error of the kind [`ErrorKind::ConfigInvalid`].
    pub fn config(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::ConfigInvalid, message)
    }

    /// Returns the error of a batch whose check with this index does not hold.
    pub fn check_failed(index: usize) -> Self {
        let message = "another writer has changed a checked key";
        Self { failed_check: u32::try_from(index).ok(), ..Self::new(ErrorKind::Conflict, message) }
    }

    /// Returns the error of a call that the provider does not support.
    pub fn unsupported(call: &str) -> Self {
        Self::new(ErrorKind::Unsupported, format!("{call} is not supported by this provider"))
    }

    /// Returns the error of an `open` that `skip_create_table` keeps from creating its tables.
    pub fn missing_tables(database: &str, remedy: &str) -> Self {
        let message =
            format!("{MISSING_TABLES} in {database}, and \"skip_create_table\" is set; {remedy}");
        Self::new(ErrorKind::ConfigInvalid, message)
    }

    /// Reports whether this error is [`missing_tables`](Self::missing_tables), also from a plugin file.
    pub fn is_missing_tables(&self) -> bool {
        self.message.starts_with(MISSING_TABLES)
    }

    /// Appends what the operator can do, unless the message has a remedy already. The C and WIT
    /// interfaces have no field for a remedy, so it follows the cause after a semicolon.
    #[must_use]
    pub fn or_remedy(mut self, remedy: &str) -> Self {
        if !self.message.contains("; ") {
            self.message = format!("{}; {remedy}", self.message);
        }
        self
    }

    /// Marks the error of a write that may have taken effect, or of a seal whose service responded.
    #[must_use]
    pub fn maybe_applied(mut self) -> Self {
        self.maybe_applied = true;
        self
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for Error {}
