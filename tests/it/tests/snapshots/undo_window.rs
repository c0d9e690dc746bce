//! Tests that the undo of a restore finds the users and passwords of a real database unchanged.

use std::{path::Path, process::Command};

use client::{ApiRequest, Client};
use serde_json::json;
use testkit::{poll::until, postgresql};

use super::{FILE, RAFT, command, data, run};
use crate::support::{TestServer, binary, cluster_listener};

/// Lifetime of a lease in the snapshot, in seconds. It exceeds the shortest period of a rotation, and
/// the time between two searches for due rotations.
const TTL: u32 = 6;

/// Runs a command that must succeed, and returns all its output.
fn output_of(mut command: Command) -> String {
    let output = command.output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(output.status.success(), "{text}");
    text
}

fn operator(server: &TestServer, token: &str, arguments: &[&str]) -> String {
    let mut command = Command::new(binary());
    command.env_clear().env("HOME", server.folder()).env("STRONGROOM_ADDR", server.url());
    command.env("STRONGROOM_TOKEN", token).arg("operator").args(arguments);
    output_of(command)
}

/// Waits until the server has deleted a new token, [`TTL`] seconds from now.
async fn let_expiry_run(root: &Client) {
    root.write("auth/token/create-orphan", &json!({"ttl": TTL})).await.unwrap();
    let list = ApiRequest::list("sys/leases/lookup/auth/token/create-orphan");
    until("the token is deleted", async || root.send(&list).await.unwrap().status == 404).await;
}

/// Mounts the engine with the dynamic role `new` and the static role `app`.
async fn mount_database(root: &Client, database: &postgresql::Server) {
    database
        .sql("CREATE ROLE admin SUPERUSER LOGIN PASSWORD 'first'; CREATE ROLE app LOGIN")
        .unwrap();
    let url = "postgresql://{{username}}:{{password}}@HOST/postgres";
    let connection = json!({
        "plugin_name": "postgresql-database-plugin", "allowed_roles": "*", "username": "admin",
        "connection_url": url.replace("HOST", &database.address()), "password": "first",
    });
    let statement = r#"CREATE ROLE "{{name}}""#;

    for (path, body) in [
        ("sys/mounts/db", json!({"type": "database"})),
        ("db/config/a", connection),
        (
            "db/roles/new",
            json!({"db_name": "a", "creation_statements": statement, "default_ttl": TTL}),
        ),
        ("db/static-roles/app", json!({"db_name": "a", "username": "app", "rotation_period": 5})),
    ] {
        root.write(path, &body).await.unwrap();
    }
}

async fn undo_finds_the_database_unchanged(storage: &str) {
    let database = postgresql::Server::start().unwrap();
    let (mut server, root, keys) =
        TestServer::unsealed_with_listener(storage, &cluster_listener()).await;
    let token = &keys.root_token;
    mount_database(&root, &database).await;

    let lease = root.read("db/creds/new").await.unwrap().unwrap().json.unwrap();
    let user = lease["data"]["username"].as_str().unwrap();
    let query = format!("SELECT count(*) FROM pg_roles WHERE rolname = '{user}'");
    let has_user = || database.sql(&query).unwrap() == "1";
    let file = server.folder().join("a.snap");
    run(&server, token, &["save"], &file);

    let renewal = json!({"lease_id": lease["lease_id"], "increment": "1h"});
    root.write("sys/leases/renew", &renewal).await.unwrap();
    root.write("db/static-roles/app", &json!({"rotation_period": "1h"})).await.unwrap();
    root.write("db/rotate-role/app", &json!({})).await.unwrap();
    let credentials = data(&root, "db/static-creds/app").await;
    let has_password = || database.accepts("app", credentials["password"].as_str().unwrap());

    let printed = output_of(command(&server, token, &["restore"], &file));
    assert!(printed.contains("wait for 15 minutes"), "{printed}");
    assert!(printed.contains("only once you decide to keep the restored data"), "{printed}");
    let end = data(&root, "sys/hold").await["undo_window_end"].clone();
    let status = operator(&server, token, &["hold", "status"]);
    let expected = format!(
        "Held: a snapshot was restored, so the expiry of restored leases and scheduled rotation in \
         other systems wait until {}",
        end.as_str().unwrap()
    );
    assert!(status.starts_with(&expected), "{status}");
    let_expiry_run(&root).await;

    let saved = printed.split_once("the previous data as \"").unwrap().1.split('"').next();
    let undone = output_of(command(&server, token, &["restore"], Path::new(saved.unwrap())));
    assert!(undone.contains("only if their passwords fail"), "{undone}");
    assert!(has_user() && has_password());
    root.write("sys/leases/renew", &renewal).await.unwrap();
    operator(&server, token, &["hold", "release"]);

    assert!(server.stop().success());
    let config = format!("-config={}", server.config().display());
    let printed = output_of(command(&server, "", &["restore", &config], &file));
    assert!(printed.contains("operator hold end-undo-window"), "{printed}");
    server.start_again().await;
    server.unseal(&keys).await;
    let_expiry_run(&root).await;
    assert!(has_user() && has_password());

    for _ in 0..2 {
        let ended = operator(&server, token, &["hold", "end-undo-window"]);
        assert_eq!(ended, "Success! No undo window is open now.\n");
    }
    assert_eq!(operator(&server, token, &["hold", "status"]), "Nothing is held.\n");
    until("expiry and rotation resume", async || !has_user() && !has_password()).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn on_raft() {
    undo_finds_the_database_unchanged(RAFT).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn on_a_storage_without_snapshots() {
    undo_finds_the_database_unchanged(FILE).await;
}
