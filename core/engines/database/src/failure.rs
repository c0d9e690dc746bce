//! Failed calls of a database, and their error texts without passwords.

use sdk::{Code, Error};

/// Length of the shortest part of a password that an error text must not contain.
const REVEALING_CHARS: usize = 6;

/// Maximum number of characters of a database's error text that are passed on.
const MESSAGE_CHARS_MAX: usize = 500;

/// The result of a call of a database.
pub(crate) type Answer<T> = Result<T, Failure>;

/// A failed call of a database. The text may quote a secret until [`without`](Self::without) has
/// removed it.
pub(crate) struct Failure {
    pub(crate) kind: FailureKind,
    pub(crate) text: String,
}

#[derive(Clone, Copy, Eq, PartialEq)]
pub(crate) enum FailureKind {
    /// The database refuses the user or the password.
    Login,
    /// The database refuses a statement, and would do so again.
    Statement,
    /// The database cannot be reached, or has a transient problem.
    Unavailable,
}

impl Failure {
    pub(crate) fn unavailable(text: impl Into<String>) -> Self {
        Self { kind: FailureKind::Unavailable, text: text.into() }
    }

    /// Describes a failure of the network or of TLS by its innermost cause.
    pub(crate) fn of_transport(error: &(dyn std::error::Error + 'static)) -> Self {
        let causes = std::iter::successors(Some(error), |error| error.source());
        let innermost = || causes.last().unwrap_or(error).to_string();
        Self::unavailable(tls::explain(error).unwrap_or_else(innermost))
    }

    /// Cuts the text where it quotes a secret. Databases quote parts of a wrong statement.
    pub(crate) fn without(mut self, secret: &str) -> Self {
        let letters: Vec<char> = secret.chars().collect();
        let parts = letters.windows(letters.len().clamp(1, REVEALING_CHARS));
        let starts = parts.filter_map(|part| self.text.find(&String::from_iter(part)));
        if let Some(start) = starts.min() {
            self.text.replace_range(start.., "[password]");
        }
        self
    }

    /// Returns the error for the client and the log. `context` says what has failed.
    pub(crate) fn into_error(self, context: &str) -> Error {
        let letters = self.text.chars().take(MESSAGE_CHARS_MAX);
        let text: String = letters.map(|it| if it.is_control() { ' ' } else { it }).collect();
        Error::new(Code::Upstream, format!("{context}: {text}"))
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self::unavailable(error.public)
    }
}

/// A failed change of a user.
pub(crate) struct FailedChange {
    pub(crate) error: Error,
    /// Whether the database or its plugin has answered with a rejection. Otherwise the change has not
    /// arrived, or its outcome is unknown.
    pub(crate) is_rejection: bool,
}

impl From<Error> for FailedChange {
    fn from(error: Error) -> Self {
        Self { error, is_rejection: false }
    }
}

/// Logs a failed step of a revocation, which goes on with its other steps. `verb` follows "cannot".
pub(crate) fn log_step(result: Answer<()>, verb: &str, user: &str) {
    if let Err(failure) = result {
        let error =
            failure.into_error(&format!("cannot {verb} the revoked database user {user:?}"));
        tracing::warn!("{error}; check the privileges of the connection's user");
    }
}
