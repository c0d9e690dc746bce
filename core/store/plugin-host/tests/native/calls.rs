//! Calls of a misbehaving plugin in C. The server survives each fault and describes it in one
//! sentence, and the next call works.

use std::{
    fs,
    future::poll_fn,
    sync::Arc,
    task::Poll,
    time::{Duration, Instant},
};

use plugin_api::{Bytes, Check, Error, ErrorKind, Op, Storage, Write};
use plugin_host::ProviderKind;
use tokio::task::JoinSet;

use crate::fixtures::{CALL_TIME, faulty, op, open, spec, storage, with_call_time};

/// Opens the plugin with the default limits, which a busy machine does not exceed.
async fn open_storage() -> Option<Arc<dyn Storage>> {
    Some(storage(&spec(ProviderKind::Storage, &faulty(&[])?), &[]).await)
}

async fn good_call(storage: &dyn Storage) {
    assert_eq!(storage.get(op(), "good").await.unwrap().unwrap().value, "good");
}

fn check(error: &Error, kind: ErrorKind, words: &str) {
    assert_eq!(error.kind, kind, "{error}");
    assert!(error.message.contains(words), "{:?} does not say {words:?}", error.message);
    assert!(!error.message.contains('\n'), "{error}");
}

/// Checks that a `get` of the storage plugin fails and that the next one works.
async fn check_get(storage: &dyn Storage, key: &str, kind: ErrorKind, words: &str) {
    check(&storage.get(op(), key).await.unwrap_err(), kind, words);
    good_call(storage).await;
}

#[tokio::test]
async fn answers() {
    let Some(storage) = open_storage().await else { return };
    let it = storage.as_ref();
    check_get(it, "panicked", ErrorKind::Panicked, "it panicked").await;
    check_get(it, "unknown", ErrorKind::Internal, "who knows [31m \u{fffd}").await;
    check_get(it, "null", ErrorKind::Internal, "a call was completed without answer").await;
    check_get(it, "empty", ErrorKind::Internal, "an answer has no content").await;
    check_get(it, "huge", ErrorKind::Internal, "an invalid slice of 1099511627776 bytes").await;
    check_get(it, "nowhere", ErrorKind::Internal, "an invalid slice of 5 bytes").await;
    check_get(it, "long", ErrorKind::Internal, "longer than the limit").await;
    let old = it.get(op(), "old").await.unwrap_err();
    assert!(old.kind == ErrorKind::Unavailable && !old.maybe_applied, "{old:?}");
    assert_eq!(it.get(op(), "thread").await.unwrap().unwrap().value, "elsewhere");
    good_call(it).await;
}

/// Checks that a write fails because of the plugin's invalid answer. The error must say that the
/// write may have taken effect.
async fn check_put(storage: &dyn Storage, key: &str, words: &str) {
    let error = storage.put(op(), key, Bytes::from_static(b"x")).await.unwrap_err();
    check(&error, ErrorKind::Internal, words);
    assert!(error.maybe_applied, "{error:?}");
    good_call(storage).await;
}

#[tokio::test]
async fn answers_to_writes() {
    let Some(storage) = open_storage().await else { return };
    let it = storage.as_ref();
    check_put(it, "null", "a call was completed without answer").await;
    check_put(it, "empty", "an answer has no content").await;
    check_put(it, "none", "1 writes have 0 versions").await;
    check_put(it, "unversioned", "a value has no version").await;
    check_put(it, "cut", "a list is cut off").await;
    let version = it.put(op(), "good", Bytes::from_static(b"x")).await.unwrap();
    assert_eq!(version.as_bytes(), b"1");
    let full = it.put(op(), "full", Bytes::from_static(b"x")).await.unwrap_err();
    assert_eq!((full.kind, full.maybe_applied, full.failed_check), (ErrorKind::Full, false, None));
}

#[tokio::test]
async fn deadlines() {
    let Some(path) = faulty(&[]) else { return };
    let storage = storage(&with_call_time(&path), &[]).await;
    let it = storage.as_ref();
    let began = Instant::now();
    let words = "the plugin tested did not answer get within 500.0ms";
    check_get(it, "loop", ErrorKind::Timeout, words).await;
    check_get(it, "never", ErrorKind::Timeout, words).await;
    assert!(began.elapsed() >= CALL_TIME * 2);
    // The plugin now completes the previous call too. That answer must not reach this caller.
    assert_eq!(it.get(op(), "late").await.unwrap().unwrap().value, "late");
    good_call(it).await;
    check_get(it, "slow", ErrorKind::Timeout, words).await;
    tokio::time::sleep(CALL_TIME * 4).await;
    good_call(it).await;
    let written = it.put(op(), "never", Bytes::from_static(b"x")).await.unwrap_err();
    assert!(written.kind == ErrorKind::Timeout && written.maybe_applied, "{written:?}");
    it.put(op(), "good", Bytes::from_static(b"x")).await.unwrap();
}

