//! Settings and checks of a new database session.
//!
//! The settings are sent as a statement, because PgBouncer refuses them as a part of the login.

use std::time::Duration;

use plugin_api::{Error, ErrorKind, Result};
use tokio::time::timeout;
use tokio_postgres::{SimpleQueryMessage, error::SqlState, types::Type};

use crate::{
    address::Address,
    connection::Connection,
    error::{SHARED_SESSION, convert},
    parameters::malformed,
};

/// Settings of all PostgreSQL sessions. They replace those of `connection_url`.
///
/// Reads must be serializable too: otherwise a new active node could read a value that a deposed
/// node replaces at this moment. The planner's settings enforce index scans, because a sequential
/// scan would conflict with every concurrent write. With TCP's keepalives, the server soon ends the
/// transactions of a machine that has disappeared. Acknowledged writes must survive a crash, so
/// `synchronous_commit` must not be off.
const PREPARE: &str = "
    SELECT set_config('default_transaction_isolation', 'serializable', false),
        set_config('enable_seqscan', 'off', false),
        set_config('enable_bitmapscan', 'off', false),
        set_config('jit', 'off', false),
        set_config('plan_cache_mode', 'force_generic_plan', false),
        set_config('tcp_keepalives_idle', '5', false),
        set_config('tcp_keepalives_interval', '5', false),
        set_config('tcp_keepalives_count', '3', false),
        set_config(
            'synchronous_commit', replace(current_setting('synchronous_commit'), 'off', 'on'), false
        )";
/// SQL query for the reason why a session cannot be used, or null.
const CHECK: &str = "
    SELECT CASE
        WHEN pg_is_in_recovery() THEN 'standby'
        WHEN current_setting('server_version_num')::int < 130000
        THEN 'PostgreSQL 13 or newer is needed'
        WHEN current_setting('server_encoding') NOT IN ('UTF8', 'SQL_ASCII')
        THEN 'the database must have the encoding UTF8'
    END";
/// SQL query that sets the parameters with the names `$1` to the values `$2`.
const SET: &str = "SELECT set_config(name, value, false) FROM unnest($1, $2) AS it (name, value)";

/// Maximum time for the second connection that looks for a pooler.
const PROBE_TIME: Duration = Duration::from_secs(3);

/// Error message for a PostgreSQL server that only answers reads.
const STANDBY: &str = "the database server is a standby; connect to the primary server, or name \
     all servers in \"connection_url\": postgres://HOST1,HOST2/DATABASE";

/// Checks that a PostgreSQL server can be used, and applies the settings of the session.
pub(crate) async fn prepare(connection: &Connection, address: &Address) -> Result<()> {
    // The statements are sent in this order, and share one round trip.
    let (checked, set, prepared) = tokio::join!(
        biased;
        value(connection, CHECK),
        set_parameters(connection, address),
        value(connection, PREPARE),
    );

    match checked?.as_deref() {
        None => (),
        Some("standby") => return Err(Error::new(ErrorKind::Unavailable, STANDBY)),
        Some(reason) => {
            return Err(Error::config(format!("the database cannot be used: {reason}")));
        }
    }
    set.and(prepared).map(drop)
}

/// Applies the settings of the session that `connection_url` has, such as `search_path`.
pub(crate) async fn set_parameters(connection: &Connection, address: &Address) -> Result<()> {
    if !address.session.is_empty() {
        let (names, values): (Vec<String>, Vec<String>) = address.session.iter().cloned().unzip();
        let client = connection.client();
        let set = client
            .query_typed(SET, &[(&names, Type::TEXT_ARRAY), (&values, Type::TEXT_ARRAY)])
            .await;
        set.map_err(|error| refused_parameter(&error, address))?;
    }
    Ok(())
}

/// Converts the error of the statement that sets the parameters of `connection_url`.
fn refused_parameter(error: &tokio_postgres::Error, address: &Address) -> Error {
    let converted = convert(error);
    match error.as_db_error() {
        None => converted,
        Some(_) if converted.retryable => converted,
        Some(_) if address.may_contain_password => malformed(),
        Some(reported) => Error::config(format!(
            "the database refuses a parameter of \"connection_url\": {}; correct or remove it",
            reported.message()
        )),
    }
}

/// Returns the ID of the server process that runs the next statement of a connection.
pub(crate) async fn backend_process_id(connection: &Connection) -> Result<Option<String>> {
    value(connection, "SELECT pg_backend_pid()").await
}

/// Fails if a pooler shares server processes between connections, which would lose the settings of
/// the session.
///
/// There are two signs: `connection` has moved from the process `first` to another one, or the
/// `second` connection gets the process `first`. Other clients of the pooler can hide both signs,
/// so the storage's statements also check their isolation level.
pub(crate) async fn check_not_shared(
    connection: &Connection,
    first: Option<String>,
    second: impl Future<Output = Result<Connection>>,
) -> Result<()> {
    let is_shared = async {
        Ok::<_, Error>(
            backend_process_id(connection).await? != first
                || backend_process_id(&second.await?).await? == first,
        )
    };
    match timeout(PROBE_TIME, is_shared).await {
        Ok(Ok(true)) => Err(Error::config(SHARED_SESSION)),
        // The server or the pooler may have no second connection left.
        Ok(Ok(false) | Err(_)) | Err(_) => Ok(()),
    }
}

/// Runs an SQL query without preparing it, and returns its first value.
async fn value(connection: &Connection, sql: &str) -> Result<Option<String>> {
    let messages = connection.client().simple_query(sql).await.map_err(|error| {
        // A standby refuses all queries if its default isolation level is serializable.
        match error.code() == Some(&SqlState::FEATURE_NOT_SUPPORTED) {
            true => Error::new(ErrorKind::Unavailable, STANDBY),
            false => convert(&error),
        }
    })?;
    Ok(messages.iter().find_map(|message| match message {
        SimpleQueryMessage::Row(row) => row.try_get(0).ok()?.map(str::to_owned),
        _ => None,
    }))
}
