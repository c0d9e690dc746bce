//! Changes of the users of MySQL and MariaDB.
//!
//! Each statement about a user commits by itself. So a crash can leave a part of a change, and a
//! repeated change accepts the errors that say that a statement has run before.

mod options;

use mysql_async::{Conn, Row, from_row_opt, prelude::Queryable};

pub(crate) use self::options::{Options, WITHOUT_EFFECT};
use crate::{
    change::{Action, Change},
    failure::{Answer, Failure, FailureKind, log_step},
    sql::Dialect,
};

const DROP: &str = "DROP USER '{{name}}'@'%'";
const SET_PASSWORD: &str = "ALTER USER '{{name}}'@'%' IDENTIFIED BY '{{password}}'";
/// Limits the wait for table locks. A blocked revocation then fails early enough to lock the user
/// out before the call times out.
const LIMIT_WAITS: &str =
    "SET @strongroom_wait = @@SESSION.lock_wait_timeout, SESSION lock_wait_timeout = 5";
const RESTORE_WAITS: &str = "SET SESSION lock_wait_timeout = @strongroom_wait";

/// Needs the privilege `PROCESS`, and returns nothing. `SHOW GRANTS` cannot replace it, because it
/// also lists privileges that only later sessions get.
const USE_PROCESS: &str = "SHOW ENGINE MYISAM STATUS";

/// The cause and remedy of a revocation that cannot see the user's sessions.
pub(crate) const LACKS_PROCESS: &str = "the connection's user lacks the privilege PROCESS, which a \
    revocation needs to find open sessions; run \"GRANT PROCESS, CONNECTION_ADMIN ON *.* TO\" that \
    user (CONNECTION ADMIN on MariaDB, SUPER before MySQL 8)";

/// Errors for a privilege or a user that does not exist.
const GONE: [u16; 6] = [1133, 1141, 1147, 1269, 1403, NO_SUCH_USER];
/// Error of `DROP USER` for a user that does not exist.
const NO_SUCH_USER: u16 = 1396;
/// Error of `KILL` for a session that has ended.
const NO_SUCH_SESSION: u16 = 1094;
/// Error for a password that the user has had before.
const PASSWORD_IN_HISTORY: u16 = 3638;
/// Errors for a table or column that the session may not read.
const ACCESS_DENIED: [u16; 3] = [1044, 1142, 1143];
/// Error for a statement that needs a global privilege.
const NEEDS_PRIVILEGE: u16 = 1227;
/// Errors of compatible databases for a statement or a storage engine that they lack.
const UNSUPPORTED: [u16; 3] = [1064, 1235, 1286];
/// Errors of Galera clusters that forbid named locks.
const NO_LOCKS: [u16; 2] = [1105, 1235];

/// An open connection to MySQL or MariaDB.
pub(crate) struct Session(Conn);

impl Session {
    pub(crate) async fn execute(&mut self, sql: &str) -> Answer<()> {
        self.execute_accepting(sql, &[]).await
    }

    /// Reports whether a user exists. `None` means that the session may not read `mysql.user`.
    pub(crate) async fn has_user(&mut self, user: &str) -> Answer<Option<bool>> {
        // A hexadecimal literal needs no escaping.
        let name = hex::encode(user);
        match self.value(&format!("SELECT 1 FROM mysql.user WHERE user = x'{name}'")).await {
            Ok(found) => Ok(Some(found.is_some())),
            Err(error) if has_code(&error, &ACCESS_DENIED) => Ok(None),
            Err(error) => Err(failure(error)),
        }
    }

    /// Reports whether the database hides the sessions of other users, which it does without an error.
    pub(crate) async fn hides_sessions(&mut self) -> Answer<bool> {
        match self.0.query_drop(USE_PROCESS).await {
            Err(error) if has_code(&error, &[NEEDS_PRIVILEGE]) => Ok(true),
            Err(error) if !has_code(&error, &UNSUPPORTED) => Err(failure(error)),
            _ => Ok(false),
        }
    }

    /// Carries out a change while it holds the named lock of the user.
    pub(crate) async fn apply(&mut self, change: &Change<'_>) -> Answer<()> {
        // The hash keeps the name within the limit of 64 characters.
        let lock =
            format!("'strongroom-{}'", hex::encode(crypto::hash::sha1(change.user.as_bytes())));
        if !self.lock(&lock).await? {
            change.check_without_lock()?;
        }
        self.change(change).await?;
        self.execute_accepting(&format!("DO RELEASE_LOCK({lock})"), &NO_LOCKS).await?;
        self.execute("SET SESSION wait_timeout = DEFAULT").await
    }

