//! Tests of static roles and of the rotation of a connection's password, with PostgreSQL.

use std::time::Duration;

use logical::{INTENTS, Operation};
use sdk::View;
use serde_json::{Value, json};
use testkit::postgresql::Server;

use crate::mount::{CREATE_ROLE, Mount, POSTGRESQL, failure, url_of, with};

const SET_PASSWORD: &str = r#"ALTER ROLE "{{name}}" PASSWORD '{{password}}'"#;

#[tokio::test]
async fn rotations_of_postgresql() {
    let server = Server::start().unwrap();
    server.sql("CREATE ROLE app LOGIN; CREATE ROLE other LOGIN").unwrap();
    a_period_rotates_the_password(&server).await;
    schedules_give_the_times(&server).await;
    a_wrong_role_blocks_no_other(&server).await;
    a_damaged_role_blocks_no_other(&server).await;
    a_clock_that_was_behind_causes_no_early_rotation(&server).await;
    a_clock_that_was_ahead_by_less_than_a_period_delays_no_rotation(&server).await;
    a_role_never_rotates_the_user_of_its_connection(&server).await;
    a_password_that_does_not_work_replaces_none(&server).await;
    a_rejected_password_is_replaced(&server).await;
    the_root_password_is_replaced(&server).await;
    failed_rotations_lose_no_root_password(&server).await;
    late_commands_are_undone(&server).await;
}

fn role(user: &str) -> Value {
    json!({"db_name": "db", "username": user, "rotation_period": 100})
}

/// Returns a mount that logs in as a new user with the password `first`.
async fn with_own_user(server: &Server, user: &str) -> Mount {
    server.sql(&format!("CREATE ROLE {user} SUPERUSER LOGIN PASSWORD 'first'")).unwrap();
    Mount::connected(POSTGRESQL, &url_of(server), user, "first").await
}

fn root_password(mount: &Mount) -> String {
    mount.stored("config/db")["details"]["password"].as_str().unwrap().to_owned()
}

async fn a_period_rotates_the_password(server: &Server) {
    let mut mount = Mount::on(server).await;
    mount.refuses("static-roles/app", role("nobody"), "has no user \"nobody\"").await;
    mount.set("static-roles/app", role("app")).await;
    let first = mount.password("app").await;
    mount.wait(99).await;
    let credentials = mount.read("static-creds/app").await.unwrap();
    assert_eq!((&credentials["ttl"], &credentials["password"]), (&json!(1), &json!(first)));
    assert!(server.accepts("app", &first));
    mount.wait(1).await;
    let second = mount.password("app").await;
    assert!(server.accepts("app", &second) && !server.accepts("app", &first));
    mount.refuses("static-roles/app", role("other"), "cannot update static account").await;
    mount.wait(10).await;
    mount.set("static-roles/app", json!({"rotation_period": 500})).await;
    let credentials = mount.read("static-creds/app").await.unwrap();
    assert_eq!((&credentials["ttl"], &credentials["password"]), (&json!(490), &json!(second)));
    mount.set("config/db", json!({"allowed_roles": "other"})).await;
    assert!(failure(mount.read("static-creds/app").await).contains("not an allowed role"));
    mount.send(Operation::Delete, "static-roles/app", Value::Null).await.unwrap();
    assert_eq!(mount.storage.keys(), ["config/db"]);
}

async fn a_damaged_role_blocks_no_other(server: &Server) {
    let mut mount = Mount::on(server).await;
    mount.set("static-roles/app", role("app")).await;
    mount.set("static-roles/other", role("other")).await;
    mount.storage.damage("static-role/app");
    let first = mount.password("other").await;
    mount.wait(100).await;
    assert_ne!(mount.password("other").await, first);
    for path in ["static-roles/app", "static-roles/other"] {
        mount.send(Operation::Delete, path, Value::Null).await.unwrap();
    }
    mount.wait(60).await;
    assert_eq!(mount.storage.keys(), ["config/db"]);
}

async fn a_clock_that_was_ahead_by_less_than_a_period_delays_no_rotation(server: &Server) {
    let mut mount = Mount::on(server).await;
    let mut settings = role("app");
    settings["rotation_period"] = json!(9000);
    mount.set("static-roles/app", settings).await;
    let first = mount.password("app").await;
    mount.now -= Duration::from_secs(4000);
    mount.wait(0).await;
    mount.wait(9000).await;
    assert_ne!(first, mount.password("app").await);
}

async fn a_clock_that_was_behind_causes_no_early_rotation(server: &Server) {
    let mut mount = Mount::on(server).await;
    mount.set("static-roles/app", role("app")).await;
    let first = mount.read("static-creds/app").await.unwrap();
    mount.now -= Duration::from_secs(9000);
    mount.wait(0).await;
    mount.wait(9000).await;
    assert_eq!(mount.read("static-creds/app").await.unwrap(), first);
    mount.wait(100).await;
    assert_ne!(first["password"], mount.password("app").await);
}

