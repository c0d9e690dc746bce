//! Test server without HTTP: a minimal request pipeline on the real barrier, tokens and mounts.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use access::{Access, MountLookup, TtlLimits, WrapRequest};
use async_trait::async_trait;
use audit::{Broker, DeclaredDevice, DeviceRestrictions};
use barrier::Barrier;
use jiff::Timestamp;
use logical::{
    Backend, Call, Caller, Clock, Code, Data, Error, LeaseTerms, Memo, Namespace, Operation,
    Outcome, PathAuth, Peer, Raw, Request, Response, Result, View, Wrap, WrapFormat,
};
use mount::{
    BackendCatalog, BackendType, MountClass, MountTable, Scope, SystemTtls, TransactionView,
    UnsupportedBackend,
};
use plugin_api::Storage;
use policy::{AccessRequest, Capability, Grant};
use seal::{InitParams, Protection, SplitRequest, store_seal_key};
use serde_json::{Value, json};
use sys::{Control, HaNode, MetricsFormat, SealAccess, Services, SysSettings};

/// Version of built-in backends in the recorded responses.
const VERSION: &str = "v2.0.0+builtin.bao";

const AUTH: &[&str] =
    &["approle", "cert", "jwt", "kerberos", "kubernetes", "ldap", "oidc", "radius", "userpass"];

/// A test server on an in-memory storage.
pub(crate) struct Server {
    pub barrier: Barrier,
    mounts: Arc<MountTable>,
    access: Access,
    /// Values of the placeholders in recorded requests, such as `$ROOT`.
    pub names: BTreeMap<String, String>,
    /// The test server's unseal keys in hexadecimal. Both are needed.
    pub unseal_keys: Vec<String>,
}

/// A client's request to the test server.
pub(crate) struct TestRequest {
    pub operation: Operation,
    pub path: String,
    pub token: Option<String>,
    pub data: Data,
}

impl TestRequest {
    /// Creates a request without a token.
    pub(crate) fn new(operation: Operation, path: &str, data: Value) -> Self {
        Self {
            operation,
            path: path.to_owned(),
            token: None,
            data: data.as_object().cloned().unwrap_or_default(),
        }
    }
}

impl Server {
    /// Starts a server with a root token and the given audit devices.
    pub(crate) async fn start(declared: &[DeclaredDevice]) -> Self {
        let storage: Arc<dyn Storage> = Arc::new(storage::Inmem::new());
        let protection = Arc::new(Protection::shamir());
        let secret = SplitRequest { shares: 2, threshold: 2, ..SplitRequest::default() };
        let params = InitParams { secret, ..InitParams::default() };
        let seal::InitialKeys { root_key, records, unseal_keys, seal_key, .. } =
            protection.prepare(&params).await.unwrap();
        let now = Timestamp::now();
        let barrier = Barrier::initialize_with(Arc::clone(&storage), &root_key, records, now);
        let barrier = barrier.await.unwrap();
        protection.load(storage.as_ref()).await.unwrap();
        let month = Duration::from_secs(2_764_800);
        let mounts = Arc::new(MountTable::new(SystemTtls { default: month, max: month }));
        let limits = DeviceRestrictions {
            allowed: true,
            folder: Some(std::env::temp_dir()),
            ..DeviceRestrictions::default()
        };
        let audit = Arc::new(Broker::new(Clock::System, limits));
        let lookup = Arc::new(TestMounts { mounts: Arc::downgrade(&mounts) });
        let transaction = barrier.begin();
        store_seal_key(&transaction, seal_key.unwrap());
        let view = TransactionView(&transaction);
        let cipher = Arc::new(access::NamespaceCipher::new(
            barrier.clone(),
            Arc::default(),
            &Namespace::root(),
        ));
        let access =
            Access::open(&Namespace::root(), None, &view, lookup, cipher, Timestamp::now())
                .await
                .unwrap();
        audit.load(&view, declared).await.unwrap();
        let control = Arc::new(TestNode { seal: SealAccess { protection, storage } });
        let services =
            Services::new(&mounts, &access, audit, Arc::default(), barrier.clone(), control);
        let sys = sys::backend(services, SysSettings { raw: true, ..SysSettings::default() });
        let catalog = Arc::new(catalog(sys, access.token_backend()));
        mounts.load(&view, catalog).await.unwrap();
        let root = access.tokens.create_root(&view, Timestamp::now()).await.unwrap();
        transaction.commit().await.unwrap();
        let names = [("$ROOT".to_owned(), root.token.expose().clone())].into();
        let unseal_keys = unseal_keys.iter().map(|key| hex::encode(key.expose())).collect();
        Self { barrier, mounts, access, names, unseal_keys }
    }

