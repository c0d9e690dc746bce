//! Changes of the users of PostgreSQL. Each change is one transaction.

mod hashing;
mod options;
mod skipped;

use postgres_protocol::escape::{escape_identifier, escape_literal};
use sdk::Error;
use tokio::task::AbortHandle;
use tokio_postgres::{Client, SimpleQueryMessage, error::SqlState};
use zeroize::Zeroizing;

pub(crate) use self::options::{Options, WITHOUT_EFFECT};
use self::{hashing::Hashing, skipped::Skipped};
use crate::{
    change::{Action, Change},
    failure::{Answer, Failure, FailureKind, log_step},
    sql::{Dialect, Filler},
    statements::Statements,
};

/// Starts a change. The timeouts end the transaction of a node that has stopped.
const BEGIN: &str = "BEGIN ISOLATION LEVEL READ COMMITTED;
    SET LOCAL standard_conforming_strings = on;
    SET LOCAL statement_timeout = '20s';
    SET LOCAL idle_in_transaction_session_timeout = '20s'";
/// Takes the engine's advisory lock, whose key is a fixed arbitrary number. The lock orders the
/// changes of all nodes, so a revocation cannot overtake a creation that the database has begun.
/// Concurrent grants on one table would also fail.
const LOCK: &str = "SAVEPOINT locking;
    SET LOCAL lock_timeout = '5s';
    SELECT pg_catalog.pg_advisory_xact_lock(1937011311, 1);
    SET LOCAL lock_timeout = DEFAULT;
    RELEASE locking";
const RENEW: &str = r#"ALTER ROLE "{{name}}" VALID UNTIL '{{expiration}}'"#;
const SET_PASSWORD: &str = r#"ALTER ROLE "{{name}}" WITH PASSWORD '{{password}}'"#;
/// Lists the objects of this database on which a role has privileges. The identities are quoted.
const GRANTED_OBJECTS: &str = "
    SELECT DISTINCT CASE
        WHEN d.classid = 'pg_catalog.pg_class'::regclass THEN 'TABLE'
        WHEN d.classid = 'pg_catalog.pg_proc'::regclass THEN 'ROUTINE'
        WHEN o.type = 'server' THEN 'FOREIGN SERVER'
        ELSE pg_catalog.translate(o.type, '-', ' ')
    END || ' ' || o.identity
    FROM pg_catalog.pg_shdepend d
    JOIN pg_catalog.pg_roles r ON r.oid = d.refobjid
    LEFT JOIN pg_catalog.pg_database b ON b.oid = d.dbid,
    pg_catalog.pg_identify_object(d.classid, d.objid, 0) o
    WHERE d.deptype = 'a' AND d.classid <> 'pg_catalog.pg_default_acl'::regclass
        AND (d.dbid = 0 OR b.datname = pg_catalog.current_database()) AND r.rolname = ";
/// Lists the roles of which a role is a member. The names are quoted.
const MEMBERSHIPS: &str = "
    SELECT m.roleid::regrole FROM pg_catalog.pg_auth_members m
    JOIN pg_catalog.pg_roles r ON r.oid = m.member WHERE r.rolname = ";
/// Ends the sessions of a role. It takes the OID, because the sessions of a dropped role have no name.
const END_SESSIONS: &str = "
    SELECT pg_catalog.pg_terminate_backend(pid) FROM pg_catalog.pg_stat_activity
    WHERE pid <> pg_catalog.pg_backend_pid() AND usesysid = ";
/// Lists the sessions of a role, by its OID.
const SESSIONS: &str = "
    SELECT pid FROM pg_catalog.pg_stat_activity
    WHERE pid <> pg_catalog.pg_backend_pid() AND usesysid = ";
/// Lists the settings that load a module whose name matches a pattern. Only a superuser or a member of
/// `pg_read_all_settings` sees them.
const PRELOADED: &str = "
    SELECT name FROM pg_catalog.pg_settings
    WHERE name LIKE '%_preload_libraries' AND setting ~ ";
/// The modules that check the strength of new passwords.
const PASSWORD_CHECKS: &str = "passwordcheck|credcheck";
/// Classes of SQLSTATE for transient problems, such as a lack of resources, a lock or a standby.
const TRANSIENT_CLASSES: [&str; 8] = ["08", "25", "40", "53", "55", "57", "58", "XX"];

/// An open connection to PostgreSQL.
pub(crate) struct Session {
    client: Client,
    /// The task that owns the socket.
    task: AbortHandle,
    hashing: Hashing,
    skipped: Skipped,
}

impl Session {
    pub(crate) async fn execute(&self, sql: &str) -> Answer<()> {
        self.client.batch_execute(sql).await.map_err(|error| failure(&error))
    }

    pub(crate) async fn has_user(&self, user: &str) -> Answer<bool> {
        let query = "SELECT 1 FROM pg_catalog.pg_roles WHERE rolname = ";
        Ok(!self.column(query, user).await?.is_empty())
    }

    pub(crate) async fn apply(&self, change: &Change<'_>) -> Answer<()> {
        if change.is_drop() { self.revoke(change).await } else { self.commit(change, None).await }
    }

