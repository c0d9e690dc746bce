//! Tests of `sys/kv/copy` and `sys/kv/move`.

use client::{ApiRequest, Client};
use futures_util::future::join_all;
use serde_json::{Value, json};

use super::{holder, post, read, rule, set_policy, write};
use crate::support::{FILE, RAFT, TestServer, create_token, mount_kv};

const COPY: &str = "sys/kv/copy";
const MOVE: &str = "sys/kv/move";

fn paths(source: &str, destination: &str) -> Value {
    json!({"source": source, "destination": destination})
}

fn with(mut body: Value, name: &str, value: impl Into<Value>) -> Value {
    body[name] = value.into();
    body
}

/// Writes `secret/<name>` with metadata and four versions. The first is destroyed, the second deleted.
async fn add_history(root: &Client, name: &str) {
    for number in 1..=4 {
        write(root, &format!("secret/data/{name}"), json!({"data": {"n": number, "name": name}}))
            .await;
    }
    write(root, &format!("secret/destroy/{name}"), json!({"versions": [1]})).await;
    write(root, &format!("secret/delete/{name}"), json!({"versions": [2]})).await;
    write(root, &format!("secret/metadata/{name}"), json!({"custom_metadata": {"owner": "ada"}}))
        .await;
}

async fn version(client: &Client, path: &str, number: u32) -> Value {
    let request = ApiRequest::get(path).query("version", number.to_string());
    client.send(&request).await.unwrap().data().map(|it| it["data"].clone()).unwrap_or_default()
}

async fn refused(client: &Client, endpoint: &str, body: Value, status: u16, cause: &str) {
    let (found, errors) = post(client, endpoint, body.clone()).await;
    assert!(found == status && errors.to_string().contains(cause), "{body}: {found} {errors}");
}

#[tokio::test]
async fn history_and_metadata_are_carried_and_nothing_is_lost_unasked() {
    let (_server, root) = TestServer::dev().await;
    mount_kv(&root).await;
    add_history(&root, "a").await;
    add_history(&root, "other").await;
    let metadata = read(&root, "secret/metadata/a").await;
    write(&root, COPY, paths("secret/a", "secret/dir/")).await;
    refused(&root, MOVE, paths("secret/a", "secret/other"), 400, "exists").await;
    write(&root, MOVE, with(paths("secret/a", "secret/other"), "overwrite", true)).await;
    assert_eq!(read(&root, "secret/metadata/a").await, Value::Null);
    for name in ["dir/a", "other"] {
        assert_eq!(read(&root, &format!("secret/metadata/{name}")).await, metadata);
        write(&root, &format!("secret/undelete/{name}"), json!({"versions": [1, 2]})).await;
        for number in 1..=4 {
            let want = if number == 1 { Value::Null } else { json!({"n": number, "name": "a"}) };
            assert_eq!(version(&root, &format!("secret/data/{name}"), number).await, want);
        }
    }
    for (source, destination, cause) in [
        ("secret/other", "kv/a", "older versions"),
        ("secret/other", "secret/other", "is the source"),
        ("secret/dir/", "secret/dir/sub/", "inside"),
        ("secret/dir", "secret/b", "needs a slash"),
        ("secret/none/", "secret/b/", "no secrets"),
        ("secret/other", "secret/x/../dir/a", "destination is invalid"),
        ("secret/other", "cubbyhole/a", "KV engine"),
        ("", "secret/b", "source is empty"),
    ] {
        refused(&root, MOVE, with(paths(source, destination), "overwrite", true), 400, cause).await;
    }
    write(&root, COPY, with(paths("secret/other", "kv/a"), "newest", 1)).await;
    write(&root, MOVE, paths("kv/a", "kv/b")).await;
    assert_eq!(
        (read(&root, "kv/a").await, read(&root, "kv/b").await["n"].clone()),
        (Value::Null, json!(4))
    );
    write(&root, "secret/config", json!({"delete_version_after": "1h"})).await;
    write(&root, MOVE, paths("kv", "secret/from-v1")).await;
    let moved = read(&root, "secret/data/from-v1/b").await;
    assert_eq!((&moved["data"]["n"], &moved["metadata"]["version"]), (&json!(4), &json!(1)));
    assert_ne!(moved["metadata"]["deletion_time"], "");
}

