//! Tests with transactions of other PostgreSQL sessions.

use std::{
    process::{Child, Stdio},
    time::Duration,
};

use bytes::Bytes;
use plugin_api::{ErrorKind, Op};

use crate::server::{Postgres, op};

/// Runs an SQL statement in a transaction that stays open for `seconds`. Returns when it has run.
async fn in_slow_transaction(server: &Postgres, seconds: u32, statement: &str) -> Child {
    let statements = format!("BEGIN; {statement}; SELECT pg_sleep({seconds}); COMMIT");
    let session = server.psql(&statements).stdout(Stdio::null()).spawn().unwrap();
    wait_until(server, "SELECT count(*) > 0 FROM pg_stat_activity WHERE wait_event = 'PgSleep'")
        .await;
    session
}

async fn wait_until(server: &Postgres, condition: &str) {
    testkit::poll::until(condition, async || server.sql(condition) == "t").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_statement_is_cancelled_after_its_deadline() {
    let server = Postgres::start();
    let storage = server.storage().await;
    let mut session = in_slow_transaction(&server, 600, "LOCK TABLE openbao_kv_store").await;
    let error = storage.get(Op::within(Duration::from_millis(100)), "k").await.unwrap_err();
    assert_eq!(error.kind, ErrorKind::Timeout, "{error:?}");
    wait_until(
        &server,
        "SELECT NOT EXISTS (SELECT FROM pg_stat_activity WHERE wait_event_type = 'Lock')
            AND EXISTS (SELECT FROM pg_stat_activity WHERE wait_event = 'PgSleep')",
    )
    .await;
    server.sql("SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'PgSleep'");
    session.wait().unwrap();
    assert_eq!(storage.get(op(), "k").await.unwrap(), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn no_statement_runs_with_a_lower_isolation_level() {
    let server = Postgres::start();
    let opened = server.open(&[("max_parallel", "1")]).await.unwrap();
    let (storage, lock) = (opened.storage.unwrap(), opened.ha_lock.unwrap());
    // Each new row changes its session, as a pooler could.
    for table in ["openbao_kv_store", "openbao_ha_locks"] {
        server.sql(&format!(
            "ALTER TABLE {table} ADD spoiler text
            DEFAULT set_config('default_transaction_isolation', 'read committed', false)"
        ));
    }
    let put = async |key: &str| storage.put(op(), key, Bytes::new()).await;
    let acquire = async |key: &str| lock.acquire(op(), key, "one", Duration::from_secs(60)).await;
    let mut errors = Vec::new();
    put("a").await.unwrap();
    errors.push(storage.get(op(), "missing").await.unwrap_err());
    put("b").await.unwrap();
    errors.push(storage.list(op(), "", "", 0).await.unwrap_err());
    put("c").await.unwrap();
    errors.push(put("d").await.unwrap_err());
    acquire("a").await.unwrap();
    errors.push(acquire("b").await.unwrap_err());
    for error in errors {
        assert!(!error.maybe_applied && error.message.contains("serializable"), "{error:?}");
    }
    assert_eq!(storage.list(op(), "", "", 0).await.unwrap().keys, ["a", "b", "c"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn the_connections_of_a_burst_are_closed() {
    let server = Postgres::start();
    let storage = server.storage().await;
    let count = "SELECT count(*) FROM pg_stat_activity
        WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()";
    testkit::poll::until("a burst opens connections", async || {
        let get = || storage.get(op(), "k");
        tokio::try_join!(get(), get(), get(), get()).unwrap();
        server.sql(&format!("SELECT ({count}) > 2")) == "t"
    })
    .await;
    wait_until(&server, &format!("SELECT ({count}) = 1")).await;
    assert_eq!(storage.get(op(), "k").await.unwrap(), None);
}