    /// Drops a user and ends its sessions. If that fails, as it does for the owner of an object,
    /// the user still loses its login and its privileges.
    async fn revoke(&self, change: &Change<'_>) -> Answer<()> {
        let user = change.user;
        let query = "SELECT oid FROM pg_catalog.pg_roles WHERE rolname = ";
        let Some(oid) = self.column(query, user).await?.pop() else {
            return self.commit(change, None).await;
        };

        // The locks of an open session could block the statements.
        self.end_sessions(user, &oid).await;
        // The statements of an operator may keep the user on purpose.
        if change.statements.is_empty() {
            self.forbid_login(user).await;
        }

        let dropped = self.commit(change, Some(&oid)).await;
        let user_remains = dropped.is_err() && self.execute("ROLLBACK").await.is_ok();
        if user_remains {
            self.forbid_login(user).await;
        }
        self.end_sessions(user, &oid).await;
        if user_remains {
            log_step(self.commit_revoked_privileges(user).await, "revoke the privileges of", user);
        }
        dropped
    }

    /// Revokes the privileges of a user in a transaction of its own.
    async fn commit_revoked_privileges(&self, user: &str) -> Answer<()> {
        self.execute(BEGIN).await?;
        self.lock().await?;
        self.revoke_privileges(user).await?;
        self.execute("COMMIT").await
    }

    async fn end_sessions(&self, user: &str, oid: &str) {
        log_step(self.column(END_SESSIONS, oid).await.map(drop), "end the sessions of", user);
    }

    /// Ends the sessions of a role inside a transaction, and fails if one stays open. The role must
    /// then remain, because a retry finds the sessions only through it.
    async fn require_ended_sessions(&self, oid: &str) -> Answer<()> {
        // A transaction keeps its first view of the sessions, and the statements may have ended some.
        self.try_execute("SELECT pg_catalog.pg_stat_clear_snapshot()").await?;
        let ending = format!("{END_SESSIONS}{}", escape_literal(oid));
        if self.try_execute(&ending).await? || self.column(SESSIONS, oid).await?.is_empty() {
            return Ok(());
        }

        let text = "its sessions stay open; grant pg_signal_backend to the connection's user, or \
                    end them yourself";
        Err(Failure { kind: FailureKind::Statement, text: text.to_owned() })
    }

    async fn forbid_login(&self, user: &str) {
        let role = escape_identifier(user);
        let sql = format!("SET LOCAL lock_timeout = '2s'; ALTER ROLE {role} NOLOGIN");
        log_step(self.execute(&sql).await, "lock", user);
    }

    /// Reports whether the statements of a change get a SCRAM verifier instead of the password.
    async fn sends_verifier(&self, change: &Change<'_>) -> Answer<bool> {
        let applies = self.hashing.applies_to(change.statements);
        if !applies || !matches!(self.hashing, Hashing::RolePasswords) {
            return Ok(applies);
        }

        // A verifier would evade the database's own check of the password's strength.
        Ok(self.column(PRELOADED, PASSWORD_CHECKS).await?.is_empty())
    }

    /// Runs a change in one transaction, under the engine's lock. `revoked` is the OID of a role
    /// that must have no sessions afterwards.
    async fn commit(&self, change: &Change<'_>, revoked: Option<&str>) -> Answer<()> {
        let mut filler = change.filler(Dialect::Postgresql);
        let hash = match filler.password {
            Some(password) if self.sends_verifier(change).await? => Some(hash(password).await?),
            _ => None,
        };
        let secrets = [filler.password, hash.as_deref()];
        filler.password = hash.as_deref().or(filler.password);

        self.execute(BEGIN).await?;
        if !self.lock().await? {
            change.check_without_lock()?;
        }
        let changed = self.change(change, &filler).await;
        changed.map_err(|it| it.without(hash.as_deref().unwrap_or_default()))?;
        if let Some(oid) = revoked {
            self.require_ended_sessions(oid).await?;
        }
        self.execute("COMMIT").await?;

        let warnings = self.skipped.take();
        // Skipped statements matter only while the user exists. A dropped user has no privileges
        // left.
        if !warnings.is_empty() && self.has_user(change.user).await.unwrap_or(true) {
            skipped::report(&warnings, change.user, secrets);
        }
        Ok(())
    }

    /// Waits for the lock of the engine. Returns `false` if another session keeps it.
    async fn lock(&self) -> Answer<bool> {
        let Err(error) = self.client.batch_execute(LOCK).await else { return Ok(true) };

        let is_kept = error.code() == Some(&SqlState::LOCK_NOT_AVAILABLE);
        let refusal = failure(&error);
        // A database may forbid advisory locks, which counts as success.
        if !is_kept && refusal.kind != FailureKind::Statement {
            return Err(refusal);
        }
        self.execute("ROLLBACK TO locking; RELEASE locking").await?;
        Ok(!is_kept)
    }

