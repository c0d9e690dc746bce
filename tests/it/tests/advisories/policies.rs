//! Attacks that try to bypass the deny rules of policies.

use serde_json::json;

use super::Shared;
use crate::support::{INMEM, TestServer};

/// Regression test for CVE-2026-63131 (GHSA-xp3c-3jw3-4vcr) and CVE-2026-12624 (HCSEC-2026-26). A
/// user with access to a whole mount, except for one folder, could list the names in that folder. A
/// recursive list of the whole mount must not show them either.
#[tokio::test]
async fn a_denied_folder_is_not_listed() {
    let shared = Shared::get().await;
    shared.mount_kv("listed", "1").await;
    shared.root.write("listed/private/hidden/name", &json!({"a": "b"})).await.unwrap();
    shared.root.write("listed/public/name", &json!({"a": "b"})).await.unwrap();
    let denials = ["listed/private/*", "listed/priv*", "listed/private", "listed/private/"];
    for (number, denied) in denials.into_iter().enumerate() {
        let policy = format!(
            r#"path "listed/*" {{ capabilities = ["read", "list", "scan"] }}
               path "{denied}" {{ capabilities = ["deny"] }}"#
        );
        let token = shared.token_with(&format!("lister-{number}"), &policy).await;
        for line in [
            "LIST /v1/listed/private",
            "LIST /v1/listed/private/",
            "GET /v1/listed/private?list=true",
            "GET /v1/listed/private/?list=true",
            "SCAN /v1/listed/private",
            "SCAN /v1/listed/private/",
            "GET /v1/listed/private/?scan=true",
        ] {
            let reply = shared.send(&token, line, "").await;
            reply.refused(&format!("{line} with {denied} denied"), "hidden");
        }
        // The rest of the mount can still be listed.
        for line in ["LIST /v1/listed/", "SCAN /v1/listed/", "SCAN /v1/listed"] {
            let reply = shared.send(&token, line, "").await;
            assert!(reply.text.contains("public"), "{line} with {denied} denied: {reply:?}");
            assert!(!reply.text.contains("hidden"), "{line} with {denied} denied: {reply:?}");
        }
    }
}

/// Checks that KV version 2 does not list the names in a denied folder, under either `metadata/` or
/// `detailed-metadata/` (CVE-2026-63131 and CVE-2026-12624).
#[tokio::test]
async fn a_denied_folder_is_not_listed_with_its_metadata() {
    let shared = Shared::get().await;
    shared.mount_kv("detailed", "2").await;
    for name in ["private/hidden", "public/name"] {
        let secret = json!({"data": {"a": "b"}});
        shared.root.write(&format!("detailed/data/{name}"), &secret).await.unwrap();
    }
    let policy = r#"path "detailed/*" { capabilities = ["read", "list", "scan"] }
        path "detailed/metadata/private/*" { capabilities = ["deny"] }"#;
    let token = shared.token_with("detailed", policy).await;
    for folder in ["metadata", "detailed-metadata"] {
        for method in ["LIST", "SCAN"] {
            let line = format!("{method} /v1/detailed/{folder}/private/");
            shared.send(&token, &line, "").await.refused(&line, "hidden");
            let line = format!("{method} /v1/detailed/{folder}/");
            let reply = shared.send(&token, &line, "").await;
            assert!(reply.text.contains("public"), "{line}: {reply:?}");
            assert!(!reply.text.contains("hidden"), "{line}: {reply:?}");
        }
    }
}

/// Checks that a deny rule applies with and without a trailing slash. In CVE-2026-93335
/// (HCSEC-2026-56), a user who may disable all mounts but one could disable that one by adding or
/// omitting the slash.
#[tokio::test]
async fn a_deny_rule_holds_with_and_without_a_slash() {
    let shared = Shared::get().await;
    shared.mount_kv("guarded", "1").await;
    shared.root.write("guarded/a", &json!({"a": "b"})).await.unwrap();
    for (number, slash) in ["", "/"].into_iter().enumerate() {
        let policy = format!(
            r#"path "sys/mounts/*" {{ capabilities = ["read", "update", "delete", "sudo"] }}
               path "sys/audit/*" {{ capabilities = ["read", "update", "delete", "sudo"] }}
               path "sys/mounts/guarded{slash}" {{ capabilities = ["deny"] }}
               path "sys/audit/raw{slash}" {{ capabilities = ["deny"] }}"#
        );
        let token = shared.token_with(&format!("unmounter-{number}"), &policy).await;
        for path in ["sys/mounts/guarded", "sys/audit/raw"] {
            for end in ["", "/", "%2F"] {
                let line = format!("DELETE /v1/{path}{end}");
                let reply = shared.send(&token, &line, "").await;
                assert_eq!(reply.status, 403, "{line} with {path}{slash} denied: {reply:?}");
            }
        }
    }
    assert!(shared.root.read("guarded/a").await.unwrap().is_some());
}

