//! The secrets engine `database`: users and passwords of PostgreSQL, MySQL and MariaDB.
//!
//! The endpoints are in `connections`, `roles`, `users` and `static_roles`. `rotation` and `root`
//! change passwords. Each change of a database is stored as a [`Task`] first, so that a crash loses
//! no user and no password. `pool` carries out a change in a session of `postgresql` or `mysql`.
//!
//! `external` has the connections that an external plugin serves instead.

mod accounts;
mod address;
mod change;
mod connection;
mod connections;
mod credential;
mod dependencies;
mod details;
mod external;
mod failure;
pub mod import;
mod lockouts;
mod mysql;
mod password;
mod plugin;
mod pool;
mod postgresql;
mod rejections;
mod roles;
mod root;
mod rotation;
mod schedule;
mod session;
mod sql;
mod statements;
mod static_roles;
mod time_limit;
mod username;
mod users;
mod warnings;

use std::{sync::Arc, time::Duration};

use jiff::Timestamp;
use logical::{DatabasePlugins, PluginState};
use sdk::{
    Backend, BackgroundCall, CredentialKind, Dependency, Engine, JsonSchema, MountInfo,
    RecoveryRules, Result, RotatedCredential, Routes, StoredFeature, View,
};
use serde::{Deserialize, Serialize};

/// The features that need a newer data format.
pub const FEATURES: &[StoredFeature] = &[
    // Format 1 drops the parameters when it rewrites the connection.
    StoredFeature {
        name: "a connection of an external database plugin",
        format: 2,
        prefix: connection::CONNECTIONS.folder(),
        is_used: |_, value| !StoredFeature::field(value, "plugin_parameters").is_null(),
    },
];

/// Returns the backend for a mount of the type `database`.
pub fn open() -> Arc<dyn Backend> {
    sdk::backend(DatabaseEngine::default())
}

/// Returns the backend for a mount whose connections can also use external plugins.
pub fn open_with_plugins(plugins: Arc<dyn DatabasePlugins>) -> Arc<dyn Backend> {
    sdk::backend(DatabaseEngine { pools: pool::Pools::new(plugins), ..DatabaseEngine::default() })
}

/// The engine of one mount.
#[derive(Default)]
struct DatabaseEngine {
    pools: pool::Pools,
    /// The last entry of `due/` that `rotation::correct_plans` has read. Its next call continues
    /// there.
    plan_cursor: Arc<parking_lot::Mutex<String>>,
    rejections: rejections::Rejections,
}

/// A stored change of a database.
#[derive(Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
enum Task {
    CreateUser(users::Creation),
    DropUser(users::User),
    /// Sets the password of the static role with this name.
    RotateRole(String),
    /// Sets the password of the connection with this name.
    RotateRoot(String),
}

#[derive(Deserialize, JsonSchema)]
struct Named {
    /// Name of the connection or role.
    name: String,
}

impl Engine for DatabaseEngine {
    const HELP: &'static str = "Generates dynamic database credentials, and rotates the passwords \
                                of existing users. PostgreSQL, MySQL and MariaDB are built in, and \
                                other databases need a plugin.";
    const FLAGS: &'static [sdk::Flag] = &[sdk::Flag::OnStandbys];

    const HAS_SHORT_PERIOD: bool = true;

    const RECOVERY: RecoveryRules = RecoveryRules::LEASED_CREDENTIALS;
    const ROTATED_CREDENTIALS: &'static [RotatedCredential] = &[
        RotatedCredential {
            kind: CredentialKind::Root,
            prefix: connection::CONNECTIONS.folder(),
            path: "config/",
            field: "/sent_passwords/0",
        },
        RotatedCredential {
            kind: CredentialKind::Root,
            prefix: connection::CONNECTIONS.folder(),
            path: "config/",
            field: "/next_password",
        },
        RotatedCredential {
            kind: CredentialKind::StaticRole,
            prefix: rotation::STATIC_ROLES.folder(),
            path: "static-roles/",
            field: "/password",
        },
    ];

    fn routes(routes: &mut Routes<Self>) {
        connections::routes(routes);
        root::routes(routes);
        roles::routes(routes);
        users::routes(routes);
        static_roles::routes(routes);
        routes.task(run);
    }

    async fn check_rotation(check: sdk::RotationCheck<'_>) -> Result<sdk::RotationWarnings> {
        lockouts::check_rotation(check).await
    }

    async fn periodic(&self, call: BackgroundCall<'_>) -> Result<()> {
        self.pools.external.look_up(call.view).await;
        if call.is_primary { rotation::start_due(self, call).await } else { Ok(()) }
    }

    async fn task_destination(&self, task: &[u8], view: &dyn View) -> Result<Option<String>> {
        let task: Task = sdk::decode("task", task)?;
        Ok(match task {
            Task::CreateUser(creation) => Some(creation.db_name),
            Task::DropUser(user) => Some(user.db_name),
            Task::RotateRole(name) => {
                rotation::STATIC_ROLES.get(view, &name).await?.map(|role| role.settings.db_name)
            }
            Task::RotateRoot(name) => Some(name),
        })
    }

    fn plugin_states(&self) -> Vec<PluginState> {
        self.pools.external.states()
    }

    async fn dependencies(&self, view: &dyn View, mount: &MountInfo) -> Result<Vec<Dependency>> {
        dependencies::of_mount(view, mount).await
    }

    async fn close(&self) {
        self.pools.close_all();
    }
}

async fn run(engine: &DatabaseEngine, call: BackgroundCall<'_>, task: Task) -> Result<()> {
    match task {
        Task::CreateUser(creation) => users::create(engine, call, creation).await,
        Task::DropUser(user) => users::drop_leftover(engine, call, user).await,
        Task::RotateRole(name) => rotation::finish(engine, call, &name).await,
        Task::RotateRoot(name) => root::finish(engine, call, &name).await,
    }
}

/// Adds a duration to a time. The result is in the year 9999 at the latest.
fn after(time: Timestamp, duration: Duration) -> Timestamp {
    time.checked_add(duration).unwrap_or(Timestamp::MAX)
}