    /// Runs the statements of a change.
    async fn change(&self, change: &Change<'_>, filler: &Filler<'_>) -> Answer<()> {
        let Change { action, user, statements } = *change;
        let exists = self.has_user(user).await?;

        match action {
            Action::Create { .. } if exists => Ok(()),
            Action::Create { limits_validity, .. } => {
                // A creation has no default statement.
                self.run(statements, "", filler).await?;
                if limits_validity {
                    self.limit_validity(user, filler).await?;
                }
                Ok(())
            }
            Action::Renew(_) => self.run(statements, RENEW, filler).await,
            Action::SetPassword(_) => self.run(statements, SET_PASSWORD, filler).await,
            Action::DropIfExists if !exists => Ok(()),
            Action::Drop | Action::DropIfExists if statements.is_empty() => {
                if exists {
                    self.drop_role(user).await
                } else {
                    Ok(())
                }
            }
            Action::Drop | Action::DropIfExists => match self.run(statements, "", filler).await {
                // The user is gone, so a rejected statement counts as success. The later `COMMIT`
                // rolls the failed transaction back.
                Err(failure) if !exists && failure.kind == FailureKind::Statement => Ok(()),
                other => other,
            },
        }
    }

    /// Gives a new user an expiry time, unless it has one. A promotion of another cluster can lose
    /// the lease, so the user must expire by itself.
    async fn limit_validity(&self, user: &str, filler: &Filler<'_>) -> Answer<()> {
        if !self.is_unlimited(user).await? {
            return Ok(());
        }

        for limit in filler.fill(&[RENEW.to_owned()]).map_err(Failure::unavailable)? {
            self.try_execute(&limit).await?;
        }
        Ok(())
    }

    async fn drop_role(&self, user: &str) -> Answer<()> {
        self.revoke_privileges(user).await?;
        self.execute(&format!("DROP ROLE {}", escape_identifier(user))).await
    }

    /// Revokes the roles of a user, and its privileges in this database.
    async fn revoke_privileges(&self, user: &str) -> Answer<()> {
        let role = escape_identifier(user);
        for object in self.column(GRANTED_OBJECTS, user).await? {
            self.try_execute(&format!("REVOKE ALL ON {object} FROM {role} CASCADE")).await?;
        }
        for group in self.column(MEMBERSHIPS, user).await? {
            self.try_execute(&format!("REVOKE {group} FROM {role}")).await?;
        }
        Ok(())
    }

    async fn is_unlimited(&self, user: &str) -> Answer<bool> {
        let query = "SELECT 1 FROM pg_catalog.pg_roles WHERE rolvaliduntil IS NULL AND rolname = ";
        Ok(!self.column(query, user).await?.is_empty())
    }

    /// Runs the statements of the operator, or else `default`.
    async fn run(&self, statements: &Statements, default: &str, filler: &Filler<'_>) -> Answer<()> {
        let commands = filler.fill(&statements.or(default)).map_err(Failure::unavailable)?;
        for command in &commands {
            self.execute(command).await?;
        }
        Ok(())
    }

    /// Runs a statement in a savepoint, and reports whether the database has accepted it. The
    /// transaction stays usable after a rejection.
    async fn try_execute(&self, sql: &str) -> Answer<bool> {
        match self.execute(&format!("SAVEPOINT attempt; {sql}; RELEASE attempt")).await {
            Err(refusal) if refusal.kind == FailureKind::Statement => {
                self.execute("ROLLBACK TO attempt").await.map(|()| false)
            }
            other => other.map(|()| true),
        }
    }

    /// Appends `user` to `query` as a quoted literal, and returns the first column of the result.
    /// The query is not prepared, because connection poolers may not support that.
    async fn column(&self, query: &str, user: &str) -> Answer<Vec<String>> {
        let query = format!("{query}{}", escape_literal(user));
        let messages = self.client.simple_query(&query).await.map_err(|error| failure(&error))?;
        Ok(messages.iter().filter_map(first_value).collect())
    }
}

fn first_value(message: &SimpleQueryMessage) -> Option<String> {
    let SimpleQueryMessage::Row(row) = message else { return None };
    row.try_get(0).ok()?.map(str::to_owned)
}

impl Drop for Session {
    fn drop(&mut self) {
        // The task of an idle session closes the connection cleanly by itself. A task that waits
        // for an answer may never end, so it is aborted after a short delay.
        let task = self.task.clone();
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            runtime.spawn(async move {
                tokio::time::sleep(std::time::Duration::from_millis(100)).await;
                task.abort();
            });
        }
    }
}

/// Returns the SCRAM hash of a password, which takes milliseconds.
async fn hash(password: &str) -> Answer<String> {
    let password = Zeroizing::new(password.as_bytes().to_vec());
    let hashing = move || postgres_protocol::password::scram_sha_256(&password);
    Ok(tokio::task::spawn_blocking(hashing).await.map_err(Error::internal)?)
}

fn failure(error: &tokio_postgres::Error) -> Failure {
    let Some(refusal) = error.as_db_error() else { return Failure::of_transport(error) };
    let code = refusal.code().code();
    let is_transient = TRANSIENT_CLASSES.iter().any(|class| code.starts_with(class));
    let kind = if is_transient { FailureKind::Unavailable } else { FailureKind::Statement };
    Failure { kind, text: format!("SQLSTATE {code}: {}", refusal.message()) }
}
