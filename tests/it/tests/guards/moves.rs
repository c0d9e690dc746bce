//! Tests that neither the move of a mount nor a KV upgrade lifts a `deny`.

use client::{ApiRequest, Client};
use serde_json::{Value, json};

use super::paths::{assert_has, policy, put, token};
use crate::support::TestServer;

/// Sends a change, and returns its error. The result is empty if the change succeeds.
async fn error_of(client: &Client, path: &str, body: Value) -> String {
    let reply = client.send(&ApiRequest::put(path, body)).await.unwrap();
    if reply.status.is_success() {
        return String::new();
    }
    assert_eq!(reply.status, 400, "{}", reply.text);
    reply.member("errors").unwrap()[0].as_str().unwrap().to_owned()
}

/// Checks that an error has a text. An empty `expected` means no error.
#[track_caller]
fn assert_error(error: &str, expected: &str, case: &str) {
    let is_expected = error.contains(expected) && error.is_empty() == expected.is_empty();
    assert!(is_expected, "{case}: expected {expected:?}, got {error:?}");
}

/// The old path, the new path, the patterns of the policies `p` and `q`, and the expected error.
const MOVES: &[(&str, &str, &str, &str, &str)] = &[
    (
        "a/prod",
        "a/live",
        "a/* !a/prod/*",
        "x",
        r#"of the policy "p"; first add a deny for "a/live/*""#,
    ),
    ("a/prod", "a/live", "a/* !a/prod/* !a/live/*", "x", ""),
    ("a/prod", "a/live", "!a/+/db !a/*/key", "a/*", ""),
    ("a/prod", "b", "!a/+/db", "x", r#"the deny for "a/+/db" in line 1"#),
    ("a/prod", "b", "!a/prod", "x", r#"add a deny for "b""#),
    ("a/prod", "b", "!a/production/* !c/*", "x", ""),
    // The new rules must cover all of the old paths, in the same policy.
    ("a/prod", "b", "!a/prod/*", "!b/*", r#"of the policy "p""#),
    ("a/prod", "b", "!a/prod/* !b/ !b/+ !b/+/+/*", "x", "would lift"),
    ("a/prod", "b", "!a/prod/* !b/+ !b/+/*", "x", ""),
    ("a/prod", "b", "!*prod/*/key", "x", "would lift"),
    // An exception for the new path lifts a deny, unless the old path had it too.
    ("a/prod", "a/open", "!a/*", "a/open/db", r#"a grant in the policy "q" makes an exception"#),
    ("a/prod", "a/open", "!a/*", "a/open/* a/prod/+", "makes an exception"),
    ("a/prod", "a/open", "!a/*", "a/open/db a/prod/db", ""),
    ("a/prod", "b", "!a/prod/{{identity.entity.id}}/x", "x", r#""b/{{identity.entity.id}}/x""#),
    ("a/prod", "b", "!a/prod/{{identity.entity.id}}/x !b/{{identity.entity.id}}/x", "x", ""),
    ("a/prod", "b", "!a/prod/{{identity.entity.id}}/x !b/{{identity.entity.name}}/x", "x", "lift"),
    ("a/prod", "a/live", "!a/{{identity.entity.name}}/x", "x", "would lift"),
    ("a/prod", "b", "!sys/mounts/a/prod", "x", r#"add a deny for "sys/mounts/b""#),
    ("a/prod", "b", "!sys/+/a/prod/tune", "x", "would lift"),
    ("a/prod", "b", "!sys/leases/revoke/a/prod/creds/*", "x", r#""sys/leases/revoke/b/creds/*""#),
    ("a/prod", "b", "!sys/mounts/* !sys/leases/*", "sys/*", ""),
    ("secret", "kv", "!secret/data/prod/*", "x", r#"add a deny for "kv/data/prod/*""#),
    ("secret", "kv", "!secret/prod/* !kv/+/prod/*", "x", ""),
    ("secret", "b/kv", "!secret/data/prod/* !b/kv/prod/*", "x", ""),
    ("secret", "kv", "!secret/prod/* !kv/data/prod/*", "x", r#"the deny for "secret/prod/*""#),
    ("secret", "kv", "!secret/data/a !kv/data/a", "kv/destroy/a", "makes an exception"),
    ("auth/up", "auth/new", "!auth/up/users/*", "x", r#"add a deny for "auth/new/users/*""#),
    ("auth/up", "auth/new", "!auth/up/users/Ann !auth/new/users/ann", "x", ""),
    ("auth/up", "auth/new", "!sys/auth/up", "x", r#""sys/auth/up""#),
    ("auth/up", "auth/new", "!sys/auth/up !sys/auth/new !auth/+/users/*", "x", ""),
];

#[tokio::test]
async fn a_move_that_would_lift_a_deny_is_rejected() {
    let (_server, root) = TestServer::dev().await;
    put(&root, "sys/mounts/a/prod", json!({"type": "kv"})).await;
    put(&root, "sys/auth/up", json!({"type": "userpass"})).await;
    put(&root, "a/prod/db", json!({"password": "orchid"})).await;

    for (from, to, first, second, expected) in MOVES {
        policy(&root, "p", first).await;
        policy(&root, "q", second).await;
        // The preview makes the same check as the move, and leaves the mount for the next case.
        let path = if expected.is_empty() { "sys/policies/mount-change" } else { "sys/remount" };
        let error = error_of(&root, path, json!({"from": from, "to": to})).await;
        assert_error(&error, expected, &format!("{first} with {second}"));
    }

    let body = json!({"from": "a/prod", "to": "b"});
    policy(&root, "p", "!a/prod/*").await;
    assert_has(&error_of(&root, "sys/policies/mount-change", body.clone()).await, &["would lift"]);
    policy(&root, "p", "!a/prod/* !b/*").await;
    put(&root, "sys/remount", body).await;
    let secret = root.send(&ApiRequest::get("b/db")).await.unwrap();
    assert_eq!(secret.data().unwrap()["password"], "orchid");
}

#[tokio::test]
async fn a_move_is_checked_against_all_policies_but_names_only_readable_ones() {
    let (server, root) = TestServer::dev().await;
    put(&root, "sys/namespaces/app", json!({})).await;
    put(&root, "app/sys/mounts/hr", json!({"type": "kv"})).await;
    let rule = |path: &str, capabilities: &str| json!({"policy": format!("path {path:?} {{ capabilities = [{capabilities}] }}")});
    put(&root, "app/sys/policies/acl/admin", rule("*", r#""read", "update", "sudo""#)).await;
    let admin = put(&root, "app/auth/token/create", json!({"policies": ["admin"]})).await;
    let admin = admin.member("auth").unwrap()["client_token"].as_str().unwrap().to_owned();
    policy(&root, "mover", "app/sys/remount").await;
    let mover = token(&root, "mover").await;

    // The policy is too large for the warnings, but not for this check.
    let padding = format!("# {}\n", "x".repeat(128 << 10));
    let text = padding + r#"path "app/hr/pay/*" { capabilities = ["deny"] }"#;
    put(&root, "sys/policies/acl/salaries", json!({"policy": text})).await;
    let body = json!({"from": "hr", "to": "staff"});
    let error = error_of(&root, "app/sys/remount", body.clone()).await;
    let named = r#"line 2 of the policy "salaries" of the namespace /;"#;
    assert_has(&error, &[named, r#""app/staff/pay/*""#]);
    for token in [&admin, &mover] {
        let error = error_of(&server.client(Some(token)), "app/sys/remount", body.clone()).await;
        assert_has(&error, &["would lift a deny in a policy that this token may not read"]);
        assert!(!error.contains("salaries") && !error.contains("pay"), "{error}");
    }

    let expired = r#"path "app/hr/*" {
        capabilities = ["deny"]
        expiration = "2020-01-01T00:00:00Z"
    }"#;
    put(&root, "sys/policies/acl/salaries", json!({"policy": expired})).await;
    assert_eq!(error_of(&server.client(Some(&admin)), "app/sys/remount", body).await, "");
}

#[tokio::test]
async fn a_kv_upgrade_that_would_lift_a_deny_from_a_secret_is_rejected() {
    let (server, root) = TestServer::dev().await;
    // The stored secret, the patterns of the policy, and the expected error.
    let cases = [
        ("prod/db", "kv/* !kv/prod/*", ""),
        ("prod/db", "kv/* !kv/prod/db !kv/data/prod/* !kv/+/prod/*", ""),
        ("prod/db", "kv/* !kv/*/db", ""),
        ("data/db", "kv/* !kv/data/db", r#"first add a deny for "kv/+/data/db""#),
        ("data/db", "kv/* !kv/data/db !kv/+/data/db", ""),
        ("metadata/db", "kv/* !kv/metadata/*", r#"in line 2 of the policy "p""#),
        ("shop/db", "kv/* !kv/+/db", r#"first add a deny for "kv/+/+/db""#),
        ("shop/db", "kv/* !kv/+/db !kv/+/+/db", ""),
        ("shop/db", "kv/* !kv/+/{{identity.entity.name}}", "would lift"),
        ("shop/db", "kv/* !kv/+/{{identity.entity.name}} !kv/+/+/{{identity.entity.name}}", ""),
        ("shop/db", "!kv/* kv/data/shop/*", "makes an exception"),
    ];

    for (secret, patterns, expected) in cases {
        put(&root, "sys/mounts/kv", json!({"type": "kv"})).await;
        put(&root, &format!("kv/{secret}"), json!({"password": "orchid"})).await;
        policy(&root, "p", patterns).await;
        let upgrade = json!({"options": {"version": "2"}});
        let error = error_of(&root, "sys/mounts/kv/tune", upgrade).await;
        assert_error(&error, expected, patterns);
        assert!(!error.contains("shop/db"), "{error}");

        let path = format!("kv/{}{secret}", if error.is_empty() { "data/" } else { "" });
        let holder = server.client(Some(&token(&root, "p").await));
        for (client, status) in [(&root, 200), (&holder, 403)] {
            let reply = client.send(&ApiRequest::get(&path)).await.unwrap();
            assert_eq!(reply.status, status, "{patterns}");
        }
        root.send(&ApiRequest::delete("sys/mounts/kv")).await.unwrap().check().unwrap();
    }
}

#[tokio::test]
async fn a_new_deny_must_not_expire_before_the_old_one() {
    let (_server, root) = TestServer::dev().await;
    let deny = |mount: &str, year: &str| {
        let end = if year.is_empty() {
            String::new()
        } else {
            format!("expiration = \"{year}-01-01T00:00:00Z\"")
        };
        format!("path \"{mount}/data/a\" {{\ncapabilities = [\"deny\"]\n{end}\n}}\n")
    };

    for (old, new, expected) in [
        ("", "2090", "with no earlier expiration"),
        ("2091", "2090", "with no earlier expiration"),
        ("2090", "2090", ""),
        ("2090", "2091", ""),
        ("2090", "", ""),
    ] {
        let text = [deny("secret", old), deny("kv", new)].concat();
        put(&root, "sys/policies/acl/p", json!({"policy": text})).await;
        let body = json!({"from": "secret", "to": "kv"});
        assert_error(&error_of(&root, "sys/policies/mount-change", body).await, expected, &text);
    }
}

#[tokio::test]
async fn denials_are_not_compared_with_the_grants_of_other_folders() {
    let (_server, root) = TestServer::dev().await;
    put(&root, "sys/mounts/kv", json!({"type": "kv"})).await;
    // With this long common start, a comparison of all pairs would exceed the limit for the work.
    let folder = format!("kv/{}", "f".repeat(200));
    let grants: Vec<_> = (0..2000).map(|team| format!("{folder}/{team}/*")).collect();
    policy(&root, "teams", &grants.join(" ")).await;
    for team in 0..200 {
        policy(&root, &format!("p{team}"), &format!("!{folder}/{team}/private/*")).await;
    }

    let upgrade = json!({"options": {"version": "2"}});
    assert_eq!(error_of(&root, "sys/mounts/kv/tune", upgrade).await, "");
}

#[tokio::test]
async fn a_move_is_rejected_if_a_policy_cannot_be_checked() {
    let config = "storage \"inmem\" {}\nraw_storage_endpoint = true\n";
    let (_server, root, _) = TestServer::unsealed(config).await;
    put(&root, "sys/mounts/a", json!({"type": "kv"})).await;
    let body = json!({"from": "a", "to": "b"});

    let rules = (2100..2600).map(|year| {
        let end = format!("expiration = \"{year}-01-01T00:00:00Z\"");
        format!("path \"+/{year}\" {{\ncapabilities = [\"deny\"]\n{end}\n}}\n")
    });
    put(&root, "sys/policies/acl/p", json!({"policy": rules.collect::<Vec<_>>().concat()})).await;
    let error = error_of(&root, "sys/remount", body.clone()).await;
    assert_has(&error, &[r#"the policy "p" are too complex to check"#]);

    let stored = root.send(&ApiRequest::get("sys/raw/sys/policy/p")).await.unwrap();
    let value = stored.data().unwrap()["value"].as_str().unwrap().replace("deny", "none");
    put(&root, "sys/raw/sys/policy/p", json!({"value": value})).await;
    let error = error_of(&root, "sys/remount", body.clone()).await;
    assert_has(&error, &[r#"the policy "p" is corrupt"#]);

    root.send(&ApiRequest::delete("sys/policies/acl/p")).await.unwrap().check().unwrap();
    assert_eq!(error_of(&root, "sys/remount", body).await, "");
}
