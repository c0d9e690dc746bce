//! Errors of requests, with a code that determines the HTTP status.

use std::{any::Any, borrow::Cow, collections::BTreeMap, fmt, num::NonZeroU32};

use codes::Reason;
use serde::{Deserialize, Serialize};

/// Result of a request handler.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// The class of a request's failure. The `api` crate maps each code to an HTTP status.
#[derive(Clone, Copy, Debug, Deserialize, Eq, Hash, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Code {
    /// The request is invalid.
    InvalidRequest,
    /// The token is missing or invalid, or its policies do not allow the request.
    PermissionDenied,
    /// The requested object does not exist.
    NotFound,
    /// No endpoint handles the path.
    UnsupportedPath,
    /// The endpoint does not support the operation.
    UnsupportedOperation,
    /// The request body exceeds the size limit.
    TooLarge,
    /// The operation does not accept the media type of the request.
    UnsupportedMediaType,
    /// A precondition of the request is not met, for example a required header is missing.
    PreconditionFailed,
    /// A rate limit is exceeded.
    RateLimited,
    /// The node is sealed or not initialized.
    Sealed,
    /// This node is not the active one.
    Standby,
    /// Another request has changed data that this request has read. The node retries the request.
    Conflict,
    /// The storage does not respond, or the node is changing its state. The client may retry.
    Unavailable,
    /// The server or its storage has failed.
    Internal,
    /// An external service, such as a database, has failed.
    Upstream,
    /// The request may have taken effect, or may still do so. Clients must not repeat it by
    /// themselves.
    Unconfirmed,
}

/// An error with a code, a text for the client and a cause for the log.
#[derive(Debug, thiserror::Error)]
#[error("{public}")]
pub struct Error {
    /// Error code that determines the HTTP status.
    pub code: Code,
    /// Meaning of the text, for programs that react to this error.
    pub reason: Reason,
    /// Faulty line of a text in the request, such as a policy.
    pub line: Option<NonZeroU32>,
    /// Error text for the client. It may be empty if the code is sufficient.
    pub public: Cow<'static, str>,
    /// Cause of the error, for the server log. Clients never see it.
    #[source]
    pub source: Option<Box<dyn std::error::Error + Send + Sync>>,
}

/// The cause of an [`Error`] about a stored entry that cannot be decrypted or read.
#[derive(Debug, thiserror::Error)]
#[error("{cause}")]
struct Damaged {
    key: String,
    #[source]
    cause: Box<dyn std::error::Error + Send + Sync>,
}

/// The parts of an error response that an external plugin chooses.
#[derive(thiserror::Error)]
#[error("a plugin has responded with status {status}")]
pub struct ErrorDetails {
    /// HTTP status that replaces the status of the error's code.
    pub status: u16,
    /// Additional HTTP headers, in the form of [`Response::headers`](crate::Response::headers).
    pub headers: BTreeMap<String, String>,
    /// The member `data` of the response body.
    pub data: Option<serde_json::Value>,
}

/// Leaves out the headers and the data, which may be secrets.
impl fmt::Debug for ErrorDetails {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl Error {
    /// Creates an error with this text for the client.
    pub fn new(code: Code, public: impl Into<Cow<'static, str>>) -> Self {
        Self { code, reason: Reason::Other, line: None, public: public.into(), source: None }
    }

    /// Sets the reason, which clients get as a stable code.
    #[must_use]
    pub fn with_reason(self, reason: Reason) -> Self {
        Self { reason, ..self }
    }

    /// Returns a copy of this error without its cause.
    #[must_use]
    pub fn without_cause(&self) -> Self {
        Self { public: self.public.clone(), source: None, ..*self }
    }

    /// Creates the error for a node that is sealed or not initialized.
    pub fn sealed() -> Self {
        Self::new(Code::Sealed, "Vault is sealed").with_reason(Reason::Sealed)
    }

    /// Creates an error for an invalid request.
    pub fn invalid(public: impl Into<Cow<'static, str>>) -> Self {
        Self::new(Code::InvalidRequest, public)
    }

    /// Creates an error whose text is a list with one item, a format that Vault clients expect for
    /// some errors.
    pub fn listed(code: Code, what: impl fmt::Display) -> Self {
        Self::new(code, format!("1 error occurred:\n\t* {what}\n\n"))
    }

    /// Creates the error for a valid token whose policies do not allow the request.
    pub fn denied() -> Self {
        Self::listed(Code::PermissionDenied, "permission denied")
            .with_reason(Reason::DeniedByPolicy)
    }

    /// Creates the error for a request without credentials that the endpoint accepts.
    pub fn no_token() -> Self {
        Self::new(Code::PermissionDenied, "permission denied").with_reason(Reason::Unauthenticated)
    }

