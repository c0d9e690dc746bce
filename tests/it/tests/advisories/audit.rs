//! Attacks on the machine through audit devices, and secrets that audit lines must not show.

use std::{
    fs,
    os::unix::fs::{PermissionsExt, symlink},
};

use client::ApiRequest;
use serde_json::{Value, json};

use super::{RawReply, Shared, raw_bytes};
use crate::support::TestServer;

/// CVE-2025-6000 (HCSEC-2025-14), CVE-2025-54997 (GHSA-xp75-r577-cvhp): whoever may create audit
/// devices could write a file of their choice, such as an executable plugin.
#[tokio::test]
async fn the_api_creates_no_audit_device() {
    let shared = Shared::get().await;
    let target = shared.server.folder().join("planted");
    for option in ["file_path", "path"] {
        let options = json!({option: target, "mode": "0755", "log_raw": "true"});
        for body in [json!({"type": "file", "options": options}), json!({"options": options})] {
            let request = ApiRequest::put("sys/audit/planted", body);
            let reply = shared.root.send(&request).await.unwrap();
            assert_eq!(reply.status, 400, "{option}: {}", reply.text);
        }
    }
    assert!(!target.exists());
}

/// CVE-2026-5051 (HCSEC-2026-16): where the configuration allows clients to create audit devices,
/// they could still write outside of the intended folder, through the old name of `file_path`.
#[tokio::test]
async fn an_allowed_audit_device_stays_in_its_folder() {
    let (server, root, _keys) = TestServer::unsealed(WITH_DEVICES).await;
    let folder = server.folder();
    fs::create_dir_all(folder.join("audit")).unwrap();
    fs::create_dir_all(folder.join("outside")).unwrap();
    symlink(folder.join("outside"), folder.join("audit/link")).unwrap();
    let inside = |name: &str| folder.join("audit").join(name).display().to_string();
    for option in ["file_path", "path"] {
        for path in [
            folder.join("outside/a").display().to_string(),
            folder.join("data/a").display().to_string(),
            inside("../outside/a"),
            inside("link/a"),
            "../outside/a".to_owned(),
        ] {
            let options = json!({option: path});
            assert_eq!(enable(&root, options).await, 400, "{option} {path}");
        }
        assert_eq!(enable(&root, json!({option: inside("a"), "log_raw": "true"})).await, 400);
    }
    // Both names at once: the server must check the one that it uses.
    let both = json!({"file_path": folder.join("outside/a"), "path": inside("a")});
    assert_eq!(enable(&root, both).await, 400);
    assert_eq!(fs::read_dir(folder.join("outside")).unwrap().count(), 0);
    // A file in the folder is allowed, but not an executable one.
    assert_eq!(enable(&root, json!({"file_path": inside("a"), "mode": "0755"})).await, 204);
    let mode = fs::metadata(inside("a")).unwrap().permissions().mode();
    assert_eq!(mode & 0o111, 0, "{mode:o}");
}

/// CVE-2026-93333 (HCSEC-2026-57): the prefix of an audit device was written as it was given. So a
/// user who may create devices could forge audit records.
#[tokio::test]
async fn an_audit_device_takes_no_prefix() {
    let (server, root, _keys) = TestServer::unsealed(WITH_DEVICES).await;
    let path = server.folder().join("audit/a");
    for prefix in ["@cee: ", "{\"type\":\"request\"}\n", "#!/bin/sh\n"] {
        assert_eq!(enable(&root, json!({"file_path": path, "prefix": prefix})).await, 400);
    }
    assert!(!path.exists());
}

/// Configuration of a server whose clients may create audit devices.
const WITH_DEVICES: &str = r#"
storage "file" { path = "{folder}/data" }
unsafe_allow_api_audit_creation = true
audit_directory = "{folder}/audit"
"#;

/// Tries to create an audit device with these options, and returns the status.
async fn enable(root: &client::Client, options: Value) -> u16 {
    let request = ApiRequest::put("sys/audit/extra", json!({"type": "file", "options": options}));
    root.send(&request).await.unwrap().status.as_u16()
}

