//! Tests that the stores of earlier releases open with all their content.

use std::fs;

use serde_json::{Value, json};

use super::{
    content::{assert_intact, assert_same_responses, assert_usable},
    databases::{etcd_put, mysql_load, postgresql_load},
    fixture::{FORCE, Fixture, restore},
};
use crate::{
    cluster::store::{Store, StoreKind},
    dynamodb::Dynamodb,
    support::{RAFT, TestServer, cluster_listener},
};

/// Settings with which the fixtures were written.
pub(super) const SETTINGS: &str =
    "max_lease_ttl = \"876000h\"\nunsafe_allow_api_audit_creation = true\n";

/// Starts a server with these stanzas and the seals of the fixture, and checks its content.
pub(super) async fn check(fixture: &Fixture, stanzas: &str) {
    let config = format!("{SETTINGS}{stanzas}{}", fixture.texts("seals").concat());
    let server = TestServer::with_listener(&config, &cluster_listener()).await;
    check_server(fixture, server).await;
}

/// Unseals a server and checks its content, also after the server has written to the store itself.
async fn check_server(fixture: &Fixture, mut server: TestServer) {
    fixture.unseal(&server).await;
    assert_same_responses(fixture, &server).await;
    assert_intact(&server.client(Some(fixture.token("root")))).await;
    server.restart().await;
    fixture.unseal(&server).await;
    assert_same_responses(fixture, &server).await;
    assert_usable(fixture, &server).await;
}

async fn check_file(name: &str) {
    let fixture = Fixture::new(name);
    check(&fixture, &fixture.file_stanza()).await;
}

#[tokio::test]
async fn a_file_storage_of_ae5593b_opens() {
    check_file("ae5593b/file.tar.gz").await;
}

#[tokio::test]
async fn a_static_seal_of_ae5593b_opens() {
    check_file("ae5593b/static.tar.gz").await;
}

#[tokio::test]
async fn a_file_storage_of_7ac64174_opens() {
    check_file("7ac64174/file.tar.gz").await;
}

#[tokio::test]
async fn the_rollback_of_12fd728e_is_still_reported() {
    let fixture = Fixture::new("12fd728e/rollback.tar.gz");
    let config = format!("{SETTINGS}{}{}", fixture.file_stanza(), fixture.texts("seals").concat());
    let server = TestServer::with_listener(&config, &cluster_listener()).await;
    server.logged("the storage has returned to an earlier state").await;
    check_server(&fixture, server).await;
}

#[tokio::test]
async fn several_seals_of_7ac64174_open() {
    check_file("7ac64174/seals.tar.gz").await;
}

#[tokio::test]
async fn each_seal_of_7ac64174_opens_alone() {
    for seal in [Some(0), Some(1), None] {
        let fixture = Fixture::new("7ac64174/seals.tar.gz");
        let stanza = seal.map_or("", |number| fixture.texts("seals")[number]);
        let config = format!("{SETTINGS}{}{stanza}", fixture.file_stanza());
        let server = TestServer::with_config(&config).await;
        if seal.is_none() {
            let key = json!({"key": fixture.facts["emergency_key"], "seal": "emergency"});
            server.client(None).write("sys/unseal", &key).await.unwrap();
        }
        server.active().await;
        assert_usable(&fixture, &server).await;
    }
}

#[tokio::test]
async fn recovery_keys_of_earlier_releases_unseal() {
    for name in ["ae5593b/static.tar.gz", "7ac64174/seals.tar.gz"] {
        let fixture = Fixture::new(name);
        let config = format!("{SETTINGS}{}{}", fixture.file_stanza(), fixture.texts("seals")[0]);
        let server = TestServer::with_config(&config).await;
        server.active().await;
        let root = server.client(Some(fixture.token("root")));
        root.write("sys/seal", &json!({})).await.unwrap();
        for key in fixture.texts("keys") {
            assert!(root.seal_status().await.unwrap().sealed);
            root.unseal(key).await.unwrap();
        }
        assert!(!root.seal_status().await.unwrap().sealed, "{name}");
    }
}

