//! The list of all endpoints below `sys/`, and those that need the [`Node`](crate::Node) itself.

pub(crate) mod in_flight;
mod replication;
pub(crate) mod take_over;

use logical::{Flag, Result};
use sys::Endpoints;

/// All endpoints below `sys/`.
pub(crate) static ENDPOINTS: Endpoints = Endpoints::new(&[
    backup::endpoints::routes,
    supervision::endpoints::routes,
    in_flight::routes,
    take_over::routes,
    replication::routes,
]);

/// Reports whether a full path leads to an endpoint of `sys/` or `auth/token/` that has a flag.
#[inline]
pub fn has_flag(path: &str, flag: Flag) -> bool {
    ENDPOINTS.has_flag(path, flag)
}

/// Checks that a path exists in the namespaces other than the root.
pub fn check_path_in_namespace(path: &str) -> Result<()> {
    ENDPOINTS.check_path_in_namespace(path)
}
