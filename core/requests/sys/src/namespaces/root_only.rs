//! The endpoints below `sys/` that exist only in the root namespace.
//!
//! The list names the endpoints that all namespaces have. So a new endpoint is not open to tenants
//! by accident.

use logical::{Error, Result};

/// Paths below `sys/` that exist in all namespaces, each with the paths below it.
const FAMILIES: &[&str] = &[
    "auth",
    "capabilities",
    "capabilities-accessor",
    "capabilities-self",
    "internal/counters",
    "internal/specs/openapi",
    "internal/ui",
    "kv",
    "leases",
    "locked-users",
    "mfa/validate",
    "mounts",
    "namespaces",
    "plugins/reload/backend",
    "policies",
    "policy",
    "remount",
    "renew",
    "revoke",
    "revoke-force",
    "revoke-prefix",
    "tools",
    "version-history",
    "wrapping",
];

/// Single paths below `sys/` that exist in all namespaces. The empty one has the help of the mount.
const PATHS: &[&str] = &["", "ha-status", "storage/raft/snapshot-recover"];

/// First segments of the paths that control the server itself. Their error has another text.
const OF_SERVER: &[&str] = &[
    "generate-recovery-token",
    "generate-root",
    "health",
    "in-flight-req",
    "init",
    "metrics",
    "pprof",
    "raw",
    "rekey",
    "rekey-recovery-key",
    "seal",
    "step-down",
    "storage",
    "unseal",
];

/// Checks that a path exists in the namespaces other than the root.
pub fn check_path_in_namespace(path: &str) -> Result<()> {
    let Some(path) = path.strip_prefix("sys/") else { return Ok(()) };
    let is_below = |rest: &str| rest.is_empty() || rest.starts_with('/');
    if PATHS.contains(&path)
        || FAMILIES.iter().any(|it| path.strip_prefix(it).is_some_and(is_below))
    {
        return Ok(());
    }
    Err(Error::invalid(match OF_SERVER.contains(&path.split('/').next().unwrap_or_default()) {
        true => "operation unavailable in namespaces",
        false => "operation only available in root namespace",
    }))
}
