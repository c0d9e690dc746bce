//! Tests of throttling, of errors of the service, and of lost responses.

use std::time::Duration;

use plugin_api::{Check, ErrorKind};
use serde_json::{Value, json};
use testkit::reverse_proxy::{Reply, ReverseProxy, replies};

use crate::support::{Service, apply, names, op, open, put, read, short_op};

const COMMIT: &str = "TransactWriteItems";

fn fault(action: &str, fault: &str, times: u32) -> Value {
    json!({"action": action, "fault": fault, "times": times})
}

#[tokio::test]
async fn a_commit_is_repeated_and_applied_once() {
    let service = Service::start();
    let storage = service.storage().await;
    service.count(COMMIT);
    for name in ["lose", "error", "throttle"] {
        service.fault(fault(COMMIT, name, 2));
        // A second application would fail at its own check.
        let checks = [Check::Absent(name.to_owned())];
        let versions = storage.apply(op(), &checks, &[put(name, "v")]).await.unwrap();
        assert_eq!(storage.get(op(), name).await.unwrap().unwrap().version, versions[0]);
        assert_eq!(service.count(COMMIT), 3);
    }
    for action in ["GetItem", "Query", "TransactGetItems"] {
        service
            .control("faults", &json!([fault(action, "throttle", 1), fault(action, "error", 1)]));
        assert_eq!(names(&storage, "").await, ["error", "lose", "throttle"]);
        assert!(service.count(action) >= 3);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_an_unknown_outcome_is_marked() {
    let service = Service::start();
    let storage = service.storage_with(&[("dynamodb_max_retries", "1")]).await.unwrap();
    service.fault(fault(COMMIT, "lose", 6));
    let error = storage.apply(op(), &[], &[put("a", "1")]).await.unwrap_err();
    assert!(error.maybe_applied && error.message.contains("InternalServerError"), "{error:?}");
    apply(&storage, &[put("b", "1")]).await;
    assert_eq!(read(&storage, "a").await.unwrap(), "1");

    service.fault(fault("TransactGetItems", "error", 2));
    assert!(!storage.get(op(), "a").await.unwrap_err().maybe_applied);

    // The log shows that the first attempt was not applied.
    service.fault(fault(COMMIT, "error", 1));
    let error = storage.apply(op(), &[Check::Absent("a".to_owned())], &[put("c", "1")]).await;
    assert!(error.is_err_and(|error| !error.maybe_applied && error.failed_check == Some(0)));

    // The log shows that it was, although the service has forgotten the token.
    service.fault(fault(COMMIT, "forget", 1));
    let versions = storage.apply(op(), &[Check::Absent("d".to_owned())], &[put("d", "1")]).await;
    assert_eq!(storage.get(op(), "d").await.unwrap().unwrap().version, versions.unwrap()[0]);

    // On a busy machine, the last attempt may not end before the deadline.
    service.fault(fault(COMMIT, "throttle", 1_000));
    let error = testkit::poll::retry_async(async || {
        let error = storage.apply(short_op(), &[], &[put("c", "1")]).await.unwrap_err();
        if error.kind == ErrorKind::Timeout { Err(error.message) } else { Ok(error) }
    })
    .await;
    assert_eq!((error.kind, error.maybe_applied), (ErrorKind::RateLimited, false));
    assert!(error.message.contains("raise the capacity"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_late_attempt_to_take_the_head_does_not_rewind_the_log() {
    let service = Service::start();
    let (storage, other) = (service.storage().await, service.storage().await);
    service.fault(fault("UpdateItem", "hold", 1));
    // The second attempt takes the head, and the failed check leaves it in the instance.
    let never = [Check::VersionIs("a".to_owned(), 1_u64.into())];
    let error = storage.apply(op(), &never, &[put("a", "1")]).await.unwrap_err();
    assert_eq!(error.failed_check, Some(0));
    apply(&other, &[put("b", "1")]).await;
    let key = json!({"Key": {"Path": {"S": "strongroom/commits"}, "Key": {"S": "head"}}});
    let head = || service.call("GetItem", key.clone())["Item"].take();
    let before = head();
    service.release();
    testkit::poll::block_until("the first attempt arrives", || head() != before);
    apply(&storage, &[put("c", "1")]).await;
    assert_eq!(head()["Number"]["N"], "2");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_slow_commit_is_awaited_with_its_token() {
    let service = Service::start();
    let storage = service.storage().await;
    service.count(COMMIT);
    service.fault(json!({"action": COMMIT, "fault": "stall", "first": 1}));
    let commit = tokio::spawn(async move { apply(&storage, &[put("a", "1")]).await });
    let mut attempts = 0;
    testkit::poll::block_until("the commit is repeated", || {
        attempts += service.count(COMMIT);
        attempts > 2
    });
    service.release();
    commit.await.unwrap();
}

#[tokio::test]
async fn each_reply_of_a_proxy_is_an_outage() {
    const TTL: Duration = Duration::from_secs(60);
    let service = Service::start();
    let proxy = ReverseProxy::start(&service.address());
    let opened = open(&proxy.address(), &[("dynamodb_max_retries", "0")]).await.unwrap();
    let (storage, lock) = (opened.storage.unwrap(), opened.ha_lock.unwrap());
    lock.acquire(op(), "lock", "one", TTL).await.unwrap().unwrap();

    let unknown = r#"{"__type":"com.amazonaws.dynamodb.v20120810#NewException"}"#;
    let unknown = Reply { status: 400, content_type: "application/x-amz-json-1.0", body: unknown };
    for reply in replies().chain([unknown]) {
        // After a commit, the next one needs no other request.
        proxy.forward();
        apply(&storage, &[put("a", "1")]).await;

        proxy.answer(reply);
        let error = storage.delete(op(), "a").await.unwrap_err();
        if reply.status == 413 {
            assert_eq!((error.kind, error.maybe_applied), (ErrorKind::TooLarge, false));
            continue;
        }
        assert!(error.maybe_applied, "{reply:?}: {error:?}");

        for error in [
            Some(error),
            storage.get(op(), "a").await.err(),
            storage.list(op(), "", "", 0).await.err(),
            lock.acquire(op(), "lock", "two", TTL).await.err(),
            lock.renew(op(), "lock", "one", TTL).await.err(),
            lock.release(op(), "lock", "one").await.err(),
        ] {
            let retryable = error.as_ref().map(|it| it.retryable);
            assert_eq!(retryable, Some(reply != unknown), "{reply:?}: {error:?}");
        }
    }
}
