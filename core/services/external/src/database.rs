//! The database plugins of one mount. A plugin stores nothing: roles, leases and rotations belong to
//! the engine.

mod messages;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use async_trait::async_trait;
use logical::{
    Code, Data, DatabaseHost, DatabasePlugin, DatabasePlugins, Error, Late, NewDatabaseUser,
    PluginId, PluginState, ProcessHost, Program, ProgramKind, Result, UserChange,
};
use prost::Message;
use tokio::sync::{Mutex, oneshot};

use self::messages::{
    Creation, Deletion, NameParts, NewExpiration, NewPassword, Parameters, Update, from_struct,
    to_struct,
};
use crate::{
    history::History,
    launch_spec::LaunchSpec,
    link::{Link, Unanswered, not_running, unusable},
    messages::{Empty, Text},
    restarts::Restarts,
    shared_state::SharedState,
    start_error::StartError,
};

/// Maximum length of the name of a new user, which its lease stores.
const NAME_BYTES_MAX: usize = 4096;

/// The database plugins that the connections of one mount use.
pub(crate) struct Databases {
    catalog: CatalogAccess,
    /// The earlier starts of each used program, by its name and version.
    used: parking_lot::Mutex<BTreeMap<(String, String), Arc<Starts>>>,
}

/// The earlier starts of one program.
struct Starts {
    restarts: Mutex<Restarts>,
    history: Arc<History>,
}

/// The access of a mount to the catalog.
#[derive(Clone)]
struct CatalogAccess {
    shared: Arc<SharedState>,
    host: Arc<dyn DatabaseHost>,
}

/// A plugin that is set up for one connection.
struct PluginConnection {
    link: Link,
    catalog: CatalogAccess,
    /// Whether a call has ended without an answer. The plugin may still hold a lock for it.
    is_stuck: AtomicBool,
    /// Keeps the connection open. The plugin gets `Close` when the last clone is dropped.
    in_use: Arc<oneshot::Sender<()>>,
}

/// Starts a program, and returns the version that it reports.
pub(crate) async fn try_out(
    shared: &SharedState,
    launch: LaunchSpec,
    host: Arc<dyn ProcessHost>,
) -> Result<String, StartError> {
    let link = Link::open(shared, launch, host).await?;
    link.ask::<Text>("dbplugin.v5.Database/Type", &Empty {}).await?;
    Ok(link.version().await)
}

/// Makes an error count as the failure of another system, after which a revocation is retried.
fn upstream(error: Error) -> Error {
    Error { code: Code::Upstream, ..error }
}

/// Closes the connection of a link when the returned sender is dropped.
fn close_when_unused(link: Link) -> oneshot::Sender<()> {
    let (in_use, unused) = oneshot::channel();
    tokio::spawn(async move {
        tokio::select! {
            _ = unused => drop(link.clean_up("dbplugin.v5.Database/Close", &Empty {}).await),
            () = link.process.life().ending() => {}
        }
    });
    in_use
}

impl CatalogAccess {
    async fn find_program(&self, name: &str, version: &str) -> Result<LaunchSpec> {
        let found = self.host.versions(name).await?.into_iter().find(|it| it.version == version);
        let missing = || Program::not_found(ProgramKind::Database, name, version);
        found.ok_or_else(missing).and_then(|it| self.shared.resolve(it)).map_err(upstream)
    }
}

impl Default for Starts {
    fn default() -> Self {
        let history = Arc::new(History::default());
        Self { restarts: Mutex::new(Restarts::new(Arc::clone(&history))), history }
    }
}

impl Databases {
    pub(crate) fn new(shared: Arc<SharedState>, host: Arc<dyn DatabaseHost>) -> Self {
        Self { catalog: CatalogAccess { shared, host }, used: parking_lot::Mutex::default() }
    }

    fn starts(&self, name: &str, version: &str) -> Arc<Starts> {
        Arc::clone(self.used.lock().entry((name.to_owned(), version.to_owned())).or_default())
    }

    /// Looks a program up, and notes whether it is missing.
    async fn find_program(&self, name: &str, version: &str) -> Result<LaunchSpec> {
        let found = self.catalog.find_program(name, version).await;
        // The code `Upstream` marks a program that the catalog lacks or the configuration forbids.
        let missing = found.as_ref().err().filter(|error| error.code == Code::Upstream);
        self.starts(name, version).history.set_missing(missing.map(ToString::to_string));
        found
    }

    /// Opens a link to a program, unless its rights or a pause after a failure forbid that.
    async fn open(&self, launch: LaunchSpec) -> Result<Link, String> {
        let CatalogAccess { shared, host } = &self.catalog;
        launch.check_identity(host.denies_server_identity())?;
        let starts = self.starts(&launch.program.name, &launch.program.version);
        let mut restarts = starts.restarts.lock().await;
        restarts.open(shared, launch, host.clone()).await
    }
}

#[async_trait]
impl DatabasePlugins for Databases {
    async fn versions(&self, name: &str) -> Result<Vec<String>> {
        Ok(self.catalog.host.versions(name).await?.into_iter().map(|it| it.version).collect())
    }

    fn set_used(&self, used: BTreeSet<(String, String)>) {
        let mut all = self.used.lock();
        all.retain(|key, starts| used.contains(key) || starts.history.is_running());
        for key in used {
            all.entry(key).or_default();
        }
    }