/// Regression test for CVE-2024-0831 (HCSEC-2024-01): one audit device with `log_raw` made the
/// other devices write secrets in plain text as well.
#[tokio::test]
async fn a_raw_audit_device_leaves_the_others_hashed() {
    let shared = Shared::get().await;
    shared.mount_kv("audited", "2").await;
    let secret = json!({"data": {"value": "seen-by-one-device"}});
    shared.root.write("audited/data/a", &secret).await.unwrap();
    shared.root.read("audited/data/a").await.unwrap();
    assert!(shared.raw_log().contains("seen-by-one-device"));
    assert!(!shared.hashed_log().contains("seen-by-one-device"));
}

/// CVE-2024-8365 (HCSEC-2024-18): tokens and accessors in headers were written to audit logs in
/// clear. Whoever reads the log could use them.
#[tokio::test]
async fn an_audit_log_shows_no_token_and_no_accessor() {
    let shared = Shared::get().await;
    // An operator asks for the headers that carry tokens, unhashed.
    for header in ["X-Vault-Token", "Authorization", "x-vault-wrap-ttl"] {
        let path = format!("sys/config/auditing/request-headers/{header}");
        let _may_be_refused = shared.root.write(&path, &json!({"hmac": false})).await;
    }
    let reply = shared.root.write("auth/token/create", &json!({})).await.unwrap();
    let auth = reply.member("auth").unwrap();
    let token = auth["client_token"].as_str().unwrap();
    let accessor = auth["accessor"].as_str().unwrap();
    let in_body = json!({"token": token, "accessor": accessor, "path": "a"}).to_string();
    for (line, body) in [
        ("GET /v1/auth/token/lookup-self".to_owned(), ""),
        ("PUT /v1/auth/token/lookup".to_owned(), &in_body),
        ("PUT /v1/auth/token/lookup-accessor".to_owned(), &in_body),
        ("PUT /v1/sys/capabilities".to_owned(), &in_body),
        ("PUT /v1/sys/capabilities-accessor".to_owned(), &in_body),
        ("LIST /v1/auth/token/accessors/".to_owned(), ""),
        (format!("GET /v1/auth/token/lookup/{token}"), ""),
        (format!("PUT /v1/auth/token/lookup-accessor/{accessor}"), ""),
        (format!("PUT /v1/auth/token/renew/{token}"), ""),
        (format!("PUT /v1/unknown/{token}"), "{}"),
        (format!("GET /v1/sys/wrapping/unwrap/{token}"), ""),
    ] {
        shared.send(&shared.root_token, &line, body).await;
        shared.send(token, &line, body).await;
    }
    let bearer =
        format!("GET /v1/auth/token/lookup-self HTTP/1.1\r\nAuthorization: Bearer {token}");
    assert_eq!(super::raw(&shared.server, &bearer, "").await.status, 200);
    // A wrapping token, in the reply that creates it and in the request that uses it.
    let wrapper = shared.root.with_wrap_ttl("60s");
    let wrapped = wrapper.write("sys/wrapping/wrap", &json!({"a": 1})).await.unwrap();
    let wrapping = wrapped.member("wrap_info").unwrap()["token"].as_str().unwrap();
    let body = json!({"token": wrapping});
    shared.root.write("sys/wrapping/lookup", &body).await.unwrap();
    shared.root.write("sys/wrapping/unwrap", &body).await.unwrap();

    let log = shared.hashed_log();
    for (name, secret) in [("token", token), ("accessor", accessor), ("wrapping token", wrapping)] {
        if let Some(line) = log.lines().find(|line| line.contains(secret)) {
            panic!("the {name} {secret} is in the audit log: {line}");
        }
    }
}

