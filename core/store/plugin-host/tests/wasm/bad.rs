//! Tests of a WASM plugin with errors, endless loops and wrong results. Each of them causes one
//! clear error, and later calls work again.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use plugin_api::{Error, ErrorKind, Op, Storage};
use plugin_host::{PluginLimits, PluginSpec, ProviderKind, SandboxGrant, load};

use crate::fixtures::{component, folder, op, open, spec, storage};

fn misbehaving() -> PluginSpec {
    let mut spec = spec(ProviderKind::Storage, &component("misbehaving.wasm"));
    spec.limits = PluginLimits {
        memory_bytes: 64 << 20,
        call_time: Duration::from_secs(30),
        fuel: 128 << 20,
        instances: 2,
        log_lines_per_second: 5,
    };
    spec
}

/// Returns the misbehaving plugin with a short time limit, for tests that exceed the limit.
fn with_short_calls() -> PluginSpec {
    let mut spec = misbehaving();
    spec.limits.call_time = Duration::from_millis(300);
    spec
}

async fn bad() -> Arc<dyn Storage> {
    storage(&misbehaving(), &[]).await
}

fn expect(error: &Error, kind: ErrorKind, words: &str) {
    let right = error.kind == kind && error.message.contains(words);
    assert!(right, "{kind:?}, {words}: {error:?}");
    assert!(error.message.len() <= 1_100 && !error.message.contains('\n'), "{error:?}");
}

async fn good(storage: &Arc<dyn Storage>) {
    assert_eq!(storage.get(op(), "good").await.unwrap().unwrap().value, "good");
}

/// Checks that the storage plugin works again after the backoff that follows several failures.
async fn good_again(storage: &Arc<dyn Storage>) {
    let deadline = Instant::now() + Duration::from_secs(20);
    while let Err(error) = storage.get(op(), "good").await {
        assert_eq!(error.kind, ErrorKind::Unavailable, "{error}");
        assert!(Instant::now() < deadline, "{error}");
        tokio::task::yield_now().await;
    }
    good(storage).await;
}

async fn check(key: &str, kind: ErrorKind, words: &str) {
    check_on(&bad().await, key, kind, words).await;
}

