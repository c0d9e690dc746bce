//! Tests of the leases, tasks and deletion of namespaces, also after a restart.

use std::sync::{Arc, atomic::Ordering::SeqCst};

use access::{LeaseId, LeaseState};
use activation::{
    OpenIntent,
    background::{Work, maintain_mounts_once},
};
use jiff::SignedDuration;
use logical::{Code, Error, INTENTS, NAMESPACES, Operation};
use serde_json::json;
use supervision::health;
use sys::{Fault, NAMESPACE_DELETIONS, NAMESPACE_RECORDS};
use tokio::time::Instant;

use crate::tests::{
    database::{Database, wait_for_empty, wait_until},
    server::{Server, TestRequest},
};

/// Creates the namespace `team` with a database at `db/`. Returns its UUID and the database.
async fn team(server: &Server) -> (String, Arc<Database>) {
    server.write("sys/namespaces/team", json!({})).await;
    let database = Database::mount_in(server, "team/", "db").await;
    (server.names(NAMESPACE_RECORDS).await.remove(0), database)
}

fn create_user(token: &str) -> TestRequest<'_> {
    TestRequest { token, ..TestRequest::new(Operation::Read, "team/db/creds/app") }
}

async fn delete_team(server: &Server) {
    server.send(TestRequest::new(Operation::Delete, "sys/namespaces/team")).await.unwrap();
}

fn force_deletion() -> TestRequest<'static> {
    TestRequest::new(Operation::Delete, "sys/namespaces/team/force")
}

async fn restart(server: &Server) -> Server {
    server.node.seal().await.unwrap();
    let server = server.with_node(Server::node(server.storage.clone()).await);
    server.unseal().await.unwrap();
    server
}

#[tokio::test]
async fn leases_in_a_namespace_end_with_the_token_of_an_ancestor() {
    let server = Server::start().await;
    let (uuid, database) = team(&server).await;
    let (service, other) = (server.token(json!({})).await, server.token(json!({})).await);
    let policy = r#"path "team/db/*" { capabilities = ["read"] }"#;
    server.write("sys/policies/acl/db", json!({ "policy": policy })).await;
    let create = TestRequest::new(Operation::Update, "auth/token/create");
    let create = TestRequest { token: &service, ..create };
    let batch = server.send(create.with(json!({"type": "batch", "policies": ["db"]}))).await;
    let batch = batch.unwrap().auth.unwrap().client_token;
    for token in [&service, batch.expose(), &other] {
        server.send(create_user(token)).await.unwrap();
    }
    assert_eq!(database.users.lock().len(), 3);
    let write = TestRequest::new(Operation::Update, "team/cubbyhole/a").with(json!({"k": "v"}));
    server.send(TestRequest { token: &service, ..write }).await.unwrap();
    let engines = format!("{NAMESPACES}{uuid}/logical/");
    assert_eq!(server.names(&engines).await.len(), 1);
    server.write("auth/token/revoke", json!({ "token": service })).await;
    database.wait_for_users(1).await;
    wait_for_empty(&server, &engines).await;
    server.send(create_user(&other)).await.unwrap();
}

#[tokio::test]
async fn a_namespace_is_loaded_after_the_activation_and_works_without_requests() {
    let server = Server::start().await;
    let (uuid, database) = team(&server).await;
    server.send(create_user("")).await.unwrap();
    server.stop_workers();
    // This task stays undone, and this lease expires while nothing revokes it.
    database.is_away.store(true, SeqCst);
    let admin = TestRequest::new(Operation::Update, "team/db/admin");
    server.check(admin, Err(Code::Unconfirmed)).await;
    let user = database.users.lock().first().cloned().unwrap();
    server.write("team/sys/leases/revoke-prefix/db", json!({"sync": false})).await;
    database.is_away.store(false, SeqCst);
    server.storage.block_at(&format!("{uuid}/sys/token/salt"));
    let server = restart(&server).await;
    server.storage.call_blocked().await;
    server.write("sys/mounts/kv", json!({"type": "kv"})).await;
    assert_eq!(server.active().namespaces.loaded().len(), 1);
    server.storage.unblock();
    wait_until(async || database.users.lock().contains("admin")).await;
    wait_until(async || !database.users.lock().contains(&user)).await;
    let before = database.count("periodic");
    maintain_mounts_once(&server.active()).await;
    assert!(database.count("periodic") > before);
}

#[tokio::test]
async fn a_deletion_revokes_the_leases_first_and_survives_a_restart() {
    let server = Server::start().await;
    server.storage.limit_batches(32);
    let server = restart(&server).await;
    let (uuid, database) = team(&server).await;
    for _ in 0..40 {
        server.send(create_user("")).await.unwrap();
        server.write("team/auth/token/create", json!({})).await;
    }
    database.is_away.store(true, SeqCst);
    delete_team(&server).await;
    let folder = format!("{NAMESPACES}{uuid}/");
    wait_for_empty(&server, &format!("{folder}sys/expire/id/")).await;
    assert!(!server.names(&format!("{folder}{INTENTS}")).await.is_empty());
    assert_eq!(database.users.lock().len(), 40);
    let server = restart(&server).await;
    server.write("sys/namespaces/team", json!({})).await;
    server.check(create_user(""), Err(Code::UnsupportedPath)).await;
    database.is_away.store(false, SeqCst);
    database.wait_for_users(0).await;
    wait_for_empty(&server, NAMESPACE_DELETIONS).await;
    assert!(server.names(&folder).await.is_empty());
    assert!(server.active().namespaces.if_loaded(&uuid).is_none());
    assert_eq!(server.names(NAMESPACE_RECORDS).await.len(), 1);
}

