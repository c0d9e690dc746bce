//! A test server: a simple request pipeline with the token store, on a store in memory.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use crypto::Secret;
use jiff::Timestamp;
use logical::{
    Backend, Call, Clock, Code, Data, Error, LeaseTerms, LoginTerms, Memo, MountInfo, Namespace,
    Operation, Peer, PrefixView, Request, Response, Result, View, Writes,
};
use parking_lot::Mutex;
use policy::{AccessRequest, Capability};
use serde_json::Value;

use crate::{
    Access, BatchCipher, Identity, Lease, MountLookup, REVOKE_INTENTS, TokenRenewal, TtlLimits,
    Use,
    tests::object,
    tests::store::{Store, Transaction},
};

pub(crate) const HOUR: Duration = Duration::from_secs(3600);
pub(crate) const LIMITS: TtlLimits =
    TtlLimits { default: Duration::from_secs(768 * 3600), max: Duration::from_secs(768 * 3600) };

pub(crate) struct TestServer {
    pub(crate) store: Store,
    pub(crate) access: Access,
    pub(crate) mounts: Arc<TestMounts>,
    pub(crate) clock: Clock,
    pub(crate) root: String,
    pub(crate) root_accessor: String,
    backend: Arc<dyn Backend>,
}

/// Mounts that record revoked leases, and return errors on demand.
#[derive(Default)]
pub(crate) struct TestMounts {
    pub(crate) revoked: Mutex<Vec<String>>,
    pub(crate) refuses: Mutex<bool>,
    /// The terms for the renewals of all logins.
    pub(crate) login_terms: Mutex<LoginTerms>,
    /// The accessor of all mounts.
    pub(crate) accessor: Mutex<Option<String>>,
}

/// Test double that leaves batch tokens unencrypted.
pub(crate) struct NoEncryption;

impl identity::Mounts for TestMounts {
    fn identity_prefix(&self) -> Option<String> {
        Some("logical/identity/".to_owned())
    }

    fn auth_method(&self, _: &str) -> Option<identity::AuthMount> {
        None
    }
}

#[async_trait]
impl MountLookup for TestMounts {
    fn limits(&self, _path: &str) -> Option<TtlLimits> {
        Some(LIMITS)
    }

    fn accessor(&self, _path: &str) -> Option<String> {
        self.accessor.lock().clone()
    }

    fn cubbyhole(&self) -> String {
        "logical/cubby/".to_owned()
    }

    async fn renew(
        &self,
        _view: &dyn View,
        _lease: &Lease,
        _internal: &Data,
        increment: Duration,
        _now: Timestamp,
    ) -> Result<LeaseTerms> {
        Ok(LeaseTerms { ttl: increment, renewable: true, ..LeaseTerms::default() })
    }

    async fn renew_login(&self, _view: &dyn View, _: TokenRenewal<'_>) -> Result<LoginTerms> {
        Ok(self.login_terms.lock().clone())
    }

    async fn revoke(
        &self,
        _view: &dyn View,
        lease: &Lease,
        _internal: &Data,
        _now: Timestamp,
    ) -> Result<()> {
        if *self.refuses.lock() {
            return Err(Error::new(Code::Upstream, "the database does not answer"));
        }
        self.revoked.lock().push(lease.path.clone());
        Ok(())
    }
}

impl BatchCipher for NoEncryption {
    fn encrypt(&self, record: &[u8]) -> Result<Vec<u8>> {
        Ok([b"sealed:", record].concat())
    }

    fn decrypt(&self, blob: &[u8]) -> Result<Option<Secret<Vec<u8>>>> {
        Ok(blob.strip_prefix(b"sealed:").map(|record| Secret::new(record.to_vec())))
    }

    fn decrypt_imported(&self, blob: &[u8]) -> Result<Option<Secret<Vec<u8>>>> {
        Ok(blob.strip_prefix(b"imported:").map(|record| Secret::new(record.to_vec())))
    }
}

impl TestServer {
    pub(crate) async fn new() -> Result<Self> {
        let (store, mounts) = (Store::default(), Arc::new(TestMounts::default()));
        let start = Timestamp::from_nanosecond(1_700_000_000_123_456_789).unwrap_or_default();
        let view = store.begin();
        let access = Access::open(
            &Namespace::root(),
            None,
            &view,
            Arc::clone(&mounts) as _,
            Arc::new(NoEncryption),
            start,
        )
        .await?;
        let root = access.tokens.create_root(&view, start).await?;
        commit(view)?;
        Ok(Self {
            backend: access.token_backend(),
            clock: Clock::manual(start),
            root: root.token.expose().clone(),
            root_accessor: root.entry.accessor,
            store,
            access,
            mounts,
        })
    }

    pub(crate) fn now(&self) -> Timestamp {
        self.clock.now()
    }

    /// Restarts the server: its memory is lost, its store is kept.
    pub(crate) async fn restarted(self) -> Result<Self> {
        let view = self.store.begin();
        let mounts = Arc::clone(&self.mounts);
        let access = Access::open(
            &Namespace::root(),
            None,
            &view,
            mounts,
            Arc::new(NoEncryption),
            self.now(),
        )
        .await?;
        access.leases.load(&view).await?;
        while access.leases.load_timers(&view, 3).await? {}
        commit(view)?;
        Ok(Self { backend: access.token_backend(), access, ..self })
    }

