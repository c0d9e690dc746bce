//! Tests of intents with an engine that creates and drops users of a database, which is another
//! system.

use std::{sync::atomic::Ordering::SeqCst, time::Duration};

use access::Lease;
use logical::{Code, INTENTS, LOCAL, Operation, Wrap, WrapFormat};
use serde_json::json;

pub(super) use self::engine::Database;
pub(crate) use self::engine::kind;
use crate::tests::server::{Server, TestRequest};

mod closing;
mod conditions;
mod dr_wait;
mod drills;
mod engine;
mod handlers;
mod hanging;
mod hold;
mod moves;
mod namespaces;
mod prefixes;
mod space;
mod undo_window;

async fn wait_until(done: impl AsyncFn() -> bool) {
    testkit::poll::until("the work is done", done).await;
}

async fn wait_for_empty(server: &Server, folder: &str) {
    wait_until(async || server.names(folder).await.is_empty()).await;
}

async fn disable(server: &Server) {
    server.send(TestRequest::new(Operation::Delete, "sys/mounts/db")).await.unwrap();
}

/// Creates leases whose revocation calls the database at `db/`, and returns their IDs.
async fn open_sessions(server: &Server, token: &str, count: usize) -> Vec<String> {
    let request = TestRequest { token, ..TestRequest::new(Operation::Read, "db/session") };
    let mut ids = Vec::new();
    for _ in 0..count {
        ids.push(server.send(request.clone()).await.unwrap().lease_id);
    }
    ids
}

async fn lease(server: &Server, id: &str) -> Lease {
    let (active, namespace) = (server.active(), server.namespace());
    let transaction = active.begin();
    let view = namespace.view(&transaction);
    namespace.access.leases.lookup(&view, id, active.clock.now()).await.unwrap()
}

/// Returns the leases of users, without those of wrapping tokens.
async fn user_leases(server: &Server) -> Vec<Lease> {
    let (active, mut leases) = (server.active(), Vec::new());
    for name in server.names("sys/expire/id/db/creds/app/").await {
        let record = active.barrier.get(&format!("sys/expire/id/db/creds/app/{name}")).await;
        leases.extend(record.unwrap().map(|it| serde_json::from_slice::<Lease>(&it).unwrap()));
    }
    leases.retain(|lease| !lease.mount.is_empty());
    leases
}

/// Returns the lifetime of the only lease of a user, in seconds.
async fn user_lifetime(server: &Server) -> i64 {
    let [lease] = &user_leases(server).await[..] else { panic!("not exactly one lease") };
    lease.expires.duration_since(lease.issued).as_secs()
}

/// Returns the storage prefix of the mount at `db/`, and the folder of its local intents.
fn folders(server: &Server) -> (String, String) {
    let prefix = server.namespace().mounts.at("db").unwrap().data_prefix().to_owned();
    let intents = format!("{INTENTS}{LOCAL}{prefix}");
    (prefix, intents)
}

/// Returns a request that creates a user.
pub(super) fn create_user<'a>() -> TestRequest<'a> {
    TestRequest::new(Operation::Read, "db/creds/app")
}

#[tokio::test]
async fn database_users_are_created_and_dropped() {
    let server = Server::start().await;
    let database = Database::mount(&server).await;
    let (prefix, intents) = folders(&server);
    // The user exists when the client gets the response.
    let user = server.send(create_user()).await.unwrap().data.unwrap()["user"].clone();
    assert!(database.users.lock().contains(user.as_str().unwrap()));
    assert!(server.names(&intents).await.is_empty());
    // The server crashes after it has created a user, but before the intent is removed.
    server.storage.reject_batch(2);
    server.storage.disconnect_after_fault();
    server.check(create_user(), Err(Code::Unconfirmed)).await;
    assert_eq!(database.users.lock().len(), 2);
    server.storage.reconnect();
    let server = server.with_node(Server::node(server.storage.clone()).await);
    server.unseal().await.unwrap();
    wait_until(async || server.names(&intents).await.is_empty()).await;
    assert_eq!(database.users.lock().len(), 2);
    // All users are revoked while the database is unreachable.
    database.is_away.store(true, SeqCst);
    server.check(create_user(), Err(Code::Unconfirmed)).await;
    server.write("sys/leases/revoke-prefix/db", json!({})).await;
    assert_eq!(server.names(&intents).await.len(), 3);
    database.is_away.store(false, SeqCst);
    wait_until(async || server.names(&intents).await.is_empty()).await;
    assert!(database.users.lock().is_empty());
    // The mount has more leases than one transaction can revoke. It is removed, and another engine
    // is mounted at its path.
    for _ in 0..150 {
        server.send(create_user()).await.unwrap();
    }
    server.send(TestRequest::new(Operation::Delete, "sys/mounts/db")).await.unwrap();
    server.write("sys/mounts/db", json!({"type": "kv"})).await;
    database.wait_for_users(0).await;
    for folder in ["core/purge/", "core/removed/", &intents, &prefix, LOCAL] {
        wait_until(async || server.names(folder).await.is_empty()).await;
    }
}

