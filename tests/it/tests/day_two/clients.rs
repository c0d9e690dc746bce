//! Clients that create and end secrets, tokens and database users, and record what was acknowledged.
//!
//! Each item is created once and ended once, and ending it again does no harm. So the outcome of a
//! failed request, or of a lost commit, is made certain by ending the item again.

use std::{
    collections::BTreeSet,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
    thread::{self, Thread},
    time::{Duration, Instant},
};

use client::{ApiRequest, Client, Token};
use conformance::Random;
use serde_json::{Value, json};
use testkit::postgresql;

use super::{
    in_parallel,
    node::{call, send, string},
    require,
    site::Site,
    until,
};

/// Lifetime of tokens and leases. It exceeds all jumps of a clock.
pub(super) const TTL: &str = "8760h";
/// Number of live items of a kind at which a client always ends one.
const LIVE_MAX: usize = 30;
/// Number of items of a kind that are checked after a step although they have not changed.
const SAMPLE: usize = 5;
/// The path of the static role, and the parameter that makes it rotate all the time.
pub(super) const STATIC_ROLE: &str = "database/static-roles/billing";
pub(super) const OFTEN: &str = "rotation_period=5s";

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum ItemKind {
    Secret,
    Token,
    DatabaseUser,
}

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum State {
    Live,
    Ended,
    Unknown,
}

#[derive(Debug)]
struct Item {
    /// The name of the secret, the token, or the ID of the lease.
    id: String,
    /// The `data` of the response that has created the item.
    data: Value,
    state: State,
    created: Instant,
    changed: Instant,
    is_verified: bool,
}

/// The items of one client. The client holds its lock during each request.
struct Book {
    kind: ItemKind,
    items: Vec<Item>,
    random: Random,
    /// Number of acknowledged requests.
    successes: u64,
    last_error: String,
}

struct Shared {
    books: [Mutex<Book>; 3],
    targets: Mutex<Vec<Client>>,
    is_stopped: AtomicBool,
}

/// One client for each kind of item. They stop on drop.
pub(super) struct Clients {
    shared: Arc<Shared>,
    threads: Vec<Thread>,
}

/// Creates the mounts and the database users that the clients need.
pub(super) fn prepare(site: &Site, database: &postgresql::Server) {
    let users = "CREATE ROLE admin SUPERUSER LOGIN PASSWORD 'first'; CREATE ROLE billing LOGIN";
    database.sql(users).unwrap();
    let client = site.nodes[site.active()].client(&site.token);
    for (path, body) in [
        ("sys/mounts/kv", json!({"type": "kv", "options": {"version": "2"}})),
        ("sys/mounts/probe", json!({"type": "kv"})),
        ("sys/mounts/database", json!({"type": "database", "config": {"max_lease_ttl": TTL}})),
        ("sys/auth/token/tune", json!({"max_lease_ttl": TTL})),
        ("database/config/shop", connection(database, "admin")),
        ("database/roles/app", dynamic_role()),
        ("kv/data/kept", json!({"data": {"is": "kept"}})),
        ("probe/kept", json!({"is": "kept"})),
        ("cubbyhole/kept", json!({"is": "kept"})),
    ] {
        until(|| call(&client, &ApiRequest::put(path, body.clone())));
    }
    site.insist(&["write", STATIC_ROLE, "db_name=shop", "username=billing", OFTEN]);
}

/// Returns the settings of a database connection for a user that has its first password.
pub(super) fn connection(database: &postgresql::Server, user: &str) -> Value {
    let address = database.address();
    let url = format!("postgresql://{{{{username}}}}:{{{{password}}}}@{address}/postgres");
    json!({
        "plugin_name": "postgresql-database-plugin", "connection_url": url,
        "username": user, "password": "first", "allowed_roles": "*",
    })
}

/// Returns the settings of a role that creates database users.
pub(super) fn dynamic_role() -> Value {
    let create =
        r#"CREATE ROLE "{{name}}" LOGIN PASSWORD '{{password}}' VALID UNTIL '{{expiration}}'"#;
    json!({"db_name": "shop", "default_ttl": TTL, "creation_statements": create})
}

