//! Tests that a write lifts only the restrictions that it names.

use std::{env, fs, process::Command};

use client::{ApiRequest, Client};
use serde_json::{Value, json};
use testkit::authority::Authority;

use crate::support::{TestServer, binary, create_token};

const PUBLIC_KEY: &str = "-----BEGIN PUBLIC KEY-----
MFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAEaLQJIP0Y3CBKzQ9gYUcd7P9R/vUL
LM6wQLYWmIfGbH6+k3JEtIw1fYlSxiG2lNerQ92jjlxD0ZVOCZjbpv0i/Q==
-----END PUBLIC KEY-----";

/// Sends a write, and returns its error.
async fn error_of(client: &Client, path: &str, body: &Value) -> String {
    let reply = client.send(&ApiRequest::put(path, body.clone())).await.unwrap();
    assert_eq!(reply.status, 400, "{path} {body}: {}", reply.text);
    reply.member("errors").unwrap()[0].as_str().unwrap().to_owned()
}

/// Runs the last line of an error in a shell, as if a user had pasted it.
fn paste(server: &TestServer, token: &str, error: &str) {
    let script =
        format!("strongroom() {{ \"$PROGRAM\" \"$@\"; }}\n{}", error.lines().last().unwrap());
    let mut shell = Command::new("sh");
    shell.args(["-c", &script]).current_dir(server.folder()).env_clear();
    shell.env("PATH", env::var_os("PATH").unwrap()).env("PROGRAM", binary());
    shell.env("STRONGROOM_ADDR", server.url()).env("STRONGROOM_TOKEN", token);
    let output = shell.env("HOME", server.folder()).output().unwrap();
    assert!(output.status.success(), "{error}\n{}", String::from_utf8_lossy(&output.stderr));
}

fn merged(base: &Value, more: &Value) -> Value {
    [base, more].into_iter().flat_map(|it| it.as_object().unwrap().clone()).collect()
}

/// Returns the paths, each with a valid body and with restrictions that this body omits.
fn cases() -> Vec<(&'static str, Value, Value)> {
    let ca =
        json!({"key_type": "ca", "allow_user_certificates": true, "allow_empty_principals": true});
    let pki = json!({
        "ttl": "1m", "max_ttl": "1h", "not_before": "2089-01-01T00:00:00Z", "not_before_duration": 5,
        "not_after": "2090-01-01T00:00:00Z", "not_after_bound": "forbid", "allow_localhost": false,
        "allow_wildcard_certificates": false, "allow_ip_sans": false, "allowed_ip_sans_cidr": "10.0.0.0/8",
        "cn_validations": "hostname", "serial_number_source": "json", "use_csr_sans": false,
        "use_csr_common_name": false, "issuer_ref": "other", "key_type": "ec", "generate_lease": true,
        "key_usage": "DigitalSignature", "server_flag": false,
    });
    let no_flags = json!({"key_type": "ec", "server_flag": false, "client_flag": false});
    let ssh = json!({
        "ttl": "1m", "max_ttl": "1h", "default_user": "a", "issuer_ref": "other", "not_before_duration": 5,
        "allowed_critical_options": "source-address", "allowed_user_key_lengths": {"rsa": 4096},
        "default_critical_options": {"force-command": "uptime"},
    });
    let jwt = json!({
        "bound_issuer": "a", "jwt_supported_algs": "ES256", "provider_config": {"provider": "ibmisam"},
    });
    let kubernetes = json!({
        "issuer": "a", "disable_iss_validation": false, "pem_keys": [PUBLIC_KEY],
        "disable_local_ca_jwt": true,
    });
    let pem = Authority::default().pem(&["root"]);
    let cluster = json!({"kubernetes_host": "https://127.0.0.1:1", "kubernetes_ca_cert": pem});
    let mfa = json!({
        "max_validation_attempts": 3, "skew": 0, "period": 15, "digits": 8, "key_size": 32,
        "algorithm": "SHA256",
    });
    let issuer = json!({"usage": "read-only", "leaf_not_after_behavior": "always_enforce_err"});
    let rate = json!({"interval": "1m", "block_interval": "1m", "group_by": "none"});

    vec![
        ("pki/roles/a", json!({"ou": ["it's, $(x)"], "allowed_domains": "@a"}), pki),
        ("pki/roles/b", no_flags, json!({"key_bits": 384, "ext_key_usage": "TimeStamping"})),
        ("pki/issuer/default", json!({"issuer_name": "root"}), issuer),
        ("ssh/roles/a", ca, ssh),
        (
            "ssh/roles/b",
            json!({"key_type": "otp", "default_user": "a"}),
            json!({"exclude_cidr_list": "10.0.0.0/8"}),
        ),
        (
            "totp/keys/a",
            json!({"generate": true, "issuer": "a", "account_name": "a"}),
            json!({"skew": 0}),
        ),
        ("auth/jwt/config", json!({"jwt_validation_pubkeys": PUBLIC_KEY}), jwt),
        ("auth/kubernetes/config", cluster, kubernetes),
        ("auth/ldap/users/a b", json!({}), json!({"groups": "a", "policies": "b"})),
        ("auth/ldap/groups/a", json!({}), json!({"policies": "b"})),
        ("auth/github/map/teams/a", json!({}), json!({"value": "b"})),
        ("identity/mfa/method/totp", json!({"method_name": "a", "issuer": "a"}), mfa),
        ("sys/config/auditing/request-headers/X-A", json!({}), json!({"hmac": true})),
        ("sys/quotas/rate-limit/a", json!({"rate": 900.5, "path": "totp"}), rate),
        (
            "sys/quotas/lease-count/a",
            json!({"max_leases": 900}),
            json!({"path": "auth/jwt", "role": "a"}),
        ),
        (
            "sys/quotas/lease-count/b",
            json!({"max_leases": 900, "path": "team"}),
            json!({"inheritable": true}),
        ),
    ]
}

