//! Start options of a server that do not come from its configuration files.

use std::path::PathBuf;

use config::{LogFileSettings, LogFormat, LogLevel};
use plugin_host::Catalog;

/// Options for starting a server with [`run`](crate::run).
pub struct ServerOptions {
    /// The commit from which the program was built.
    pub commit: &'static str,
    /// The providers that are linked into the program.
    pub providers: Catalog,
    /// Configuration files, and folders of them. If there are none, `STRONGROOM_CONFIG_PATH` names
    /// one.
    pub config: Vec<PathBuf>,
    /// Log level; overrides the configuration.
    pub log_level: Option<LogLevel>,
    /// Log format; overrides the configuration.
    pub log_format: Option<LogFormat>,
    /// Settings of the log file; each overrides the configuration.
    pub log_file: LogFileSettings,
    /// Whether log lines in the standard format are coloured.
    pub log_colours: bool,
    /// Whether work on other systems waits until an operator releases it.
    pub holds_work: bool,
    /// Whether the server stays sealed, and only lets the key holders repair its entries.
    pub is_recovery: bool,
    /// Options of a development server; `None` for any other server.
    pub dev: Option<DevOptions>,
    /// Folder of this server if it is a node of a development cluster. The server ends with this
    /// cluster, and takes only its log settings from environment variables.
    pub dev_node: Option<PathBuf>,
}

/// Options of a development server.
pub struct DevOptions {
    /// ID of the development server's root token; random if not set.
    pub root_token: Option<String>,
    /// Host and port of the development server's listener.
    pub listen_address: String,
    /// Secrets engine that the development server mounts at `secret/`.
    pub kv: DevKv,
    /// Whether the development server uses TLS, and where its certificate is.
    pub tls: DevTls,
    /// Further host names and IP addresses for the certificate.
    pub tls_names: Vec<String>,
    /// Directory whose binaries the development server registers as Vault plugins.
    pub plugin_dir: Option<PathBuf>,
    /// Configuration files, and folders of them, that add to the generated configuration.
    pub config: Vec<PathBuf>,
}

/// TLS certificate of a development server.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum DevTls {
    /// The development server's listener speaks plain HTTP.
    Off,
    /// The development server's TLS certificate is in a temporary folder, which is removed when the
    /// server stops.
    Temporary,
    /// The development server's TLS certificate is in this folder.
    Folder(PathBuf),
}

/// Secrets engine that a development server mounts at `secret/`.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum DevKv {
    /// The development server mounts nothing at `secret/`.
    None,
    /// The development server mounts KV version 1 at `secret/`.
    Version1,
    /// The development server mounts KV version 2 at `secret/`.
    Version2,
}
