//! Sends recorded requests to the `sys/` endpoints, and compares status, data, warnings and errors
//! with the recorded responses of OpenBao.

use audit::{DeclaredDevice, DeviceOptions};
use logical::{Data, Operation};
use serde_json::{Value, json};

use crate::server::{Server, TestRequest};

/// Recorded OpenBao requests that the replay test skips: topic, request numbers and reason.
const SKIPPED: &[(&str, &[u64], &str)] = &[
    ("mounts", &[119, 121], "shows a mount that was moved"),
    ("auth-mounts", &[66], "shows a mount that was moved"),
    ("mounts", &[102, 103], "the HTTP layer responds to HEAD and PATCH"),
    ("mounts", &[11, 12, 82, 86, 89], "Strongroom rejects a parameter without effect"),
    ("mounts", &[59, 62, 90, 122, 123], "shows the result of a rejected request"),
    ("auth-mounts", &[6, 8, 9, 10, 11], "Strongroom rejects lockout settings of a new mount"),
    ("policies", &[24], "Strongroom names the unknown parameter"),
    ("policies", &[8, 9, 14, 82, 151], "the texts of the built-in policies differ"),
    ("policies", &[36, 37, 52, 54], "the errors of the HCL parser differ"),
    ("policies", &[57], "Strongroom refuses mfa_methods, which it cannot enforce"),
    ("policies", &[62], "Strongroom accepts Vault's capability subscribe"),
    ("policies", &[140], "Strongroom returns 400 for an error of the client, not 500"),
    ("policies", &[145], "needs a token without the default policy"),
    ("audit", &[10, 16], "the test server allows no destination"),
    ("audit", &[32, 33, 34], "recorded from a server with other settings"),
    ("leases", &[2, 3, 4, 5, 7, 10, 13, 37], "needs the leases of a userpass login"),
    ("leases", &[14, 15, 16, 30, 32], "the deprecated paths work in Strongroom"),
    ("leases", &[33], "the text contains the product name"),
    ("wrapping", &[14, 17], "the request pipeline rejects the request before sys/ is called"),
];

/// Fields of Vault that the recorded responses of OpenBao lack.
const ADDED: &[&str] = &["chroot_namespace"];

/// API paths in the recorded requests that this replay leaves to other tests.
const IMPLEMENTED_ELSEWHERE: &[&str] =
    &["sys/remount", "sys/locked-users", "sys/policies/password", "sys/seal-status", "sys/init"];

fn corpus(topic: &str) -> Vec<Value> {
    let path = format!("{}/tests/corpus/{topic}.jsonl", env!("CARGO_MANIFEST_DIR"));
    let text = std::fs::read_to_string(path).unwrap();
    // Unlike OpenBao, Vault and Strongroom name the new version of an upgraded mount.
    let text = text.replace("version 0 to version 0", "version 0 to version 2");
    text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

/// Converts a recorded request for replay on the test server. The error is the reason for not
/// sending the request.
fn request(server: &Server, topic: &str, row: &Value) -> Result<TestRequest, &'static str> {
    let n = row["n"].as_u64().unwrap();
    let skipped = |(of, numbers, why): &(&str, &[u64], &'static str)| {
        (*of == topic && numbers.contains(&n)).then_some(*why)
    };
    if let Some(why) = SKIPPED.iter().find_map(skipped) {
        return Err(why);
    }
    let method = row["method"].as_str().unwrap();
    let path = row["path"].as_str().unwrap().strip_prefix("/v1/").unwrap();
    let (path, query) = path.split_once('?').unwrap_or((path, ""));
    if !path.starts_with("sys/")
        || IMPLEMENTED_ELSEWHERE.iter().any(|prefix| path.starts_with(prefix))
    {
        return Err("not implemented in this crate");
    }
    let handled_by_http_layer = row["status"] == 307 || row.get("body_raw").is_some();
    let writes_to_folder = path.ends_with('/') && matches!(method, "PUT" | "POST");
    if handled_by_http_layer || writes_to_folder || row["headers"].get("X-Vault-Wrap-TTL").is_some()
    {
        return Err("the HTTP layer or the request pipeline responds");
    }
    let mut data: Data = query
        .split('&')
        .filter_map(|pair| pair.split_once('='))
        .map(|(name, value)| (name.to_owned(), value.into()))
        .collect();
    data.extend(row["body"].as_object().cloned().unwrap_or_default());
    let known = |text: &str| text.strip_prefix('$').is_none() || server.names.contains_key(text);
    let fill = |value: &Value| fill_placeholders(server, value);
    let data: Data = data.iter().map(|(name, value)| (name.clone(), fill(value))).collect();
    let token = row["headers"].get("X-Vault-Token").and_then(Value::as_str);
    if token.is_some_and(|token| !known(token)) || json!(data).to_string().contains("\"$") {
        return Err("needs a token from a request that was not sent");
    }
    let listed = method == "LIST" || query.contains("list=true");
    let operation = match method {
        _ if listed => Operation::List,
        "GET" => Operation::Read,
        "DELETE" => Operation::Delete,
        _ => Operation::Update,
    };
    let path = path.replace("%20", " ");
    let path = if listed && !path.ends_with('/') { format!("{path}/") } else { path };
    let token =
        token.map(|token| fill_placeholders(server, &token.into()).as_str().unwrap().to_owned());
    Ok(TestRequest { operation, path, token, data })
}