async fn schedules_give_the_times(server: &Server) {
    let mut mount = Mount::on(server).await;
    // This is a Friday.
    mount.now = "2027-01-15T08:00:00Z".parse().unwrap();
    mount.set("static-roles/app", role("app")).await;
    for (schedule, next) in [
        ("* * * * *", "2027-01-15T08:01:00Z"),
        ("10/20 7-9 * * ?", "2027-01-15T08:10:00Z"),
        ("0 0 29 FEB *", "2028-02-29T00:00:00Z"),
        ("5 4 20 * mon,wed", "2027-01-18T04:05:00Z"),
        ("0 0 * * SAT", "2027-01-16T00:00:00Z"),
    ] {
        let timing = json!({"rotation_schedule": schedule, "rotation_window": "1h"});
        mount.set("static-roles/app", timing).await;
        let ttl = next.parse::<jiff::Timestamp>().unwrap().as_second() - mount.now.as_second();
        assert_eq!(mount.read("static-creds/app").await.unwrap()["ttl"], ttl, "{schedule}");
    }
    // The server is down during the window, and runs during the next one.
    let first = mount.password("app").await;
    mount.wait(18 * 3600).await;
    assert_eq!(mount.password("app").await, first);
    mount.wait(7 * 24 * 3600 - 5400).await;
    assert_ne!(mount.password("app").await, first);
}

async fn a_wrong_role_blocks_no_other(server: &Server) {
    let mut mount = Mount::on(server).await;
    let wrong = with(&role("other"), json!({"rotation_statements": "nonsense"}));
    mount.write("static-roles/a", wrong).await.unwrap();
    assert!(failure(mount.work().await).contains("syntax error"));
    assert!(failure(mount.read("static-creds/a").await).contains("not finished"));
    mount.set("static-roles/a", json!({"rotation_statements": SET_PASSWORD})).await;
    mount.set("static-roles/b", role("app")).await;
    mount.set("static-roles/a", json!({"credential_config": {"password_policy": "odd"}})).await;
    let (a, b) = (mount.password("a").await, mount.password("b").await);
    mount.wait(100).await;
    assert!(mount.password("a").await == a && mount.password("b").await != b);
    mount.use_charset("xy").await;
    mount.wait(60).await;
    let a = mount.password("a").await;
    assert!(a.len() == 40 && server.accepts("other", &a));
}

async fn a_role_never_rotates_the_user_of_its_connection(server: &Server) {
    let mut mount = with_own_user(server, "former").await;
    mount.set("static-roles/app", role("app")).await;
    let password = mount.password("app").await;
    let as_app = json!({"username": "app", "password": password});
    mount.set("config/db", as_app.clone()).await;
    mount.refuses("rotate-role/app", json!({}), "use rotate-root").await;
    mount.wait(100).await;
    // The connection changes during a rotation.
    mount.set("config/db", json!({"username": "former", "password": "first"})).await;
    mount.write("rotate-role/app", json!({})).await.unwrap();
    mount.write("config/db", as_app).await.unwrap();
    assert!(failure(mount.work().await).contains("use rotate-root"));
    assert!(server.accepts("app", &password));
}

async fn a_password_that_does_not_work_replaces_none(server: &Server) {
    server.sql("CREATE ROLE tried LOGIN").unwrap();
    let mut mount = Mount::on(server).await;
    // Only a superuser may set this variable.
    let url = format!("postgresql://{}/postgres?log_statement=none", server.address());
    mount.set("config/db", json!({"connection_url": url})).await;
    mount.set("static-roles/a", role("tried")).await;
    let first = mount.password("a").await;
    mount.set("static-roles/a", json!({"rotation_statements": "SELECT '{{password}}'"})).await;
    mount.write("rotate-role/a", json!({})).await.unwrap();
    assert!(failure(mount.work().await).contains("the previous one is kept"));
    assert_eq!(mount.password("a").await, first);
    // The password of a user that cannot log in from this server is still rotated.
    server.sql("ALTER ROLE tried NOLOGIN").unwrap();
    mount.set("static-roles/a", json!({"rotation_statements": SET_PASSWORD})).await;
    server.sql("ALTER ROLE tried LOGIN").unwrap();
    assert!(
        server.accepts("tried", &mount.password("a").await) && !server.accepts("tried", &first)
    );
}