    /// Returns the backend of `sys/`.
    pub(crate) fn sys(&self) -> Arc<dyn Backend> {
        Arc::clone(&self.mounts.at("sys").unwrap().backend)
    }

    /// Sends a request to the test server. Returns the HTTP status and the JSON body.
    pub(crate) async fn send(&self, sent: TestRequest) -> (u16, Value) {
        let operation = sent.operation;
        to_http(operation, self.execute(sent).await)
    }

    /// Creates a request with the root token.
    pub(crate) fn as_root(&self, operation: Operation, path: &str, data: Value) -> TestRequest {
        let token = Some(self.names["$ROOT"].clone());
        TestRequest { token, ..TestRequest::new(operation, path, data) }
    }

    /// Sends a request that creates a token. Returns the token and its accessor.
    pub(crate) async fn issue(&self, sent: TestRequest) -> (String, String) {
        let auth = self.execute(sent).await.unwrap().auth.unwrap();
        (auth.client_token.expose().clone(), auth.accessor)
    }

    /// Wraps a response for a minute. Returns the wrapping token.
    pub(crate) async fn wrap(&self, body: &str) -> String {
        let wrap = Wrap { ttl: Duration::from_secs(60), format: WrapFormat::Token };
        let now = Timestamp::now();
        let request = WrapRequest {
            body,
            is_locked: false,
            path: "kv/a",
            wrap,
            wrapped_accessor: "",
            address: "",
            now,
        };
        let transaction = self.barrier.begin();
        let info =
            self.access.wrapping.wrap(&TransactionView(&transaction), request).await.unwrap();
        transaction.commit().await.unwrap();
        info.token.expose().clone()
    }

    /// Moves a wrapped response to a new token, and returns this token.
    pub(crate) async fn rewrap(&self, token: &str) -> String {
        let sent = self.as_root(Operation::Update, "sys/wrapping/rewrap", json!({"token": token}));
        self.execute(sent).await.unwrap().wrap_info.unwrap().token.expose().clone()
    }

    /// Handles a request and discards its transaction, as after a conflict. Then handles it again
    /// and commits. So a test fails if a handler has an effect outside its transaction.
    async fn execute(&self, sent: TestRequest) -> Result<Response> {
        let memo = Memo::default();
        self.handle(&TransactionView(&self.barrier.begin()), &sent, &memo).await?;
        let transaction = self.barrier.begin();
        let response = self.handle(&TransactionView(&transaction), &sent, &memo).await?;
        transaction.commit().await.map_err(mount::translate)?;
        Ok(response)
    }

    async fn handle(&self, view: &dyn View, sent: &TestRequest, memo: &Memo) -> Result<Response> {
        let now = Timestamp::now();
        let caller = match &sent.token {
            Some(token) => {
                let (id, entry) = self
                    .access
                    .tokens
                    .lookup(view, token, now)
                    .await?
                    .ok_or_else(Error::no_token)?;
                Some(entry.caller(&id))
            }
            None => None,
        };
        let (mount, path) =
            self.mounts.resolve(&sent.path).ok_or_else(|| Error::invalid("no mount"))?;
        let endpoint = mount.backend.endpoint(path, sent.operation);
        let grant = self.authorize(view, caller.as_ref(), endpoint.auth, sent).await?;
        let request = Request {
            id: crypto::random::uuid(),
            operation: sent.operation,
            path: sent.path.clone(),
            namespace: Namespace::root(),
            token: sent.token.clone().map(crypto::Secret::new),
            data: sent.data.clone(),
            headers: Vec::new(),
            wrap: None,
            peer: Peer::default(),
            upload: None,
            body: None,
        };
        let call = Call {
            request: &request,
            operation: request.operation,
            path,
            mount: &mount.info,
            caller: caller.as_ref(),
            view: &mount.view_for(view, endpoint.writes),
            grant: &grant,
            memo,
            now,
        };
        mount.backend.handle(call).await
    }

