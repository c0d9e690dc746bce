//! Attacks through endpoints that reveal or accept too much, or that must not exist.

use std::{
    fs::{self, File},
    io::{BufRead, BufReader},
    process::Command,
};

use client::InitRequest;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::{Shared, raw};
use crate::support::{INMEM, TestServer};

/// CVE-2025-4656 (HCSEC-2025-11), CVE-2025-52894 (GHSA-prpj-rchp-9j5h), CVE-2026-5807
/// (HCSEC-2026-08, GHSA-88v5-9hxc-f85r): anybody could start or cancel the creation of new unseal
/// keys or of a root token, and so keep operators from finishing theirs.
#[tokio::test]
async fn nobody_starts_or_cancels_a_rekey_without_a_token() {
    let shared = Shared::get().await;
    let body = r#"{"secret_shares": 1, "secret_threshold": 1}"#;
    for path in [
        "sys/rekey/init",
        "sys/rekey/update",
        "sys/rekey/verify",
        "sys/rekey/backup",
        "sys/rekey-recovery-key/init",
        "sys/rekey-recovery-key/update",
        "sys/generate-root/attempt",
        "sys/generate-root/update",
        "sys/generate-root-token/attempt",
        "sys/rotate/root/init",
        "sys/rotate/recovery/init",
    ] {
        for (method, body) in [("PUT", body), ("POST", body), ("DELETE", "")] {
            let line = format!("{method} /v1/{path}");
            let reply = raw(&shared.server, &format!("{line} HTTP/1.1"), body).await;
            reply.refused(&line, "nonce");
        }
    }
}

/// Checks that cancelling a rekey requires its nonce once a key was entered (second half of
/// CVE-2025-4656). The configuration can allow rekeys without a token, so anybody could otherwise
/// discard the entered keys.
#[tokio::test]
async fn a_rekey_with_keys_is_cancelled_only_with_its_nonce() {
    let listener = " disable_unauthed_rekey_endpoints = false\n";
    let server = TestServer::with_listener(INMEM, listener).await;
    let nobody = server.client(None);
    let keys = nobody.init(&InitRequest::shamir(2, 2)).await.unwrap();
    server.unseal(&keys).await;
    let two = json!({"secret_shares": 2, "secret_threshold": 2});
    let begun = nobody.write("sys/rekey/init", &two).await.unwrap();
    let nonce = begun.member("nonce").and_then(Value::as_str).unwrap();
    let entered = json!({"key": keys.keys[0], "nonce": nonce});
    nobody.write("sys/rekey/update", &entered).await.unwrap();
    let line = "DELETE /v1/sys/rekey/init HTTP/1.1";
    raw(&server, line, "").await.refused(line, nonce);
    let status = nobody.read("sys/rekey/init").await.unwrap().unwrap();
    assert_eq!(status.member("progress"), Some(&json!(1)));
    let body = json!({ "nonce": nonce }).to_string();
    assert_eq!(raw(&server, line, &body).await.status, 204);
}

/// A PGP public key with which the server encrypts new key shares in the test.
const PGP_KEY: &str = "\
    mDMEZZIAgBYJKwYBBAHaRw8BAQdAQLU5QbP66vYJp8RLvdVgShl5raQIV2RdnBkjbMI7nNG0AWiIkAQTFggA\
    OBYhBFjrrECzAjSFqatU9NC0MzyGY421BQJlkgCAAhsDBQsJCAcCBhUKCQgLAgQWAgMBAh4BAheAAAoJENC0\
    MzyGY4212bMBANv1vDcYu6AXTxI0/0WTEx0S42ADGBvvjsN3fFEZpf/JAQDtNHArk2nwVNH/RNTWKFYwqojg\
    ICRYmgYU1apbl8laAbg4BGWSAIASCisGAQQBl1UBBQEBB0AT8eQxewgiK8FCEtgPB3x2kP2i0a8lDcDTJPlk\
    VVwHfwMBCAeIeAQYFggAIBYhBFjrrECzAjSFqatU9NC0MzyGY421BQJlkgCAAhsMAAoJENC0MzyGY421nX0A\
    /jbyA8JSRCkJ6AFmBooOkSS6bU+G0oNGFxvu/+eB+BX3AP95shIsP9a+I1VBEvk2pVAU+f6OClQlYb68VGkp\
    lIhLDQ==";

