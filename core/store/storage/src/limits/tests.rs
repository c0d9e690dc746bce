//! Tests of the limits on storage calls: sizes, deadlines and concurrency.

use std::{
    sync::Arc,
    task::{Context, Waker},
    time::Duration,
};

use async_trait::async_trait;
use bytes::Bytes;
use plugin_api::{
    Capabilities, Check, Entry, ErrorKind, Op, Page, Result, Storage, Version, Write,
};

use super::Limits;
use crate::{Inmem, KeyScan};

/// A storage whose calls never return, except the reads of keys named `quick`.
struct HangingStorage(Capabilities);

#[async_trait]
impl Storage for HangingStorage {
    fn capabilities(&self) -> Capabilities {
        self.0
    }

    async fn get(&self, _op: Op, key: &str) -> Result<Option<Entry>> {
        if key.ends_with("/quick") {
            return Ok(None);
        }
        std::future::pending().await
    }

    async fn list(&self, _op: Op, _prefix: &str, _after: &str, _limit: usize) -> Result<Page> {
        std::future::pending().await
    }

    async fn apply(&self, _op: Op, _: &[Check], _: &[Write]) -> Result<Vec<Version>> {
        std::future::pending().await
    }
}

fn hanging_storage(parallel: usize) -> Limits {
    let capabilities = Capabilities::basic().with_entry_limits(8, 4).with_batches(2, 10);
    Limits::new(Arc::new(HangingStorage(capabilities)), parallel)
}

fn soon() -> Op {
    Op::within(Duration::from_millis(30))
}

/// Checks the kind of an error, and whether the write may have been applied.
fn check<T>(result: Result<T>, kind: ErrorKind, maybe_applied: bool) {
    let error = result.map(|_| ()).unwrap_err();
    assert_eq!((error.kind, error.maybe_applied), (kind, maybe_applied), "{error}");
}

fn put(key: &str, value: &'static [u8]) -> Write {
    Write::Put(key.to_owned(), Bytes::from_static(value))
}

#[tokio::test]
async fn oversized_calls_do_not_reach_the_storage() {
    use ErrorKind::{InvalidArgument, TooLarge, Unsupported};
    let limits = hanging_storage(1);
    let op = soon();
    check(limits.get(op, "").await, InvalidArgument, false);
    check(limits.get(op, "123456789").await, TooLarge, false);
    check(limits.put(op, "k", Bytes::from_static(b"12345")).await, TooLarge, false);
    check(limits.delete(op, "k/").await, InvalidArgument, false);
    check(limits.list(op, "k", "", 0).await, InvalidArgument, false);
    let three = [put("a", b""), put("b", b""), put("c", b"")];
    check(limits.apply(op, &[], &three).await, TooLarge, false);
    let heavy = [put("aa", b"1234"), put("b", b"1234")];
    check(limits.apply(op, &[], &heavy).await, TooLarge, false);
    check(limits.apply(op, &[], &[put("a", b"12345")]).await, TooLarge, false);
    let checks = [Check::Absent("a".to_owned())];
    check(limits.apply(op, &checks, &[]).await, Unsupported, false);
}

#[tokio::test]
async fn calls_end_at_their_deadline() {
    use ErrorKind::Timeout;
    let limits = hanging_storage(1);
    check(limits.get(soon(), "k").await, Timeout, false);
    check(limits.list(soon(), "", "", 0).await, Timeout, false);
    check(limits.put(soon(), "k", Bytes::new()).await, Timeout, true);
    check(limits.delete(soon(), "k").await, Timeout, true);
    let late = Op::within(Duration::ZERO);
    check(limits.put(late, "k", Bytes::new()).await, Timeout, false);
}

#[tokio::test]
async fn calls_wait_for_a_permit_until_their_deadline() {
    let limits = Arc::new(hanging_storage(1));
    let holder = tokio::spawn({
        let limits = limits.clone();
        async move { limits.get(Op::within(Duration::from_secs(60)), "k").await }
    });
    tokio::task::yield_now().await;
    check(limits.put(soon(), "k", Bytes::new()).await, ErrorKind::Timeout, false);
    holder.abort();
    limits.close().await.unwrap();
    check(limits.get(soon(), "k").await, ErrorKind::Cancelled, false);
}

#[tokio::test]
async fn a_flood_of_calls_delays_only_its_own_mount() {
    let limits = Limits::new(Arc::new(HangingStorage(Capabilities::basic())), 16);
    let (op, mut context) =
        (Op::within(Duration::from_secs(600)), Context::from_waker(Waker::noop()));
    let mut flood: Vec<_> = (0..40).map(|_| limits.get(op, "logical/a/slow")).collect();
    assert!(flood.iter_mut().all(|call| call.as_mut().poll(&mut context).is_pending()));
    for (key, is_served) in [
        ("logical/a/other/quick", false),
        ("local/logical/a/quick", false),
        ("logical/b/quick", true),
        ("namespaces/n/logical/a/quick", true),
        ("sys/expire/quick", true),
        ("core/quick", true),
    ] {
        assert_eq!(limits.get(op, key).as_mut().poll(&mut context).is_ready(), is_served, "{key}");
    }
}

/// A storage whose service returns at most `cap` names. It reports more names only after a full page.
struct CappedStorage {
    entries: Inmem,
    cap: usize,
}

#[async_trait]
impl Storage for CappedStorage {
    fn capabilities(&self) -> Capabilities {
        self.entries.capabilities()
    }

    async fn get(&self, op: Op, key: &str) -> Result<Option<Entry>> {
        self.entries.get(op, key).await
    }

    async fn list(&self, op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        let keys = self.entries.list(op, prefix, after, limit.min(self.cap)).await?.keys;
        Ok(Page { more: keys.len() == limit, keys })
    }

    async fn apply(&self, op: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        self.entries.apply(op, checks, writes).await
    }
}

#[tokio::test]
async fn the_limit_of_a_service_does_not_end_a_listing() {
    let op = Op::within(Duration::from_secs(60));
    let keys: Vec<String> = (0..600).map(|number| format!("logical/{number:03}")).collect();

    for cap in [100, 250, 599, 600] {
        let capped = CappedStorage { entries: Inmem::default(), cap };
        let storage = Arc::new(Limits::new(Arc::new(capped), 1));
        for key in &keys {
            storage.put(op, key, Bytes::new()).await.unwrap();
        }

        let page = storage.list(op, "logical/", "", 1_000).await.unwrap();
        assert_eq!((page.keys.len(), page.more), (cap, cap < keys.len()));

        let mut scan = KeyScan::new(storage, 1);
        for key in &keys {
            assert_eq!(scan.next().await.unwrap().as_ref(), Some(key), "cap {cap}");
        }
        assert_eq!(scan.next().await.unwrap(), None);
    }
}
