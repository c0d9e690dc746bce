//! Tests of which failed storage calls are retried, and how often.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::Mutex;
use plugin_api::{
    Capabilities, Check, Entry, Error, ErrorKind, Op, Page, Result, Storage, Version, Write,
};

use super::{RETRIES_MAX, Retry};

/// A storage whose first calls fail with these errors.
struct FailingStorage {
    errors: Mutex<VecDeque<Error>>,
    calls: Mutex<u32>,
}

impl FailingStorage {
    fn next(&self) -> Result<()> {
        *self.calls.lock() += 1;
        self.errors.lock().pop_front().map_or(Ok(()), Err)
    }
}

#[async_trait]
impl Storage for FailingStorage {
    fn capabilities(&self) -> Capabilities {
        Capabilities::basic().with_batches(10, 1_000).with_checks()
    }

    async fn get(&self, _op: Op, _key: &str) -> Result<Option<Entry>> {
        self.next().map(|()| None)
    }

    async fn list(&self, _op: Op, _prefix: &str, _after: &str, _limit: usize) -> Result<Page> {
        self.next().map(|()| Page::default())
    }

    async fn apply(&self, _op: Op, _: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        self.next().map(|()| vec![Version::NONE; writes.len()])
    }
}

/// Runs each kind of call on a storage that first returns `errors`. Checks that the storage is
/// called `calls` times, and that the result is a success only if `ok` is set.
async fn check(errors: &[Error], budget: Duration, calls: u32, ok: bool) {
    for call in ["get", "list", "put", "delete", "apply"] {
        let errors_left = Mutex::new(errors.iter().cloned().collect());
        let failing = Arc::new(FailingStorage { errors: errors_left, calls: Mutex::new(0) });
        let retry = Retry::new(failing.clone());
        let op = Op::within(budget);
        let result = match call {
            "get" => retry.get(op, "k").await.map(|_| ()),
            "list" => retry.list(op, "", "", 0).await.map(|_| ()),
            "put" => retry.put(op, "k", Bytes::new()).await.map(drop),
            "delete" => retry.delete(op, "k").await,
            _ => retry.apply(op, &[], &[]).await.map(drop),
        };
        assert_eq!(*failing.calls.lock(), calls, "calls of {call} for {errors:?}");
        assert_eq!(result.is_ok(), ok, "{call} for {errors:?}: {result:?}");
    }
}

#[tokio::test]
async fn retryable_errors_are_repeated() {
    let long = Duration::from_secs(60);
    let away = Error::new(ErrorKind::Unavailable, "away");
    check(&[], long, 1, true).await;
    check(std::slice::from_ref(&away), long, 2, true).await;
    check(&[away.clone(), away.clone()], long, 3, true).await;
    check(&[Error::new(ErrorKind::Conflict, "no")], long, 1, false).await;
    check(&[Error::new(ErrorKind::Internal, "no")], long, 1, false).await;
    check(&[Error::new(ErrorKind::Timeout, "late")], long, 1, false).await;
    check(&[away.clone().maybe_applied()], long, 1, false).await;
    check(&[away.clone(), away.clone().maybe_applied()], long, 2, false).await;
    check(std::slice::from_ref(&away), Duration::from_millis(5), 1, false).await;
}

#[tokio::test]
async fn retries_end_at_their_limit() {
    let away = Error::new(ErrorKind::Unavailable, "away");
    let failing = Arc::new(FailingStorage {
        errors: Mutex::new(std::iter::repeat_n(away, 100).collect()),
        calls: Mutex::new(0),
    });
    let retry = Retry::new(failing.clone());
    retry.get(Op::within(Duration::from_secs(60)), "k").await.unwrap_err();
    assert_eq!(*failing.calls.lock(), RETRIES_MAX + 1);
}

#[tokio::test]
async fn a_throttled_read_is_recorded() {
    let errors = Mutex::new(VecDeque::from([Error::new(ErrorKind::RateLimited, "slow down")]));
    let storage = Retry::new(Arc::new(FailingStorage { errors, calls: Mutex::new(0) }));
    storage.get(Op::within(Duration::from_secs(60)), "a").await.unwrap();
    assert!(backoff::throttling::elapsed().is_some());
}
