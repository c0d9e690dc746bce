//! Tests that a parameter of a write or a deletion takes effect, or fails the request.

use client::ApiRequest;
use serde_json::json;

use super::{data, get, put, refused, set};
use crate::{
    advisories::raw,
    support::{INMEM, TestServer},
};

#[tokio::test]
async fn a_misspelled_parameter_is_named_with_the_nearest_one() {
    let (_server, root) = TestServer::dev().await;
    set(&root, "sys/auth/jwt", json!({"type": "jwt"})).await;
    set(&root, "sys/mounts/pki", json!({"type": "pki"})).await;

    let lockout = json!({"user_lockout_config": {"threshold": 2}});
    for (path, body, wrong, meant) in [
        ("auth/token/create", json!({"policy": "web"}), "policy", "policies"),
        ("auth/jwt/role/r", json!({"bound_claim": {"a": "b"}}), "bound_claim", "bound_claims"),
        (
            "auth/jwt/config",
            json!({"jwks_pairs": [{"jwks_ca": "a"}]}),
            "jwks_pairs.jwks_ca",
            "jwks_pairs.jwks_ca_pem",
        ),
        ("pki/roles/r", json!({"allow_localhst": false}), "allow_localhst", "allow_localhost"),
        (
            "secret/data/a",
            json!({"data": {}, "options": {"cass": 0}}),
            "options.cass",
            "options.cas",
        ),
        (
            "sys/mounts/a",
            json!({"type": "kv", "options": {"verson": 2}}),
            "options.verson",
            "options.version",
        ),
        (
            "sys/mounts/a",
            json!({"type": "kv", "config": [{"max_lease": 1}]}),
            "config.max_lease",
            "config.max_lease_ttl",
        ),
        (
            "sys/auth/jwt/tune",
            lockout,
            "user_lockout_config.threshold",
            "user_lockout_config.lockout_threshold",
        ),
    ] {
        let error = root.write(path, &body).await.unwrap_err().to_string();
        let text = format!("unknown parameter \"{wrong}\"; did you mean \"{meant}\"?");
        assert!(error.contains(&text), "{error}");
    }
    assert_eq!(get(&root, "sys/mounts/a").await.status, 400);
}

#[tokio::test]
async fn a_parameter_without_effect_fails_the_request() {
    let (_server, root) = TestServer::dev().await;
    for kind in ["ssh", "totp", "transit"] {
        set(&root, &format!("sys/mounts/{kind}"), json!({ "type": kind })).await;
    }
    set(&root, "transit/keys/k", json!({})).await;
    set(&root, "transit/keys/k", json!({"type": "aes256-gcm96"})).await;
    set(&root, "transit/keys/open", json!({"exportable": true})).await;

    let batch = json!([{"input": "", "plaintext": ""}]);
    let lockout = json!({"user_lockout_config": {"lockout_threshold": 2}});
    let otp = json!({"key_type": "otp", "default_user": "a", "allowed_users_template": true});
    let url = "otpauth://totp/a?secret=MFRGGZDF";
    for (path, body, name) in [
        ("sys/mounts/a", json!({"type": "kv", "seal_wrap": true}), "seal_wrap"),
        ("sys/mounts/b", json!({"type": "kv", "max_lease_ttl": "1h"}), "max_lease_ttl"),
        ("sys/mounts/ssh/tune", json!({"allowed_managed_keys": "a"}), "allowed_managed_keys"),
        ("sys/mounts/ssh/tune", json!({"force_no_cache": true}), "force_no_cache"),
        ("sys/mounts/secret/tune", json!({"options": {"max_versions": 2}}), "max_versions"),
        ("sys/auth/u", json!({"type": "userpass", "config": lockout}), "user_lockout_config"),
        ("sys/policies/acl/a", json!({"name": "b", "policy": "#"}), "differs from the path"),
        ("identity/entity/name/a", json!({"external_id": "b"}), "external_id"),
        ("identity/group/name/a", json!({"scim_client_id": "b"}), "scim_client_id"),
        // Only a read takes this parameter.
        ("secret/data/a", json!({"data": {}, "version": 2}), "version"),
        ("transit/keys/k", json!({"exportable": true}), "exportable"),
        ("transit/keys/open", json!({"exportable": false}), "exportable"),
        (
            "sys/audit/a",
            json!({"type": "file", "options": {"file_path": "a", "mod": "0400"}}),
            "options.mode",
        ),
        ("transit/keys/l", json!({"external_key_ref": "hsm:k"}), "external_key_ref"),
        ("transit/encrypt/k", json!({"batch_input": batch, "plaintext": "YQ=="}), "plaintext"),
        (
            "transit/encrypt/k",
            json!({"plaintext": "", "convergent_encryption": true}),
            "convergent",
        ),
        ("sys/mounts/c", json!({"type": "pki", "options": {"version": 2}}), "options.version"),
        ("sys/mounts/d", json!({"type": "kv-v2", "options": {"version": 1}}), "options.version"),
        ("sys/mounts/ssh/tune", json!({"options": {"version": 2}}), "options.version"),
        ("transit/hmac/k", json!({"batch_input": batch, "input": "YQ=="}), "input"),
        ("ssh/roles/r", otp, "allowed_users_template"),
        ("totp/keys/k", json!({"url": url, "key": "MZXW6YTB"}), "key"),
    ] {
        refused(&root, path, body, name).await;
    }
}

