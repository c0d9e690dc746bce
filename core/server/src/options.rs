//! Options of a server that its configuration does not contain.

use std::path::PathBuf;

use config::{LogFormat, LogLevel};

/// Options of [`run`](crate::run).
pub struct ServerOptions {
    /// Configuration files, and folders of them. If there are none, `STRONGROOM_CONFIG_PATH` names
    /// one.
    pub config: Vec<PathBuf>,
    /// Log level; overrides the configuration.
    pub log_level: Option<LogLevel>,
    /// Log format; overrides the configuration.
    pub log_format: Option<LogFormat>,
    /// Whether log lines in the standard format are coloured.
    pub log_colours: bool,
    /// Options of a development server; `None` for any other server.
    pub dev: Option<DevOptions>,
}

/// Options of a development server.
pub struct DevOptions {
    /// ID of the root token; random if not set.
    pub root_token: Option<String>,
    /// Host and port of the listener.
    pub listen_address: String,
    /// Secrets engine at `secret/`.
    pub kv: DevKv,
    /// TLS of the listener.
    pub tls: DevTls,
}

/// TLS certificate of a development server.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum DevTls {
    /// The listener speaks plain HTTP.
    Off,
    /// The certificate is in a temporary folder, which is removed when the server stops.
    Temporary,
    /// The certificate is in this folder.
    Folder(PathBuf),
}

/// Secrets engine that a development server mounts at `secret/`.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum DevKv {
    /// Nothing is mounted.
    None,
    /// Key-value secrets, version 1.
    Version1,
    /// Key-value secrets, version 2.
    Version2,
}
