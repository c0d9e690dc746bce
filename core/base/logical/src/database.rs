//! External database plugins, which manage the users of one type of database for the engine `database`.

use std::{collections::BTreeSet, sync::Arc};

use async_trait::async_trait;
use jiff::Timestamp;

use crate::{Data, Memo, PluginState, ProcessHost, Program, Result};

/// The values of `plugin_name` that the engine serves itself.
pub const BUILT_IN_DATABASES: [&str; 5] = [
    "mysql-aurora-database-plugin",
    "mysql-database-plugin",
    "mysql-legacy-database-plugin",
    "mysql-rds-database-plugin",
    "postgresql-database-plugin",
];

/// What the node does for the database plugins of one mount.
#[async_trait]
pub trait DatabaseHost: ProcessHost {
    /// Looks up the versions of a database plugin in the catalog, the latest last.
    async fn versions(&self, name: &str) -> Result<Vec<Program>>;

    /// Reports whether the plugins must not use the server's cloud or pod identity.
    fn denies_server_identity(&self) -> bool;
}

/// The database plugins that one mount can use. If a plugin or its database fails, the error has
/// the code `Upstream`.
#[async_trait]
pub trait DatabasePlugins: Send + Sync {
    /// Returns the versions of a plugin, the latest last. An empty text stands for no version.
    async fn versions(&self, name: &str) -> Result<Vec<String>>;

    /// Notes the names and versions of the plugins that the mount's connections use. Forgets the
    /// other plugins, unless they still run.
    fn set_used(&self, used: BTreeSet<(String, String)>);

    /// Looks the used plugins up in the catalog, so that their states show which are missing.
    async fn look_up(&self);

    /// Returns the state of each used plugin. Must not block.
    fn states(&self) -> Vec<PluginState>;

    /// Sets a plugin up with the parameters of a connection. With `verify`, it logs in to its
    /// database. Also returns the parameters as the plugin wants them stored.
    async fn connect(
        &self,
        name: &str,
        version: &str,
        parameters: &Data,
        verify: bool,
    ) -> Result<(Arc<dyn DatabasePlugin>, Data)>;
}

/// A plugin that is set up for one connection. Dropping it closes the connection.
#[async_trait]
pub trait DatabasePlugin: Send + Sync {
    /// Reports whether the plugin still runs and answers, and is still the program in the catalog.
    async fn is_current(&self) -> Result<bool>;

    /// Creates a user, and returns the name that the plugin has chosen. So the call must not be
    /// repeated. An error has the code `Unconfirmed` if the plugin has not answered.
    async fn create_user(&self, user: NewDatabaseUser<'_>) -> Result<String>;

    /// Changes or drops a user. Without `statements`, the plugin uses its own. An error has the code
    /// `Unconfirmed` if the plugin may have got the call, but has not answered.
    async fn change_user(
        &self,
        user: &str,
        change: UserChange<'_>,
        statements: &[String],
    ) -> Result<()>;
}

/// The parameters for creating a user of a database.
#[derive(Clone, Copy)]
pub struct NewDatabaseUser<'a> {
    /// Display name of the client's token, for the name of the user.
    pub display_name: &'a str,
    /// Name of the role, for the name of the user.
    pub role: &'a str,
    /// Password of the user.
    pub password: &'a str,
    /// Time after which the database should refuse the user.
    pub expiration: Timestamp,
    /// Statements that create the user.
    pub statements: &'a [String],
    /// Statements that undo a failed creation.
    pub rollback_statements: &'a [String],
    /// Memo of the request. If the call times out, it continues, and [`Memo::take_late`] returns it
    /// as a `Late<String>` that yields the name of the user.
    pub memo: &'a Memo,
}

/// A change of an existing user of a database.
#[derive(Clone, Copy)]
pub enum UserChange<'a> {
    /// Sets the time after which the database should refuse the user.
    Expiration(Timestamp),
    /// Sets the password.
    Password(&'a str),
    /// Removes the user.
    Drop,
}
