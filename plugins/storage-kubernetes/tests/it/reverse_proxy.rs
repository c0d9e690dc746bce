//! Tests with a proxy that answers in place of the API server.

use std::{fs, path::Path, process, time::Duration};

use serde_json::json;
use testkit::reverse_proxy::{Reply, ReverseProxy, replies};

use crate::support::{op, open};

const KEY: &str = "core/lock";
const TTL: Duration = Duration::from_secs(60);
/// A Lease that the owner `one` holds.
const LEASE: &str = r#"{"apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
    "metadata": {"resourceVersion": "7", "annotations": {"strongroom-replaces": "none"}},
    "spec": {"holderIdentity": "one", "leaseDurationSeconds": 60}}"#;
/// The API server's refusal of a path that it does not know.
const UNKNOWN_PATH: &str = r#"{"apiVersion": "v1", "kind": "Status", "reason": "NotFound",
    "message": "the server could not find the requested resource", "details": {}}"#;

#[tokio::test]
async fn each_reply_of_a_proxy_is_an_outage() {
    let proxy = ReverseProxy::without_service();
    let config = json!({
        "current-context": "a",
        "contexts": [{"name": "a", "context": {"cluster": "a", "user": "a"}}],
        "clusters": [{"name": "a", "cluster": {"server": proxy.url()}}],
        "users": [{"name": "a", "user": {}}],
    });
    let file = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("kubeconfig-{}", process::id()));
    fs::write(&file, config.to_string()).unwrap();
    let settings = [("kubeconfig", file.to_str().unwrap()), ("namespace", "a")];

    let api_server = |status, body| Reply { status, content_type: "application/json", body };
    proxy.answer(api_server(200, LEASE));
    let lock = open(&settings, Vec::new()).await.unwrap();
    lock.acquire(op(), KEY, "one", TTL).await.unwrap().unwrap();

    for reply in replies() {
        proxy.answer(reply);
        for error in [
            lock.acquire(op(), KEY, "two", TTL).await.err(),
            lock.renew(op(), KEY, "one", TTL).await.err(),
            lock.release(op(), KEY, "one").await.err(),
            open(&settings, Vec::new()).await.err(),
        ] {
            assert!(error.as_ref().is_some_and(|it| it.retryable), "{reply:?}: {error:?}");
        }
    }

    proxy.answer(api_server(404, UNKNOWN_PATH));
    let error = lock.renew(op(), KEY, "one", TTL).await.unwrap_err();
    assert!(error.message.contains("could not find the requested resource"), "{error}");
    fs::remove_file(file).unwrap();
}