#[tokio::test]
async fn a_write_that_omits_a_restriction_fails_with_a_command_that_lifts_it() {
    let (server, root) = TestServer::dev().await;
    root.write("sys/namespaces/team", &json!({})).await.unwrap();
    for kind in ["aws", "pki", "ssh", "totp"] {
        root.write(&format!("sys/mounts/{kind}"), &json!({ "type": kind })).await.unwrap();
    }
    for kind in ["github", "jwt", "kubernetes", "ldap"] {
        root.write(&format!("sys/auth/{kind}"), &json!({ "type": kind })).await.unwrap();
    }
    root.write("pki/root/generate/internal", &json!({"common_name": "CA", "key_type": "ec"}))
        .await
        .unwrap();

    for (path, base, strict) in cases() {
        let whole = merged(&base, &strict);
        root.write(path, &whole).await.unwrap();
        root.write(path, &whole).await.unwrap();

        // The second error shows that the first write has changed nothing.
        let error = error_of(&root, path, &base).await;
        assert_eq!(error_of(&root, path, &base).await, error);
        let (named, _) =
            error.strip_prefix("this write omits ").unwrap().split_once(", and ").unwrap();
        let mut named: Vec<&str> = named.split(", ").collect();
        let mut expected: Vec<&String> = strict.as_object().unwrap().keys().collect();
        named.sort_unstable();
        expected.sort();
        assert_eq!(named, expected, "{path}");

        paste(&server, "root", &error);
        root.write(path, &base).await.unwrap();
    }

    check_harmless_omissions(&root).await;
    check_legacy_aws_role(&server, &root).await;
    check_restricted_caller(&server, &root).await;
}

async fn check_harmless_omissions(root: &Client) {
    let path = "pki/roles/c";
    for (first, second) in [
        (json!({"allow_any_name": true, "key_type": "any", "max_ttl": "9000h"}), json!({})),
        (json!({"ttl": "1h", "max_ttl": "1h"}), json!({"max_ttl": "1h"})),
    ] {
        root.write(path, &first).await.unwrap();
        root.write(path, &second).await.unwrap();
    }

    // `null` counts as omitted, but not in a patch. A read can be written back.
    let error = error_of(root, path, &json!({"max_ttl": null, "require_cn": null})).await;
    assert!(error.contains("send max_ttl=0, require_cn=false."), "{error}");
    let shown = root.read(path).await.unwrap().unwrap();
    root.write(path, shown.data().unwrap()).await.unwrap();
    let patched = root.send(&ApiRequest::patch(path, json!({"max_ttl": null}))).await.unwrap();
    assert_eq!(patched.data().unwrap()["max_ttl"], 0);
}

async fn check_legacy_aws_role(server: &TestServer, root: &Client) {
    let (path, arn) = ("aws/roles/a", "arn:aws:iam::1:policy/a");
    let role =
        json!({"credential_type": "iam_user", "iam_groups": "a", "permissions_boundary_arn": arn});
    root.write(path, &role).await.unwrap();

    let error = error_of(root, path, &json!({ "arn": arn })).await;
    assert!(error.contains(r#"send iam_groups="", permissions_boundary_arn=""."#), "{error}");
    paste(server, "root", &error);
    let shown = root.read(path).await.unwrap().unwrap();
    assert_eq!(shown.data().unwrap()["policy_arns"], json!([arn]));
}

/// Checks the command for a token that can only write, in a namespace, and with a secret or a large body.
async fn check_restricted_caller(server: &TestServer, root: &Client) {
    let path = "team/auth/k/config";
    root.write("team/sys/auth/k", &json!({"type": "kubernetes"})).await.unwrap();
    let policy = format!(r#"path "{path}" {{ capabilities = ["update"] }}"#);
    root.write("sys/policies/acl/writer", &json!({ "policy": policy })).await.unwrap();
    let token = create_token(root, json!({"policies": ["writer"]})).await;

    let ca =
        root.read("pki/cert/ca").await.unwrap().unwrap().data().unwrap()["certificate"].clone();
    let strict = json!({"issuer": "hidden", "disable_iss_validation": false});
    for padding in [0, 10_000] {
        let base = json!({
            "kubernetes_host": "https://127.0.0.1:1", "kubernetes_ca_cert": ca, "disable_local_ca_jwt": true,
            "token_reviewer_jwt": "s3cret", "pem_keys": [PUBLIC_KEY.to_owned() + &"\n".repeat(padding)],
            "issuer": null,
        });
        root.write(path, &merged(&base, &strict)).await.unwrap();
        fs::write(server.folder().join("token_reviewer_jwt"), "s3cret").unwrap();
        fs::write(server.folder().join("request.json"), base.to_string()).unwrap();

        let error = error_of(&server.client(Some(&token)), path, &base).await;
        assert!(!error.contains("s3cret") && !error.contains("hidden"), "{error}");
        assert_eq!(
            error.contains(" -namespace=team/ auth/k/config @request.json -"),
            padding > 0,
            "{error}"
        );
        paste(server, &token, &error);

        let shown = root.read(path).await.unwrap().unwrap();
        let shown = shown.data().unwrap();
        assert_eq!(
            (&shown["issuer"], &shown["token_reviewer_jwt_set"]),
            (&json!(""), &json!(true))
        );
        assert_eq!(shown["kubernetes_ca_cert"], ca);
    }
}
