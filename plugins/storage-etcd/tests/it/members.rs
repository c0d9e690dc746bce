//! Tests with etcd members that are stopped, killed and restarted.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use etcd_client::ConnectOptions;
use plugin_api::{Check, ErrorKind, Op, Storage, Write};
use testkit::log;
use tokio::time::sleep;

use crate::cluster::{Cluster, op, open};

/// Maximum time until writes succeed after the loss of a member: an election and some attempts.
const FAILOVER: Duration = Duration::from_secs(15);
const MARK: &str = "core/check-series-1";

/// Writes a value to the storage, and repeats the write after retryable errors for up to
/// `FAILOVER`.
async fn write(storage: &Arc<dyn Storage>, key: &str, value: &str) {
    let start = Instant::now();
    let value = Bytes::copy_from_slice(value.as_bytes());
    while let Err(error) = storage.put(Op::within(Duration::from_secs(3)), key, value.clone()).await
    {
        assert!(error.retryable && start.elapsed() < FAILOVER, "{error:?}");
        sleep(Duration::from_millis(20)).await;
    }
}

async fn read(storage: &Arc<dyn Storage>, key: &str) -> Option<Bytes> {
    storage.get(op(), key).await.unwrap().map(|entry| entry.value)
}

#[tokio::test(flavor = "multi_thread")]
async fn the_loss_of_a_member_is_survived() {
    let cluster = Cluster::start(3, &[]).await;
    let opened = cluster.open().await;
    let (storage, lock) = (opened.storage.unwrap(), opened.ha_lock.unwrap());
    let ttl = Duration::from_secs(20);
    assert_eq!(lock.acquire(op(), "core/lock", "one", ttl).await.unwrap(), Some(ttl));
    for round in 0..3 {
        let value = round.to_string();
        write(&storage, "k", &value).await;
        // The provider uses the members in their order, so it loses its own one in the first round.
        cluster.kill(round);
        assert_eq!(read(&storage, "k").await, Some(Bytes::from(value)), "round {round}");
        write(&storage, "k", "after").await;
        assert_eq!(read(&storage, "k").await, Some(Bytes::from("after")), "round {round}");
        assert_eq!(lock.renew(op(), "core/lock", "one", ttl).await.unwrap(), Some(ttl));
        let other = lock.acquire(Op::within(Duration::from_secs(1)), "core/lock", "two", ttl).await;
        assert_eq!(other.unwrap(), None, "another owner got the lock in round {round}");
        cluster.run(round);
        cluster.ready(ConnectOptions::new()).await;
    }
    lock.release(op(), "core/lock", "one").await.unwrap();
    assert_eq!(lock.acquire(op(), "core/lock", "two", ttl).await.unwrap(), Some(ttl));
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_wait_for_an_election() {
    let cluster = Cluster::start(3, &[]).await;
    let addresses = cluster.addresses();
    let settings = [("address", addresses.as_str()), ("request_timeout", "60s")];
    let storage = open(&settings).await.unwrap().storage.unwrap();
    write(&storage, "k", "before").await;
    // The first member can elect no leader alone. The dead members are asked after it.
    cluster.kill(1);
    cluster.kill(2);
    let start = Instant::now();
    loop {
        let error = storage.get(Op::within(Duration::from_secs(1)), "k").await.unwrap_err();
        if error.message.contains("etcd has no leader") {
            break;
        }
        assert!(start.elapsed() < FAILOVER * 2, "{error:?}");
        sleep(Duration::from_millis(20)).await;
    }
    let op = Op::within(Duration::from_secs(90));
    let restart = async { cluster.run(1) };
    let (found, ()) = tokio::join!(storage.get(op, "k"), restart);
    assert_eq!(found.unwrap().unwrap().value, "before");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stopped_leader_is_replaced() {
    let cluster = Cluster::start(3, &[]).await;
    let leader = cluster.ready(ConnectOptions::new()).await;
    // The provider finds the other members by itself.
    let storage = open(&[("address", &cluster.address(leader))]).await.unwrap().storage.unwrap();
    write(&storage, "k", "before").await;
    cluster.pause(leader);
    let start = Instant::now();
    assert_eq!(read(&storage, "k").await, Some(Bytes::from("before")));
    write(&storage, "k", "after").await;
    assert!(start.elapsed() < FAILOVER, "{:?}", start.elapsed());
    cluster.resume(leader);
    assert_eq!(read(&storage, "k").await, Some(Bytes::from("after")));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn a_member_that_joins_later_replaces_the_configured_one() {
    let mut cluster = Cluster::start(1, &["--strict-reconfig-check=false"]).await;
    let old = cluster.client(0).await.member_list().await.unwrap().members()[0].id();
    let opened = cluster.open().await;
    let (storage, lock) = (opened.storage.unwrap(), opened.ha_lock.unwrap());
    let ttl = Duration::from_secs(60);
    lock.acquire(op(), "core/lock", "one", ttl).await.unwrap().unwrap();
    let address = cluster.address(0);
    let fixed = open(&[("address", &address), ("sync", "false")]).await.unwrap().storage.unwrap();

    // The provider asks for the members every 5 s, even without requests.
    cluster.grow().await;
    sleep(Duration::from_secs(8)).await;

    // The member may stop before it answers.
    cluster.client(0).await.member_remove(old).await.ok();
    cluster.kill(0);
    cluster.ready(ConnectOptions::new()).await;

    write(&storage, "k", "after").await;
    assert_eq!(lock.renew(op(), "core/lock", "one", ttl).await.unwrap(), Some(ttl));
    fixed.get(op(), "k").await.unwrap_err();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stopped_single_member_delays_writes() {
    let cluster = Cluster::start(1, &[]).await;
    let storage = cluster.open().await.storage.unwrap();
    let version = storage.put(op(), "k", Bytes::from("1")).await.unwrap();
    cluster.pause(0);
    let short = || Op::within(Duration::from_millis(500));
    let error = storage.get(short(), "k").await.unwrap_err();
    assert!(error.kind == ErrorKind::Timeout && !error.maybe_applied, "{error:?}");
    let checks = [Check::VersionIs("k".to_owned(), version)];
    let writes = [Write::Put("k".to_owned(), Bytes::from("2"))];
    let error = storage.apply(short(), &checks, &writes).await.unwrap_err();
    assert!(error.kind == ErrorKind::Timeout && error.maybe_applied, "{error:?}");
    cluster.resume(0);
    // The delayed write happens at most once.
    let found = read(&storage, "k").await.unwrap();
    assert!(found == "1" || found == "2", "{found:?}");
    storage.health(op()).await.unwrap();
}

#[tokio::test]
async fn a_server_starts_before_etcd() {
    let cluster = Cluster::start(1, &[]).await;
    cluster.kill(0);
    let storage = cluster.open().await.storage.unwrap();
    let error = storage.put(op(), "k", Bytes::from("v")).await.unwrap_err();
    assert!(error.kind == ErrorKind::Unavailable && error.retryable, "{error:?}");
    assert!(!error.maybe_applied && error.message.contains(&cluster.address(0)), "{error:?}");
    assert_eq!(storage.health(op()).await.unwrap_err().kind, ErrorKind::Unavailable);
    cluster.run(0);
    cluster.ready(ConnectOptions::new()).await;
    storage.put(op(), "k", Bytes::from("v")).await.unwrap();
}

#[tokio::test]
async fn another_cluster_is_refused() {
    let (one, two) = (Cluster::start(1, &[]).await, Cluster::start(1, &[]).await);
    let address = format!("{},{}", one.address(0), two.address(0));
    let storage = open(&[("address", &address)]).await.unwrap().storage.unwrap();
    // The second cluster has a copy of the data.
    write(&storage, MARK, "1").await;
    write(&two.open().await.storage.unwrap(), MARK, "1").await;
    storage.health(op()).await.unwrap();

    one.kill(0);
    let error = storage.get(op(), "k").await.unwrap_err();
    assert!(error.message.contains("another cluster"), "{error}");
}

#[tokio::test]
async fn a_new_cluster_needs_the_same_data_and_repeats_no_version() {
    let mut cluster = Cluster::start(1, &[]).await;
    let storage = cluster.open().await.storage.unwrap();
    let lost = storage.put(op(), "k", Bytes::from("lost")).await.unwrap();
    write(&storage, MARK, "1").await;
    storage.health(op()).await.unwrap();

    cluster.replace().await;
    let refusal = async || storage.get(op(), "k").await.unwrap_err().message;
    assert!(refusal().await.contains("does not recognize"));

    let other = cluster.open().await.storage.unwrap();
    assert_eq!(other.put(op(), "k", Bytes::from("older")).await.unwrap(), lost);
    write(&other, "core/check-series-2", "1").await;
    assert!(refusal().await.contains("does not recognize"));

    write(&other, MARK, "1").await;
    write(&storage, "after", "1").await;
    let check = async |version| {
        storage.apply(op(), &[Check::VersionIs("k".to_owned(), version)], &[]).await
    };
    assert_eq!(check(lost).await.unwrap_err().failed_check, Some(0));
    check(storage.get(op(), "k").await.unwrap().unwrap().version).await.unwrap();
}

#[tokio::test]
async fn a_new_cluster_grants_no_lock_until_earlier_grants_have_expired() {
    let mut cluster = Cluster::start(1, &[]).await;
    let opened = cluster.open().await;
    let storage = opened.storage.unwrap();
    write(&storage, MARK, "1").await;
    storage.health(op()).await.unwrap();

    cluster.replace().await;
    write(&cluster.open().await.storage.unwrap(), MARK, "1").await;
    let replaced = Instant::now();
    write(&storage, "after", "1").await;

    let ttl = Duration::from_secs(3);
    let granted = opened.ha_lock.unwrap().acquire(op(), "lock", "standby", ttl).await.unwrap();
    assert!(granted.is_some());
    assert!(replaced.elapsed() >= ttl);
}

#[tokio::test]
async fn one_warning_reports_a_version_with_stale_reads() {
    let cluster = Cluster::start(1, &[]).await;
    let opened = cluster.open().await;
    let ttl = Duration::from_secs(2);
    opened.ha_lock.unwrap().acquire(op(), "core/lock", "one", ttl).await.unwrap().unwrap();
    let status = cluster.client(0).await.status().await.unwrap();
    let warning = format!("etcd {} at {} can return old", status.version(), cluster.address(0));
    let log = log::recorded();
    // The version of Debian 12.
    let expected = usize::from(status.version() == "3.4.23");
    assert_eq!(log.matches(&warning).count(), expected, "{log}");
}