    /// Creates the error for a token that is unknown, has ended, or may not be used from the
    /// client's address. Vault Agent logs in again when it reads the words `invalid token`.
    pub fn invalid_token() -> Self {
        let text = "2 errors occurred:\n\t* permission denied\n\t* invalid token\n\n";
        Self::new(Code::PermissionDenied, text).with_reason(Reason::InvalidToken)
    }

    /// Creates the error for a path that no endpoint handles.
    pub fn unsupported_path() -> Self {
        Self::listed(Code::UnsupportedPath, "unsupported path").with_reason(Reason::UnsupportedPath)
    }

    /// Creates the error for an operation that the endpoint does not support.
    pub fn unsupported_operation() -> Self {
        Self::listed(Code::UnsupportedOperation, "unsupported operation")
    }

    /// Creates an internal error. The cause goes to the log, and the client gets "internal error".
    pub fn internal(source: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> Self {
        Self {
            code: Code::Internal,
            reason: Reason::InternalError,
            line: None,
            public: "internal error".into(),
            source: Some(source.into()),
        }
    }

    /// Creates an internal error for failed I/O. Any client may read `problem`, so only the cause
    /// names the path.
    pub fn io(problem: &str, cause: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> Self {
        let public = format!("internal error: {problem}; the server's log has the cause");
        Self { public: public.into(), ..Self::internal(cause) }
    }

    /// Creates the error for a stored entry that cannot be decrypted or read. Clients do not see the
    /// storage key, because it can contain the names of other users' objects.
    pub fn damaged(key: &str, cause: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> Self {
        let public = "a stored entry that this request needs is damaged; an operator finds it with \
                      \"strongroom operator verify\"";
        let source = Some(Damaged { key: key.to_owned(), cause: cause.into() }.into());
        Self { source, ..Self::new(Code::Internal, public) }
    }

    /// Attaches details for the client. They replace the cause, so that all other errors stay small.
    #[must_use]
    pub fn with_details(self, details: ErrorDetails) -> Self {
        Self { source: Some(Box::new(details)), ..self }
    }

    /// Returns the details for the client. An error that wraps this error has none.
    pub fn details_mut(&mut self) -> Option<&mut ErrorDetails> {
        self.source.as_mut()?.downcast_mut::<ErrorDetails>()
    }

    /// Returns the storage key of the damaged entry that has caused this error, if there is one.
    pub fn damaged_key(&self) -> Option<&str> {
        self.chain::<Damaged>().next().map(|damaged| damaged.key.as_str())
    }

    /// Returns the result of a read, or `None` if the entry is damaged. The caller must not treat
    /// such an entry as absent if that would lift a restriction.
    pub fn unless_damaged<T>(read: Result<T>) -> Result<Option<T>> {
        match read {
            Err(error) if error.damaged_key().is_some() => Ok(None),
            read => read.map(Some),
        }
    }

    /// Creates an internal error from the payload of a panic. `context` precedes the message of the
    /// panic in the log.
    pub fn from_panic(context: &str, panic: &(dyn Any + Send)) -> Self {
        let text = panic.downcast_ref::<&str>().copied();
        let text = text.or_else(|| panic.downcast_ref::<String>().map(String::as_str));
        Self::internal(format!("{context}: {}", text.unwrap_or("no message")))
    }

    /// Reports whether this error, or any error that it wraps, is a conflict.
    ///
    /// An error type that wraps an `Error` must return it from `source`. The `transparent`
    /// attribute of thiserror hides the wrapped error.
    pub fn is_conflict(&self) -> bool {
        self.chain::<Self>().any(|error| error.code == Code::Conflict)
    }

    /// Returns the text of the error together with its cause. Clients must not see this text.
    pub fn with_cause(&self) -> String {
        match &self.source {
            Some(cause) => format!("{self}: {cause}"),
            None => self.to_string(),
        }
    }

    /// Returns the errors of type `E` among this error and its causes, the outermost first.
    pub fn chain<E: std::error::Error + 'static>(&self) -> impl Iterator<Item = &E> {
        let first: &(dyn std::error::Error + 'static) = self;
        std::iter::successors(Some(first), |error| error.source())
            .filter_map(|error| error.downcast_ref::<E>())
    }

    /// Creates an error for a temporary failure, after which the client may retry.
    pub fn unavailable(
        public: impl Into<Cow<'static, str>>,
        source: impl Into<Box<dyn std::error::Error + Send + Sync>>,
    ) -> Self {
        Self { source: Some(source.into()), ..Self::new(Code::Unavailable, public) }
    }

    /// Creates an error for a request that may have taken effect, or may still do so. The text must
    /// tell the client not to repeat the request without a check.
    pub fn unconfirmed(
        public: impl Into<Cow<'static, str>>,
        source: impl Into<Box<dyn std::error::Error + Send + Sync>>,
    ) -> Self {
        Self { source: Some(source.into()), ..Self::new(Code::Unconfirmed, public) }
    }
}