/// Regression test for CVE-2025-62705 (GHSA-rc54-2g2c-g36g): audit logs did not hash values other
/// than strings, such as the bytes that `sys/raw` returns.
#[tokio::test]
async fn an_audit_log_hashes_values_of_every_type() {
    let shared = Shared::get().await;
    shared.mount_kv("typed", "1").await;
    let secret = json!({
        "text": "typed-secret",
        "number": 3_141_592_653_u64,
        "nested": {"list": [2_718_281_828_u64, "typed-secret"]},
    });
    shared.root.write("typed/a", &secret).await.unwrap();
    shared.root.read("typed/a").await.unwrap();
    let policy = json!({"policy": "# typed-secret\npath \"a\" {}"});
    shared.root.write("sys/policies/acl/typed", &policy).await.unwrap();
    let path = "sys/raw/sys/policy/typed";
    let raw = ApiRequest::get(path).query("encoding", "base64");
    let raw = shared.root.send(&raw).await.unwrap().check().unwrap();
    let encoded = raw.data().unwrap()["value"].as_str().unwrap();
    assert!(encoded.len() > 40, "{encoded}");

    let log = shared.hashed_log();
    for value in ["typed-secret", "3141592653", "2718281828", encoded] {
        assert!(!log.contains(value), "{value} is in the audit log");
    }
}

