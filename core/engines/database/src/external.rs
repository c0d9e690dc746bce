//! The connections that an external plugin serves.
//!
//! The plugin replaces only the SQL sessions of the engine. It chooses the names of new users
//! itself, so the engine cannot store a creation as a task first. `users` creates them in a handler
//! call that no conflict repeats.

mod parameters;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};

use logical::{
    BUILT_IN_DATABASES, DatabasePlugin, DatabasePlugins, NewDatabaseUser, PeekView, PluginState,
    Program, ProgramKind, UserChange,
};
use parking_lot::Mutex;
use sdk::{Code, Data, Destinations, Error, Result, View};

use crate::{
    change::{Action, Change},
    connection::{CONNECTIONS, Connection, Settings},
    failure::{FailedChange, Failure},
    time_limit::plugin_in_time,
};

/// Time for which calls get the error of a failed set-up, instead of starting further processes.
const FAILURE_TIME: Duration = Duration::from_secs(1);
/// Time between two searches for the plugins that the connections use.
const SEARCH_PERIOD: Duration = Duration::from_secs(60);

/// The running plugins of a mount.
#[derive(Default)]
pub(crate) struct Plugins {
    /// `None` if the node runs no external plugins.
    available: Option<Arc<dyn DatabasePlugins>>,
    /// The slots, by the name of their connection.
    open: Mutex<BTreeMap<String, Arc<Slot>>>,
    /// Limits the number of requests that wait for a new user, for each connection.
    creations: Destinations,
    /// The time of the last search for the used plugins.
    last_search: Mutex<Option<Instant>>,
}

/// The latest set-up of a connection's plugin, with the settings for which it was made.
type Slot = tokio::sync::Mutex<Option<(LoginSettings, SetUp)>>;

enum SetUp {
    Done(Arc<dyn DatabasePlugin>),
    /// The time of the failure, and the text of its error.
    Failed(Instant, String),
}

/// All that decides how a connection logs in: the name and the version of its plugin, and the
/// parameters with each password that the account may have.
#[derive(PartialEq)]
pub(crate) struct LoginSettings {
    name: String,
    version: String,
    parameter_sets: Vec<Data>,
}

/// When the set-up of a plugin includes a login.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Verification {
    Always,
    /// Only if the account may have several passwords.
    IfAmbiguous,
}

/// A plugin after its set-up.
pub(crate) struct Connected {
    plugin: Arc<dyn DatabasePlugin>,
    /// Position of the plugin's password in [`Connection::passwords`].
    pub(crate) password_index: usize,
    /// The parameters as the plugin wants them stored.
    pub(crate) parameters: Data,
}

impl LoginSettings {
    pub(crate) fn of(connection: &Connection) -> Result<Self> {
        let Settings { plugin_name, plugin_version, .. } = &connection.settings;
        let all = connection.passwords().into_iter().map(|it| connection.parameters(it));
        Ok(Self {
            name: plugin_name.clone(),
            version: plugin_version.clone(),
            parameter_sets: all.collect::<Result<_>>()?,
        })
    }
}

impl Plugins {
    pub(crate) fn new(available: Arc<dyn DatabasePlugins>) -> Self {
        Self { available: Some(available), ..Self::default() }
    }

    /// Returns the version of the external plugin that a connection gets, or `None` for a built-in one.
    pub(crate) async fn choose(&self, settings: &Settings) -> Result<Option<String>> {
        let name = &settings.plugin_name;
        let versions = match &self.available {
            Some(available) if Program::check_name(name).is_ok() => {
                available.versions(name).await?
            }
            _ => Vec::new(),
        };
        choose(name, &settings.plugin_version, versions)
    }

