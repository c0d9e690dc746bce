//! Tests of crashes, stopped nodes, locked rows and a full database.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use conformance::{Direction, Proxy};
use plugin_api::{Check, ErrorKind, Op, Storage, Write};
use testkit::mysql::Flavor;
use tokio::{sync::watch, task::JoinSet, time::sleep};

use crate::database::{Database, op};

/// Number of concurrent writers.
const WRITERS: usize = 8;
const POLL_INTERVAL: Duration = Duration::from_millis(10);

on_both_servers!(a_stopped_node_blocks_others_only_briefly);

fn number(value: &[u8]) -> u64 {
    std::str::from_utf8(value).unwrap().parse().unwrap()
}

/// Increments a counter and its copy in one batch, until the receivers of `progress` are gone.
/// Returns the numbers of the acknowledged increments and of those with an unknown outcome.
async fn increment(
    storage: Arc<dyn Storage>,
    name: usize,
    progress: watch::Sender<u64>,
) -> [u64; 2] {
    let (counter, copy) = (format!("counter/{name}"), format!("copy/{name}"));
    let (mut acknowledged, mut unknown) = (0, 0);
    while !progress.is_closed() {
        let Ok(entry) = storage.get(op(), &counter).await else {
            sleep(POLL_INTERVAL).await;
            continue;
        };
        let value = entry.as_ref().map_or(0, |entry| number(&entry.value)) + 1;
        let check = match &entry {
            None => Check::Absent(counter.clone()),
            Some(entry) => Check::VersionIs(counter.clone(), entry.version),
        };
        let put = |key: &String| Write::Put(key.clone(), Bytes::from(value.to_string()));
        match storage.apply(op(), &[check], &[put(&counter), put(&copy)]).await {
            Ok(_) => acknowledged += 1,
            Err(error) if error.maybe_applied => unknown += 1,
            Err(error) => assert!(error.retryable, "{error:?}"),
        }
        progress.send_replace(acknowledged);
    }
    [acknowledged, unknown]
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn a_crash_loses_no_write() {
    check_crashes(Flavor::Mariadb).await;
    check_crashes(Flavor::Mysql).await;
}

async fn check_crashes(flavor: Flavor) {
    let database = Database::start(flavor, &[]);
    let storage = database.storage(&[]).await;
    let (mut writers, mut progresses) = (JoinSet::new(), Vec::new());
    for name in 0..WRITERS {
        let (sender, receiver) = watch::channel(0);
        let work = increment(storage.clone(), name, sender);
        writers.spawn(async move { (name, work.await) });
        progresses.push(receiver);
    }
    for round in 0..3 {
        if round > 0 {
            database.restart();
        }
        for progress in &mut progresses {
            let goal = *progress.borrow() + 20;
            progress.wait_for(|count| *count >= goal).await.unwrap();
        }
    }
    drop(progresses);
    for (name, [acknowledged, unknown]) in writers.join_all().await {
        let counter = storage.get(op(), &format!("counter/{name}")).await.unwrap().unwrap();
        assert_eq!(storage.get(op(), &format!("copy/{name}")).await.unwrap().unwrap(), counter);
        let found = number(&counter.value);
        assert!((acknowledged..=acknowledged + unknown).contains(&found), "{name}: {found}");
    }
}

/// Stops the traffic of a batch between two of its requests, while it has locked the key `claim`.
async fn a_stopped_node_blocks_others_only_briefly(flavor: Flavor) {
    let database = Database::start(flavor, &[]);
    let proxy = Proxy::start(&database.address()).await.unwrap();
    let stopped = database.storage(&[("address", &proxy.address())]).await;
    let storage = database.storage(&[]).await;
    let version = storage.put(op(), "claim", Bytes::from("old")).await.unwrap();
    let checks = [Check::VersionIs("claim".to_owned(), version)];
    let put = |name: usize| Write::Put(format!("data/{name}"), Bytes::from(vec![0; 1 << 20]));
    // Each of the three values needs a request of a little more than 2 MiB.
    proxy.hold_after(Direction::Up, 3 << 20);
    let (late_checks, writes) = (checks.clone(), [0, 1, 2].map(put));
    let late = tokio::spawn(async move { stopped.apply(op(), &late_checks, &writes).await });
    let uncommitted = "SET TRANSACTION ISOLATION LEVEL READ UNCOMMITTED;
        SELECT COUNT(*) FROM vault.vault";
    while database.sql(uncommitted) != "2" {
        assert!(!late.is_finished());
        sleep(POLL_INTERVAL).await;
    }

    // Reads do not wait for the locks of others, and a write that waits ends at its deadline.
    assert_eq!(storage.get(op(), "data/0").await.unwrap(), None);
    let short = Op::within(Duration::from_millis(200));
    let same = [Write::Put("data/0".to_owned(), Bytes::new())];
    let absent = [Check::Absent("data/0".to_owned())];
    let error = storage.apply(short, &absent, &same).await.unwrap_err();
    assert_eq!(error.kind, ErrorKind::Timeout);

    let claim = [Write::Put("claim".to_owned(), Bytes::from("new"))];
    let writer = storage.clone();
    let replacing = tokio::spawn(async move { writer.apply(op(), &checks, &claim).await });
    let waiting = "SELECT COUNT(*) FROM information_schema.PROCESSLIST
        WHERE INFO LIKE 'SELECT ~0%FOR UPDATE%'";
    while database.sql(waiting) == "0" && !replacing.is_finished() {
        sleep(POLL_INTERVAL).await;
    }
    // A read waits for the answer to a running write of its own instance.
    storage.get(op(), "claim").await.unwrap();
    assert_eq!(
        database.sql("SELECT vault_value FROM vault.vault WHERE vault_key = 'claim'"),
        "new"
    );
    replacing.await.unwrap().unwrap();
    proxy.pass();
    late.await.unwrap().unwrap_err();
    assert_eq!(database.sql("SELECT COUNT(*) FROM vault.vault WHERE LENGTH(vault_value) > 9"), "0");
}

/// Only MariaDB counts deadlocks in its status.
#[tokio::test(flavor = "multi_thread")]
async fn new_keys_cause_no_deadlocks_until_the_database_is_full() {
    let options = ["--innodb-file-per-table=0", "--innodb-data-file-path=ibdata1:12M"];
    let database = Database::start(Flavor::Mariadb, &options);
    let storage = database.storage(&[]).await;
    let claim = storage.put(op(), "claim", Bytes::new()).await.unwrap();
    let mut writers = JoinSet::new();
    for name in 0..WRITERS {
        let storage = storage.clone();
        writers.spawn(async move {
            for key in (0..25).map(|number| format!("new/{number:02}-{name}")) {
                let checks = [Check::VersionIs("claim".into(), claim), Check::Absent(key.clone())];
                storage.apply(op(), &checks, &[Write::Put(key, Bytes::new())]).await.unwrap();
            }
        });
    }
    writers.join_all().await;
    assert_eq!(database.counter("Innodb_deadlocks"), 0);

    let mut result = Ok(claim);
    // Each value fits into a page. MariaDB crashes if it lacks the space to undo a longer one.
    for number in 0..3000 {
        result = storage.put(op(), &format!("value/{number:04}"), vec![1; 7000].into()).await;
        if result.is_err() {
            break;
        }
    }
    let error = result.unwrap_err();
    assert!(error.kind == ErrorKind::Full && !error.maybe_applied, "{error:?}");
    assert_eq!(storage.list(op(), "new/", "", 0).await.unwrap().keys.len(), 25 * WRITERS);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn the_connections_of_a_burst_are_closed() {
    let database = Database::start(Flavor::Mariadb, &[]);
    let storage = database.storage(&[("ha_enabled", "false")]).await;
    // The query has a connection of its own.
    let connections = || database.counter("Threads_connected") - 1;
    testkit::poll::until("a burst opens connections", async || {
        let get = || storage.get(op(), "k");
        tokio::try_join!(get(), get(), get(), get()).unwrap();
        connections() > 2
    })
    .await;
    testkit::poll::until("one connection is left", async || connections() == 1).await;
    assert_eq!(storage.get(op(), "k").await.unwrap(), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_login_that_outlasts_its_call_serves_the_next() {
    const ROUND_TRIP: Duration = Duration::from_millis(300);
    let database = Database::start(Flavor::Mariadb, &[]);
    let delay = testkit::delay::Delay::default();
    let address = delay.relay_to(database.address()).await;
    let lock = database.open(&[("address", &address)]).await.unwrap().ha_lock.unwrap();

    delay.set_round_trip(ROUND_TRIP);
    let renew = || lock.renew(Op::within(ROUND_TRIP * 3), "lock", "one", Duration::from_secs(10));
    assert_eq!(renew().await.unwrap_err().kind, ErrorKind::Timeout);
    testkit::poll::until("a renewal is answered", async || renew().await.is_ok()).await;
}