/// Checks that new keys are withheld if the response cannot be audited. In CVE-2026-115357
/// (GHSA-q74w-hv5x-6hxf), a new root token was handed out in this case. All endpoints share this
/// protection. The test requests many keys, so that the audit device fails before the response is
/// ready.
#[tokio::test]
async fn keys_that_cannot_be_audited_are_withheld() {
    let folder = TempDir::new().unwrap();
    let path = folder.path().join("audit");
    assert!(Command::new("mkfifo").arg(&path).status().unwrap().success());
    // Opening a pipe for both reading and writing does not wait for the server.
    let open = || BufReader::new(File::options().read(true).write(true).open(&path).unwrap());
    let mut log = open();
    let device = format!("audit \"file\" \"a\" {{ options {{ file_path = {path:?} }} }}\n");
    let (server, root, keys) = TestServer::unsealed(&format!("{INMEM}{device}")).await;
    let many = json!({"secret_shares": 100, "secret_threshold": 2, "pgp_keys": vec![PGP_KEY; 100]});
    let begun = root.write("sys/rotate/root/init", &many).await.unwrap();
    let nonce = &begun.data().unwrap()["nonce"];
    let line =
        format!("PUT /v1/sys/rotate/root/update HTTP/1.1\r\nX-Vault-Token: {}", keys.root_token);
    let body = json!({"key": keys.keys[0], "nonce": nonce}).to_string();
    let reader = tokio::task::spawn_blocking(move || {
        let mut entry = String::new();
        while !entry.contains("sys/rotate/root/update") {
            entry.clear();
            log.read_line(&mut entry).unwrap();
        }
    });
    raw(&server, &line, &body).await.refused(&line, "keys");
    reader.await.unwrap();
    // The keys are in effect, so they must not be lost.
    let _log = open();
    let repeated = raw(&server, &line, &body).await;
    assert!(repeated.status == 200 && repeated.text.contains("keys_base64"), "{repeated:?}");
}

/// Checks that the API shows the configuration without secrets. In CVE-2026-115363
/// (GHSA-3237-j65r-m5rp), the shown configuration held a secret key.
#[tokio::test]
async fn the_shown_configuration_has_no_secrets() {
    const KEY: &str = "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=";
    let config = format!(
        "storage \"inmem\" {{}}\n\
         seal \"static\" {{\n current_key_id = \"first\"\n current_key = \"{KEY}\"\n}}\n\
         audit \"file\" \"main\" {{ options {{ file_path = \"{{folder}}/secret-place\" }} }}\n"
    );
    let server = TestServer::with_config(&config).await;
    let keys = server.client(None).init(&InitRequest::default()).await.unwrap();
    server.active().await;
    let root = server.client(Some(&keys.root_token));
    for path in ["sys/config/state/sanitized", "sys/plugins/runtime", "sys/seal-status"] {
        let shown = root.read(path).await.unwrap().unwrap().text;
        assert!(!shown.contains(KEY), "{path}: {shown}");
    }
    assert!(!server.log().contains(KEY));
    let log = fs::read_to_string(server.folder().join("secret-place")).unwrap();
    assert!(!log.contains(KEY));
}

/// CVE-2026-104090 (GHSA-j6wc-jpvg-xfxq), CVE-2026-105816 (HCSEC-2026-41), CVE-2026-115366
/// (GHSA-cg72-x35g-xfp8): whoever could change the catalog of plugins in the store made the server
/// run a program of their choice. Here the configuration must permit each registration.
#[tokio::test]
async fn the_api_registers_no_plugin() {
    let shared = Shared::get().await;
    let body = json!({"command": "../../../bin/sh", "sha256": "00".repeat(32)}).to_string();
    for path in [
        "sys/plugins/catalog/evil",
        "sys/plugins/catalog/secret/evil",
        "sys/plugins/catalog/database/evil",
        "sys/plugins/runtime/evil",
        "sys/plugins/runtimes/catalog/container/evil",
    ] {
        for method in ["PUT", "POST", "DELETE"] {
            let line = format!("{method} /v1/{path}");
            let body = if method == "DELETE" { "" } else { &body };
            let reply = shared.send(&shared.root_token, &line, body).await;
            assert!(matches!(reply.status, 404 | 405), "{line}: {reply:?}");
        }
    }
    let mount = shared.send(&shared.root_token, "PUT /v1/sys/mounts/evil", r#"{"type": "evil"}"#);
    assert_eq!(mount.await.status, 400);
}

/// Checks that a request cannot name an operation that only the server itself may start. In
/// CVE-2026-104088 (GHSA-rh46-vc3j-w2w3), such a request could create tokens without logging in.
#[tokio::test]
async fn a_request_starts_no_internal_operation() {
    let shared = Shared::get().await;
    for method in ["RENEW", "REVOKE", "ROLLBACK", "RESOLVE-ROLE", "ALIAS-LOOKAHEAD", "CREATE"] {
        for path in ["auth/token/create", "auth/token/lookup-self", "sys/mounts"] {
            let line = format!("{method} /v1/{path}");
            for token in ["", &shared.root_token] {
                let reply = shared.send(token, &line, "{}").await;
                assert_eq!(reply.status, 405, "{line}: {reply:?}");
            }
        }
    }
}
