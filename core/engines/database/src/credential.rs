//! The settings for new passwords, which dynamic and static roles share.

use std::collections::BTreeMap;

use sdk::{Error, JsonSchema, Result};
use serde::{Deserialize, Serialize};

use crate::connection::Connection;

/// The settings for new passwords, which both kinds of roles have.
#[derive(Clone, Default, Deserialize, JsonSchema, Serialize)]
#[serde(default)]
pub(crate) struct Credential {
    /// Credential type. Only "password" is supported.
    credential_type: String,
    /// Credential settings. "password_policy" overrides the connection's password policy.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    credential_config: BTreeMap<String, String>,
}

impl Credential {
    /// Checks the settings, and adds the default type.
    pub(crate) fn validate(&mut self) -> Result<()> {
        if !matches!(self.credential_type.as_str(), "" | "password") {
            return Err(Error::invalid(
                "unsupported credential_type; this server supports only \"password\"",
            ));
        }
        "password".clone_into(&mut self.credential_type);

        if self.credential_config.keys().any(|key| key != "password_policy") {
            return Err(Error::invalid("credential_config can have only \"password_policy\""));
        }
        Ok(())
    }

    /// Returns the name of the password policy, or an empty text.
    pub(crate) fn policy<'a>(&'a self, connection: &'a Connection) -> &'a str {
        let own = self.credential_config.get("password_policy").filter(|name| !name.is_empty());
        own.unwrap_or(&connection.settings.password_policy)
    }
}
