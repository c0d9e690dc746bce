//! Tests of intents with an engine that creates and drops users of a database, which is another
//! system.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst},
    },
    time::Duration,
};

use async_trait::async_trait;
use bytes::Bytes;
use logical::{
    Backend, BackgroundCall, Call, Code, Data, Error, INTENTS, LeaseCall, LeaseTerms, Operation,
    Response, Result,
};
use mount::{BackendType, MountClass, MountRecord};
use parking_lot::Mutex;
use serde_json::json;
use tokio::{sync::Notify, time::sleep};

use crate::tests::server::{Server, TestRequest};

/// The simulated databases, by the UUID of their mount. All nodes of a cluster share a mount's
/// database.
static DATABASES: Mutex<BTreeMap<String, Arc<Database>>> = Mutex::new(BTreeMap::new());

/// A simulated database outside the server.
#[derive(Default)]
pub(super) struct Database {
    pub(super) users: Mutex<BTreeSet<String>>,
    /// The simulated database is unreachable.
    is_away: AtomicBool,
    /// Whether each attempt to carry out a database intent ends with a conflict, as if another
    /// request had changed data that the attempt has read.
    has_conflicts: AtomicBool,
    /// Number of further database calls that are never answered.
    unanswered: AtomicUsize,
    /// Notified by a database call that is never answered.
    pub(super) is_called: Notify,
}

struct Engine {
    database: Arc<Database>,
}

pub(crate) fn kind() -> BackendType {
    BackendType::new("database", MountClass::Secret, "v1", Box::new(open))
}

fn open(record: &MountRecord) -> Result<Arc<dyn Backend>> {
    let database = DATABASES.lock().entry(record.uuid.clone()).or_default().clone();
    Ok(Arc::new(Engine { database }))
}

impl Database {
    /// Mounts the test database engine at `db/` and returns its database.
    pub(super) async fn mount(server: &Server) -> Arc<Self> {
        server.write("sys/mounts/db", json!({"type": "database"})).await;
        let uuid = server.namespace().mounts.at("db").unwrap().record.uuid.clone();
        DATABASES.lock()[&uuid].clone()
    }

    /// Makes the simulated database leave the next call unanswered.
    pub(super) fn ignore_next_call(&self) {
        self.unanswered.store(1, SeqCst);
    }

    /// Waits until the simulated database has this number of users.
    pub(super) async fn wait_for_users(&self, count: usize) {
        wait_until(async || self.users.lock().len() == count).await;
    }
}

#[async_trait]
impl Backend for Engine {
    async fn handle(&self, call: Call<'_>) -> Result<Response> {
        let user = crypto::random::uuid();
        call.view.add_intent(&user, Bytes::from(format!("create {user}")))?;
        let data = Data::from_iter([("user".to_owned(), user.as_str().into())]);
        let lease = LeaseTerms { internal: Some(data.clone()), ..LeaseTerms::default() };
        Ok(Response { lease: Some(lease), awaited_intent: Some(user), ..Response::data(data) })
    }

    /// Adds an intent that drops the lease's database user. It has the same name as the intent that
    /// creates the user, so it replaces a pending creation.
    async fn revoke(&self, call: LeaseCall<'_>) -> Result<()> {
        let user = call.internal["user"].as_str().unwrap();
        call.view.add_intent(user, Bytes::from(format!("drop {user}")))
    }

    async fn resume(&self, work: &[u8], _call: BackgroundCall<'_>) -> Result<()> {
        let database = &self.database;
        if database.is_away.load(SeqCst) {
            return Err(Error::new(Code::Upstream, "the database does not answer"));
        }
        if database.has_conflicts.load(SeqCst) {
            return Err(mount::conflict());
        }
        let fewer = |count: usize| count.checked_sub(1);
        if database.unanswered.fetch_update(SeqCst, SeqCst, fewer).is_ok() {
            database.is_called.notify_one();
            std::future::pending::<()>().await;
        }
        let mut users = database.users.lock();
        match std::str::from_utf8(work).unwrap().split_once(' ').unwrap() {
            ("create", user) => users.insert(user.to_owned()),
            (_, user) => users.remove(user),
        };
        Ok(())
    }
}

async fn wait_until(done: impl AsyncFn() -> bool) {
    for _ in 0..1000 {
        if done().await {
            return;
        }
        sleep(Duration::from_millis(10)).await;
    }
    panic!("the work is not done");
}

/// Returns the storage prefix of the mount at `db/`, and the folder of its intents.
fn folders(server: &Server) -> (String, String) {
    let prefix = server.namespace().mounts.at("db").unwrap().data_prefix().to_owned();
    let intents = format!("{INTENTS}{prefix}");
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
    for folder in ["core/purge/", "core/removed/", &intents, &prefix] {
        wait_until(async || server.names(folder).await.is_empty()).await;
    }
}

/// Checks that a committed request is not run again when the intent that it waits for has a
/// conflict.
#[tokio::test]
async fn a_conflict_in_an_awaited_intent_does_not_repeat_the_request() {
    let server = Server::start().await;
    let database = Database::mount(&server).await;
    let (_, intents) = folders(&server);
    database.has_conflicts.store(true, SeqCst);
    server.check(create_user(), Err(Code::Unconfirmed)).await;
    assert_eq!(server.names(&intents).await.len(), 1);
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
    let user = database.users.lock().first().cloned().unwrap();
    server.write("sys/leases/revoke-prefix/db", json!({})).await;
    database.wait_for_users(0).await;
    assert_eq!(server.names(&intents).await, [user.as_str()]);
    database.users.lock().insert(user);
    wait_until(async || server.names(&intents).await.is_empty()).await;
    assert!(database.users.lock().is_empty());
}
