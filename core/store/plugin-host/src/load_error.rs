//! The reasons why a plugin's file cannot be loaded. Each message says what to do.

use std::io;

/// Why a plugin's file cannot be loaded.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum LoadError {
    /// The plugin file does not exist.
    #[error("the plugin file does not exist; correct \"path\" or \"plugin_directory\"")]
    Missing,
    /// The plugin file exists but cannot be read.
    #[error("the plugin file cannot be read: {0}; give the server's user read permission")]
    Unreadable(io::Error),
    /// The plugin's path leads to a folder, a device or a pipe.
    #[error("the plugin is not a regular file; correct \"path\" in its stanza")]
    NotAFile,
    /// The plugin file exceeds [`FILE_BYTES_MAX`](crate::FILE_BYTES_MAX).
    #[error(
        "the plugin file has {found} bytes, the limit is {limit}; remove its debug information"
    )]
    TooLarge {
        /// Size of the plugin file in bytes.
        found: u64,
        /// Maximum size of a plugin's file, in bytes.
        limit: u64,
    },
    /// The `plugin` stanza has no SHA-256 digest of the plugin's file.
    #[error(
        "\"sha256\" is missing; if you know where the file comes from, write sha256 = \"{found}\""
    )]
    NoDigest {
        /// Actual SHA-256 digest of the plugin's file, in hexadecimal.
        found: String,
    },
    /// The SHA-256 digest of the plugin's file differs from the digest in the `plugin` stanza.
    #[error(
        "the plugin file has the sha256 {found}, but the stanza says {wanted}; install the right \
         file, or correct \"sha256\" if you know where this file comes from"
    )]
    WrongDigest {
        /// SHA-256 digest that the `plugin` stanza expects, in hexadecimal.
        wanted: String,
        /// Actual SHA-256 digest of the plugin's file, in hexadecimal.
        found: String,
    },
    /// The plugin file has an unknown format.
    #[error("the file is neither a library (ELF) nor a WASM component; name the built plugin")]
    UnknownFormat,
    /// This server was built without the loader for the file's format.
    #[error("this server was built without support for {0} plugins; use a build that has it")]
    NoLoader(&'static str),
    /// The stanza of a native plugin has no `trust = "full"`.
    #[error(
        "a native plugin has all rights of the server; write trust = \"full\" if you trust it, or \
         use its WASM build"
    )]
    NotTrusted,
    /// The stanza of a native plugin has a grant "tcp" with `tls = true`, which has this name.
    #[error(
        "the grant \"tcp\" \"{0}\" has tls = true, but the server cannot encrypt the connections of a \
         native plugin; remove the grant and use the plugin's own TLS, or use its WASM build"
    )]
    TlsForLibrary(String),
    /// The stanza of a native library has a key grant.
    #[error(
        "the grant \"{0}\" names a key, but the server cannot sign the requests of a native plugin; \
         move the settings to the seal stanza, or use a WASM plugin"
    )]
    KeyForLibrary(String),
    /// The plugin's native library cannot be parsed.
    #[error("the library cannot be read ({0}); it may be cut off: copy or build it again")]
    Malformed(String),
    /// The plugin's native library was built for another processor architecture.
    #[error(
        "the library was built for {found}, but this machine is {wanted}; build it for {wanted}"
    )]
    WrongArchitecture {
        /// Processor architecture that the native plugin was built for.
        found: String,
        /// Processor architecture of the server's machine.
        wanted: String,
    },
    /// The plugin file is an ELF program or object file.
    #[error(
        "the plugin is a program or an object file, not a shared library; link it with -shared"
    )]
    NotALibrary,
    /// The plugin's native library has no manifest.
    #[error("the library has no manifest ({0}); build it with export! in Rust or SR_MANIFEST in C")]
    NoManifest(&'static str),
    /// The plugin's manifest cannot be parsed.
    #[error("the manifest cannot be read ({0}); correct it and build the plugin again")]
    BadManifest(String),
    /// The plugin is of another kind than its stanza says.
    #[error("the plugin provides {}, not {wanted}; correct the stanza's first label", found.join(", "))]
    WrongKind {
        /// Provider kinds that the plugin's manifest declares.
        found: Vec<String>,
        /// Provider kind that the `plugin` stanza asks for.
        wanted: String,
    },
    /// The plugin was built for another version of the C ABI or of the WIT package.
    #[error(
        "the plugin was built for {found}, but this server supports only {supported}; rebuild it \
         against {supported}, or use a server that supports {found}"
    )]
    UnsupportedContract {
        /// The contract of the plugin with its version, such as `C ABI 0.5`.
        found: String,
        /// The same contract with the version that this server supports.
        supported: String,
    },
    /// The plugin's native library does not export the entry point.
    #[error("the library does not export {0}; build it with export! in Rust or define it in C")]
    NoEntry(&'static str),
    /// The dynamic linker cannot load the plugin's native library.
    #[error(
        "the dynamic linker cannot load the library ({0}); install what is missing, or build the \
         library on this system"
    )]
    Linker(String),
    /// The process has loaded the maximum number of libraries that contain the Go runtime.
    #[error(
        "the server has loaded {0} libraries in Go, which is the limit; each reloaded version counts, \
         so restart the server"
    )]
    TooManyGoRuntimes(usize),
    /// The WASM component cannot be loaded.
    #[cfg(feature = "wasm")]
    #[error(transparent)]
    Component(Box<crate::wasm::ComponentError>),
    /// The native plugin's threads cannot be started, or its function table is missing or invalid.
    #[error("the plugin does not start ({0}); the server's log may say more")]
    Refused(String),
}

impl LoadError {
    /// Returns an example of the grant to add to the `plugin` stanza, if loading failed because of
    /// a missing grant.
    pub fn missing_grant(&self) -> Option<&str> {
        match self {
            #[cfg(feature = "wasm")]
            Self::Component(error) => match &**error {
                crate::wasm::ComponentError::NotGranted { grant, .. } => Some(grant),
                _ => None,
            },
            _ => None,
        }
    }
}

#[cfg(feature = "wasm")]
impl From<crate::wasm::ComponentError> for LoadError {
    fn from(error: crate::wasm::ComponentError) -> Self {
        Self::Component(Box::new(error))
    }
}
