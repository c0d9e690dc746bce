//! The version of the C ABI that a plugin was built for.

use plugin_api::{
    Manifest,
    abi::{ABI_MAJOR, ABI_MINOR},
};

/// A version of the C ABI. The derived order relies on `major` being the first field.
#[derive(Clone, Copy, Eq, Ord, PartialEq, PartialOrd)]
pub(super) struct AbiVersion {
    pub(super) major: u16,
    pub(super) minor: u16,
}

impl AbiVersion {
    /// The version of this server.
    pub(super) const CURRENT: Self = Self { major: ABI_MAJOR, minor: ABI_MINOR };

    /// Parses the version in a plugin's manifest. Returns `None` if it is missing or malformed.
    pub(super) fn of_manifest(manifest: &Manifest) -> Option<Self> {
        let (major, minor) = manifest.abi.as_deref()?.split_once('.')?;
        Some(Self { major: major.parse().ok()?, minor: minor.parse().ok()? })
    }
}
