//! Compares the fields of the plugin protocol with Vault, and tests what wrapping withholds.

use client::{ApiRequest, Client, InitRequest, Reply};
use serde_json::{Value, json};

use super::{
    assert_error, data, get, probes, put, start,
    vault::{essence, vault},
};
use crate::{
    cluster::{nodes::Cluster, raft::RaftSettings},
    import::harness::Api,
    namespaces::{text, token},
    support::{INMEM, TestServer},
};

/// A minute in nanoseconds.
const MINUTE: u64 = 60_000_000_000;
const ENGINE: &str = "p/script";
const LOGIN: &str = "auth/p/open/script";

async fn mount_both(client: &Client) {
    let config = json!({"passthrough_request_headers": ["X-In"], "allowed_response_headers": ["www-authenticate", "Location"]});
    for path in ["sys/mounts/p", "sys/auth/p"] {
        client.write(path, &json!({"type": "probe", "config": config})).await.unwrap();
    }
}

/// Lets the probe return the response and the error that `script` describes.
async fn play(client: &Client, path: &str, script: &Value) -> Reply {
    put(client, path, json!({"value": script.to_string()})).await
}

fn headers() -> Value {
    json!({"WWW-Authenticate": ["Negotiate", "Basic"], "X-Hidden": ["1"]})
}

fn scripts() -> Vec<Value> {
    let raw = json!({
        "http_status_code": 202, "http_content_type": "text/plain", "http_raw_body": "raw!",
        "http_raw_cache_control": "max-age=3",
    });
    vec![
        json!({"code": 401, "error": "e", "response": {"headers": headers()}}),
        json!({"code": 503, "error": "e"}),
        json!({"code": 418, "error": "e", "response": {"data": {"error": "refused"}}}),
        json!({"error": "e", "response": {"headers": headers()}}),
        json!({"error": "e", "response": {}}),
        json!({"error": "permission denied"}),
        json!({"error": "upstream rate limited"}),
        json!({"error": "relative paths not supported"}),
        json!({"response": {"data": {"error": "refused", "data": {"a": 1}}, "headers": headers()}}),
        json!({"response": {"data": {"error": "none", "data": null}}}),
        json!({"response": {}}),
        json!({"response": {"headers": headers()}}),
        json!({"response": {"data": raw}}),
        json!({"response": {"redirect": "/v1/sys/health", "headers": headers()}}),
        json!({"response": {"data": {"a": 1}, "headers": headers(), "wrap_info": {"ttl": MINUTE}}}),
    ]
}

/// Returns what two servers must have in common in a response.
fn observed(reply: &Reply) -> String {
    let headers = ["www-authenticate", "x-hidden", "location", "cache-control"]
        .map(|name| Vec::from_iter(reply.headers.get_all(name)));
    let json = reply.json.clone().unwrap_or_default();
    format!(
        "{} {headers:?} {} {}",
        essence(reply),
        json["wrap_info"]["ttl"],
        json["auth"]["token_type"]
    )
}