/// Checks that dropping a plugin call does not block, and that the instance closes after the plugin
/// has completed the call.
#[tokio::test]
async fn dropped() {
    let Some(storage) = open_storage().await else { return };
    for _ in 0..20 {
        let mut call = storage.get(op(), "thread");
        let begun = poll_fn(|context| Poll::Ready(call.as_mut().poll(context))).await;
        assert!(begun.is_pending());
    }
    good_call(storage.as_ref()).await;
    storage.close().await.unwrap();
    let closed = storage.get(op(), "good").await.unwrap_err();
    check(&closed, ErrorKind::Cancelled, "the instance of the plugin tested is closed");
}

async fn check_disabled(key: &str) {
    let Some(path) = faulty(&[]) else { return };
    let bad = storage(&with_call_time(&path), &[]).await;
    let _ = bad.get(op(), key).await;
    // The first answer ends the call, and the second one follows a moment later.
    let refused = async {
        loop {
            if let Err(error) = bad.get(op(), "good").await {
                return error;
            }
        }
    };
    let error = tokio::time::timeout(CALL_TIME * 20, refused).await.unwrap();
    check(
        &error,
        ErrorKind::Internal,
        "tested completed a call twice or completed an unknown call and is disabled",
    );
    assert!(bad.put(op(), "good", Bytes::new()).await.is_err());
    // Another copy of the file is not affected.
    good_call(storage(&with_call_time(&path), &[]).await.as_ref()).await;
}

#[tokio::test]
async fn answers_twice() {
    check_disabled("twice").await;
    check_disabled("stranger").await;
}

/// Checks that a plugin that does not answer its calls gets no new ones, so that it cannot use up
/// the server's memory.
async fn check_unanswered(key: &'static str, unanswered: usize) {
    let Some(path) = faulty(&[]) else { return };
    let storage = storage(&with_call_time(&path), &[]).await;
    let mut calls = JoinSet::new();
    for _ in 0..300 {
        let storage = storage.clone();
        calls.spawn(async move { storage.get(op(), key).await.unwrap_err().kind });
    }
    while let Some(kind) = calls.join_next().await {
        assert_eq!(kind.unwrap(), ErrorKind::Timeout);
    }
    let error = storage.get(op(), "good").await.unwrap_err();
    check(&error, ErrorKind::Unavailable, &format!("has not answered {unanswered} calls"));
}

#[tokio::test]
async fn answers_never() {
    check_unanswered("never", 300).await;
}

/// Checks that a plugin gets no further calls once unanswered calls block all 256 of its threads.
#[tokio::test]
async fn blocks_all_threads() {
    check_unanswered("loop", 256).await;
}

/// Checks that no call waits behind a blocked one, wherever that is among many quick calls.
#[tokio::test]
async fn any_call_may_block() {
    // The blocked calls must not time out, because their cancellation would wake another thread.
    const HOUR: Duration = Duration::from_secs(3600);
    let Some(path) = faulty(&[]) else { return };
    let mut spec = spec(ProviderKind::Storage, &path);
    spec.limits.call_time = HOUR;
    let storage = storage(&spec, &[]).await;

    let mut blocked = JoinSet::new();
    for round in 0..128 {
        let mut quick = JoinSet::new();
        for position in 0..8 {
            let storage = storage.clone();
            if position == round % 8 {
                blocked.spawn(async move { storage.get(Op::within(HOUR), "loop").await });
            } else {
                quick.spawn(async move { good_call(storage.as_ref()).await });
            }
        }
        quick.join_all().await;
    }
}

#[tokio::test]
async fn quick_calls_reuse_threads_that_sleep_afterwards() {
    const CALLERS: usize = 32;
    let Some(path) = faulty(&[]) else { return };
    let mut spec = spec(ProviderKind::Storage, &path);
    spec.name = "counted".to_owned();
    let storage = storage(&spec, &[]).await;

    let mut callers = JoinSet::new();
    for _ in 0..CALLERS {
        let storage = storage.clone();
        callers.spawn(async move {
            for _ in 0..2_000 {
                good_call(storage.as_ref()).await;
            }
        });
    }
    callers.join_all().await;

    let threads = || {
        let tasks = fs::read_dir("/proc/self/task").unwrap().flatten();
        let lines = tasks.flat_map(|task| fs::read_to_string(task.path().join("stat")));
        lines.filter(|line| line.contains("(plugin-counted)"))
    };
    testkit::poll::until_true(|| threads().all(|line| line.contains(") S "))).await;

    // On a busy machine, some calls may have answered without having returned yet.
    let count = threads().count();
    assert!((1..=256 + CALLERS).contains(&count), "{count} threads");
}

