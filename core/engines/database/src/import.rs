//! Stores records for `operator import`. Unlike the endpoints, these functions never call the
//! database.

use jiff::Timestamp;
use sdk::{Data, Error, Result, Sensitive, View, check_name};

pub use crate::external::choose as choose_plugin;
use crate::{
    connection::{CONNECTIONS, Connection},
    root,
    rotation::{self, STATIC_ROLES, StaticRole},
    statements::Statements,
    static_roles,
    users::User,
};

/// The passwords of a static role, and the times of its rotations.
pub struct StaticAccount {
    /// The password that clients have.
    pub password: Sensitive,
    /// The password of an unfinished rotation, which the server finishes after its start.
    pub next_password: Option<Sensitive>,
    /// Time of the last rotation.
    pub last_rotation: Timestamp,
    /// Time of the next rotation. Without it, the settings and `last_rotation` give the time.
    pub next_rotation: Option<Timestamp>,
}

/// Stores a connection that an external plugin serves. `settings` and the plugin's `parameters` are
/// those of `config`.
pub fn store_external(view: &dyn View, name: &str, settings: Data, parameters: Data) -> Result<()> {
    check_name("the name of a connection", name)?;
    let mut login = parameters.clone();
    login.retain(|name, _| name == "username" || name == "password");
    for number in login.values_mut().filter(|value| value.is_number()) {
        *number = number.to_string().into();
    }

    let record = serde_json::json!({ "settings": settings, "details": login });
    let mut connection: Connection = serde_json::from_value(record)
        .map_err(|_| Error::invalid("one of its settings has an unknown format"))?;
    connection.set_parameters(parameters)?;
    connection.validate()?;
    CONNECTIONS.put(view, name, &connection)
}

/// Completes a connection that was written without `verify_connection`. The database may have one
/// of `other_passwords`, whose newest comes last, instead of the stored password.
pub async fn complete_connection(
    view: &dyn View,
    name: &str,
    verify_connection: bool,
    other_passwords: Vec<Sensitive>,
) -> Result<()> {
    let mut connection = Connection::named(view, name).await?;
    connection.settings.verify_connection = verify_connection;
    // The source has sent the passwords themselves, and the database or its clients may need that.
    connection.hashes_by_default = false;
    for password in other_passwords {
        root::remember_sent_password(&mut connection, password);
    }
    CONNECTIONS.put(view, name, &connection)
}

/// Checks and stores a static role without rotating its password. `parameters` are those of
/// `static-roles`, with durations in seconds.
pub async fn store_static_role(
    view: &dyn View,
    name: &str,
    parameters: Data,
    account: StaticAccount,
) -> Result<()> {
    check_name("a role name", name)?;
    let mut role = StaticRole::default();
    role.settings = serde_json::from_value(parameters.into())
        .map_err(|_| Error::invalid("one of its settings has an unknown format"))?;
    // The role is new, so it has no former user.
    static_roles::validate(&mut role.settings, "")?;

    if let Some(connection) = CONNECTIONS.get(view, &role.settings.db_name).await? {
        role.settings.check_user(&connection)?;
    }

    role.password = Some(account.password);
    role.last_rotation = Some(account.last_rotation);
    role.next_rotation = account.next_rotation;
    match (account.next_password, account.next_rotation) {
        (Some(password), _) => return rotation::start_with(view, name, role, password).map(drop),
        (None, Some(next)) => role.set_due(view, name, Some(next))?,
        (None, None) => role.plan(view, name, account.last_rotation)?,
    }
    STATIC_ROLES.put(view, name, &role)
}

/// Returns the internal data of the lease of a dynamic user.
pub fn lease(
    username: String,
    role: String,
    db_name: String,
    revocation_statements: Vec<String>,
) -> Result<Data> {
    let revocation_statements = Statements(revocation_statements);
    sdk::lease_data(&User { username, role, db_name, revocation_statements })
}