/// CVE-2026-89322 (HCSEC-2026-43), CVE-2026-104093 (GHSA-fg5x-7whg-6c28): names of policies and
/// headers are case-insensitive, but policies compared the path as it was written. A user who may
/// change all policies except for one could change that one as `ADMIN` instead of `admin`, and so
/// gain its rights.
#[tokio::test]
async fn a_denied_name_is_denied_in_any_spelling() {
    let shared = Shared::get().await;
    let kept = json!({"policy": r#"path "kept-rule" { capabilities = ["read"] }"#});
    shared.root.write("sys/policies/acl/keeper", &kept).await.unwrap();
    let policy = r#"
        path "sys/policies/acl/*" { capabilities = ["create", "read", "update", "delete"] }
        path "sys/policies/acl/keeper" { capabilities = ["deny"] }
        path "sys/policy/*" { capabilities = ["create", "read", "update", "delete"] }
        path "sys/policy/keeper" { capabilities = ["deny"] }
        path "sys/config/auditing/request-headers/*" { capabilities = ["update", "sudo"] }
        path "sys/config/auditing/request-headers/x-keeper" { capabilities = ["deny"] }
    "#;
    let token = shared.token_with("policy-writer", policy).await;
    let body = r#"{"policy": "path \"*\" { capabilities = [\"sudo\"] }"}"#;
    // The last name begins with the Kelvin sign, whose lower case is the letter k.
    for name in ["keeper", "KEEPER", "Keeper", "%4beeper", "keeper/", "%E2%84%AAeeper"] {
        for folder in ["sys/policies/acl", "sys/policy"] {
            for (method, body) in [("GET", ""), ("PUT", body), ("DELETE", "")] {
                let line = format!("{method} /v1/{folder}/{name}");
                shared.send(&token, &line, body).await.refused(&line, "kept-rule");
            }
        }
    }
    let line = "PUT /v1/sys/config/auditing/request-headers/X-Keeper";
    assert_eq!(shared.send(&token, line, r#"{"hmac": false}"#).await.status, 403);
    let policy = shared.root.read("sys/policies/acl/keeper").await.unwrap().unwrap();
    assert_eq!(policy.data().unwrap()["policy"], kept["policy"]);
}

/// Checks that a deny rule also applies to the older paths of an endpoint. In CVE-2026-45808
/// (GHSA-v8v8-cm84-m686), the older path was not checked like the current one.
#[tokio::test]
async fn a_deny_rule_holds_for_older_paths() {
    let shared = Shared::get().await;
    let kept = json!({"policy": r#"path "kept-rule" { capabilities = ["read"] }"#});
    shared.root.write("sys/policies/acl/current", &kept).await.unwrap();
    let policy = r#"
        path "sys/*" { capabilities = ["create", "read", "update", "delete", "list", "sudo"] }
        path "sys/policies/acl/current" { capabilities = ["deny"] }
        path "sys/leases/*" { capabilities = ["deny"] }
        path "sys/auth/token/tune" { capabilities = ["deny"] }
    "#;
    let token = shared.token_with("older-paths", policy).await;
    for (line, body) in [
        ("GET /v1/sys/policy/current", ""),
        ("GET /v1/sys/policy/CURRENT", ""),
        ("PUT /v1/sys/policy/current", r#"{"policy": "path \"*\" {}"}"#),
        ("DELETE /v1/sys/policy/current", ""),
        ("PUT /v1/sys/renew", r#"{"lease_id": "a"}"#),
        ("PUT /v1/sys/renew/a", "{}"),
        ("PUT /v1/sys/revoke", r#"{"lease_id": "a"}"#),
        ("PUT /v1/sys/revoke/a", "{}"),
        ("PUT /v1/sys/revoke-prefix/a", "{}"),
        ("PUT /v1/sys/revoke-force/a", "{}"),
        ("GET /v1/sys/mounts/auth/token/tune", ""),
        ("PUT /v1/sys/mounts/auth/token/tune", r#"{"description": "a"}"#),
    ] {
        let reply = shared.send(&token, line, body).await;
        assert_eq!(reply.status, 403, "{line}: {reply:?}");
    }
    assert_eq!(shared.send(&token, "GET /v1/sys/policy/older-paths", "").await.status, 200);
}

/// Regression test for the second half of CVE-2026-89322 (HCSEC-2026-43). A user who may create
/// tokens, but not with a certain policy, could ask for that policy in another spelling.
#[tokio::test]
async fn a_denied_policy_is_not_given_to_a_token_in_any_spelling() {
    let shared = Shared::get().await;
    let policy = r#"path "auth/token/create" {
        capabilities = ["create", "update", "sudo"]
        denied_parameters = { "policies" = ["operators"] }
    }"#;
    let token = shared.token_with("token-maker", policy).await;
    for body in [
        r#"{"policies": ["operators"]}"#,
        r#"{"policies": ["OPERATORS"]}"#,
        r#"{"policies": [" operators"]}"#,
        r#"{"policies": ["default", "operators"]}"#,
        r#"{"policies": "default,operators"}"#,
        r#"{"Policies": ["operators"]}"#,
    ] {
        let reply = shared.send(&token, "PUT /v1/auth/token/create", body).await;
        reply.refused(body, "client_token");
    }
    let allowed = shared.send(&token, "PUT /v1/auth/token/create", r#"{"policies": ["x"]}"#).await;
    assert_eq!(allowed.status, 200, "{allowed:?}");
}

/// Checks that a non-root token cannot assign the `root` policy in any spelling.
///
/// CVE-2025-5999 (HCSEC-2025-13), CVE-2025-54996 (GHSA-vf84-mxrq-crqc), CVE-2025-64761
/// (GHSA-7ff4-jw48-3436): an operator who may assign any policy except for `root` could assign
/// `ROOT` or ` root`.
#[tokio::test]
async fn the_root_policy_is_not_given_in_any_spelling() {
    let shared = Shared::get().await;
    let policy = r#"path "auth/token/*" { capabilities = ["create", "update", "sudo"] }"#;
    let token = shared.token_with("sudo-token-maker", policy).await;
    for name in ["root", "ROOT", " root", "root ", "Root,default", "\\troot", "\\u00a0root"] {
        for path in ["auth/token/create", "auth/token/create-orphan"] {
            let body = format!(r#"{{"policies": "{name}"}}"#);
            let reply = shared.send(&token, &format!("PUT /v1/{path}"), &body).await;
            reply.refused(&body, "client_token");
        }
    }
}

/// CVE-2026-3605 (HCSEC-2026-05, GHSA-m2w4-8ggf-rj47): a user with access to one folder of a KV 2
/// mount could delete secrets of other folders through `..` in the path.
#[tokio::test]
async fn a_path_with_dots_does_not_leave_its_folder() {
    let shared = Shared::get().await;
    shared.mount_kv("climbed", "2").await;
    let secret = json!({"data": {"value": "top-secret"}});
    shared.root.write("climbed/data/other", &secret).await.unwrap();
    let policy = r#"path "climbed/+/team/*" {
        capabilities = ["create", "read", "update", "delete", "list"]
    }"#;
    let token = shared.token_with("climber", policy).await;
    for way in [
        "team/../other",
        "team/%2e%2e/other",
        "team/..%2fother",
        "team%2f..%2fother",
        "team/a/../../other",
        "team/./../other",
        "team//../other",
        "team/%252e%252e/other",
        "team/..%5cother",
        "team/..;/other",
        "team/%2e/../other",
        "team/..",
    ] {
        for line in [
            format!("GET /v1/climbed/data/{way}"),
            format!("DELETE /v1/climbed/data/{way}"),
            format!("DELETE /v1/climbed/metadata/{way}"),
        ] {
            // Some of these paths are valid names below the user's folder.
            let reply = shared.send(&token, &line, "").await;
            assert!(reply.status < 500, "{line}: {reply:?}");
            assert!(!reply.text.contains("top-secret"), "{line}: {reply:?}");
        }
        let kept = shared.root.read("climbed/data/other").await.unwrap();
        let kept = kept.unwrap_or_else(|| panic!("{way} has removed the secret"));
        assert_eq!(kept.data().unwrap()["data"], secret["data"], "{way}");
    }
}

/// Checks that a deny rule still applies if its path template cannot be filled in. It denies
/// whatever begins like its path, unless a narrower rule allows it.
///
/// CVE-2026-115361 (GHSA-hr5j-3j78-4vh2): such a rule was dropped, so that a broader rule allowed
/// the path.
#[tokio::test]
async fn a_deny_rule_with_a_template_still_denies() {
    let shared = Shared::get().await;
    shared.mount_kv("templated", "1").await;
    shared.root.write("templated/alice/secret", &json!({"value": "top-secret"})).await.unwrap();
    shared.root.write("templated/user-alice", &json!({"value": "top-secret"})).await.unwrap();
    shared.root.write("templated/shared", &json!({"value": "common"})).await.unwrap();
    let policy = r#"
        path "templated/*" { capabilities = ["read", "list"] }
        path "templated/{{identity.entity.name}}/*" { capabilities = ["deny"] }
        path "templated/user-{{identity.entity.name}}" { capabilities = ["deny"] }
        path "templated/shared" { capabilities = ["read"] }
    "#;
    let token = shared.token_with("templated", policy).await;
    for line in [
        "GET /v1/templated/alice/secret",
        "LIST /v1/templated/alice",
        "GET /v1/templated/user-alice",
    ] {
        shared.send(&token, line, "").await.refused(line, "secret");
    }
    assert_eq!(shared.send(&token, "GET /v1/templated/shared", "").await.status, 200);
}

/// Checks that policy names are not resolved like paths.
///
/// CVE-2026-105820 (HCSEC-2026-42), CVE-2026-115365 (GHSA-mjch-vcw3-hhmf): a token with the policy
/// `x/../admin` had the rights of another policy.
#[tokio::test]
async fn the_name_of_a_policy_is_not_resolved_as_a_path() {
    let shared = Shared::get().await;
    shared.mount_kv("named", "1").await;
    shared.root.write("named/a", &json!({"value": "top-secret"})).await.unwrap();
    shared.token_with("named-reader", r#"path "named/*" { capabilities = ["read"] }"#).await;
    for name in ["x/../named-reader", "../acl/named-reader", "./named-reader", "/named-reader"] {
        let body = format!(r#"{{"policies": ["{name}"], "no_default_policy": true}}"#);
        let reply = shared.send(&shared.root_token, "PUT /v1/auth/token/create", &body).await;
        let (head, body) = reply.text.split_once("\r\n\r\n").unwrap();
        let Some(token) = serde_json::from_str::<serde_json::Value>(body)
            .ok()
            .and_then(|reply| reply["auth"]["client_token"].as_str().map(str::to_owned))
        else {
            assert!(reply.status < 500, "{name}: {head}");
            continue;
        };
        let reply = shared.send(&token, "GET /v1/named/a", "").await;
        assert_eq!(reply.status, 403, "{name}: {reply:?}");
    }
}

#[tokio::test]
async fn only_an_explicit_permission_of_a_new_name_outweighs_the_denial_of_its_legacy_name() {
    const DENIAL: &str = "denied_parameters = { policies = [] }";
    const ALLOWED: &str = "allowed_parameters = { token_policies = [] }";
    let (server, root, _) = TestServer::unsealed(INMEM).await;
    root.write("sys/auth/approle", &json!({"type": "approle"})).await.unwrap();

    for (role, limits, is_allowed) in [
        ("quiet-a", [DENIAL, r#"allowed_parameters = { "*" = [] }"#], false),
        ("quiet-b", ["denied_parameters = { policies = [], token_policies = [] }", ALLOWED], false),
        ("quiet-c", [r#"denied_parameters = { policies = ["a"] }"#, ALLOWED], false),
        ("merged", [DENIAL, ALLOWED], true),
        ("single", [&format!("{DENIAL}\nrequired_parameters = [\"token_policies\"]"), ""], true),
    ] {
        let path = format!("auth/approle/role/{role}");
        let names = [0, 1].map(|number| format!("{role}-{number}"));
        for (name, limit) in names.iter().zip(limits) {
            let text = format!("path \"{path}\" {{\ncapabilities = [\"create\"]\n{limit}\n}}");
            let body = json!({"policy": text});
            root.write(&format!("sys/policies/acl/{name}"), &body).await.unwrap();
        }
        let reply = root.write("auth/token/create", &json!({"policies": names})).await.unwrap();
        let user = server.client(reply.member("auth").unwrap()["client_token"].as_str());

        let written = user.write(&path, &json!({"token_policies": "a"})).await;
        assert_eq!(written.is_ok(), is_allowed, "{role}");
    }
}