/// Checks revocations with the limit of the storage `consul`: 32 checks and 32 writes.
#[tokio::test]
async fn many_leases_are_revoked_in_small_batches() {
    let server = Server::start().await;
    server.storage.limit_batches(32);
    let server = server.with_node(Server::node(server.storage.clone()).await);
    server.unseal().await.unwrap();
    let database = Database::mount(&server).await;
    for (path, sync) in [
        ("sys/leases/revoke-prefix/db", true),
        ("sys/leases/revoke-prefix/db", false),
        ("sys/leases/revoke-force/db", true),
        ("auth/token/revoke-self", true),
    ] {
        let token = server.token(json!({})).await;
        for _ in 0..40 {
            server.send(TestRequest { token: &token, ..create_user() }).await.unwrap();
        }
        let data = if sync { json!({}) } else { json!({"sync": false}) };
        let revoke = TestRequest { token: &token, ..TestRequest::new(Operation::Update, path) };
        server.send(revoke.with(data)).await.unwrap();
        database.wait_for_users(0).await;
        wait_for_empty(&server, "sys/expire/id/db/").await;
    }
}

/// Checks that a committed request is not run again when the intent that it waits for has a
/// conflict.
#[tokio::test]
async fn a_conflict_in_an_awaited_intent_does_not_repeat_the_request() {
    let server = Server::start().await;
    let database = Database::mount(&server).await;
    let (_, intents) = folders(&server);
    server.stop_workers();
    database.has_conflicts.store(true, SeqCst);
    server.check(create_user(), Err(Code::Unconfirmed)).await;
    assert_eq!((database.count("create_user"), user_leases(&server).await.len()), (1, 1));
    assert!(server.names(&intents).await.is_empty());
}

#[tokio::test]
async fn the_lease_of_a_secret_that_nobody_has_received_is_revoked() {
    let wrap = Wrap { ttl: Duration::from_secs(600), format: WrapFormat::Jwt };
    for wrap in [None, Some(wrap)] {
        let server = Server::start().await;
        let database = Database::mount(&server).await;
        let request = TestRequest { wrap, ..create_user() };
        server.send(request.clone()).await.unwrap();
        database.is_away.store(true, SeqCst);
        let error = server.send(request).await.unwrap_err();
        assert!(error.public.ends_with("request a new secret: the database does not answer"));
        database.is_away.store(false, SeqCst);
        wait_until(async || user_leases(&server).await.len() == 1).await;
        wait_for_empty(&server, INTENTS).await;
        assert_eq!((user_lifetime(&server).await, database.users.lock().len()), (2_764_800, 1));
    }
}

/// Checks that a dropped database user is dropped again if a delayed call from a crashed server
/// recreates it. The next server carries out the intent a second time.
#[tokio::test]
async fn a_late_call_of_the_previous_activation_is_undone() {
    let server = Server::start().await;
    let database = Database::mount(&server).await;
    let (_, intents) = folders(&server);
    database.ignore_next_call();
    tokio::select! {
        _ = server.send(create_user()) => panic!("the database has answered"),
        () = database.is_called.notified() => {}
    }
    server.stop_workers();
    let server = server.with_node(Server::node(server.storage.clone()).await);
    server.unseal().await.unwrap();
    database.wait_for_users(1).await;
    // Nobody has received the secret, so its lease ends soon.
    assert_eq!(user_lifetime(&server).await, 120);
    let user = database.users.lock().first().cloned().unwrap();
    server.write("sys/leases/revoke-prefix/db", json!({})).await;
    database.wait_for_users(0).await;
    assert_eq!(server.names(&intents).await, [user.as_str()]);
    database.users.lock().insert(user);
    wait_until(async || server.names(&intents).await.is_empty()).await;
    assert!(database.users.lock().is_empty());
}
