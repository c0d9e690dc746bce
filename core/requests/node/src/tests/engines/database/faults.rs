//! Kills or deposes the server at each step of each change of a database.

use std::{sync::Arc, time::Duration};

use futures_util::future::join_all;
use logical::INTENTS;
use serde_json::json;
use storage::InmemLock;

use super::{CREATE, Database, Tenant};
use crate::{
    Lock,
    tests::{
        READ, WRITE,
        server::{Server, TestRequest},
        site::{Site, until},
    },
};

const LEASES: &str = "sys/expire/id/db/creds/app/";

#[derive(Clone, Copy, Debug, PartialEq)]
enum Change {
    CreateUser,
    DropUser,
    CreateStaticRole,
    RotateRole,
    RotateRoot,
}

/// The moment of a crash. Each change has a commit, a command for the database and a second commit.
#[derive(Clone, Copy, Debug)]
enum Crash {
    BeforeFirstCommit,
    AfterFirstCommit,
    AfterCommand,
}

#[tokio::test]
async fn no_fault_loses_a_user_or_a_password() {
    use Change::{CreateStaticRole, CreateUser, DropUser, RotateRole, RotateRoot};
    if testkit::system::lacks("postgres") {
        return;
    }
    let database = &Database::start();
    // The cases run at the same time, because each waits for the second run of its tasks.
    let changes = [CreateUser, DropUser, CreateStaticRole, RotateRole, RotateRoot].into_iter();
    let crashes = [Crash::BeforeFirstCommit, Crash::AfterFirstCommit, Crash::AfterCommand];
    join_all(changes.flat_map(|change| crashes.map(|crash| kill(database, change, crash)))).await;
    let deposed = [CreateUser, RotateRole, RotateRoot].into_iter();
    let deposed = join_all(deposed.map(|change| depose(database, change)));
    tokio::join!(deposed, a_slow_revocation_succeeds(database));
}

/// Checks that a real database has more time than the 3 s of a simulated one.
async fn a_slow_revocation_succeeds(database: &Database) {
    let server = Server::start().await;
    let tenant = Tenant::mount(&server, database).await;
    let slow = r#"SELECT pg_sleep(3.1); DROP ROLE "{{name}}""#;
    server.write("db/roles/app", json!({"revocation_statements": slow})).await;
    server.send(prepare(&server, &tenant, Change::DropUser).await).await.unwrap();
    assert!(tenant.users().await.is_empty());
}

/// Prepares a change, and returns its request.
async fn prepare(server: &Server, tenant: &Tenant<'_>, change: Change) -> TestRequest<'static> {
    let creds = TestRequest::new(READ, "db/creds/app");
    match change {
        Change::CreateUser => creds,
        Change::DropUser => {
            let lease = server.send(creds).await.unwrap().lease_id;
            TestRequest::new(WRITE, "sys/leases/revoke")
                .with(json!({"lease_id": lease, "sync": true}))
        }
        Change::CreateStaticRole => {
            TestRequest::new(WRITE, "db/static-roles/s").with(tenant.static_role())
        }
        Change::RotateRole => {
            server.write("db/static-roles/s", tenant.static_role()).await;
            TestRequest::new(WRITE, "db/rotate-role/s")
        }
        Change::RotateRoot => TestRequest::new(WRITE, "db/rotate-root/main"),
    }
}

async fn kill(database: &Database, change: Change, crash: Crash) {
    let mut site = Site::start("node").await;
    let tenant = Tenant::mount(&site, database).await;
    let request = prepare(&site, &tenant, change).await;
    site.storage.disconnect_after_fault();
    match crash {
        Crash::BeforeFirstCommit => site.storage.reject_batch(1),
        Crash::AfterFirstCommit => site.storage.time_out_next(),
        Crash::AfterCommand => site.storage.reject_batch(2),
    }
    let answer = site.send(request).await.map(drop);
    println!("{change:?} {crash:?}: {answer:?}");
    until("the fault has happened", async || !site.storage.will_reject_batch()).await;
    site.restart().await;
    let expected = match (change, crash) {
        (Change::DropUser, _) | (Change::CreateUser, Crash::BeforeFirstCommit) => 0,
        (change, _) => usize::from(change == Change::CreateUser),
    };
    assert_eq!(check(&site, &tenant).await, expected, "{change:?} {crash:?}");
}

/// Deposes the node while the database runs its command. The command commits afterwards.
async fn depose(database: &Database, change: Change) {
    let lock = InmemLock::default();
    let lock = || Lock::new(Arc::new(lock.clone()), Duration::from_secs(120));
    let first = Site::start_with("cluster", false, Some(lock())).await;
    let second = first.second_node(lock()).await;
    let tenant = Tenant::mount(&first, database).await;
    let request = prepare(&first, &tenant, change).await;
    // The command waits for a role with the name of the tenant's database.
    let gate = format!("{}db", tenant.prefix);
    let late = |statement: &str| {
        format!(
            "DO $$ BEGIN WHILE NOT EXISTS (SELECT FROM pg_roles WHERE rolname = '{gate}') LOOP \
             PERFORM pg_sleep(0.02); END LOOP; END $$; {statement}; COMMIT"
        )
    };
    let set = late(r#"ALTER ROLE "{{name}}" PASSWORD '{{password}}'"#);
    first.write("db/config/main", json!({"root_rotation_statements": set})).await;
    first.write("db/roles/app", json!({"creation_statements": late(CREATE)})).await;
    if change == Change::RotateRole {
        first.write("db/static-roles/s", json!({"rotation_statements": set})).await;
    }
    let waiting = format!(
        "SELECT 1 FROM pg_stat_activity WHERE datname = '{gate}' AND wait_event = 'PgSleep'"
    );
    let (answer, ()) = tokio::join!(first.send(request), async {
        until("the command runs", async || !database.sql(&waiting).await.is_empty()).await;
        first.write("sys/step-down", json!({})).await;
    });
    assert!(answer.is_err());
    first.kill().await;
    second.until_active().await;
    database.sql(&format!("CREATE ROLE {gate}")).await;
    let users = check(&second, &tenant).await;
    assert!(users <= usize::from(change == Change::CreateUser));
}

/// Checks that each user has a lease, and that the server knows all passwords. Returns the number
/// of users that it has found.
async fn check(server: &Server, tenant: &Tenant<'_>) -> usize {
    let has_no_tasks = async || server.names(INTENTS).await.is_empty();
    until("the tasks are done", has_no_tasks).await;
    let (users, leases) = (tenant.users().await, server.names(LEASES).await);
    assert!(users.len() <= leases.len(), "{users:?} {leases:?}");
    for id in leases {
        let lease = json!({"lease_id": format!("db/creds/app/{id}"), "sync": true});
        server.write("sys/leases/revoke", lease).await;
    }
    assert!(tenant.users().await.is_empty());
    server.write("db/reset/main", json!({})).await;
    if !server.read("db/static-roles/s").await.is_null() {
        assert!(tenant.accepts(&server.read("db/static-creds/s").await).await);
    }
    users.len()
}
