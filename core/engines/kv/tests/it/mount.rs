//! Calls an engine and converts its result to an HTTP status and body, as the server does.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use jiff::Timestamp;
use logical::{
    Backend, BackgroundCall, Call, Caller, Code, Data, INTENTS, MountInfo, Operation, Outcome,
    Request, Response, Result, TokenType, View, WriteTarget,
};
use policy::{AccessRequest, Capability, Grant, PathAuth, Verbatim};
use serde_json::{Value, json};

use crate::memory::Memory;

/// A mount for tests: an engine with an in-memory store.
pub(crate) struct Mount {
    pub(crate) engine: Arc<dyn Backend>,
    pub(crate) memory: Memory,
    pub(crate) now: Timestamp,
    /// Policies of the caller's token.
    pub(crate) policies: Vec<String>,
}

/// Response as a client sees it.
#[derive(Debug)]
pub(crate) struct Reply {
    pub(crate) status: u16,
    /// JSON body of the response, if there is one.
    pub(crate) body: Option<Value>,
}

impl Mount {
    /// Creates a KV mount of this version.
    pub(crate) fn kv(version: &str) -> Self {
        let options = BTreeMap::from([("version".to_owned(), version.to_owned())]);
        Self::of(engine_kv::kv::open(&options).expect("a version that exists"))
    }

    /// Creates a test mount of this engine with an empty store.
    pub(crate) fn of(engine: Arc<dyn Backend>) -> Self {
        let now = "2026-01-02T03:04:05.678901234Z".parse().expect("a time");
        Self { engine, memory: Memory::default(), now, policies: Vec::new() }
    }

    /// Makes a request with a service token.
    pub(crate) async fn send(&self, operation: Operation, path: &str, data: Value) -> Reply {
        self.send_as("cubby1", operation, path, data).await
    }

    /// Makes a request with the token that has this cubbyhole.
    pub(crate) async fn send_as(
        &self,
        cubbyhole_id: &str,
        operation: Operation,
        path: &str,
        data: Value,
    ) -> Reply {
        let data = data.as_object().cloned().unwrap_or_default();
        let (result, operation) = self.call(cubbyhole_id, operation, path, data).await;
        to_reply(result, operation)
    }

    /// Runs the periodic work of the engine, and then carries out its intents.
    pub(crate) async fn work(&self) {
        let mount = MountInfo::default();
        let call = BackgroundCall { mount: &mount, view: &self.memory, now: self.now };
        self.engine.periodic(call).await.expect("periodic work");
        let intent = || self.memory.keys().into_iter().find(|key| key.starts_with(INTENTS));
        while let Some(key) = intent() {
            let work = self.memory.get(&key).await.expect("a read").expect("an intent");
            self.memory.delete(&key).expect("a removal");
            self.engine.resume(&work, call).await.expect("work");
        }
    }

    /// Sends a test request to the secrets engine and returns its response.
    pub(crate) async fn call(
        &self,
        cubbyhole_id: &str,
        operation: Operation,
        path: &str,
        data: Data,
    ) -> (Result<Response>, Operation) {
        let mut path = path.to_owned();
        if operation.lists() && !path.is_empty() && !path.ends_with('/') {
            path.push('/');
        }
        let request = request(operation, &path, data);
        let mount =
            MountInfo { default_ttl: Duration::from_secs(2_764_800), ..MountInfo::default() };
        let grant = grant(&request);
        let caller = Caller { policies: self.policies.clone(), ..caller(cubbyhole_id) };
        let mut call = Call {
            request: &request,
            operation,
            path: &path,
            mount: &mount,
            caller: Some(&caller),
            view: &self.memory,
            grant: &grant,
            memo: &logical::Memo::default(),
            now: self.now,
        };
        if operation == Operation::Update {
            let target = WriteTarget {
                path: &path,
                data: &request.data,
                caller: Some(&caller),
                view: &self.memory,
            };
            match self.engine.exists(target).await {
                Ok(Some(false)) => call.operation = Operation::Create,
                Ok(Some(true) | None) => {}
                Err(error) => return (Err(error), operation),
            }
        }
        (self.engine.handle(call).await, call.operation)
    }
}

/// Authorizes a test request as if its path needed no token, and returns the grant.
fn grant(request: &Request) -> Grant {
    let access_request = AccessRequest {
        path: &request.path,
        capability: Capability::Read,
        auth: PathAuth::None,
        parameters: &request.data,
        endpoint: &Verbatim,
        wrap_ttl: None,
    };
    policy::decide(None, &access_request).granted().expect("a grant")
}

fn request(operation: Operation, path: &str, data: Data) -> Request {
    Request {
        id: String::new(),
        operation,
        path: path.to_owned(),
        namespace: logical::Namespace::root(),
        token: None,
        data,
        headers: Vec::new(),
        wrap: None,
        peer: logical::Peer::default(),
        upload: None,
        body: None,
    }
}

fn caller(cubbyhole_id: &str) -> Caller {
    Caller {
        accessor: String::new(),
        display_name: "token".to_owned(),
        policies: Vec::new(),
        token_policies: Vec::new(),
        identity_policies: Vec::new(),
        metadata: BTreeMap::new(),
        entity_id: String::new(),
        token_type: TokenType::Service,
        ttl: Duration::ZERO,
        issued: Timestamp::UNIX_EPOCH,
        num_uses: 0,
        token_id: Arc::from(""),
        cubbyhole_id: cubbyhole_id.to_owned(),
    }
}

fn to_reply(result: Result<Response>, operation: Operation) -> Reply {
    let response = match result {
        Ok(response) => response,
        Err(error) => {
            let errors = if error.public.is_empty() { json!([]) } else { json!([error.public]) };
            return Reply { status: status(error.code), body: Some(json!({"errors": errors})) };
        }
    };
    if let Some(raw) = response.raw {
        assert!(raw.body.is_empty(), "these engines have raw answers without a body only");
        return Reply { status: raw.status, body: None };
    }
    let reads = matches!(operation, Operation::Read | Operation::List | Operation::Scan);
    let no_keys = operation == Operation::List
        && response.warnings.is_empty()
        && response.data.as_ref().is_none_or(|data| !data.contains_key("keys"));
    if no_keys || (response.is_empty() && reads) {
        return Reply { status: 404, body: Some(json!({"errors": []})) };
    }
    if response.is_empty() {
        return Reply { status: 204, body: None };
    }
    let status = match response.outcome {
        Outcome::Done => 200,
        Outcome::Accepted => 202,
        Outcome::NotFound => 404,
    };
    let warnings =
        if response.warnings.is_empty() { Value::Null } else { json!(response.warnings) };
    let lease = response.lease.map_or(0, |lease| lease.ttl.as_secs());
    let body = json!({"data": response.data, "warnings": warnings, "lease_duration": lease});
    Reply { status, body: Some(body) }
}

fn status(code: Code) -> u16 {
    match code {
        Code::InvalidRequest => 400,
        Code::PermissionDenied => 403,
        Code::NotFound | Code::UnsupportedPath => 404,
        Code::UnsupportedOperation => 405,
        other => panic!("an engine does not answer {other:?}"),
    }
}
