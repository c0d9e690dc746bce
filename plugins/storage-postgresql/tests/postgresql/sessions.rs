//! Tests with transactions of other PostgreSQL sessions: locks, commits in another order, and old
//! changes.

use std::{
    process::{Child, Stdio},
    time::Duration,
};

use bytes::Bytes;
use plugin_api::{ErrorKind, Op};
use tokio::time::sleep;

use crate::server::{Postgres, op};

/// Runs an SQL statement in a transaction that stays open for two seconds. Returns when it has run.
async fn in_slow_transaction(server: &Postgres, statement: &str) -> Child {
    let statements = format!("BEGIN; {statement}; SELECT pg_sleep(2); COMMIT");
    let session = server.psql(&statements).stdout(Stdio::null()).spawn().unwrap();
    wait_until(server, "SELECT count(*) > 0 FROM pg_stat_activity WHERE wait_event = 'PgSleep'")
        .await;
    session
}

async fn wait_until(server: &Postgres, condition: &str) {
    for _ in 0..500 {
        if server.sql(condition) == "t" {
            return;
        }
        sleep(Duration::from_millis(10)).await;
    }
    panic!("never true: {condition}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_statement_is_cancelled_after_its_deadline() {
    let server = Postgres::start();
    let storage = server.storage().await;
    let mut session = in_slow_transaction(&server, "LOCK TABLE openbao_kv_store").await;
    let error = storage.get(Op::within(Duration::from_millis(100)), "k").await.unwrap_err();
    assert_eq!(error.kind, ErrorKind::Timeout, "{error:?}");
    wait_until(
        &server,
        "SELECT NOT EXISTS (SELECT FROM pg_stat_activity WHERE wait_event_type = 'Lock')
            AND EXISTS (SELECT FROM pg_stat_activity WHERE wait_event = 'PgSleep')",
    )
    .await;
    session.wait().unwrap();
    assert_eq!(storage.get(op(), "k").await.unwrap(), None);
}

/// Checks that the change feed reports a transaction that begins before the cursor is taken and
/// commits afterwards.
#[tokio::test(flavor = "multi_thread")]
async fn no_change_of_a_slow_transaction_is_missed() {
    let server = Postgres::start();
    let storage = server.storage().await;
    let mut session = in_slow_transaction(
        &server,
        "INSERT INTO openbao_kv_store_changes VALUES (pg_current_xact_id(), '{slow}')",
    )
    .await;
    let start = storage.changes(op(), None, Duration::ZERO).await.unwrap().cursor;
    storage.put(op(), "fast", Bytes::from("v")).await.unwrap();
    let fast = storage.changes(op(), Some(&start), Duration::ZERO).await.unwrap();
    assert_eq!((fast.keys, fast.overflow), (vec!["fast".to_owned()], false));
    session.wait().unwrap();
    let slow = storage.changes(op(), Some(&fast.cursor), Duration::ZERO).await.unwrap();
    assert_eq!((slow.keys, slow.overflow), (vec!["slow".to_owned()], false));
    let last = storage.changes(op(), Some(&slow.cursor), Duration::ZERO).await.unwrap();
    assert_eq!((last.keys, last.overflow), (Vec::new(), false));
}

#[tokio::test(flavor = "multi_thread")]
async fn old_changes_are_deleted() {
    let server = Postgres::start();
    server.storage().await;
    server.sql(
        "INSERT INTO openbao_kv_store_changes SELECT '5', '{old}' FROM generate_series(0, 100000)",
    );
    let storage = server.storage().await;
    let overflows = async |cursor: &str| {
        storage.changes(op(), Some(cursor), Duration::ZERO).await.unwrap().overflow
    };
    let cursor = storage.changes(op(), None, Duration::ZERO).await.unwrap().cursor;
    // The first write of an instance deletes old changes.
    storage.put(op(), "k", Bytes::from("v")).await.unwrap();
    let is_deleted = "SELECT min(transaction::text::int) = 5 FROM openbao_kv_store_changes";
    wait_until(&server, is_deleted).await;
    assert!(!overflows(&cursor).await);
    assert!(overflows("4:4:").await, "changes after this cursor were deleted");
    assert!(overflows("9999999:9999999:").await, "a cursor of another database server");
}
