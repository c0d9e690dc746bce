//! Tests of the guards of password rotations, snapshot schedules and restores.

use std::{fs, path::Path, process::Command};

use client::{ApiRequest, Client, Method, Transfer};
use serde_json::{Value, json};
use testkit::{
    emulation::Emulation,
    mysql,
    objects::{BUCKET, Cloud, Service},
    poll, postgresql,
};

use crate::{
    aws_engine::{Caller, Moto, no_metadata},
    cluster::store::{Store, StoreKind},
    snapshots::{buckets::schedule, run},
    support::{FILE, TestServer, binary, free_address, one_recovery_key},
};

/// Sends a write that must return 204, and returns its warning.
async fn notice(root: &Client, path: &str, body: Value) -> String {
    let reply = root.send(&ApiRequest::post(path, body)).await.unwrap();
    assert_eq!(reply.status.as_u16(), 204, "{path}: {}", reply.text);
    reply.header_warning().unwrap_or_default().to_owned()
}

async fn assert_protects_storage(root: &Client, path: &str, body: Value) {
    let reply = root.send(&ApiRequest::post(path, body)).await.unwrap();
    assert_eq!(reply.status.as_u16(), 400, "{path}: {}", reply.text);
    assert!(reply.text.contains("storage backend"), "{path}: {}", reply.text);
}

async fn assert_locks_out(root: &Client, path: &str, body: Value, record: &str) {
    let reply = root.send(&ApiRequest::post(path, body)).await.unwrap();
    assert_eq!(reply.status.as_u16(), 400, "{path}: {}", reply.text);
    assert!(reply.text.contains(&format!("would lock out {record},")), "{path}: {}", reply.text);
    assert!(!reply.text.contains("team"), "{}", reply.text);
}

