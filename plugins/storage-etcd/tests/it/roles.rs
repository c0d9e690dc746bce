//! Tests with an etcd user that has only the permission for the keys of the provider.

use std::{
    fs,
    net::TcpStream,
    process::{Child, Command},
    time::Duration,
};

use bytes::Bytes;
use etcd_client::{AlarmAction, AlarmOptions, AlarmType, Client, ConnectOptions};
use plugin_api::{ErrorKind, Op, Opened, Result};
use tempfile::TempDir;
use testkit::log;

use crate::{
    cluster::{Cluster, GrpcProxy, op, open},
    security::{PASSWORD, enable_users},
};

/// HAProxy in front of etcd. It refuses some maintenance requests, as several versions of etcd do.
struct RefusingProxy {
    address: String,
    process: Child,
    _folder: TempDir,
}

impl RefusingProxy {
    fn start(etcd: &str, methods: &[&str]) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let host = format!("127.0.0.1:{}", conformance::free_port().unwrap());
        let paths = methods.iter().map(|method| format!("/etcdserverpb.Maintenance/{method} "));
        let paths: String = paths.collect();
        let config = format!(
            "global\n maxconn 100\nlisten etcd\n mode http\n bind {host} proto h2\n \
             timeout connect 60s\n timeout client 60s\n timeout server 60s\n \
             http-request wait-for-body time 60s if {{ path {paths}}}\n \
             http-request return status 200 hdr grpc-status 7 \
             hdr grpc-message \"etcdserver: permission denied\" if {{ path {paths}}}\n \
             server etcd {etcd} proto h2\n"
        );
        let file = folder.path().join("haproxy.cfg");
        fs::write(&file, config).unwrap();
        let mut command = Command::new("haproxy");
        command.env("PATH", format!("{}:/usr/sbin", std::env::var("PATH").unwrap()));
        let process = command.arg("-f").arg(file).spawn().expect("install haproxy");
        let proxy = Self { address: format!("http://{host}"), process, _folder: folder };
        testkit::poll::eventually("HAProxy starts", || TcpStream::connect(&host).ok());
        proxy
    }
}

impl Drop for RefusingProxy {
    fn drop(&mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
    }
}

async fn open_as_user(address: &str, path: &str) -> Result<Opened> {
    let user = [("username", "vault"), ("password", PASSWORD), ("ha_enabled", "true")];
    open(&[&user[..], &[("address", address), ("path", path), ("sync", "false")]].concat()).await
}

async fn start_3_6_11() -> Cluster {
    // target/debug/deps/it-… → target/tools
    let own = std::env::current_exe().unwrap();
    let program = own.ancestors().nth(3).unwrap().join("tools/etcd-3.6.11/bin/etcd");
    assert!(program.exists(), "{} is missing; `tests/run full` builds it", program.display());
    let cluster = Cluster::spawn_program(program, tempfile::tempdir().unwrap(), 1, &[]);
    cluster.ready(ConnectOptions::new()).await;
    cluster
}

async fn raise_no_space(cluster: &Cluster) {
    let root = ConnectOptions::new().with_user("root", PASSWORD);
    let mut root = Client::connect([cluster.address(0)], Some(root)).await.unwrap();
    let mut options = AlarmOptions::new();
    options.with_member(root.status().await.unwrap().leader());
    root.alarm(AlarmAction::Activate, AlarmType::Nospace, Some(options)).await.unwrap();
}

