//! Tests of ACL tokens and TLS.

use std::{
    fs,
    net::TcpStream,
    process::{Command, Stdio},
    time::Duration,
};

use conformance::free_port;
use plugin_api::{Bytes, ErrorKind};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::consul::{Consul, acl};

use crate::support::{assert_fails, op, open_with, storage};

/// Creates a token with a policy, and returns its secret.
fn token(consul: &Consul, name: &str, rules: &str) -> String {
    consul.call("PUT", "/v1/acl/policy", &json!({"Name": name, "Rules": rules}));
    let created = consul.call("PUT", "/v1/acl/token", &json!({"Policies": [{"Name": name}]}));
    created["SecretID"].as_str().unwrap().to_owned()
}

/// Returns the ACL policy in the manual.
fn documented_policy() -> &'static str {
    let page = include_str!("../../../../docs/reference/storage/consul.md");
    page.split("```hcl\n")
        .find(|it| it.starts_with("key_prefix"))
        .unwrap()
        .split("```")
        .next()
        .unwrap()
}

#[tokio::test]
async fn the_documented_policy_is_enough_and_less_is_explained() {
    let consul = Consul::start_with(&json!({"acl": acl()}));
    let (address, full) = (consul.address(), token(&consul, "full", documented_policy()));
    let variables = [("CONSUL_HTTP_ADDR", address.as_str()), ("CONSUL_HTTP_TOKEN", &full)];
    let opened = open_with(&[], &variables).await.unwrap();
    let (store, lock) = (opened.storage.unwrap(), opened.ha_lock.unwrap());
    store.put(op(), "a", Bytes::from("v")).await.unwrap();
    assert_eq!(store.list(op(), "", "", 0).await.unwrap().keys, ["a"]);
    lock.acquire(op(), "core/lock", "one", Duration::from_secs(2)).await.unwrap().unwrap();
    lock.release(op(), "core/lock", "one").await.unwrap();

    // None of these tokens may see an empty storage.
    assert_fails(
        storage(&address, &[]).await,
        ErrorKind::PermissionDenied,
        "key_prefix \"vault/\"",
    );
    let elsewhere = storage(&address, &[("token", &full), ("path", "other")]).await;
    assert_fails(elsewhere, ErrorKind::PermissionDenied, "key_prefix \"other/\"");
    let wrong = open_with(&[("token", "wrong")], &variables).await;
    assert_fails(wrong, ErrorKind::Unauthenticated, "check the token");
    let reader = token(&consul, "reader", &documented_policy().replace("write", "read"));
    let refused = storage(&address, &[("token", &reader)]).await;
    assert_fails(refused, ErrorKind::PermissionDenied, "policy = \"write\"");
    let rules = &format!("{}key \"vault/a\" {{ policy = \"deny\" }}", documented_policy());
    let weak = storage(&address, &[("token", &token(&consul, "weak", rules))]).await.unwrap();
    assert_fails(weak.get(op(), "a").await, ErrorKind::PermissionDenied, "denied");
    let refused = weak.put(op(), "a", Bytes::new()).await;
    assert!(!assert_fails(refused, ErrorKind::PermissionDenied, "denied").maybe_applied);

    a_replaced_token_file_is_read(&consul).await;
}

async fn a_replaced_token_file_is_read(consul: &Consul) {
    let folder = TempDir::new().unwrap();
    let (file, old) = (folder.path().join("token"), token(consul, "old", documented_policy()));
    fs::write(&file, format!("\u{feff}{old}\r\n")).unwrap();
    let variables = [("CONSUL_HTTP_TOKEN_FILE", file.to_str().unwrap())];
    let opened = open_with(&[("address", &consul.address())], &variables).await.unwrap();
    let (storage, new) = (opened.storage.unwrap(), token(consul, "new", documented_policy()));
    let text = format!("\u{feff}{new}\r\n");
    fs::write(&file, text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>()).unwrap();
    let tokens = consul.call("GET", "/v1/acl/tokens", &Value::Null);
    let old = tokens.as_array().unwrap().iter().find(|it| it["Policies"][0]["Name"] == "old");
    let path = format!("/v1/acl/token/{}", old.unwrap()["AccessorID"].as_str().unwrap());
    consul.call("DELETE", &path, &Value::Null);
    storage.get(op(), "a").await.unwrap();
}

