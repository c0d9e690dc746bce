//! Tests of the storage's settings, and of those of the database server.

use std::time::Duration;

use bytes::Bytes;
use plugin_api::ErrorKind;
use testkit::mysql::Flavor;
use tokio::time::sleep;
use tracing::level_filters::LevelFilter;

use crate::database::{Database, op, open, refused};

on_both_servers!(settings_of_the_server_are_checked);

#[tokio::test]
async fn invalid_settings_are_named() {
    let address = format!("127.0.0.1:{}", conformance::free_port().unwrap());
    let long = "t".repeat(61);
    for (name, value, text) in [
        ("address", "mysql://user:hidden@127.0.0.1", "\"address\" must be HOST or HOST:PORT"),
        ("address", "127.0.0.1:99999", "\"address\" must be"),
        ("address", "::1", "\"address\" must be"),
        ("username", "", "\"username\" is missing"),
        ("password", "", "\"password\" is missing"),
        ("database", "a\nb", "\"database\" must have"),
        ("table", "a ", "\"table\" must have"),
        ("table", &long, "\"lock_table\" must have at most 64"),
        ("lock_table", "vault", "\"lock_table\" must name another table"),
        ("max_parallel", "many", "\"max_parallel\" must be a whole number"),
        ("plaintext_connection_allowed", "false", "set \"tls_ca_file\""),
        ("tls_cert_file", "client.crt", "\"tls_key_file\" is missing"),
        ("tls_server_name", "localhost", "\"tls_ca_file\" is missing"),
    ] {
        let valid = [("username", "u"), ("password", "hidden"), ("ha_enabled", "true")];
        let settings = valid.into_iter().chain([("address", address.as_str()), (name, value)]);
        let settings = settings.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let error = refused(open(settings.collect()).await, text);
        assert!(error.kind == ErrorKind::ConfigInvalid && !error.message.contains("hidden"));
    }
}

async fn settings_of_the_server_are_checked(flavor: Flavor) {
    testkit::log::record(LevelFilter::WARN);
    let database = Database::start(flavor, &["--log-bin=log", "--sync-binlog=7"]);
    database.sql("SET GLOBAL innodb_flush_log_at_trx_commit = 2");
    database.open(&[("plaintext_connection_allowed", "")]).await.unwrap();
    let log = testkit::log::recorded();
    for text in ["sync_binlog = 7, so", "innodb_flush_log_at_trx_commit = 2, so", "not encrypted"] {
        assert!(log.contains(text), "{text}: {log}");
    }
    let without_host = format!(":{}", database.port);
    database.open(&[("address", without_host.as_str())]).await.unwrap();
    check_lifetime(&database).await;
    check_read_only(&database).await;
    database.sql("SET GLOBAL max_allowed_packet = 1048576");
    refused(database.open(&[]).await, "max_allowed_packet = 1048576");
}

/// Checks that a connection is reused until it is too old, and replaced if the server closed it.
async fn check_lifetime(database: &Database) {
    let young = database.storage(&[("max_connection_lifetime", "1")]).await;
    let lasting = database.storage(&[]).await;
    database.sql("SET GLOBAL wait_timeout = 1");
    let closed = database.storage(&[]).await;
    database.sql("SET GLOBAL wait_timeout = DEFAULT");
    // The limits under test are times.
    sleep(Duration::from_secs(2)).await;
    closed.put(op(), "a", Bytes::new()).await.unwrap();
    for (storage, opened) in [(lasting, 0), (young, 1)] {
        let before = database.counter("Connections");
        storage.put(op(), "a", Bytes::new()).await.unwrap();
        // Reading the counter needs a connection, too.
        assert_eq!(database.counter("Connections") - before, opened + 1);
    }
}

/// Checks that open connections stop working when the server becomes a replica. The user is an
/// administrator, whose writes the server would accept.
async fn check_read_only(database: &Database) {
    let mut storages = Vec::new();
    for _ in 0..3 {
        storages.push(database.storage(&[]).await);
    }
    let lock = database.open(&[]).await.unwrap().ha_lock.unwrap();
    let ttl = Duration::from_secs(600);
    assert_eq!(lock.acquire(op(), "lock", "a", ttl).await.unwrap(), Some(ttl));
    database.sql("SET GLOBAL read_only = 1");
    let mut storage = || storages.pop().unwrap();
    for error in [
        storage().get(op(), "a").await.unwrap_err(),
        storage().list(op(), "", "", 0).await.unwrap_err(),
        storage().put(op(), "b", Bytes::new()).await.unwrap_err(),
        lock.renew(op(), "lock", "a", ttl).await.unwrap_err(),
        refused(database.open(&[]).await, "read-only"),
    ] {
        let is_clear = error.retryable && !error.maybe_applied;
        assert!(is_clear && error.message.contains("is read-only"), "{error:?}");
    }
    database.sql("SET GLOBAL read_only = 0");
    assert_eq!(lock.renew(op(), "lock", "a", ttl).await.unwrap(), Some(ttl));
    assert_eq!(database.sql("SELECT vault_key FROM vault.vault"), "a");
}
