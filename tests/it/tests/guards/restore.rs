//! Tests of the guards of password rotations, snapshot schedules and restores.

use client::{ApiRequest, Client};
use serde_json::{Value, json};
use testkit::{
    mysql,
    objects::{BUCKET, Cloud, Service},
    postgresql,
};

use crate::{
    cluster::store::{Store, StoreKind},
    snapshots::buckets::schedule,
    support::TestServer,
};

/// Sends a write that must return 204, and returns its warning.
async fn notice(root: &Client, path: &str, body: Value) -> String {
    let reply = root.send(&ApiRequest::post(path, body)).await.unwrap();
    assert_eq!(reply.status.as_u16(), 204, "{path}: {}", reply.text);
    reply.notice().unwrap_or_default().to_owned()
}

async fn assert_protects_storage(root: &Client, path: &str, body: Value) {
    let reply = root.send(&ApiRequest::post(path, body)).await.unwrap();
    assert_eq!(reply.status.as_u16(), 400, "{path}: {}", reply.text);
    assert!(reply.text.contains("storage backend"), "{path}: {}", reply.text);
}

async fn connect(root: &Client, path: &str, address: &str, user: &str) {
    let url = "postgresql://{{username}}:{{password}}@HOST/postgres".replace("HOST", address);
    let connection = json!({
        "plugin_name": "postgresql-database-plugin", "connection_url": url, "allowed_roles": "*",
        "username": user, "password": "first",
    });
    root.write(path, &connection).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rotation_spares_the_storage_backend_and_warns_of_other_connections() {
    let database = postgresql::Server::start().unwrap();
    for user in ["store", "admin", "shared", "app"] {
        database.sql(&format!("CREATE ROLE {user} SUPERUSER LOGIN PASSWORD 'first'")).unwrap();
    }
    let address = database.address();
    let alias = address.replace("127.0.0.1", "LocalHost");
    let url = format!("postgres://store:first@{address}/postgres");
    let stanza = format!("storage \"postgresql\" {{\n connection_url = \"{url}\"\n}}\n");
    let (_server, root, _keys) = TestServer::unsealed(&stanza).await;
    root.write("sys/namespaces/team", &json!({})).await.unwrap();
    for (namespace, address) in [("", &address), ("team/", &alias)] {
        notice(&root, &format!("{namespace}sys/mounts/db"), json!({"type": "database"})).await;
        for user in ["store", "shared"] {
            connect(&root, &format!("{namespace}db/config/{user}"), address, user).await;
        }
        assert_protects_storage(&root, &format!("{namespace}db/rotate-root/store"), json!({}))
            .await;
    }
    connect(&root, "db/config/admin", &alias, "admin").await;
    let role = |user: &str| json!({"db_name": "admin", "username": user, "rotation_period": "1h"});
    assert_protects_storage(&root, "db/static-roles/store", role("store")).await;
    assert_eq!(notice(&root, "db/rotate-root/admin", json!({})).await, "");
    assert_eq!(notice(&root, "db/static-roles/app", role("app")).await, "");
    assert!(notice(&root, "db/static-roles/again", role("app")).await.contains("at least 1"));
    let warning = notice(&root, "db/rotate-root/shared", json!({})).await;
    assert!(warning.contains("at least 1") && !warning.contains("team"), "{warning}");
    assert!(database.accepts("store", "first") && !database.accepts("shared", "first"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rotation_spares_the_mysql_storage_backend() {
    let store = Store::start(StoreKind::Mysql).await;
    let (_server, root, _keys) = TestServer::unsealed(&store.stanza("storage")).await;
    notice(&root, "sys/mounts/db", json!({"type": "database"})).await;
    let url = "{{username}}:{{password}}@tcp(HOST)/".replace("HOST", &store.address());
    let connection = json!({
        "plugin_name": "mysql-database-plugin", "connection_url": url,
        "username": mysql::USER, "password": mysql::PASSWORD,
    });
    root.write("db/config/store", &connection).await.unwrap();
    assert_protects_storage(&root, "db/rotate-root/store", json!({})).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_schedule_saves_among_the_entries_of_the_storage_backend() {
    let path = "sys/storage/raft/snapshot-auto/config/hourly";
    for (cloud, label, rejected, accepted) in
        [(Cloud::S3, "s3", "/prod/", "prod/backups"), (Cloud::Gcs, "gcs", "prod/backups", "prod2")]
    {
        let service = Service::start(cloud);
        let settings = service.stanza(BUCKET);
        let stanza = format!("storage \"{label}\" {{\n{settings}\n path = \"prod\"\n}}\n");
        let (_server, root, _keys) = TestServer::unsealed(&stanza).await;
        let at = |bucket: &str, prefix: &str| {
            let mut schedule = schedule(cloud, &service.address(), bucket);
            schedule["path_prefix"] = json!(prefix);
            schedule
        };
        assert_protects_storage(&root, path, at(BUCKET, rejected)).await;
        assert_eq!(notice(&root, path, at(BUCKET, accepted)).await, "");
        assert_eq!(notice(&root, path, at("other", rejected)).await, "");
    }
}
