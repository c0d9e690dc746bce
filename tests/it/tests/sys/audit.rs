//! Tests of audit devices that send their entries to a socket of the test.

use std::{io::ErrorKind, net::TcpListener};

use serde_json::{Value, json};
use tokio::{
    io::{AsyncBufReadExt, BufReader},
    net::UnixListener,
};

use super::{data, get, put, refused, set};
use crate::support::{INMEM, TestServer};

/// Reads the entries of the next connection up to the response to a path.
async fn response_to(listener: &UnixListener, path: &str) -> Value {
    let mut lines = BufReader::new(listener.accept().await.unwrap().0).lines();
    loop {
        let line = lines.next_line().await.unwrap().unwrap();
        let entry: Value = serde_json::from_str(&line[line.find('{').unwrap()..]).unwrap();
        if entry["type"] == "response" && entry["request"]["path"] == path {
            return entry;
        }
    }
}

#[tokio::test]
async fn requests_fail_while_the_only_declared_device_has_no_receiver() {
    let stanza = r#"audit "syslog" "s" { options {
        socket_path = "{folder}/syslog"
        write_timeout = "30s"
    } }"#;
    let (server, root, _) = TestServer::unsealed(&format!("{INMEM}{stanza}")).await;
    assert_eq!(put(&root, "cubbyhole/a", json!({"k": "secret"})).await.status, 500);
    server.logged("an audit device did not accept an entry").await;
    let daemon = UnixListener::bind(server.folder().join("syslog")).unwrap();
    assert_eq!(get(&root, "cubbyhole/a").await.status, 404);
    set(&root, "cubbyhole/b", json!({"k": "secret"})).await;
    let entry = response_to(&daemon, "cubbyhole/b").await;
    assert!(entry["request"]["data"]["k"].as_str().unwrap().starts_with("hmac-sha256:"));
}

#[tokio::test]
async fn clients_enable_devices_only_for_the_destinations_of_the_configuration() {
    let keys = "unsafe_allow_api_audit_creation = true\n\
                audit_destinations = [\"unix://{folder}/allowed\"]\n";
    let (server, root, _) = TestServer::unsealed(&format!("{INMEM}{keys}")).await;
    let other = TcpListener::bind("127.0.0.1:0").unwrap();
    let (address, path) = (other.local_addr().unwrap(), server.folder().join("allowed"));
    for (kind, options) in [
        ("socket", json!({ "address": address })),
        ("http", json!({ "uri": format!("http://{address}/") })),
        ("syslog", json!({ "socket_path": path })),
        ("socket", json!({"address": path.join("../other"), "socket_type": "unix"})),
    ] {
        let device = json!({"type": kind, "options": options});
        refused(&root, "sys/audit/d", device, "audit_destinations").await;
    }
    other.set_nonblocking(true).unwrap();
    assert_eq!(other.accept().unwrap_err().kind(), ErrorKind::WouldBlock);

    let filtered = json!({"type": "socket", "options": {"address": path, "filter": "a"}});
    refused(&root, "sys/audit/d", filtered, "filter is not supported").await;

    let options = json!({"address": path, "socket_type": "unix", "write_timeout": "30s"});
    let device = json!({"type": "socket", "options": options});
    refused(&root, "sys/audit/d", device.clone(), "failed test message").await;
    let receiver = UnixListener::bind(&path).unwrap();
    let reply = put(&root, "sys/audit/d", device).await;
    assert_eq!(reply.status, 204);
    assert_eq!(data(&root, "sys/audit").await["d/"]["type"], "socket");
    response_to(&receiver, "sys/audit").await;
}