async fn a_rejected_password_is_replaced(server: &Server) {
    let mut mount = Mount::on(server).await;
    let check = "SELECT 1 / (strpos('{{password}}', 'x') = 0)::int";
    let checked = with(&role("app"), json!({"rotation_statements": [check, SET_PASSWORD]}));
    mount.use_charset("ab").await;
    mount.set("static-roles/app", checked).await;
    let first = mount.password("app").await;

    mount.use_charset("xy").await;
    mount.now += Duration::from_secs(100);
    assert!(failure(mount.work().await).contains("division by zero"));
    mount.use_charset("cd").await;
    assert!(failure(mount.work().await).contains("division by zero"));
    assert_eq!(mount.password("app").await, first);

    mount.wait(10).await;
    let second = mount.password("app").await;
    assert!(second.contains('c') && server.accepts("app", &second));
}

async fn the_root_password_is_replaced(server: &Server) {
    let mut mount = with_own_user(server, "admin").await;
    mount.use_charset("@/:?#%'\\ a").await;
    mount.set("rotate-root/db", json!({})).await;
    assert!(server.accepts("admin", &root_password(&mount)) && !server.accepts("admin", "first"));
    mount.refuses("config/db", json!({"password": "first"}), "error verifying connection").await;
    mount.set("reset/db", json!({})).await;
    let reloaded = mount.write(&format!("reload/{POSTGRESQL}"), json!({})).await.unwrap();
    assert_eq!(reloaded, json!({"connections": ["db"], "count": 1}));
    mount.role(CREATE_ROLE, "").await;
    mount.user().await;
    mount.set("static-roles/s", role("app")).await;
    mount.set("rotate-role/s", json!({})).await;
    assert!(server.accepts("app", &mount.password("s").await));
    mount.set("config/db", json!({"connection_url": server.url()})).await;
    mount.refuses("rotate-root/db", json!({}), "must log in with {{username}}").await;
    for (folder, name) in [("config", "db"), ("roles", "app"), ("static-roles", "s")] {
        let listed = mount.send(Operation::List, folder, Value::Null).await.unwrap();
        assert_eq!(listed.data.unwrap()["keys"], json!([name]));
        let path = format!("{folder}/{name}");
        assert!(!mount.read(&path).await.unwrap().to_string().contains("canary"));
        mount.send(Operation::Delete, &path, Value::Null).await.unwrap();
        assert_eq!(mount.read(&path).await.unwrap(), Value::Null);
    }
    mount.assert_all_handlers_ran();
}

async fn failed_rotations_lose_no_root_password(server: &Server) {
    let mut mount = with_own_user(server, "keeper").await;
    // The database has the new password, but the commit is lost.
    mount.write("rotate-root/db", json!({})).await.unwrap();
    let uncommitted = mount.storage.fork();
    mount.work().await.unwrap();
    mount.storage = uncommitted;
    // More rotations fail than the connection remembers passwords.
    mount.write("config/db", json!({"root_rotation_statements": "SELECT 1"})).await.unwrap();
    for _ in 0..6 {
        mount.write("rotate-root/db", json!({})).await.unwrap();
    }
    assert!(failure(mount.work().await).contains("the previous one is kept"));
    mount.set("config/db", json!({"root_rotation_statements": SET_PASSWORD})).await;
    assert!(server.accepts("keeper", &root_password(&mount)));
    // A script writes its outdated password again.
    let outdated = json!({"password": "first", "verify_connection": false});
    for url in [url_of(server), url_of(server) + "?sslmode=disable"] {
        mount.set("config/db", with(&outdated, json!({"connection_url": url}))).await;
        mount.set("reset/db", json!({})).await;
    }
    // Another server does not get the passwords of this one.
    let moved = json!({"connection_url": "host=127.0.0.1 port=0"});
    mount.set("config/db", with(&outdated, moved)).await;
    assert_eq!(mount.stored("config/db")["sent_passwords"], json!([]));
}

/// Checks the second run of a task after a failover.
async fn late_commands_are_undone(server: &Server) {
    let mut mount = with_own_user(server, "late").await;
    mount.set("static-roles/app", role("app")).await;
    mount.set("rotate-root/db", json!({})).await;
    let (root, app) = (root_password(&mount), mount.password("app").await);
    mount.write("rotate-root/db", json!({})).await.unwrap();
    mount.write("rotate-role/app", json!({})).await.unwrap();
    let mut tasks = mount.storage.entries();
    tasks.retain(|key, _| key.starts_with(INTENTS));
    mount.work().await.unwrap();
    server
        .sql(&format!("ALTER ROLE late PASSWORD '{root}'; ALTER ROLE app PASSWORD '{app}'"))
        .unwrap();
    mount.backend.close().await;
    tasks.into_iter().for_each(|(key, task)| mount.storage.put(&key, task).unwrap());
    mount.work().await.unwrap();
    assert!(root_password(&mount) != root && server.accepts("late", &root_password(&mount)));
    assert!(server.accepts("app", &mount.password("app").await));
}
