//! Tests that a server works within the limits of Consul: 64 operations and 512 KiB a transaction.

use client::{ApiRequest, Client};
use futures_util::future::join_all;
use serde_json::{Value, json};
use testkit::consul::Consul;

use crate::support::{TestServer, cluster_listener, create_token};

mod registration;

/// A number of entries that no transaction can take.
const MANY: usize = 70;

/// A server on Consul.
struct Setup {
    server: TestServer,
    root: Client,
    consul: Consul,
}

impl Setup {
    /// Returns the number of keys in Consul that contain a text.
    fn count(&self, text: &str) -> usize {
        let keys = self.consul.call("GET", "/v1/kv/?keys&consistent", &Value::Null);
        keys.as_array().unwrap().iter().filter(|it| it.as_str().unwrap().contains(text)).count()
    }

    /// Waits until background work has left this number of keys that contain a text.
    async fn wait_for(&self, count: usize, text: &str) {
        self.server
            .until(&format!("leave {count} keys with {text}"), async |_| self.count(text) == count)
            .await;
    }

    async fn write(&self, path: &str, body: Value) {
        self.root.write(path, &body).await.unwrap();
    }

    async fn delete(&self, path: &str) {
        self.root.send(&ApiRequest::delete(path)).await.unwrap().check().unwrap();
    }

    /// Creates a child of a token, and returns it with its client.
    async fn child(&self, parent: &Client) -> (String, Client) {
        let token = create_token(parent, json!({"ttl": "1h"})).await;
        let client = self.server.client(Some(&token));
        (token, client)
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn large_work_fits_with_the_stanza_of_the_helm_charts() {
    let consul = Consul::start();
    // The chart replaces HOST_IP in the address, and sets the addresses of the node.
    let stanzas = format!(
        "ui = true\nstorage \"consul\" {{\n path = \"vault\"\n address = {:?}\n}}\n\
         service_registration \"kubernetes\" {{ pod_name = \"a\" }}\n",
        consul.address()
    );
    let (server, root, keys) =
        TestServer::unsealed_with_listener(&stanzas, &cluster_listener()).await;
    server.logged("does not register a service in Consul").await;
    let mut setup = Setup { server, root, consul };
    assert_eq!(setup.consul.call("GET", "/v1/agent/services", &Value::Null), json!({}));
    assert_eq!(setup.count("vault/.locks/core/lock"), 1);

    versions_are_removed(&setup).await;
    a_mount_is_filled(&setup).await;
    setup.delete("sys/mounts/old").await;
    setup.wait_for(0, "/upgraded-").await;
    tokens_are_revoked(&setup).await;
    concurrent_and_large_writes_are_answered(&setup).await;
    for number in 0..MANY {
        setup.write("sys/rotate", json!({})).await;
        setup.write(&format!("sys/mounts/m{number}"), json!({"type": "kv"})).await;
    }
    setup.server.restart().await;
    setup.server.unseal(&keys).await;
    assert_eq!(setup.root.list("kv/metadata").await.unwrap().len(), 3 * MANY);
    assert!(!setup.server.log().contains("too many"), "{}", setup.server.log_tail());
}

async fn versions_are_removed(setup: &Setup) {
    setup.write("sys/mounts/kv", json!({"type": "kv-v2"})).await;
    setup.write("kv/config", json!({"max_versions": 1000})).await;
    for number in 0..=3 * MANY {
        setup.write("kv/data/a", json!({"data": {"n": number}})).await;
    }
    // The record of the secret contains its latest version.
    assert_eq!(setup.count("/versions/a/"), 3 * MANY);
    let oldest = json!({"versions": (1..=MANY).collect::<Vec<_>>()});
    for action in ["delete", "undelete", "destroy"] {
        setup.write(&format!("kv/{action}/a"), oldest.clone()).await;
    }
    setup.wait_for(2 * MANY, "/versions/a/").await;
    setup.write("kv/config", json!({"max_versions": MANY + 1})).await;
    setup.write("kv/data/a", json!({"data": {}})).await;
    setup.wait_for(MANY, "/versions/a/").await;
    setup.delete("kv/metadata/a").await;
    setup.wait_for(0, "/versions/a/").await;
}

async fn a_mount_is_filled(setup: &Setup) {
    setup.write("sys/mounts/old", json!({"type": "kv"})).await;
    for number in 0..MANY {
        setup.write(&format!("old/upgraded-{number}"), json!({"v": "x".repeat(20_000)})).await;
    }
    assert_eq!(setup.count("/kv1/upgraded-"), MANY);
}

/// The conversion begins with the first maintenance of the mount, after a minute.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn a_mount_is_upgraded_to_version_2() {
    let consul = Consul::start();
    let (server, root, _) =
        TestServer::unsealed_with_listener(&consul.stanza(), &cluster_listener()).await;
    let setup = Setup { server, root, consul };
    a_mount_is_filled(&setup).await;
    setup.write("sys/mounts/old/tune", json!({"options": {"version": "2"}})).await;
    setup.wait_for(0, "/kv1/upgraded-").await;
    assert_eq!(setup.count("/upgraded-"), MANY);
}

async fn tokens_are_revoked(setup: &Setup) {
    let before = setup.count("/sys/token/");
    let (tree, top) = setup.child(&setup.root).await;
    for number in 0..MANY {
        top.write(&format!("cubbyhole/note-{number}"), &json!({"n": 1})).await.unwrap();
        let (_, child) = setup.child(&top).await;
        if number % 3 > 0 {
            child.write("cubbyhole/note-", &json!({"n": 1})).await.unwrap();
            setup.child(&child).await;
        }
    }
    setup.write("auth/token/revoke", json!({"token": tree})).await;
    setup.wait_for(0, "/note-").await;
    setup.wait_for(0, "/sys/revoke/").await;
    assert_eq!(setup.root.list("auth/token/accessors").await.unwrap().len(), 1);

    let (parent, client) = setup.child(&setup.root).await;
    for _ in 0..MANY {
        setup.child(&client).await;
    }
    setup.write("auth/token/revoke-orphan", json!({"token": parent})).await;
    setup.wait_for(0, "/sys/revoke/").await;
    assert_eq!(setup.root.list("sys/leases/lookup/auth/token/create").await.unwrap().len(), MANY);
    setup.write("sys/leases/revoke-prefix/auth/token/create", json!({})).await;
    // The root token keeps the marker that it has had children.
    setup.wait_for(before + 1, "/sys/token/").await;
    setup.wait_for(0, "/auth/token/create/").await;
}

/// Checks that groups of commits respect both limits, and that a value which is too large fails.
async fn concurrent_and_large_writes_are_answered(setup: &Setup) {
    let secret = |bytes: usize| json!({"data": {"v": "x".repeat(bytes)}});
    let write = async |number: usize| {
        let bytes = if number.is_multiple_of(20) { 360_000 } else { 10 };
        setup.write(&format!("kv/data/{number}"), secret(bytes)).await;
    };
    join_all((0..3 * MANY).map(write)).await;
    let refused =
        setup.root.send(&ApiRequest::put("kv/data/large", secret(400_000))).await.unwrap();
    assert_eq!(refused.status.as_u16(), 413, "{}", refused.text);
    assert!(refused.text.contains("raise its setting max_request_bytes"), "{}", refused.text);
}
