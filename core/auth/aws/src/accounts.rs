//! The roles with which the server reads other accounts.

use sdk::{Collection, Error, JsonSchema, Result};
use serde::{Deserialize, Serialize};

/// The roles, by the IDs of their accounts.
pub(crate) const ACCOUNTS: Collection<AccountRole> = Collection::new("config/sts/");
/// Maximum length of an ARN or an external ID, in bytes.
const TEXT_BYTES_MAX: usize = 2048;

#[derive(Clone, Default, Deserialize, Eq, Hash, JsonSchema, PartialEq, Serialize)]
#[serde(default)]
pub(crate) struct AccountRole {
    /// ARN of the role that the server assumes in the account.
    #[schemars(extend("x-ignores-null" = true))]
    pub(crate) sts_role: String,
    /// External ID required by the role's trust policy.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) external_id: String,
}

pub(crate) fn validate(role: &mut AccountRole) -> Result<()> {
    if role.sts_role.is_empty() {
        return Err(Error::invalid("missing sts role; set sts_role to the ARN of a role"));
    }

    let longest = role.sts_role.len().max(role.external_id.len());
    sdk::check_size("sts_role and external_id", longest, TEXT_BYTES_MAX, "bytes")
}
