//! The open sessions of each connection. A call goes to one of them, or to an external plugin.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use logical::DatabasePlugins;
use parking_lot::Mutex;
use sdk::{Error, Result, Sensitive};
use sql::IdleConnections;
use tokio::{
    sync::{Semaphore, SemaphorePermit},
    time::timeout,
};

use crate::{
    change::{Action, Change},
    connection::Connection,
    details::Details,
    external::{Plugins, Verification},
    failure::{Answer, FailedChange, Failure, FailureKind},
    session::Session,
    time_limit::{in_time, plugin_in_time},
};

/// Time in which an idle session must answer. A firewall may have dropped it silently.
const PING_TIME: Duration = Duration::from_secs(2);
/// Time for a login that only tries a password or a privilege.
const TRIAL_TIME: Duration = Duration::from_secs(5);
const SESSIONS_DEFAULT: usize = 4;
pub(crate) const SESSIONS_MAX: usize = 64;

/// The sessions and external plugins of a mount, by the name of their connection.
#[derive(Default)]
pub(crate) struct Pools {
    built_in: Mutex<BTreeMap<String, Arc<Pool>>>,
    pub(crate) external: Plugins,
}

struct Pool {
    /// The settings that the sessions were opened with.
    details: Details,
    permits: Semaphore,
    queues: Queues,
    /// Idle sessions, with the times at which they were opened.
    idle: IdleConnections<(Session, Instant)>,
}

/// The calls that wait for a session. Only the first call of each queue waits for a permit, so the
/// queues take turns, and a flood of creations cannot starve revocations.
#[derive(Default)]
struct Queues {
    creations: Queue,
    /// Renewals and rotations.
    updates: Queue,
    revocations: Queue,
}

type Queue = tokio::sync::Mutex<()>;

/// A new session, and the password that the database has accepted for it.
struct Login {
    session: Session,
    password: Sensitive,
}

/// A session in use. Unless it is given back, it is closed.
struct Borrowed<'p> {
    session: Session,
    opened: Instant,
    _permit: SemaphorePermit<'p>,
}

// === impl Pools ===

impl Pools {
    pub(crate) fn new(plugins: Arc<dyn DatabasePlugins>) -> Self {
        Self { built_in: Mutex::default(), external: Plugins::new(plugins) }
    }

    /// Reports whether a user exists. `None` means that the connection may not find out.
    pub(crate) async fn has_user(
        &self,
        name: &str,
        connection: &Connection,
        user: &str,
    ) -> Result<Option<bool>> {
        if connection.is_external() {
            return self.working_password(connection).await.map(|_| None);
        }

        let pool = self.pool(name, connection);
        let call = async {
            let mut borrowed = pool.borrow(&pool.queues.creations, connection).await?;
            let exists = borrowed.session.has_user(user).await?;
            pool.give_back(borrowed);
            Ok(exists)
        };
        in_time(call).await.map_err(|failure| failure.into_error(&format!("config/{name} fails")))
    }

    /// Carries out a change. An error has the code `Upstream`.
    pub(crate) async fn apply(
        &self,
        name: &str,
        connection: &Connection,
        change: &Change<'_>,
    ) -> Result<()> {
        self.attempt(name, connection, change).await.map_err(|failed| failed.error)
    }

    /// Works like [`apply`](Self::apply), and tells a rejection from other failures.
    pub(crate) async fn attempt(
        &self,
        name: &str,
        connection: &Connection,
        change: &Change<'_>,
    ) -> Result<(), FailedChange> {
        if connection.is_external() {
            let applied = async { Ok(self.external.apply(name, connection, change).await) };
            return plugin_in_time(applied, &change.error_context()).await?;
        }

        let pool = self.pool(name, connection);
        let queue = match change.action {
            Action::Create { .. } => &pool.queues.creations,
            Action::Renew(_) | Action::SetPassword(_) => &pool.queues.updates,
            Action::Drop | Action::DropIfExists => &pool.queues.revocations,
        };
        let call = async {
            let mut borrowed = pool.borrow(queue, connection).await?;
            borrowed.session.apply(change).await?;
            pool.give_back(borrowed);
            Ok(())
        };
        in_time(call).await.map_err(|failure| FailedChange {
            is_rejection: failure.kind == FailureKind::Statement,
            error: failure.into_error(&change.error_context()),
        })
    }