    async fn authorize(
        &self,
        view: &dyn View,
        caller: Option<&Caller>,
        auth: PathAuth,
        sent: &TestRequest,
    ) -> Result<Grant> {
        let acl = match caller {
            Some(caller) => {
                let now = Timestamp::now();
                Some(self.access.policies.acl_of(view, &caller.policies, "", now).await?)
            }
            None if auth == PathAuth::None => None,
            None => return Err(Error::no_token()),
        };
        let request = AccessRequest {
            path: &sent.path,
            capability: match sent.operation {
                Operation::List => Capability::List,
                Operation::Delete => Capability::Delete,
                Operation::Read => Capability::Read,
                _ => Capability::Update,
            },
            auth,
            parameters: &sent.data,
            endpoint: &policy::Verbatim,
            wrap_ttl: None,
        };
        policy::decide(acl.as_deref(), &request).granted().ok_or_else(Error::denied)
    }
}

fn to_http(operation: Operation, result: Result<Response>) -> (u16, Value) {
    let response = match result {
        Ok(response) => response,
        Err(error) => {
            let errors = match error.public.as_ref() {
                "" => json!([]),
                text => json!([text]),
            };
            return (status(error.code), json!({ "errors": errors }));
        }
    };
    if let Some(raw) = response.raw {
        return (raw.status, Value::String(String::from_utf8_lossy(&raw.body).into_owned()));
    }
    let reads = matches!(operation, Operation::Read | Operation::List);
    let nothing = match &response.data {
        Some(data) => operation == Operation::List && data.is_empty(),
        None => response.warnings.body().is_empty() && response.wrap_info.is_none(),
    };
    let status = match response.outcome {
        Outcome::Accepted => 202,
        Outcome::NotFound => 404,
        Outcome::FailedItems(status) => status,
        Outcome::Done if nothing && reads => return (404, json!({ "errors": [] })),
        Outcome::Done if nothing => return (204, Value::Null),
        Outcome::Done | Outcome::Found => 200,
    };
    let warnings = match response.warnings.body().is_empty() {
        true => Value::Null,
        false => json!(response.warnings.body()),
    };
    (
        status,
        json!({ "data": response.data, "warnings": warnings, "mirrored": response.top_level_data }),
    )
}

fn status(code: Code) -> u16 {
    match code {
        Code::InvalidRequest => 400,
        Code::PermissionDenied => 403,
        Code::NotFound | Code::UnsupportedPath => 404,
        Code::UnsupportedOperation => 405,
        _ => 500,
    }
}

fn catalog(sys: Arc<dyn Backend>, tokens: Arc<dyn Backend>) -> BackendCatalog {
    let simple = |name, class| {
        BackendType::new(name, class, VERSION, Box::new(|_| Ok(Arc::new(UnsupportedBackend))))
    };
    let kv = |record: &mount::MountRecord| -> Result<Arc<dyn Backend>> {
        match record.option("version") {
            "" | "1" | "2" => Ok(Arc::new(UnsupportedBackend)),
            _ => Err(Error::invalid("nil backend of type \"kv\" returned from factory")),
        }
    };
    let system =
        BackendType::new("system", MountClass::Secret, VERSION, Box::new(move |_| Ok(sys.clone())));
    let token =
        BackendType::new("token", MountClass::Auth, VERSION, Box::new(move |_| Ok(tokens.clone())));
    let mut kinds = vec![
        BackendType::new("kv", MountClass::Secret, VERSION, Box::new(kv))
            .alias("kv-v2", &[("version", "2")])
            .alias("generic", &[]),
        simple("transit", MountClass::Secret),
        system.builtin(Scope::Barrier),
        simple("cubbyhole", MountClass::Secret).builtin(Scope::Mount),
        simple("identity", MountClass::Secret).builtin(Scope::Mount),
        token.builtin(Scope::Barrier),
    ];
    kinds.extend(AUTH.iter().map(|name| simple(name, MountClass::Auth)));
    BackendCatalog::new(kinds)
}

