//! Stores records for `operator import`. Unlike the endpoints, these functions never call AWS.

use jiff::Timestamp;
use sdk::{Changes, Data, Error, Result, Seconds, Sensitive, View, add_task};

use crate::{
    Task, check_name,
    config::is_name_character,
    iam::AccessKey,
    roles::{ROLES, Role, Settings},
    static_roles::StaticRole,
    sts::Session,
    users::{User, task_name},
};

/// The IAM user of a static role, and its key.
pub struct StaticAccount {
    /// Name of the IAM user.
    pub username: String,
    /// ID of the IAM user.
    pub user_id: String,
    /// Time between two rotations.
    pub rotation_period: Seconds,
    /// ID and secret of the key that clients have.
    pub key: (String, Sensitive),
    /// Time of the next rotation.
    pub due: Timestamp,
}

/// Checks and stores a role. `parameters` are those of `roles`, with durations in seconds. A legacy
/// role serves either `creds/` or `sts/`.
pub fn store_role(view: &dyn View, name: &str, parameters: Data, is_legacy: bool) -> Result<()> {
    check_name(name)?;
    let mut settings = Changes::<Settings>::from(parameters).apply(None)?;
    settings.validate()?;
    ROLES.put(view, name, &Role { settings, is_legacy })
}

/// Checks and stores a static role without rotating its key.
pub async fn store_static_role(view: &dyn View, name: &str, account: StaticAccount) -> Result<()> {
    check_name(name)?;
    let StaticAccount { username, user_id, rotation_period, key: (id, secret), due } = account;
    let key = Some(AccessKey { id, secret });
    let mut role = StaticRole { username, user_id, rotation_period, key, ..StaticRole::default() };
    role.validate()?;
    role.claim_user(view, name).await?;
    role.store(view, name, Some(due))
}

/// Lets the server delete an IAM user whose creation was interrupted, and that has no lease.
pub fn delete_user(view: &dyn View, username: String) -> Result<()> {
    check_username(&username)?;
    add_task(&view.local(), &task_name(&username), &Task::DeleteUser(username.clone()))
}

/// Returns the internal data of the lease of an IAM user.
pub fn user_lease(username: String) -> Result<Data> {
    check_username(&username)?;
    sdk::lease_data(&User::named(username))
}

/// Returns the internal data of the lease of temporary credentials.
pub fn session_lease() -> Result<Data> {
    sdk::lease_data(&Session {})
}

fn check_username(username: &str) -> Result<()> {
    if username.is_empty() || !username.chars().all(is_name_character) {
        return Err(Error::invalid("it names no IAM user"));
    }
    Ok(())
}