#[tokio::test]
async fn every_permission_of_the_same_requests_by_hand_is_needed() {
    let (server, root) = TestServer::dev().await;
    for name in ["from/sub/a", "to/sub/a"] {
        add_history(&root, name).await;
    }
    let client = holder(&server, &root, "p").await;
    let body = with(paths("secret/from/", "secret/to/"), "overwrite", true);
    let needed = [
        ("metadata/from/", "list"),
        ("metadata/from/sub/", "list"),
        ("data/from/sub/a", "read"),
        ("metadata/from/sub/a", "read"),
        ("metadata/from/sub/a", "delete"),
        ("undelete/from/sub/a", "update"),
        ("data/to/sub/a", "create"),
        ("metadata/to/sub/a", "create"),
        ("metadata/to/sub/a", "delete"),
    ];
    let rules = needed.map(|(path, capability)| rule(&format!("secret/{path}"), capability));
    for (missing, (path, capability)) in rules.iter().zip(needed) {
        set_policy(&root, "p", &rules.concat().replace(missing, "")).await;
        refused(&client, MOVE, body.clone(), 403, &format!("{capability} on \\\"secret/{path}\\"))
            .await;
    }
    for restriction in [
        r#"path "secret/data/from/sub/a" { min_wrapping_ttl = "1m" }"#,
        r#"path "secret/data/from/sub/a" { denied_parameters = { version = [] } }"#,
        r#"path "secret/data/to/sub/a" { denied_parameters = { n = [3] } }"#,
        r#"path "secret/metadata/to/sub/a" { denied_parameters = { custom_metadata = [] } }"#,
        r#"path "secret/metadata/from/sub/" { capabilities = ["list"] list_scan_response_keys_filter_path = "x/{{ .key }}" }"#,
        r#"path "sys/kv/*" { capabilities = ["deny"] }"#,
    ] {
        set_policy(&root, "p", &(rules.concat() + restriction)).await;
        refused(&client, MOVE, body.clone(), 403, "permission denied").await;
    }
    assert_eq!(read(&root, "secret/data/to/sub/a").await["data"]["name"], "to/sub/a");
    set_policy(&root, "p", &rules.concat()).await;
    let once = create_token(&root, json!({"policies": ["p"], "num_uses": 1})).await;
    for status in [200, 403] {
        assert_eq!(post(&server.client(Some(&once)), COPY, body.clone()).await.0, status);
    }
    write(&client, MOVE, body).await;
    assert_eq!(read(&root, "secret/data/to/sub/a").await["data"]["name"], "from/sub/a");
}

#[tokio::test]
async fn version_1_needs_its_permissions_and_hides_what_exists() {
    let (server, root) = TestServer::dev().await;
    mount_kv(&root).await;
    for name in ["a", "taken", "private"] {
        write(&root, &format!("kv/{name}"), json!({ "name": name })).await;
    }
    set_policy(
        &root,
        "p",
        &(rule("kv/a", "read") + &rule("kv/taken", "create") + &rule("kv/new", "create")),
    )
    .await;
    let client = holder(&server, &root, "p").await;
    let copy = |source, destination| with(paths(source, destination), "overwrite", true);
    refused(&client, MOVE, paths("kv/a", "kv/new"), 403, "needs delete").await;
    refused(&client, COPY, copy("kv/a", "kv/taken"), 403, "needs update").await;
    for path in ["kv/private", "kv/missing"] {
        refused(&client, COPY, copy(path, "kv/new"), 403, "needs read").await;
        refused(&client, COPY, copy("kv/a", path), 403, "needs create").await;
    }
    for path in ["secret/a", "missing/a"] {
        refused(&client, COPY, copy("kv/a", path), 403, "in no mount").await;
    }
    write(&client, COPY, paths("kv/a", "kv/new")).await;
}

