//! Tests for the advisories about ACME that need a whole server. The engine's tests have the others.

use std::fs;

use serde_json::json;
use testkit::network::is_isolated;

use crate::{
    acme::{LEGO, Site},
    support::TestServer,
};

const CONFIG: &str = r#"
storage "inmem" {}
unsafe_allow_api_audit_creation = true
audit_directory = "{folder}/audit"
"#;

/// CVE-2025-62513
#[tokio::test]
async fn the_audit_log_has_no_content_of_acme() {
    if !is_isolated() {
        return;
    }
    let (server, root, _keys) = TestServer::unsealed(CONFIG).await;
    let file = server.folder().join("audit/log");
    fs::create_dir_all(server.folder().join("audit")).unwrap();
    let site = Site::on(server, root).await;
    let device = json!({"type": "file", "options": {"file_path": file}});
    site.root.write("sys/audit/file", &device).await.unwrap();
    let binding = site.root.write("pki/acme/new-eab", &json!({})).await.unwrap().json.unwrap();
    let [id, key] = ["id", "key"].map(|name| binding["data"][name].as_str().unwrap());
    site.run(&format!("{LEGO} --eab --kid {id} --hmac {key} --http -d web.test run"));
    let log = fs::read_to_string(file).unwrap();
    assert_eq!(log.matches("/cert\"").count(), 2, "the download and its response");
    for text in [key, "web.test", "a@example.com", "CERTIFICATE", "eyJ"] {
        assert!(!log.contains(text), "the log contains {text}");
    }
}
