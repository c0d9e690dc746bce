//! Moves keys between this engine and a live Vault in both directions, and uses them on both sides.

use sdk::testing::Kit;
use serde_json::{Value, json};
use testkit::{http, vault::Vault};

use crate::support::{b64, kit, open, pack, unpack};

const SIDES: [(Side, Side); 2] = [(Side::Ours, Side::Vault), (Side::Vault, Side::Ours)];

#[derive(Clone, Copy, Debug)]
enum Side {
    Ours,
    Vault,
}

struct Both {
    kit: Kit,
    vault: Vault,
}

impl Both {
    fn start() -> Self {
        Self { kit: kit(), vault: Vault::with_transit("") }
    }

    async fn write(&mut self, side: Side, path: &str, body: &Value) -> Value {
        println!("{side:?}: {path}");
        match side {
            Side::Ours => self.kit.write(path, body.clone()).await.expect(path),
            Side::Vault => self.vault.write(&format!("transit/{path}"), body)["data"].clone(),
        }
    }

    /// Returns the data of a read, or null if it fails.
    async fn read(&mut self, side: Side, path: &str) -> Value {
        let (line, token) = (format!("GET /v1/transit/{path}"), self.vault.root_token());
        match side {
            Side::Ours => self.kit.read(path).await.unwrap_or_default(),
            Side::Vault => {
                http::call(self.vault.address(), &line, token, &json!({})).unwrap().1["data"]
                    .clone()
            }
        }
    }

    async fn copy(&mut self, (from, to): (Side, Side), name: &str) {
        let mut backup = self.read(from, &format!("backup/{name}")).await;
        backup["force"] = true.into();
        self.write(to, "restore", &backup).await;
    }

    /// Checks that each side accepts what the other has made with a key.
    async fn check_use(&mut self, name: &str, options: &Value) {
        let key = self.read(Side::Vault, &format!("keys/{name}")).await;
        let mut operations = vec![("hmac", "verify", "hmac")];
        if key["supports_encryption"] == true {
            operations.push(("encrypt", "decrypt", "ciphertext"));
        }
        if key["supports_signing"] == true {
            operations.push(("sign", "verify", "signature"));
        }
        for (make, check, field) in operations {
            let mut made = Vec::new();
            for (from, to) in SIDES {
                let mut body = if make == "hmac" { json!({}) } else { options.clone() };
                if make == "sign" {
                    body.as_object_mut().unwrap().remove("padding_scheme");
                }
                body[if make == "encrypt" { "plaintext" } else { "input" }] = b64("text").into();
                made.push(self.write(from, &format!("{make}/{name}"), &body).await[field].clone());
                body.as_object_mut().unwrap().remove("plaintext");
                body[field] = made.last().unwrap().clone();
                let data = self.write(to, &format!("{check}/{name}"), &body).await;
                assert!(data["valid"] == true || data["plaintext"] == b64("text"), "{name} {make}");
            }
            assert!(key["convergent_encryption"] != true || made[0] == made[1], "{name}: {made:?}");
        }
    }

    /// Checks that both sides describe and export a key in the same way.
    async fn check_reads(&mut self, name: &str) {
        let parts = ["encryption-key", "signing-key", "hmac-key", "public-key"];
        let paths = parts.map(|part| format!("export/{part}/{name}"));
        for path in paths.into_iter().chain([format!("keys/{name}")]) {
            let ours = comparable(self.read(Side::Ours, &path).await);
            assert_eq!(ours, comparable(self.read(Side::Vault, &path).await), "{path}");
        }
    }
}

/// Removes the members that differ on purpose, and writes times in one time zone.
fn comparable(mut value: Value) -> Value {
    if let Value::Object(members) = &mut value {
        for name in ["soft_deleted", "hybrid_public_key", "backup_info", "restore_info"] {
            members.remove(name);
        }
        members.values_mut().for_each(|member| *member = comparable(member.take()));
    }
    let time = value.as_str().and_then(|text| text.parse::<jiff::Timestamp>().ok());
    time.map_or(value, |time| time.to_string().into())
}

fn settings_and_options() -> Vec<(Value, Value)> {
    let (context, data) = (b64("tenant ".repeat(300)), b64("row"));
    let mut all = vec![
        (json!({"type": "hmac", "key_size": 48, "auto_rotate_period": "87600h"}), json!({})),
        (json!({"type": "ed25519", "derived": true}), json!({ "context": context })),
        (json!({"type": "rsa-2048"}), json!({})),
    ];
    for kind in ["ed25519", "ecdsa-p256", "ecdsa-p384", "ecdsa-p521"] {
        all.push((json!({ "type": kind }), json!({})));
    }
    for kind in ["aes128-gcm96", "aes256-gcm96", "chacha20-poly1305"] {
        all.push((json!({ "type": kind }), json!({ "associated_data": data })));
        for convergent in [false, true] {
            let settings =
                json!({"type": kind, "derived": true, "convergent_encryption": convergent});
            let data = if convergent { "" } else { data.as_str() };
            all.push((settings, json!({"context": context, "associated_data": data})));
        }
    }
    all
}

