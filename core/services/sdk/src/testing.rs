//! A test kit for engines and auth methods.
//!
//! [`Kit`] mounts a backend on a storage in memory. It runs every handler twice, as the node does
//! after a conflict: the writes of the first attempt are discarded. So a test fails if a handler
//! has an effect outside its transaction, or repeats slow work. The kit also enforces what each
//! endpoint declares about its writes, and the size of a commit.

#![expect(clippy::panic, reason = "a broken rule fails the test that uses the kit")]

use std::{collections::HashSet, sync::Arc, time::Duration};

use jiff::Timestamp;
use logical::{
    Backend, BackgroundCall, Call, Caller, INTENTS, LOCAL, LeaseCall, LeaseTerms, Login,
    LoginRenewal, LoginTerms, Memo, MountInfo, Operation, Peer, PrefixView, Request, Response,
    Result, View, WriteTarget, Writes, testing::Memory,
};
use serde_json::Value;

mod requests;

pub use self::requests::{caller, request};

/// Maximum number of keys that one commit of a handler may change in a test. Some storages take
/// fewer, which [`View::writes_max`] reports.
pub const WRITES_MAX: usize = logical::WRITES_MAX;

/// A mounted backend with its storage. Tests may change the public fields between requests.
pub struct Kit {
    /// The backend under test.
    pub backend: Arc<dyn Backend>,
    /// The committed entries. Local ones are below `local/`.
    pub storage: Memory,
    /// The mount, with a default and a maximum TTL of 32 days.
    pub mount: MountInfo,
    /// The holder of the token of all requests.
    pub caller: Option<Caller>,
    /// The client of all requests.
    pub peer: Peer,
    /// The time of all calls.
    pub now: Timestamp,
    /// The path and operation of each request that has succeeded.
    handled: HashSet<(String, Operation)>,
}

impl Kit {
    /// Mounts a backend on an empty storage.
    pub fn new(backend: Arc<dyn Backend>) -> Self {
        let ttl = Duration::from_secs(32 * 24 * 3600);
        Self {
            backend,
            storage: Memory::default(),
            mount: MountInfo { default_ttl: ttl, max_ttl: ttl, ..MountInfo::default() },
            caller: Some(caller()),
            peer: Peer::default(),
            now: Timestamp::constant(1_800_000_000, 0),
            handled: HashSet::new(),
        }
    }

    /// Reads a path, and returns the data of the response, or `null`.
    pub async fn read(&mut self, path: &str) -> Result<Value> {
        self.send(Operation::Read, path, Value::Null).await.map(data)
    }

    /// Writes parameters to a path, and returns the data of the response, or `null`.
    pub async fn write(&mut self, path: &str, parameters: Value) -> Result<Value> {
        self.send(Operation::Update, path, parameters).await.map(data)
    }

    /// Sends a request with parameters.
    pub async fn send(
        &mut self,
        operation: Operation,
        path: &str,
        with: Value,
    ) -> Result<Response> {
        self.handle(&Request { peer: self.peer.clone(), ..request(operation, path, with) }).await
    }

    /// Handles a request. A refusal is committed, and then returned as an error.
    pub async fn handle(&mut self, request: &Request) -> Result<Response> {
        let writes = self.allowed_writes(request).await?;
        let backend = Arc::clone(&self.backend);
        let memo = Memo::default();
        let grant = requests::grant(request);
        let mount = self.mount.clone();
        let caller = self.caller.clone();
        let now = self.now;
        let path = request.path.as_str();

        let attempt = async |view: &dyn View| {
            let caller = caller.as_ref();
            let target = WriteTarget { path, data: &request.data, request: None, caller, view };
            let mut operation = request.operation;
            if operation == Operation::Update && backend.exists(target).await? == Some(false) {
                operation = Operation::Create;
            }

            let call = Call {
                request,
                operation,
                path,
                mount: &mount,
                caller,
                view,
                grant: &grant,
                now,
                memo: &memo,
            };
            backend.handle(call).await
        };
        let mut response = self.run_twice(Some(writes), attempt).await?;
        response.decode()?;

        // The node makes these writes when it creates the token.
        if let Some(login) = &response.login {
            if let Some(key) = &login.failures_key {
                self.storage.local().delete(key)?;
            }
            for record in &login.records {
                record.store(&self.storage).await?;
            }
        }

        let has_lease = response.lease.as_ref().is_some_and(|terms| terms.internal.is_some());
        assert!(!has_lease || writes == Writes::Local, "{path} has a lease: declare Writes::Local");

        self.handled.insert((path.to_owned(), request.operation));
        match response.refusal {
            Some(refusal) => Err((*refusal).into()),
            None => Ok(response),
        }
    }

    /// Renews the token of a login.
    pub async fn renew_login(&mut self, path: &str, login: &Login) -> Result<LoginTerms> {
        let backend = Arc::clone(&self.backend);
        let memo = Memo::default();
        let mount = self.mount.clone();
        let peer = self.peer.clone();
        let now = self.now;

        let attempt = async |view: &dyn View| {
            let call = LoginRenewal {
                path,
                internal: &login.internal,
                mount: &mount,
                view,
                policies: &login.policies,
                groups: &login.groups,
                token: logical::TokenFacts {
                    secret: login.renewal_secret.as_ref(),
                    ..logical::TokenFacts::default()
                },
                peer: &peer,
                now,
                memo: &memo,
            };
            backend.renew_login(call).await
        };
        self.run_twice(Some(Writes::Local), attempt).await
    }

