//! Tests of what a plugin can reach with and without grants.

use std::{fs, net::TcpListener};

use client::Client;
use serde_json::json;
use tempfile::TempDir;

use super::{PROBE, assert_error, data, mount, put, stanza, start};
use crate::{
    namespaces::tenant,
    support::{INMEM, TestServer},
};

/// Reports whether the plugin at `probe/` may do something.
pub(super) async fn may(root: &Client, action: &str, value: impl ToString) -> bool {
    let reply =
        put(root, &format!("probe/try/{action}"), json!({"value": value.to_string()})).await;
    let result = reply.data().unwrap()["result"].as_str().unwrap();
    let is_refused = ["permission denied", "not permitted", "cross-device link"]
        .iter()
        .any(|it| result.contains(it));
    assert!(is_refused || result == "<nil>", "{action}: {result}");
    !is_refused
}

#[tokio::test]
async fn only_a_trusted_plugin_reaches_files_ports_and_processes() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    for (lines, is_trusted) in [("", false), ("trust = \"full\"", true)] {
        let (server, root) = start(lines).await;
        let (config, new) = (server.config().display(), server.folder().join("new"));
        for (action, value) in [
            ("read", config.to_string()),
            ("chmod", config.to_string()),
            ("write", new.display().to_string()),
            ("read", server.process().join("cmdline").display().to_string()),
            ("connect", listener.local_addr().unwrap().to_string()),
            ("signal", String::new()),
            ("run", String::new()),
        ] {
            assert_eq!(may(&root, action, &value).await, is_trusted, "{action} {value}");
        }
        let variables = data(&root, "probe/echo").await["env"].take();
        let mut names = variables.as_array().unwrap().iter().map(|it| it.as_str().unwrap());
        let is_protocol = |it: &str| {
            ["VAULT_", "BAO_", "PLUGIN_", "TMPDIR="].iter().any(|own| it.starts_with(own))
        };
        assert!(names.all(is_protocol), "{variables}");
    }
}

#[tokio::test]
async fn grants_open_only_what_they_name() {
    let [readable, writable] = [(); 2].map(|()| TempDir::new().unwrap());
    let [granted, other] = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    let (address, file) = (granted.local_addr().unwrap(), readable.path().join("a"));
    fs::write(&file, "a").unwrap();
    let lines = format!(
        "env = [\"OWN=a,b\"]\n grant \"env\" \"PATH\" {{}}\n grant \"tcp\" \"a\" {{ address = \"{address}\" }}\n\
         grant \"dir\" \"a\" {{ path = {:?} }}\n grant \"dir\" \"b\" {{\n path = {:?}\n writable = true }}",
        readable.path(),
        writable.path()
    );
    let config = format!(
        "{INMEM}disable_server_identity_in_namespaces = true\n{}",
        stanza("secret", "probe", PROBE, &lines)
    );
    let (_server, root, _) = TestServer::unsealed(&config).await;
    mount(&root, "probe").await;
    assert!(may(&root, "read", file.display()).await && !may(&root, "write", file.display()).await);
    assert!(!may(&root, "truncate", file.display()).await);
    assert!(may(&root, "write", writable.path().join("b").display()).await);
    assert!(may(&root, "connect", address).await);
    assert!(!may(&root, "connect", other.local_addr().unwrap()).await);
    let variables = data(&root, "probe/echo").await["env"].to_string();
    assert!(variables.contains("\"OWN=a,b\"") && variables.contains("\"PATH="), "{variables}");

    tenant(&root, "a").await;
    let refusal = put(&root, "a/sys/mounts/probe", json!({"type": "probe"})).await;
    assert_error(&refusal, 400, "disable_server_identity_in_namespaces");
}

#[tokio::test]
async fn a_stanza_may_have_the_keys_of_openbao_and_a_grant_for_an_origin() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let grant = format!("grant \"http\" \"a\" {{ origins = [\"https://{address}/\"] }}");
    let text = stanza("secret", "probe", PROBE, &grant);
    let text = text.replace(" path =", " command =").replace(" sha256 =", " sha256sum =");
    let (_server, root, _) = TestServer::unsealed(&format!("{INMEM}{text}")).await;
    mount(&root, "probe").await;
    assert!(may(&root, "connect", address).await);
}
