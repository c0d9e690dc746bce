//! Tests of the PostgreSQL storage with OpenBao's tables, missing tables and missing privileges,
//! and of its settings and TLS.

use bytes::Bytes;
use plugin_api::{ErrorKind, Provider, Settings, Version};
use storage_postgresql::PostgresqlProvider;

use crate::server::{Postgres, op};

/// SQL that creates the tables as OpenBao 2.6 does, with three entries.
const OPENBAO: &str = "
    CREATE TABLE openbao_kv_store (
        parent_path TEXT COLLATE \"C\" NOT NULL, path TEXT COLLATE \"C\", key TEXT COLLATE \"C\",
        value BYTEA, CONSTRAINT pkey PRIMARY KEY (path, key)
    );
    CREATE INDEX parent_path_idx ON openbao_kv_store (parent_path);
    INSERT INTO openbao_kv_store VALUES
        ('', '/', 'top', 'one'), ('/', '/core/', 'keyring', 'two'), ('/a/', '/a/b/', 'c', NULL);
    CREATE TABLE openbao_ha_locks (
        ha_key TEXT COLLATE \"C\" NOT NULL, ha_identity TEXT COLLATE \"C\" NOT NULL,
        ha_value TEXT COLLATE \"C\", valid_until TIMESTAMP WITH TIME ZONE NOT NULL,
        CONSTRAINT ha_key PRIMARY KEY (ha_key)
    );";

#[tokio::test(flavor = "multi_thread")]
async fn the_tables_of_openbao_are_used() {
    let server = Postgres::start();
    server.sql(OPENBAO);
    let storage = server.storage().await;
    let page = storage.list(op(), "", "", 0).await.unwrap();
    assert_eq!(page.keys, ["a/", "core/", "top"]);
    let mut versions: Vec<Version> = Vec::new();
    for (key, value) in [("top", "one"), ("core/keyring", "two"), ("a/b/c", "")] {
        let entry = storage.get(op(), key).await.unwrap().unwrap();
        assert_eq!(entry.value, value, "{key}");
        assert!(!versions.contains(&entry.version), "{key}");
        versions.push(entry.version);
    }
    // OpenBao can read what this storage has written.
    storage.put(op(), "a/b/d", Bytes::from("three")).await.unwrap();
    let row = server.sql(
        "SELECT parent_path, path, key, encode(value, 'escape') FROM openbao_kv_store
        WHERE key = 'd'",
    );
    assert_eq!(row, "/a/|/a/b/|d|three");
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_tables_are_explained() {
    let server = Postgres::start();
    server.sql("CREATE ROLE guest LOGIN PASSWORD 'guest'");
    let url = format!("postgres://guest:guest@{}/postgres", server.address());
    let guest = [("connection_url", url.as_str()), ("table", "vault"), ("ha_table", "vault_lock")];

    let error = server.open(&guest).await.err().unwrap();
    assert_eq!(error.kind, ErrorKind::PermissionDenied, "{error}");
    assert!(error.message.contains("CREATE TABLE IF NOT EXISTS \"vault\""), "{error}");

    let careful = [&guest[..], &[("skip_create_table", "true")]].concat();
    let error = server.open(&careful).await.err().unwrap();
    assert_eq!(error.kind, ErrorKind::ConfigInvalid, "{error}");
    let (_, statements) = error.message.split_once(":\n").unwrap();
    server.sql(statements);
    server.sql("GRANT SELECT, INSERT, UPDATE, DELETE ON vault, vault_changes, vault_lock TO guest");
    let storage = server.open(&careful).await.unwrap().storage.unwrap();
    storage.put(op(), "k", Bytes::from("v")).await.unwrap();
    server.open(&guest).await.unwrap();
}

/// Checks that several servers can open a new PostgreSQL database at the same time, before its
/// tables exist.
#[tokio::test(flavor = "multi_thread")]
async fn tables_are_created_once() {
    let server = Postgres::start();
    let (a, b, c) = tokio::join!(server.open(&[]), server.open(&[]), server.open(&[]));
    assert!(a.is_ok() && b.is_ok() && c.is_ok());
}

#[tokio::test(flavor = "multi_thread")]
async fn tls_is_verified() {
    let server = Postgres::start();
    let authority = server.path("server.crt").display().to_string();
    let address = server.address();
    let localhost = address.replace("127.0.0.1", "localhost");
    for (host, parameters, words) in [
        (&localhost, format!("sslmode=verify-full&sslrootcert={authority}"), None),
        (&address, format!("sslmode=verify-ca&sslrootcert={authority}"), None),
        (&address, "sslmode=require".to_owned(), None),
        (&address, "sslmode=require&channel_binding=require".to_owned(), None),
        (&address, String::new(), None),
        (&address, format!("sslmode=verify-full&sslrootcert={authority}"), Some("not valid for")),
        (&localhost, "sslmode=verify-full&sslrootcert=/none".to_owned(), Some("/none")),
        (&localhost, "sslmode=verify-ca&sslcert=/none".to_owned(), Some("sslkey")),
    ] {
        let settings = Settings::new(Postgres::settings_at(host, &parameters));
        let error = PostgresqlProvider.open(settings).await.err().map(|error| error.message);
        let is_right = match (&error, words) {
            (None, None) => true,
            (Some(error), Some(words)) => error.contains(words),
            _ => false,
        };
        assert!(is_right, "{host} {parameters}: {error:?}");
    }
}

#[tokio::test]
async fn settings_are_checked() {
    let url = ("connection_url", "postgres://u:p@127.0.0.1:1/d");
    for (settings, words) in [
        (vec![], "\"connection_url\" is missing"),
        (vec![url, ("max_parallel", "many")], "\"max_parallel\" must be a whole number"),
        (vec![url, ("table", "a;b")], "\"table\" must consist of"),
        (vec![url, ("tabel", "a")], "\"tabel\" is not known"),
        (vec![("connection_url", "nonsense")], "postgres://USER"),
    ] {
        let values = settings.iter().map(|(name, value)| (name.to_string(), value.to_string()));
        let error = PostgresqlProvider.open(Settings::new(values.collect())).await.err().unwrap();
        let is_right = error.kind == ErrorKind::ConfigInvalid && error.message.contains(words);
        assert!(is_right, "{settings:?}: {error:?}");
    }
}