impl Clients {
    pub(super) fn start(targets: Vec<Client>, seed: u64) -> Self {
        let books = [ItemKind::Secret, ItemKind::Token, ItemKind::DatabaseUser].map(|kind| {
            let (random, last_error) = (Random::new(seed ^ kind as u64), String::new());
            Mutex::new(Book { kind, items: Vec::new(), random, successes: 0, last_error })
        });
        let (targets, is_stopped) = (Mutex::new(targets), AtomicBool::new(false));
        let shared = Arc::new(Shared { books, targets, is_stopped });
        let mut threads = Vec::new();
        // The pauses leave processor time for the servers of other tests.
        for (book, pause) in [250, 500, 1000].map(Duration::from_millis).into_iter().enumerate() {
            let shared = Arc::clone(&shared);
            let handle = thread::spawn(move || {
                while !shared.is_stopped.load(SeqCst) {
                    let Ok(mut book) = shared.books[book].lock() else { return };
                    let target = book.random.choose(&shared.targets.lock().unwrap()).cloned();
                    target.inspect(|target| book.act(target));
                    drop(book);
                    thread::park_timeout(pause);
                }
            });
            threads.push(handle.thread().clone());
        }
        Self { shared, threads }
    }

    /// Sends all later requests to these nodes.
    pub(super) fn direct(&self, targets: Vec<Client>) {
        *self.shared.targets.lock().unwrap() = targets;
    }

    /// Waits for the running requests, and sends no more until [`Self::direct`].
    pub(super) fn pause(&self) {
        self.direct(Vec::new());
        self.shared.books.iter().for_each(|book| drop(book.lock().unwrap()));
    }

    /// Waits until each client has got another acknowledgement.
    pub(super) fn progress(&self) {
        let before = self.shared.books.each_ref().map(|book| book.lock().unwrap().successes);
        self.threads.iter().for_each(Thread::unpark);
        for (book, before) in self.shared.books.iter().zip(before) {
            until(|| {
                let Book { kind, successes, last_error, .. } = &*book.lock().unwrap();
                require(*successes > before, || format!("no {kind:?} is written: {last_error}"))
            });
        }
    }

    /// Records that a procedure may have lost the commits since this time.
    pub(super) fn may_have_lost(&self, since: Instant) {
        self.shared.books.iter().for_each(|book| book.lock().unwrap().may_have_lost(since));
    }

    /// Records that the KV mount, and nothing else, returns to its state at this time.
    pub(super) fn may_have_lost_secrets(&self, since: Instant) {
        self.shared.books[ItemKind::Secret as usize].lock().unwrap().may_have_lost(since);
    }

    /// Checks the items that have changed since the last check, and some others.
    pub(super) fn verify(&self, nodes: &[Client], database: &postgresql::Server) {
        in_parallel(&self.shared.books, |book| book.lock().unwrap().verify(nodes, database));
    }

    pub(super) fn verify_all(&self, nodes: &[Client], database: &postgresql::Server) {
        self.shared.is_stopped.store(true, SeqCst);
        for book in &self.shared.books {
            let mut book = book.lock().unwrap_or_else(PoisonError::into_inner);
            book.items.iter_mut().for_each(|item| item.is_verified = false);
            book.verify(nodes, database);
            println!("{:?}: {} acknowledged requests", book.kind, book.successes);
        }
    }
}

impl Drop for Clients {
    fn drop(&mut self) {
        self.shared.is_stopped.store(true, SeqCst);
    }
}

impl Book {
    fn may_have_lost(&mut self, since: Instant) {
        if self.kind == ItemKind::DatabaseUser {
            // A user whose lease is lost stays in the database.
            self.items.retain(|item| item.created < since);
        }
        let changed = self.items.iter_mut().filter(|item| item.changed >= since);
        changed.for_each(|item| item.state = State::Unknown);
    }

    fn act(&mut self, client: &Client) {
        let live = (0..self.items.len()).filter(|it| self.items[*it].state == State::Live);
        let live: Vec<usize> = live.collect();
        let result = match live.get(self.random.below(LIVE_MAX)) {
            Some(index) => self.items[*index].end(self.kind, client),
            None => self.create(client),
        };
        match result {
            Ok(()) => self.successes += 1,
            Err(error) => self.last_error = error,
        }
    }

    fn create(&mut self, client: &Client) -> Result<(), String> {
        let (id, data) = match self.kind {
            ItemKind::Secret => {
                let name = format!("{:x}", self.random.next_u64());
                let body = json!({"data": {"name": name}});
                call(client, &ApiRequest::put(format!("kv/data/{name}"), body))?;
                (name, Value::Null)
            }
            ItemKind::Token => {
                let body = json!({"policies": ["default"], "ttl": TTL});
                let reply = call(client, &ApiRequest::put("auth/token/create", body))?;
                (string(&reply["auth"]["client_token"]), Value::Null)
            }
            ItemKind::DatabaseUser => {
                let reply = call(client, &ApiRequest::get("database/creds/app"))?;
                (string(&reply["lease_id"]), reply["data"].clone())
            }
        };
        let (state, now) = (State::Live, Instant::now());
        self.items.push(Item { id, data, state, created: now, changed: now, is_verified: false });
        Ok(())
    }

