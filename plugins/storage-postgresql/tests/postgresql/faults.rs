//! Tests of PostgreSQL restarts, crashes and lost connections while clients write.

use std::{
    fs,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use plugin_api::{Check, ErrorKind, Op, Provider, Settings, Storage, Write};
use storage_postgresql::PostgresqlProvider;
use tokio::{
    task::JoinSet,
    time::{sleep, timeout},
};

use crate::server::{Postgres, ShutdownMode, op};

/// Number of concurrent writers. Each has its own counter.
const WRITERS: usize = 8;

/// Numbers of a test writer's counter increments, by outcome.
#[derive(Debug, Default)]
struct Increments {
    acknowledged: u64,
    /// Number of counter increments whose outcome the storage did not know.
    unknown: u64,
}

fn number(value: &[u8]) -> u64 {
    std::str::from_utf8(value).unwrap().parse().unwrap()
}

/// Increments a counter and its copy in one batch, until `is_over` is set.
async fn increment(
    storage: Arc<dyn Storage>,
    writer: usize,
    is_over: Arc<AtomicBool>,
) -> Increments {
    let (counter, copy) = (format!("counter/{writer}"), format!("copy/{writer}"));
    let mut increments = Increments::default();
    while !is_over.load(Ordering::Relaxed) {
        let Ok(entry) = storage.get(op(), &counter).await else {
            sleep(Duration::from_millis(5)).await;
            continue;
        };
        let value = entry.as_ref().map_or(0, |entry| number(&entry.value)) + 1;
        let check = match &entry {
            None => Check::Absent(counter.clone()),
            Some(entry) => Check::VersionIs(counter.clone(), entry.version),
        };
        let put = |key: &String| Write::Put(key.clone(), Bytes::from(value.to_string()));
        match storage.apply(op(), &[check], &[put(&counter), put(&copy)]).await {
            Ok(_) => increments.acknowledged += 1,
            Err(error) if error.maybe_applied => increments.unknown += 1,
            Err(error) => assert!(error.retryable, "{error:?}"),
        }
    }
    increments
}

/// Waits until the counter of each writer has grown by three. A fault can hide the outcome of the
/// first and of the last increment, so at least one is acknowledged.
async fn progress(storage: &dyn Storage) {
    let count = async |writer| loop {
        match storage.get(op(), &format!("counter/{writer}")).await {
            Ok(entry) => return entry.map_or(0, |entry| number(&entry.value)),
            Err(_) => sleep(Duration::from_millis(5)).await,
        }
    };
    let grown = async {
        for writer in 0..WRITERS {
            let first = count(writer).await;
            while count(writer).await < first + 3 {
                sleep(Duration::from_millis(5)).await;
            }
        }
    };
    assert!(timeout(Duration::from_secs(60), grown).await.is_ok(), "the storage stays unusable");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_server_loses_no_write() {
    let server = Postgres::start();
    let storage = server.storage().await;
    let is_over = Arc::new(AtomicBool::new(false));
    let mut writers = JoinSet::new();
    for writer in 0..WRITERS {
        let work = increment(storage.clone(), writer, is_over.clone());
        writers.spawn(async move { (writer, work.await) });
    }
    for round in 0..9 {
        progress(&*storage).await;
        match round % 3 {
            0 => server.restart(ShutdownMode::Fast),
            1 => server.restart(ShutdownMode::Immediate),
            _ => {
                _ = server.sql(
                    "SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity
                WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()",
                )
            }
        }
    }
    progress(&*storage).await;
    is_over.store(true, Ordering::Relaxed);
    for (writer, Increments { acknowledged, unknown }) in writers.join_all().await {
        println!("writer {writer}: {acknowledged} acknowledged, {unknown} unknown");
        assert!(acknowledged > 9, "the storage was not usable between the faults");
        let counter = storage.get(op(), &format!("counter/{writer}")).await.unwrap().unwrap();
        let copy = storage.get(op(), &format!("copy/{writer}")).await.unwrap().unwrap();
        assert_eq!(counter, copy);
        let found = number(&counter.value);
        assert!((acknowledged..=acknowledged + unknown).contains(&found), "{writer}: {found}");
    }
}

/// Checks that concurrent increments of one counter each count once, and that the backend repeats
/// a transaction after a serialization failure. A trigger makes the first five writes fail.
#[tokio::test(flavor = "multi_thread")]
async fn concurrent_transactions_are_repeated() {
    const INCREMENTS: u64 = 50;
    let server = Postgres::start();
    let storage = server.storage().await;
    // A sequence keeps its value after a rollback.
    server.sql(
        "CREATE SEQUENCE writes;
        CREATE FUNCTION fail_first() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
            IF nextval('public.writes') <= 5 THEN RAISE serialization_failure; END IF;
            RETURN NEW;
        END $$;
        CREATE TRIGGER fail_first BEFORE INSERT ON openbao_kv_store
            FOR EACH ROW WHEN (NEW.key = 'shared') EXECUTE FUNCTION fail_first()",
    );

    storage.apply(op(), &[], &[Write::Put("shared".to_owned(), Bytes::from("0"))]).await.unwrap();
    assert_eq!(server.sql("SELECT last_value FROM writes"), "6");

    let mut writers = JoinSet::new();
    for writer in 0..WRITERS {
        let storage = storage.clone();
        writers.spawn(async move {
            let mut done = 0;
            while done < INCREMENTS {
                let entry = storage.get(op(), "shared").await.unwrap().unwrap();
                let check = Check::VersionIs("shared".to_owned(), entry.version);
                let next = Bytes::from((number(&entry.value) + 1).to_string());
                let other = Write::Put(format!("other/{}", writer % 2), next.clone());
                let shared = Write::Put("shared".to_owned(), next);
                match storage.apply(op(), &[check], &[other, shared]).await {
                    Ok(_) => done += 1,
                    Err(error) => assert_eq!(error.failed_check, Some(0), "{error:?}"),
                }
            }
        });
    }
    writers.join_all().await;

    let counter = storage.get(op(), "shared").await.unwrap().unwrap();
    assert_eq!(number(&counter.value), WRITERS as u64 * INCREMENTS);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_is_refused() {
    let server = Postgres::start();
    server.storage().await;
    std::fs::write(server.path("data/standby.signal"), "").unwrap();
    server.restart(ShutdownMode::Fast);
    let error = server.open(&[]).await.err().unwrap();
    assert!(error.kind == ErrorKind::Unavailable && error.retryable, "{error:?}");
    assert!(error.message.contains("is a standby"), "{error:?}");

    // With the addresses of several servers, the primary one is used.
    let primary = Postgres::start();
    let both = format!("{},{}", server.address(), primary.address());
    let settings = Settings::new(Postgres::settings_at(&both, "sslmode=disable"));
    let storage = PostgresqlProvider.open(settings).await.unwrap().storage.unwrap();
    storage.put(op(), "k", Bytes::from("v")).await.unwrap();
    assert!(primary.storage().await.get(op(), "k").await.unwrap().is_some());
}

#[tokio::test(flavor = "multi_thread")]
async fn reads_wait_while_a_long_transaction_keeps_the_lock_memory_full() {
    let server = Postgres::start();
    server.sql("ALTER SYSTEM SET max_pred_locks_per_transaction = 10");
    server.sql("ALTER SYSTEM SET max_prepared_transactions = 1");
    server.restart(ShutdownMode::Fast);
    let storage = server.storage().await;
    let keys: Vec<String> = (0..5_000).map(|n| format!("key/{n}")).collect();
    let writes: Vec<Write> = keys.iter().map(|key| Write::Put(key.clone(), "1".into())).collect();
    storage.apply(op(), &[], &writes).await.unwrap();
    server.sql("BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT 1; PREPARE TRANSACTION 'long'");

    let mut keys = keys.iter().cloned();
    let (key, error) = loop {
        let key = keys.next().expect("the memory does not become full");
        match storage.get(Op::within(Duration::from_secs(1)), &key).await {
            Err(error) if error.kind != ErrorKind::Timeout => break (key, error),
            _ => {}
        }
    };
    assert!(error.retryable && error.message.contains("max_pred_locks"), "{error:?}");

    let refusals = || fs::read_to_string(server.path("log")).unwrap().matches("ERROR").count();
    let before = refusals();
    let read = tokio::spawn(async move { storage.get(op(), &key).await });
    // The first one can be the last attempt of the failed call.
    testkit::poll::retry(|| (refusals() > before + 1).then_some(()).ok_or("no refusal".to_owned()));
    server.sql("ROLLBACK PREPARED 'long'");
    assert_eq!(read.await.unwrap().unwrap().unwrap().value, "1");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn a_cold_start_works_with_round_trips_of_two_seconds() {
    let server = Postgres::start();
    server.storage().await;
    let address = testkit::delay::start(server.address(), Duration::from_secs(1)).await;
    let settings = Postgres::settings_at(&address, "sslmode=require");
    let opened = Postgres::open_in(settings, &[]).await.unwrap();
    opened.storage.unwrap().put(op(), "k", Bytes::from("v")).await.unwrap();

    let lock = opened.ha_lock.unwrap();
    let ttl = Duration::from_secs(3);
    let wait = Op::within(Duration::from_secs(30));
    assert_eq!(lock.acquire(wait, "core/lock", "one", ttl).await.unwrap(), Some(ttl));
    assert_eq!(lock.renew(op(), "core/lock", "one", ttl * 4).await.unwrap(), Some(ttl * 4));
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_known_error_proves_that_a_write_has_failed() {
    let server = Postgres::start();
    let storage = server.storage().await;
    // The trigger fails with the key of the entry as its code.
    server.sql(
        "CREATE FUNCTION fail() RETURNS trigger LANGUAGE plpgsql
            AS $$ BEGIN RAISE 'failed' USING ERRCODE = NEW.key; END $$;
        CREATE TRIGGER fail BEFORE INSERT ON openbao_kv_store
            FOR EACH ROW EXECUTE FUNCTION fail()",
    );

    for (code, maybe_applied) in
        [("42501", false), ("08006", true), ("40003", true), ("58000", true), ("XX000", true)]
    {
        let error = storage.put(op(), code, Bytes::from("v")).await.unwrap_err();
        assert!(error.message.contains(code), "{error}");
        assert_eq!(error.maybe_applied, maybe_applied, "{error}");
    }
}
