//! Tests of the issuers of `pki` on a real server: the manual, access, the metric, and `vault pki`.

use std::process::{Command, Stdio};

use client::{ApiRequest, Client};
use serde_json::json;
use tempfile::TempDir;

use crate::{
    page::Page,
    support::{TestServer, create_token},
};

/// Runs a command line with the root token in a folder, and returns its output.
fn run(server: &TestServer, folder: &TempDir, line: &str) -> String {
    let path =
        format!("{}/target/debug:{}", folder.path().display(), std::env::var("PATH").unwrap());
    let mut command = Command::new("bash");
    command.args(["-e", "-c", line]).current_dir(folder).stdin(Stdio::null());
    command.env_clear().env("HOME", folder.path()).env("PATH", path).env("VAULT_TOKEN", "root");
    command.env("VAULT_ADDR", server.url());
    let output = command.output().unwrap();
    let [out, err] = [output.stdout, output.stderr].map(|it| String::from_utf8(it).unwrap());
    assert!(output.status.success(), "{line}\n{out}{err}");
    out
}

#[tokio::test(flavor = "multi_thread")]
async fn the_walk_through_works_and_vault_pki_understands_its_result() {
    let (server, _) = TestServer::dev().await;
    let folder = Page::read("docs/secrets/pki.md")
        .follow("Create a root CA and an intermediate CA", &server);
    let root = "pki-root/issuer/default";
    for (line, expected) in [
        ("strongroom list -detailed pki/issuers".to_owned(), "Example Issuing CA"),
        (format!("vault pki verify-sign -format=json {root} pki/issuer/default"), "true"),
        (format!("vault pki issue -issuer_name=b {root} pki common_name=B key_type=ec"), "key_id"),
        (format!("vault pki reissue -issuer_name=c {root} pki/issuer/b pki"), "key_id"),
        (format!("vault pki list-intermediates -use_names {root}"), "pki/issuer/c"),
    ] {
        let out = run(&server, &folder, &line);
        assert!(out.contains(expected), "{line} prints {out:?}");
    }
}

/// Returns the lines of the metric with the expiry of issuers.
async fn expiries(root: &Client) -> Vec<String> {
    let request = ApiRequest::get("sys/metrics").query("format", "prometheus");
    let text = root.send(&request).await.unwrap().text;
    let lines = text.lines().filter(|it| it.starts_with("vault_secrets_pki_issuer_expiry"));
    lines.map(str::to_owned).collect()
}

#[tokio::test]
async fn issuers_are_public_but_protected_and_have_a_metric() {
    let (server, root) = TestServer::dev().await;
    root.write("sys/mounts/pki", &json!({"type": "pki"})).await.unwrap();
    for (name, not_after) in [("a", "2040-01-01T00:00:00Z"), ("b", "2050-01-01T00:00:00Z")] {
        let parameters = json!({"issuer_name": name, "not_after": not_after, "key_type": "ec"});
        root.write("pki/root/generate/internal", &parameters).await.unwrap();
    }

    let anybody = server.client(None).without_retries();
    assert_eq!(anybody.list("pki/issuers").await.unwrap().len(), 2);
    for path in ["pki/issuer/a/json", "pki/issuer/a/pem", "pki/ca/pem", "pki/cert/ca_chain"] {
        let reply = anybody.send(&ApiRequest::get(path)).await.unwrap();
        assert!(reply.text.contains("BEGIN CERTIFICATE"), "{path}");
        // CVE-2023-0665: in Vault, the public paths of an issuer also took writes and deletions.
        assert!(anybody.write(path, &json!({"issuer_name": "x"})).await.is_err(), "{path}");
        assert!(anybody.delete(path).await.is_err(), "{path}");
    }
    let policy = json!({"policy": r#"path "pki/*" { capabilities = ["update", "delete"] }"#});
    root.write("sys/policies/acl/pki", &policy).await.unwrap();
    let operator = server.client(Some(&create_token(&root, json!({"policies": ["pki"]})).await));
    for error in [
        anybody.read("pki/issuer/a").await.unwrap_err(),
        operator.delete("pki/root").await.unwrap_err(),
        operator.write("pki/root/sign-self-issued", &json!({})).await.unwrap_err(),
    ] {
        assert_eq!(error.status().unwrap(), 403);
    }

    root.delete("pki/issuer/b").await.unwrap();
    let is_only_a = async |_: &Client| match expiries(&root).await.as_slice() {
        [line] => line.contains("issuer_name=\"a\"") && line.ends_with(" 2208988800"),
        _ => false,
    };
    server.until("report the remaining issuer", is_only_a).await;
    root.delete("sys/mounts/pki").await.unwrap();
    server.until("withdraw the metric", async |_| expiries(&root).await.is_empty()).await;

    root.write("sys/mounts/pki", &json!({"type": "pki"})).await.unwrap();
    for form in ["", "/pem"] {
        let gone = format!("pki/issuer/00000000-0000-0000-0000-000000000000{form}");
        let error = root.without_retries().read(&gone).await.unwrap_err();
        assert_eq!(error.status().unwrap(), 500, "hvac and Terraform expect this status");
        assert!(error.errors()[0].contains("unable to find PKI issuer for reference"));
    }
}
