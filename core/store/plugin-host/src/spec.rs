//! Types that describe a plugin: its stanza, grants and limits, and the loaded provider.

use std::{fmt, path::PathBuf, sync::Arc, time::Duration};

use plugin_api::{Manifest, Provider, bounded, digest};

use crate::{KeyGrant, ProviderKind, ReportSummary, instances::InstanceCounts};

/// A `plugin` stanza.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct PluginSpec {
    /// Kind of provider that the plugin implements: storage, HA lock or seal.
    pub kind: ProviderKind,
    /// Name under which other stanzas use the plugin.
    pub name: String,
    /// Path of the plugin file.
    pub path: PathBuf,
    /// Expected SHA-256 digest of the plugin's file. Without it, the plugin is not loaded.
    pub sha256: Option<[u8; 32]>,
    /// Whether the stanza has `trust = "full"`, which native plugins require.
    pub trust_full: bool,
    /// Path of a conformance report, written by `strongroom plugin test -report`.
    pub report: Option<PathBuf>,
    /// Folder for the compiled code of WASM components. Without it, they are compiled at each
    /// start.
    pub code_cache: Option<PathBuf>,
    /// Resources that a sandboxed plugin may use.
    pub grants: Vec<SandboxGrant>,
    /// Limits on the plugin's memory, time and log lines.
    pub limits: PluginLimits,
}

impl PluginSpec {
    /// Returns a digest of the TLS files that grants name. These files can change without a change
    /// of the stanza, and a reload must notice that.
    pub(crate) fn tls_digest(&self) -> [u8; 32] {
        let mut file_digests = Vec::new();
        for tls in self.grants.iter().filter_map(SandboxGrant::tls_files) {
            let client = tls.client.iter().flat_map(|(certificate, key)| [certificate, key]);
            for path in tls.ca_file.iter().chain(client) {
                // An unreadable file is reported when the plugin is loaded.
                let content = bounded::read_file(path, bounded::FILE_BYTES_MAX);
                file_digests.extend(digest::sha256(&content.unwrap_or_default()));
            }
        }

        digest::sha256(&file_digests)
    }
}

/// A resource outside the sandbox that a plugin may use.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum SandboxGrant {
    /// Allows a sandboxed plugin to send HTTP requests.
    Http {
        /// Name of the plugin's HTTP grant.
        name: String,
        /// Origins that the plugin may send requests to, such as `https://kms.example.com:8443`.
        origins: Vec<String>,
        /// HTTP methods that the plugin may use, such as `GET`. Empty allows all methods.
        methods: Vec<String>,
        /// TLS settings of the plugin's HTTPS connections.
        tls: GrantTls,
    },
    /// Allows a sandboxed plugin to open TCP connections to one address.
    Tcp {
        /// Name of the plugin's TCP grant.
        name: String,
        /// Address that the plugin may connect to, as `host:port`.
        address: String,
        /// Settings with which the server encrypts the connections. Without them, the server passes
        /// the plugin's bytes unchanged.
        tls: Option<TcpTls>,
    },
    /// Allows a sandboxed plugin to access a folder.
    Dir {
        /// Path of the granted folder inside the plugin's sandbox.
        name: String,
        /// Path on the server of the folder that is granted to the plugin.
        path: PathBuf,
        /// Whether the plugin may write to the folder.
        writable: bool,
    },
    /// Allows a sandboxed plugin to read an environment variable of the server.
    Env {
        /// Name of the environment variable that the plugin may read.
        variable: String,
    },
    /// Allows a sandboxed plugin to use one key in a cloud, with the credentials of the server.
    Key(KeyGrant),
}

impl SandboxGrant {
    fn tls_files(&self) -> Option<&GrantTls> {
        match self {
            Self::Http { tls, .. } => Some(tls),
            Self::Tcp { tls, .. } => tls.as_ref().map(|tls| &tls.files),
            Self::Dir { .. } | Self::Env { .. } | Self::Key(_) => None,
        }
    }
}

/// TLS settings of a plugin's `tcp` grant.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct TcpTls {
    /// Name or IP address that the certificate of the service must have. The default is the host of
    /// the grant's address.
    pub server_name: Option<String>,
    /// Trusted authorities and the client certificate.
    pub files: GrantTls,
}

impl TcpTls {
    /// Returns the name that the certificate must have, for a grant with this `host:port`.
    pub fn verified_name<'a>(&'a self, address: &'a str) -> &'a str {
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        self.server_name.as_deref().unwrap_or(host).trim_matches(['[', ']']).trim_end_matches('.')
    }
}

/// TLS files of a plugin's `http` or `tcp` grant. New connections use their current content.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct GrantTls {
    /// File with the certificate authorities that the plugin's connections trust. Without this
    /// file, those of the system are trusted.
    pub ca_file: Option<PathBuf>,
    /// Files with the client certificate chain and private key for the plugin's connections.
    pub client: Option<(PathBuf, PathBuf)>,
}

/// Limits on a plugin's memory, instances, call time and log lines.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct PluginLimits {
    /// Maximum memory of one plugin instance, in bytes. Applies to sandboxed plugins.
    pub memory_bytes: u64,
    /// Maximum duration of a plugin call, even if its deadline is later.
    pub call_time: Duration,
    /// Maximum number of bytes that a sandboxed plugin passes to the server in one result or call.
    /// This is not a limit on computing time, which `call_time` limits.
    pub fuel: u64,
    /// Maximum number of instances of a sandboxed plugin. A plugin that is not shareable has one.
    pub instances: usize,
    /// Maximum number of the plugin's log lines per second. Further lines are counted and dropped.
    pub log_lines_per_second: u32,
}

/// A plugin that was loaded from a file, with its provider and manifest.
#[derive(Clone)]
pub struct LoadedPlugin {
    /// The provider that the loaded plugin implements. It is not open yet.
    pub provider: Arc<dyn Provider>,
    /// Manifest of the loaded plugin.
    pub manifest: Manifest,
    /// SHA-256 digest of the plugin's file as it was loaded.
    pub digest: [u8; 32],
    /// Whether the plugin was loaded as a native library or as a WASM component.
    pub loader: Loader,
    /// Whether the file exports `open_existing`. Otherwise that method calls `open`.
    pub has_open_existing: bool,
    /// Conformance report of the plugin, if the stanza names one.
    pub report: Option<ReportSummary>,
    /// Result of [`PluginSpec::tls_digest`] when the plugin was loaded.
    pub(crate) tls_digest: [u8; 32],
    pub(crate) instances: Arc<dyn InstanceCounts>,
}

/// The way a plugin is loaded.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Loader {
    /// Native library with a C ABI, without isolation.
    Native,
    /// WASM component in a sandbox.
    Wasm,
}

impl Default for PluginLimits {
    fn default() -> Self {
        Self {
            memory_bytes: 256 << 20,
            call_time: Duration::from_secs(30),
            fuel: 64 << 20,
            instances: 4,
            log_lines_per_second: 100,
        }
    }
}

impl fmt::Debug for LoadedPlugin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LoadedPlugin")
            .field("manifest", &self.manifest)
            .field("digest", &hex::encode(self.digest))
            .field("loader", &self.loader)
            .finish_non_exhaustive()
    }
}

impl fmt::Display for Loader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Native => "native",
            Self::Wasm => "wasm",
        })
    }
}