    /// Logs in with a new session, and returns the password that the database has accepted. During
    /// a rotation, several passwords are possible.
    pub(crate) async fn working_password(&self, connection: &Connection) -> Result<Sensitive> {
        let context = "the connection fails";
        if connection.is_external() {
            let connecting = self.external.connect(connection, Verification::Always);
            let index = plugin_in_time(connecting, context).await?.password_index;
            return Ok(connection.passwords().get(index).copied().cloned().unwrap_or_default());
        }

        let login = in_time(log_in(connection)).await;
        Ok(login.map_err(|failure| failure.into_error(context))?.password)
    }

    /// Reports whether a user can log in from this server with a password.
    pub(crate) async fn accepts(
        &self,
        connection: &Connection,
        user: &str,
        password: &Sensitive,
    ) -> bool {
        let trial = Box::pin(async {
            if !connection.is_external() {
                return Session::accepts(connection, user, password.expose()).await;
            }

            let details = Details {
                username: Some(user.to_owned()),
                password: password.clone(),
                ..Details::default()
            };
            let other = Connection { details, ..connection.with_current_password_only() };
            self.external.connect(&other, Verification::Always).await.is_ok()
        });
        timeout(TRIAL_TIME, trial).await.unwrap_or(false)
    }

    /// Closes the sessions of a connection as soon as their calls have ended.
    pub(crate) fn close(&self, name: &str) {
        self.built_in.lock().remove(name);
        self.external.close(name);
    }

    pub(crate) fn close_all(&self) {
        self.built_in.lock().clear();
        self.external.close_all();
    }

    /// Returns the pool of a connection. Replaces the pool if the settings have changed.
    fn pool(&self, name: &str, connection: &Connection) -> Arc<Pool> {
        let mut pools = self.built_in.lock();
        if let Some(pool) = pools.get(name).filter(|pool| pool.details == connection.details) {
            return Arc::clone(pool);
        }
        self.external.close(name);
        let pool = Arc::new(Pool::new(connection.details.clone()));
        pools.insert(name.to_owned(), Arc::clone(&pool));
        pool
    }
}

// === impl Pool ===

impl Pool {
    fn new(details: Details) -> Self {
        // A negative setting selects the maximum here, and no idle sessions below.
        let open_max = match details.max_open_connections.unwrap_or(0) {
            0 => SESSIONS_DEFAULT,
            count => usize::try_from(count).unwrap_or(SESSIONS_MAX).min(SESSIONS_MAX),
        };
        let idle_max = match details.max_idle_connections.unwrap_or(0) {
            0 => open_max,
            count => usize::try_from(count).unwrap_or(0),
        };
        Self {
            details,
            permits: Semaphore::new(open_max),
            queues: Queues::default(),
            idle: IdleConnections::new(idle_max),
        }
    }

    /// Waits in `queue` for a permit, and returns a live idle session or a new one.
    async fn borrow(&self, queue: &Queue, connection: &Connection) -> Answer<Borrowed<'_>> {
        let first = queue.lock().await;
        let permit = self.permits.acquire().await.map_err(Error::internal)?;
        drop(first);

        let lifetime = self.details.lifetime()?;
        let idle = self.idle.pop(|(_, opened)| opened.elapsed() < lifetime);
        if let Some((mut session, opened)) = idle
            && timeout(PING_TIME, session.is_alive()).await == Ok(true)
        {
            return Ok(Borrowed { session, opened, _permit: permit });
        }

        let session = log_in(connection).await?.session;
        Ok(Borrowed { session, opened: Instant::now(), _permit: permit })
    }

    fn give_back(&self, borrowed: Borrowed<'_>) {
        self.idle.push((borrowed.session, borrowed.opened));
    }
}

/// Reports whether a database answers in time that it hides the sessions of other users. The
/// question needs a new session, because an idle one lacks the privileges of a recent `GRANT`.
pub(crate) async fn hides_sessions(connection: &Connection) -> bool {
    let trial = Box::pin(async { log_in(connection).await?.session.hides_sessions().await });
    matches!(timeout(TRIAL_TIME, trial).await, Ok(Ok(true)))
}

/// Tries each password that the account of the connection may have.
async fn log_in(connection: &Connection) -> Answer<Login> {
    let mut refusal = None;
    for password in connection.passwords() {
        match Box::pin(Session::open(connection, password)).await {
            Ok(session) => return Ok(Login { session, password: password.clone() }),
            Err(failure) if failure.kind == FailureKind::Login => {
                refusal = refusal.or(Some(failure))
            }
            Err(failure) => return Err(failure),
        }
    }
    Err(refusal.unwrap_or_else(|| Failure::unavailable("the connection has no password")))
}
