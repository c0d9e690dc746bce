//! Tests of SIGHUP, which reloads certificates, audit files and the log level.

use std::fs;

use client::InitRequest;
use serde_json::json;
use tempfile::TempDir;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

use super::{certificate, mount_kv, status};
use crate::support::{FILE, TestServer};

#[tokio::test]
async fn a_new_certificate_is_shown_after_a_reload() {
    let folder = TempDir::new().unwrap();
    let first = certificate::issue(folder.path(), 0x11);
    let server = TestServer::secured(folder, FILE).await;
    let old_client = server.client(None);
    assert!(old_client.seal_status().await.is_ok());
    assert!(certificate::shows(&server, &first).await);

    let second = certificate::issue(server.folder(), 0x22);
    assert!(certificate::shows(&server, &first).await, "nobody has asked for it yet");
    server.reload().await;
    assert!(certificate::shows(&server, &second).await);
    assert!(!certificate::shows(&server, &first).await);
    assert!(server.client(None).seal_status().await.is_ok());
    // Open connections continue.
    assert!(old_client.seal_status().await.is_ok());

    // With a damaged file, the old certificate remains, and the log names the file.
    fs::write(server.folder().join("key.pem"), "no key").unwrap();
    server.reload().await;
    assert!(certificate::shows(&server, &second).await);
    let log = server.log();
    assert!(log.contains("keeping the previous one") && log.contains("key.pem"), "{log}");
}

#[tokio::test]
async fn a_new_pkcs12_file_is_used_after_a_reload() {
    let folder = TempDir::new().unwrap();
    let first = certificate::issue(folder.path(), 0x11);
    certificate::pack(folder.path());
    let mut server = TestServer::secured(folder, FILE).await;
    let config = fs::read_to_string(server.config()).unwrap();
    let (settings, rest) = config.split_once(" tls_cert_file").unwrap();
    let (_pem, rest) = rest.split_once("key.pem\"\n").unwrap();
    let file = server.folder().join("cert.pfx").display().to_string();
    let config = format!("{settings} tls_pkcs12_file = \"{file}\"\n{rest}");
    fs::write(server.config(), config).unwrap();
    server.restart().await;
    assert!(certificate::shows(&server, &first).await);

    let second = certificate::issue(server.folder(), 0x22);
    certificate::pack(server.folder());
    server.reload().await;
    assert!(certificate::shows(&server, &second).await);

    fs::write(server.folder().join("cert.pfx"), "no certificate").unwrap();
    server.reload().await;
    assert!(certificate::shows(&server, &second).await);
    let log = server.log();
    assert!(log.contains("keeping the previous one") && log.contains("cert.pfx"), "{log}");
}

#[tokio::test]
async fn an_audit_file_that_was_moved_away_is_made_anew() {
    let config = format!(
        "{FILE}audit \"file\" \"main\" {{ options {{ file_path = \"{{folder}}/audit.log\" }} }}\n"
    );
    let (server, root, _keys) = TestServer::unsealed(&config).await;
    mount_kv(&root).await;
    let (now, old) = (server.folder().join("audit.log"), server.folder().join("audit.1"));
    root.write("kv/before", &json!({"n": 1})).await.unwrap();
    fs::rename(&now, &old).unwrap();
    // Before the reload, entries go to the renamed file. None is lost.
    root.write("kv/between", &json!({"n": 1})).await.unwrap();
    server.reload().await;
    root.write("kv/after", &json!({"n": 1})).await.unwrap();
    let (now, old) = (fs::read_to_string(now).unwrap(), fs::read_to_string(old).unwrap());
    for (path, file) in [("kv/before", &old), ("kv/between", &old), ("kv/after", &now)] {
        let lines = file.matches(&format!("\"path\":\"{path}\"")).count();
        assert_eq!(lines, 2, "{path}: a line for the request, one for the answer\n{file}");
    }
    assert!(!now.contains("kv/between") && !old.contains("kv/after"));
}

/// Sends plain HTTP to a TLS listener, which logs that at the level `debug`.
async fn send_plain_http(server: &TestServer) {
    let mut stream = TcpStream::connect(server.address()).await.unwrap();
    stream.write_all(b"GET /v1/sys/health HTTP/1.1\r\nHost: a\r\n\r\n").await.unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.unwrap();
    assert!(answer.contains("HTTPS"), "{answer}");
}

#[tokio::test]
async fn the_log_level_is_read_again() {
    const LINE: &str = "the client sent unencrypted data to a TLS listener";
    let folder = TempDir::new().unwrap();
    certificate::issue(folder.path(), 1);
    let server = TestServer::secured(folder, &format!("{FILE}log_level = \"info\"\n")).await;
    let keys = server.client(None).init(&InitRequest::shamir(1, 1)).await.unwrap();
    server.unseal(&keys).await;
    send_plain_http(&server).await;
    assert!(!server.log().contains(LINE));
    let config = fs::read_to_string(server.config()).unwrap();
    fs::write(server.config(), config.replace("\"info\"", "\"debug\"")).unwrap();
    server.reload().await;
    send_plain_http(&server).await;
    server.logged(LINE).await;
    // An invalid file changes nothing.
    fs::write(server.config(), config.replace("\"info\"", "\"loud\"")).unwrap();
    server.reload().await;
    assert!(server.log().contains("log_level: must be trace, debug"), "{}", server.log());
    assert_eq!(status(&server.client(Some(&keys.root_token)), "sys/mounts").await, 200);
}
