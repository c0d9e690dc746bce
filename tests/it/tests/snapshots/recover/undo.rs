//! Tests of the undo command that `operator snapshot recover -overwrite` prints.

use std::{collections::BTreeSet, process::Command, sync::Mutex};

use client::Client;
use futures_util::future::join_all;
use serde_json::{Value, json};
use testkit::{poll, postgresql};
use tokio::task::spawn_blocking;

use crate::{
    cluster::nodes::{Cluster, NODES},
    replication::{
        link::PERFORMANCE,
        site::{Site, Storage},
    },
    snapshots::{FILE, command, data, get, put, run},
    support::{TestServer, binary},
};

/// An operator who has saved a snapshot.
struct Operator<'s> {
    server: &'s TestServer,
    token: &'s str,
}

impl<'s> Operator<'s> {
    fn save(server: &'s TestServer, token: &'s str) -> Self {
        run(server, token, &["save"], &server.folder().join("a.snap"));
        Self { server, token }
    }

    /// Overwrites an object from the snapshot, and returns the undo command.
    async fn overwrite(&self, flags: &[&str]) -> String {
        let arguments = [&["recover", "-overwrite"], flags].concat();
        let file = self.server.folder().join("a.snap");
        undo_of(command(self.server, self.token, &arguments, &file)).await
    }

    /// Runs an undo command in a shell, and returns the command that undoes the undo.
    async fn paste(&self, line: &str) -> String {
        let mut shell = Command::new("/bin/sh");
        shell.env_clear().env("HOME", self.server.folder()).env("BINARY", binary());
        shell.env("STRONGROOM_ADDR", self.server.url()).env("STRONGROOM_TOKEN", self.token);
        shell.arg("-c").arg(format!("strongroom() {{ \"$BINARY\" \"$@\"; }}\n{line}"));
        undo_of(shell).await
    }
}

/// Runs a command, which must succeed and print exactly one undo command. Returns that line.
async fn undo_of(mut command: Command) -> String {
    let output = spawn_blocking(move || command.output()).await.unwrap().unwrap();
    let text = String::from_utf8(output.stderr).unwrap();
    let lines =
        Vec::from_iter(text.lines().filter(|it| it.trim_start().starts_with("strongroom ")));
    assert!(output.status.success() && lines.len() == 1, "{text}");
    lines[0].to_owned()
}

async fn write(client: &Client, path: &str, body: Value) -> Value {
    client.write(path, &body).await.unwrap().json.unwrap_or_default()["data"].clone()
}

#[tokio::test]
async fn the_undo_brings_back_key_versions_secrets_and_a_policy_in_a_namespace() {
    let (server, root, keys) = TestServer::unsealed(FILE).await;
    write(&root, "sys/namespaces/team", json!({})).await;
    write(&root, "team/sys/mounts/transit", json!({"type": "transit"})).await;
    write(&root, "team/transit/keys/a", json!({})).await;
    write(&root, "team/sys/mounts/kv", json!({"type": "kv-v2"})).await;
    let secret = "team/kv/data/ada's $HOME/a";
    let change = async |text: &str| {
        write(&root, secret, json!({"data": {"k": text}})).await;
        write(&root, "team/sys/policies/acl/p", json!({"policy": text})).await;
        write(&root, "team/transit/keys/a/rotate", json!({})).await;
    };
    change("# old").await;
    let operator = Operator::save(&server, &keys.root_token);
    change("# new").await;
    let encrypted = write(&root, "team/transit/encrypt/a", json!({"plaintext": "YQ=="})).await;

    for (flag, path, field) in [
        ("-mount=transit", "team/transit/keys/a", "keys"),
        ("-kv=kv/ada's $HOME/a", secret, "data"),
        ("-kv=kv/ada's $HOME/", secret, "data"),
        ("-policy=p", "team/sys/policies/acl/p", "policy"),
    ] {
        let before = data(&root, path).await;
        let undo = operator.overwrite(&["-namespace=team", "-reject-losses", flag]).await;
        assert_ne!(data(&root, path).await[field], before[field], "{flag}");

        operator.paste(&undo).await;
        assert_eq!(data(&root, path).await[field], before[field], "{undo}");
    }
    assert_eq!(write(&root, "team/transit/decrypt/a", encrypted).await["plaintext"], "YQ==");
}