#[tokio::test]
async fn a_setting_with_two_values_fails_the_request() {
    let (server, root) = TestServer::dev().await;
    let post = async |path: &str, body: &str| {
        raw(&server, &format!("POST /v1/{path} HTTP/1.1\r\nX-Vault-Token: root"), body).await
    };
    let path = "auth/token/roles/r";

    for current in [json!([]), json!("10.1.0.0/16")] {
        let body = json!({"bound_cidrs": "10.0.0.0/16", "token_bound_cidrs": current});
        refused(&root, path, body, "bound_cidrs is the legacy name of token_bound_cidrs").await;
    }
    let repeated = r#"{"token_num_uses": 1, "token_num_uses": 0}"#;
    for path in [path, "sys/unseal"] {
        let reply = post(path, repeated).await;
        assert!(reply.status == 400 && reply.text.contains("different values"), "{reply:?}");
    }
    assert_eq!(get(&root, path).await.status, 404);

    // Nothing is lost if both values are equal.
    set(&root, path, json!({"period": 60, "token_period": "1m"})).await;
    post(path, r#"{"token_num_uses": 1, "token_num_uses": 1}"#).await;
    assert_eq!(data(&root, path).await["token_num_uses"], 1);

    // A typed client can repeat its request.
    for _ in 0..2 {
        set(&root, path, json!({"period": 0, "token_period": 60})).await;
    }

    // A write-back has the old value under the legacy name.
    set(&root, path, json!({"period": 60})).await;
    set(&root, path, json!({"period": 60, "token_period": 30})).await;
    assert_eq!(data(&root, path).await["token_period"], 30);

    post("cubbyhole/a", repeated).await;
    assert_eq!(data(&root, "cubbyhole/a").await, json!({"token_num_uses": 0}));
}

#[tokio::test]
async fn a_deletion_with_an_unknown_parameter_deletes_nothing() {
    let (_server, root) = TestServer::dev().await;
    set(&root, "secret/data/x", json!({"data": {"a": "b"}})).await;

    let delete = || ApiRequest::delete("secret/metadata/x");
    for request in [
        delete().query("versions", "1"),
        delete().body(json!({"versions": [1]})),
        delete().query("max_versions", "0"),
        delete().query("current_version", "1"),
    ] {
        assert_eq!(root.send(&request).await.unwrap().status, 400);
    }
    assert_eq!(data(&root, "secret/data/x").await["data"], json!({"a": "b"}));

    root.send(&delete().body(json!({"path": "x"}))).await.unwrap().check().unwrap();
    assert_eq!(get(&root, "secret/data/x").await.status, 404);
}

#[tokio::test]
async fn the_padding_of_real_clients_is_accepted_without_a_warning() {
    let (_server, root) = TestServer::dev().await;
    set(&root, "sys/auth/aws", json!({"type": "aws"})).await;

    let config = json!({"force_no_cache": false, "options": null, "max_lease_ttl": ""});
    let role = "arn:aws:iam::012345678901:role/a";
    for (path, body) in [
        ("sys/mounts/a/b", json!({"type": "kv", "mount_point": "a/b", "requestOptions": {"a": 1}})),
        ("sys/mounts/c", json!({"type": "kv", "seal_wrap": false, "config": config})),
        (
            "sys/mounts/c/tune",
            json!({"force_no_cache": false, "a": null, "b": "", "c": [], "d": {}}),
        ),
        (
            "sys/mounts/e",
            json!({"type": "kv", "options": {"version": 2}, "config": {"options": {"version": 2}}}),
        ),
        ("sys/mounts/t", json!({"type": "transit", "options": {"convergent_encryption": "false"}})),
        ("auth/token/roles/r", json!({"name": "r", "period": 3600})),
        ("auth/token/roles/r", json!({"period": "1h", "token_period": 3600})),
        (
            "auth/aws/config/sts/012345678901",
            json!({"sts_role": role, "sts_account": 12_345_678_901_u64}),
        ),
        ("sys/config/cors", json!({"enabled": true, "allowed_origins": "*"})),
    ] {
        let reply = put(&root, path, body).await;
        assert_eq!((reply.status.as_u16(), reply.header_warning()), (204, None), "{reply:?}");
    }
    refused(&root, "sys/mounts/d", json!({"type": "kv", "mount_point": "e"}), "mount_point").await;

    // VaultSharp sends the first two for every key, and Ceph the last one.
    set(&root, "t/keys/k", json!({"type": "chacha20-poly1305"})).await;
    let body = json!({
        "type": "aes256-gcm96", "convergent_encryption": false, "context": "YQ==", "plaintext": "",
    });
    set(&root, "t/encrypt/k", body).await;

    let method = put(&root, "identity/mfa/method/totp", json!({"issuer": "a"})).await;
    let id = method.data().unwrap()["method_id"].as_str().unwrap();
    set(&root, &format!("identity/mfa/method/totp/{id}"), json!({"issuer": "b", "uuid": id})).await;
}

#[tokio::test]
async fn a_client_can_write_back_a_read_unless_an_edit_would_be_lost() {
    let (_server, root) = TestServer::dev().await;
    for kind in ["database", "pki"] {
        set(&root, &format!("sys/mounts/{kind}"), json!({ "type": kind })).await;
    }
    set(&root, "pki/root/generate/internal", json!({"common_name": "a", "key_type": "ec"})).await;

    let connection = json!({
        "plugin_name": "postgresql-database-plugin", "verify_connection": false, "username": "a",
        "connection_url": "postgresql://{{username}}:{{password}}@127.0.0.1:1/a", "password": "b",
    });
    for (path, first, pointer, edited) in [
        ("database/config/a", connection, "/connection_details/username", json!("b")),
        ("pki/issuer/default", json!({}), "/key_id", json!("b")),
        ("auth/token/roles/r", json!({}), "/name", json!("b")),
        ("auth/token/roles/old", json!({"period": 60}), "/period", json!(30)),
        ("identity/entity/name/a", json!({}), "/group_ids", json!(["b"])),
        ("identity/oidc/provider/a", json!({}), "/issuer", json!("https://a.example/b")),
        ("identity/group/name/a", json!({}), "/alias", json!({"name": "b"})),
        ("sys/policies/acl/a", json!({"policy": "#"}), "/name", json!("b")),
        ("secret/data/a", json!({"data": {}}), "/metadata/custom_metadata", json!({"a": "b"})),
        ("secret/metadata/a", json!({}), "/versions/1/destroyed", json!(true)),
        ("sys/config/cors", json!({"allowed_origins": "*"}), "/enabled", json!(false)),
    ] {
        set(&root, path, first).await;
        let mut read = data(&root, path).await;
        // The second write has the times and counters from before the first.
        set(&root, path, read.clone()).await;
        set(&root, path, read.clone()).await;

        *read.pointer_mut(pointer).unwrap() = edited;
        refused(&root, path, read, pointer.split('/').nth(1).unwrap()).await;
    }
}

#[tokio::test]
async fn a_token_that_cannot_read_learns_nothing_from_a_rejection() {
    let (server, root) = TestServer::dev().await;
    set(&root, "secret/data/a", json!({"data": {}})).await;
    set(&root, "secret/metadata/a", json!({"custom_metadata": {"pin": "1"}})).await;
    let policy = r#"path "secret/data/a" { capabilities = ["update", "delete"] }"#;
    set(&root, "sys/policies/acl/writer", json!({ "policy": policy })).await;
    let created = put(&root, "auth/token/create", json!({"policies": "writer"})).await;
    let writer = server.client(created.member("auth").unwrap()["client_token"].as_str());

    for request in
        [ApiRequest::put("secret/data/a", json!({})), ApiRequest::delete("secret/data/a")]
    {
        let mut answers = Vec::new();
        for pin in ["1", "2"] {
            let body = json!({"metadata": {"custom_metadata": {"pin": pin}}, "zzz": 1});
            let reply = writer.send(&request.clone().body(body)).await.unwrap();
            answers.push((reply.status.as_u16(), reply.text));
        }
        assert!(answers[0] == answers[1] && answers[0].0 == 400, "{answers:?}");
    }
}

#[tokio::test]
async fn a_rejected_unwrap_keeps_the_wrapped_response() {
    let (server, root) = TestServer::dev().await;
    let wrap = root.with_wrap_ttl("1m");
    let wrapped = put(&wrap, "sys/wrapping/wrap", json!({"a": "b"})).await;
    let holder = server.client(wrapped.member("wrap_info").unwrap()["token"].as_str());

    refused(&holder, "sys/wrapping/unwrap", json!({"x": 1}), "unknown parameter").await;
    let unwrapped = put(&holder, "sys/wrapping/unwrap", json!({})).await;
    assert_eq!(unwrapped.data(), Some(&json!({"a": "b"})));
}

#[tokio::test]
async fn reads_logins_renewals_and_secrets_take_unknown_parameters() {
    let (_server, root) = TestServer::dev().await;
    set(&root, "sys/auth/userpass", json!({"type": "userpass"})).await;
    set(&root, "auth/userpass/users/a", json!({"password": "p"})).await;
    set(&root, "cubbyhole/a", json!({"path": "b", "colour": 1})).await;

    let login = put(&root, "auth/userpass/login/a", json!({"password": "p", "colour": 1})).await;
    let token = &login.member("auth").unwrap()["client_token"];
    let renewal = put(&root, "auth/token/renew", json!({"token": token, "colour": 1})).await;
    let read = root.send(&ApiRequest::get("cubbyhole/a").query("colour", "1")).await.unwrap();
    assert_eq!(read.data(), Some(&json!({"path": "b", "colour": 1})));
    for reply in [login, renewal, read] {
        assert_eq!((reply.status.as_u16(), reply.ignored_parameters()), (200, Some("colour")));
    }
}

#[tokio::test]
async fn the_configuration_lists_further_names_to_ignore() {
    let ignored = r#"["trace", "options.tier", "options.version"]"#;
    let config = format!("{INMEM}ignored_request_parameters = {ignored}\n");
    let (_server, root, _) = TestServer::unsealed(&config).await;
    set(&root, "sys/namespaces/team", json!({"trace": 1})).await;

    let body = json!({"type": "kv-v2", "trace": 1, "options": {"tier": "a"}});
    let request = ApiRequest::put("team/sys/mounts/kv", body).query("trace", "2");
    root.send(&request).await.unwrap().check().unwrap();
    set(&root, "team/sys/mounts/kv/tune", json!({"description": "a"})).await;
    set(&root, "team/kv/config", json!({"trace": 1})).await;
    set(&root, "sys/mounts/pki", json!({"type": "pki", "options": {"version": 1}})).await;
    refused(&root, "team/kv/config", json!({"tier": 1}), "tier").await;
}

#[tokio::test]
async fn the_attributes_of_terraform_take_effect() {
    let (_server, root) = TestServer::dev().await;
    for cas in [0, 0, 2] {
        set(&root, "secret/data/a", json!({"data": {"cas": cas}, "cas": cas, "options": {}})).await;
    }
    refused(&root, "secret/data/a", json!({"data": {}, "cas": 2}), "did not match").await;
    refused(&root, "secret/data/a", json!({"data": {}, "cas": 2, "options": {"cas": 3}}), "differ")
        .await;
    assert_eq!(data(&root, "secret/data/a").await["data"], json!({"cas": 2}));

    set(&root, "sys/mounts/transit", json!({"type": "transit"})).await;
    set(&root, "transit/keys/k", json!({})).await;
    set(&root, "transit/keys/k/config", json!({"min_encryption_versoin": 1})).await;
    assert_eq!(data(&root, "transit/keys/k").await["min_encryption_version"], 1);

    let provider =
        json!({"https_enabled": true, "issuer_host": "a.test", "issuer": "https://a.test"});
    set(&root, "identity/oidc/provider/p", provider).await;
}

#[tokio::test]
async fn null_is_accepted_for_a_setting_that_cannot_change() {
    let (_server, root) = TestServer::dev().await;
    let members = json!({"type": "external", "member_entity_ids": null, "member_group_ids": null});
    set(&root, "identity/group/name/a", members).await;
    for mount in ["mounts/secret", "mounts/cubbyhole", "auth/token"] {
        let body = json!({"token_type": null, "description": null, "listing_visibility": null});
        assert_eq!(put(&root, &format!("sys/{mount}/tune"), body).await.status, 204, "{mount}");
    }
}

#[tokio::test]
async fn a_path_that_matches_no_request_gets_a_warning() {
    let (_server, root) = TestServer::dev().await;
    for path in ["secret//a", "secret/../sys/seal", "secret/a\u{200b}"] {
        let reply = put(&root, "sys/quotas/rate-limit/q", json!({"rate": 1, "path": path})).await;
        assert!(
            reply.status == 204 && reply.header_warning().unwrap().contains("matches no request")
        );
        for tool in ["sys/policies/explain", "sys/policies/who-can"] {
            let reply = put(&root, tool, json!({ "path": path })).await;
            assert!(reply.data().unwrap()["hints"].to_string().contains("matches no request"));
        }
    }
}
