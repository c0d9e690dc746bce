//! Tests of the catalog of external plugins: stanzas, versions, registration and reloads.

use std::{fs, os::unix::fs::symlink};

use client::ApiRequest;
use serde_json::json;
use tempfile::TempDir;

use super::{
    PROBE, assert_error, data, ended, get, mount, problems, process_of, program, put, stanza, start,
};
use crate::support::{INMEM, TestServer, binary, isolated};

async fn has_variable(root: &client::Client, mount: &str, variable: &str) -> bool {
    data(root, &format!("{mount}/echo")).await["env"].as_array().unwrap().contains(&variable.into())
}

#[tokio::test]
async fn a_mount_keeps_its_version_until_it_is_tuned() {
    let version = |name: &str, it: &str| {
        stanza("secret", name, PROBE, &format!("version = {it:?}\n env = [\"V={it}\"]"))
    };
    let stanzas = [version("probe", "1.10"), version("probe", "v1.9.0"), version("transit", "1")];
    let (_server, root, _) = TestServer::unsealed(&format!("{INMEM}{}", stanzas.concat())).await;
    mount(&root, "probe").await;
    let (shown, digest) = (data(&root, "sys/mounts/probe").await, program(PROBE).1);
    assert_eq!(shown["running_plugin_version"], "v1.10.0");
    assert_eq!(shown["running_sha256"], digest);
    assert_eq!(data(&root, "sys/mounts").await["probe/"]["running_sha256"], digest);
    root.write("probe/keys/a", &json!({"value": "1"})).await.unwrap();
    let process = process_of(&root, "probe").await;
    let missing = put(&root, "sys/mounts/probe/tune", json!({"plugin_version": "2"})).await;
    assert_error(&missing, 400, "probe, version=v2.0.0");
    root.write("sys/mounts/probe/tune", &json!({"plugin_version": "1.9"})).await.unwrap();
    assert!(has_variable(&root, "probe", "V=v1.9.0").await);
    assert_eq!(data(&root, "probe/keys/a").await["value"], "1");
    ended(process).await;

    root.write("sys/mounts/own", &json!({"type": "transit"})).await.unwrap();
    assert_eq!(get(&root, "own/echo").await.status, 404);
    assert_eq!(data(&root, "sys/mounts/own").await["running_sha256"], "");
    root.write("sys/mounts/other", &json!({"type": "transit", "plugin_version": "v1.0.0"}))
        .await
        .unwrap();
    assert!(has_variable(&root, "other", "V=1").await);
}

#[tokio::test]
async fn a_changed_stanza_and_a_reload_restart_the_plugin() {
    let (server, root) = start("env = [\"V=1\"]").await;
    let first = process_of(&root, "probe").await;
    server.reload().await;
    assert_eq!(process_of(&root, "probe").await, first);
    let text = fs::read_to_string(server.config()).unwrap();
    fs::write(server.config(), text.replace(&program(PROBE).1, &"0".repeat(64))).unwrap();
    server.reload().await;
    assert!(server.log().contains("has the digest") && process_of(&root, "probe").await == first);
    fs::write(server.config(), text.replace("V=1", "V=2")).unwrap();
    server.reload().await;
    assert!(has_variable(&root, "probe", "V=2").await);
    let second = process_of(&root, "probe").await;
    root.write("sys/plugins/reload/backend", &json!({"plugin": "probe"})).await.unwrap();
    ended(second).await;
    let unknown = root.write("sys/plugins/reload/backend", &json!({"plugin": "porbe"})).await;
    assert!(unknown.unwrap().text.contains("Nothing was reloaded"));

    fs::write(server.config(), text.replace("\"secret\" \"probe\"", "\"secret\" \"other\""))
        .unwrap();
    server.reload().await;
    assert_error(&get(&root, "probe/echo").await, 503, "plugin not found in the catalog: probe");
    assert_eq!(data(&root, "sys/mounts/probe").await["running_sha256"], "");
    assert!(problems(&root).await.starts_with("Mount probe/: plugin not found in the catalog"));
    fs::write(server.config(), text.replace("env = [\"V=1\"]", "args = [\"auth\"]")).unwrap();
    server.reload().await;
    assert_error(&get(&root, "probe/echo").await, 503, "it is an auth method");
    assert!(problems(&root).await.contains("does not start: it is an auth method"));
    fs::write(server.config(), text).unwrap();
    server.reload().await;
    assert!(has_variable(&root, "probe", "V=1").await);
    assert_eq!(problems(&root).await, "");
}

#[tokio::test]
async fn a_registered_link_must_stay_in_the_plugin_directory() {
    let (folder, (path, sha256)) = (TempDir::new().unwrap(), program(PROBE));
    let [real, linked] = ["real", "linked"].map(|name| folder.path().join(name));
    fs::create_dir_all(real.join("v1")).unwrap();
    fs::copy(&path, real.join("v1/probe")).unwrap();
    symlink(&real, &linked).unwrap();
    symlink("v1/probe", real.join("inside")).unwrap();
    symlink(&path, real.join("outside")).unwrap();
    symlink("outside", real.join("indirect")).unwrap();
    let config = format!(
        "{INMEM}plugin_directory = {linked:?}\n\
         plugin \"secret\" \"open\" {{ api_registration = true }}\n\
         plugin \"secret\" \"probe\" {{\n path = \"outside\"\n sha256 = {sha256:?} }}"
    );
    let (_server, root, _) = TestServer::unsealed(&config).await;
    let register = async |command: &str| {
        let entry = json!({"command": command, "sha256": sha256});
        put(&root, "sys/plugins/catalog/secret/open", entry).await
    };
    for command in ["outside", "indirect"] {
        assert_error(&register(command).await, 400, "leaves plugin_directory");
    }
    assert_error(&register("missing").await, 400, "/linked/missing: No such file");
    assert_eq!(register("inside").await.status, 204);
    mount(&root, "declared").await;
}