    async fn change(&mut self, change: &Change<'_>) -> Answer<()> {
        let exists = self.has_user(change.user).await?;
        match (change.action, exists) {
            (Action::Create { .. }, Some(true))
            | (Action::DropIfExists, Some(false))
            | (Action::Renew(_), _) => Ok(()),
            (Action::Create { .. }, _) => self.run(change, "", &[]).await,
            (Action::SetPassword(_), _) => {
                self.run(change, SET_PASSWORD, &[PASSWORD_IN_HISTORY]).await
            }
            (Action::Drop | Action::DropIfExists, _) => self.revoke(change).await,
        }
    }

    /// Drops a user and ends its sessions. MySQL refuses to drop the definer of a view or routine,
    /// so the user loses its access separately.
    async fn revoke(&mut self, change: &Change<'_>) -> Answer<()> {
        // The statements of an operator may keep the user on purpose. So the user is locked out
        // first only with the default statement, and otherwise only after a failure.
        let is_default = change.statements.is_empty();
        if is_default {
            self.lock_out(change.user).await;
        }
        // The locks of an open session could block the statements.
        log_step(self.end_sessions(change.user).await, "end the sessions of", change.user);

        // A proxy may refuse the variable.
        let is_limited = !is_default && self.execute(LIMIT_WAITS).await.is_ok();
        let dropped = self.run(change, DROP, &GONE).await;
        if dropped.is_err() && !is_default && self.execute("ROLLBACK").await.is_ok() {
            self.lock_out(change.user).await;
        }

        // A retry still finds the sessions of a dropped user, because they keep its name.
        let ended = self.end_sessions(change.user).await;
        dropped?;
        ended?;
        if is_limited { self.execute(RESTORE_WAITS).await } else { Ok(()) }
    }

    /// Takes the login, the privileges and the roles from a user, for each of its hosts.
    async fn lock_out(&mut self, user: &str) {
        let query = format!("SELECT host FROM mysql.user WHERE user = x'{}'", hex::encode(user));
        for host in self.column(&query).await.unwrap_or_else(|_| vec!["%".to_owned()]) {
            let account = account(user, &host);
            let lock = format!("ALTER USER {account} ACCOUNT LOCK");
            log_step(self.execute_accepting(&lock, &GONE).await, "lock", user);
            let revoke = format!("REVOKE ALL PRIVILEGES, GRANT OPTION FROM {account}");
            let revoked = self.execute_accepting(&revoke, &GONE).await;
            log_step(revoked, "revoke the privileges of", user);
        }
        self.revoke_roles(user).await;
    }

    /// Revokes the roles that MySQL keeps after `REVOKE ALL`. The events, views and routines of a
    /// locked user would go on using them.
    async fn revoke_roles(&mut self, user: &str) {
        let query = format!(
            "SELECT from_user, from_host, to_host FROM mysql.role_edges WHERE to_user = x'{}'",
            hex::encode(user)
        );
        // MariaDB has no such table, and the session may not be allowed to read it.
        let rows: Vec<Row> = self.0.query(query).await.unwrap_or_default();
        let grants = rows.into_iter().flat_map(from_row_opt::<(String, String, String)>);
        for (role, role_host, host) in grants {
            let sql =
                format!("REVOKE {} FROM {}", account(&role, &role_host), account(user, &host));
            log_step(self.execute(&sql).await, "revoke a role of", user);
        }
    }

    /// Ends the sessions of a user, which keep their privileges even after `DROP USER`. Fails if a
    /// session may stay open.
    async fn end_sessions(&mut self, user: &str) -> Answer<()> {
        if self.hides_sessions().await? {
            let text = format!("its sessions may stay open, because {LACKS_PROCESS}");
            return Err(Failure { kind: FailureKind::Statement, text });
        }

        // A proxy such as MaxScale numbers sessions itself, so `KILL` would end those of other
        // users. Behind a proxy, the session ID from the handshake differs from the low 32 bits of
        // `CONNECTION_ID()`. The query then returns 0 instead of each ID.
        let handshake_id = self.0.id();
        let query = format!(
            "SELECT IF(CONNECTION_ID() % 4294967296 = {handshake_id}, id, 0) \
             FROM information_schema.processlist \
             WHERE CAST(user AS BINARY) = x'{}' AND id <> CONNECTION_ID()",
            hex::encode(user)
        );

        for id in self.column(&query).await.map_err(failure)? {
            if id == "0" {
                return Err(Failure::unavailable(
                    "its sessions stay open behind a proxy; connect directly, or end them yourself",
                ));
            }

            let killed = self.execute_accepting(&format!("KILL {id}"), &[NO_SUCH_SESSION]).await;
            killed.map_err(|Failure { kind, text }| Failure {
                kind,
                text: format!(
                    "its sessions stay open ({text}); grant CONNECTION_ADMIN to the connection's \
                     user, or end them yourself"
                ),
            })?;
        }
        Ok(())
    }

