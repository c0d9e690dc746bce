//! Errors of loading a configuration. Each names the file and says what to write instead.

use std::{fmt, io, slice, sync::Arc};

use crate::limits::{FILES_MAX, SEALS_MAX};

/// Result of loading a configuration.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Position of a setting in the configuration files.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Location {
    /// Path of the configuration file, or `environment`.
    pub file: Arc<str>,
    /// Line number, from 1; 0 if the setting does not come from a file.
    pub line: u32,
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.line {
            0 => f.write_str(&self.file),
            line => write!(f, "{}:{line}", self.file),
        }
    }
}

/// Reason why a configuration cannot be loaded.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// Neither `-config` nor the environment names a configuration file.
    #[error("Must specify at least one config path using -config")]
    NoPaths,
    /// A configuration file or folder cannot be read.
    #[error("error loading configuration from {file}: {source}")]
    Read {
        /// Path of the configuration file or folder that cannot be read.
        file: String,
        /// Error of the operating system from reading the configuration.
        source: io::Error,
    },
    /// A configuration file is not text.
    #[error("error loading configuration from {file}: {cause}")]
    Encoding {
        /// Path of the configuration file that is not text.
        file: String,
        /// Line of the file that cannot be decoded.
        cause: plugin_api::text::EncodingError,
    },
    /// The check of file permissions is on, and a file or folder has another owner or mode.
    #[error(
        "the check of file permissions (ENABLE_FILE_PERMISSIONS_CHECK or plugin_file_*) failed: {file} {problem}"
    )]
    Permissions {
        /// Path of the file or folder with the wrong owner or mode.
        file: String,
        /// Owner or mode of the file, and the remedy.
        problem: String,
    },
    /// The paths are folders that hold no configuration file.
    #[error("error loading configuration from {0}: no file in it ends in .hcl or .json")]
    NoFiles(String),
    /// A folder holds more than [`FILES_MAX`] configuration files.
    #[error("error loading configuration from {0}: more than {FILES_MAX} files")]
    TooManyFiles(String),
    /// A file is neither HCL nor JSON, or a stanza has the wrong number of labels.
    #[error("error loading configuration from {file}: {cause}")]
    Syntax {
        /// Path of the configuration file with the syntax error.
        file: String,
        /// Error of the HCL parser, with line and column.
        cause: hcl::Error,
    },
    /// A setting has an invalid value.
    #[error("{location}: {key}: {problem}")]
    Setting {
        /// Position of the invalid setting in the configuration.
        location: Location,
        /// Key of the invalid setting in the configuration.
        key: String,
        /// Explanation of why the setting is invalid, and of the valid values.
        problem: String,
    },
    /// A stanza that may exist once exists twice.
    #[error("{location}: a second {stanza} stanza (the first is at {first}): keep one of them")]
    Duplicate {
        /// Position of the second of the duplicate stanzas in the configuration.
        location: Location,
        /// Position of the first of the duplicate stanzas in the configuration.
        first: Location,
        /// Key of the stanza that the configuration contains twice.
        stanza: &'static str,
    },
    /// The configuration has more than [`SEALS_MAX`] seal stanzas.
    #[error("{0}: more than {SEALS_MAX} seal stanzas: remove one")]
    TooManySeals(Location),
    /// The configuration has no storage stanza.
    #[error(
        "no storage stanza in {0}: add one, such as storage \"file\" {{ path = \"/var/lib/strongroom\" }}"
    )]
    NoStorage(String),
    /// A listener uses TLS, but has no certificate or no private key.
    #[error(
        "{location}: listener: TLS is on, but {missing} is not set: set tls_cert_file and tls_key_file, or tls_disable = true"
    )]
    NoCertificate {
        /// Position of the listener stanza that lacks a TLS certificate or key.
        location: Location,
        /// Name of the TLS setting that the listener stanza lacks.
        missing: &'static str,
    },
    /// The configuration has several problems. The message has one line for each.
    #[error("{}", .0.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n"))]
    Several(Vec<Self>),
}

impl Error {
    /// Returns the single problems of which this error consists.
    pub fn problems(&self) -> &[Self] {
        match self {
            Self::Several(problems) => problems,
            single => slice::from_ref(single),
        }
    }
}