#[tokio::test]
async fn a_folder_beyond_one_commit_is_refused_or_carried_in_steps() {
    let (_server, root) = TestServer::dev().await;
    let secret = json!({"data": {"k": "v"}});
    for number in 100..200 {
        write(&root, &format!("secret/data/a/{}/{number}", number % 3), secret.clone()).await;
    }
    refused(&root, MOVE, paths("secret/a/", "secret/b/"), 400, "in_steps").await;
    let mut body = with(paths("secret/a/", "secret/b/"), "in_steps", true);
    // The last secret stops the first step.
    write(&root, "secret/data/b/2/197", secret.clone()).await;
    refused(&root, MOVE, body.clone(), 400, "exists").await;
    root.delete("secret/metadata/b/2/197").await.unwrap();
    assert_eq!(root.list("secret/metadata").await.unwrap(), ["a/"]);
    let mut counts = Vec::new();
    while body["after"] != Value::Null || counts.is_empty() {
        let step = write(&root, MOVE, body.clone()).await;
        counts.push(step["secrets"].as_array().unwrap().len());
        body["after"] = step["next"].clone();
    }
    assert_eq!(
        (counts, root.list("secret/metadata").await.unwrap()),
        (vec![44, 44, 12], vec!["b/".to_owned()])
    );

    write(&root, "secret/metadata/long", json!({"max_versions": 100})).await;
    for _ in 0..93 {
        write(&root, "secret/data/long", secret.clone()).await;
    }
    refused(&root, MOVE, paths("secret/long", "secret/short"), 400, "newest").await;
    write(&root, MOVE, with(paths("secret/long", "secret/short"), "newest", 92)).await;
    assert_eq!(read(&root, "secret/metadata/short").await["oldest_version"], 2);
}

#[tokio::test]
async fn one_of_concurrent_moves_wins_and_the_audit_log_names_the_paths() {
    let device = "audit \"file\" \"log\" { options { file_path = \"{folder}/audit.log\" } }";
    let (server, root, _) = TestServer::unsealed(&format!("{FILE}{device}")).await;
    mount_kv(&root).await;
    write(&root, "kv/a", json!({"pin": 73_519_264})).await;
    let moves = (0..8).map(|number| post(&root, MOVE, paths("kv/a", &format!("kv/b{number}"))));
    let results = join_all(moves).await;
    assert_eq!(results.iter().filter(|(status, _)| *status == 200).count(), 1, "{results:?}");
    assert_eq!(root.list("kv").await.unwrap().len(), 1);
    write(
        &root,
        "sys/policies/explain",
        json!({"path": "kv/a", "parameters": {"pin": 73_519_264}}),
    )
    .await;
    let log = std::fs::read_to_string(server.folder().join("audit.log")).unwrap();
    let entries = log.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    let entries: Vec<_> = entries.filter(|entry| entry["request"]["path"] == MOVE).collect();
    assert_eq!(entries.len(), 16);
    for data in entries.iter().map(|entry| &entry["request"]["data"]) {
        assert!(
            data["source"] == "kv/a" && data["destination"].as_str().unwrap().starts_with("kv/b")
        );
    }
    assert!(!log.contains(":73519264"));
}

