//! The exchange of signatures and HMACs with a running Vault that has the same keys.

use keypair::Digest;
use sdk::testing::Kit;
use serde_json::{Value, json};
use testkit::vault::Vault;

use super::with;
use crate::{b64, kit};

/// The start of a `DigestInfo` with a SHA-256 hash, from RFC 8017, section 9.2.
const SHA256_INFO: &str = "3031300d060960864801650304020105000420";

struct Servers {
    kit: Kit,
    vault: Vault,
}

impl Servers {
    /// Creates a key here, and restores its backup in Vault.
    async fn share(&mut self, name: &str, parameters: Value) {
        let flags = json!({ "exportable": true, "allow_plaintext_backup": true });
        self.kit.write(&format!("keys/{name}"), with(&parameters, flags)).await.unwrap();
        let backup = self.kit.read(&format!("backup/{name}")).await.unwrap();
        self.vault.write(&format!("transit/restore/{name}"), &backup);
    }

    /// Sends a request to both servers, and returns their data.
    async fn both(&mut self, path: &str, parameters: &Value) -> [Value; 2] {
        let theirs = self.vault.write(&format!("transit/{path}"), parameters)["data"].take();
        [self.kit.write(path, parameters.clone()).await.unwrap(), theirs]
    }

    async fn same(&mut self, path: &str, parameters: &Value) -> Value {
        let [ours, theirs] = self.both(path, parameters).await;
        assert_eq!(ours, theirs, "{path} {parameters}");
        ours
    }

    /// Checks that each server accepts the signatures of both, and only for their input.
    async fn exchange(&mut self, key: &str, parameters: Value) {
        let parameters = with(&json!({ "input": b64("text") }), parameters);
        for signed in self.both(&format!("sign/{key}"), &parameters).await {
            let path = format!("verify/{key}");
            let check = with(&parameters, json!({ "signature": signed["signature"] }));
            assert_eq!(self.same(&path, &check).await["valid"], true, "{key} {check}");
            if parameters["prehashed"] != true {
                let other = with(&check, json!({ "input": b64("other") }));
                assert_eq!(self.same(&path, &other).await["valid"], false, "{key} {other}");
            }
        }
    }
}

#[tokio::test]
async fn signatures_and_hmacs_are_interchangeable_with_vault() {
    let mut servers = Servers { kit: kit(), vault: Vault::start("") };
    servers.vault.write("sys/mounts/transit", &json!({ "type": "transit" }));
    let hash = Digest::Sha256.hash(b"text");
    for kind in ["ecdsa-p256", "ecdsa-p384", "ecdsa-p521", "rsa-2048", "ed25519"] {
        servers.share(kind, json!({ "type": kind })).await;
        servers.exchange(kind, json!({})).await;
        servers.exchange(kind, json!({ "marshaling_algorithm": "jws" })).await;
        servers.exchange(kind, json!({ "algorithm": "sha2-512" })).await;
        servers.exchange(&format!("{kind}/sha3-384"), json!({})).await;
        if kind != "ed25519" {
            servers.exchange(kind, json!({ "prehashed": true, "input": b64(&hash) })).await;
        }
    }
    servers.exchange("ecdsa-p256/sha1", json!({})).await;
    rsa_paddings(&mut servers, &hash).await;
    derived_keys(&mut servers).await;
    hmacs(&mut servers).await;
}

async fn rsa_paddings(servers: &mut Servers, hash: &[u8]) {
    let input = json!({ "input": b64("text") });
    for salt_length in [json!("hash"), json!(20)] {
        let parameters = with(&input, json!({ "salt_length": salt_length }));
        servers.exchange("rsa-2048", parameters.clone()).await;
        for signed in servers.both("sign/rsa-2048", &parameters).await {
            let check = with(&input, json!({ "signature": signed["signature"] }));
            assert_eq!(servers.same("verify/rsa-2048", &check).await["valid"], true);
            let check = with(&check, json!({ "salt_length": 21 }));
            assert_eq!(servers.same("verify/rsa-2048", &check).await["valid"], false);
        }
    }
    let pkcs1 = with(&input, json!({ "signature_algorithm": "pkcs1v15" }));
    let info = b64([hex::decode(SHA256_INFO).unwrap(), hash.to_vec()].concat());
    let raw = with(&pkcs1, json!({ "hash_algorithm": "none", "prehashed": true, "input": info }));
    let signed = servers.same("sign/rsa-2048", &pkcs1).await;
    assert_eq!(servers.same("sign/rsa-2048", &raw).await, signed);
    servers.exchange("rsa-2048", raw).await;

    let old = servers.vault.write("transit/sign/rsa-2048/sha1", &pkcs1);
    let check = with(&pkcs1, json!({ "signature": old["data"]["signature"] }));
    assert_eq!(servers.same("verify/rsa-2048/sha1", &check).await["valid"], true);
}

async fn derived_keys(servers: &mut Servers) {
    servers.share("derived", json!({ "type": "ed25519", "derived": true })).await;
    let item = json!({ "input": b64("text"), "context": b64("tenant") });
    let signed = servers.same("sign/derived", &item).await;
    let batch = json!({ "batch_input": [with(&item, json!({ "reference": "first" })), {}] });
    servers.same("sign/derived", &batch).await;

    let valid = with(&item, json!({ "signature": signed["signature"] }));
    let other = with(&valid, json!({ "context": b64("other") }));
    let batch = json!({ "batch_input": [valid, other, with(&item, json!({ "signature": "x" }))] });
    let verified = servers.same("verify/derived", &batch).await;
    assert_eq!(verified["batch_results"][0]["valid"], true);
}

async fn hmacs(servers: &mut Servers) {
    servers.share("hmac", json!({ "type": "hmac", "key_size": 200 })).await;
    let input = json!({ "input": b64("text") });
    for key in ["hmac", "ecdsa-p256"] {
        for digest in Digest::ALL {
            let parameters = with(&input, json!({ "algorithm": digest.name() }));
            let made = servers.same(&format!("hmac/{key}"), &parameters).await;
            let verified = servers.same(&format!("verify/{key}"), &with(&parameters, made)).await;
            assert_eq!(verified["valid"], true);
        }
    }
    servers.same("hmac/hmac", &json!({ "batch_input": [input, { "reference": "empty" }] })).await;
}
