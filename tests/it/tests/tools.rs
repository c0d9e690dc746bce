//! Tests of explanations of policies, of copying and moving KV secrets, and of password policies.

mod denials;
mod explain;
mod transfer;

use client::{ApiRequest, Client};
use serde_json::{Value, json};

use crate::support::{TestServer, create_token};

/// Sends a write, and returns its status and its data or errors.
async fn post(client: &Client, path: &str, body: Value) -> (u16, Value) {
    let reply = client.send(&ApiRequest::post(path, body)).await.unwrap();
    let found = reply.member("errors").or(reply.data()).cloned();
    (reply.status.as_u16(), found.unwrap_or_default())
}

/// Sends a write that must succeed, and returns its data.
async fn write(client: &Client, path: &str, body: Value) -> Value {
    let (status, data) = post(client, path, body).await;
    assert!(status < 300, "{path}: {data}");
    data
}

/// Returns the data at a path, or null.
async fn read(client: &Client, path: &str) -> Value {
    client.read(path).await.unwrap().and_then(|it| it.data().cloned()).unwrap_or_default()
}

fn rule(path: &str, capabilities: &str) -> String {
    format!(
        "path {path:?} {{ capabilities = {:?} }}\n",
        capabilities.split(' ').collect::<Vec<_>>()
    )
}

async fn set_policy(root: &Client, name: &str, text: &str) {
    write(root, &format!("sys/policies/acl/{name}"), json!({ "policy": text })).await;
}

/// Returns a client whose token has this policy and the default one.
async fn holder(server: &TestServer, root: &Client, policy: &str) -> Client {
    server.client(Some(&create_token(root, json!({ "policies": [policy] })).await))
}

#[tokio::test]
async fn password_policies_are_checked_stored_and_used() {
    let (_server, root) = TestServer::dev().await;
    let path = "sys/policies/password/pin";
    for body in [
        json!({}),
        json!({"policy": "length = 8"}),
        json!({"policy": "length = 8\nrule \"charset\" { charset = \"0\" min_chars = 1 }"}),
        json!({"policy": "length = 8\nrule \"charset\" { charset = \"0\" }", "entropy_source": "seal"}),
    ] {
        assert_eq!(post(&root, path, body).await.0, 400);
    }
    assert!(root.list("sys/policies/password").await.unwrap().is_empty());
    for digit in ["0", "1"] {
        let text =
            format!("length = 6\nrule \"charset\" {{ charset = \"{digit}\" min-chars = 1 }}");
        root.write(path, &json!({ "policy": text })).await.unwrap();
        assert_eq!(read(&root, &format!("{path}/generate")).await["password"], digit.repeat(6));
    }
    for (path, digits) in [("", 64), ("/3", 6), ("/platform", 64), ("/all/131072", 262_144)] {
        let data = write(&root, &format!("sys/tools/random{path}"), json!({"format": "hex"})).await;
        assert_eq!(data["random_bytes"].as_str().unwrap().len(), digits, "{path}");
    }
}