#[tokio::test]
async fn too_many_bytes_change_nothing_and_a_move_leaves_no_version_behind() {
    let limits = "max_entry_size = 131072\nmax_transaction_size = 262144";
    let storage = RAFT.replace(" }\n", &format!("\n{limits} }}\nraw_storage_endpoint = true\n"));
    let (server, root, _) = TestServer::unsealed(&storage).await;
    write(&root, "sys/mounts/secret", json!({"type": "kv-v2"})).await;
    for name in ["a", "a", "b", "b", "c", "c"] {
        write(
            &root,
            &format!("secret/data/from/{name}"),
            json!({"data": {"k": "v".repeat(50_000)}}),
        )
        .await;
    }
    let mut body = paths("secret/from/", "secret/to/");
    refused(&root, MOVE, body.clone(), 413, "too many bytes").await;
    assert_eq!(root.list("secret/metadata").await.unwrap(), ["from/"]);
    body["in_steps"] = true.into();
    for next in [json!("a"), json!("b"), Value::Null] {
        assert_eq!(write(&root, MOVE, body.clone()).await["next"], next);
        body["after"] = next;
    }
    let uuid = &read(&root, "sys/mounts/secret").await["uuid"];
    let versions = format!("sys/raw/logical/{}/versions", uuid.as_str().unwrap());
    let is_clean =
        async |_: &Client| root.list(&versions).await.is_ok_and(|folders| folders == ["to/"]);
    server.until("the old versions are removed", is_clean).await;
}

#[tokio::test]
async fn a_repeated_copy_skips_only_a_complete_copy_that_the_token_may_read() {
    let (server, root) = TestServer::dev().await;
    write(&root, "sys/mounts/to", json!({"type": "kv-v2"})).await;
    write(&root, "to/config", json!({"delete_version_after": "24h"})).await;
    add_history(&root, "a").await;
    let copy = |name: &str| with(paths("secret/a", &format!("to/{name}")), "in_steps", true);

    for (endpoint, change) in [
        ("data", json!({"data": {"n": 4, "name": "a"}})),
        ("metadata", json!({"max_versions": 7})),
        ("delete", json!({"versions": [3]})),
        ("undelete", json!({"versions": [2]})),
        ("destroy", json!({"versions": [2]})),
    ] {
        write(&root, COPY, copy(endpoint)).await;
        assert_eq!(write(&root, COPY, copy(endpoint)).await["secrets"][0]["unchanged"], true);

        write(&root, &format!("to/{endpoint}/{endpoint}"), change).await;
        refused(&root, COPY, copy(endpoint), 400, "differs").await;
    }

    let rules = rule("secret/*", "read") + &rule("secret/*", "update") + &rule("to/*", "create");
    set_policy(&root, "p", &rules).await;
    let writer = holder(&server, &root, "p").await;
    write(&writer, COPY, copy("b")).await;
    for readable in ["to/data/*", "to/metadata/*"] {
        let rules = rules.clone() + &rule(readable, "create") + &rule(readable, "read");
        set_policy(&root, "p", &rules).await;
        for name in ["b", "data", "metadata"] {
            refused(&writer, COPY, copy(name), 400, "do not allow reading").await;
        }
    }

    // A replacement adds no version, so its result is a complete copy too.
    write(&root, COPY, with(copy("b"), "overwrite", true)).await;
    refused(&root, MOVE, copy("b"), 400, "already a complete copy").await;
    refused(&root, COPY, paths("secret/a", "to/b"), 400, "already a complete copy").await;
}

#[tokio::test]
async fn a_write_during_a_move_is_in_the_source_or_the_destination() {
    let (_server, root, _) = TestServer::unsealed(FILE).await;
    write(&root, "sys/mounts/secret", json!({"type": "kv-v2"})).await;

    for number in 0..20 {
        let source = format!("secret/data/a/{number}");
        write(&root, &source, json!({"data": {"k": "old"}})).await;
        tokio::join!(
            write(&root, MOVE, paths(&format!("secret/a/{number}"), "secret/b/")),
            write(&root, &source, json!({"data": {"k": "new"}})),
        );

        let left = read(&root, &source).await;
        let moved = read(&root, &format!("secret/data/b/{number}")).await;
        assert!(left["data"]["k"] == "new" || moved["data"]["k"] == "new", "{left} {moved}");
    }
}
