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
        let (backend, memo) = (Arc::clone(&self.backend), Memo::default());
        let writes = self.allowed_writes(request).await?;
        let (grant, mount, now) = (requests::grant(request), self.mount.clone(), self.now);
        let (path, caller) = (request.path.as_str(), self.caller.clone());
        let attempt = async |view: &dyn View| {
            let (mut operation, caller) = (request.operation, caller.as_ref());
            let target = WriteTarget { path, data: &request.data, request: None, caller, view };
            if operation == Operation::Update && backend.exists(target).await? == Some(false) {
                operation = Operation::Create;
            }
            let (mount, grant, memo) = (&mount, &grant, &memo);
            let call = Call { request, operation, path, mount, caller, view, grant, now, memo };
            backend.handle(call).await
        };
        let mut response = self.twice(Some(writes), attempt).await?;
        response.decode()?;
        if let Some(key) = response.login.as_ref().and_then(|login| login.failures_key.as_ref()) {
            self.storage.local().delete(key)?;
        }
        for record in response.login.iter().flat_map(|login| &login.records) {
            record.store(&self.storage).await?;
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
        let (backend, memo) = (Arc::clone(&self.backend), Memo::default());
        let (mount, peer, now) = (self.mount.clone(), self.peer.clone(), self.now);
        let attempt = async |view: &dyn View| {
            let (internal, policies) = (&login.internal, login.policies.as_slice());
            let (mount, peer, memo, groups) = (&mount, &peer, &memo, &login.groups);
            let call = LoginRenewal {
                path,
                internal,
                mount,
                view,
                policies,
                groups,
                token: logical::TokenFacts::default(),
                peer,
                now,
                memo,
            };
            backend.renew_login(call).await
        };
        self.twice(Some(Writes::Local), attempt).await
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
        let (backend, mount, now) = (Arc::clone(&self.backend), self.mount.clone(), self.now);
        let (mount, is_primary) = (&mount, true);
        let secondary = self.storage.fork();
        let view = &PrefixView::new(&secondary, "").allowing(Writes::Local);
        backend.periodic(BackgroundCall { mount, view, now, is_primary: false }).await?;
        let periodic = async |view: &dyn View| {
            backend.periodic(BackgroundCall { mount, view, now, is_primary }).await
        };
        self.twice(None, periodic).await?;
        let first_task = |storage: &Memory| {
            storage.entries().into_iter().find(|(key, _)| key.starts_with(INTENTS))
        };
        while let Some((key, work)) = first_task(&self.storage) {
            let attempt = async |view: &dyn View| {
                view.delete(&key)?;
                backend.resume(&work, BackgroundCall { mount, view, now, is_primary }).await
            };
            self.twice(None, attempt).await?;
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
        let (path, data, caller) = (request.path.as_str(), &request.data, self.caller.as_ref());
        let target = WriteTarget { path, data, request: None, caller, view: &self.storage };
        let creates = endpoint.creates_shared && self.backend.exists(target).await? == Some(false);
        Ok(endpoint.writes_of(if creates { Operation::Create } else { request.operation }))
    }

    async fn with_lease<T>(
        &mut self,
        lease: &LeaseTerms,
        run: impl AsyncFn(LeaseCall<'_>) -> Result<T>,
    ) -> Result<T> {
        let Some(internal) = &lease.internal else { panic!("the response has no lease") };
        let (mount, now) = (self.mount.clone(), self.now);
        let attempt = async |view: &dyn View| {
            run(LeaseCall { path: "", internal, mount: &mount, view, issued: now, now }).await
        };
        self.twice(Some(Writes::Local), attempt).await
    }

    /// Runs a handler and discards its writes, as after a conflict. Then runs it again and commits.
    async fn twice<T>(
        &mut self,
        writes: Option<Writes>,
        attempt: impl AsyncFn(&dyn View) -> Result<T>,
    ) -> Result<T> {
        let run = async |storage: &Memory| {
            let view = PrefixView::new(storage, "");
            attempt(&writes.into_iter().fold(view, PrefixView::allowing)).await
        };
        run(&self.storage.fork()).await?;
        let storage = self.storage.fork();
        let result = run(&storage).await?;
        let (before, after) = (self.storage.entries(), storage.entries());
        let keys: HashSet<&String> = before.keys().chain(after.keys()).collect();
        let changed: Vec<_> =
            keys.iter().filter(|it| before.get(**it) != after.get(**it)).collect();
        assert!(changed.len() <= WRITES_MAX, "one commit changes {} keys", changed.len());
        let is_local = |key: &str| key.trim_start_matches(INTENTS).starts_with(LOCAL);
        let local = changed.iter().filter(|key| is_local(key)).count();
        assert!(local == 0 || local == changed.len(), "one commit changes local and shared data");
        storage.commit();
        self.storage = storage;
        Ok(result)
    }
}

fn data(response: Response) -> Value {
    response.data.map_or(Value::Null, Value::Object)
}
