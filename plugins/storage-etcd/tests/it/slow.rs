//! Tests with slow networks, silent members and etcd's gRPC proxy.

use std::{
    net::TcpStream,
    process::Stdio,
    time::{Duration, Instant},
};

use bytes::Bytes;
use conformance::Proxy;
use plugin_api::{Op, Opened};
use testkit::delay::Delay;
use tokio::{process::Command, time::sleep};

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
        sleep(start.elapsed()).await;
    }
    panic!("a read or a renewal needs more than one round trip");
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
    let folder = tempfile::tempdir().unwrap();
    let host = format!("127.0.0.1:{}", conformance::free_port().unwrap());
    let _process = Command::new("etcd")
        .args(["grpc-proxy", "start", "--endpoints", &cluster.address(0)])
        .args(["--listen-addr", &host, "--advertise-client-url", &host])
        .current_dir(&folder)
        .stderr(Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    testkit::poll::retry(|| TcpStream::connect(&host).map_err(|error| error.to_string()));

    let proxy = Proxy::start(&host).await.unwrap();
    let lock = open_at(&[proxy.address()], "60s").await.ha_lock.unwrap();
    lock.acquire(op(), LOCK, "one", TTL).await.unwrap().unwrap();

    // An ordinary renewal writes nothing.
    let before = revision(&cluster).await;
    assert_eq!(lock.renew(op(), LOCK, "one", TTL).await.unwrap(), Some(TTL));
    assert_eq!(revision(&cluster).await, before);
    assert_eq!(lock.renew(op(), LOCK, "one", TTL * 2).await.unwrap(), Some(TTL * 2));

    let holder = cluster.open().await.ha_lock.unwrap();
    testkit::ha_lock::assert_waits_quietly(&*holder, &*lock, &proxy).await;
}
