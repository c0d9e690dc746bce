//! Tests with slow networks, silent members and etcd's gRPC proxy.

use std::time::{Duration, Instant};

use bytes::Bytes;
use conformance::{Direction, Proxy};
use plugin_api::{Op, Opened};
use testkit::delay::Delay;
use tokio::{task::JoinSet, time::sleep};

use crate::cluster::{Cluster, op, open};

const LOCK: &str = "core/lock";
const TTL: Duration = Duration::from_secs(600);

/// Opens the provider with exactly these hosts.
async fn open_at(hosts: &[String], request_timeout: &str) -> Opened {
    let address = format!("http://{}", hosts.join(",http://"));
    let settings = [
        ("address", address.as_str()),
        ("request_timeout", request_timeout),
        ("sync", "false"),
        ("ha_enabled", "true"),
    ];
    open(&settings).await.unwrap()
}

async fn revision(cluster: &Cluster) -> i64 {
    cluster.client(0).await.get("k", None).await.unwrap().header().unwrap().revision()
}

#[tokio::test(flavor = "multi_thread")]
async fn each_call_takes_one_round_trip_with_three_slow_addresses() {
    const ROUND_TRIP: Duration = Duration::from_millis(600);
    let cluster = Cluster::start(1, &[]).await;
    let delay = Delay::default();
    let mut hosts = Vec::new();
    for _ in 0..3 {
        hosts.push(delay.relay_to(cluster.host(0)).await);
    }
    let opened = open_at(&hosts, "60s").await;
    let storage = opened.storage.unwrap();
    let lock = opened.ha_lock.unwrap();
    lock.acquire(op(), LOCK, "one", TTL).await.unwrap().unwrap();

    // The other addresses connect long before the answer, but must not get the write too.
    let before = revision(&cluster).await;
    delay.set_round_trip(ROUND_TRIP * 3);
    let recover = async {
        sleep(Duration::from_millis(100)).await;
        delay.set_round_trip(Duration::ZERO);
    };
    tokio::join!(storage.put(op(), "k", Bytes::from("v")), recover).0.unwrap();
    assert_eq!(revision(&cluster).await, before + 1);

    // One fast round is enough, because the machine may be busy.
    delay.set_round_trip(ROUND_TRIP);
    for _ in 0..20 {
        let start = Instant::now();
        let read = storage.get(Op::within(ROUND_TRIP * 2), "k");
        let (read, renewed) = tokio::join!(read, lock.renew(op(), LOCK, "one", TTL));
        assert_eq!(renewed.unwrap(), Some(TTL));
        if read.is_ok() && start.elapsed() < ROUND_TRIP * 2 {
            return;
        }
    }
    panic!("a read or a renewal needs more than one round trip");
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_renewals_keep_their_lease_and_a_new_one_is_renewed_with_its_key() {
    const ROUND_TRIP: Duration = Duration::from_secs(2);
    let cluster = Cluster::start(1, &[]).await;
    let delay = Delay::default();
    let lock = open_at(&[delay.relay_to(cluster.host(0)).await], "60s").await.ha_lock.unwrap();
    lock.acquire(op(), LOCK, "one", TTL).await.unwrap().unwrap();

    let before = revision(&cluster).await;
    delay.set_round_trip(ROUND_TRIP);
    for _ in 0..2 {
        lock.renew(op(), LOCK, "one", TTL).await.unwrap().unwrap();
    }
    assert_eq!(revision(&cluster).await, before);

    // The new lease is created three seconds before the answer, and renewed one second before it.
    // One fast round is enough, because the machine may be busy.
    let mut client = cluster.client(0).await;
    for ttl in (2..20).map(|factor| TTL * factor) {
        lock.renew(op(), LOCK, "one", ttl).await.unwrap().unwrap();

        let lease = client.get(format!("/vault//{LOCK}"), None).await.unwrap().kvs()[0].lease();
        let left = client.lease_time_to_live(lease, None).await.unwrap().ttl();
        if left.cast_unsigned() >= ttl.as_secs() - 2 {
            return;
        }
    }
    panic!("a new lease is not renewed");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_silent_member_is_overtaken() {
    let cluster = Cluster::start(1, &[]).await;
    let proxy = Proxy::start(&cluster.host(0)).await.unwrap();
    let opened = open_at(&[proxy.address(), cluster.host(0)], "1h").await;
    let lock = opened.ha_lock.unwrap();
    lock.acquire(op(), LOCK, "one", TTL).await.unwrap().unwrap();

    proxy.hold();
    opened.storage.unwrap().get(op(), "k").await.unwrap();
    assert_eq!(lock.renew(op(), LOCK, "one", TTL * 2).await.unwrap(), Some(TTL * 2));

    // The held requests arrive late.
    proxy.pass();
    assert_eq!(lock.renew(op(), LOCK, "one", TTL * 2).await.unwrap(), Some(TTL * 2));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_lock_works_behind_the_grpc_proxy() {
    let cluster = Cluster::start(1, &[]).await;
    let delay = Delay::default();
    let member = delay.relay_to(cluster.host(0)).await;
    let grpc_proxy = cluster.start_proxy(&member);

    let proxy = Proxy::start(&grpc_proxy.host).await.unwrap();
    let lock = open_at(&[proxy.address()], "60s").await.ha_lock.unwrap();
    lock.acquire(op(), LOCK, "one", TTL).await.unwrap().unwrap();

    // An ordinary renewal writes nothing.
    let before = revision(&cluster).await;
    let start = Instant::now();
    let granted = lock.renew(op(), LOCK, "one", TTL).await.unwrap().unwrap();
    // Only the remaining time counts, which etcd rounds down to seconds.
    assert!(granted > TTL / 2 && granted <= TTL - Duration::from_secs(1) + start.elapsed());
    assert_eq!(revision(&cluster).await, before);
    assert_eq!(lock.renew(op(), LOCK, "one", TTL * 2).await.unwrap(), Some(TTL * 2));

    // The proxy repeats a keep-alive after 500 ms. The second renewal could get that response, so it
    // must move the key.
    let before = revision(&cluster).await;
    delay.set_round_trip(Duration::from_millis(800));
    for _ in 0..2 {
        lock.renew(op(), LOCK, "one", TTL * 2).await.unwrap().unwrap();
    }
    delay.set_round_trip(Duration::ZERO);
    assert_eq!(revision(&cluster).await, before + 1);

    let holder = cluster.open().await.ha_lock.unwrap();
    testkit::ha_lock::assert_waits_quietly(&*holder, &*lock, &proxy).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn short_calls_replace_a_silent_connection() {
    let cluster = Cluster::start(1, &[]).await;
    let proxy = Proxy::start(&cluster.host(0)).await.unwrap();
    let storage = open_at(&[proxy.address()], "2s").await.storage.unwrap();
    storage.get(op(), "k").await.unwrap();

    proxy.black_hole();
    for _ in 0..2 {
        storage.get(Op::within(Duration::from_millis(900)), "k").await.unwrap_err();
    }

    // A write is not repeated, so it fails on the connection that has lost data.
    proxy.pass();
    storage.put(op(), "k", Bytes::from("v")).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn few_slow_reads_are_duplicated() {
    const READS: usize = 40;
    const SIZE: usize = 10_000;
    let cluster = Cluster::start(1, &[]).await;
    let proxy = Proxy::start(&cluster.host(0)).await.unwrap();
    let delay = Delay::default();
    let hosts = [delay.relay_to(proxy.address()).await, delay.relay_to(proxy.address()).await];
    let storage = open_at(&hosts, "60s").await.storage.unwrap();
    storage.put(op(), "k", Bytes::from(vec![0; SIZE])).await.unwrap();

    // A slow read connects the second address, and a fast one shortens the head start again.
    for millis in [600, 600, 0] {
        delay.set_round_trip(Duration::from_millis(millis));
        storage.get(op(), "missing").await.unwrap();
    }

    delay.set_round_trip(Duration::from_millis(1500));
    let reads = std::iter::repeat_n(storage, READS)
        .map(|storage| async move { storage.get(op(), "k").await.unwrap() });
    reads.collect::<JoinSet<_>>().join_all().await;
    assert!(proxy.received(Direction::Down) < READS * SIZE * 3 / 2);
}
