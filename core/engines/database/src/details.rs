//! The parameters with which a connection logs in: its address, its account and its TLS settings.

use std::time::Duration;

use sdk::{DurationText, Error, JsonSchema, Result, Sensitive, trim};
use serde::{Deserialize, Serialize};

/// The parameters that Vault passes to its plugins. A response has only those that were written.
#[derive(Clone, Default, Deserialize, JsonSchema, PartialEq, Serialize)]
#[serde(default)]
pub(crate) struct Details {
    /// Connection string, with optional {{username}} and {{password}} placeholders.
    #[serde(skip_serializing_if = "String::is_empty")]
    #[schemars(extend("x-ignores-null" = true))]
    pub(crate) connection_url: String,
    /// Root username, used to manage database users.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-ignores-null" = true))]
    pub(crate) username: Option<String>,
    /// Password for the root user.
    #[serde(skip_serializing_if = "is_unset")]
    pub(crate) password: Sensitive,
    /// Template for dynamic usernames.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-ignores-null" = true))]
    pub(crate) username_template: Option<String>,
    /// Maximum number of open connections. 0 means 4.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) max_open_connections: Option<i64>,
    /// Maximum number of idle connections. 0 means all, and a negative number means none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) max_idle_connections: Option<i64>,
    /// Maximum time a connection may be reused. 0 means no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) max_connection_lifetime: Option<DurationText>,
    /// Has no effect, because the username and the password never need escaping.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) disable_escaping: Option<bool>,
    /// With "scram-sha-256", PostgreSQL gets a hash for each {{password}}, and with "password"
    /// the password itself. By default, a new connection sends hashes if the statements use
    /// {{password}} only as the password of a role.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-ignores-null" = true))]
    pub(crate) password_authentication: Option<String>,
    /// CA certificates used to verify the database server, in PEM format.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-ignores-null" = true))]
    pub(crate) tls_ca: Option<String>,
    /// Client certificate, in PEM format.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-ignores-null" = true))]
    pub(crate) tls_certificate: Option<String>,
    /// Private key of tls_certificate, in PEM format.
    #[serde(skip_serializing_if = "is_unset")]
    #[schemars(extend("x-ignores-null" = true))]
    pub(crate) private_key: Sensitive,
    /// Client certificate and its private key combined, in PEM format.
    #[serde(skip_serializing_if = "is_unset")]
    #[schemars(extend("x-ignores-null" = true))]
    pub(crate) tls_certificate_key: Sensitive,
    /// Name to verify in the MySQL server's certificate, instead of the host.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-ignores-null" = true))]
    pub(crate) tls_server_name: Option<String>,
    /// Whether to skip verification of the MySQL server's certificate.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) tls_skip_verify: Option<bool>,
}

/// The texts in PEM format that contain a client certificate and its key.
pub(crate) struct IdentityPem<'a> {
    pub(crate) chain: &'a str,
    key: &'a str,
}

impl Details {
    /// Returns `max_connection_lifetime`.
    pub(crate) fn lifetime(&self) -> Result<Duration> {
        let seconds = match &self.max_connection_lifetime {
            Some(DurationText(text)) if !text.is_empty() => logical::duration::seconds(text)
                .map_err(|_| {
                    Error::invalid("max_connection_lifetime must be a duration like 30m")
                })?,
            _ => 0,
        };
        Ok(if seconds > 0 { Duration::from_secs(seconds.unsigned_abs()) } else { Duration::MAX })
    }

    /// Reports whether PostgreSQL gets hashes instead of passwords.
    pub(crate) fn hashes_passwords(&self) -> Result<bool> {
        match given(&self.password_authentication) {
            None | Some("password") => Ok(false),
            Some("scram-sha-256") => Ok(true),
            Some(_) => Err(Error::invalid(
                "password_authentication must be \"password\" or \"scram-sha-256\"",
            )),
        }
    }

    /// Returns the certificates of `tls_ca`.
    pub(crate) fn authorities(&self) -> Result<Option<tls::Trust>> {
        let trust = given(&self.tls_ca).map(|pem| tls::Trust::from_pem(pem.as_bytes()));
        trust.transpose().map_err(|error| Error::invalid(format!("cannot use tls_ca: {error}")))
    }

    /// Returns the texts that contain the client certificate and its key.
    pub(crate) fn identity_pem(&self) -> Option<IdentityPem<'_>> {
        let both = trim(self.tls_certificate_key.expose());
        let key = trim(self.private_key.expose());

        match given(&self.tls_certificate) {
            Some(chain) => Some(IdentityPem { chain, key }),
            None if !key.is_empty() => Some(IdentityPem { chain: "", key }),
            None if !both.is_empty() => Some(IdentityPem { chain: both, key: both }),
            None => None,
        }
    }

    /// Returns the client certificate with its key.
    pub(crate) fn identity(&self) -> Result<Option<tls::Identity>> {
        let Some(IdentityPem { chain, key }) = self.identity_pem() else { return Ok(None) };
        tls::Identity::from_pem(chain.as_bytes(), key.as_bytes(), None).map(Some).map_err(|error| {
            Error::invalid(format!(
                "cannot use tls_certificate with private_key, or tls_certificate_key: {error}"
            ))
        })
    }
}

/// Returns the text of a parameter, unless it is missing or empty.
pub(crate) fn given(text: &Option<String>) -> Option<&str> {
    text.as_deref().map(trim).filter(|text| !text.is_empty())
}

fn is_unset(secret: &Sensitive) -> bool {
    secret.expose().is_empty()
}