    /// Renews a lease that a response has returned.
    pub async fn renew(&mut self, lease: &LeaseTerms, increment: Duration) -> Result<LeaseTerms> {
        let backend = Arc::clone(&self.backend);
        self.with_lease(lease, async |call| backend.renew(call, increment).await).await
    }

    /// Revokes a lease that a response has returned.
    pub async fn revoke(&mut self, lease: &LeaseTerms) -> Result<()> {
        let backend = Arc::clone(&self.backend);
        self.with_lease(lease, async |call| backend.revoke(call).await).await
    }

    /// Runs the periodic work, and then the open tasks until none is left. The periodic work first
    /// runs as on a performance secondary, where it must write only local data.
    pub async fn work(&mut self) -> Result<()> {
        let backend = Arc::clone(&self.backend);
        let mount = &self.mount.clone();
        let now = self.now;

        let secondary = self.storage.fork();
        let view = &PrefixView::new(&secondary, "").allowing(Writes::Local);
        backend.periodic(BackgroundCall { mount, view, now, is_primary: false }).await?;

        let is_primary = true;
        let periodic = async |view: &dyn View| {
            backend.periodic(BackgroundCall { mount, view, now, is_primary }).await
        };
        self.run_twice(None, periodic).await?;

        while let Some((key, work)) = first_task(&self.storage) {
            let attempt = async |view: &dyn View| {
                view.delete(&key)?;
                backend.resume(&work, BackgroundCall { mount, view, now, is_primary }).await
            };
            self.run_twice(None, attempt).await?;
        }
        Ok(())
    }

    /// Fails unless each handler of the backend has succeeded at least once in this kit.
    #[track_caller]
    pub fn assert_all_handlers_ran(&self) {
        let endpoints = self.backend.describe().endpoints;
        let declared = endpoints.iter().flat_map(|endpoint| {
            endpoint.operations.iter().map(|it| (endpoint.pattern.0, it.operation))
        });

        let handler = |(path, operation): &(String, Operation)| {
            let found = endpoints.iter().find(|it| it.pattern.matches(path, |_, _| ()))?;
            Some((found.pattern.0, *operation))
        };
        let handled: HashSet<_> = self.handled.iter().filter_map(handler).collect();

        let missing: Vec<_> = declared.filter(|it| !handled.contains(it)).collect();
        assert!(missing.is_empty(), "no test has run these handlers: {missing:?}");
    }

    /// Returns the data that the endpoint of a request may change.
    async fn allowed_writes(&self, request: &Request) -> Result<Writes> {
        let endpoint = self.backend.endpoint(&request.path, request.operation);
        let target = WriteTarget {
            path: &request.path,
            data: &request.data,
            request: None,
            caller: self.caller.as_ref(),
            view: &self.storage,
        };
        let creates = endpoint.creates_shared && self.backend.exists(target).await? == Some(false);
        Ok(endpoint.writes_of(if creates { Operation::Create } else { request.operation }))
    }

    /// Runs a renewal or a revocation with the stored data of a lease.
    async fn with_lease<T>(
        &mut self,
        lease: &LeaseTerms,
        run: impl AsyncFn(LeaseCall<'_>) -> Result<T>,
    ) -> Result<T> {
        let Some(internal) = &lease.internal else { panic!("the response has no lease") };
        let mount = self.mount.clone();
        let now = self.now;

        let attempt = async |view: &dyn View| {
            run(LeaseCall { path: "", internal, mount: &mount, view, issued: now, now }).await
        };
        self.run_twice(Some(Writes::Local), attempt).await
    }

    /// Runs a handler and discards its writes, as after a conflict. Then runs it again and commits.
    /// `writes` limits what the handler may change; `None` allows everything.
    async fn run_twice<T>(
        &mut self,
        writes: Option<Writes>,
        attempt: impl AsyncFn(&dyn View) -> Result<T>,
    ) -> Result<T> {
        let run = async |storage: &Memory| {
            let mut view = PrefixView::new(storage, "");
            if let Some(writes) = writes {
                view = view.allowing(writes);
            }
            attempt(&view).await
        };
        run(&self.storage.fork()).await?;

        let storage = self.storage.fork();
        let result = run(&storage).await?;
        assert_one_commit(&self.storage, &storage);

        storage.commit();
        self.storage = storage;
        Ok(result)
    }
}

/// Returns the key and the value of the first open task.
fn first_task(storage: &Memory) -> Option<(String, bytes::Bytes)> {
    storage.entries().into_iter().find(|(key, _)| key.starts_with(INTENTS))
}

/// Fails unless one commit can make all changes between two states of the storage.
fn assert_one_commit(before: &Memory, after: &Memory) {
    let before = before.entries();
    let after = after.entries();
    let keys: HashSet<&String> = before.keys().chain(after.keys()).collect();
    let changed: Vec<_> = keys.iter().filter(|it| before.get(**it) != after.get(**it)).collect();
    assert!(changed.len() <= WRITES_MAX, "one commit changes {} keys", changed.len());

    let is_local = |key: &str| key.trim_start_matches(INTENTS).starts_with(LOCAL);
    let local = changed.iter().filter(|key| is_local(key)).count();
    assert!(local == 0 || local == changed.len(), "one commit changes local and shared data");
}

fn data(response: Response) -> Value {
    response.data.map_or(Value::Null, Value::Object)
}
