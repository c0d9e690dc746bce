//! Requests, callers and grants for tests.

use std::{collections::BTreeMap, time::Duration};

use jiff::Timestamp;
use logical::{Caller, Data, Namespace, Operation, PathAuth, Peer, Request, TokenType};
use policy::{AccessRequest, Capability, Grant, Verbatim};
use serde_json::Value;

/// Returns a request without a token. `parameters` is an object or `null`.
pub fn request(operation: Operation, path: &str, parameters: Value) -> Request {
    let needs_slash = operation.lists() && !path.is_empty() && !path.ends_with('/');
    let data = match parameters {
        Value::Object(data) => data,
        Value::Null => Data::new(),
        other => panic!("parameters must be an object, not {other}"),
    };

    Request {
        id: String::new(),
        operation,
        path: format!("{path}{}", if needs_slash { "/" } else { "" }),
        namespace: Namespace::root(),
        token: None,
        data,
        headers: Vec::new(),
        wrap: None,
        peer: Peer::default(),
        upload: None,
        body: None,
    }
}

/// Returns the holder of a service token with the policy `default`.
pub fn caller() -> Caller {
    Caller {
        namespace: Namespace::root(),
        accessor: "accessor".to_owned(),
        display_name: "token".to_owned(),
        policies: vec!["default".to_owned()],
        token_policies: vec!["default".to_owned()],
        identity_policies: Vec::new(),
        delegation: logical::Delegation::default(),
        metadata: BTreeMap::new(),
        entity_id: String::new(),
        entity_epoch: 0,
        token_type: TokenType::Service,
        ttl: Duration::ZERO,
        issued: Timestamp::UNIX_EPOCH,
        logged_in: None,
        num_uses: 0,
        token_id: "token".into(),
        cubbyhole_id: "cubbyhole".to_owned(),
        identity: None,
    }
}

/// Authorizes a request as if its path needed no token.
pub(super) fn grant(request: &Request) -> Grant {
    let access = AccessRequest {
        path: &request.path,
        capability: Capability::Read,
        auth: PathAuth::None,
        parameters: &request.data,
        endpoint: &Verbatim,
        wrap_ttl: None,
    };
    policy::decide(None, &access).granted().unwrap_or_else(|| panic!("an open path is denied"))
}
