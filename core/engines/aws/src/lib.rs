//! The secrets engine `aws`: IAM users, temporary credentials, and the rotation of access keys.
//!
//! `credentials` serves the roles of `roles`, with `users` for IAM users and `sts` for temporary
//! credentials. `root` and `static_roles` rotate access keys with `rotation`. Each change of IAM is
//! stored as a [`Task`] first. `api` sends the requests, and `iam` has the calls that several
//! modules need.

mod api;
mod config;
mod credentials;
mod iam;
pub mod import;
mod order;
mod policies;
mod policy_document;
mod roles;
mod root;
mod rotation;
mod server_keys;
mod static_roles;
mod sts;
mod users;

use std::{sync::Arc, time::Duration};

use jiff::Timestamp;
use sdk::{
    Backend, BackgroundCall, CredentialKind, Engine, Error, JsonSchema, RecoveryRules, Result,
    RotatedCredential, Routes,
};
use serde::{Deserialize, Serialize};

/// Maximum length of the name of a role. IAM has this limit for the policy that gets the name.
const NAME_BYTES_MAX: usize = 128;

/// Returns the backend for one mount.
pub fn open() -> Arc<dyn Backend> {
    sdk::backend(AwsEngine::default())
}

/// The engine of one mount.
#[derive(Default)]
struct AwsEngine {
    connection: api::Connection,
    new_keys: rotation::NewKeys,
    deleted_users: users::DeletedUsers,
}

/// A stored change of IAM.
#[derive(Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
enum Task {
    CreateUser(Box<users::Creation>),
    /// Deletes the user with this name, if it exists.
    DeleteUser(String),
    /// Deletes the user of a revoked lease, if it exists.
    DeleteLeasedUser(users::User),
    /// The first step of the rotation of the mount's own key.
    CreateRootKey,
    /// The second step of that rotation.
    DeleteRootKey,
    /// Creates the next key of the static role with this name.
    RotateRole(String),
    /// Deletes the key of a deleted static role, or of a cancelled rotation.
    DeleteKey {
        username: String,
        access_key: String,
        /// Time until which IAM may not show the key yet.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        recent_until: Option<Timestamp>,
    },
}

#[derive(Deserialize, JsonSchema)]
struct Named {
    /// Name of the role.
    name: String,
}

impl Engine for AwsEngine {
    const HELP: &'static str = "Creates IAM users and temporary AWS credentials, and rotates the \
                                access keys of existing users. Write config/root and roles/<name>, \
                                and then read creds/<name>.";
    const FLAGS: &'static [sdk::Flag] = &[sdk::Flag::OnStandbys];

    const HAS_SHORT_PERIOD: bool = true;

    const RECOVERY: RecoveryRules = RecoveryRules::LEASED_CREDENTIALS;
    const ROTATED_CREDENTIALS: &'static [RotatedCredential] = &[
        RotatedCredential {
            kind: CredentialKind::Root,
            prefix: config::CONFIG.key(),
            path: "config/root",
            field: "/access_key",
        },
        RotatedCredential {
            kind: CredentialKind::StaticRole,
            prefix: static_roles::STATIC_ROLES.folder(),
            path: "static-roles/",
            field: "/key/id",
        },
    ];

    fn routes(routes: &mut Routes<Self>) {
        config::routes(routes);
        root::routes(routes);
        roles::routes(routes);
        credentials::routes(routes);
        static_roles::routes(routes);
        routes.task(run);
    }

    async fn check_rotation(check: sdk::RotationCheck<'_>) -> Result<sdk::RotationWarnings> {
        server_keys::check_rotation(check).await
    }

    async fn periodic(&self, call: BackgroundCall<'_>) -> Result<()> {
        if call.is_primary { static_roles::start_due(call).await } else { Ok(()) }
    }
}

/// Runs a stored task. The node repeats a task until it succeeds.
async fn run(engine: &AwsEngine, call: BackgroundCall<'_>, task: Task) -> Result<()> {
    let api = api::Api::of(engine, call.mount, call.view).await?;
    match task {
        Task::CreateUser(creation) => users::create(&api, call, &creation).await,
        Task::DeleteUser(username) => {
            users::delete_leftover(&api, call.now, &users::User::named(username)).await
        }
        Task::DeleteLeasedUser(user) => users::delete_leftover(&api, call.now, &user).await,
        Task::CreateRootKey => root::create_key(&api, &engine.new_keys, call.view).await,
        Task::DeleteRootKey => root::delete_old_key(&api, call.view).await,
        Task::RotateRole(name) => static_roles::rotate(&api, &engine.new_keys, call, &name).await,
        Task::DeleteKey { username, access_key, recent_until } => {
            rotation::delete_key(&api, call.now, &username, &access_key, recent_until).await
        }
    }
}

/// Checks the name of a role. Unlike in most engines, it may contain `@`.
fn check_name(name: &str) -> Result<()> {
    if name.len() > NAME_BYTES_MAX {
        return Err(Error::invalid(format!("a role name has at most {NAME_BYTES_MAX} bytes")));
    }
    sdk::check_name("a role name", &name.replace('@', "."))
}

/// Adds a duration to a time. The result is in the year 9999 at the latest.
fn after(time: Timestamp, duration: Duration) -> Timestamp {
    time.checked_add(duration).unwrap_or(Timestamp::MAX)
}

#[cfg(test)]
mod tests {
    use super::Task;

    #[test]
    fn stored_deletions_keep_their_format() {
        for stored in [
            r#"{"delete_user":"a"}"#,
            r#"{"delete_leased_user":{"username":"a","mark":"m"}}"#,
            r#"{"delete_leased_user":{"username":"a","search_until":"2026-12-30T18:00:00Z"}}"#,
        ] {
            let task: Task = serde_json::from_str(stored).unwrap();
            assert_eq!(serde_json::to_string(&task).unwrap(), stored);
        }
    }
}
