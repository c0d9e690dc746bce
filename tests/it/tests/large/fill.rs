//! Fills a Raft cluster quickly: adds encrypted entries to its snapshot, and restores the snapshot.

use std::{collections::BTreeMap, time::Duration};

use base64::{Engine, engine::general_purpose::STANDARD};
use client::{ApiRequest, Client, ClientSettings, InitResult, Transfer};
use crypto::{Aead, aead::NONCE_BYTES, random};
use serde_json::{Value, json};

/// Header of an entry that the first key of the barrier has encrypted.
const HEADER: [u8; 5] = [0, 0, 0, 1, 2];

/// Entries of a storage, and the key of its barrier.
struct Store {
    entries: BTreeMap<String, Vec<u8>>,
    key: Aead,
}

/// Returns a client that waits for large responses of a debug build.
pub(crate) fn patient(client: &Client) -> Client {
    let settings =
        ClientSettings { timeout: Duration::from_secs(1800), ..client.settings().clone() };
    Client::from_settings(settings).unwrap()
}

/// Mounts KV version 1 at `large/`, and adds `count` secrets and `count` tokens. The cluster must
/// have one unseal key. The active node loads its state again afterwards.
pub(crate) async fn add_secrets_and_tokens(root: &Client, keys: &InitResult, count: usize) {
    let root = patient(root);
    root.write("sys/mounts/large", &json!({"type": "kv"})).await.unwrap();
    root.write("large/0", &json!({"k": "v"})).await.unwrap();
    let mount = root.read("sys/mounts/large").await.unwrap().unwrap();
    let folder = format!("logical/{}/kv1/", mount.data().unwrap()["uuid"].as_str().unwrap());
    let mut store = Store::download(&root, &hex::decode(&keys.keys[0]).unwrap()).await;
    let (secret, token) = (store.first(&folder), store.first("sys/token/id/"));
    let mut token: Value = serde_json::from_slice(&token).unwrap();
    for number in 0..count {
        token["accessor"] = format!("{number:024}").into();
        let id = format!("h{number:064x}");
        let accessor = json!({"accessor": token["accessor"], "token": id}).to_string();
        store.put(format!("{folder}{number}"), &secret);
        store.put(format!("sys/token/id/{id}"), token.to_string().as_bytes());
        store.put(format!("sys/token/accessor/{number:040x}"), accessor.as_bytes());
    }
    store.restore(&root).await;
}

impl Store {
    async fn download(root: &Client, unseal_key: &[u8]) -> Self {
        let file = tempfile::tempfile().unwrap();
        let request = ApiRequest::get("sys/storage/raft/snapshot");
        root.transfer(&request, Transfer::Download(&file)).await.unwrap().check().unwrap();
        let mut entries = BTreeMap::new();
        let insert = |key, value| {
            entries.insert(key, Vec::from(value));
            Ok(())
        };
        snapshot::read(&file, insert).unwrap();
        // The first field of this Protocol Buffers message is the encrypted root key.
        let blob = &entries["core/hsm/barrier-unseal-keys"];
        let stored = open(&Aead::new(unseal_key).unwrap(), "", &blob[2..][..usize::from(blob[1])]);
        let keyring = &entries["core/keyring"][HEADER.len()..];
        let keyring = open(&key_at(&stored, "/0"), "core/keyring", keyring);
        Self { key: key_at(&keyring, "/Keys/0/Value"), entries }
    }

    /// Returns the plaintext of the first entry in a folder.
    fn first(&self, folder: &str) -> Vec<u8> {
        let (key, value) = self.entries.iter().find(|(key, _)| key.starts_with(folder)).unwrap();
        open(&self.key, key, &value[HEADER.len()..])
    }

    fn put(&mut self, key: String, plaintext: &[u8]) {
        let nonce = random::nonce();
        let ciphertext = self.key.seal(nonce, key.as_bytes(), plaintext).unwrap();
        self.entries.insert(key, [&HEADER[..], &nonce, &ciphertext].concat());
    }

    async fn restore(self, root: &Client) {
        let mut writer = snapshot::Writer::new(tempfile::tempfile().unwrap(), 1, 1).unwrap();
        for (key, value) in self.entries {
            writer.add(key, value.into()).unwrap();
        }
        let file = writer.end().unwrap().finish(b"").unwrap();
        let request = ApiRequest::post("sys/storage/raft/snapshot-force", Value::Null);
        root.transfer(&request, Transfer::Upload(&file)).await.unwrap().check().unwrap();
    }
}

/// Decrypts a nonce that is followed by its ciphertext.
fn open(key: &Aead, associated: &str, encrypted: &[u8]) -> Vec<u8> {
    let (nonce, ciphertext) = encrypted.split_first_chunk::<NONCE_BYTES>().unwrap();
    key.open(*nonce, associated.as_bytes(), ciphertext).unwrap()
}

/// Returns the key that a JSON text contains in base64.
fn key_at(text: &[u8], pointer: &str) -> Aead {
    let value: Value = serde_json::from_slice(text).unwrap();
    Aead::new(&STANDARD.decode(value.pointer(pointer).unwrap().as_str().unwrap()).unwrap()).unwrap()
}
