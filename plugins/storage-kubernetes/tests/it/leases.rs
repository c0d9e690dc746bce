//! Tests of the Lease object, of RBAC and of the settings.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use plugin_api::{HaLock, Result};
use serde_json::{Value, json};
use testkit::kubernetes::ApiServer;

use crate::support::{NAMESPACE, account, op, open, start};

const KEY: &str = "core/lock";
const TTL: Duration = Duration::from_secs(2);
const LEASES: &str = "/apis/coordination.k8s.io/v1/namespaces/secrets/leases";

#[track_caller]
fn assert_fails<T>(result: Result<T>, want: &str) {
    let error = result.err().expect(want);
    assert!(error.message.contains(want) && !error.retryable, "{want}: {error:?}");
}

#[tokio::test]
async fn mistakes_name_their_setting() {
    for (name, value) in [
        ("lease_name", "A/b"),
        ("namespace", "a-"),
        ("ha_enabled", "false"),
        ("colour", "red"),
        ("address", "https://a:1"),
    ] {
        assert_fails(open(&[(name, value)], Vec::new()).await, name);
    }
    assert_fails(open(&[], Vec::new()).await, "outside a pod, set \"kubeconfig\"");
}

/// The parts share one API server, because its start takes seconds.
#[tokio::test]
async fn the_lock_works_with_a_real_api_server() {
    let (api, pod) = start();
    let lock = open(&[], pod.variables()).await.unwrap();
    dates_have_no_effect(&api, &lock).await;
    each_verb_is_needed(&api).await;

    let kubeconfig = api.kubeconfig();
    let outside =
        |namespace| [("kubeconfig", kubeconfig.to_str().unwrap()), ("namespace", namespace)];
    let lost = open(&outside("missing"), Vec::new()).await.unwrap();
    assert_fails(lost.acquire(op(), KEY, "one", TTL).await, "\"missing\" not found");

    // A chart may create the Lease. Its labels stay while the lock is held.
    let labels = json!({"app": "x"});
    api.call("POST", LEASES, &json!({"metadata": {"name": "strongroom", "labels": labels}}));
    let other = open(&outside(NAMESPACE), Vec::new()).await.unwrap();
    other.acquire(op(), KEY, "one", TTL).await.unwrap().unwrap();
    let lease = api.call("GET", &format!("{LEASES}/strongroom"), &Value::Null);
    assert_eq!(lease["metadata"]["labels"], labels);
    assert_eq!(lease["spec"]["holderIdentity"], "one");
    assert_eq!(lease["spec"]["leaseDurationSeconds"], 2);

    let foreign = json!({"metadata": {"name": "foreign"}, "spec": {"holderIdentity": "x"}});
    api.call("POST", LEASES, &foreign);
    assert_fails(open(&[("lease_name", "foreign")], pod.variables()).await, "another program");
}

/// Checks that a Lease lasts for its duration, whatever the clock of its holder has shown.
async fn dates_have_no_effect(api: &ApiServer, lock: &Arc<dyn HaLock>) {
    for date in ["2001-01-01T00:00:00.000000Z", "2999-01-01T00:00:00.000000Z"] {
        let lease = json!({
            "metadata": {"name": "strongroom", "annotations": {"strongroom-replaces": "none"}},
            "spec": {"holderIdentity": "old", "leaseDurationSeconds": 1, "renewTime": date},
        });
        api.call("POST", LEASES, &lease);
        let start = Instant::now();
        lock.acquire(op(), KEY, "new", TTL).await.unwrap().unwrap();
        assert!(start.elapsed() >= Duration::from_secs(1), "{date}");
        lock.release(op(), KEY, "new").await.unwrap();
        assert_eq!(api.call("GET", LEASES, &Value::Null)["items"], json!([]));
    }
}

async fn each_verb_is_needed(api: &ApiServer) {
    const VERBS: [&str; 4] = ["get", "create", "patch", "delete"];
    for missing in VERBS {
        let name = format!("no-{missing}");
        let verbs: Vec<_> = VERBS.into_iter().filter(|verb| *verb != missing).collect();
        let used = async {
            let variables = account(api, &name, &verbs).variables();
            let lock = open(&[("lease_name", &name)], variables).await?;
            lock.acquire(op(), KEY, "one", TTL).await?;
            lock.renew(op(), KEY, "one", TTL).await?;
            lock.release(op(), KEY, "one").await
        };
        assert_fails(used.await, &format!("allows the verb \"{missing}\" on leases"));
    }
}