/// Uses all functions of the storage and the lock through `address`. Then raises the alarm NOSPACE.
async fn works_without_the_status(cluster: &Cluster, address: &str) {
    let opened = open_as_user(address, "/vault").await.unwrap();
    let (storage, lock) = (opened.storage.unwrap(), opened.ha_lock.unwrap());
    assert!(
        log::recorded().contains(&format!("{address} tells its version only to the role root"))
    );
    storage.put(op(), "a/b", Bytes::from("v")).await.unwrap();
    assert_eq!(storage.get(op(), "a/b").await.unwrap().unwrap().value, "v");
    assert_eq!(storage.list(op(), "", "", 0).await.unwrap().keys, ["a/"]);
    let ttl = Duration::from_secs(60);
    assert_eq!(lock.acquire(op(), "core/lock", "one", ttl).await.unwrap(), Some(ttl));
    assert_eq!(lock.renew(op(), "core/lock", "one", ttl).await.unwrap(), Some(ttl));
    lock.release(op(), "core/lock", "one").await.unwrap();
    assert_eq!(lock.acquire(op(), "core/lock", "two", ttl).await.unwrap(), Some(ttl));
    storage.health(op()).await.unwrap();

    let error = open_as_user(address, "/elsewhere").await.err().unwrap();
    assert!(error.kind == ErrorKind::PermissionDenied && error.message.contains("\"path\""));

    raise_no_space(cluster).await;
    assert_eq!(storage.health(op()).await.unwrap_err().kind, ErrorKind::Full);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_role_root_is_not_needed() {
    let cluster = Cluster::start(1, &[]).await;
    enable_users(&cluster, ConnectOptions::new()).await;
    let proxy = RefusingProxy::start(&cluster.host(0), &["Status"]);
    works_without_the_status(&cluster, &proxy.address).await;

    // Without the list of alarms, only writes report a full etcd.
    let proxy = RefusingProxy::start(&cluster.host(0), &["Status", "Alarm"]);
    let storage = open_as_user(&proxy.address, "/vault").await.unwrap().storage.unwrap();
    storage.health(op()).await.unwrap();
    assert_eq!(storage.put(op(), "k", Bytes::from("v")).await.unwrap_err().kind, ErrorKind::Full);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn etcd_3_6_11_works_without_the_role_root() {
    let cluster = start_3_6_11().await;
    enable_users(&cluster, ConnectOptions::new()).await;
    works_without_the_status(&cluster, &cluster.address(0)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_user_can_be_set_before_authentication_is_enabled() {
    let cluster = Cluster::start(1, &[]).await;
    let storage = open_as_user(&cluster.address(0), "/vault").await.unwrap().storage.unwrap();
    assert!(log::recorded().contains("etcdctl auth enable"));
    storage.put(op(), "k", Bytes::from("1")).await.unwrap();
    enable_users(&cluster, ConnectOptions::new()).await;
    storage.put(op(), "k", Bytes::from("2")).await.unwrap();
    assert_eq!(storage.get(op(), "k").await.unwrap().unwrap().value, "2");
}

/// Enables the authentication, and holds the lock through the gRPC proxy for longer than its TTL.
async fn holds_the_lock_behind_the_proxy(cluster: &Cluster) -> GrpcProxy {
    enable_users(cluster, ConnectOptions::new()).await;
    let proxy = cluster.start_proxy(&cluster.host(0));
    let address = format!("http://{}", proxy.host);
    let lock = open_as_user(&address, "/vault").await.unwrap().ha_lock.unwrap();
    let rival = open_as_user(&address, "/vault").await.unwrap().ha_lock.unwrap();
    // The first call logs in, which is too slow for the short calls below.
    rival.release(op(), "core/lock", "two").await.unwrap();

    let ttl = Duration::from_secs(5);
    assert_eq!(lock.acquire(op(), "core/lock", "one", ttl).await.unwrap(), Some(ttl));

    for _ in 0..6 {
        let wait = Op::within(Duration::from_millis(1100));
        assert_eq!(rival.acquire(wait, "core/lock", "two", ttl).await.unwrap(), None);
        assert_eq!(lock.renew(op(), "core/lock", "one", ttl).await.unwrap(), Some(ttl));
    }

    lock.release(op(), "core/lock", "one").await.unwrap();
    assert_eq!(rival.acquire(op(), "core/lock", "two", ttl).await.unwrap(), Some(ttl));
    proxy
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn etcd_3_6_11_keeps_the_lock_of_a_user_behind_the_grpc_proxy() {
    holds_the_lock_behind_the_proxy(&start_3_6_11().await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_old_etcd_keeps_the_lock_of_a_user_behind_the_grpc_proxy_even_if_full() {
    let cluster = Cluster::start(1, &[]).await;
    let proxy = holds_the_lock_behind_the_proxy(&cluster).await;
    let address = format!("http://{}", proxy.host);
    let lock = open_as_user(&address, "/vault").await.unwrap().ha_lock.unwrap();
    let ttl = Duration::from_secs(60);
    lock.acquire(op(), "other", "one", ttl).await.unwrap().unwrap();

    raise_no_space(&cluster).await;
    assert!(lock.renew(op(), "other", "one", ttl).await.unwrap().unwrap() > ttl / 2);
}