#[tokio::test]
async fn the_lock_is_renewed_while_storage_calls_block_all_their_threads() {
    let Some(path) = faulty(&["-DWITH_LOCK"]) else { return };
    let loaded = plugin_host::load(&spec(ProviderKind::Storage, &path)).unwrap();
    let opened = open(&loaded, &[("lock", "")]).await.unwrap();
    let storage = opened.storage.unwrap();

    let mut calls: Vec<_> = (0..300).map(|_| storage.get(op(), "loop")).collect();
    let start = poll_fn(|context| {
        Poll::Ready(calls.iter_mut().all(|call| call.as_mut().poll(context).is_pending()))
    });
    assert!(tokio::task::coop::unconstrained(start).await);

    let lock = opened.ha_lock.unwrap();
    assert_eq!(lock.renew(op(), "lock", "one", CALL_TIME).await.unwrap(), None);
    lock.release(op(), "lock", "one").await.unwrap();
}

/// Checks that the functions of a non-blocking plugin run on the caller's thread.
#[tokio::test]
async fn never_blocks() {
    let Some(path) = faulty(&["-DFLAGS=SR_NONBLOCKING"]) else { return };
    let storage = storage(&with_call_time(&path), &[]).await;
    let mut call = storage.get(op(), "good");
    let first = poll_fn(|context| Poll::Ready(call.as_mut().poll(context))).await;
    assert!(matches!(first, Poll::Ready(Ok(Some(entry))) if entry.value == "good"));
    // It may still answer later, from a thread of its own.
    assert_eq!(storage.get(op(), "thread").await.unwrap().unwrap().value, "elsewhere");
    check_get(storage.as_ref(), "never", ErrorKind::Timeout, "did not answer get").await;
}

async fn check_list(storage: &dyn Storage, prefix: &str, limit: usize, words: &str) {
    let error = storage.list(op(), prefix, "", limit).await.unwrap_err();
    check(&error, ErrorKind::Internal, words);
    let page = storage.list(op(), "good/", "", 0).await.unwrap();
    assert_eq!((page.keys, page.more), (vec!["a".to_owned(), "b".to_owned()], false));
}

#[tokio::test]
async fn listings() {
    let Some(storage) = open_storage().await else { return };
    let it = storage.as_ref();
    check_list(it, "million/", 0, "a list has 1000000 names, the limit is 100000").await;
    check_list(it, "good/", 1, "a listing has 2 names, the limit is 1").await;
    check_list(it, "garbage/", 0, "a list has a name that is not UTF-8").await;
    check_list(it, "unsorted/", 0, "a listing is not in byte order").await;
    check_list(it, "deep/", 0, "a listing has a name that is not an immediate child").await;
    check_list(it, "cut/", 0, "a list is cut off").await;
    check_list(it, "more/", 0, "a list is cut off").await;
    check_list(it, "lies/", 0, "a list is cut off").await;
}

#[tokio::test]
async fn openings() {
    let Some(path) = faulty(&[]) else { return };
    let loaded = plugin_host::load(&with_call_time(&path)).unwrap();
    let check_open = async |setting: &str, kind, words: &str| {
        let error = open(&loaded, &[(setting, "1")]).await.err().unwrap();
        check(&error, kind, words);
    };
    check_open("never", ErrorKind::Timeout, "the plugin tested did not answer open within").await;
    check_open("seal", ErrorKind::Internal, "it opened an instance that provides no storage").await;
    good_call(open(&loaded, &[]).await.unwrap().storage.unwrap().as_ref()).await;
}

/// Checks that calls beyond a plugin's declared capabilities do not reach the plugin.
#[tokio::test]
async fn unclaimed() {
    let Some(storage) = open_storage().await else { return };
    let checks = [Check::Absent("good".to_owned())];
    let error = storage.apply(op(), &checks, &[]).await.unwrap_err();
    check(&error, ErrorKind::Unsupported, "apply with checks is not supported");
    let writes = ["a", "b"].map(|key| Write::Delete(key.to_owned()));
    let error = storage.apply(op(), &[], &writes).await.unwrap_err();
    check(&error, ErrorKind::TooLarge, "the batch has too many writes: 2, the limit is 1");
    check(&storage.get(op(), "a//b").await.unwrap_err(), ErrorKind::InvalidArgument, "empty segm");
    let long = "k".repeat(1025);
    check(&storage.get(op(), &long).await.unwrap_err(), ErrorKind::TooLarge, "the limit is 1024");
    storage.health(op()).await.unwrap();
}
