//! Tests of invalid settings.

use std::fs;

use plugin_api::ErrorKind;
use tempfile::TempDir;

use crate::support::{open, stub};

#[tokio::test]
async fn an_invalid_setting_is_named_without_its_secret() {
    let (address, requests) = stub("500 X", "");
    let folder = TempDir::new().unwrap();
    let empty_folder = TempDir::new().unwrap();
    let file = |name: &str, content: &[u8]| {
        fs::write(folder.path().join(name), content).unwrap();
        format!("file://{}/{name}", folder.path().display())
    };
    let key = "-----BEGIN PRIVATE KEY-----\ncanary\n-----END PRIVATE KEY-----";
    for (name, value, text) in [
        ("address", "", "\"address\" must be a URL"),
        ("address", "unix://", "\"address\" must be a URL"),
        ("address", &format!("http://user:canary@{address}"), "without a user"),
        ("mount_path", "/", "\"mount_path\" is missing"),
        ("mount_path", "transit/../sys", "\"mount_path\" must have"),
        ("key_name", "", "\"key_name\" must be"),
        ("key_name", "a/b", "\"key_name\" must be"),
        ("namespace", "a\nb", "\"namespace\" must have"),
        ("disable_renewal", "maybe", "true or false"),
        ("token", "canary\ncanary", "\"token\" must contain a token and nothing else"),
        ("token", &file("empty", b"\n"), "must contain a token"),
        ("token", &file("large", &[b'x'; 70_000]), "larger than 64 KiB"),
        ("token", &file("binary", &[0xc0, 0xff]), "save the file as UTF-8"),
        ("token", &format!("{}-missing", file("token", b"")), "cannot be read"),
        ("tls_ca_cert_bytes", "canary", "holds no certificate"),
        ("tls_ca_path", empty_folder.path().to_str().unwrap(), "has no files"),
        ("tls_server_name", "name:8200", "without a port"),
        ("tls_client_key", key, "\"tls_client_cert\" is missing"),
    ] {
        let error = open(&address, &[(name, value)]).await.err().unwrap();
        assert_eq!(error.kind, ErrorKind::ConfigInvalid);
        assert!(error.message.contains(text) && !error.message.contains("canary"), "{error:?}");
    }
    assert_eq!(requests.try_iter().count(), 0);
}