struct TestMounts {
    mounts: std::sync::Weak<MountTable>,
}

impl identity::Mounts for TestMounts {
    fn identity_prefix(&self) -> Option<String> {
        None
    }

    fn auth_method(&self, _: &str) -> Option<identity::AuthMount> {
        None
    }
}

#[async_trait]
impl MountLookup for TestMounts {
    fn limits(&self, path: &str) -> Option<TtlLimits> {
        let (mount, _) = self.mounts.upgrade()?.resolve(path)?;
        Some(TtlLimits { default: mount.info.default_ttl, max: mount.info.max_ttl })
    }

    fn cubbyhole(&self) -> String {
        let mount = self.mounts.upgrade().and_then(|mounts| mounts.at("cubbyhole"));
        mount.map_or_else(String::new, |mount| mount.data_prefix().to_owned())
    }

    async fn renew(
        &self,
        _: &dyn View,
        _: &access::Lease,
        _: &Data,
        _: Duration,
        _: Timestamp,
    ) -> Result<LeaseTerms> {
        Err(Error::unsupported_operation())
    }

    async fn revoke(&self, _: &dyn View, _: &access::Lease, _: &Data, _: Timestamp) -> Result<()> {
        Ok(())
    }
}

pub(crate) struct TestNode {
    seal: SealAccess,
}

#[async_trait]
impl Control for TestNode {
    fn endpoints(&self) -> &'static sys::Endpoints {
        static ENDPOINTS: sys::Endpoints = sys::Endpoints::new(&[]);
        &ENDPOINTS
    }

    fn part(&self, _: std::any::TypeId) -> Result<Option<sys::Part>> {
        Ok(None)
    }

    fn has_performance_replication(&self) -> bool {
        false
    }

    async fn initialize_namespace(&self, namespace: Namespace, view: &dyn View) -> Result<()> {
        let _ = (namespace, view);
        Err(Error::unsupported_path())
    }

    async fn mounts_of(&self, namespace: &Namespace) -> Result<Arc<MountTable>> {
        let _ = namespace;
        Err(Error::unsupported_path())
    }

    async fn count_leases(&self, _quota: &Arc<quota::Quota>) -> Result<usize> {
        Err(Error::unsupported_path())
    }

    fn hold_reasons(&self) -> Result<Vec<String>> {
        Ok(Vec::new())
    }

    fn undo_window_end(&self) -> Result<Option<jiff::Timestamp>> {
        Ok(None)
    }

    async fn end_undo_window(&self) -> Result<()> {
        Ok(())
    }

    async fn release_hold(&self) -> Result<()> {
        Ok(())
    }

    async fn rotate_batch_key(&self, _: &dyn View) -> Result<()> {
        Ok(())
    }

    fn is_dr_secondary(&self) -> Result<bool> {
        Ok(false)
    }

    fn programs(&self) -> Option<Arc<dyn logical::Programs>> {
        None
    }

    fn nodes(&self) -> Vec<HaNode> {
        Vec::new()
    }

    fn seal(&self) -> Result<SealAccess> {
        Ok(self.seal.clone())
    }

    fn config_state(&self) -> Data {
        Data::new()
    }

    fn plugins(&self) -> Vec<Data> {
        Vec::new()
    }

    fn metrics(&self, format: MetricsFormat) -> Result<Raw> {
        let body = format!("{format:?}").into();
        Ok(Raw { status: 200, content_type: "text/plain".into(), body })
    }

    fn log(&self) -> Result<Arc<dyn sys::LogControl>> {
        Err(logical::Error::unsupported_path())
    }

    fn versions(&self) -> Vec<sys::InstalledVersion> {
        let installed = jiff::Timestamp::UNIX_EPOCH;
        ["1.9", "1.10"].map(|it| sys::InstalledVersion { version: it.into(), installed }).to_vec()
    }
}