fn fill_placeholders(server: &Server, value: &Value) -> Value {
    match value {
        Value::String(text) => {
            let all = server.names.iter();
            all.fold(text.clone(), |text, (name, value)| text.replace(name, value)).into()
        }
        Value::Array(items) => items.iter().map(|item| fill_placeholders(server, item)).collect(),
        Value::Object(members) => {
            let fill =
                |(name, value): (&String, &Value)| (name.clone(), fill_placeholders(server, value));
            Value::Object(members.iter().map(fill).collect())
        }
        other => other.clone(),
    }
}

/// Compares a response with the recorded one. A placeholder such as `$TIME` matches any scalar.
pub(crate) fn matches(want: &Value, got: &Value) -> bool {
    match (want, got) {
        (Value::String(want), got) if want.contains('$') => {
            !got.is_null() && !got.is_object() && !got.is_array()
        }
        // Strongroom adds the remedy.
        (Value::String(want), Value::String(got)) if want.starts_with("plugin not found") => {
            got.split("; ").next() == Some(want.as_str())
        }
        (Value::Array(want), Value::Array(got)) => {
            want.len() == got.len() && want.iter().zip(got).all(|(want, got)| matches(want, got))
        }
        (Value::Object(want), Value::Object(got)) => {
            got.keys().all(|name| want.contains_key(name) || ADDED.contains(&name.as_str()))
                && want
                    .iter()
                    .all(|(name, want)| got.get(name).is_some_and(|got| matches(want, got)))
        }
        (want, got) => want == got,
    }
}

fn mismatch(row: &Value, (status, got): &(u16, Value)) -> Option<String> {
    let want = &row["response"];
    let members = ["data", "warnings", "errors"];
    let differs = |name: &&&str| !matches(&want[**name], &got[**name]);
    let mirrored = want["data"]
        .as_object()
        .is_some_and(|data| !data.is_empty() && data.keys().all(|name| want.get(name).is_some()));
    let name = if row["status"] != *status {
        "status"
    } else if let Some(name) = members.iter().find(differs) {
        name
    } else if mirrored && got["mirrored"] != true {
        "mirrored"
    } else {
        return None;
    };
    let (n, note, path) = (&row["n"], &row["note"], &row["path"]);
    Some(format!(
        "{name} of {n} {note} {path}\n want {}: {want}\n  got {status}: {got}",
        row["status"]
    ))
}

/// Replays the recorded `sys/` requests of a topic and checks the responses. Returns the number of
/// requests sent.
async fn replay(server: &mut Server, topic: &str) -> usize {
    let mut sent = 0;
    let mut mismatches = Vec::new();
    for row in corpus(topic) {
        let Ok(request) = request(server, topic, &row) else { continue };
        sent += 1;
        let got = server.send(request).await;
        mismatches.extend(mismatch(&row, &got));
    }
    assert!(mismatches.is_empty(), "{} of {sent}:\n{}", mismatches.len(), mismatches.join("\n"));
    sent
}

async fn create_limited_token(server: &mut Server, policies: &[&str]) {
    let parameters = json!({ "policies": policies, "no_default_policy": policies == ["lim"] });
    let request = server.as_root(Operation::Update, "auth/token/create", parameters);
    let (token, accessor) = server.issue(request).await;
    server.names.insert("$LIMITED".into(), token);
    server.names.insert("$ACCESSOR3".into(), accessor);
}

#[tokio::test]
async fn recorded_mount_requests_get_the_same_responses() {
    let mut server = Server::start(&[]).await;
    create_limited_token(&mut server, &["lim"]).await;
    assert!(replay(&mut server, "mounts").await > 90);
}

#[tokio::test]
async fn recorded_auth_mount_requests_get_the_same_responses() {
    let mut server = Server::start(&[]).await;
    assert!(replay(&mut server, "auth-mounts").await > 50);
}

#[tokio::test]
async fn recorded_policy_requests_get_the_same_responses() {
    let mut server = Server::start(&[]).await;
    create_limited_token(&mut server, &["enf"]).await;
    assert!(replay(&mut server, "policies").await > 80);
}

