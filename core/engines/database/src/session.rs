//! A session of either built-in type of database.

use sdk::Sensitive;

use crate::{
    change::Change,
    connection::Connection,
    failure::{Answer, Failure, FailureKind},
    mysql,
    plugin::Plugin,
    postgresql,
};

/// An open connection to a database. Dropping it closes it, and rolls its transaction back.
pub(crate) enum Session {
    Postgresql(postgresql::Session),
    Mysql(mysql::Session),
}

/// The reason for a login.
#[derive(Clone, Copy, PartialEq)]
enum Purpose {
    /// The engine works in the session.
    Work,
    /// The login only tries the password of another user.
    Trial,
}

impl Session {
    /// Logs in with one password, at the first host that accepts it.
    pub(crate) async fn open(connection: &Connection, password: &Sensitive) -> Answer<Self> {
        let address = connection.address()?;
        let user = address.user(&connection.details);
        let password = address.password(password);
        Self::open_as(connection, &user, &password, Purpose::Work).await
    }

    /// Reports whether a host of the connection accepts the password of another user.
    pub(crate) async fn accepts(connection: &Connection, user: &str, password: &str) -> bool {
        Self::open_as(connection, user, password, Purpose::Trial).await.is_ok()
    }

    async fn open_as(
        connection: &Connection,
        user: &str,
        password: &str,
        purpose: Purpose,
    ) -> Answer<Self> {
        let address = connection.address()?;
        let details = &connection.details;
        let is_trial = purpose == Purpose::Trial;

        let mut logins = Vec::new();
        for host in &address.hosts {
            logins.push(async {
                Ok::<_, Failure>(match connection.plugin()? {
                    Plugin::Postgresql => {
                        let options = postgresql::Options::new(&address, details)?;
                        let options = options.with_default_hashing(connection);
                        let options = if is_trial { options.for_trial() } else { options };
                        Self::Postgresql(options.open(host, user, password).await?)
                    }
                    Plugin::Mysql | Plugin::MysqlLegacy => {
                        let options = mysql::Options::new(&address, details)?;
                        let options = if is_trial { options.for_trial() } else { options };
                        Self::Mysql(options.open(host, user, password).await?)
                    }
                })
            });
        }

        let time = address.connect_time();
        let late = || Failure::unavailable(format!("no login within {} s", time.as_secs()));
        let failures = match dial::first_host(logins, time, late).await {
            Ok(session) => return Ok(session),
            Err(failures) => failures,
        };

        let mut failure = Failure::unavailable("connection_url has no host");
        for (host, Failure { kind, text }) in address.hosts.iter().zip(failures) {
            // Report the last failure, but prefer a rejected login, after which the caller tries
            // another password.
            if failure.kind != FailureKind::Login {
                failure = Failure { kind, text: format!("cannot log in at {host}: {text}") };
            }
        }
        Err(failure)
    }

    pub(crate) async fn is_alive(&mut self) -> bool {
        match self {
            Self::Postgresql(session) => session.execute("SELECT 1").await.is_ok(),
            Self::Mysql(session) => session.execute("DO 1").await.is_ok(),
        }
    }

    /// Reports whether a user exists. `None` means that the session may not find out.
    pub(crate) async fn has_user(&mut self, user: &str) -> Answer<Option<bool>> {
        match self {
            Self::Postgresql(session) => session.has_user(user).await.map(Some),
            Self::Mysql(session) => session.has_user(user).await,
        }
    }

    /// Reports whether the database hides the sessions of other users from this one.
    pub(crate) async fn hides_sessions(&mut self) -> Answer<bool> {
        match self {
            Self::Postgresql(_) => Ok(false),
            Self::Mysql(session) => session.hides_sessions().await,
        }
    }

    /// Carries out a change. After an error, the session must be dropped.
    pub(crate) async fn apply(&mut self, change: &Change<'_>) -> Answer<()> {
        let applied = match self {
            Self::Postgresql(session) => session.apply(change).await,
            Self::Mysql(session) => session.apply(change).await,
        };
        applied.map_err(|failure| failure.without(change.password().unwrap_or_default()))
    }
}
