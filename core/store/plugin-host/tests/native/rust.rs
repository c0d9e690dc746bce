//! Tests of a native plugin in Rust: panics, blocking, cancellation and closing.

use std::{sync::Arc, time::Duration};

use plugin_api::{Bytes, ErrorKind, Op, Storage};
use plugin_host::{ProviderKind, load};

use crate::fixtures::{everything, op, open, spec, storage, with_call_time};

async fn open_storage() -> Arc<dyn Storage> {
    storage(&spec(ProviderKind::Storage, &everything()), &[]).await
}

async fn good_call(storage: &dyn Storage) {
    storage.put(op(), "good", Bytes::from_static(b"value")).await.unwrap();
    assert_eq!(storage.get(op(), "good").await.unwrap().unwrap().value, "value");
}

async fn check_panic(storage: &dyn Storage, key: &str) {
    let read = storage.get(op(), key).await.unwrap_err();
    assert_eq!((read.kind, read.maybe_applied), (ErrorKind::Panicked, false), "{read:?}");
    let written = storage.put(op(), key, Bytes::new()).await.unwrap_err();
    assert_eq!((written.kind, written.maybe_applied), (ErrorKind::Panicked, true), "{written:?}");
    assert!(!written.message.contains("secret"), "{written:?}");
    good_call(storage).await;
}

#[tokio::test]
async fn panics() {
    let storage = open_storage().await;
    check_panic(storage.as_ref(), "panic").await;
    check_panic(storage.as_ref(), "panic-later").await;
    let loaded = load(&spec(ProviderKind::Storage, &everything())).unwrap();
    let error = open(&loaded, &[("panics", "true")]).await.err().unwrap();
    assert_eq!(error.kind, ErrorKind::Panicked);
    // This panic happens after the provider was opened.
    let error = open(&loaded, &[("panics_in_capabilities", "true")]).await.err().unwrap();
    assert_eq!(error.kind, ErrorKind::Panicked);
    let error = open(&loaded, &[("nothing", "1")]).await.err().unwrap();
    assert_eq!(error.kind, ErrorKind::ConfigInvalid);
    assert!(error.message.starts_with("the setting \"nothing\" is not known here"), "{error}");
    good_call(open(&loaded, &[]).await.unwrap().storage.unwrap().as_ref()).await;
}

/// Checks that a native plugin cancels calls whose caller no longer waits, so that they do not
/// delay closing.
#[tokio::test]
async fn cancels() {
    let storage = open_storage().await;
    let short = || Op::within(Duration::from_millis(30));

    let mut sent = 0;
    while sent < 10 {
        let read = storage.get(short(), "never").await.unwrap_err();
        assert_eq!((read.kind, read.maybe_applied), (ErrorKind::Timeout, false), "{read:?}");

        // On a busy machine, the deadline can pass before the write is sent to the plugin.
        let written = storage.put(short(), "never", Bytes::new()).await.unwrap_err();
        assert_eq!(written.kind, ErrorKind::Timeout);
        if written.maybe_applied {
            sent += 1;
        } else {
            assert!(written.message.starts_with("the deadline passed before"), "{written:?}");
        }
    }

    assert!(storage.get(op(), "later").await.unwrap().is_none());
    good_call(storage.as_ref()).await;
    tokio::time::timeout(Duration::from_secs(5), storage.close()).await.unwrap().unwrap();
    assert_eq!(storage.get(op(), "good").await.unwrap_err().kind, ErrorKind::Cancelled);
}

