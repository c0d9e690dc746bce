//! Signs and sends the requests to DynamoDB, and repeats them.

use std::{sync::Arc, time::Duration};

use cloud::aws::{Credentials, Signer};
use futures_util::future::try_join_all;
use plugin_api::{Error, ErrorKind, Op, Result};
use serde_json::{Value, json};
use tokio::{
    sync::Semaphore,
    time::{timeout, timeout_at},
};

use crate::{
    config::Config,
    failure::{Cause, Failure},
    layout::{Item, merged, random_id},
    pauses::{Pauses, busy},
};

/// The action that changes entries. Only its errors have `maybe_applied` set.
pub(crate) const COMMIT: &str = "TransactWriteItems";
/// Time limit of the first attempt. Each further attempt gets this much more.
const ATTEMPT_TIME: Duration = Duration::from_secs(5);
/// Factor by which a commit with an unknown outcome gets more retries. If the outcome stays
/// unknown, the active node must reload its state. By default, the retries take longer than the 5 s
/// after which DynamoDB completes an abandoned transaction.
const COMMIT_RETRIES_FACTOR: u32 = 5;
/// Maximum number of items in a transaction that reads. It may return 4 MB, and an item has 400 KB.
const READ_ITEMS_MAX: usize = 8;

/// A client of one table.
pub(crate) struct Client {
    config: Arc<Config>,
    permits: Semaphore,
}

/// The response to a query or a scan.
pub(crate) struct Items {
    pub(crate) items: Vec<Item>,
    /// Primary key after which the next request continues. `None` at the end.
    pub(crate) next: Option<Value>,
}

/// What a call does if a running transaction includes one of its items.
#[derive(Clone, Copy, Eq, PartialEq)]
enum OnConflict {
    Retry,
    Fail,
}

impl Client {
    /// Creates a client that sends at most `parallel` concurrent requests.
    pub(crate) fn new(config: Arc<Config>, parallel: usize) -> Self {
        Self { config, permits: Semaphore::new(parallel) }
    }

    /// Adds the name of the table to the JSON object of a request.
    pub(crate) fn in_table(&self, members: Value) -> Value {
        merged(members, json!({"TableName": self.config.table}))
    }

    /// Reads an item. A transaction that is being applied may not have reached it yet.
    pub(crate) async fn get(&self, op: Op, key: Value) -> Result<Option<Item>> {
        let request = self.in_table(json!({"Key": key, "ConsistentRead": true}));
        Ok(Item::take(&mut self.call(op, "GetItem", request).await?, "Item"))
    }

    /// Reads an item. Fails with [`Cause::Conflict`] while a transaction includes it.
    pub(crate) async fn get_if_idle(&self, op: Op, key: Value) -> Result<Option<Item>, Failure> {
        let request = self.read_request(&[key]);
        let body = || request.clone();
        let response =
            self.send_with_retries(op, "TransactGetItems", &body, OnConflict::Fail).await?;
        Ok(read_items(response, 1)?.pop().flatten())
    }

    /// Reads items, and waits for the transactions that include them.
    pub(crate) async fn get_when_idle(&self, op: Op, keys: &[Value]) -> Result<Vec<Option<Item>>> {
        let mut calls = Vec::new();
        for keys in keys.chunks(READ_ITEMS_MAX) {
            calls.push(self.call(op, "TransactGetItems", self.read_request(keys)));
        }
        let responses = try_join_all(calls).await?;

        let mut items = Vec::new();
        for (response, keys) in responses.into_iter().zip(keys.chunks(READ_ITEMS_MAX)) {
            items.extend(read_items(response, keys.len())?);
        }
        Ok(items)
    }

    /// Sends a consistent `Query` or `Scan`, which continues after the primary key `start`.
    pub(crate) async fn page(
        &self,
        op: Op,
        action: &str,
        members: Value,
        start: Option<Value>,
    ) -> Result<Items> {
        let start = start.map(|key| json!({"ExclusiveStartKey": key})).unwrap_or_default();
        let request = merged(merged(members, start), json!({"ConsistentRead": true}));
        let mut response = self.call(op, action, self.in_table(request)).await?;

        let next = Item::take(&mut response, "LastEvaluatedKey").map(|key| key.0);
        match response.get_mut("Items").map(Value::take) {
            Some(Value::Array(items)) => {
                Ok(Items { items: items.into_iter().map(Item).collect(), next })
            }
            _ => Err(malformed()),
        }
    }

    /// Sends a request. Repeats it until the deadline after conflicts and throttling, and a few
    /// times after other temporary errors.
    pub(crate) async fn call(&self, op: Op, action: &str, body: Value) -> Result<Value, Failure> {
        self.call_with(op, action, &|| body.clone()).await
    }

    /// Works like [`call`](Self::call), but calls `body` for each attempt. The caller can then give
    /// each attempt a new random version, so a late attempt cannot store a version that the item
    /// has had before.
    pub(crate) async fn call_with(
        &self,
        op: Op,
        action: &str,
        body: &(dyn Fn() -> Value + Sync),
    ) -> Result<Value, Failure> {
        self.send_with_retries(op, action, body, OnConflict::Retry).await
    }

