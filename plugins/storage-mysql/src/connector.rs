//! Opens database connections: TLS, login, and the settings and checks of the session.

use std::{collections::BTreeMap, path::Path};

use ::sql::{
    Resolver,
    mysql::{self, Encryption},
};
use mysql_async::{Conn, OptsBuilder, Row, prelude::Queryable};
use parking_lot::Mutex;
use plugin_api::{Error, ErrorKind, Result};
use tls::{Identity, Trust, Verification};
use tokio::task::spawn_blocking;

use crate::{
    config::{Login, Tls},
    error::{Failure, READ_ONLY},
    sql::{PACKET_BYTES_MAX, take_text},
};

/// Settings of all sessions, which replace the defaults of the database server.
///
/// With `REPEATABLE READ`, a locking read also locks the gap of an absent key. The lock timeouts
/// are short, so that a statement ends soon if its caller has gone. If the caller still waits, it
/// repeats the statement.
const PREPARE: &str = "
    SET NAMES utf8mb4;
    SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ, READ WRITE;
    SET SESSION sql_mode = 'STRICT_ALL_TABLES,NO_ENGINE_SUBSTITUTION', autocommit = 1,
        completion_type = 'NO_CHAIN', unique_checks = 1, sql_safe_updates = 0,
        sql_select_limit = 18446744073709551615,
        innodb_lock_wait_timeout = 2, lock_wait_timeout = 2, net_read_timeout = 5";
/// SQL query for the settings of the database server that the storage depends on.
const VARIABLES: &str = "
    SHOW VARIABLES WHERE Variable_name IN (
        'read_only', 'innodb_read_only', 'max_allowed_packet', 'innodb_flush_log_at_trx_commit',
        'log_bin', 'sync_binlog', 'wsrep_on', 'group_replication_single_primary_mode'
    )";

/// Opens connections to one database server.
pub(crate) struct Connector {
    login: Login,
    /// The TLS settings, once the first connection has read them. The client certificate follows
    /// changes of its files.
    encryption: Mutex<Option<Encryption>>,
    /// Warnings about the database server that the log has already.
    warned: Mutex<Vec<String>>,
}

/// Settings of the database server, by name.
struct Variables(BTreeMap<String, String>);

// === impl Connector ===

impl Connector {
    pub(crate) fn new(login: Login) -> Self {
        Self { login, encryption: Mutex::default(), warned: Mutex::default() }
    }

    /// Opens a connection and prepares its session. Fails if the server must not be used.
    pub(crate) async fn connect(&self) -> Result<Conn> {
        let mut connection = self.log_in(PACKET_BYTES_MAX).await?;
        connection.query_drop(PREPARE).await.map_err(Failure::Client)?;

        let variables = Variables::read(&mut connection).await?;
        variables.check()?;
        self.warn_once(variables.warnings());
        Ok(connection)
    }

    /// Logs the warnings that the log does not have yet.
    fn warn_once(&self, warnings: Vec<String>) {
        let mut warned = self.warned.lock();
        for warning in warnings {
            if !warned.contains(&warning) {
                tracing::warn!("storage \"mysql\": {warning}");
                warned.push(warning);
            }
        }
    }

    /// Opens a connection with the default settings of a session.
    pub(crate) async fn log_in(&self, packet_bytes_max: usize) -> Result<Conn> {
        let Login { host, port, username, password, .. } = &self.login;
        let options = OptsBuilder::default()
            .user(Some(username))
            .pass(password.as_ref().map(|password| password.get().expose().clone()))
            // With these two values, the client does not ask the server for its own.
            .max_allowed_packet(Some(packet_bytes_max))
            .wait_timeout(Some(0));
        mysql::connect(Resolver::ForProviders, options, (host, *port), self.encryption().await?)
            .await
            .map_err(|error| Failure::Client(error).into())
    }

    /// Returns the TLS settings, if there are any. Reads their files at the first call.
    async fn encryption(&self) -> Result<Option<Encryption>> {
        let cached = self.encryption.lock().clone();
        if cached.is_some() {
            return Ok(cached);
        }
        let Some(tls) = self.login.tls.clone() else { return Ok(None) };

        let host = self.login.host.clone();
        let encryption =
            spawn_blocking(move || read_tls(tls, &host)).await.map_err(|error| {
                Error::new(ErrorKind::Panicked, format!("cannot read the TLS files: {error}"))
            })??;
        Ok(Some(self.encryption.lock().insert(encryption).clone()))
    }
}

// === impl Variables ===

impl Variables {
    async fn read(connection: &mut Conn) -> Result<Self> {
        let rows: Vec<Row> = connection.query(VARIABLES).await.map_err(Failure::Client)?;
        let pairs =
            rows.into_iter().map(|mut row| (take_text(&mut row, 0), take_text(&mut row, 1)));
        Ok(Self(pairs.collect()))
    }

    fn get(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }

    fn is_on(&self, name: &str) -> bool {
        !matches!(self.get(name), "" | "0" | "OFF")
    }

    /// Fails if the storage cannot work with these settings.
    fn check(&self) -> Result<()> {
        if self.is_on("read_only") || self.is_on("innodb_read_only") {
            return Err(Error::new(ErrorKind::Unavailable, READ_ONLY));
        }
        match self.get("max_allowed_packet").parse::<usize>() {
            Ok(bytes) if bytes < PACKET_BYTES_MAX => Err(Error::config(format!(
                "the database server has max_allowed_packet = {bytes}, which is too small for the \
                 largest entries; raise it to {PACKET_BYTES_MAX} or more"
            ))),
            _ => Ok(()),
        }
    }

    /// Returns a warning for each setting with which acknowledged writes can be lost or unseen.
    fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        if matches!(self.get("innodb_flush_log_at_trx_commit"), "0" | "2") {
            warnings.push(self.crash_warning("innodb_flush_log_at_trx_commit"));
        }
        if self.is_on("log_bin") && self.get("sync_binlog") != "1" {
            warnings.push(self.crash_warning("sync_binlog"));
        }

        if self.is_on("wsrep_on") || self.get("group_replication_single_primary_mode") == "OFF" {
            let warning = "several members of the database cluster accept writes, but row locks \
                           hold only on one; connect all nodes to the same member";
            warnings.push(warning.to_owned());
        }
        warnings
    }

    fn crash_warning(&self, name: &str) -> String {
        format!(
            "the database server has {name} = {}, so a crash can lose acknowledged writes; \
             set it to 1",
            self.get(name)
        )
    }
}

/// Reads the TLS files. Blocks the thread.
fn read_tls(tls: Tls, host: &str) -> Result<Encryption> {
    let trust = Trust::from_file(&tls.ca_file)
        .map_err(|error| unusable("tls_ca_file", &tls.ca_file, &error))?;
    let settings = ["tls_cert_file", "tls_key_file"];
    let identity = tls.identity.map(|pair| Identity::watch_files(pair, None, settings, unusable));
    let name = tls.server_name.as_deref().unwrap_or(host);
    Encryption::new(Verification::Full(trust), identity.transpose()?, name).map_err(Error::config)
}

fn unusable(setting: &str, file: &Path, error: &tls::Error) -> Error {
    Error::config(format!("cannot use {} of the setting \"{setting}\": {error}", file.display()))
}