    /// Runs the statements of a change, or else `default`. Ignores the `accepted` error codes.
    async fn run(&mut self, change: &Change<'_>, default: &str, accepted: &[u16]) -> Answer<()> {
        let filler = change.filler(self.dialect().await?);
        let commands = filler.fill(&change.statements.or(default)).map_err(Failure::unavailable)?;
        self.execute("START TRANSACTION").await?;

        // Other statements of the operator may keep the user on purpose.
        let mut must_be_gone = change.is_drop() && change.statements.is_empty();
        for command in commands {
            match self.0.query_drop(command.as_str()).await {
                Err(error) if has_code(&error, accepted) => {
                    must_be_gone |= has_code(&error, &[NO_SUCH_USER]);
                }
                other => other.map_err(failure)?,
            }
        }
        self.execute("COMMIT").await?;

        if must_be_gone && self.has_user(change.user).await? == Some(true) {
            let text = "it exists for another host; drop each host in revocation_statements";
            return Err(Failure { kind: FailureKind::Statement, text: text.to_owned() });
        }
        Ok(())
    }

    /// Takes the named lock of a user, which orders the changes of all nodes. So a revocation
    /// cannot overtake a creation that the database has begun. Returns `false` if another session
    /// keeps the lock.
    ///
    /// The short `wait_timeout` ends the session, and so frees the lock, if this node stops.
    async fn lock(&mut self, name: &str) -> Answer<bool> {
        self.execute("SET SESSION wait_timeout = 20").await?;
        match self.value(&format!("SELECT GET_LOCK({name}, 5)")).await {
            Ok(granted) => Ok(granted.as_deref() == Some("1")),
            Err(error) if has_code(&error, &NO_LOCKS) => Ok(true),
            Err(error) => Err(failure(error)),
        }
    }

    async fn dialect(&mut self) -> Answer<Dialect> {
        let modes = self.value("SELECT @@SESSION.sql_mode").await.map_err(failure)?;
        let has = |mode| modes.as_deref().unwrap_or_default().split(',').any(|it| it == mode);
        Ok(Dialect::Mysql {
            has_backslash_escapes: !has("NO_BACKSLASH_ESCAPES"),
            has_ansi_quotes: has("ANSI_QUOTES"),
        })
    }

    /// Runs a statement, and ignores the errors with these codes.
    async fn execute_accepting(&mut self, sql: &str, codes: &[u16]) -> Answer<()> {
        match self.0.query_drop(sql).await {
            Err(error) if !has_code(&error, codes) => Err(failure(error)),
            _ => Ok(()),
        }
    }

    /// Returns the first value of a query.
    async fn value(&mut self, query: &str) -> mysql_async::Result<Option<String>> {
        Ok(self.column(query).await?.into_iter().next())
    }

    /// Returns the first column of a query.
    async fn column(&mut self, query: &str) -> mysql_async::Result<Vec<String>> {
        let rows: Vec<Row> = self.0.query(query).await?;
        Ok(rows.iter().filter_map(|row| row.get_opt::<String, usize>(0)?.ok()).collect())
    }
}

/// Returns the quoted name of a user or role with its host.
fn account(name: &str, host: &str) -> String {
    format!("`{}`@`{}`", name.replace('`', "``"), host.replace('`', "``"))
}

fn has_code(error: &mysql_async::Error, codes: &[u16]) -> bool {
    matches!(error, mysql_async::Error::Server(refusal) if codes.contains(&refusal.code))
}

fn failure(error: mysql_async::Error) -> Failure {
    match error {
        mysql_async::Error::Server(refusal) => Failure {
            kind: FailureKind::Statement,
            text: format!("error {}: {}", refusal.code, refusal.message),
        },
        other => Failure::of_transport(&other),
    }
}
