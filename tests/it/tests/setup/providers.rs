//! Tests of the wizard with other storages, seals and certificates than the defaults.

use std::{fs, process::Command};

use base64::{Engine, prelude::BASE64_STANDARD};
use client::InitRequest;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::machine::{Cluster, Machine, text};
use crate::{
    auto_unseal::kms::Kms,
    cluster::store::{Store, StoreKind},
    life::certificate::{NAME, issue},
    support::{RAFT, TestServer, cluster_listener, repository},
};

/// Returns the flags for a static seal, of which the last one is the secret.
pub(super) fn static_seal(byte: &str) -> [String; 3] {
    let key = format!("-seal-setting=current_key={}", byte.repeat(32));
    ["-seal=static".to_owned(), "-seal-setting=current_key_id=one".to_owned(), key]
}

pub(super) fn words(flags: &[String]) -> Vec<&str> {
    flags.iter().map(String::as_str).collect()
}

/// Returns a flag for each line `name = "value"` of a stanza.
pub(super) fn setting_flags(flag: &str, stanza: &str) -> Vec<String> {
    let pairs = stanza.lines().filter_map(|line| line.trim().split_once(" = \""));
    pairs.map(|(name, value)| format!("-{flag}={name}={}", value.trim_end_matches('"'))).collect()
}