#[tokio::test]
async fn a_deletion_keeps_failing_work_until_it_is_forced() {
    let server = Server::start().await;
    let (uuid, database) = team(&server).await;
    server.send(create_user("")).await.unwrap();
    database.is_away.store(true, SeqCst);
    server.check(force_deletion(), Err(Code::InvalidRequest)).await;
    delete_team(&server).await;
    wait_for_empty(&server, &format!("{NAMESPACES}{uuid}/sys/expire/id/")).await;
    let (active, root) = (server.active(), server.namespace());
    let key = format!("{NAMESPACE_DELETIONS}{uuid}");
    let open = OpenIntent { at: Instant::now(), key, failures: 0, is_inherited: false };
    let later = active.clock.now() + SignedDuration::from_hours(1000);
    Work::Resume(&open).run(&active, &root, later).await.unwrap();
    assert_eq!(server.names(NAMESPACE_RECORDS).await.len(), 1);

    // A new namespace with the same name stays.
    server.write("sys/namespaces/team", json!({})).await;
    server.send(force_deletion()).await.unwrap();
    wait_for_empty(&server, NAMESPACE_DELETIONS).await;
    assert!(server.names(&format!("{NAMESPACES}{uuid}/")).await.is_empty());
    assert_eq!(server.read("sys/namespaces/team").await["path"], "team/");
}

#[tokio::test]
async fn a_deletion_repeats_a_failed_revocation_and_forces_it_only_on_request() {
    let server = Server::start().await;
    let (uuid, _) = team(&server).await;
    server.stop_workers();
    let session = server.send(TestRequest::new(Operation::Read, "team/db/session")).await;
    let id = LeaseId::from(session.unwrap().lease_id);
    delete_team(&server).await;
    let (active, root) = (server.active(), server.namespace());
    let team = active.namespaces.if_loaded(&uuid).unwrap();
    let key = format!("{NAMESPACE_DELETIONS}{uuid}");
    let open = OpenIntent { at: Instant::now(), key, failures: 0, is_inherited: false };
    let error = Error::new(Code::Upstream, "the database does not answer");
    for (hours, state) in [(0, LeaseState::Live), (25, LeaseState::Live), (26, LeaseState::Forced)]
    {
        if state == LeaseState::Forced {
            server.send(force_deletion()).await.unwrap();
        }
        let now = active.clock.now() + SignedDuration::from_hours(hours);
        Work::Resume(&open).run(&active, &root, now).await.unwrap();
        let transaction = active.begin();
        let lease = team.access.leases.lookup(&team.view(&transaction), &id, now).await;
        assert_eq!(lease.unwrap().state, state);
        for _ in 0..6 {
            Work::Failed(&id, &error).run(&active, &team, now).await.unwrap();
        }
    }
    Work::Resume(&open).run(&active, &root, active.clock.now()).await.unwrap();
    assert!(server.names(NAMESPACE_RECORDS).await.is_empty());
}

#[tokio::test]
async fn a_waiting_deletion_is_reported_and_a_forced_one_needs_no_retries() {
    let server = Server::start().await;
    server.storage.limit_batches(32);
    let server = restart(&server).await;
    let (uuid, database) = team(&server).await;
    for _ in 0..40 {
        server.send(TestRequest::new(Operation::Read, "team/db/session")).await.unwrap();
    }
    database.is_away.store(true, SeqCst);
    delete_team(&server).await;
    assert_eq!(health::conditions(&server.node.facts), []);

    let (active, root) = (server.active(), server.namespace());
    let key = format!("{NAMESPACE_DELETIONS}{uuid}");
    let open = OpenIntent { at: Instant::now(), key, failures: 6, is_inherited: false };
    wait_until(async || {
        Work::Resume(&open).run(&active, &root, active.clock.now()).await.unwrap();
        !health::conditions(&server.node.facts).is_empty()
    })
    .await;
    let finding = health::conditions(&server.node.facts).remove(0);
    assert!(finding.is(Fault::NAMESPACE_DELETION), "{finding:?}");
    assert_eq!(finding.subject, "Namespace team/");

    // The retries of a lease would take five minutes.
    server.send(force_deletion()).await.unwrap();
    wait_for_empty(&server, NAMESPACE_DELETIONS).await;
    assert!(server.names(&format!("{NAMESPACES}{uuid}/")).await.is_empty());
    assert_eq!(health::conditions(&server.node.facts), []);
}

#[tokio::test]
async fn a_running_request_writes_nothing_behind_a_deletion() {
    let server = Server::start().await;
    team(&server).await;
    for (path, blocked) in [("team/db/slow", "/counter"), ("team/sys/namespaces/a", "-names/a")] {
        server.storage.block_at(blocked);
        let request = server.send(TestRequest::new(Operation::Update, path));
        let (result, ()) = tokio::join!(request, async {
            server.storage.call_blocked().await;
            delete_team(&server).await;
            server.storage.unblock();
        });
        // A request that finds half of the data deleted has conflicts.
        assert!(matches!(result.unwrap_err().code, Code::NotFound | Code::Unavailable));
        wait_for_empty(&server, NAMESPACE_DELETIONS).await;
        assert!(server.names(NAMESPACES).await.is_empty());
        team(&server).await;
    }
}
