//! Transactions of Consul (`/v1/txn`).
//!
//! Reads use transactions too, because those have their keys in the body. Consul refuses some
//! characters in a URL.

use std::{
    collections::BTreeMap,
    hash::{BuildHasher, RandomState},
};

use base64::{Engine, engine::general_purpose::STANDARD};
use plugin_api::{Error, ErrorKind, Op, Result};
use reqwest::Method;
use serde::{Deserialize, Serialize};

use crate::{
    Stored,
    agent::{Agent, quote},
    config::Scope,
};

/// An operation on a key of Consul.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Operation {
    verb: &'static str,
    key: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    index: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    flags: Option<u32>,
}

/// An operation with its namespace and partition. A transaction ignores those in its URL.
#[derive(Serialize)]
struct Scoped<'a> {
    #[serde(flatten)]
    operation: &'a Operation,
    #[serde(flatten)]
    scope: &'a Scope,
}

/// An operation or its result, as an element of a transaction.
#[derive(Deserialize, Serialize)]
struct Element<T> {
    #[serde(rename = "KV")]
    kv: T,
}

/// The state of a key after an operation.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct State {
    key: String,
    /// The value in base64. Only a read returns it.
    value: Option<String>,
    modify_index: u64,
    /// ID of the session that holds the key as a lock.
    session: Option<String>,
}

/// The response to a transaction. Consul always sends both fields, so JSON without them is from
/// another server. `deserialize_with` makes them required, although they can be null.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Reply {
    #[serde(deserialize_with = "Option::deserialize")]
    results: Option<Vec<Element<State>>>,
    #[serde(deserialize_with = "Option::deserialize")]
    errors: Option<Vec<Failure>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Failure {
    op_index: usize,
    what: String,
}

impl State {
    fn decode(&self) -> Result<Stored> {
        let value = STANDARD.decode(self.value.as_deref().unwrap_or_default()).map_err(|_| {
            let text = "a value from Consul is not in base64; check the address";
            Error::new(ErrorKind::Corrupt, text)
        })?;
        let is_locked = self.session.as_ref().is_some_and(|session| !session.is_empty());
        Ok(Stored { value, index: self.modify_index, is_locked })
    }
}

impl Operation {
    fn new(verb: &'static str, key: String) -> Self {
        Self { verb, key, value: None, index: None, flags: None }
    }

    pub(crate) fn set(key: String, value: &[u8]) -> Self {
        Self { value: Some(STANDARD.encode(value)), ..Self::new("set", key) }
    }

    /// Works like [`set`](Self::set), but always gives the key the index that [`commit`] returns.
    ///
    /// Consul skips a write that changes nothing, and Consul 1.7 still responds with a new index. So
    /// the entry gets random flags.
    pub(crate) fn replace(key: String, value: &[u8]) -> Self {
        let flags = RandomState::new().hash_one(()) as u32;
        Self { flags: Some(flags), ..Self::set(key, value) }
    }

    pub(crate) fn delete(key: String) -> Self {
        Self::new("delete", key)
    }

    /// Returns the check that a key was last written at this index. `None` means that the key must
    /// not exist.
    pub(crate) fn check(key: String, index: Option<u64>) -> Self {
        let verb = if index.is_some() { "check-index" } else { "check-not-exists" };
        Self { index, ..Self::new(verb, key) }
    }
}

/// Reads several keys at one instant. Returns `None` if one of the keys is missing.
pub(crate) async fn get_all(
    agent: &Agent,
    op: Op,
    keys: Vec<String>,
) -> Result<Option<Vec<Stored>>> {
    let operations: Vec<_> = keys.into_iter().map(|key| Operation::new("get", key)).collect();
    let states = match run(agent, op, &operations).await {
        Ok(states) if states.len() == operations.len() => states,
        // Consul leaves out a key that the token must not read. A missing key fails like a check.
        Ok(_) => return Err(agent.permission_error()),
        Err(error) if error.failed_check.is_some() => return Ok(None),
        Err(error) => return Err(Error { maybe_applied: false, ..error }),
    };
    states.iter().map(State::decode).collect::<Result<_>>().map(Some)
}

/// Reads all keys that begin with one of the prefixes, at one instant.
pub(crate) async fn get_trees(
    agent: &Agent,
    op: Op,
    prefixes: &[&String],
) -> Result<BTreeMap<String, Stored>> {
    let operations: Vec<_> =
        prefixes.iter().map(|&prefix| Operation::new("get-tree", prefix.clone())).collect();
    let states = run(agent, op, &operations).await;
    let states = states.map_err(|error| Error { maybe_applied: false, ..error })?;
    states.iter().map(|state| Ok((state.key.clone(), state.decode()?))).collect()
}

/// Carries out all operations or none. The checks must come first. Returns the new index for each
/// operation that sets a value.
pub(crate) async fn commit(agent: &Agent, op: Op, operations: &[Operation]) -> Result<Vec<u64>> {
    let states = run(agent, op, operations).await?;

    // Deletions have no result, and only some checks have one. So the results of the writes are the
    // last `count` ones.
    let count = operations.iter().filter(|operation| operation.value.is_some()).count();
    let checks =
        states.len().checked_sub(count).ok_or_else(|| agent.permission_error().maybe_applied())?;
    Ok(states.iter().skip(checks).map(|state| state.modify_index).collect())
}

/// Sends a transaction, and returns its results. If operations fail, the error is that of the first
/// one.
async fn run(agent: &Agent, op: Op, operations: &[Operation]) -> Result<Vec<State>> {
    let element = |operation| Element { kv: Scoped { operation, scope: agent.scope() } };
    let elements: Vec<_> = operations.iter().map(element).collect();
    let body = serde_json::to_vec(&elements)
        .map_err(|error| Error::new(ErrorKind::Internal, error.to_string()))?;
    agent.check_size(body.len())?;

    let response = agent.send(op, Method::PUT, agent.url("txn"), body).await?;
    match (response.status, serde_json::from_slice(&response.body)) {
        (200, Ok(Reply { results, errors })) if errors.as_ref().is_none_or(Vec::is_empty) => {
            Ok(results.into_iter().flatten().map(|element| element.kv).collect())
        }
        (409, Ok(Reply { errors: Some(errors), .. })) => {
            let first = errors.iter().min_by_key(|failure| failure.op_index);
            Err(first.map_or_else(
                || agent.response_error(&response),
                |first| operation_error(agent, first),
            ))
        }
        _ => Err(agent.response_error(&response)),
    }
}

/// Converts the failure of an operation. Consul has no error codes, so this compares its texts.
/// Only their start is compared, because they contain the key.
fn operation_error(agent: &Agent, Failure { op_index, what }: &Failure) -> Error {
    const FAILED_CHECKS: [&str; 3] = ["key \"", "failed index check", "failed to check index"];
    if FAILED_CHECKS.iter().any(|start| what.starts_with(start)) {
        return Error::check_failed(*op_index);
    }
    if what.starts_with("Permission denied") {
        return agent.permission_error();
    }
    let text = format!("Consul refused a transaction ({}); check its log", quote(what));
    Error::new(ErrorKind::Internal, text)
}