    fn verify(&mut self, nodes: &[Client], database: &postgresql::Server) {
        for _ in 0..SAMPLE.min(self.items.len()) {
            let index = self.random.below(self.items.len());
            self.items[index].is_verified = false;
        }
        let mut nodes = nodes.iter().cycle();
        for item in self.items.iter_mut().filter(|item| item.state == State::Unknown) {
            until(|| item.end(self.kind, nodes.next().unwrap()));
        }
        let names = self.list(nodes.next().unwrap(), database);
        let mut logins = 2;
        for item in self.items.iter_mut().rev() {
            let (kind, is_live) = (self.kind, item.state == State::Live);
            if let Some(names) = &names {
                let name = item.data["username"].as_str().unwrap_or(&item.id);
                assert_eq!(names.contains(name), is_live, "the list contradicts {kind:?} {item:?}");
            }
            if std::mem::replace(&mut item.is_verified, true) {
                continue;
            }
            let exists = until(|| item.exists(kind, nodes.next().unwrap()));
            assert_eq!(exists, is_live, "the cluster contradicts {kind:?} {item:?}");
            if kind == ItemKind::DatabaseUser && is_live && logins > 0 {
                assert!(can_log_in(database, &item.data), "the database refuses {item:?}");
                logins -= 1;
            }
        }
    }

    /// Returns the names of all secrets, or of all users in the database.
    fn list(&self, client: &Client, database: &postgresql::Server) -> Option<BTreeSet<String>> {
        match self.kind {
            ItemKind::Secret => {
                Some(until(|| match send(client, &ApiRequest::list("kv/metadata")) {
                    (200, reply) => {
                        Ok(serde_json::from_value(reply["data"]["keys"].clone()).unwrap())
                    }
                    (404, _) => Ok(BTreeSet::new()),
                    other => Err(format!("the list of the secrets fails: {other:?}")),
                }))
            }
            ItemKind::Token => None,
            ItemKind::DatabaseUser => {
                let users = database.sql("SELECT rolname FROM pg_roles WHERE rolcanlogin").unwrap();
                Some(users.lines().map(str::to_owned).collect())
            }
        }
    }
}

impl Item {
    fn end(&mut self, kind: ItemKind, client: &Client) -> Result<(), String> {
        let request = match kind {
            ItemKind::Secret => ApiRequest::delete(format!("kv/metadata/{}", self.id)),
            ItemKind::Token => ApiRequest::put("auth/token/revoke", json!({"token": self.id})),
            ItemKind::DatabaseUser => {
                ApiRequest::put("sys/leases/revoke", json!({"lease_id": self.id, "sync": true}))
            }
        };
        let result = call(client, &request);
        self.state = if result.is_ok() { State::Ended } else { State::Unknown };
        (self.changed, self.is_verified) = (Instant::now(), false);
        result.map(drop)
    }

    /// Reports whether a node has the secret, accepts the token, or knows the lease.
    fn exists(&self, kind: ItemKind, client: &Client) -> Result<bool, String> {
        let (absent, (status, body)) = match kind {
            ItemKind::Secret => {
                (404, send(client, &ApiRequest::get(format!("kv/data/{}", self.id))))
            }
            ItemKind::Token => {
                let holder = client.with_token(Token::parse(&self.id));
                (403, send(&holder, &ApiRequest::get("auth/token/lookup-self")))
            }
            ItemKind::DatabaseUser => {
                let lookup = ApiRequest::put("sys/leases/lookup", json!({"lease_id": self.id}));
                (400, send(client, &lookup))
            }
        };
        if (kind, status) == (ItemKind::Secret, 200) {
            assert_eq!(body["data"]["data"]["name"], self.id);
        }
        require(status == 200 || status == absent, || format!("{self:?}: {status} {body}"))?;
        Ok(status == 200)
    }
}

/// Reports whether the database accepts the `username` and `password` of a response.
pub(super) fn can_log_in(database: &postgresql::Server, data: &Value) -> bool {
    database.accepts(&string(&data["username"]), &string(&data["password"]))
}
