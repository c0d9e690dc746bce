//! The rejection of a rotation that would lock out another user of its credential.

use logical::{Error, SimilarMount};

/// Returns the error for a rotation that would lock out the record at `path` of a mount. `account`
/// is what they share, such as `database user`.
///
/// Only the log names another mount, because the caller may not be allowed to see it.
pub fn locked_out(mount: &SimilarMount<'_>, path: &str, account: &str) -> Error {
    let record = if mount.is_own {
        path
    } else {
        tracing::warn!(
            locked_out = format!("{}{path}", mount.path),
            "rejected a rotation that would lock out another mount; give each its own {account}"
        );
        "another mount, which the server log names"
    };

    Error::invalid(format!(
        "the rotation would lock out {record}, because both use the same {account}; give each its \
         own {account}, or delete one of them"
    ))
}
