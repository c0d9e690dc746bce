//! The error type of CLI commands.

/// The result of a CLI command or of a part of it.
pub type Outcome<T = ()> = Result<T, Failure>;

/// Reason why a command stops early.
#[derive(Debug, Eq, PartialEq)]
pub enum Failure {
    /// Error on this machine, such as a wrong flag: exit code 1.
    Local(String),
    /// Error response of the server, or no connection: exit code 2.
    Remote(String),
    /// The command has printed everything, and ends with this exit code.
    Exit(u8),
}

impl From<server::Error> for Failure {
    fn from(error: server::Error) -> Self {
        Self::Local(error.to_string())
    }
}

impl Failure {
    /// Creates a command failure with a local cause.
    pub fn local(text: impl Into<String>) -> Self {
        Self::Local(text.into())
    }

    /// Creates a local failure with the text of an error.
    pub fn of(error: impl std::fmt::Display) -> Self {
        Self::Local(error.to_string())
    }

    /// Creates the error for a CLI command that failed because of the server.
    pub fn remote(text: impl Into<String>) -> Self {
        Self::Remote(text.into())
    }

    /// Creates an error from a failed request. `context` begins the message, unless it is empty.
    pub fn request(context: &str, error: &client::Error) -> Self {
        let text = match error {
            client::Error::Settings(text) => return Self::Local(text.clone()),
            _ if context.is_empty() => error.to_string(),
            _ => format!("{context}: {error}"),
        };
        match error.reason() {
            // The server hides the cause, which may be an outage such as that of the audit log.
            client::Reason::InternalError => Self::Remote(format!(
                "{}\n\nRead the server's log, and run \"strongroom status\" to check for an outage.",
                text.trim_end()
            )),
            _ => Self::Remote(text),
        }
    }

    /// Returns the exit code of the process.
    pub fn code(&self) -> u8 {
        match self {
            Self::Local(_) => 1,
            Self::Remote(_) => 2,
            Self::Exit(code) => *code,
        }
    }

    /// Returns the command's error message to print, if there is one.
    pub fn text(&self) -> Option<&str> {
        match self {
            Self::Local(text) | Self::Remote(text) => Some(text),
            Self::Exit(_) => None,
        }
    }
}