    /// Sets up a new instance of a plugin, with the first password that works.
    pub(crate) async fn connect(
        &self,
        connection: &Connection,
        verification: Verification,
    ) -> Result<Connected> {
        let LoginSettings { name, version, parameter_sets } = LoginSettings::of(connection)?;
        let missing = || Program::not_found(ProgramKind::Database, &name, &version);
        let available = self.available.as_ref().ok_or_else(missing)?;
        let verify = verification == Verification::Always || parameter_sets.len() > 1;

        let mut refusal = None;
        for (password_index, given) in parameter_sets.iter().enumerate() {
            // A plugin does not tell a wrong password from other failures.
            match available.connect(&name, &version, given, verify).await {
                Ok((plugin, parameters)) => {
                    return Ok(Connected { plugin, password_index, parameters });
                }
                Err(error) if error.code == Code::Upstream => refusal = refusal.or(Some(error)),
                Err(error) => return Err(error),
            }
        }

        let context = format!("the plugin {name} cannot connect");
        Err(without_passwords(refusal.unwrap_or_else(missing), connection, "", &context))
    }

    /// Creates a user, and returns its name. The call must not be repeated.
    pub(crate) async fn create(
        &self,
        name: &str,
        connection: &Connection,
        user: NewDatabaseUser<'_>,
    ) -> Result<String> {
        let context = "cannot create a database user";
        let _permit = self.creations.admit(name)?;
        let plugin = plugin_in_time(self.plugin(name, connection), context).await?;
        plugin.create_user(user).await.map_err(|error| {
            self.close_if_ambiguous(name, connection);
            without_passwords(error, connection, user.password, context)
        })
    }

    /// Changes an existing user.
    pub(crate) async fn apply(
        &self,
        name: &str,
        connection: &Connection,
        change: &Change<'_>,
    ) -> Result<(), FailedChange> {
        let order = match change.action {
            Action::Renew(time) => UserChange::Expiration(time),
            Action::SetPassword(password) => UserChange::Password(password.expose()),
            Action::Drop => UserChange::Drop,
            // These two tasks remain from a time when a built-in plugin served the connection.
            Action::DropIfExists => return Ok(()),
            Action::Create { .. } => {
                let text = format!("config/{name} now has an external plugin; try again");
                return Err(Error::new(Code::Upstream, text).into());
            }
        };

        let plugin = self.plugin(name, connection).await?;
        let changed = plugin.change_user(change.user, order, &change.statements.0).await;
        // The valid password of the connection's own user may have changed.
        if changed.is_err() || connection.details.username.as_deref() == Some(change.user) {
            self.close_if_ambiguous(name, connection);
        }

        let password = change.password().unwrap_or_default();
        changed.map_err(|error| {
            // The protocol has no kinds of errors, so each error of the plugin itself counts.
            let is_rejection = error.code == Code::Upstream;
            // Each change can be repeated, so an unknown outcome is an ordinary failure for callers.
            let code = if error.code == Code::Unconfirmed { Code::Upstream } else { error.code };
            let error = without_passwords(error, connection, password, &change.error_context());
            FailedChange { error: Error { code, ..error }, is_rejection }
        })
    }

    /// Finds out which plugins this node lacks, before a request or a revocation needs them.
    pub(crate) async fn look_up(&self, view: &dyn View) {
        let Some(available) = &self.available else { return };
        let is_due = self.last_search.lock().is_none_or(|time| time.elapsed() >= SEARCH_PERIOD);
        // A failed search is repeated with the next call, and must not stop the rotations.
        if is_due && let Ok(used) = used_plugins(&PeekView(view)).await {
            available.set_used(used);
            *self.last_search.lock() = Some(Instant::now());
        }
        available.look_up().await;
    }

    pub(crate) fn states(&self) -> Vec<PluginState> {
        self.available.as_ref().map(|available| available.states()).unwrap_or_default()
    }

    /// Stops the plugin of a connection after its running calls have ended.
    pub(crate) fn close(&self, name: &str) {
        self.open.lock().remove(name);
    }

    pub(crate) fn close_all(&self) {
        self.open.lock().clear();
    }