#[tokio::test]
async fn recorded_audit_requests_get_the_same_responses() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path().to_str().unwrap();
    let options = [("file_path".to_owned(), format!("{folder}/cfg.log"))].into();
    let device = DeviceOptions {
        kind: "file".into(),
        description: "declared".into(),
        options,
        ..DeviceOptions::default()
    };
    let mut server = Server::start(&[DeclaredDevice { name: "from-config".into(), device }]).await;
    server.names.insert("$TMP".into(), folder.to_owned());
    assert!(replay(&mut server, "audit").await > 25);
}

#[tokio::test]
async fn recorded_lease_requests_get_the_same_responses() {
    let mut server = Server::start(&[]).await;
    assert!(replay(&mut server, "leases").await > 10);
}

#[tokio::test]
async fn recorded_wrapping_requests_get_the_same_responses() {
    let mut server = Server::start(&[]).await;
    assert!(replay(&mut server, "wrapping").await > 7);
}

#[tokio::test]
async fn a_response_can_be_unwrapped_once() {
    use Operation::{Read, Update};
    let server = Server::start(&[]).await;
    let body = r#"{"lease_id":"","lease_duration":0,"data":{"v":"1"},"warnings":null,"auth":null}"#;
    let token = server.wrap(body).await;
    let parameters = |token: &str| json!({ "token": token });
    let info = json!({"creation_path": "kv/a", "creation_time": "$TIME", "creation_ttl": 60});
    for operation in [Read, Update] {
        check(&server, operation, "sys/wrapping/lookup", parameters(&token), (200, info.clone()))
            .await;
    }
    let gone = || (400, json!(["wrapping token is not valid or does not exist"]));
    let next = server.rewrap(&token).await;
    check(&server, Update, "sys/wrapping/unwrap", parameters(&token), gone()).await;
    check(&server, Update, "sys/wrapping/unwrap", parameters(&next), (200, json!({"v": "1"})))
        .await;
    check(&server, Update, "sys/wrapping/unwrap", parameters(&next), gone()).await;
    check(&server, Update, "sys/wrapping/rewrap", parameters(&next), gone()).await;
    // A wrapping token can also authorize the request that unwraps its response.
    let token = server.wrap(body).await;
    let self_unwrap = |token: &str| TestRequest {
        operation: Update,
        path: "sys/wrapping/unwrap".into(),
        token: Some(token.to_owned()),
        data: Data::new(),
    };
    let (status, got) = server.send(self_unwrap(&token)).await;
    assert_eq!((status, &got["data"]), (200, &json!({"v": "1"})));
    assert_eq!(server.send(self_unwrap(&token)).await.0, 403);
    let header = (400, json!(["endpoint requires response wrapping to be used"]));
    check(&server, Update, "sys/wrapping/wrap", json!({"a": 1}), header).await;
}

/// Sends a request with the root token, and checks status and data of the response.
pub(crate) async fn check(
    server: &Server,
    operation: Operation,
    path: &str,
    data: Value,
    want: (u16, Value),
) {
    let (status, got) = server.send(server.as_root(operation, path, data)).await;
    let shown = match got.get("errors") {
        Some(errors) => errors.clone(),
        None if got.is_object() => got["data"].clone(),
        None => got,
    };
    assert!(status == want.0 && matches(&want.1, &shown), "{path}: {status} {shown}, not {want:?}");
}

#[tokio::test]
async fn rotation_settings_are_checked() {
    use Operation::{Read, Update};
    let server = Server::start(&[]).await;
    let status = |encryptions: Value, term: u32| {
        (200, json!({"encryptions": encryptions, "install_time": "$TIME", "term": term}))
    };
    check(&server, Read, "sys/key-status", json!({}), status(json!("$N"), 1)).await;
    check(&server, Update, "sys/rotate", json!({}), (204, Value::Null)).await;
    check(&server, Update, "sys/rotate/keyring", json!({}), (204, Value::Null)).await;
    check(&server, Read, "sys/key-status", json!({}), status(json!("$N"), 3)).await;
    let config = |interval: Value, max: u64| {
        (200, json!({"enabled": true, "interval": interval, "max_operations": max}))
    };
    let path = "sys/rotate/config";
    check(&server, Read, path, json!({}), config(json!(0), 3_865_470_566)).await;
    let set = json!({"max_operations": 2_000_000_000, "interval": "48h", "enabled": true});
    check(&server, Update, path, set, (204, Value::Null)).await;
    let short = (400, json!(["interval must be greater or equal to 24h0m0s"]));
    check(&server, Update, path, json!({"interval": "1h"}), short).await;
    let range = (400, json!(["max_operations must be in the range [1000000,3865470566]"]));
    check(&server, Update, path, json!({"max_operations": 10}), range.clone()).await;
    check(&server, Update, path, json!({"max_operations": 99_999_999_999u64}), range).await;
    let path = "sys/rotate/keyring/config";
    check(&server, Read, path, json!({}), config(json!("48h0m0s"), 2_000_000_000)).await;
}

