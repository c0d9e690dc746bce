//! Opens database connections: TLS, login, and the settings and checks of the session.

use std::{collections::BTreeMap, path::Path, time::Duration};

use mysql_async::{ClientIdentity, Conn, Opts, OptsBuilder, Row, SslOpts, prelude::Queryable};
use parking_lot::Mutex;
use plugin_api::{Error, ErrorKind, Result};
use tls::{Identity, Trust};
use tokio::task::spawn_blocking;

use crate::{
    config::{Login, Tls},
    error::{Failure, READ_ONLY, invalid},
    sql::{PACKET_BYTES_MAX, take_text},
};

/// Time without traffic after which TCP checks a connection. Firewalls forget silent connections.
const KEEPALIVE_TIME: Duration = Duration::from_secs(30);

/// Settings of all sessions, which replace the defaults of the database server.
///
/// With `REPEATABLE READ`, a locking read also locks the gap of an absent key. The short timeouts
/// of locks end the statements whose caller has gone; other statements are repeated.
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
    /// Options with the content of the TLS files. A failed connection removes them, so that renewed
    /// files are read.
    options: Mutex<Option<Opts>>,
    /// Warnings about the database server that the log has already.
    warned: Mutex<Vec<String>>,
}

/// Settings of the database server, by name.
struct Variables(BTreeMap<String, String>);

// === impl Connector ===

impl Connector {
    pub(crate) fn new(login: Login) -> Self {
        Self { login, options: Mutex::default(), warned: Mutex::default() }
    }

    /// Opens a connection and prepares its session. Fails if the server must not be used.
    pub(crate) async fn connect(&self) -> Result<Conn> {
        let options = self.options().await?;
        let prepared = async {
            let mut connection = Conn::new(options).await?;
            connection.query_drop(PREPARE).await?;
            let rows: Vec<Row> = connection.query(VARIABLES).await?;
            Ok((connection, rows))
        };
        let (connection, rows) = prepared.await.map_err(|error| {
            *self.options.lock() = None;
            Error::from(Failure::Client(error))
        })?;
        let pair = |mut row: Row| (take_text(&mut row, 0), take_text(&mut row, 1));
        let variables = Variables(rows.into_iter().map(pair).collect());
        variables.check()?;
        let mut warned = self.warned.lock();
        for warning in variables.warnings() {
            if !warned.contains(&warning) {
                tracing::warn!("storage \"mysql\": {warning}");
                warned.push(warning);
            }
        }
        Ok(connection)
    }

    /// Returns the options for a connection: address, login and TLS.
    pub(crate) async fn options(&self) -> Result<Opts> {
        let cached = self.options.lock().clone();
        if let Some(options) = cached {
            return Ok(options);
        }
        let Login { host, port, username, password, tls } = &self.login;
        let tls = tls.clone();
        let tls =
            spawn_blocking(move || tls.map(read_tls).transpose()).await.map_err(|error| {
                Error::new(ErrorKind::Panicked, format!("cannot read the TLS files: {error}"))
            })??;
        let builder = OptsBuilder::default()
            .ip_or_hostname(host)
            .tcp_port(*port)
            .user(Some(username))
            .pass(password.as_ref().map(|password| password.expose()))
            .ssl_opts(tls)
            // Otherwise the client moves to a Unix socket that the server names.
            .prefer_socket(false)
            .tcp_keepalive(Some(KEEPALIVE_TIME))
            // With these two values, the client does not ask the server for its own.
            .max_allowed_packet(Some(PACKET_BYTES_MAX))
            .wait_timeout(Some(0));
        Ok(self.options.lock().insert(builder.into()).clone())
    }
}

// === impl Variables ===

impl Variables {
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
            Ok(bytes) if bytes < PACKET_BYTES_MAX => Err(invalid(format!(
                "the database server has max_allowed_packet = {bytes}, which is too small for the \
                 largest entries; raise it to {PACKET_BYTES_MAX} or more"
            ))),
            _ => Ok(()),
        }
    }

    /// Returns a warning for each setting with which acknowledged writes can be lost or unseen.
    fn warnings(&self) -> Vec<String> {
        let loses = |name: &str| {
            format!(
                "the database server has {name} = {}, so a crash can lose acknowledged writes; \
                 set it to 1",
                self.get(name)
            )
        };
        let mut warnings = Vec::new();
        if matches!(self.get("innodb_flush_log_at_trx_commit"), "0" | "2") {
            warnings.push(loses("innodb_flush_log_at_trx_commit"));
        }
        if self.is_on("log_bin") && self.get("sync_binlog") != "1" {
            warnings.push(loses("sync_binlog"));
        }
        if self.is_on("wsrep_on") || self.get("group_replication_single_primary_mode") == "OFF" {
            let warning = "several members of the database cluster accept writes, but row locks \
                           hold only on one; connect all nodes to the same member";
            warnings.push(warning.to_owned());
        }
        warnings
    }
}

/// Reads the TLS files, and converts them to the form that the client accepts. Blocks the thread.
fn read_tls(tls: Tls) -> Result<SslOpts> {
    let authorities = read("tls_ca_file", &tls.ca_file, |input| {
        Trust::from_pem(input)?;
        tls::certificates_pem(input)
    })?;
    let mut options = SslOpts::default()
        .with_root_certs(vec![authorities.into_bytes().into()])
        .with_disable_built_in_roots(true)
        .with_danger_tls_hostname_override(tls.server_name);
    if let Some((certificate, key)) = tls.identity {
        let chain = read("tls_cert_file", &certificate, tls::certificates_pem)?;
        let key = read("tls_key_file", &key, |input| {
            let key = tls::private_key_pem(input, None)?;
            Identity::from_pem(chain.as_bytes(), key.as_bytes(), None)?;
            Ok(key.as_bytes().to_vec())
        })?;
        let identity = ClientIdentity::new(chain.into_bytes().into(), key.into());
        options = options.with_client_identity(Some(identity));
    }
    Ok(options)
}

fn read<T>(setting: &str, file: &Path, parse: impl Fn(&[u8]) -> tls::Result<T>) -> Result<T> {
    tls::read(file).and_then(|input| parse(&input)).map_err(|error| {
        invalid(format!("cannot use {} of the setting \"{setting}\": {error}", file.display()))
    })
}