#[tokio::test]
async fn both_command_lines_register_only_what_the_configuration_permits() {
    let (folder, (path, sha256)) = (TempDir::new().unwrap(), program(PROBE));
    let file = folder.path().join("probe");
    fs::copy(path, &file).unwrap();
    let config = format!(
        "{INMEM}plugin_directory = {:?}\nplugin \"secret\" \"probe\" {{ api_registration = true }}",
        folder.path()
    );
    let (server, root, keys) = TestServer::unsealed(&config).await;
    let entry = |command: &str| json!({"command": command, "sha256": sha256});
    assert_error(
        &put(&root, "sys/plugins/catalog/auth/probe", entry("probe")).await,
        405,
        "api_registration",
    );
    assert_error(
        &put(&root, "sys/plugins/catalog/secret/probe", entry("../probe")).await,
        400,
        "command",
    );

    let digest = format!("-sha256={sha256}");
    for program in [binary(), "vault".into()] {
        let run = |words: &[&str]| {
            let mut command = isolated(&program);
            command.env("VAULT_ADDR", server.url()).env("VAULT_TOKEN", &keys.root_token);
            let output = command.env("HOME", server.folder()).args(words).output().unwrap();
            assert!(output.status.success(), "{words:?}: {output:?}");
        };
        run(&["plugin", "register", &digest, "-env=PROBE_VERSION=v1.2.3", "secret", "probe"]);
        let read = ApiRequest::get("sys/plugins/catalog/secret/probe").query("version", "v1.2.3");
        let entry = root.send(&read).await.unwrap();
        assert!(
            entry.text.contains(&sha256) && !entry.text.contains("PROBE_VERSION"),
            "{}",
            entry.text
        );
        run(&["secrets", "enable", "probe"]);
        let process = process_of(&root, "probe").await;
        run(&["plugin", "reload", "-plugin=probe"]);
        ended(process).await;
        run(&["plugin", "deregister", "-version=v1.2.3", "secret", "probe"]);
        assert_error(&get(&root, "probe/echo").await, 503, "not found in the catalog");
        run(&["secrets", "disable", "probe"]);
    }

    root.write("sys/plugins/catalog/secret/probe", &entry("probe")).await.unwrap();
    mount(&root, "probe").await;
    fs::copy("/bin/true", &file).unwrap();
    assert_error(&get(&root, "probe/echo").await, 503, "has the digest");
}

#[test]
fn a_wrong_stanza_is_refused_with_its_line() {
    let (folder, file) =
        (TempDir::new().unwrap(), format!("path = \"a\"\n sha256 = \"{}\"\n", "0".repeat(64)));
    for (name, lines, cause) in [
        ("a", "path = \"a\"".to_owned(), "sha256"),
        ("a", "api_registration = true".to_owned(), "needs plugin_directory"),
        ("a", "image = \"a\"".to_owned(), "downloads nothing"),
        ("kv", file.clone(), "reserved"),
        ("a", format!("{file} version = \"latest\""), "like v1.2.3"),
        ("a", format!("{file} env = [\"A\"]"), "NAME=VALUE"),
        ("a", format!("{file} grant \"tcp\" \"a\" {{ address = \"host\" }}"), "host:port"),
        (
            "a",
            format!(
                "{file} grant \"http\" \"a\" {{\n origins = \"https://a\"\n methods = \"GET\" }}"
            ),
            "methods",
        ),
        ("a", format!("{file} limits {{ fuel = 1 }}"), "fuel"),
    ] {
        let path = folder.path().join("server.hcl");
        let listener = format!(
            "listener \"tcp\" {{\n address = \"{}\"\n tls_disable = true }}",
            crate::support::free_address()
        );
        fs::write(&path, format!("{INMEM}{listener}\nplugin \"secret\" {name:?} {{\n{lines}\n}}"))
            .unwrap();
        let output = crate::support::serve(&path).output().unwrap();
        let text = String::from_utf8_lossy(&output.stderr);
        assert!(text.contains(cause) && text.contains("server.hcl:"), "{lines}: {text}");
    }
}

/// A snapshot can contain any entry (CVE-2026-105816), and tenants must change none (CVE-2026-115366).
#[tokio::test]
async fn neither_a_forged_entry_nor_a_namespace_chooses_a_program() {
    let (path, sha256) = program(PROBE);
    let stanza = "plugin \"secret\" \"open\" { api_registration = true }";
    let config =
        format!("{INMEM}raw_storage_endpoint = true\nplugin_directory = \"{{folder}}\"\n{stanza}");
    let (server, root, _) = TestServer::unsealed(&config).await;
    fs::copy(&path, server.folder().join("probe")).unwrap();
    let outside = path.to_str().unwrap();
    for (name, command, cause) in [("open", outside, "command"), ("closed", "probe", "not found")] {
        let entry = json!([{
            "kind": "secret", "name": name, "version": "", "command": command, "sha256": sha256,
            "args": [], "env": [], "is_declared": true,
        }]);
        let key = format!("sys/raw/core/plugin-catalog/secret/{name}");
        root.write(&key, &json!({"value": entry.to_string()})).await.unwrap();
        assert_error(&put(&root, "sys/mounts/a", json!({ "type": name })).await, 400, cause);
    }
    let admin = server.client(Some(&crate::namespaces::tenant(&root, "a").await));
    let entry = json!({"command": "probe", "sha256": sha256});
    let refusal = put(&admin, "a/sys/plugins/catalog/secret/open", entry).await;
    assert_error(&refusal, 400, "only available in root namespace");
}