#[tokio::test]
async fn a_raft_folder_of_7ac64174_opens() {
    let fixture = Fixture::new("7ac64174/raft.tar.gz");
    let path = fixture.path("data");
    check(&fixture, &format!("storage \"raft\" {{ path = {path:?} node_id = \"golden\" }}\n"))
        .await;
}

#[tokio::test]
async fn a_snapshot_of_7ac64174_is_restored() {
    let fixture = Fixture::new("7ac64174/raft.tar.gz");
    let config = format!("{SETTINGS}{RAFT}");
    let (server, root, _) = TestServer::unsealed_with_listener(&config, &cluster_listener()).await;
    restore(&root, FORCE, &fixture.path("raft.snap")).await.check().unwrap();
    fixture.unseal(&server).await;
    // Now the server has the seal of the snapshot, and can verify its encrypted checksums.
    let root = server.client(Some(fixture.token("root")));
    restore(&root, "sys/storage/raft/snapshot", &fixture.path("raft.snap")).await.check().unwrap();
    check_server(&fixture, server).await;
}

#[tokio::test]
async fn etcd_entries_of_7ac64174_open() {
    let (fixture, etcd) =
        (Fixture::new("7ac64174/etcd.tar.gz"), Store::start(StoreKind::Etcd).await);
    let entries = fs::read(fixture.path("etcd.json")).unwrap();
    for entry in serde_json::from_slice::<Vec<Value>>(&entries).unwrap() {
        etcd_put(&etcd, &entry);
    }
    check(&fixture, &etcd.stanza("storage")).await;
}

#[tokio::test]
async fn postgresql_tables_of_7ac64174_open() {
    let fixture = Fixture::new("7ac64174/postgresql.tar.gz");
    let database = Store::start(StoreKind::Postgresql).await;
    postgresql_load(&database, &fixture.path("dump.sql"));
    check(&fixture, &database.stanza("storage")).await;
}

#[tokio::test]
async fn mysql_tables_of_cf7404ca_open() {
    let fixture = Fixture::new("cf7404ca/mysql.tar.gz");
    let database = Store::start(StoreKind::Mysql).await;
    mysql_load(&database, &fixture.path("dump.sql"));
    check(&fixture, &database.stanza("storage")).await;
}

#[tokio::test]
async fn dynamodb_items_of_451db2b5_open() {
    let (fixture, dynamodb) = (Fixture::new("451db2b5/dynamodb.tar.gz"), Dynamodb::start());
    let items = fs::read(fixture.path("items.json")).unwrap();
    dynamodb.load(&serde_json::from_slice::<Vec<Value>>(&items).unwrap());
    check(&fixture, &dynamodb.stanza()).await;
}

/// Checks the stored token and new logins in the namespace with the path prefix `at`.
async fn check_logins(fixture: &Fixture, server: &TestServer, at: &str) {
    let anonymous = server.client(None);
    let mut tokens = vec![fixture.token(&format!("{at}ada")).to_owned()];
    for (path, credentials) in [
        ("userpass/login/ada", json!({"password": "golden"})),
        ("approle/login", json!({"role_id": "app", "secret_id": "golden"})),
    ] {
        let reply = anonymous.write(&format!("{at}auth/{path}"), &credentials).await.unwrap();
        tokens.push(reply.member("auth").unwrap()["client_token"].as_str().unwrap().to_owned());
    }
    for token in tokens {
        let secret = server.client(Some(&token)).read(&format!("{at}shop/app")).await.unwrap();
        assert_eq!(secret.unwrap().data().unwrap()["n"], 1);
    }
}

#[tokio::test]
async fn a_store_that_0404d27e_has_imported_opens_with_the_tokens_of_vault() {
    let fixture = Fixture::new("0404d27e/imported.tar.gz");
    assert!(
        fixture.token("child").starts_with("hvs.") && fixture.token("batch").starts_with("hvb.")
    );
    let config = format!("{SETTINGS}{}", fixture.file_stanza());
    let server = TestServer::with_listener(&config, &cluster_listener()).await;
    fixture.unseal(&server).await;
    assert_same_responses(&fixture, &server).await;
    assert_intact(&server.client(Some(fixture.token("root")))).await;
    check_logins(&fixture, &server, "").await;
    assert_usable(&fixture, &server).await;
}