    async fn look_up(&self) {
        let used: Vec<(String, String)> = self.used.lock().keys().cloned().collect();
        for (name, version) in used {
            // The history gets the result.
            let _ = self.find_program(&name, &version).await;
        }
    }

    fn states(&self) -> Vec<PluginState> {
        let used = self.used.lock();
        let states = used.iter().map(|(key, starts)| {
            let (name, version) = key.clone();
            starts.history.state(PluginId { kind: ProgramKind::Database, name, version })
        });
        states.collect()
    }

    async fn connect(
        &self,
        name: &str,
        version: &str,
        parameters: &Data,
        verify: bool,
    ) -> Result<(Arc<dyn DatabasePlugin>, Data)> {
        self.catalog.host.check_may_run()?;
        let opened = self.open(self.find_program(name, version).await?).await;
        let link = opened.map_err(|cause| upstream(not_running(name, &cause)))?;

        let in_use = Arc::new(close_when_unused(link.clone()));
        let plugin = PluginConnection {
            link,
            catalog: self.catalog.clone(),
            is_stuck: AtomicBool::new(false),
            in_use,
        };

        let call = Parameters { values: Some(to_struct(parameters)), verify };
        let answer: Parameters = plugin.call("Initialize", &call).await.map_err(upstream)?;
        Ok((Arc::new(plugin), from_struct(answer.values.unwrap_or_default())))
    }
}

impl PluginConnection {
    /// Calls the plugin. An error has the code `Unconfirmed` if the plugin may have got the call,
    /// but has not answered.
    async fn call<A: Message + Default>(&self, method: &str, message: &impl Message) -> Result<A> {
        self.await_answer(self.link.ask(&format!("dbplugin.v5.Database/{method}"), message)).await
    }

    /// Awaits a call, and converts its error. Marks the connection as stuck unless the plugin
    /// answers, so that `is_current` then reports `false`.
    async fn await_answer<A>(
        &self,
        call: impl Future<Output = Result<A, Unanswered>>,
    ) -> Result<A> {
        self.catalog.host.check_may_run()?;

        // A guard sets the flag, because the caller may drop this future before `call_time` is
        // over.
        let mut stuck_guard = StuckOnDrop(Some(&self.is_stuck));
        let answer = call.await;
        let has_answered = answer.as_ref().err().is_none_or(|it| it.refusal().is_some());
        if has_answered {
            stuck_guard.0 = None;
        }

        answer.map_err(|unanswered| match unanswered.refusal() {
            Some(text) => Error::new(Code::Upstream, text.to_owned()),
            None => match unanswered.into_error(&self.link.launch.program.name) {
                error if error.code == Code::Unconfirmed => error,
                error => upstream(error),
            },
        })
    }
}

/// Sets `is_stuck` when it is dropped. Replacing the content by `None` disarms it.
struct StuckOnDrop<'a>(Option<&'a AtomicBool>);

impl Drop for StuckOnDrop<'_> {
    fn drop(&mut self) {
        self.0.inspect(|flag| flag.store(true, Ordering::Relaxed));
    }
}

#[async_trait]
impl DatabasePlugin for PluginConnection {
    async fn is_current(&self) -> Result<bool> {
        let Link { launch, process, .. } = &self.link;
        process.check_grants().await;
        Ok(process.takes_calls()
            && !self.is_stuck.load(Ordering::Relaxed)
            && self.catalog.find_program(&launch.program.name, &launch.program.version).await?
                == *launch)
    }

    async fn create_user(&self, user: NewDatabaseUser<'_>) -> Result<String> {
        let creation = Creation {
            name: Some(NameParts {
                display_name: user.display_name.to_owned(),
                role: user.role.to_owned(),
            }),
            password: user.password.to_owned(),
            expiration: Some(user.expiration.into()),
            statements: Some(user.statements.into()),
            rollback_statements: Some(user.rollback_statements.into()),
        };

        // The plugin may create the user after the timeout. The memo then gets the user's name.
        let memo = user.memo;
        let in_use = Arc::clone(&self.in_use);
        let on_timeout = move |late: Late<Text>| {
            memo.set_late::<String>(Box::pin(async move {
                let answer = late.await;
                // An earlier `Close` would wait for this call, and could block other connections.
                drop(in_use);
                answer.map(|name| name.text)
            }));
        };
        let call = self.link.ask_for_secret("dbplugin.v5.Database/NewUser", creation, on_timeout);
        let Text { text: name } = self.await_answer(call).await?;

        if name.is_empty() || name.len() > NAME_BYTES_MAX {
            let cause = format!("the name of the user must have 1 to {NAME_BYTES_MAX} bytes");
            return Err(unusable(&self.link.launch.program.name, &cause));
        }
        Ok(name)
    }

    async fn change_user(
        &self,
        user: &str,
        change: UserChange<'_>,
        statements: &[String],
    ) -> Result<()> {
        let user = user.to_owned();
        let statements = Some(statements.into());

        let answer: Result<Empty> = match change {
            UserChange::Expiration(time) => {
                let expiration = Some(NewExpiration { time: Some(time.into()), statements });
                self.call("UpdateUser", &Update { user, expiration, password: None }).await
            }
            UserChange::Password(text) => {
                let password = Some(NewPassword { password: text.to_owned(), statements });
                self.call("UpdateUser", &Update { user, password, expiration: None }).await
            }
            UserChange::Drop => self.call("DeleteUser", &Deletion { user, statements }).await,
        };

        answer.map(drop)
    }
}