#[tokio::test]
async fn recoveries_do_not_displace_the_undo_of_a_restore() {
    let (server, root, keys) = TestServer::unsealed(FILE).await;
    write(&root, "sys/mounts/kv", json!({"type": "kv-v2"})).await;
    let operator = Operator::save(&server, &keys.root_token);
    operator.overwrite(&["-policy=default"]).await;
    put(&root, "a", "new").await;

    let file = server.folder().join("a.snap");
    let restored = command(&server, &keys.root_token, &["restore"], &file).output().unwrap();
    let text = String::from_utf8(restored.stderr).unwrap();
    let saved = text.split_whitespace().find(|it| it.contains("before-restore")).unwrap();
    for _ in 0..10 {
        operator.overwrite(&["-policy=default"]).await;
    }

    run(&server, &keys.root_token, &["restore"], saved.trim_matches(['"', '.']).as_ref());
    assert_eq!(get(&root, "a").await, "new");
}

#[tokio::test(flavor = "multi_thread")]
async fn each_concurrent_write_is_in_the_recovered_mount_or_returns_with_the_undo() {
    let cluster = Cluster::start_raft(NODES).await;
    let standby = &cluster[(cluster.active().await + 1) % NODES].server;
    let root = &standby.client(Some(&cluster.keys.root_token));
    put(root, "marker", "old").await;
    let operator = Operator::save(standby, &cluster.keys.root_token);
    put(root, "marker", "new").await;

    let acknowledged = &Mutex::new(BTreeSet::new());
    let writers = join_all((0..8).map(|writer| async move {
        let mut number = 0;
        while get(root, "marker").await == "new" {
            let name = format!("{writer}-{number}");
            put(root, &name, "v").await;
            acknowledged.lock().unwrap().insert(name);
            number += 1;
        }
    }));
    let recovery = async {
        poll::until_true(|| acknowledged.lock().unwrap().len() > 16).await;
        operator.overwrite(&["-mount=kv"]).await
    };
    let (undo, _) = tokio::join!(recovery, writers);

    let mut kept = BTreeSet::from_iter(root.list("kv/metadata").await.unwrap());
    operator.paste(&undo).await;
    kept.extend(root.list("kv/metadata").await.unwrap());
    assert_eq!(&*acknowledged.lock().unwrap() - &kept, BTreeSet::new());
}

#[tokio::test(flavor = "multi_thread")]
async fn the_undo_brings_back_a_root_password_that_is_rotated_during_the_recovery() {
    let database = postgresql::Server::start().unwrap();
    database.sql("CREATE ROLE admin SUPERUSER LOGIN PASSWORD 'first'").unwrap();
    let (server, root, keys) = TestServer::unsealed(FILE).await;
    let root = root.without_retries();
    let url = "postgresql://{{username}}:{{password}}@HOST/postgres";
    let connection = json!({
        "plugin_name": "postgresql-database-plugin", "allowed_roles": "*", "username": "admin",
        "password": "first", "connection_url": url.replace("HOST", &database.address()),
    });
    write(&root, "sys/mounts/db", json!({"type": "database"})).await;
    write(&root, "db/config/a", connection).await;
    let role = json!({"db_name": "a", "creation_statements": r#"CREATE ROLE "{{name}}""#});
    write(&root, "db/roles/app", role).await;
    let operator = Operator::save(&server, &keys.root_token);
    write(&root, "db/rotate-root/a", json!({})).await;

    // The recovered mount rejects rotations, which ends the loop.
    let rotations = async { while root.write("db/rotate-root/a", &json!({})).await.is_ok() {} };
    let (undo, ()) = tokio::join!(operator.overwrite(&["-mount=db"]), rotations);
    root.read("db/creds/app").await.unwrap_err();

    operator.paste(&undo).await;
    root.read("db/creds/app").await.unwrap().unwrap();
    write(&root, "sys/hold/release", json!({})).await;
    write(&root, "db/rotate-root/a", json!({})).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_performance_secondary_undoes_the_recovery_of_a_local_mount() {
    let (west, mut south) =
        tokio::join!(Site::start("west", Storage::File), Site::start("south", Storage::File));
    south.join(PERFORMANCE, &west).await;
    south.write("sys/mounts/own", json!({"type": "kv", "local": true})).await;
    south.write("own/a", json!({"k": "old"})).await;
    let operator = Operator::save(&south[0].server, &south.token);
    south.write("own/a", json!({"k": "new"})).await;

    let root = south.client().await;
    for flag in ["-mount=own", "-kv=own/a"] {
        let undo = operator.overwrite(&[flag]).await;
        assert_eq!(data(&root, "own/a").await["k"], "old");

        operator.paste(&undo).await;
        assert_eq!(data(&root, "own/a").await["k"], "new");
    }
}