    /// Sends a request until it succeeds, fails for good, or reaches the deadline.
    ///
    /// Only network errors and server errors count against `max_retries`. Throttling, and conflicts
    /// with [`OnConflict::Retry`], are retried until the deadline.
    async fn send_with_retries(
        &self,
        op: Op,
        action: &str,
        body: &(dyn Fn() -> Value + Sync),
        on_conflict: OnConflict,
    ) -> Result<Value, Failure> {
        let mut pauses = Pauses::new();
        let mut retries = 0;
        let mut maybe_applied = false;
        let mut token = Value::Null;

        loop {
            // DynamoDB applies the attempts with one token at most once, and confirms all of them.
            // So the token must stay the same once an attempt may have been applied.
            if action == COMMIT && !maybe_applied {
                token = json!({"ClientRequestToken": hex::encode(random_id())});
            }

            let time = ATTEMPT_TIME * (retries + 1);
            let text = merged(body(), token.clone()).to_string();
            let mut failure = match self.send(op, time, action, text).await {
                Ok(response) => return Ok(response),
                Err(failure) => failure,
            };

            // The rejection of a later attempt says nothing about the outcome of an earlier one.
            maybe_applied |= action == COMMIT && failure.error.maybe_applied;
            failure.error.maybe_applied = maybe_applied;

            let should_retry = match failure.cause {
                Cause::Conflict => on_conflict == OnConflict::Retry,
                Cause::Busy => true,
                Cause::Other => {
                    retries += 1;
                    let factor = if maybe_applied { COMMIT_RETRIES_FACTOR } else { 1 };
                    failure.error.retryable && retries <= factor * self.config.max_retries
                }
                Cause::Condition(_) | Cause::MissingTable | Cause::ExistingTable => false,
            };
            if !should_retry || pauses.wait(op).await.is_err() {
                return Err(failure);
            }
        }
    }

    /// Sends a request once, and waits up to `time` for the response.
    async fn send(
        &self,
        op: Op,
        time: Duration,
        action: &str,
        body: String,
    ) -> Result<Value, Failure> {
        let Config { url, region, http, .. } = &*self.config;
        let credentials = self.credentials(op).await?;

        let permit = timeout_at(op.deadline.into(), self.permits.acquire()).await;
        let _permit = permit.ok().filter(|_| !op.remaining().is_zero()).ok_or_else(busy)?;

        let target = format!("DynamoDB_20120810.{action}");
        let headers = [("content-type", "application/x-amz-json-1.0"), ("x-amz-target", &target)];
        let signer = Signer { credentials: &credentials, service: "dynamodb", region };

        let sending = http.send(signer.post(url, &headers, body)?);
        let response = timeout(time.min(op.remaining()), sending).await.unwrap_or_else(|_| {
            let text = format!("{url} did not answer in time; check the endpoint and the network");
            Err(Error::new(ErrorKind::Timeout, text))
        });
        let response = response.map_err(Error::maybe_applied)?;

        // The body cannot identify a success: it is `{}` for a missing item and for a write.
        let headers = response.headers();
        let format = headers.get("content-type").map(|it| it.as_bytes()).unwrap_or_default();
        let is_dynamodb =
            format.starts_with(b"application/x-amz-json") || headers.contains_key("x-amz-crc32");
        self.parse_response(action, response.status().as_u16(), is_dynamodb, response.body())
    }

    /// Returns the credentials that sign a request. Waits for their source until the deadline.
    async fn credentials(&self, op: Op) -> Result<Arc<Credentials>> {
        let found = timeout_at(op.deadline.into(), self.config.credentials.get()).await;
        let found = found.unwrap_or_else(|_| {
            Err(Error::new(ErrorKind::Timeout, "their source did not answer in time; check it"))
        });

        found.map_err(|error| Error {
            message: format!("cannot get the credentials for DynamoDB: {error}"),
            ..error
        })
    }

    /// Returns the JSON of a successful response. Reports rejected credentials to their cache.
    /// `is_dynamodb` says whether the response has the headers of DynamoDB.
    fn parse_response(
        &self,
        action: &str,
        status: u16,
        is_dynamodb: bool,
        body: &[u8],
    ) -> Result<Value, Failure> {
        let body: Value = serde_json::from_slice(body).unwrap_or_default();

        match status {
            200 if is_dynamodb && body.is_object() => Ok(body),
            400.. if body.get("__type").is_some() => {
                let failure = Failure::of_response(action, status, &body);
                if failure.error.kind == ErrorKind::Unauthenticated {
                    self.config.credentials.note_rejection();
                }
                Err(failure)
            }
            // A proxy sends this status before it forwards the request, so only this write fails.
            413 => {
                let text = "the request to DynamoDB is too large; raise the limit of the proxy";
                Err(Error::new(ErrorKind::TooLarge, text).into())
            }
            _ => {
                let service = format!("DynamoDB at {}", self.config.url);
                Err(outbound::foreign_response(&service, status).into())
            }
        }
    }

    /// Returns the `TransactGetItems` request for these primary keys.
    fn read_request(&self, keys: &[Value]) -> Value {
        let get = |key: &Value| json!({"Get": self.in_table(json!({"Key": key}))});
        json!({"TransactItems": keys.iter().map(get).collect::<Vec<_>>()})
    }
}

/// Returns the `count` items in the response to `TransactGetItems`.
fn read_items(mut response: Value, count: usize) -> Result<Vec<Option<Item>>> {
    let all = response.get_mut("Responses").and_then(Value::as_array_mut);
    let all = all.filter(|all| all.len() == count).ok_or_else(malformed)?;
    Ok(all.iter_mut().map(|it| Item::take(it, "Item")).collect())
}

/// Returns the error for a response that DynamoDB would not send.
pub(crate) fn malformed() -> Error {
    let text = "the response is not one of DynamoDB; check the endpoint and the proxy";
    Error::new(ErrorKind::Unavailable, text)
}
