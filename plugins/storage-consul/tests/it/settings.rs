//! Tests of addresses, and of mistakes in the settings.

use conformance::free_port;
use plugin_api::{Bytes, ErrorKind};
use serde_json::json;
use tempfile::TempDir;
use testkit::consul::Consul;

use crate::support::{assert_fails, op, open_with, storage};

#[tokio::test]
async fn mistakes_name_their_setting() {
    let address = format!("127.0.0.1:{}", free_port().unwrap());
    let with_password = format!("http://user:secret@{address}");
    let other_scheme = format!("ftp://{address}");
    for (name, value) in [
        ("address", with_password.as_str()),
        ("address", &other_scheme),
        ("scheme", "tcp"),
        ("path", "a//b"),
        ("max_parallel", "many"),
        ("max_txn_ops", "8"),
        ("max_request_bytes", "1000"),
        ("consistency_mode", "stale"),
        ("tls_min_version", "ssl3"),
        ("tls_cert_file", "alone.pem"),
        ("token", "two\nlines"),
        ("colour", "red"),
    ] {
        let named = if name == "tls_cert_file" { "tls_key_file" } else { name };
        let opened = storage(&address, &[(name, value)]).await;
        let error = assert_fails(opened, ErrorKind::ConfigInvalid, named);
        assert!(!error.message.contains("secret") && !error.message.contains("two"), "{error}");
    }
}

#[tokio::test]
async fn a_unix_socket_and_the_keys_of_vault_are_accepted() {
    let folder = TempDir::new().unwrap();
    let socket = format!("unix://{}/api.sock", folder.path().display());
    let consul = Consul::start_with(&json!({"addresses": {"http": format!("127.0.0.1 {socket}")}}));
    let settings = [
        ("path", "/a/b"),
        ("consistency_mode", "default"),
        ("max_parallel", "10000"),
        ("session_ttl", "15s"),
        ("lock_wait_time", "15s"),
        ("service", "vault"),
        ("service_tags", "a,b"),
        ("service_address", ""),
        ("check_timeout", "5s"),
        ("disable_registration", "false"),
    ];
    storage(&socket, &settings).await.unwrap().put(op(), "c", Bytes::new()).await.unwrap();
    assert_eq!(consul.dump()[0]["Key"], "a/b/c");
    let alone = open_with(&[("address", &socket), ("ha_enabled", "false")], &[]).await.unwrap();
    assert!(alone.ha_lock.is_none());
    let without_host = consul.address().replace("127.0.0.1", "");
    assert!(
        storage(&without_host, &settings).await.unwrap().get(op(), "c").await.unwrap().is_some()
    );
}
