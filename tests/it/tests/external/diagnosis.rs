//! Tests that `operator diagnose`, `plugin doctor` and the server name why a plugin does not start.

use std::{fs, net::TcpListener, path::Path, process::Command};

use serde_json::json;
use tempfile::{NamedTempFile, TempDir};

use super::{PROBE, assert_error, program, put, seals::local_plugin, stanza, start};
use crate::support::{INMEM, TestServer, binary};

/// Runs a command with a configuration. Returns its exit code, and its output in one line.
pub(super) fn run(program: &Path, words: &str, config: &str, file: Option<&Path>) -> (i32, String) {
    let folder = TempDir::new().unwrap();
    let (path, mut command) = (folder.path().join("server.hcl"), Command::new(program));
    fs::write(&path, format!("{INMEM}{config}")).unwrap();
    command.env_clear().args(words.split(' ')).arg("-config").arg(path).args(file);
    let output = command.output().unwrap();
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    (output.status.code().unwrap(), text.split_whitespace().collect::<Vec<_>>().join(" "))
}

#[test]
fn diagnose_starts_each_kind() {
    let kinds = ["secret", "auth", "database"];
    let config = kinds.map(|kind| stanza(kind, "local", PROBE, &format!("args = [{kind:?}]")));
    let config = config.concat() + &local_plugin("plain");
    let (_, text) = run(&binary(), "operator diagnose", &config, None);
    for kind in kinds.into_iter().chain(["kms"]) {
        assert!(text.contains(&format!("plugin {kind:?} \"local\" starts confined")), "{text}");
    }
}

#[tokio::test]
async fn the_commands_and_the_server_name_the_same_causes() {
    let (file, listener) =
        (NamedTempFile::new().unwrap(), TcpListener::bind("127.0.0.1:0").unwrap());
    let faults = [
        ("old-sdk", String::new(), "its SDK is too old"),
        ("read", file.path().display().to_string(), "for that path to its stanza"),
        ("connect", listener.local_addr().unwrap().to_string(), "for that address to its stanza"),
        ("run", String::new(), "no grant permits that call"),
    ];
    let stanzas = faults.iter().map(|(name, value, _)| {
        stanza("secret", name, PROBE, &format!("env = [\"PROBE_START={name} {value}\"]"))
    });
    let config: String = stanzas.collect();
    let (code, report) = run(&binary(), "operator diagnose", &config, None);
    assert!(code == 1 && report.contains("Check Storage"), "{code}: {report}");
    assert!(!report.contains("all plugins load"), "{report}");
    let (code, findings) = run(&binary(), "plugin doctor", &config, Some(&program(PROBE).0));
    assert_eq!(code, 2, "{findings}");
    let (_server, root, _) = TestServer::unsealed(&format!("{INMEM}{config}")).await;
    for (name, _, cause) in faults {
        assert!(report.contains(cause) && findings.contains(cause), "{cause}: {report} {findings}");
        assert_error(&put(&root, "sys/mounts/a", json!({"type": name})).await, 400, cause);
    }
}

#[tokio::test]
async fn the_log_names_a_grant_that_a_request_lacks() {
    let (server, root) = start("").await;
    let reply = put(&root, "probe/creds", json!({"name": server.folder().join("new")})).await;
    assert_error(&reply, 500, "permission denied");
    server.logged("for that path to its stanza").await;
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn the_doctor_proposes_a_stanza_and_starts_a_trusted_plugin_only_on_request() {
    let (trusted, (file, sha256)) =
        (stanza("secret", "a", PROBE, "trust = \"full\""), program(PROBE));
    for (words, config, code, wanted) in [
        ("plugin doctor", "", 2, sha256.as_str()),
        ("plugin doctor", trusted.as_str(), 0, "was not started"),
        ("plugin doctor -load", trusted.as_str(), 0, "starts with full trust"),
    ] {
        let (found, text) = run(&binary(), words, config, Some(&file));
        assert!(found == code && text.contains(wanted), "{found}: {text}");
    }
}