/// Checks that logs do not contain malformed request values. CVE-2025-4166 (HCSEC-2025-09),
/// CVE-2025-52893 (GHSA-8f5r-8cmq-7fmq), CVE-2026-115358 (GHSA-8xxq-mq9m-xmhw): the error about a
/// value of a wrong type repeated the value. So the value appeared in the log of the server and to
/// audit logs.
#[tokio::test]
async fn logs_do_not_repeat_malformed_values() {
    let shared = Shared::get().await;
    shared.mount_kv("malformed", "2").await;
    for (path, body) in [
        ("malformed/data/a", r#"{"data": "mistyped-secret"}"#),
        ("malformed/data/a", r#"{"data": ["mistyped-secret"]}"#),
        ("malformed/data/a", r#"{"data": {"a": 1}, "options": "mistyped-secret"}"#),
        ("malformed/data/a", r#"{"data": {"a": 1}, "options": {"cas": "mistyped-secret"}}"#),
        ("malformed/data/a", r#"{"data": {"a": mistyped-secret}}"#),
        ("malformed/data/a", r#"{"data": {"a": "mistyped-secret}}"#),
        ("malformed/metadata/a", r#"{"custom_metadata": "mistyped-secret"}"#),
        ("malformed/metadata/a", r#"{"custom_metadata": {"a": ["mistyped-secret"]}}"#),
        ("malformed/metadata/a", r#"{"max_versions": "mistyped-secret"}"#),
        ("malformed/delete/a", r#"{"versions": "mistyped-secret"}"#),
        ("auth/token/create", r#"{"meta": "mistyped-secret"}"#),
        ("auth/token/create", r#"{"meta": ["mistyped-secret"]}"#),
        ("auth/token/create", r#"{"ttl": "mistyped-secret"}"#),
        ("auth/token/create", r#"{"num_uses": "mistyped-secret"}"#),
        ("sys/mounts/mistyped", r#"{"type": "kv", "options": "mistyped-secret"}"#),
        ("sys/mounts/mistyped", r#"{"type": "kv", "config": "mistyped-secret"}"#),
        ("sys/policies/acl/mistyped", r#"{"policy": "path mistyped-secret"}"#),
        ("sys/wrapping/unwrap", r#"{"token": "mistyped-secret"}"#),
        ("sys/leases/renew", r#"{"lease_id": "a", "increment": "mistyped-secret"}"#),
    ] {
        let line = format!("PUT /v1/{path}");
        let reply = shared.send(&shared.root_token, &line, body).await;
        assert!(reply.status < 500, "{path} {body}: {reply:?}");
        for (name, log) in [("audit", shared.hashed_log()), ("server", shared.server.log())] {
            if let Some(line) = log.lines().find(|line| line.contains("mistyped-secret")) {
                panic!("the {name} log shows the value of {path} {body}: {line}");
            }
        }
    }
}

const FORM: &str = "application/x-www-form-urlencoded";

async fn post(shared: &Shared, path: &str, media_type: &str, body: &[u8]) -> RawReply {
    let head = format!(
        "POST /v1/{path} HTTP/1.1\r\nHost: a\r\nConnection: close\r\nX-Vault-Token: {}\r\n\
         Content-Type: {media_type}\r\nContent-Length: {}\r\n\r\n",
        shared.root_token,
        body.len()
    );
    raw_bytes(&shared.server, &[head.as_bytes(), body].concat()).await
}

#[track_caller]
fn assert_not_logged(shared: &Shared, secret: &str) {
    let logs = shared.hashed_log() + &shared.server.log();
    assert_eq!(logs.lines().find(|line| line.contains(secret)), None);
}

#[tokio::test]
async fn json_from_windows_is_read_or_rejected_with_its_cause() {
    let shared = Shared::get().await;
    shared.mount_kv("windows", "1").await;
    let marked = "\u{feff}{\"k\":\"tulip\"}";
    let utf16: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();

    for media_type in [FORM, "application/json", "text/plain"] {
        for body in [marked.as_bytes(), &utf16] {
            assert_eq!(post(&shared, "windows/a", media_type, body).await.status, 204);
            let read = shared.root.read("windows/a").await.unwrap().unwrap();
            assert_eq!(read.member("data"), Some(&json!({"k": "tulip"})));
        }

        for (body, cause) in [
            ("'{k:tulip}'", "cmd.exe"),
            ("'{\"k\":\"tulip==\"}'", "cmd.exe"),
            ("{k:tulip}", "PowerShell"),
            ("‘{“k”:“tulip”}’", "typographic"),
            ("{“k”:“tulip”}", "typographic"),
            ("\0{\0}", "UTF-16"),
            ("{\"k\":\"tulip", "unexpected EOF"),
            ("k: tulip", "JSON"),
            ("-----BEGIN KEY-----tulip=", "JSON"),
        ] {
            let reply = post(&shared, "windows/a", media_type, body.as_bytes()).await;
            reply.refused(body, "tulip");
            assert!(reply.text.contains(cause), "{reply:?}");
        }
    }
    assert_not_logged(&shared, "tulip");

    // Without its `@`, curl sends the name of a file as the body.
    let reply = post(&shared, "auth/token/create", FORM, b"payload.json").await;
    reply.refused("a name without a value", "client_token");

    for harmless in ["'{}'", "'{ }'", "\"{}\"", "a{0}="] {
        let reply = post(&shared, "sys/tools/random", FORM, harmless.as_bytes()).await;
        assert_eq!(reply.status, 200, "{harmless}");
    }
}

#[tokio::test]
async fn a_secret_that_becomes_a_name_is_hashed() {
    let shared = Shared::get().await;
    shared.mount_kv("split", "1").await;
    shared.mount_kv("split2", "2").await;

    for text in ["orchid", "orchid==", "format=hex&orchid", "format=hex&orchid=x", "k=a&q~=x"] {
        for (path, status) in [
            ("sys/tools/random", 400),
            ("split/a", 204),
            ("cubbyhole/split", 204),
            ("no-mount/a", 404),
        ] {
            assert_eq!(post(&shared, path, FORM, text.as_bytes()).await.status, status);
        }
        for path in ["split/missing", "split2/data/a"] {
            shared.send(&shared.root_token, &format!("GET /v1/{path}?{text}"), "").await;
        }
    }

    // These names are stored, so responses have them too.
    for body in [
        json!({"'{k:orchid}'": ""}),
        json!({"data": {"{\"k\":\"orchid": "=\"}"}}),
        json!({"orchidorchidorchidorch": "=", "orchidorchidorchidorchi": ""}),
        json!({"splitAddress2": "", "split separator": "=", "data": {"split@example.com": ""}}),
    ] {
        shared.root.write("split/a", &body).await.unwrap();
        shared.root.read("split/a").await.unwrap();
    }
    let split_key = json!({"orchidorchidorchidorch": "="});
    shared.root.write("sys/tools/random", &split_key).await.unwrap_err();
    assert_eq!(post(&shared, "split/a?orchid==", FORM, b"a=b").await.status, 400);
    assert_not_logged(&shared, "orchid");
    assert_not_logged(&shared, "q~");

    post(&shared, "sys/tools/random", FORM, br#"{"split_typo": 1}"#).await;
    for name in ["splitAddress2", "split separator", "split@example.com", "split_typo"] {
        assert_eq!(shared.hashed_log().matches(name).count(), 3, "{name}");
    }
}
