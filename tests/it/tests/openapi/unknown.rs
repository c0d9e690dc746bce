//! Sends an unknown parameter to each write and deletion of the OpenAPI document.

use std::collections::BTreeMap;

use client::{ApiRequest, Client};
use serde_json::{Value, json};

use super::{DOCUMENT, fetch, members, mount_engines};
use crate::support::{RAFT, TestServer};

const NAME: &str = "surely_unknown";

/// Ends of the paths of logins and renewals, which only warn of an unknown parameter.
const LENIENT: &[&str] = &[
    "/login",
    "/login/{username}",
    "/oidc/auth_url",
    "/oidc/callback",
    "/mfa/validate",
    "/self-enroll",
    "/provider/{name}/authorize",
    "/provider/{name}/token",
    "/provider/{name}/userinfo",
    "/renew",
    "/renew/{url_lease_id}",
    "/renew-self",
    "/renew-accessor",
];
/// Ends of the paths whose body is a snapshot.
const ARCHIVES: &[&str] = &["/snapshot", "/snapshot-copy", "/snapshot-force", "/snapshot-recover"];
/// The paths whose body is the data of a secret.
const SECRETS: &[&str] = &["/kv/{path}", "/cubbyhole/{path}", "/sys/wrapping/wrap"];

/// Returns all stored entries that `sys/raw` shows.
async fn stored(root: &Client) -> BTreeMap<String, Option<Value>> {
    let (mut keys, mut found) = (vec![String::new()], BTreeMap::new());
    while let Some(key) = keys.pop() {
        let path = format!("sys/raw/{key}");
        if key.is_empty() || key.ends_with('/') {
            let reply = root.send(&ApiRequest::list(path)).await.unwrap();
            let names = reply.data().and_then(|data| data["keys"].as_array()).into_iter().flatten();
            keys.extend(names.map(|name| format!("{key}{}", name.as_str().unwrap())));
        } else {
            let request = ApiRequest::get(path).query("encoding", "base64");
            found.insert(key, root.send(&request).await.unwrap().data().cloned());
        }
    }
    found
}

/// Returns the requests that send the parameter to an operation: in the query, and in a JSON body.
fn requests(method: &str, pattern: &str, operation: &Value) -> Vec<ApiRequest> {
    let segments = pattern[1..].split('/').map(|it| if it.starts_with('{') { "x" } else { it });
    let path = segments.collect::<Vec<_>>().join("/");
    let request = || ApiRequest::new(method.to_uppercase().parse().unwrap(), &path);

    let mut requests = vec![request().query(NAME, "0").body(json!({}))];
    let is_binary = members(&operation["requestBody"]["content"]).any(|it| !it.0.ends_with("json"))
        || (method == "post" && ARCHIVES.iter().any(|end| pattern.ends_with(end)));
    let is_secret = method != "delete" && SECRETS.contains(&pattern);
    if !is_binary && !is_secret {
        requests.push(request().body(json!({ NAME: false })));
    }
    requests
}

#[tokio::test]
async fn each_write_and_deletion_rejects_an_unknown_parameter() {
    let config = format!("{RAFT}raw_storage_endpoint = true\n");
    let (_server, root, _) = TestServer::unsealed(&config).await;
    let root = root.without_retries();
    mount_engines(&root).await;
    let document = fetch(&root, ApiRequest::get(DOCUMENT)).await;
    // Some endpoints check for a wrapping token before they look at other parameters.
    let wrapped = root.with_wrap_ttl("1h").write("sys/wrapping/wrap", &json!({"a": "b"})).await;
    let wrapped = wrapped.unwrap().member("wrap_info").unwrap()["token"].clone();
    let before = stored(&root).await;

    let (mut sent, mut wrong) = (0, Vec::new());
    for (pattern, item) in members(&document["paths"]) {
        let changes = members(item).filter(|it| ["post", "patch", "delete"].contains(&&**it.0));
        for (method, operation) in changes {
            if LENIENT.iter().any(|end| pattern.ends_with(end)) {
                continue;
            }
            for mut request in requests(method, pattern, operation) {
                if pattern.starts_with("/sys/wrapping/") {
                    request.body.as_mut().unwrap()["token"] = wrapped.clone();
                }
                let reply = root.send(&request).await.unwrap();
                if reply.status != 400 || !reply.text.contains(NAME) {
                    wrong.push(format!(
                        "{method} {pattern}: {} {}",
                        reply.status,
                        reply.text.trim()
                    ));
                }
                sent += 1;
            }
        }
    }

    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(sent > 600 && before.len() > 20, "{sent} requests, {} entries", before.len());
    assert_eq!(stored(&root).await, before);
}