pub(super) async fn connect(root: &Client, path: &str, address: &str, user: &str) {
    let url = "postgresql://{{username}}:{{password}}@HOST/postgres".replace("HOST", address);
    let connection = json!({
        "plugin_name": "postgresql-database-plugin", "connection_url": url, "allowed_roles": "*",
        "username": user, "password": "first",
    });
    root.write(path, &connection).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rotation_spares_the_storage_backend_and_other_mounts() {
    let database = postgresql::Server::start().unwrap();
    for user in ["store", "admin", "shared", "app"] {
        database.sql(&format!("CREATE ROLE {user} SUPERUSER LOGIN PASSWORD 'first'")).unwrap();
    }
    let address = database.address();
    let alias = address.replace("127.0.0.1", "LocalHost");
    // Only the storage backend can parse this URL. Its parameter replaces the password with "/".
    let url = format!("postgres://store:a/b@{address}/postgres?password=first");
    let stanza = format!("storage \"postgresql\" {{\n connection_url = \"{url}\"\n}}\n");
    let (server, root, _keys) = TestServer::unsealed(&stanza).await;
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
    assert_locks_out(&root, "db/static-roles/again", role("app"), "static-roles/app").await;
    assert_locks_out(&root, "db/static-roles/shared", role("shared"), "config/shared").await;

    // Another namespace blocks a rotation only with the password.
    connect(&root, "team/db/config/shared", &address, "shared").await;
    assert_locks_out(&root, "db/rotate-root/shared", json!({}), "another mount").await;
    server.logged("team/db/config/shared").await;
    let guess = json!({"password": "guess", "verify_connection": false});
    root.write("team/db/config/shared", &guess).await.unwrap();
    assert_eq!(notice(&root, "db/rotate-root/shared", json!({})).await, "");
    assert!(database.accepts("store", "first") && !database.accepts("shared", "first"));

    // A static role has no password to compare, so another namespace causes only a question.
    root.delete("db/config/shared").await.unwrap();
    let asking = root.with_header("X-Strongroom-Can-Confirm", "true");
    let error = asking.write("db/static-roles/shared", &role("shared")).await.unwrap_err();
    assert!(error.to_string().contains("confirmation required"), "{error}");
    let warning = notice(&root, "db/static-roles/shared", role("shared")).await;
    assert!(warning.contains("Another namespace") && !warning.contains("team"), "{warning}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_shared_user_is_rotated_only_after_the_other_connection_has_its_own() {
    let database = postgresql::Server::start().unwrap();
    for user in ["shared", "own", "app", "spare"] {
        database.sql(&format!("CREATE ROLE {user} SUPERUSER LOGIN PASSWORD 'first'")).unwrap();
    }
    let (server, root) = TestServer::dev().await;
    notice(&root, "sys/mounts/db", json!({"type": "database"})).await;
    let alias = database.address().replace("127.0.0.1", "localhost");
    for address in [&alias, &database.address()] {
        connect(&root, "db/config/a", &database.address(), "shared").await;
        connect(&root, "db/config/b", address, "shared").await;
        assert_locks_out(&root, "db/rotate-root/a", json!({}), "config/b").await;
    }
    assert!(database.accepts("shared", "first"));

    root.write("db/config/b", &json!({"username": "own", "password": "first"})).await.unwrap();
    assert_eq!(notice(&root, "db/rotate-root/a", json!({})).await, "");
    assert!(!database.accepts("shared", "first"));

    // A connection that takes the password of a static role stops its schedule.
    let role = json!({"db_name": "a", "username": "app", "rotation_period": "1h"});
    root.write("db/static-roles/app", &role).await.unwrap();
    let reply = root.read("db/static-creds/app").await.unwrap().unwrap();
    let password = reply.data().unwrap()["password"].as_str().unwrap();
    root.write("db/config/b", &json!({"username": "app", "password": password})).await.unwrap();
    root.write("db/static-roles/app", &json!({"rotation_period": 5})).await.unwrap();

    // A connection that is already locked out stops no schedule.
    let role = json!({"db_name": "a", "username": "own", "rotation_period": "1h"});
    root.write("db/static-roles/own", &role).await.unwrap();
    let own = root.read("db/static-creds/own").await.unwrap().unwrap();
    let own_password = own.data().unwrap()["password"].as_str().unwrap();
    connect(&root, "db/config/stale", &database.address(), "spare").await;
    let stale = json!({"username": "own", "password": "first", "verify_connection": false});
    root.write("db/config/stale", &stale).await.unwrap();
    root.write("db/static-roles/own", &json!({"rotation_period": 5})).await.unwrap();

    server.logged("would lock out config/b").await;
    assert!(database.accepts("app", password));
    poll::until("the static role rotates", async || !database.accepts("own", own_password)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rotations_run_only_while_the_storage_backend_has_no_password() {
    let rules = "local all all trust\nhost data all all trust\nhost all all all scram-sha-256\n";
    let database = postgresql::Server::start_with(&[("pg_hba.conf", rules)], &[]).unwrap();
    database.sql("CREATE ROLE store SUPERUSER LOGIN PASSWORD 'first'").unwrap();
    database.sql("CREATE DATABASE data").unwrap();
    let url = format!("postgres://store@{}/data", database.address());
    let stanza = format!("storage \"postgresql\" {{\n connection_url = \"{url}\"\n}}\n");
    let (mut server, root, keys) = TestServer::unsealed(&stanza).await;
    notice(&root, "sys/mounts/db", json!({"type": "database"})).await;
    connect(&root, "db/config/store", &database.address(), "store").await;
    assert_eq!(notice(&root, "db/rotate-root/store", json!({})).await, "");
    assert!(!database.accepts("store", "first"));

    database.sql("CREATE ROLE app SUPERUSER LOGIN").unwrap();
    let role = json!({"db_name": "store", "username": "app", "rotation_period": "1h"});
    root.write("db/static-roles/app", &role).await.unwrap();
    let reply = root.read("db/static-creds/app").await.unwrap().unwrap();
    let password = reply.data().unwrap()["password"].as_str().unwrap();
    let config = fs::read_to_string(server.config()).unwrap();
    fs::write(server.config(), config.replace("store@", &format!("app:{password}@"))).unwrap();
    server.restart().await;
    server.unseal(&keys).await;
    let root = server.client(Some(&keys.root_token));
    root.write("db/static-roles/app", &json!({"rotation_period": 5})).await.unwrap();
    server.logged("could not start again after a rotation").await;
    assert!(database.accepts("app", password));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn a_rotation_spares_the_access_key_of_the_seal() {
    let (kms, moto) =
        (Emulation::start("tests/it/tests/import/command/kms.py", &[]), Moto::ideal());
    let profiles = tempfile::NamedTempFile::new().unwrap();
    let seal_as = |user: &str| {
        let id = moto.keys(user).remove(0).0;
        let profile = format!("[default]\naws_access_key_id = {id}\naws_secret_access_key = a\n");
        fs::write(profiles.path(), profile).unwrap();
    };
    seal_as("server");
    let config = format!(
        "{FILE}\nseal \"awskms\" {{\n endpoint = \"http://{}\"\n region = \"eu-west-1\"\n \
         shared_creds_filename = {:?}\n kms_key_id = \"alias/unseal\"\n}}\n",
        kms.address(),
        profiles.path()
    );
    let server = TestServer::launch_at(free_address(), &config, "", no_metadata());
    server.ready().await;
    let keys = server.client(None).init(&one_recovery_key()).await.unwrap();
    server.active().await;
    let root = Caller(server.client(Some(&keys.root_token)));
    root.mount(&moto).await;
    assert_protects_storage(&root.0, "aws/config/rotate-root", json!({})).await;

    moto.control(json!({"add_key": "billing"}));
    seal_as("billing");
    let role = |user: &str| json!({"username": user, "rotation_period": "1h"});
    assert_protects_storage(&root.0, "aws/static-roles/a", role("billing")).await;
    root.write("aws/static-roles/a", role("reports")).await;
    seal_as("reports");
    assert_eq!(root.send("DELETE aws/static-roles/a", Value::Null).await.0, 400);
    root.write("aws/config/rotate-root", json!({})).await;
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
        let [service, other] = Service::start_two(cloud);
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

        let mut elsewhere = schedule(cloud, &other.address(), BUCKET);
        elsewhere["path_prefix"] = json!(rejected);
        assert!(notice(&root, path, elsewhere).await.contains("could not check"));
    }
}

/// Restores `a.snap` on a terminal. Returns whether the command has succeeded, and its output.
async fn restore(server: &TestServer, token: &str, flags: &str) -> (bool, String) {
    let mut script = Command::new("script");
    let line = format!("\"$PROGRAM\" operator snapshot restore {flags} a.snap");
    script.args(["-qec", &line, "/dev/null"]).current_dir(server.folder());
    script.env_clear().env("PATH", std::env::var_os("PATH").unwrap()).env("PROGRAM", binary());
    script.env("STRONGROOM_ADDR", server.url()).env("STRONGROOM_TOKEN", token);
    script.env("HOME", server.folder());
    let output = script.output().unwrap();
    server.active().await;
    (output.status.success(), String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Returns the snapshot that the server has saved before a restore with this output.
fn saved_before(output: &str) -> Option<&Path> {
    output.split_once("the previous data as \"")?.1.split('"').next().map(Path::new)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_warns_of_replaced_recovery_keys() {
    let key = "ab".repeat(32);
    let seal = format!("seal \"static\" {{\n current_key_id = \"a\"\n current_key = \"{key}\"\n}}");
    let server = TestServer::with_config(&format!("{FILE}\n{seal}\n")).await;
    let keys = server.client(None).init(&one_recovery_key()).await.unwrap();
    server.active().await;
    let (token, root) = (&keys.root_token, server.client(Some(&keys.root_token)));
    run(&server, token, &["save"], &server.folder().join("a.snap"));
    root.write("sys/rotate", &json!({})).await.unwrap();
    let (is_done, text) = restore(&server, token, "").await;
    assert!(is_done && !text.contains("keys have changed"), "{text}");

    let split = json!({"secret_shares": 1, "secret_threshold": 1});
    let started = root.send(&ApiRequest::post("sys/rotate/recovery/init", split)).await.unwrap();
    let share = json!({"key": keys.recovery_keys[0], "nonce": started.data().unwrap()["nonce"]});
    root.write("sys/rotate/recovery/update", &share).await.unwrap();

    let careful =
        ApiRequest::new(Method::POST, "sys/storage/raft/snapshot").query("reject_losses", "true");
    let file = fs::File::open(server.folder().join("a.snap")).unwrap();
    let reply = root.transfer(&careful, Transfer::Upload(&file)).await.unwrap();
    assert!(reply.status == 400 && reply.text.contains("keys have changed"), "{}", reply.text);

    let (is_done, text) = restore(&server, token, "").await;
    assert!(is_done && text.contains("recovery keys have changed"), "{text}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_warns_when_it_discards_credentials_and_leases() {
    let database = postgresql::Server::start().unwrap();
    database.sql("CREATE ROLE admin SUPERUSER LOGIN PASSWORD 'first'; CREATE ROLE app").unwrap();
    let (server, root, keys) = TestServer::unsealed(FILE).await;
    root.write("sys/namespaces/team", &json!({})).await.unwrap();
    notice(&root, "team/sys/mounts/db", json!({"type": "database"})).await;
    connect(&root, "team/db/config/a", &database.address(), "admin").await;
    let role = json!({"db_name": "a", "username": "app", "rotation_period": "1h"});
    root.write("team/db/static-roles/app", &role).await.unwrap();
    let role = json!({"db_name": "a", "creation_statements": r#"CREATE ROLE "{{name}}""#});
    root.write("team/db/roles/new", &role).await.unwrap();
    let change = async || {
        notice(&root, "team/db/rotate-root/a", json!({})).await;
        notice(&root, "team/db/rotate-role/app", json!({})).await;
        root.read("team/db/creds/new").await.unwrap().unwrap();
    };
    change().await;
    run(&server, &keys.root_token, &["save"], &server.folder().join("a.snap"));
    let (is_done, text) = restore(&server, &keys.root_token, "").await;
    assert!(is_done && !text.contains("lacks") && saved_before(&text).is_some(), "{text}");
    root.read("team/db/creds/new").await.unwrap().unwrap();
    let (is_done, text) = restore(&server, &keys.root_token, "-force").await;
    assert!(is_done && text.contains("lacks leases") && !text.contains("drill"), "{text}");

    change().await;
    let daily = json!({"interval": "24h", "path_prefix": server.folder()});
    root.write("sys/storage/raft/snapshot-auto/config/daily", &daily).await.unwrap();
    let (is_done, text) = restore(&server, &keys.root_token, "").await;
    assert!(is_done, "{text}");
    for path in ["config/a", "static-roles/app", ""] {
        assert!(text.contains(&format!("(at least 1: team/db/{path})")), "{text}");
    }
    let saved = saved_before(&text).filter(|file| file.starts_with(server.folder())).unwrap();
    root.without_retries().write("team/db/rotate-root/a", &json!({})).await.unwrap_err();
    let recover = ["recover", "-namespace=team", "-mount=db", "-overwrite"];
    run(&server, &keys.root_token, &recover, saved);
    root.read("team/db/creds/new").await.unwrap().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recovered_root_credential_revokes_older_leases_and_is_no_loss() {
    let database = postgresql::Server::start().unwrap();
    database.sql("CREATE ROLE admin SUPERUSER LOGIN PASSWORD 'first'").unwrap();
    let (server, root, keys) = TestServer::unsealed(FILE).await;
    let (token, file) = (&keys.root_token, server.folder().join("a.snap"));
    root.write("sys/namespaces/team", &json!({})).await.unwrap();
    notice(&root, "team/sys/mounts/db", json!({"type": "database"})).await;
    connect(&root, "team/db/config/a", &database.address(), "admin").await;
    let role = json!({"db_name": "a", "creation_statements": r#"CREATE ROLE "{{name}}""#});
    root.write("team/db/roles/new", &role).await.unwrap();
    let reply = root.read("team/db/creds/new").await.unwrap().unwrap();
    let user = reply.data().unwrap()["username"].as_str().unwrap();
    let query = format!("SELECT count(*) FROM pg_roles WHERE rolname = '{user}'");
    run(&server, token, &["save"], &file);
    notice(&root, "team/db/rotate-root/a", json!({})).await;
    let (_, text) = restore(&server, token, "-force").await;
    fs::copy(saved_before(&text).unwrap(), &file).unwrap();
    assert_eq!(database.sql(&query).unwrap(), "1");

    run(&server, token, &["recover", "-namespace=team", "-mount=db", "-overwrite"], &file);
    testkit::poll::until("the user is dropped", async || database.sql(&query).unwrap() == "0")
        .await;
    root.write("team/sys/leases/revoke-prefix/db", &json!({"sync": true})).await.unwrap();

    let (is_done, text) = restore(&server, token, "-non-interactive").await;
    assert!(is_done && !text.contains("lacks"), "{text}");
}