#[tokio::test]
async fn keys_ciphertexts_and_signatures_move_in_both_directions() {
    let mut both = Both::start();
    for (number, (settings, options)) in settings_and_options().into_iter().enumerate() {
        for (from, to) in SIDES {
            let name = format!("{from:?}-{number}-{}", settings["type"].as_str().unwrap());
            both.write(from, &format!("keys/{name}"), &open(settings.clone())).await;
            both.copy((from, to), &name).await;
            both.check_use(&name, &options).await;
            both.check_reads(&name).await;
            if settings["type"] == "rsa-2048" {
                both.check_use(&name, &json!({"padding_scheme": "pkcs1v15"})).await;
            }
        }
    }
    for sides in SIDES {
        old_versions_survive(&mut both, sides).await;
    }
    early_schemes_work(&mut both).await;
    convergent_ciphertexts_with_associated_data_open(&mut both).await;
}

async fn convergent_ciphertexts_with_associated_data_open(both: &mut Both) {
    let settings = json!({"derived": true, "convergent_encryption": true});
    both.write(Side::Vault, "keys/bound", &open(settings)).await;
    both.copy((Side::Vault, Side::Ours), "bound").await;

    let mut body = json!({"context": "eA==", "associated_data": "eQ==", "plaintext": "eg=="});
    let encrypted = both.write(Side::Vault, "encrypt/bound", &body).await;
    body.as_object_mut().unwrap().remove("plaintext");
    body["ciphertext"] = encrypted["ciphertext"].clone();
    assert_eq!(both.write(Side::Ours, "decrypt/bound", &body).await["plaintext"], "eg==");

    let error = both.kit.write("rewrap/bound", body).await.unwrap_err();
    assert!(error.public.contains("convergent key cannot encrypt"), "{error}");
}

async fn old_versions_survive(both: &mut Both, (from, to): (Side, Side)) {
    let (name, none) = (format!("old-{from:?}"), json!({}));
    let (key, config) = (format!("keys/{name}"), format!("keys/{name}/config"));
    let minimum = |n: u32| json!({"min_decryption_version": n, "min_encryption_version": n});
    both.write(from, &key, &open(json!({}))).await;
    for _ in 0..4 {
        both.write(from, &format!("{key}/rotate"), &none).await;
    }
    for oldest in [1, 3] {
        let body = json!({"plaintext": "eA==", "key_version": oldest});
        let encrypted = both.write(from, &format!("encrypt/{name}"), &body).await;
        both.write(from, &config, &minimum(4)).await;
        if oldest > 1 {
            both.write(from, &format!("{key}/trim"), &json!({ "min_available_version": oldest }))
                .await;
        }
        both.copy((from, to), &name).await;
        both.write(to, &format!("{key}/rotate"), &none).await;
        both.write(to, &config, &minimum(oldest)).await;
        let decrypted = both
            .write(to, &format!("decrypt/{name}"), &crate::support::ciphertext_of(&encrypted))
            .await;
        assert_eq!(decrypted["plaintext"], "eA==");
        both.copy((to, from), &name).await;
        both.check_reads(&name).await;
    }
}

/// Vault no longer creates keys with these schemes, but it still uses them.
async fn early_schemes_work(both: &mut Both) {
    both.write(Side::Vault, "keys/early", &open(json!({"derived": true}))).await;
    let document = unpack(&both.read(Side::Vault, "backup/early").await);
    for (kdf, scheme) in [(0, 0), (0, 1), (1, 2)] {
        let (mut document, name) = (document.clone(), format!("early-{scheme}"));
        document["policy"]["kdf"] = kdf.into();
        document["policy"]["convergent_encryption"] = (scheme > 0).into();
        document["policy"]["convergent_version"] = scheme.into();
        for side in [Side::Ours, Side::Vault] {
            both.write(side, &format!("restore/{name}"), &pack(&document)).await;
        }
        if scheme != 1 {
            both.check_use(&name, &json!({"context": "eA=="})).await;
        }
    }
    // Vault 2.0.1 encrypts with scheme 1, but panics when it decrypts.
    let mut body = json!({"context": "eA==", "nonce": b64([7; 12]), "plaintext": "eQ=="});
    let encrypted = both.write(Side::Vault, "encrypt/early-1", &body).await;
    assert_eq!(both.write(Side::Ours, "encrypt/early-1", &body).await, encrypted);
    (body["plaintext"], body["ciphertext"]) = (Value::Null, encrypted["ciphertext"].clone());
    assert_eq!(both.write(Side::Ours, "decrypt/early-1", &body).await["plaintext"], "eQ==");
}
