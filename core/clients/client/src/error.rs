//! Errors of the client. Their texts equal those of the Vault client, because scripts parse them.

#[cfg(test)]
mod tests;

use std::fmt;

use codes::Reason;
use http::{Method, StatusCode};

/// Result of a call of the API client.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Error of a call of the API client.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A setting is invalid, or a file that it names cannot be used. Nothing was sent.
    #[error("{0}")]
    Settings(String),
    /// The server sent no complete response.
    #[error("{} \"{url}\": {reason}", verb(method))]
    Transport {
        /// HTTP method of the request that got no complete response.
        method: Method,
        /// URL of the request that got no complete response.
        url: String,
        /// Kind of the failure, for programs that react to it.
        kind: TransportKind,
        /// Reason why sending the request, following a redirect or reading the response failed.
        reason: String,
    },
    /// The server responded with an error status.
    #[error("{0}")]
    Api(Box<ApiError>),
    /// The server responded with success, but the body does not have the expected fields.
    #[error("unexpected response from {url}: {reason}")]
    UnexpectedBody {
        /// URL of the request whose response has an unexpected body.
        url: String,
        /// Error of the JSON parser for the unexpected response body.
        reason: String,
    },
}

/// The way in which a request has failed to get a response.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum TransportKind {
    /// Nothing listens at the address, so the request was not sent.
    Refused,
    /// The other side has closed the connection before the response began.
    Closed,
    /// One side has rejected the other in the TLS handshake.
    Untrusted,
    /// Any other failure, such as a timeout.
    Other,
}

impl Error {
    /// Returns the kind of the failure, if the server sent no complete response.
    pub fn transport_kind(&self) -> Option<TransportKind> {
        if let Self::Transport { kind, .. } = self { Some(*kind) } else { None }
    }

    /// Returns the cause without the description of the request that precedes a server's messages.
    pub fn summary(&self) -> String {
        match (self.status(), self.errors()) {
            (Some(status), []) => format!("status {status}"),
            (Some(_), errors) => errors.join(", "),
            (None, _) => self.to_string(),
        }
    }

    /// Returns the HTTP status, if the server responded with an error.
    pub fn status(&self) -> Option<StatusCode> {
        match self {
            Self::Api(error) => Some(error.status),
            Self::Settings(_) | Self::Transport { .. } | Self::UnexpectedBody { .. } => None,
        }
    }

    /// Returns the meaning of the server's error messages.
    pub fn reason(&self) -> Reason {
        if let Self::Api(error) = self { error.reason } else { Reason::Other }
    }

    /// Returns the error messages of the server's response.
    pub fn errors(&self) -> &[String] {
        match self {
            Self::Api(error) => error.errors.as_deref().unwrap_or_default(),
            Self::Settings(_) | Self::Transport { .. } | Self::UnexpectedBody { .. } => &[],
        }
    }
}

/// Response with an error status.
#[derive(Clone, Debug)]
pub struct ApiError {
    /// HTTP method of the request that the server answered with an error.
    pub method: Method,
    /// URL that sent the error response.
    pub url: String,
    /// Namespace of the request that the server answered with an error.
    pub namespace: String,
    /// HTTP status of the server's error response.
    pub status: StatusCode,
    /// Meaning of the error messages.
    pub reason: Reason,
    /// Error messages; `None` if the body has no JSON list `errors`.
    pub errors: Option<Vec<String>>,
    /// Body of the server's error response.
    pub raw: String,
}

impl fmt::Display for ApiError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Error making API request.\n\n")?;
        if !self.namespace.is_empty() {
            writeln!(f, "Namespace: {}", self.namespace)?;
        }
        writeln!(f, "URL: {} {}", self.method, self.url)?;
        let code = self.status.as_u16();
        match &self.errors {
            Some(errors) => {
                writeln!(f, "Code: {code}. Errors:")?;
                errors.iter().try_for_each(|error| write!(f, "\n* {error}"))
            }
            None => write!(f, "Code: {code}. Raw Message:\n\n{}", self.raw),
        }
    }
}

impl std::error::Error for ApiError {}

/// Returns the HTTP method in the spelling of Go's error messages, for example `Get`.
fn verb(method: &Method) -> String {
    let mut letters = method.as_str().chars();
    let first = letters.next().into_iter();
    first.chain(letters.flat_map(char::to_lowercase)).collect()
}
