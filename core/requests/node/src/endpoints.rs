//! The list of the crates that declare endpoints below `sys/`.

use logical::{Flag, Result};
use sys::Endpoints;

/// All endpoints below `sys/`.
pub(crate) static ENDPOINTS: Endpoints = Endpoints::new(&[]);

/// Reports whether a full path leads to an endpoint of `sys/` or `auth/token/` that has a flag.
#[inline]
pub fn has_flag(path: &str, flag: Flag) -> bool {
    ENDPOINTS.has_flag(path, flag)
}

/// Checks that a path exists in the namespaces other than the root.
pub fn check_path_in_namespace(path: &str) -> Result<()> {
    ENDPOINTS.check_path_in_namespace(path)
}
