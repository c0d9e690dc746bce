//! Tests of a seal plugin that declares the wrap mode `anonymous`.

use std::path::Path;

use serde_json::json;

use crate::{
    plugin::projects::{Projects, plugin_stanza},
    support::{RAFT, TestServer, cluster_listener, one_recovery_key},
};

/// Builds the C template of a seal with that mode, and returns the stanzas that use it.
fn stanzas(projects: &Projects) -> String {
    let settings = r#"\"settings\":["#;
    let declared = format!(r#"\"wrap_mode\":\"anonymous\",{settings}"#);
    let file = projects.modified("seal", "seal.c", &[(settings, &declared)]);
    projects.plugin(&format!("info {file}")).exits(0).prints(&["anonymous"]);

    let plugin = plugin_stanza("seal", "open", Path::new(&file), "trust = \"full\"");
    format!("{RAFT}{plugin}seal \"open\" {{\n key_id = \"a\"\n key = \"{}\"\n}}\n", "ab".repeat(32))
}

#[tokio::test]
async fn the_seal_wraps_no_challenge() {
    let projects = Projects::new();
    let mut server = TestServer::with_listener(&stanzas(&projects), &cluster_listener()).await;
    server.client(None).init(&one_recovery_key()).await.unwrap();
    server.restart().await;
    server.active().await;

    for (path, body) in [
        ("sys/storage/raft/bootstrap/challenge", json!({"server_id": "new"})),
        ("sys/peers/challenge", json!({})),
    ] {
        let refused = server.client(None).write(path, &body).await.unwrap_err().to_string();
        assert!(refused.contains("the seal \"open\" authenticates nobody"), "{refused}");
        assert!(refused.contains("operator peer create"), "{refused}");
    }
}