async fn check_on(storage: &Arc<dyn Storage>, key: &str, kind: ErrorKind, words: &str) {
    for _ in 0..2 {
        let error = storage.get(op(), key).await.unwrap_err();
        expect(&error, kind, words);
        assert!(!error.maybe_applied, "{error:?}");
        good(storage).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn traps() {
    for (key, words) in [
        ("panic", "the plugin \"tested\" trapped: wasm `unreachable`"),
        ("exit", "the plugin \"tested\" exited with the status"),
        ("recurse", "call stack exhausted"),
        ("memory", "needs more than its limit \"memory\" of 67108864 bytes"),
    ] {
        check(key, ErrorKind::Panicked, words).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_backtrace_of_a_trap_is_bounded_and_exempt_from_the_log_limit() {
    testkit::log::record(tracing::level_filters::LevelFilter::WARN);
    let mut spec = misbehaving();
    spec.limits.log_lines_per_second = 0;
    storage(&spec, &[]).await.get(op(), "recurse").await.unwrap_err();
    let log = testkit::log::recorded();
    let line = log.lines().find(|line| line.contains("call stack exhausted; backtrace")).unwrap();
    assert_eq!(line.split(" <- function ").count(), 32, "{line}");
}

#[tokio::test(flavor = "multi_thread")]
async fn time() {
    let late = "the plugin \"tested\" did not answer within its limit \"call_time\" of 300ms";
    for key in ["loop", "sleep"] {
        check_on(&storage(&with_short_calls(), &[]).await, key, ErrorKind::Timeout, late).await;
    }
    check("never", ErrorKind::Internal, "nothing in a component wakes").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn answers() {
    check("value/2000000", ErrorKind::Internal, "a value has 2000000 bytes, more than").await;
    check("error/1000000", ErrorKind::Internal, "xxxxx").await;
    check("unversioned", ErrorKind::Internal, "a value has no version").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn fuel() {
    let mut spec = misbehaving();
    spec.limits.fuel = 1 << 20;
    let storage = storage(&spec, &[]).await;
    let error = storage.get(op(), "value/2000000").await.unwrap_err();
    expect(&error, ErrorKind::Panicked, "passed more than its limit \"fuel\" of 1048576 bytes");
    good(&storage).await;
}

async fn listed(prefix: &str, words: &str) {
    // A million names take a second of processor time, and much longer on a busy machine.
    let op = Op::within(misbehaving().limits.call_time);
    let storage = bad().await;
    let error = storage.list(op, prefix, "", 0).await.unwrap_err();
    expect(&error, ErrorKind::Internal, words);
    good(&storage).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn listings() {
    listed("many/", "a listing has 1000000 names, the limit is 100000").await;
    listed("unordered/", "a listing is not in byte order").await;
    listed("deep/", "not an immediate child").await;
    listed("relative/", "has an invalid name").await;
    let storage = bad().await;
    let error = storage.list(op(), "", "a", 0).await.unwrap_err();
    expect(&error, ErrorKind::Internal, "not in byte order");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_with_an_unknown_result_is_reported() {
    let storage = bad().await;
    let error = storage.put(op(), "panic", "1".into()).await.unwrap_err();
    expect(&error, ErrorKind::Panicked, "the plugin \"tested\" trapped");
    assert!(error.maybe_applied);
    good(&storage).await;
    let error = storage.put(op(), "unversioned", "1".into()).await.unwrap_err();
    expect(&error, ErrorKind::Internal, "1 writes have 0 versions");
    assert!(error.maybe_applied);
}

#[tokio::test(flavor = "multi_thread")]
async fn floods() {
    let storage = bad().await;
    assert_eq!(storage.get(op(), "log/20000").await.unwrap(), None);
    good(&storage).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn repeated_failures_cause_a_pause() {
    let storage = bad().await;
    let mut last = String::new();
    for _ in 0..8 {
        last = storage.get(op(), "panic").await.unwrap_err().message;
    }
    assert!(last.contains("keeps failing; it is started again in"), "{last}");
    good_again(&storage).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_endless_loop_does_not_block_other_calls() {
    let mut spec = misbehaving();
    spec.limits.call_time = Duration::from_secs(5);
    let storage = storage(&spec, &[]).await;
    let looping = tokio::spawn({
        let storage = storage.clone();
        async move { storage.get(op(), "loop").await }
    });
    tokio::time::sleep(Duration::from_millis(100)).await;
    good(&storage).await;
    assert!(!looping.is_finished(), "the calls have waited for the loop");
    assert_eq!(looping.await.unwrap().unwrap_err().kind, ErrorKind::Timeout);
}

#[tokio::test(flavor = "multi_thread")]
async fn good_and_bad_calls_at_the_same_time() {
    let storage = bad().await;
    let mut calls = tokio::task::JoinSet::new();
    for number in 0..400 {
        let storage = storage.clone();
        calls.spawn(async move {
            let key = if number % 10 == 0 { "panic" } else { "good" };
            (key, storage.get(op(), key).await)
        });
    }
    let mut good_ones = 0;
    for (key, answer) in calls.join_all().await {
        match answer {
            Ok(value) => {
                assert_eq!((key, value.unwrap().value.as_ref()), ("good", b"good".as_slice()));
                good_ones += 1;
            }
            // After several panics, all calls are refused for a while.
            Err(error) if error.kind == ErrorKind::Unavailable => (),
            Err(error) => assert_eq!((key, error.kind), ("panic", ErrorKind::Panicked), "{error}"),
        }
    }
    assert!(good_ones >= 200, "{good_ones}");
    good_again(&storage).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_call_without_a_free_instance_times_out() {
    let mut spec = misbehaving();
    spec.limits.call_time = Duration::from_secs(2);
    spec.limits.instances = 1;
    let storage = storage(&spec, &[]).await;
    let looping = tokio::spawn({
        let storage = storage.clone();
        async move { storage.get(op(), "loop").await }
    });
    tokio::time::sleep(Duration::from_millis(100)).await;
    let soon = Op::within(Duration::from_millis(200));
    let error = storage.delete(soon, "a").await.unwrap_err();
    expect(&error, ErrorKind::Timeout, "had no free instance before the deadline");
    assert!(!error.maybe_applied);
    looping.await.unwrap().unwrap_err();
    good(&storage).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn opening() {
    let loaded = load(&with_short_calls()).unwrap();
    let error = open(&loaded, &[("open", "panic")]).await.err().unwrap();
    expect(&error, ErrorKind::Panicked, "the plugin \"tested\" trapped");
    let error = open(&loaded, &[("open", "loop")]).await.err().unwrap();
    expect(&error, ErrorKind::Timeout, "did not answer within its limit \"call_time\" of 300ms");
    let error = open(&loaded, &[("open", "nothing")]).await.err().unwrap();
    expect(&error, ErrorKind::Internal, "did not return the kind of provider");
    good(&open(&loaded, &[]).await.unwrap().storage.unwrap()).await;
}

/// Checks that the time limit of `open` also covers the startup code of a WASM component.
#[tokio::test(flavor = "multi_thread")]
async fn starting() {
    let mut spec = with_short_calls();
    spec.grants = vec![SandboxGrant::Env { variable: "CARGO_PKG_NAME".to_owned() }];
    let error = open(&load(&spec).unwrap(), &[]).await.err().unwrap();
    expect(&error, ErrorKind::Timeout, "did not answer within its limit \"call_time\" of 300ms");
}

#[tokio::test(flavor = "multi_thread")]
async fn closing() {
    let storage = storage(&with_short_calls(), &[("close", "loop")]).await;
    let error = storage.close().await.unwrap_err();
    expect(&error, ErrorKind::Timeout, "did not answer within its limit \"call_time\" of 300ms");
}

/// Checks that endless loops in all instances of a WASM component do not block the server's
/// threads.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn endless_loops_do_not_block_the_server() {
    let mut spec = misbehaving();
    spec.limits.call_time = Duration::from_secs(3);
    spec.limits.instances = 4;
    let storage = storage(&spec, &[]).await;
    let mut loops = tokio::task::JoinSet::new();
    for _ in 0..4 {
        let storage = storage.clone();
        loops.spawn(async move { storage.get(op(), "loop").await });
    }
    let others = tokio::spawn(async {
        let mut delays = Vec::new();
        for _ in 0..21 {
            let begun = Instant::now();
            tokio::time::sleep(Duration::from_millis(1)).await;
            delays.push(begun.elapsed());
        }
        delays.sort();
        delays
    });
    let delays = others.await.unwrap();
    // The median, because other processes may delay single wake-ups.
    assert!(delays[10] < Duration::from_millis(50), "{delays:?}");
    for ended in loops.join_all().await {
        assert_eq!(ended.unwrap_err().kind, ErrorKind::Timeout);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_inherited() {
    let storage = bad().await;
    assert_eq!(storage.get(op(), "environment").await.unwrap().unwrap().value, "0");
    assert_eq!(storage.get(op(), "env/PATH").await.unwrap(), None);
    let error = storage.get(op(), "read/etc/passwd").await.unwrap_err();
    assert_eq!(error.kind, ErrorKind::PermissionDenied);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_component_can_use_its_grants_only() {
    let (open_folder, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    std::fs::write(open_folder.path().join("note"), "hello").unwrap();
    std::fs::write(other.path().join("secret"), "hidden").unwrap();
    std::os::unix::fs::symlink(other.path(), open_folder.path().join("link")).unwrap();
    let mut spec = misbehaving();
    spec.grants = vec![
        folder("/in", open_folder.path(), false),
        SandboxGrant::Env { variable: "CARGO_MANIFEST_DIR".to_owned() },
    ];
    let storage = storage(&spec, &[]).await;
    assert_eq!(storage.get(op(), "read/in/note").await.unwrap().unwrap().value, "hello");
    assert_eq!(storage.get(op(), "environment").await.unwrap().unwrap().value, "1");
    assert!(storage.get(op(), "env/CARGO_MANIFEST_DIR").await.unwrap().is_some());
    for path in ["in/../../etc/passwd", "in/link/secret"] {
        storage.get(op(), &format!("read/{path}")).await.unwrap_err();
    }
    storage.put(op(), "in/new", "1".into()).await.unwrap_err();
    assert!(!open_folder.path().join("new").exists());
}
