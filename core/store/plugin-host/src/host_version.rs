//! The versions of the functions that the server offers to native plugins.
//!
//! The server always uses the current version. The others let tests of a plugin simulate an older
//! or a newer server.

#[cfg(all(feature = "native", target_os = "linux"))]
use plugin_api::abi::{SrHost, struct_size};

/// Version of the table of server functions that a native plugin gets. A plugin must work with all
/// versions (rule R1 of the C header). WASM components have no such table.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum HostVersion {
    /// The table of C functions that this version of the server offers to native plugins.
    Current,
    /// The function table of an older server, which lacks the last fields.
    Older,
    /// The function table of a newer server, which has more fields.
    Newer,
}

#[cfg(all(feature = "native", target_os = "linux"))]
impl HostVersion {
    /// Size of the additional fields in the function table of a simulated newer server, in bytes.
    pub(crate) const NEWER_FIELDS_BYTES: usize = 64;

    /// Returns the `struct_size` of the server's function table for plugins.
    pub(crate) const fn table_size(self) -> u32 {
        let current = struct_size::<SrHost>();
        match self {
            Self::Current => current,
            Self::Older => std::mem::offset_of!(SrHost, worker_threads) as u32,
            Self::Newer => current + Self::NEWER_FIELDS_BYTES as u32,
        }
    }
}