/// Checks that callers can cancel shortly before, during or after a plugin's answer. Each caller
/// gets only its own answers, and no call stays pending.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn callers_that_give_up() {
    let storage = open_storage().await;
    let mut tasks = tokio::task::JoinSet::new();
    for i in 0..30_u64 {
        let storage = storage.clone();
        tasks.spawn(async move {
            let (key, value) = (format!("k/{i}"), Bytes::from(i.to_string()));
            storage.put(op(), &key, value.clone()).await.unwrap();
            for round in 0..60 {
                // The plugin answers after 20 ms.
                let timeout = Duration::from_micros(19_500 + 100 * ((i + round) % 20));
                let late = tokio::time::timeout(timeout, storage.get(op(), "later"));
                let gave_up = late.await.is_err();
                let entry = storage.get(op(), &key).await.unwrap().unwrap();
                assert_eq!(entry.value, value, "{gave_up}");
            }
        });
    }
    while let Some(done) = tasks.join_next().await {
        done.unwrap();
    }
    tokio::time::timeout(Duration::from_secs(5), storage.close()).await.unwrap().unwrap();
}

/// Checks that blocked plugin calls delay neither other calls nor the server, which has a single
/// thread here.
#[tokio::test]
async fn blocked_calls_delay_nothing_else() {
    let storage = open_storage().await;
    let mut blocked = tokio::task::JoinSet::new();
    for _ in 0..50 {
        let storage = storage.clone();
        blocked.spawn(async move { storage.get(op(), "block").await });
    }
    for _ in 0..100 {
        good_call(storage.as_ref()).await;
    }
    assert!(blocked.try_join_next().is_none());
    storage.get(op(), "unblock").await.unwrap();
    while let Some(answer) = blocked.join_next().await {
        assert_eq!(answer.unwrap().unwrap(), None);
    }
}

/// Checks that a blocked plugin call times out after `call_time`, and that the plugin instance
/// closes only after the call has ended.
#[tokio::test]
async fn blocked_calls_time_out() {
    let storage = storage(&with_call_time(&everything()), &[]).await;
    let error = storage.put(op(), "block", Bytes::new()).await.unwrap_err();
    assert_eq!((error.kind, error.maybe_applied), (ErrorKind::Timeout, true));
    assert_eq!(error.message, "the plugin tested did not answer apply within 500.0ms");
    let error = storage.close().await.unwrap_err();
    assert!(error.message.contains("the plugin tested was not closed"), "{error}");
    good_call(storage.as_ref()).await;
    storage.get(op(), "unblock").await.unwrap();
    storage.close().await.unwrap();
    assert_eq!(storage.get(op(), "good").await.unwrap_err().kind, ErrorKind::Cancelled);
}

/// Checks that `acquire` waits for the HA lock until shortly before the deadline, so that its
/// answer is in time.
#[tokio::test]
async fn acquire_waits_for_the_lock() {
    let loaded = load(&spec(ProviderKind::HaLock, &everything())).unwrap();
    let lock = open(&loaded, &[]).await.unwrap().ha_lock.unwrap();
    let ttl = Duration::from_secs(60);
    assert_eq!(lock.acquire(op(), "lock", "first", ttl).await.unwrap(), Some(ttl));
    // The plugin has the last tenth of this time for its answer.
    let short = Op::within(Duration::from_secs(5));
    assert_eq!(lock.acquire(short, "lock", "second", ttl).await.unwrap(), None);
    let (waiting, released) = tokio::join!(
        lock.acquire(op(), "lock", "second", ttl),
        lock.release(op(), "lock", "first"),
    );
    released.unwrap();
    assert_eq!(waiting.unwrap(), Some(ttl));
    assert_eq!(lock.renew(op(), "lock", "first", ttl).await.unwrap(), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_calls() {
    let storage = open_storage().await;
    let mut tasks = tokio::task::JoinSet::new();
    for i in 0..2_000_u32 {
        let storage = storage.clone();
        tasks.spawn(async move {
            let (key, value) = (format!("k/{i}"), Bytes::from(vec![i as u8; (i as usize) * 7]));
            storage.put(op(), &key, value.clone()).await.unwrap();
            if i % 10 == 0 {
                assert!(storage.get(op(), "later").await.unwrap().is_none());
            }
            assert_eq!(storage.get(op(), &key).await.unwrap().unwrap().value, value);
        });
    }
    while let Some(done) = tasks.join_next().await {
        done.unwrap();
    }
    assert_eq!(storage.list(op(), "k/", "", 0).await.unwrap().keys.len(), 2_000);
}
