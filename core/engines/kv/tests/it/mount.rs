//! Calls an engine and converts its result to an HTTP status and body, as the server does.

use std::{collections::BTreeMap, sync::Arc};

use logical::{Backend, Code, Operation, Outcome, Response, Result};
use sdk::testing::Kit;
use serde_json::{Value, json};

/// A mount for tests: an engine in the test kit, which runs each handler with a conflict.
pub(crate) struct Mount {
    pub(crate) kit: Kit,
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
        let mut kit = Kit::new(engine);
        kit.now = "2026-01-02T03:04:05.678901234Z".parse().expect("a time");
        Self { kit }
    }

    /// Changes the mount to KV version 2, and keeps its store.
    pub(crate) fn upgrade(&mut self) {
        self.kit.backend = Self::kv("2").kit.backend;
    }

    /// Makes a request with a service token.
    pub(crate) async fn send(&mut self, operation: Operation, path: &str, data: Value) -> Reply {
        self.send_as("cubby1", operation, path, data).await
    }

    /// Makes a request with the token that has this cubbyhole.
    pub(crate) async fn send_as(
        &mut self,
        cubbyhole_id: &str,
        operation: Operation,
        path: &str,
        data: Value,
    ) -> Reply {
        self.kit.caller.as_mut().expect("a caller").cubbyhole_id = cubbyhole_id.to_owned();
        let data = if data.is_object() { data } else { Value::Null };
        to_reply(self.kit.send(operation, path, data).await, operation)
    }

    /// Runs the periodic work of the engine, and then carries out its intents.
    pub(crate) async fn work(&mut self) {
        self.kit.work().await.expect("background work");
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
        && response.warnings.body().is_empty()
        && response.data.as_ref().is_none_or(|data| !data.contains_key("keys"));
    if no_keys || (response.is_empty() && reads) {
        return Reply { status: 404, body: Some(json!({"errors": []})) };
    }
    if response.is_empty() {
        return Reply { status: 204, body: None };
    }
    let status = match response.outcome {
        Outcome::Done | Outcome::Found => 200,
        Outcome::Accepted => 202,
        Outcome::NotFound => 404,
        Outcome::FailedItems(status) => status,
    };
    let warnings = if response.warnings.body().is_empty() {
        Value::Null
    } else {
        json!(response.warnings.body())
    };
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