    /// Returns the running plugin of a connection. Sets it up again if the settings or the plugin
    /// have changed.
    async fn plugin(&self, name: &str, connection: &Connection) -> Result<Arc<dyn DatabasePlugin>> {
        let slot = Arc::clone(self.open.lock().entry(name.to_owned()).or_default());
        let settings = LoginSettings::of(connection)?;
        let mut slot = slot.lock().await;

        match slot.as_ref().filter(|(known, _)| *known == settings).map(|(_, set_up)| set_up) {
            Some(SetUp::Done(plugin)) => {
                let is_current = plugin.is_current().await.inspect_err(|_| self.close(name))?;
                if is_current {
                    return Ok(Arc::clone(plugin));
                }
            }
            Some(SetUp::Failed(time, text)) if time.elapsed() < FAILURE_TIME => {
                return Err(Error::new(Code::Upstream, text.clone()));
            }
            _ => {}
        }

        *slot = None;
        let connected =
            self.connect(connection, Verification::IfAmbiguous).await.map(|it| it.plugin);
        *slot = match &connected {
            Ok(plugin) => Some((settings, SetUp::Done(Arc::clone(plugin)))),
            Err(error) if error.code == Code::Upstream => {
                Some((settings, SetUp::Failed(Instant::now(), error.to_string())))
            }
            Err(_) => None,
        };
        connected
    }

    /// Makes the next call find the valid password again, if the account may have several.
    fn close_if_ambiguous(&self, name: &str, connection: &Connection) {
        if connection.passwords().len() > 1 {
            self.close(name);
        }
    }
}

/// Returns the names and versions of the external plugins of all connections.
async fn used_plugins(view: &dyn View) -> Result<BTreeSet<(String, String)>> {
    let mut used = BTreeSet::new();
    for name in CONNECTIONS.page(view, "", 0).await?.keys {
        let found = Error::unless_damaged(CONNECTIONS.get(view, &name).await)?.flatten();
        if let Some(Connection { settings, .. }) = found.filter(Connection::is_external) {
            used.insert((settings.plugin_name.clone(), settings.plugin_version.clone()));
        }
    }
    Ok(used)
}

/// Chooses among the `versions` of an external plugin, whose latest comes last. `None` stands for
/// the built-in plugin.
///
/// As in Vault, an empty `wanted` selects the unversioned external plugin, or else the built-in
/// one, or else the latest version.
pub fn choose(name: &str, wanted: &str, mut versions: Vec<String>) -> Result<Option<String>> {
    let is_built_in = BUILT_IN_DATABASES.contains(&name);
    if is_built_in && (wanted.contains("+builtin") || (versions.is_empty() && wanted.is_empty())) {
        return Ok(None);
    }

    // Tools send back the version of Vault's built-in plugin, which counts as no version.
    let wanted = Program::parse_version(if wanted.contains("+builtin") { "" } else { wanted })?;
    if versions.contains(&wanted) {
        return Ok(Some(wanted));
    }
    if wanted.is_empty() && is_built_in {
        return Ok(None);
    }
    if wanted.is_empty()
        && let Some(latest) = versions.pop()
    {
        return Ok(Some(latest));
    }

    Err(Error::invalid(format!(
        "{}; the built-in plugins are postgresql-database-plugin and mysql-database-plugin",
        Program::not_found(ProgramKind::Database, name, &wanted)
    )))
}

/// Removes the passwords from the error of a plugin, and limits its length.
fn without_passwords(
    error: Error,
    connection: &Connection,
    password: &str,
    context: &str,
) -> Error {
    let code = error.code;
    if !matches!(code, Code::Upstream | Code::Unconfirmed) {
        return error;
    }

    let mut failure = Failure::from(error).without(password);
    // Only whole occurrences of these passwords are replaced. People choose them, so a part of one
    // may be an ordinary word of the error.
    for own in connection.passwords().iter().map(|it| it.expose()).filter(|it| !it.is_empty()) {
        failure.text = failure.text.replace(own, "[password]");
    }
    Error { code, ..failure.into_error(context) }
}