#[test]
fn nodes_with_a_kms_key_unseal_themselves_and_get_no_secret_from_the_cluster() {
    let seal = static_seal("ab");
    let cluster = Cluster::found(&words(&seal));
    assert_eq!(cluster.keys["key_type"], "recovery");
    cluster.write_secret();
    let (second, third, join) = (Machine::new(), Machine::new(), cluster.join_flag());
    second.leaves_nothing(&[&join], "give it with -seal-setting=current_key=VALUE");
    second.leaves_nothing(&[&join, &static_seal("cd")[2]], "another key");
    assert_eq!(second.json(&[&join, &seal[2]])["state"], "standby");

    let address = format!("-join-address={}", cluster.first.address);
    third.leaves_nothing(&[&words(&static_seal("cd"))[..], &[&address]].concat(), "another key");
    assert_eq!(third.json(&[&words(&seal)[..], &[&address]].concat())["state"], "standby");
    for (path, (content, _)) in cluster.first.files().into_iter().chain(third.files()) {
        assert_eq!(
            content.contains(&"ab".repeat(32)),
            path.ends_with("strongroom.hcl"),
            "{path:?}"
        );
    }
    cluster.first.kill_server();
    cluster.expect_secret(&third);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pair_shares_postgresql_and_a_lock_in_etcd() {
    let database = Store::start(StoreKind::Postgresql).await;
    let etcd = Store::start(StoreKind::Etcd).await;
    let url = setting_flags("storage-setting", &database.stanza("storage"));
    let mut flags = setting_flags("ha-storage-setting", &etcd.stanza("ha_storage"));
    flags.extend(
        ["-pair=shared", "-storage=postgresql", "-ha-storage=etcd", &url[0]].map(str::to_owned),
    );
    let cluster = Cluster::found(&words(&flags));
    cluster.write_secret();

    let second = Machine::new();
    second.leaves_nothing(&[&words(&flags)[..], &["-first"]].concat(), "already has a cluster");
    second.leaves_nothing(&[&cluster.join_flag(), "-witness"], "witness");
    let joined = second.json(&[&cluster.join_flag(), &url[0], &cluster.unseal_flag()]);
    assert_eq!(joined["state"], "standby");

    let first_name = cluster.keys["node_name"].as_str().unwrap();
    let second_name = joined["node_name"].as_str().unwrap();
    for (command, name) in [
        (&["operator", "members"][..], first_name),
        (&["operator", "peer", "list", "-nodes"], first_name),
        (&["operator", "peer", "list"], second_name),
    ] {
        let table = cluster.run(&cluster.first, command);
        assert!(table.lines().any(|row| row.ends_with(&format!(" {name}"))), "{name}\n{table}");
    }

    cluster.run(&cluster.first, &["operator", "step-down"]);
    cluster.expect_secret(&second);
    for node in [&cluster.first, &second] {
        let config = std::fs::read_to_string(node.dir.join("strongroom.hcl")).unwrap();
        let is_set = |line: &str| line.starts_with("ha_lock_ttl") && line.ends_with("= \"3s\"");
        assert!(config.lines().any(is_set), "{config}");
    }
}

#[test]
fn a_single_node_gets_no_credential_and_encrypts_its_keys() {
    let first = Machine::new();
    let gpg = |arguments: &[&str]| {
        let mut gpg = first.command("gpg".as_ref());
        gpg.args(["--batch", "--pinentry-mode=loopback", "--passphrase=", "--homedir"]);
        let output = gpg.arg(first.home()).args(arguments).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        text(&output.stdout)
    };
    gpg(&["--quick-generate-key", "holder", "future-default", "default", "1d"]);
    gpg(&["--output=holder.gpg", "--export", "holder"]);
    let flags =
        ["-first", "-storage=file", "-pgp-keys=holder.gpg", "-root-token-pgp-key=holder.gpg"];
    let printed = first.json(&flags);
    assert_eq!(printed["peer_credential"], Value::Null);
    let decrypt = |message: &Value| {
        let message = BASE64_STANDARD.decode(message.as_str().unwrap()).unwrap();
        fs::write(first.home().join("message"), message).unwrap();
        gpg(&["--decrypt", "message"])
    };
    let keys = json!({ "keys": [decrypt(&printed["keys"][0])], "root_token": decrypt(&printed["root_token"]) });
    let cluster = Cluster { first, keys };
    cluster.first.kill_server();
    cluster.first.json(&[&cluster.unseal_flag()]);
    cluster.write_secret();
}

#[test]
fn certificates_come_from_pem_and_pkcs12_files() {
    let (first, second) = (Machine::new(), Machine::new());
    issue(first.home(), 1);
    let pem = ["-first", "-tls-cert-file=cert.pem", "-tls-key-file=key.pem"];
    first.leaves_nothing(&pem, "authority");
    let pem = [&pem[..], &["-tls-ca-file=cert.pem"]].concat();
    first.leaves_nothing(
        &[&pem[..], &["-tls-name=other.example.com"]].concat(),
        "other.example.com",
    );
    let cluster = Cluster::found_on(first, &[&pem[..], &[&format!("-tls-name={NAME}")]].concat());
    cluster.write_secret();

    let mut openssl = Command::new("openssl");
    openssl.args([
        "pkcs12",
        "-export",
        "-passout",
        "pass:a \"b",
        "-in",
        "cert.pem",
        "-inkey",
        "key.pem",
    ]);
    openssl.arg("-out").arg(second.home().join("cert.pfx")).current_dir(cluster.first.home());
    assert!(openssl.status().unwrap().success());
    let (join, unseal) = (cluster.join_flag(), cluster.unseal_flag());
    let pkcs12 = [&join, &unseal, "-tls-pkcs12-file=cert.pfx", "-tls-ca-file=ca.pem"];
    fs::copy(cluster.first.dir.join("ca.pem"), second.home().join("ca.pem")).unwrap();
    second.leaves_nothing(&pkcs12, "password");
    second.json(&[&pkcs12[..], &["-tls-pkcs12-password=a \"b"]].concat());
    cluster.expect_secret(&second);
}

#[tokio::test(flavor = "multi_thread")]
async fn seal_and_certificate_come_from_azure_key_vault() {
    let (azure, mut first, mut second) = (Kms::azure().await, Machine::new(), Machine::new());
    issue(first.home(), 1);
    let read = |name| fs::read_to_string(first.home().join(name)).unwrap();
    let secret = json!({"value": read("key.pem") + &read("cert.pem"), "contentType": "application/x-pem-file"});
    azure.change("PUT", &json!({"secrets": {"web": [secret]}}));
    first.variables.clone_from(&azure.variables);
    second.variables.clone_from(&azure.variables);
    let mut flags = setting_flags("seal-setting", &azure.stanza(""));
    flags.extend(setting_flags("tls-setting", azure.trust_setting()));
    flags.push(
        "-tls-setting=certificate_id=https://vault-kv-0000.vault.azure.net/secrets/web".into(),
    );
    flags.extend(["-seal=azurekeyvault", "-tls-ca-file=cert.pem"].map(str::to_owned));
    let cluster = Cluster::found_on(first, &words(&flags));
    cluster.write_secret();
    assert_eq!(second.json(&[&cluster.join_flag()])["state"], "standby");
    cluster.expect_secret(&second);
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn a_plugin_is_offered_as_storage() {
    let first = Machine::new();
    let component = repository().join("tests/components/storage-rust-mem.wasm");
    fs::copy(component, first.home().join("storage.wasm")).unwrap();
    let offered =
        first.wizard(&["-first", "-plugin-directory=.", "-storage=none"]).output().unwrap();
    let offered = text(&offered.stderr);
    let storage = format!("-storage={}", offered.trim_end().rsplit(' ').next().unwrap());
    let cluster = Cluster::found_on(first, &["-plugin-directory=.", &storage]);
    cluster.write_secret();
    assert!(cluster.first.files().values().any(|(content, _)| content.contains("storage.wasm")));
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn a_plugin_that_declares_a_directory_gets_that_of_the_node() {
    // Under another name, the library of `file` inherits nothing from the bundled backend.
    let mut library = fs::read(testkit::native::storage_file()).unwrap();
    let name = br#"{"name":"file""#;
    while let Some(at) = library.windows(name.len()).position(|it| it == name) {
        library.splice(at..at + name.len(), *br#"{"name":"disk""#);
    }
    let first = Machine::new();
    fs::write(first.home().join("disk.so"), library).unwrap();

    let cluster = Cluster::found_on(first, &["-plugin-directory=.", "-storage=disk"]);
    cluster.write_secret();
    assert_eq!(cluster.first.json(&[])["state"], "active");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_joins_a_cluster_that_was_configured_by_hand() {
    let folder = TempDir::new().unwrap();
    issue(folder.path(), 1);
    let server = TestServer::secured_with_listener(folder, RAFT, &cluster_listener()).await;
    let keys = server.client(None).init(&InitRequest::shamir(1, 1)).await.unwrap();
    server.unseal(&keys).await;
    let root = server.client(Some(&keys.root_token));
    let autopilot = json!({ "server_stabilization_time": "1s" });
    root.write("sys/storage/raft/autopilot/configuration", &autopilot).await.unwrap();
    let created = root.write("sys/peers/credentials", &json!({})).await.unwrap();
    let join = format!("-join={}", created.data().unwrap()["peer_credential"].as_str().unwrap());

    let node = Machine::new();
    node.leaves_nothing(&[&join, "-tls=own"], "give one of: pem");
    issue(node.home(), 2);
    let printed =
        format!("Unseal Key 1: {}\r\n\r\nInitial Root Token: s.a\r\n", keys.keys_base64[0]);
    fs::write(node.home().join("keys"), printed).unwrap();
    let files = ["-tls-cert-file=cert.pem", "-tls-key-file=key.pem", "-tls-ca-file=cert.pem"];
    let joined = node.json(&[&files[..], &[&join, "-unseal-keys-file=keys"]].concat());
    assert_eq!(joined["state"], "standby");
}
