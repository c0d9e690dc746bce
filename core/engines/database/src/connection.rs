//! The stored record of a connection: the address of a database, and the account of the engine.

use sdk::{Collection, Data, Error, JsonSchema, MountInfo, Result, Sensitive, View, glob, trim};
use serde::{Deserialize, Serialize};

use crate::{
    address::Address,
    details::{Details, given},
    mysql,
    plugin::Plugin,
    postgresql,
    statements::Statements,
    username,
};

pub(crate) const CONNECTIONS: Collection<Connection> = Collection::new("config/");

/// Maximum length of `connection_url`, `username` and `password`.
const TEXT_BYTES_MAX: usize = 8192;

#[derive(Clone, Deserialize, Serialize)]
pub(crate) struct Connection {
    pub(crate) settings: Settings,
    pub(crate) details: Details,
    /// The password of an unfinished rotation.
    #[serde(default)]
    pub(crate) next_password: Option<Sensitive>,
    /// The latest passwords that rotations have sent to the database, the newest first. A delayed
    /// SQL statement can make one of them valid again.
    #[serde(default)]
    pub(crate) sent_passwords: Vec<Sensitive>,
    /// The further parameters of an external plugin. `None` if a built-in one serves the connection.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) plugin_parameters: Option<Data>,
    /// Whether PostgreSQL gets SCRAM verifiers without `password_authentication`. It is false for
    /// imported connections, and for those that a release up to 0.6.0 has stored.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) hashes_by_default: bool,
}

#[derive(Clone, Deserialize, JsonSchema, Serialize)]
pub(crate) struct Settings {
    /// Database plugin: "postgresql-database-plugin", "mysql-database-plugin" or an external
    /// plugin.
    #[serde(default)]
    #[schemars(extend("x-ignores-null" = true))]
    pub(crate) plugin_name: String,
    /// Version of an external plugin.
    #[serde(default)]
    pub(crate) plugin_version: String,
    /// Whether to verify the connection before saving it.
    #[serde(default = "yes")]
    pub(crate) verify_connection: bool,
    /// Names of the roles that may use the connection. "*" is a wildcard.
    #[serde(default)]
    pub(crate) allowed_roles: Vec<String>,
    /// SQL statements that rotate the root user's password.
    #[serde(default)]
    pub(crate) root_rotation_statements: Statements,
    /// Name of the password policy for new passwords.
    #[serde(default)]
    pub(crate) password_policy: String,
}

// === impl Connection ===

impl Connection {
    /// Reads a connection that must exist.
    pub(crate) async fn named(view: &dyn View, name: &str) -> Result<Self> {
        CONNECTIONS.get(view, name).await?.ok_or_else(|| {
            Error::invalid(format!(
                "failed to find entry for connection with name: {name:?}; write config/{name} first"
            ))
        })
    }

    /// Reads the connection of a role, and fails unless `allowed_roles` has the role.
    pub(crate) async fn for_role(view: &dyn View, name: &str, role: &str) -> Result<Self> {
        let connection = Self::named(view, name).await?;
        if connection.settings.allowed_roles.iter().any(|pattern| glob(pattern, role)) {
            return Ok(connection);
        }
        Err(Error::invalid(format!(
            "{role:?} is not an allowed role; add it to allowed_roles of config/{name}"
        )))
    }

    /// Fails for a Unix socket if the mount must not use the server's identity. On a socket, a
    /// database can admit the server's system user without a password. Renewals, revocations and
    /// rotations skip this check.
    pub(crate) fn check_socket(&self, mount: &MountInfo) -> Result<()> {
        if mount.denies_server_identity
            && !self.is_external()
            && self.address()?.hosts.iter().any(|it| it.is_socket())
        {
            mount.check_server_identity("name a host in connection_url, not a Unix socket")?;
        }
        Ok(())
    }

    pub(crate) const fn is_external(&self) -> bool {
        self.plugin_parameters.is_some()
    }

