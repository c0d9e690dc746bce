//! The endpoints `roles`: how dynamic users are created, renewed and dropped.

use sdk::{
    Changes, Collection, Context, Error, JsonSchema, Reply, Resource, Result, Routes, Seconds,
    check_name,
};
use serde::{Deserialize, Serialize};

use crate::{
    DatabaseEngine,
    connection::{CONNECTIONS, Connection},
    credential::Credential,
    external::LoginSettings,
    mysql::LACKS_PROCESS,
    plugin::Plugin,
    pool,
    rotation::STATIC_ROLES,
    statements::Statements,
};

pub(crate) const ROLES: Collection<Role> = Collection::new("role/");
/// The roles, as clients name them.
const RESOURCE: Resource<Role> = Resource::new(ROLES);

/// Error for a name that a role of the other kind has.
pub(crate) const NAME_IN_USE: &str = "Role and Static Role names must be unique";

#[derive(Default, Deserialize, JsonSchema, Serialize)]
#[serde(default)]
pub(crate) struct Role {
    /// Name of the connection.
    #[schemars(extend("x-ignores-null" = true))]
    pub(crate) db_name: String,
    /// SQL statements that create a user, with {{name}}, {{password}} and {{expiration}}.
    pub(crate) creation_statements: Statements,
    /// SQL statements that drop a user, instead of the default ones.
    pub(crate) revocation_statements: Statements,
    /// SQL statements that renew a user, instead of the default one. MySQL runs none.
    pub(crate) renew_statements: Statements,
    /// Statements that an external plugin runs to roll back a failed creation.
    pub(crate) rollback_statements: Statements,
    /// TTL of a new lease. 0 means the mount's default.
    pub(crate) default_ttl: Seconds,
    /// Maximum TTL of a lease. 0 means the mount's maximum.
    pub(crate) max_ttl: Seconds,
    #[serde(flatten)]
    pub(crate) credential: Credential,
}

#[derive(Deserialize, JsonSchema)]
struct Write {
    /// Name of the role.
    name: String,
    #[serde(flatten)]
    changes: Changes<Role>,
}

impl Role {
    /// Checks the settings, and adds defaults.
    fn validate(&mut self) -> Result<()> {
        if self.db_name.is_empty() {
            return Err(Error::invalid("database name is required"));
        }
        check_name("db_name", &self.db_name)?;
        self.credential.validate()?;

        self.creation_statements.check("creation_statements")?;
        self.revocation_statements.check("revocation_statements")?;
        self.renew_statements.check("renew_statements")?;
        self.rollback_statements.check("rollback_statements")
    }
}

pub(crate) fn routes(routes: &mut Routes<DatabaseEngine>) {
    routes.at("roles", "Lists the roles for dynamic credentials.").list_records(RESOURCE);
    routes
        .at("roles/:name", "Reads, writes and deletes a role for dynamic credentials.")
        .read_record(RESOURCE)
        .write(write)
        .delete_record(RESOURCE)
        // The deletion warns that the role's users stay valid.
        .revoking_nothing()
        .record_exists(RESOURCE);
}

pub(crate) fn unknown(name: &str) -> Error {
    Error::invalid(format!("unknown role: {name}"))
}

async fn write(_: &DatabaseEngine, cx: Context<'_>, input: Write) -> Result<Reply> {
    check_name("a role name", &input.name)?;
    if STATIC_ROLES.contains(cx.view, &input.name).await? {
        return Err(Error::invalid(NAME_IN_USE));
    }

    let mut role = input.changes.apply(ROLES.get(cx.view, &input.name).await?.as_ref())?;
    role.validate()?;
    if let Some(connection) = CONNECTIONS.get(cx.view, &role.db_name).await? {
        connection.check_socket(cx.mount)?;
        check_revocable(cx, &connection).await?;
    }

    ROLES.put(cx.view, &input.name, &role)?;
    Ok(Reply::none())
}

/// Fails if MySQL shows that each revocation would fail. The write of the connection cannot check
/// this, because static roles need no `PROCESS`. A database that does not answer passes.
async fn check_revocable(cx: Context<'_>, connection: &Connection) -> Result<()> {
    if connection.is_external()
        || !connection.settings.verify_connection
        || connection.plugin()? == Plugin::Postgresql
    {
        return Ok(());
    }

    let trial = async { Ok(pool::hides_sessions(connection).await) };
    if *cx.once_at(cx.path, LoginSettings::of(connection)?, trial).await? {
        return Err(Error::invalid(LACKS_PROCESS));
    }
    Ok(())
}