/// Sends the same requests to any server, and returns its responses.
async fn exchange(api: &Api) -> Vec<String> {
    let client = api.with(|settings| settings.disable_redirects = true).client.without_retries();
    let client = &client.with_header("X-In", "1").with_header("X-Vault-Policy-Override", "true");
    mount_both(client).await;
    let mut replies = Vec::new();
    for script in scripts() {
        replies.push(play(client, ENGINE, &script).await);
        replies.push(play(client, LOGIN, &script).await);
    }
    let forced = json!({"response": {"data": {"a": 1}, "wrap_info": {"ttl": MINUTE}}});
    for ttl in ["30s", "5m"] {
        replies.push(play(&client.with_wrap_ttl(ttl), ENGINE, &forced).await);
    }
    let list = ApiRequest::list(ENGINE).query("value", r#"{"response": {"data": {"a": 1}}}"#);
    replies.push(client.send(&list).await.unwrap());
    replies.push(get(client, "auth/p/open/mirror").await);
    replies.push(put(client, "p/checked", json!({})).await);
    replies.push(get(client, "p/keys/seen").await);

    let secret = json!({"lease": 60 * MINUTE, "renewable": true, "internal_data": {"secret_type": "mirror"}});
    let issued =
        play(client, ENGINE, &json!({"response": {"data": {"a": 1}, "secret": secret}})).await;
    for increment in [1000, 2000] {
        let renewal = json!({"lease_id": text(&issued, "/lease_id"), "increment": increment});
        replies.push(put(client, "sys/leases/renew", renewal).await);
    }
    let auth = json!({
        "lease": 60 * MINUTE, "renewable": true, "internal_data": {"mirror": true}, "num_uses": 9,
        "display_name": "u", "policies": ["a"], "no_default_policy": true,
        "alias": {"name": "u", "custom_metadata": {"team": "x"}},
    });
    let login = play(client, LOGIN, &json!({"response": {"auth": auth}})).await;
    let renewal = json!({"token": text(&login, "/auth/client_token"), "increment": 1000});
    client.write("auth/token/renew", &renewal).await.unwrap();
    replies.push(get(client, "auth/p/keys/seen").await);
    let batch = json!({"policies": ["a"], "token_type": 4, "metadata": {"a": "b"}});
    replies.push(play(client, LOGIN, &json!({"response": {"auth": batch}})).await);
    replies.iter().map(observed).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_and_a_namespace_carry_the_same_fields_as_vault() {
    let (mut vault, _folder) = vault().await;
    let expected = exchange(&vault.api).await;
    vault.stop().await;

    let stanzas = probes("");
    let settings = RaftSettings { stanzas: &stanzas, ..RaftSettings::new(2) };
    let cluster = Cluster::start_raft_with(&settings).await;
    let standby = &cluster[1 - cluster.active().await].root;
    standby.write("sys/namespaces/team", &json!({})).await.unwrap();
    let api = Api::of(standby.with_header("X-Vault-Namespace", "team"));
    let own = exchange(&api).await.into_iter().map(|it| it.replace("team/", ""));
    let differences = Vec::from_iter(own.zip(expected).filter(|(own, theirs)| own != theirs));
    assert!(differences.is_empty(), "{differences:#?}");
    assert_eq!(data(&api.client, "p/mirror").await["mount"], "team/p/");
    // The standby must not take this status for a refusal of the active node.
    for script in [
        json!({"code": 421, "error": "e"}),
        json!({"response": {"data": {"http_status_code": 421}}}),
    ] {
        assert_eq!(play(&api.client, ENGINE, &script).await.status, 400);
    }
}

#[tokio::test]
async fn a_plugin_sees_the_tls_session_and_cannot_evade_required_wrapping() {
    let folder = tempfile::tempdir().unwrap();
    let own = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    std::fs::write(folder.path().join("cert.pem"), own.cert.pem()).unwrap();
    std::fs::write(folder.path().join("key.pem"), own.signing_key.serialize_pem()).unwrap();
    let server = TestServer::secured(folder, &format!("{INMEM}{}", probes(""))).await;
    let keys = server.client(None).init(&InitRequest::shamir(1, 1)).await.unwrap();
    server.unseal(&keys).await;
    let root = server.client(Some(&keys.root_token));
    mount_both(&root).await;
    assert_eq!(data(&root, "p/mirror").await["tls"]["version"], 0x0304);

    let policy = r#"path "p/*" { capabilities = ["update"] min_wrapping_ttl = "1s" }"#;
    root.write("sys/policy/p", &json!({ "policy": policy })).await.unwrap();
    let courier = server.client(Some(&token(&root, "", json!({"policies": ["p"]})).await));
    for (status, response) in [
        (400_u16, json!({"data": {"error": "e", "data": "hunter2"}})),
        (200, json!({"redirect": "/hunter2"})),
        (200, json!({"headers": {"WWW-Authenticate": ["hunter2"]}})),
    ] {
        let reply =
            play(&courier.with_wrap_ttl("5m"), ENGINE, &json!({ "response": response })).await;
        let seen = observed(&reply);
        assert!(reply.status == status && !seen.contains("hunter2"), "{seen}");
    }
}

#[tokio::test]
async fn a_request_is_redirected_only_if_the_mount_allows_it() {
    let (_server, root) = start("").await;
    root.write("sys/auth/p", &json!({"type": "probe"})).await.unwrap();
    let root = Api::of(root).with(|settings| settings.disable_redirects = true).client;
    let raw = json!({"data": {"http_status_code": 307}, "headers": {"LOCATION": ["/next"]}});
    let scripts = [json!({"response": {"redirect": "/next"}}), json!({ "response": raw })];
    for script in &scripts {
        for path in ["probe/script", LOGIN] {
            let reply = play(&root, path, script).await;
            assert_error(&reply, 400, "add Location to the mount's allowed_response_headers");
            assert!(!reply.headers.contains_key("location"));
        }
        assert_eq!(play(&root.with_token(None), LOGIN, script).await.status, 400);
    }
    let tune = json!({"allowed_response_headers": ["Location"]});
    root.write("sys/mounts/probe/tune", &tune).await.unwrap();
    for script in &scripts {
        assert_eq!(play(&root, "probe/script", script).await.headers["location"], "/next");
    }
}

#[tokio::test]
async fn a_login_that_waits_for_mfa_gets_nothing_from_the_plugin() {
    let (_server, root) = start("").await;
    mount_both(&root).await;
    let root = Api::of(root).with(|settings| settings.disable_redirects = true).client;
    let auth = json!({"policies": ["a"], "alias": {"name": "u"}});
    let raw = json!({"http_status_code": 200, "http_content_type": "text/plain", "http_raw_body": "hunter2!"});
    let scripts = [
        json!({"response": {"auth": auth, "headers": {"WWW-Authenticate": ["hunter2"]}}}),
        json!({"response": {"auth": auth, "data": {"a": "hunter2"}}}),
        json!({"response": {"auth": auth, "data": raw}}),
        json!({"response": {"auth": auth, "redirect": "/hunter2"}}),
    ];
    for script in &scripts {
        let seen = observed(&play(&root, LOGIN, script).await);
        assert!(seen.contains("hunter2"), "{seen}");
    }
    let method = put(&root, "identity/mfa/method/totp", json!({"issuer": "a"})).await;
    let rule =
        json!({"mfa_method_ids": text(&method, "/data/method_id"), "auth_method_types": "probe"});
    root.write("identity/mfa/login-enforcement/all", &rule).await.unwrap();
    for script in &scripts {
        let reply = play(&root, LOGIN, script).await;
        let seen = observed(&reply);
        assert!(reply.text.contains("mfa_request_id") && !seen.contains("hunter2"), "{seen}");
    }
}