    /// Reports whether users can have an expiry time, which a renewal must change.
    pub(crate) fn renews_users(&self) -> Result<bool> {
        Ok(self.is_external() || self.plugin()? == Plugin::Postgresql)
    }

    /// Returns the type of a connection that is not [external](Self::is_external).
    pub(crate) fn plugin(&self) -> Result<Plugin> {
        match self.settings.plugin_name.as_str() {
            "postgresql-database-plugin" => Ok(Plugin::Postgresql),
            "mysql-database-plugin" => Ok(Plugin::Mysql),
            "mysql-aurora-database-plugin"
            | "mysql-rds-database-plugin"
            | "mysql-legacy-database-plugin" => Ok(Plugin::MysqlLegacy),
            other => Err(logical::Program::not_found(logical::ProgramKind::Database, other, "")),
        }
    }

    pub(crate) fn address(&self) -> Result<Address> {
        let url = trim(&self.details.connection_url);
        match self.plugin()? {
            _ if url.is_empty() => Err(Error::invalid("connection_url cannot be empty")),
            Plugin::Postgresql => Address::of_postgresql(url),
            Plugin::Mysql | Plugin::MysqlLegacy => Address::of_mysql(url),
        }
    }

    /// Returns the name with which the engine logs in.
    pub(crate) fn user(&self) -> Result<String> {
        if self.is_external() {
            return Ok(self.details.username.clone().unwrap_or_default());
        }
        Ok(self.address()?.user(&self.details))
    }

    /// Returns the passwords that the engine's own user may have, in the order of the logins.
    pub(crate) fn passwords(&self) -> Vec<&Sensitive> {
        let current = &self.details.password;
        let others = self.next_password.iter().chain(&self.sent_passwords);
        [current].into_iter().chain(others.filter(|other| *other != current)).collect()
    }

    /// Returns the connection with only its current password.
    pub(crate) fn with_current_password_only(&self) -> Self {
        Self { next_password: None, sent_passwords: Vec::new(), ..self.clone() }
    }

    /// Returns a new name for a dynamic user.
    pub(crate) fn new_username(&self, inputs: username::Inputs<'_>) -> Result<String> {
        let template = match given(&self.details.username_template) {
            Some(template) => template,
            None => username::default_template(self.plugin()?),
        };
        username::generate(template, inputs)
            .map_err(|why| Error::invalid(format!("invalid username_template: {why}")))
    }

    /// Checks all settings without asking the database.
    pub(crate) fn validate(&self) -> Result<()> {
        let details = &self.details;
        check_text("connection_url", &details.connection_url)?;
        check_text("username", details.username.as_deref().unwrap_or_default())?;
        check_text("password", details.password.expose())?;
        self.settings.root_rotation_statements.check("root_rotation_statements")?;
        if self.is_external() {
            return Ok(());
        }

        let address = self.address()?;
        address.check_size(details)?;
        if address.user(details).is_empty() {
            return Err(Error::invalid("the connection has no user; set username"));
        }

        // Each of these getters fails for an invalid setting.
        details.lifetime()?;
        details.hashes_passwords()?;
        details.authorities()?;
        details.identity()?;

        let now = jiff::Timestamp::UNIX_EPOCH;
        self.new_username(username::Inputs { display_name: "token", role_name: "role", now })?;
        match self.plugin()? {
            Plugin::Postgresql => postgresql::Options::new(&address, details).map(drop),
            Plugin::Mysql | Plugin::MysqlLegacy => mysql::Options::new(&address, details).map(drop),
        }
    }
}

fn check_text(name: &str, text: &str) -> Result<()> {
    if text.len() > TEXT_BYTES_MAX || text.contains('\0') {
        let text = format!("{name} must have at most {TEXT_BYTES_MAX} bytes, and no zero byte");
        return Err(Error::invalid(text));
    }
    Ok(())
}

fn yes() -> bool {
    true
}
