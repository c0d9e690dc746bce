//! Settings that several providers declare.

use plugin_api::settings::{Setting, asked, optional};

/// The trusted certificate authorities.
pub const CA_FILE: Setting =
    optional("tls_ca_file", "A CA file to use instead of the system trust store.");
/// The ID of an AWS access key.
pub const ACCESS_KEY: Setting =
    asked("access_key", "An access key ID; none is needed if the machine has a role.").secret();
/// The secret of an AWS access key.
pub const SECRET_KEY: Setting =
    asked("secret_key", "The secret access key, or env://NAME or file://PATH.").secret();
/// The session token of an AWS access key.
pub const SESSION_TOKEN: Setting =
    optional("session_token", "The session token of a temporary access key.").secret();