/// Writes `ca.pem`, and `cert.pem` with `key.pem` for 127.0.0.1.
fn write_certificates(folder: &TempDir) {
    let mut authority = CertificateParams::default();
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    authority.distinguished_name.push(DnType::CommonName, "authority");
    let authority = CertifiedIssuer::self_signed(authority, KeyPair::generate().unwrap()).unwrap();
    let key = KeyPair::generate().unwrap();
    let leaf = CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
    let leaf = leaf.signed_by(&key, &authority).unwrap();
    for (name, text) in
        [("ca", authority.pem()), ("cert", leaf.pem()), ("key", key.serialize_pem())]
    {
        fs::write(folder.path().join(format!("{name}.pem")), text).unwrap();
    }
}

#[tokio::test]
async fn tls_verifies_both_sides() {
    let (folder, port) = (TempDir::new().unwrap(), free_port().unwrap());
    write_certificates(&folder);
    let [ca, cert, key] =
        ["ca", "cert", "key"].map(|name| format!("{}/{name}.pem", folder.path().display()));
    let _consul = Consul::start_with(&json!({
        "ports": {"https": port}, "verify_incoming_https": true,
        "ca_file": ca, "cert_file": cert, "key_file": key,
    }));
    let (host, url) = (format!("127.0.0.1:{port}"), format!("https://127.0.0.1:{port}"));
    let all = [("tls_ca_file", ca.as_str()), ("tls_cert_file", &cert), ("tls_key_file", &key)];
    let (trust, identity) = all.split_at(1);
    storage(&url, &all).await.unwrap().put(op(), "a", Bytes::new()).await.unwrap();
    storage(&host, &[&all[..], &[("scheme", "https")]].concat()).await.unwrap();
    storage(&url, &[identity, &[("tls_skip_verify", "true")]].concat()).await.unwrap();
    let mut variables = [
        ("CONSUL_HTTP_ADDR", host.as_str()),
        ("CONSUL_HTTP_SSL", "true"),
        ("CONSUL_CACERT", &ca),
        ("CONSUL_CLIENT_CERT", &cert),
        ("CONSUL_CLIENT_KEY", &key),
    ];
    open_with(&[], &variables).await.unwrap();
    variables[2].0 = "CONSUL_CAPATH";
    open_with(&[], &variables).await.unwrap();
    // With a stale path, the authorities of the system apply. They do not know this agent.
    variables[2].1 = "/nonexistent";
    let error = open_with(&[], &variables).await.err().unwrap();
    assert!(error.kind == ErrorKind::Unavailable && error.message.contains("certif"), "{error}");

    let misnamed = format!("https://localhost:{port}");
    for (address, settings) in [(&url, identity), (&misnamed, &all[..])] {
        let error =
            assert_fails(storage(address, settings).await, ErrorKind::Unavailable, "certif");
        assert!(!error.retryable, "{error}");
    }
    assert_fails(storage(&url, trust).await, ErrorKind::Unavailable, "the request to Consul");

    // A certificate turns TLS on, unless an explicit mode turns it off.
    storage(&host, &all).await.unwrap();
    let plain = [&all[..], &[("scheme", "http")]].concat();
    assert_fails(storage(&host, &plain).await, ErrorKind::Unavailable, "check the address");
    let http = format!("http://{host}");
    assert_fails(storage(&http, &all).await, ErrorKind::ConfigInvalid, "asks for TLS");

    // The same holds for variables, but they do not contradict an http:// address.
    variables[2] = ("CONSUL_CACERT", &ca);
    variables[1].1 = "";
    open_with(&[], &variables).await.unwrap();
    let opened = open_with(&[("address", &http)], &variables).await;
    assert_fails(opened, ErrorKind::Unavailable, "check the address");
}

#[tokio::test]
async fn the_minimum_version_of_tls_is_enforced() {
    let (folder, host) = (TempDir::new().unwrap(), format!("127.0.0.1:{}", free_port().unwrap()));
    write_certificates(&folder);
    let mut command = Command::new("setpriv");
    command.args(["--pdeathsig=KILL", "openssl", "s_server", "-tls1_2", "-www", "-accept", &host]);
    command.args(["-cert", "cert.pem", "-key", "key.pem"]).current_dir(&folder);
    let mut old = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    testkit::poll::until("openssl starts", async || TcpStream::connect(&host).is_ok()).await;
    let settings = [("scheme", "https"), ("tls_skip_verify", "true"), ("tls_min_version", "tls13")];
    let opened = storage(&host, &settings).await;
    old.kill().unwrap();
    old.wait().unwrap();
    let error = opened.err().unwrap();
    assert!(error.message.to_lowercase().contains("version") && !error.maybe_applied, "{error}");
}