#[tokio::test]
async fn raw_entries_can_be_read_and_written() {
    use Operation::{Delete, List, Read, Update};
    let server = Server::start(&[]).await;
    let nothing = || (404, json!([]));
    let value = |text: &str| (200, json!({ "value": text }));
    check(&server, Read, "sys/raw/nosuch", json!({}), nothing()).await;
    let keyring = (400, json!(["cannot access \"core/keyring\""]));
    check(&server, Read, "sys/raw/core/keyring", json!({}), keyring.clone()).await;
    check(&server, Update, "sys/raw/core/keyring", json!({"value": "x"}), keyring).await;
    check(&server, Update, "sys/raw/test/x", json!({"value": "hello"}), (204, Value::Null)).await;
    check(&server, Read, "sys/raw/test/x", json!({}), value("hello")).await;
    check(&server, Read, "sys/raw/test/x", json!({"encoding": "base64"}), value("aGVsbG8=")).await;
    check(&server, List, "sys/raw/test/", json!({}), (200, json!({"keys": ["x"]}))).await;
    check(&server, Delete, "sys/raw/test/x", json!({}), (204, Value::Null)).await;
    check(&server, Read, "sys/raw/test/x", json!({}), nothing()).await;
}

#[tokio::test]
async fn deprecated_lease_paths_work() {
    use Operation::Update;
    let server = Server::start(&[]).await;
    let lease = || json!({"lease_id": "nosuch/x"});
    let done = || (204, Value::Null);
    check(&server, Update, "sys/renew", lease(), (400, json!(["lease not found"]))).await;
    let path = "sys/renew/nosuch/x";
    check(&server, Update, path, json!({}), (400, json!(["lease not found"]))).await;
    check(&server, Update, "sys/revoke", lease(), done()).await;
    check(&server, Update, "sys/revoke-prefix/nosuch", json!({}), done()).await;
    check(&server, Update, "sys/revoke-force/nosuch", json!({}), done()).await;
}

#[tokio::test]
async fn reading_the_wrapping_public_key_needs_no_token() {
    let server = Server::start(&[]).await;
    let sent = TestRequest::new(Operation::Read, "sys/wrapping/pubkey", json!({}));
    let (status, got) = server.send(sent).await;
    let data = &got["data"];
    assert_eq!((status, &data["jwt_curve"]), (200, &json!("p521")));
    for name in ["jwt_x", "jwt_y"] {
        let digits = data[name].as_str().unwrap();
        assert!(digits.len() > 100 && digits.bytes().all(|b| b.is_ascii_digit()), "{digits}");
    }
}

#[tokio::test]
async fn the_detailed_list_is_sorted_by_folder_depth() {
    use Operation::{List, Update};
    let server = Server::start(&[]).await;
    for name in ["z", "a/b", "a/b/c", "b"] {
        let path = format!("sys/policies/acl/{name}");
        let body = json!({"policy": "path \"a\" {}"});
        check(&server, Update, &path, body, (204, Value::Null)).await;
    }
    for (path, want) in [
        ("sys/policies/detailed/acl/", ["b", "default", "z", "a/b", "a/b/c", "root"]),
        ("sys/policies/acl/", ["a/b", "a/b/c", "b", "default", "z", "root"]),
    ] {
        let sent = server.as_root(List, path, json!({}));
        assert_eq!(server.send(sent).await.1["data"]["keys"], json!(want));
    }
}

#[tokio::test]
async fn node_endpoints_reach_the_node() {
    use Operation::{Read, Update};
    let server = Server::start(&[]).await;
    check(&server, Read, "sys/metrics", json!({}), (200, json!("Json"))).await;
    let prometheus = json!({"format": "prometheus"});
    check(&server, Read, "sys/metrics", prometheus, (200, json!("Prometheus"))).await;
    let unknown = (400, json!("metric response format \"xml\" unknown"));
    check(&server, Read, "sys/metrics", json!({"format": "xml"}), unknown).await;
    check(&server, Update, "sys/seal", json!({}), (204, Value::Null)).await;
    let unsupported = (404, json!(["1 error occurred:\n\t* unsupported path\n\n"]));
    check(&server, Update, "sys/unknown", json!({}), unsupported).await;
}

#[tokio::test]
async fn versions_are_listed_in_the_order_of_their_installation() {
    let server = Server::start(&[]).await;
    let request = server.as_root(Operation::List, "sys/version-history/", json!({}));
    let data = server.send(request).await.1["data"].take();
    assert_eq!(data["keys"], json!(["1.9", "1.10"]));
    assert_eq!(data["key_info"]["1.9"]["previous_version"], Value::Null);
    assert_eq!(data["key_info"]["1.10"]["previous_version"], "1.9");
}
