//! Tests of the PostgreSQL storage behind PgBouncer.

use std::{
    fs,
    net::TcpStream,
    path::Path,
    process::{Child, Stdio},
    time::Duration,
};

use bytes::Bytes;
use plugin_api::{ErrorKind, Opened, Result};
use testkit::postgresql;
use tokio::task::JoinSet;

use crate::server::{PASSWORD, Postgres, op};

/// A running PgBouncer with one database for each pool mode. Dropping it ends its process.
struct PgBouncer {
    address: String,
    process: Child,
}

impl PgBouncer {
    fn start(server: &Postgres) -> Self {
        let (port, users) = (conformance::free_port().unwrap(), server.path("users"));
        fs::write(&users, format!("\"strongroom\" \"{PASSWORD}\"\n")).unwrap();
        let target = format!("dbname=postgres host={}", server.address().replace(':', " port="));
        let config = format!(
            "[databases]\nsession = {target}\nsmall = {target} pool_size=2\n\
             changing = {target}\n\
             transaction = {target} pool_mode=transaction\n\
             statement = {target} pool_mode=statement\n\
             [pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {port}\nunix_socket_dir =\n\
             auth_type = scram-sha-256\nauth_file = {}\nadmin_users = strongroom\n\
             server_reset_query_always = 1\n",
            users.display()
        );
        fs::write(server.path("pgbouncer.ini"), config).unwrap();
        let mut command = postgresql::command(Path::new("pgbouncer"));
        command.env("PATH", format!("{}:/usr/sbin", std::env::var("PATH").unwrap()));
        let log = fs::File::create(server.path("pgbouncer.log")).unwrap();
        command.arg(server.path("pgbouncer.ini")).stdout(Stdio::null()).stderr(log);
        let pooler =
            Self { address: format!("127.0.0.1:{port}"), process: command.spawn().unwrap() };
        let log = || fs::read_to_string(server.path("pgbouncer.log")).unwrap_or_default();
        testkit::poll::retry(|| {
            TcpStream::connect(&pooler.address).map_err(|error| format!("{error}\n{}", log()))
        });
        pooler
    }

    async fn open(&self, parameters: &str) -> Result<Opened> {
        Postgres::open_in(Postgres::settings_at(&self.address, parameters), &[]).await
    }
}

impl Drop for PgBouncer {
    fn drop(&mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn pooled_sessions_work() {
    let server = Postgres::start();
    server.sql("CREATE SCHEMA own");
    let pooler = PgBouncer::start(&server);
    let opened = pooler.open("dbname=session&search_path=own").await.unwrap();
    let (storage, lock) = (opened.storage.unwrap(), opened.ha_lock.unwrap());
    storage.put(op(), "a/b", Bytes::from("v")).await.unwrap();
    assert_eq!(storage.list(op(), "", "", 0).await.unwrap().keys, ["a/"]);
    assert_eq!(server.sql("SELECT key FROM own.openbao_kv_store"), "b");
    let ttl = Duration::from_secs(60);
    assert_eq!(lock.acquire(op(), "core/lock", "one", ttl).await.unwrap(), Some(ttl));
    assert_eq!(lock.renew(op(), "core/lock", "one", ttl).await.unwrap(), Some(ttl));

    // More concurrent calls than the pooler has sessions.
    let storage = pooler.open("dbname=small&connect_timeout=60").await.unwrap().storage.unwrap();
    let mut calls = JoinSet::new();
    for number in 0..30 {
        let storage = storage.clone();
        calls.spawn(async move { storage.put(op(), &format!("k{number}"), Bytes::new()).await });
    }
    assert!(calls.join_all().await.iter().all(Result::is_ok));

    let error = pooler.open("dbname=session&password=wrong").await.err().unwrap();
    assert_eq!(error.kind, ErrorKind::Unauthenticated, "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn pooled_transactions_are_refused() {
    let server = Postgres::start();
    let pooler = PgBouncer::start(&server);
    for mode in ["transaction", "statement"] {
        let error = pooler.open(&format!("dbname={mode}")).await.err().unwrap();
        assert!(!error.retryable && error.message.contains("pool_mode = session"), "{error}");
    }

    // The pool mode changes while the storage is open. Its sessions then lose their settings.
    let storage = pooler.open("dbname=changing").await.unwrap().storage.unwrap();
    let mut change = server.psql("SET pool_mode = 'transaction'");
    let (_, port) = pooler.address.split_once(':').unwrap();
    postgresql::run(change.args(["--dbname=pgbouncer", "--port", port])).unwrap();
    let error = storage.put(op(), "k", Bytes::from("v")).await.unwrap_err();
    assert!(!error.maybe_applied && error.message.contains("pool_mode = session"), "{error:?}");
    assert_eq!(server.sql("SELECT count(*) FROM openbao_kv_store"), "0");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_waiting_node_polls_only_if_the_release_is_not_announced() {
    let server = Postgres::start();
    server.sql("ALTER FUNCTION pg_notify RENAME TO missing_function");
    let pooler = PgBouncer::start(&server);
    let holder = server.open(&[]).await.unwrap().ha_lock.unwrap();
    let proxy = conformance::Proxy::start(&pooler.address).await.unwrap();
    let settings = Postgres::settings_at(&proxy.address(), "dbname=session");
    let waiter = Postgres::open_in(settings, &[]).await.unwrap().ha_lock.unwrap();
    testkit::ha_lock::assert_waits_quietly(&*holder, &*waiter, &proxy).await;

    // Version 0.3.0 leaves `ha_value` empty, and only deletes its row.
    let ttl = Duration::from_secs(600);
    holder.acquire(op(), "core/lock", "old", ttl).await.unwrap().unwrap();
    server.sql("UPDATE openbao_ha_locks SET ha_value = ''");
    let waiting = tokio::spawn(async move { waiter.acquire(op(), "core/lock", "new", ttl).await });
    server.sql("SELECT pg_sleep(0.3); DELETE FROM openbao_ha_locks");
    assert_eq!(waiting.await.unwrap().unwrap(), Some(ttl));

    // A renewal that arrives after the expiry succeeds if no other node has taken the lock.
    server.sql("UPDATE openbao_ha_locks SET valid_until = now()");
    assert_eq!(holder.renew(op(), "core/lock", "new", ttl).await.unwrap(), Some(ttl));
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_renewals_need_only_two_sessions() {
    let server = Postgres::start();
    let proxy = conformance::Proxy::start(&server.address()).await.unwrap();
    let settings = Postgres::settings_at(&proxy.address(), "sslmode=disable");
    let opened = Postgres::open_in(settings, &[]).await.unwrap();
    let lock = opened.ha_lock.unwrap();
    let before = proxy.connections();

    let renew = || lock.renew(op(), "core/lock", "one", Duration::from_secs(10));
    tokio::try_join!(renew(), renew(), renew(), renew()).unwrap();
    assert!(proxy.connections() <= before + 2);
}
