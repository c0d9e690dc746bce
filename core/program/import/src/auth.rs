//! The converters of the auth methods.

pub(crate) mod approle;
pub(crate) mod aws;
pub(crate) mod azure;
pub(crate) mod cert;
pub(crate) mod github;
pub(crate) mod jwt;
pub(crate) mod kubernetes;
pub(crate) mod ldap;
mod lockouts;
pub(crate) mod token_params;
pub(crate) mod userpass;

use crate::{Error, Result, record::text};

/// Fields of Vault Enterprise that converters ignore. They have no effect without a rotation
/// schedule or a token audience, and a record with one of those does not move.
pub(crate) const IDLE_ENTERPRISE_FIELDS: &[&str] =
    &["disable_automated_rotation", "identity_token_ttl", "rotation_window"];

/// Checks the stored name of a user or role.
///
/// The source looks such names up in lower case, so no login reaches a record with upper-case
/// letters. The import must not make such a record usable.
fn check_name(name: &str) -> Result {
    if name.chars().any(char::is_uppercase) {
        return Err(Error::item("the source does not use a stored name with upper-case letters"));
    }
    Ok(sdk::check_name("a name", name)?)
}
