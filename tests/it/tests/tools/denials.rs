//! Tests that a `deny` protects a secret of KV version 2 on each route, and that the tools agree.

use client::{ApiRequest, Client};
use serde_json::{Value, json};

use super::{holder, post, read, rule, set_policy, write};
use crate::support::{TestServer, mount_kv};

const ALL: &str = "create read update patch delete list scan";

/// Sends a request, and reports whether the policies allow it. Checks that the explanation, the
/// capabilities and `who-can` have the same result for the policy `p`.
async fn is_allowed(root: &Client, client: &Client, operation: &str, path: &str) -> bool {
    let request = match operation {
        "read" => ApiRequest::get(path),
        "list" => ApiRequest::list(path),
        "delete" => ApiRequest::delete(path),
        _ => ApiRequest::post(path, json!({"versions": [1]})),
    };
    let is_allowed = client.send(&request).await.unwrap().status != 403;
    let has_operation = |names: &Value| names.as_array().unwrap().contains(&json!(operation));

    let question = json!({"operation": operation, "path": path});
    let told = write(client, "sys/policies/explain", question).await;
    assert_eq!(told["allowed"], is_allowed, "{operation} {path}: {told}");

    let own = write(client, "sys/capabilities-self", json!({ "paths": [path] })).await;
    assert_eq!(has_operation(&own["capabilities"]), is_allowed, "{operation} {path}: {own}");

    let found = write(root, "sys/policies/who-can", json!({ "path": path })).await;
    let allows = &found["policies"][0]["allows"];
    assert_eq!(has_operation(allows), is_allowed, "{operation} {path}: {found}");
    is_allowed
}

#[tokio::test]
async fn a_deny_holds_against_a_grant_on_the_whole_mount() {
    let (server, root) = TestServer::dev().await;
    for name in ["prod/db", "shop/db"] {
        write(&root, &format!("secret/data/{name}"), json!({"data": {"password": name}})).await;
    }
    let client = holder(&server, &root, "p").await;

    for (denied, want) in [
        ("secret/prod/*", ""),
        ("secret/+/prod/*", ""),
        ("*/prod/*", ""),
        ("secret/data/prod/*", "subkeys/prod/db metadata/prod/db metadata/prod/"),
        ("secret/data/*d/db", "subkeys/prod/db metadata/prod/db metadata/prod/"),
    ] {
        set_policy(&root, "p", &(rule("secret/*", ALL) + &rule(denied, "deny"))).await;

        let mut allowed = Vec::new();
        for (operation, path) in [
            ("read", "data/prod/db"),
            ("read", "subkeys/prod/db"),
            ("read", "metadata/prod/db"),
            ("list", "metadata/prod/"),
            ("update", "destroy/prod/db"),
            ("delete", "metadata/prod/db"),
        ] {
            if is_allowed(&root, &client, operation, &format!("secret/{path}")).await {
                allowed.push(path);
            }
        }
        assert_eq!(allowed.join(" "), want, "{denied}");
        assert_eq!(read(&client, "secret/data/shop/db").await["data"]["password"], "shop/db");

        for (source, destination) in [("prod/db", "shop/copy"), ("shop/db", "prod/db")] {
            let (source, destination) =
                (format!("secret/{source}"), format!("secret/{destination}"));
            let body = json!({"source": source, "destination": destination, "overwrite": true});
            assert_eq!(post(&client, "sys/kv/move", body).await.0, 403, "{denied} {source}");
        }

        let scan = client.send(&ApiRequest::scan("secret/detailed-metadata/")).await.unwrap();
        let names = scan.data().unwrap().to_string();
        assert!(names.contains("shop/db"), "{denied}: {names}");
        assert_eq!(names.contains("prod/db"), !want.is_empty(), "{denied}: {names}");
    }
    assert_eq!(read(&root, "secret/data/prod/db").await["data"]["password"], "prod/db");

    let filtered = r#"path "secret/metadata/*" { capabilities = ["list", "scan"]
        list_scan_response_keys_filter_path = "secret/data/{{ .key }}" }"#;
    let policy = rule("secret/*", ALL) + &rule("secret/prod/db", "deny") + filtered;
    set_policy(&root, "p", &policy).await;
    let scan = client.send(&ApiRequest::scan("secret/metadata/")).await.unwrap();
    assert_eq!(scan.data().unwrap()["keys"], json!(["shop/db"]));

    // A rule for version 1 needs no change when its mount gets version 2.
    mount_kv(&root).await;
    set_policy(&root, "p", &(rule("kv/*", ALL) + &rule("kv/prod/*", "deny"))).await;
    assert!(is_allowed(&root, &client, "read", "kv/data/prod/db").await);
    write(&root, "sys/mounts/kv/tune", json!({"options": {"version": "2"}})).await;
    assert!(!is_allowed(&root, &client, "read", "kv/data/prod/db").await);
}
