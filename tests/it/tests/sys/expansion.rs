//! Tests that small inputs of a namespace's administrator cannot grow until the server stops.

use client::{Client, InitRequest};
use jose::{Algorithm, PrivateKey};
use serde_json::json;

use super::{data, get, put, refused, set};
use crate::{
    namespaces::{tenant, text, within},
    support::{INMEM, TestServer},
};

/// Limit of the server's memory (`RLIMIT_DATA`) in KiB.
const MEMORY: usize = 768 << 10;
/// Size of the claim that the templates repeat.
const CLAIM_BYTES: usize = 45_000;

#[tokio::test]
async fn everything_that_expands_has_a_limit() {
    let server = TestServer::with_ulimit(&format!("-d {MEMORY}"), INMEM).await;
    let keys = server.client(None).init(&InitRequest::shamir(1, 1)).await.unwrap();
    server.unseal(&keys).await;
    let root = server.client(Some(&keys.root_token));
    let admin = within(&server, "team", &tenant(&root, "team").await);
    for kind in ["pki", "ssh", "totp", "transit"] {
        set(&admin, &format!("sys/mounts/{kind}"), json!({ "type": kind })).await;
    }
    let (token, template) = log_in_with_long_claim(&admin).await;
    let user = within(&server, "team", &token);

    templates_in_roles(&admin, &user, &template).await;
    templates_in_policies(&admin, &user, &template).await;
    nested_groups(&admin, &user).await;
    requested_sizes(&admin).await;
    yaml_aliases(&admin).await;
    holders_of_policies(&admin).await;
    description_of_mounts(&admin).await;
    assert_eq!(data(&admin, "kv/a").await["of"], "team");
}

/// Returns a token with the policies `admin` and `own`, and the template for its claim.
async fn log_in_with_long_claim(admin: &Client) -> (String, String) {
    let algorithm = Algorithm::Es256;
    let key = PrivateKey::generate(algorithm).unwrap();
    set(admin, "sys/auth/jwt", json!({"type": "jwt"})).await;
    let public = jose::public_key_to_pem(&key.public_key());
    set(admin, "auth/jwt/config", json!({ "jwt_validation_pubkeys": [public] })).await;
    let role = json!({
        "role_type": "jwt", "user_claim": "sub", "bound_subject": "s",
        "claim_mappings": {"m~": "m"}, "token_policies": "admin,own",
    });
    set(admin, "auth/jwt/role/r", role).await;
    let claims = json!({"sub": "s", "exp": u32::MAX, "nbf": 1, "m~": "x".repeat(CLAIM_BYTES)});
    let jwt = jose::sign(&key, algorithm, None, &claims).unwrap();
    let login = put(admin, "auth/jwt/login", json!({"role": "r", "jwt": jwt})).await;
    // A pointer with the escape `~0` has several spellings, and each mapping copies the claim.
    let mappings = json!({"m~": "a", "/m~": "b", "/m~0": "c"});
    set(admin, "auth/jwt/role/r", json!({"role_type": "jwt", "claim_mappings": mappings})).await;
    refused(admin, "auth/jwt/login", json!({"role": "r", "jwt": jwt}), "metadata").await;
    let accessor = text(&get(admin, "sys/auth/jwt").await, "/data/accessor");
    let template = format!("{{{{identity.entity.aliases.{accessor}.metadata.m}}}}");
    (text(&login, "/auth/client_token"), template)
}

async fn templates_in_roles(admin: &Client, user: &Client, template: &str) {
    let too_large = "insert more than 262144 bytes";
    set(admin, "pki/root/generate/internal", json!({"common_name": "a", "key_type": "ec"})).await;
    for field in ["allowed_domains", "allowed_uri_sans"] {
        let (flag, entries) = (format!("{field}_template"), vec![template.repeat(15); 1000]);
        set(admin, "pki/roles/r", json!({"key_type": "ec", field: entries, flag: true})).await;
        refused(user, "pki/issue/r", json!({"common_name": "a", "ttl": 60}), too_large).await;
    }
    let url = json!({"enable_templating": true, "ocsp_servers": "{{cluster_path}}".repeat(1000)});
    refused(admin, "pki/config/urls", url, "more than 1024 bytes").await;

    set(admin, "ssh/config/ca", json!({"key_type": "ed25519"})).await;
    for (field, value) in [
        ("allowed_users", json!(format!("{template},").repeat(4000))),
        ("default_user", json!(template.repeat(4000))),
        ("default_extensions", json!({"a": template.repeat(250)})),
    ] {
        let mut role = json!({
            "key_type": "ca", "allow_user_certificates": true, "allowed_users": "*",
            "default_user": "a", format!("{field}_template"): true,
        });
        role[field] = value;
        set(admin, "ssh/roles/r", role).await;
        refused(user, "ssh/issue/r", json!({"key_type": "ed25519"}), too_large).await;
    }

    let key = json!({"algorithm": "ES256", "allowed_client_ids": "*"});
    set(admin, "identity/oidc/key/k", key).await;
    let claims = format!("{{\"a\": [{}]}}", vec![template; 1000].join(","));
    set(admin, "identity/oidc/role/r", json!({"key": "k", "template": claims})).await;
    read_is_refused(user, "identity/oidc/token/r", "more than 1048576 bytes").await;
}

