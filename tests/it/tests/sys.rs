//! Tests of limits, warnings, quotas, moves of mounts, CORS, the web UI and remote audit devices on real servers.

use client::{ApiRequest, Client, Reply};
use serde_json::{Value, json};

mod audit;
mod cors;
mod expansion;
mod kv_authors;
mod parallel;
mod parameters;
mod quotas;
mod remount;
mod ui_headers;
mod unused;
mod web_ui;
mod zero_values;

async fn put(client: &Client, path: &str, body: Value) -> Reply {
    client.send(&ApiRequest::put(path, body)).await.unwrap()
}

async fn get(client: &Client, path: &str) -> Reply {
    client.send(&ApiRequest::get(path)).await.unwrap()
}

/// Sends a write that must succeed.
async fn set(client: &Client, path: &str, body: Value) {
    put(client, path, body).await.check().unwrap();
}

/// Returns the data of a read, or `null`.
async fn data(client: &Client, path: &str) -> Value {
    get(client, path).await.data().cloned().unwrap_or_default()
}

/// Sends a write that must be refused with status 400 and this text.
async fn refused(client: &Client, path: &str, body: Value, text: &str) {
    let reply = put(client, path, body.clone()).await;
    assert!(reply.status == 400 && reply.text.contains(text), "{body}: {}", reply.text);
}

/// Enables AppRole at `auth/app` with roles whose role ID is `id-<name>`, without secret IDs.
async fn enable_approle(root: &Client, roles: &[&str]) {
    set(root, "sys/auth/app", json!({"type": "approle"})).await;
    for name in roles {
        let role = json!({"bind_secret_id": false, "token_bound_cidrs": "127.0.0.0/8"});
        set(root, &format!("auth/app/role/{name}"), role).await;
        let id = json!({ "role_id": format!("id-{name}") });
        set(root, &format!("auth/app/role/{name}/role-id"), id).await;
    }
}

/// Logs in with a role of [`enable_approle`], and returns the token or the status.
async fn login(client: &Client, mount: &str, role: &str) -> Result<String, u16> {
    let body = json!({ "role_id": format!("id-{role}") });
    let reply = put(client, &format!("auth/{mount}/login"), body).await;
    let token = reply.member("auth").and_then(|auth| auth["client_token"].as_str());
    token.map(str::to_owned).ok_or(reply.status.as_u16())
}