#[tokio::test]
async fn the_logins_and_the_primary_of_8fbbb5bf_open() {
    let fixture = Fixture::new("8fbbb5bf/logins.tar.gz");
    let config = format!("{SETTINGS}{}{}", fixture.file_stanza(), fixture.texts("seals").concat());
    let server = TestServer::with_listener(&config, &cluster_listener()).await;
    fixture.unseal(&server).await;
    assert_same_responses(&fixture, &server).await;
    for at in ["", "team/"] {
        check_logins(&fixture, &server, at).await;
    }
    let status = server.client(None).read("sys/replication/status").await.unwrap().unwrap();
    for kind in ["dr", "performance"] {
        assert_eq!(status.data().unwrap()[kind]["mode"], "primary");
    }
    assert_usable(&fixture, &server).await;
}

#[tokio::test]
async fn the_engines_of_d0c6b7de_open() {
    let fixture = Fixture::new("d0c6b7de/engines.tar.gz");
    let config = format!("{SETTINGS}{}{}", fixture.file_stanza(), fixture.texts("seals").concat());
    let server = TestServer::with_listener(&config, &cluster_listener()).await;
    fixture.unseal(&server).await;
    assert_same_responses(&fixture, &server).await;
    let root = server.client(Some(fixture.token("root")));
    let code = root.read("totp/code/ada").await.unwrap().unwrap().data().unwrap()["code"].clone();
    // Each of these requests needs a stored key.
    for (path, body, field, start) in [
        ("totp/code/ada", json!({"code": code}), "valid", "true"),
        (
            "transit/decrypt/data",
            json!({"ciphertext": fixture.token("ciphertext")}),
            "plaintext",
            "Z29sZGVu",
        ),
        ("transit/sign/releases", json!({"input": "YQ=="}), "signature", "vault:v1:"),
        ("pki/issue/web", json!({"common_name": "b.example.com"}), "certificate", "-----BEGIN"),
        (
            "ssh/issue/user",
            json!({"key_type": "ed25519", "valid_principals": "ada"}),
            "signed_key",
            "ssh-",
        ),
    ] {
        let value = root.write(path, &body).await.unwrap().data().unwrap()[field].to_string();
        assert!(value.trim_matches('"').starts_with(start), "{path}: {value}");
    }
    assert_usable(&fixture, &server).await;
}

#[tokio::test]
async fn a_mount_is_recovered_from_the_snapshot_of_7ac64174() {
    let fixture = Fixture::new("7ac64174/raft.tar.gz");
    let config = format!("{SETTINGS}{}", crate::support::FILE);
    let (server, _, own) = TestServer::unsealed(&config).await;
    let file = fixture.path("raft.snap");
    crate::snapshots::run(&server, &own.root_token, &["restore", "-force", "-as-original"], &file);
    fixture.unseal(&server).await;
    let root = server.client(Some(fixture.token("root")));
    let read = async || root.read("kv2/metadata/app").await.unwrap().unwrap().json.unwrap();
    let saved = read().await;
    root.delete("sys/mounts/kv2").await.unwrap();
    crate::snapshots::run(&server, fixture.token("root"), &["recover", "-mount=kv2"], &file);
    assert_eq!(read().await["data"], saved["data"]);
}

#[tokio::test]
async fn the_interrupted_recovery_of_0c5e29fc_is_finished() {
    let fixture = Fixture::new("0c5e29fc/recovery.tar.gz");
    let server = TestServer::with_config(&format!("{SETTINGS}{}", fixture.file_stanza())).await;
    fixture.unseal(&server).await;
    let root = server.client(Some(fixture.token("root")));
    server.until("finish", async |_| root.read("kv/data/099").await.unwrap().is_some()).await;
    assert!(root.read("sys/hold").await.unwrap().unwrap().text.contains("db/ was recovered"));
    // Only the keyring opens the checksums, because the snapshot precedes a rekey.
    let arguments = ["recover", "-mount=db", "-overwrite"];
    crate::snapshots::run(&server, fixture.token("root"), &arguments, &fixture.path("a.snap"));
}