    /// Handles a request to `auth/token`. Requests to other paths only check the policies.
    ///
    /// The handler runs twice, as after a conflict: the first transaction is discarded.
    pub(crate) async fn request(
        &self,
        token: &str,
        operation: Operation,
        path: &str,
        data: Data,
    ) -> Result<Response> {
        let mut view = self.store.begin();
        let now = self.now();
        let identity = self.identity(&view, token).await?;
        let used = self.access.tokens.use_once(&view, &identity).await?;
        let request = request(token, operation, path, data);
        let (discarded, memo) = (self.store.begin(), Memo::default());
        let _ = self.access.tokens.use_once(&discarded, &identity).await?;
        let first = self.handle(&discarded, &identity, &request, now, &memo).await;
        let answer = self.handle(&view, &identity, &request, now, &memo).await;
        assert_eq!(first.is_ok(), answer.is_ok(), "a repeated handler has another result");
        if answer.is_err() {
            // Only the use of the token is committed after a failed request.
            view = self.store.begin();
            let _ = self.access.tokens.use_once(&view, &identity).await?;
        }
        if used == Use::Last {
            self.access.tokens.revoke(&view, &identity.caller.token_id, now).await?;
        }
        commit(view)?;
        answer
    }

    /// Sends an update request to the test server.
    pub(crate) async fn write(&self, token: &str, path: &str, body: Value) -> Result<Response> {
        self.request(token, Operation::Update, path, object(body)).await
    }

    /// Creates a child token. Returns the token and its accessor.
    pub(crate) async fn create(&self, parent: &str, body: Value) -> Result<(String, String)> {
        let auth = self.write(parent, "auth/token/create", body).await?.auth;
        let auth = auth.ok_or_else(Error::unsupported_path)?;
        Ok((auth.client_token.expose().clone(), auth.accessor))
    }

    /// Returns the identity of a token, or an error if the token is not valid.
    pub(crate) async fn identity(&self, view: &dyn View, token: &str) -> Result<Arc<Identity>> {
        self.access.tokens.identify(view, token, self.now()).await?.ok_or_else(Error::no_token)
    }

    pub(crate) async fn is_live(&self, token: &str) -> Result<bool> {
        let view = self.store.begin();
        Ok(self.access.tokens.identify(&view, token, self.now()).await?.is_some())
    }

    pub(crate) async fn set_policy(&self, name: &str, text: &str) -> Result<()> {
        let view = self.store.begin();
        let write = crate::PolicyWrite { text, ..Default::default() };
        self.access.policies.set(&view, name, write, self.now()).await?;
        commit(view)
    }

    /// Does the work of the node's background workers in a test, such as revoking expired leases.
    pub(crate) async fn work(&self) -> Result<()> {
        let leases = &self.access.leases;
        for id in leases.due(self.now(), 1000) {
            let view = self.store.begin();
            match leases.expire(&view, &id, self.now()).await {
                Ok(()) => commit(view)?,
                Err(error) => {
                    let view = self.store.begin();
                    leases.record_failure(&view, &id, &error, self.now()).await?;
                    commit(view)?;
                }
            }
        }
        while let Some(key) = self.store.keys(REVOKE_INTENTS).into_iter().next() {
            let view = self.store.begin();
            leases.resume(&view, &key, self.now()).await?;
            commit(view)?;
        }
        Ok(())
    }

    async fn handle(
        &self,
        view: &dyn View,
        identity: &Identity,
        request: &Request,
        now: Timestamp,
        memo: &Memo,
    ) -> Result<Response> {
        let path = request.path.strip_prefix("auth/token/");
        let endpoint = self.backend.endpoint(path.unwrap_or(""), request.operation);
        let is_role = request.path.starts_with("auth/token/roles/");
        assert!(is_role || endpoint.writes != Writes::Shared, "tokens are local data");
        let acl = self.access.policies.acl(view, identity, now).await?;
        let access_request = AccessRequest {
            path: &request.path,
            capability: capability(request.operation),
            auth: endpoint.auth,
            parameters: &request.data,
            endpoint: &policy::Verbatim,
            wrap_ttl: None,
        };
        let grant =
            policy::decide(Some(&acl), &access_request).granted().ok_or_else(Error::denied)?;
        let mount = MountInfo {
            path: "auth/token/".to_owned(),
            kind: "token".to_owned(),
            default_ttl: LIMITS.default,
            max_ttl: LIMITS.max,
            ..MountInfo::default()
        };
        let read_only = PrefixView::new(view, "").allowing(Writes::Nothing);
        let call = Call {
            request,
            operation: request.operation,
            path: path.unwrap_or(""),
            mount: &mount,
            caller: Some(&identity.caller),
            view: if endpoint.writes == Writes::Nothing { &read_only } else { view },
            grant: &grant,
            memo,
            now,
        };
        self.backend.handle(call).await
    }
}

fn request(token: &str, operation: Operation, path: &str, data: Data) -> Request {
    Request {
        id: "00000000-0000-4000-8000-000000000000".to_owned(),
        operation,
        path: path.to_owned(),
        namespace: Namespace::root(),
        token: Some(Secret::new(token.to_owned())),
        data,
        headers: Vec::new(),
        wrap: None,
        peer: Peer::default(),
        upload: None,
        body: None,
    }
}

fn capability(operation: Operation) -> Capability {
    match operation {
        Operation::Read | Operation::Help | Operation::Header => Capability::Read,
        Operation::Create | Operation::Update => Capability::Update,
        Operation::Patch => Capability::Patch,
        Operation::Delete => Capability::Delete,
        Operation::List => Capability::List,
        Operation::Scan => Capability::Scan,
    }
}

/// Commits a transaction that must not conflict.
pub(crate) fn commit(view: Transaction) -> Result<()> {
    view.commit().map(drop).map_err(|_| Error::unavailable("conflict", "conflict"))
}
