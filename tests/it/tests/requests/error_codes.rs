//! Tests that errors have their codes.

use client::Reason;
use serde_json::json;

use super::World;
use crate::{advisories::raw, support::create_token};

#[tokio::test]
async fn errors_have_codes_that_quoted_input_cannot_change() {
    let world = World::with(&["transit"]).await;
    let root = create_token(&world.root, json!({})).await;
    let weak = world.token(&["a read"]).await;
    let batch = create_token(&world.root, json!({"type": "batch", "policies": ["default"]})).await;
    let revocation = json!({ "token": batch }).to_string();
    world.put("secret/metadata/a", json!({"cas_required": true})).await;
    world.put("transit/keys/derived", json!({"derived": true})).await;
    world.put("transit/keys/old", json!({})).await;
    world.put("transit/keys/old/rotate", json!({})).await;
    world.put("transit/keys/old/config", json!({"min_decryption_version": 2})).await;
    let outdated = r#"{"ciphertext": "vault:v1:AAAA"}"#;

    for (token, line, body, code) in [
        ("", "GET /v1/sys/mounts", "", "unauthenticated"),
        ("unknown", "GET /v1/sys/mounts", "", "invalid_token"),
        (&weak, "GET /v1/sys/mounts", "", "denied_by_policy"),
        (&weak, "GET /v1/sys/internal/ui/mounts/transit", "", "mount_not_visible"),
        (&root, "GET /v1/missing/a", "", "mount_not_found"),
        (&root, "GET /v1/transit/missing", "", "unsupported_path"),
        (&root, "PUT /v1/secret/data/a", "{a: 1}", "invalid_json"),
        (&root, "PUT /v1/secret/data/a", r#"{"data": {"k": "v"}}"#, "cas_required"),
        (&root, "PUT /v1/sys/policies/acl/a", r#"{"policy": "path {"}"#, "invalid_policy"),
        (&root, "PUT /v1/auth/token/revoke", &revocation, "batch_token_not_revocable"),
        (&root, "PUT /v1/transit/decrypt/a", r#"{"ciphertext": "a"}"#, "encryption_key_not_found"),
        (&root, "PUT /v1/transit/decrypt/old", outdated, "key_version_too_old"),
        (&root, "PUT /v1/transit/encrypt/derived", r#"{"plaintext": ""}"#, "context_required"),
        (
            &root,
            "PUT /v1/transit/encrypt/a",
            r#"{"plaintext": "", "type": "a"}"#,
            "unknown_key_type",
        ),
    ] {
        let head = format!("{line} HTTP/1.1\r\nX-Vault-Token: {token}");
        let reply = raw(&world.server, &head, body).await;
        let header = format!("x-strongroom-error-code: {code}\r\n");
        assert!(reply.text.contains(&header), "{line}: {reply:?}");
    }

    let mount = json!({"type": "unsupported path"});
    let error = world.root.write("sys/mounts/a", &mount).await.unwrap_err();
    assert_eq!(Reason::of_legacy_text(&error.summary()), Reason::UnsupportedPath);
    assert_eq!(error.reason(), Reason::Other);
}

#[tokio::test]
async fn an_invalid_policy_has_its_faulty_line_in_a_header() {
    let world = World::with(&[]).await;
    let root = create_token(&world.root, json!({})).await;
    let head = format!("PUT /v1/sys/policies/acl/a HTTP/1.1\r\nX-Vault-Token: {root}");

    for (path, setting, line) in [
        ("{{a", "", 2),
        ("a/+*", "", 2),
        ("a", "capabilities = ?", 4),
        ("a", "capabilities = 1", 4),
        ("a", r#"capabilities = ["on line 1"]"#, 4),
        ("a", "unknown {}", 4),
        ("a", r#"comment = "again""#, 4),
        ("a", r#"policy = "all""#, 4),
        ("a", r#"expiration = "soon""#, 4),
        ("a", r#"min_wrapping_ttl = "long""#, 4),
        ("a", "min_wrapping_ttl = 2\nmax_wrapping_ttl = 1", 5),
        ("a", r#"mfa_methods = ["totp"]"#, 4),
        ("a", r#"list_scan_response_keys_filter_path = "a""#, 4),
    ] {
        let policy = format!("path \"a\" {{}}\npath {path:?} {{\ncomment = \"\"\n{setting}\n}}");
        let reply = raw(&world.server, &head, &json!({ "policy": policy }).to_string()).await;

        let header = format!("x-strongroom-error-line: {line}\r\n");
        assert!(reply.text.contains(&header), "{policy}: {reply:?}");
    }
}