async fn templates_in_policies(admin: &Client, user: &Client, template: &str) {
    let policy = |path: &str| json!({"policy": format!("path \"{path}\" {{ policy = \"read\" }}")});
    set(admin, "sys/policies/acl/own", policy(&template.repeat(17_000))).await;
    read_is_refused(user, "kv/a", "permission denied").await;
    set(admin, "sys/policies/acl/own", policy(template)).await;
    assert_eq!(get(user, "kv/a").await.status, 200);
}

async fn nested_groups(admin: &Client, user: &Client) {
    let entity = text(&get(user, "auth/token/lookup-self").await, "/data/entity_id");
    let create = async |body| text(&put(admin, "identity/group", body).await, "/data/id");
    // Each level doubles the number of ways from the entity to the top.
    let mut level = vec![create(json!({ "member_entity_ids": [entity] })).await];
    for _ in 0..32 {
        let body = json!({ "member_group_ids": level });
        level = vec![create(body.clone()).await, create(body).await];
    }
    assert_eq!(get(user, "kv/a").await.status, 200);
    for group in 0..5 {
        let names: Vec<_> = (0..1000).map(|number| format!("{group}-{number:0450}")).collect();
        create(json!({"member_group_ids": level, "policies": names})).await;
    }
    read_is_refused(user, "kv/a", "more than 2097152 bytes").await;
    let shown = data(admin, &format!("identity/entity/id/{entity}")).await;
    assert_eq!(shown["group_ids"].as_array().unwrap().len(), 70);
}

async fn requested_sizes(admin: &Client) {
    let huge = 2_000_000_000;
    let password = format!("length = {huge}\nrule \"charset\" {{ charset = \"ab\" }}");
    let totp =
        |field: &str| json!({"generate": true, "issuer": "a", "account_name": "a", field: huge});
    let batch = json!({ "batch_input": vec![json!({}); 10_001] });
    set(admin, "transit/keys/k", json!({})).await;
    for (path, body, limit) in [
        ("sys/policies/password/p", json!({ "policy": password }), "100 characters"),
        ("sys/tools/random", json!({ "bytes": huge }), "131072"),
        ("sys/capabilities-self", json!({ "paths": "a,".repeat(200_000) }), "100000"),
        ("totp/keys/k", totp("qr_size"), "at most 2048"),
        ("totp/keys/k", totp("key_size"), "at most"),
        ("transit/keys/h", json!({"type": "hmac", "key_size": huge}), "512"),
        ("transit/encrypt/k", batch.clone(), "10000"),
        ("transit/hmac/k", batch, "10000"),
    ] {
        refused(admin, path, body, limit).await;
    }
}

async fn yaml_aliases(admin: &Client) {
    set(admin, "sys/auth/kubernetes", json!({"type": "kubernetes"})).await;
    let role = |count: usize| {
        let values = format!("[&v {}{}]", "x".repeat(4000), ",*v".repeat(count));
        let first = format!("&e {{key: k, operator: In, values: {values}}}");
        let selector = format!("matchExpressions: [{first}{}]", ",*e".repeat(count));
        json!({
            "bound_service_account_names": "a",
            "bound_service_account_namespace_selector": selector,
        })
    };
    set(admin, "auth/kubernetes/role/r", role(17)).await;
    for count in [30, 600] {
        refused(admin, "auth/kubernetes/role/r", role(count), "aliases").await;
    }
}

async fn holders_of_policies(admin: &Client) {
    // With `admin`, 100 policies share the 10,000 places.
    for number in 0..99 {
        let policy = json!({"policy": "path \"kv/a\" { policy = \"read\" }"});
        set(admin, &format!("sys/policies/acl/p{number}"), policy).await;
    }
    for _ in 0..101 {
        set(admin, "identity/entity", json!({"policies": "p0"})).await;
    }
    let reply = put(admin, "sys/policies/who-can", json!({"path": "kv/a"})).await;
    let policies = reply.data().unwrap()["policies"].as_array().unwrap();
    let held = policies.iter().find(|it| it["name"] == "p0").unwrap();
    assert_eq!(held["entities"].as_array().unwrap().len(), 100);
    assert_eq!(held["truncated"], true);
}

async fn description_of_mounts(admin: &Client) {
    for number in 0..100 {
        set(admin, &format!("sys/mounts/pki-{number}"), json!({"type": "pki"})).await;
    }
    let document = get(admin, "sys/internal/specs/openapi").await;
    assert!(document.member("paths").unwrap()["/pki-99/roles/{name}"].is_object());
    set(admin, "sys/internal/specs/openapi", json!({"generic_mount_paths": true})).await;
}

async fn read_is_refused(client: &Client, path: &str, cause: &str) {
    let reply = get(client, path).await;
    let is_refused = reply.status.is_client_error() && reply.text.contains(cause);
    assert!(is_refused, "{path}: {:.300}", reply.text);
}
