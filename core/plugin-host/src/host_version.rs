//! The versions of the functions that the server offers to native plugins.

#[cfg(feature = "native")]
use plugin_api::abi::{SrHost, struct_size};

/// The version of the host table that a native plugin gets. A plugin must work with all of them (rule R1
/// of the C header). Components have no host table.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum HostVersion {
    /// The table of C functions that this version of the server offers to native plugins.
    Ours,
    /// The function table of an older server, which lacks the last fields.
    Older,
    /// Native plugins get the function table of a newer server, which has more fields.
    Newer,
}

#[cfg(feature = "native")]
impl HostVersion {
    /// Size of the additional fields in the function table of a simulated newer server, in bytes.
    pub(crate) const MORE: usize = 64;

    /// Returns the `struct_size` of the server's function table for plugins.
    pub(crate) const fn knows(self) -> u32 {
        let ours = struct_size::<SrHost>();
        match self {
            Self::Ours => ours,
            Self::Older => std::mem::offset_of!(SrHost, worker_threads) as u32,
            Self::Newer => ours + Self::MORE as u32,
        }
    }
}
