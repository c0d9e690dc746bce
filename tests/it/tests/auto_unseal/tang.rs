//! Tests of servers with the seal `tang` and real Tang servers.

use std::{fs, time::Instant};

use base64::{Engine, engine::general_purpose::STANDARD};
use client::Client;
use crypto::Aead;
use serde_json::{Value, json};
use testkit::tang::{Tang, clevis_decrypt};

use crate::support::{FILE, TestServer, mount_kv, one_recovery_key};

/// Starts and initializes a server with these seals, and stores a secret.
async fn start(stanzas: &str) -> (TestServer, Client) {
    let server = TestServer::with_config(&format!("{FILE}{stanzas}")).await;
    let keys = server.client(None).init(&one_recovery_key()).await.unwrap();
    server.active().await;

    let root = server.client(Some(&keys.root_token));
    mount_kv(&root).await;
    root.write("kv/a", &json!({ "n": 1 })).await.unwrap();
    (server, root)
}

/// Waits until the server has unsealed itself, and reads the secret.
async fn assert_serves(server: &TestServer, root: &Client) {
    server.active().await;
    assert_eq!(root.read("kv/a").await.unwrap().unwrap().data().unwrap()["n"], 1);
}

async fn restart_during_outage(server: &mut TestServer) {
    server.kill_and_restart().await;
    server.logged("auto unseal failed").await;
    assert!(server.client(None).seal_status().await.unwrap().sealed);
}

/// Returns the ID of the key that wraps the root key and the recovery key.
async fn key_id(root: &Client) -> String {
    let reply = root.read("sys/seals/tang").await.unwrap().unwrap();
    let data = reply.data().unwrap();
    assert_eq!(data["key_id"], data["recovery_key_id"]);
    data["key_id"].as_str().unwrap().to_owned()
}

async fn rewrap(root: &Client) {
    root.write("sys/seals/root-key/rewrap", &json!({})).await.unwrap();
}

async fn replace_thumbprint(server: &TestServer, old: &str, tang: &Tang) {
    let text = fs::read_to_string(server.config()).unwrap();
    fs::write(server.config(), text.replace(old, &tang.thumbprint())).unwrap();
    server.reload().await;
}

/// Returns a field of a Protocol Buffers message. It and all earlier fields must have a length.
fn protobuf_field(message: &[u8], number: u8) -> &[u8] {
    let (length, rest) = match message[1] {
        short @ ..0x80 => (usize::from(short), &message[2..]),
        low => (usize::from(low & 0x7f) | (usize::from(message[2]) << 7), &message[3..]),
    };

    let (field, later) = rest.split_at(length);
    if message[0] >> 3 == number { field } else { protobuf_field(later, number) }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_unseals_itself_and_waits_during_an_outage() {
    let tang = Tang::start();
    let (mut server, root) = start(&tang.stanza("")).await;
    server.kill_and_restart().await;
    assert_serves(&server, &root).await;

    tang.stop();
    assert_serves(&server, &root).await;
    restart_during_outage(&mut server).await;

    tang.resume();
    let back = Instant::now();
    assert_serves(&server, &root).await;
    println!("the server was active {:?} after Tang", back.elapsed());
}

#[tokio::test(flavor = "multi_thread")]
async fn clevis_recovers_the_data_key_of_the_stored_root_key() {
    let tang = Tang::start();
    let (server, _) = start(&tang.stanza("")).await;

    let file = fs::read(server.folder().join("data/core/hsm/_barrier-unseal-keys")).unwrap();
    let entry: Value = serde_json::from_slice(&file).unwrap();
    let stored = STANDARD.decode(entry["Value"].as_str().unwrap()).unwrap();

    let jwe = protobuf_field(protobuf_field(&stored, 5), 5);
    let data_key = Aead::new(&clevis_decrypt(jwe)).unwrap();
    let nonce = protobuf_field(&stored, 2).try_into().unwrap();
    let root_keys = data_key.open(nonce, b"", protobuf_field(&stored, 1)).unwrap();
    assert_eq!(serde_json::from_slice::<Vec<String>>(&root_keys).unwrap().len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_steps_of_a_rotation_free_the_old_keys() {
    let tang = Tang::start();
    let thumbprint = tang.thumbprint();
    let (mut server, root) = start(&tang.stanza("")).await;
    let first = key_id(&root).await;

    // A restart with the old thumbprint moves the root key to the new exchange key.
    tang.rotate();
    server.restart().await;
    assert_serves(&server, &root).await;
    let is_moved = async |_: &Client| {
        let reply = root.read("sys/seals/tang").await.unwrap().unwrap();
        ["key_id", "recovery_key_id"].iter().all(|name| reply.data().unwrap()[name] != first)
    };
    server.until("wrap its keys again", is_moved).await;

    tang.rotate();
    replace_thumbprint(&server, &thumbprint, &tang).await;
    rewrap(&root).await;
    assert!(tang.keys().join(format!("{}.jwk", key_id(&root).await)).exists());

    tang.delete_hidden_keys();
    server.kill_and_restart().await;
    assert_serves(&server, &root).await;
    rewrap(&root).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unsealed_server_survives_the_loss_of_all_keys() {
    let tang = Tang::start();
    let thumbprint = tang.thumbprint();
    let (mut server, root) = start(&tang.stanza("")).await;
    let first = key_id(&root).await;

    tang.rotate();
    tang.delete_hidden_keys();
    let error = root.write("sys/seals/root-key/rewrap", &json!({})).await.unwrap_err();
    assert!(error.to_string().contains("has no signing key"), "{error}");
    assert_eq!(key_id(&root).await, first);

    replace_thumbprint(&server, &thumbprint, &tang).await;
    rewrap(&root).await;
    server.kill_and_restart().await;
    assert_serves(&server, &root).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_thumbprint_prevents_the_initialization() {
    let (tang, other) = (Tang::start(), Tang::start());
    let stanza = tang.stanza("").replace(&tang.thumbprint(), &other.thumbprint());
    let server = TestServer::with_config(&format!("{FILE}{stanza}")).await;

    let client = server.client(None);
    assert!(client.init(&one_recovery_key()).await.is_err());
    server.logged("has no signing key").await;
    assert!(!client.seal_status().await.unwrap().initialized);
}

#[tokio::test(flavor = "multi_thread")]
async fn either_of_two_tang_servers_unseals() {
    let (attic, cellar) = (Tang::start(), Tang::start());
    let stanzas = attic.stanza("name = \"attic\"\npriority = 1")
        + &cellar.stanza("name = \"cellar\"\npriority = 2");
    let (mut server, root) = start(&stanzas).await;
    server.has_seals(&root, &["attic", "cellar"]).await;

    attic.stop();
    server.kill_and_restart().await;
    assert_serves(&server, &root).await;

    cellar.stop();
    restart_during_outage(&mut server).await;
    attic.resume();
    assert_serves(&server, &root).await;
}
