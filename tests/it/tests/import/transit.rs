//! The engine `transit` in an import: all types of keys, with their versions and settings.

use base64::{Engine as _, prelude::BASE64_STANDARD};
use serde_json::{Value, json};

use super::harness::{Api, Area, MARKER, Seen};

const CONTEXT: &str = "Y29udGV4dA==";

pub(super) struct Transit {
    /// Names of the keys.
    names: Vec<String>,
    /// Requests that check what Vault has made: path, parameters, and a field with its value.
    proofs: Vec<(String, Value, &'static str, Value)>,
    /// The ciphertext of a version that is only in the archive.
    archived: Value,
    /// The key `aes256-gcm96`, wrapped with Vault's wrapping key, and a ciphertext of that key.
    wrapped: (Value, Value),
}

fn input() -> Value {
    BASE64_STANDARD.encode(MARKER).into()
}

async fn write(api: &Api, path: &str, body: Value) -> Value {
    api.write(&format!("transit/{path}"), body).await
}

async fn encrypt(api: &Api, name: &str) -> Value {
    let body = json!({ "plaintext": input(), "context": CONTEXT });
    write(api, &format!("encrypt/{name}"), body).await["ciphertext"].clone()
}

fn decryption(ciphertext: &Value) -> Value {
    json!({ "ciphertext": ciphertext, "context": CONTEXT })
}

impl Transit {
    /// Records an HMAC of a key's latest version, and a ciphertext and a signature if it has these.
    async fn use_key(&mut self, vault: &Api, name: &str) {
        let key = vault.read(&format!("transit/keys/{name}")).await;
        let (verify, body) =
            (format!("verify/{name}"), json!({ "input": input(), "context": CONTEXT }));
        let hmac = write(vault, &format!("hmac/{name}"), json!({ "input": input() })).await;
        let check = json!({ "input": input(), "hmac": hmac["hmac"] });
        self.proofs.push((verify.clone(), check, "valid", true.into()));
        if key["supports_encryption"] == true {
            let body = decryption(&encrypt(vault, name).await);
            self.proofs.push((format!("decrypt/{name}"), body, "plaintext", input()));
        }
        if key["supports_signing"] == true {
            let mut check = body.clone();
            check["signature"] =
                write(vault, &format!("sign/{name}"), body).await["signature"].clone();
            self.proofs.push((verify, check, "valid", true.into()));
        }
    }

    /// Creates a key with this number of versions, and uses each version.
    async fn create(&mut self, vault: &Api, name: &str, parameters: Value, versions: u32) {
        write(vault, &format!("keys/{name}"), parameters).await;
        self.use_key(vault, name).await;
        for _ in 1..versions {
            write(vault, &format!("keys/{name}/rotate"), json!({})).await;
            self.use_key(vault, name).await;
        }
    }

    async fn add_types(&mut self, vault: &Api) {
        let ciphers = ["aes128-gcm96", "aes256-gcm96", "chacha20-poly1305"];
        for kind in ciphers.into_iter().chain(["ed25519", "ecdsa-p256", "ecdsa-p384", "ecdsa-p521"])
        {
            self.create(vault, kind, json!({ "type": kind, "exportable": true }), 2).await;
        }
        self.create(vault, "rsa-2048", json!({ "type": "rsa-2048", "exportable": true }), 1).await;
        let hmac = json!({ "type": "hmac", "key_size": 48, "exportable": true });
        self.create(vault, "hmac", hmac, 2).await;
        self.create(vault, "derived", json!({ "derived": true }), 2).await;
        self.create(vault, "derived-pair", json!({ "type": "ed25519", "derived": true }), 2).await;
        let convergent = json!({ "derived": true, "convergent_encryption": true });
        self.create(vault, "convergent", convergent, 2).await;
    }

    /// Adds a key with a trimmed version and an archived one, and a key from its backup.
    async fn add_history(&mut self, vault: &Api) {
        let settings = json!({ "exportable": true, "allow_plaintext_backup": true, "auto_rotate_period": "720h" });
        write(vault, "keys/old", settings).await;
        write(vault, "keys/old/rotate", json!({})).await;
        self.archived = encrypt(vault, "old").await;
        for _ in 0..2 {
            write(vault, "keys/old/rotate", json!({})).await;
        }
        let limits = json!({ "min_decryption_version": 3, "min_encryption_version": 4, "deletion_allowed": true });
        write(vault, "keys/old/config", limits).await;
        write(vault, "keys/old/trim", json!({ "min_available_version": 2 })).await;
        write(vault, "restore/restored", vault.read("transit/backup/old").await).await;
        self.use_key(vault, "old").await;
        self.use_key(vault, "restored").await;
    }

    /// Imports a public key, and keys that Vault has wrapped for its own wrapping key.
    async fn add_imports(&mut self, vault: &Api) {
        let public_key = vault.read("transit/wrapping_key").await["public_key"].clone();
        write(vault, "keys/public/import", json!({ "type": "rsa-4096", "public_key": public_key }))
            .await;
        for (kind, allow_rotation) in
            [("aes256-gcm96", true), ("hmac", false), ("ecdsa-p384", false)]
        {
            let wrapped = vault.read(&format!("transit/byok-export/public/{kind}/2")).await;
            let ciphertext = wrapped["keys"]["2"].clone();
            let body =
                json!({ "type": kind, "ciphertext": ciphertext, "allow_rotation": allow_rotation });
            let name = format!("imported-{kind}");
            write(vault, &format!("keys/{name}/import"), body).await;
            self.use_key(vault, &name).await;
            if allow_rotation {
                self.wrapped = (ciphertext, encrypt(vault, &name).await);
            }
        }
    }
}

/// Gives the latest version of the key `ecdsa-p256` a certificate.
async fn add_certificate(vault: &Api) {
    let exported = vault.read("transit/export/signing-key/ecdsa-p256/2").await;
    let key = rcgen::KeyPair::from_pem(exported["keys"]["2"].as_str().unwrap()).unwrap();
    let mut parameters = rcgen::CertificateParams::new(["example.com".to_owned()]).unwrap();
    parameters.is_ca = rcgen::IsCa::ExplicitNoCa;
    let chain = json!({ "certificate_chain": parameters.self_signed(&key).unwrap().pem() });
    write(vault, "keys/ecdsa-p256/set-certificate", chain).await;
}

/// Returns the description of a key, without the fields that only one of the servers has.
async fn describe(api: &Api, name: &str) -> Value {
    let mut key = api.read(&format!("transit/keys/{name}?context={CONTEXT}")).await;
    key.as_object_mut().unwrap().retain(|field, value| field != "soft_deleted" || *value != false);
    let versions = key.get_mut("keys").and_then(Value::as_object_mut);
    for version in
        versions.into_iter().flat_map(|it| it.values_mut()).filter_map(Value::as_object_mut)
    {
        version.remove("hybrid_public_key");
    }
    key
}

impl Area for Transit {
    async fn fill(vault: &Api) -> Self {
        vault.mount("transit", "transit").await;
        let (archived, wrapped) = Default::default();
        let mut area = Self { names: Vec::new(), proofs: Vec::new(), archived, wrapped };
        area.add_types(vault).await;
        area.add_history(vault).await;
        area.add_imports(vault).await;
        add_certificate(vault).await;
        write(vault, "config/keys", json!({ "disable_upsert": true })).await;
        write(vault, "cache-config", json!({ "size": 50 })).await;
        area.names = vault.client.list("transit/keys").await.unwrap();
        // Vault 1.19 lists the folder of its wrapping key among the keys.
        area.names.retain(|name| name != "import/");
        area
    }

    async fn observe(&self, api: &Api, seen: &Seen) {
        let mut names = api.client.list("transit/keys").await.unwrap();
        names.retain(|name| name != "import/");
        seen.add("names", names);
        for name in &self.names {
            seen.add(&format!("key {name}"), describe(api, name).await);
        }
        for path in ["config/keys", "cache-config", "wrapping_key", "export/encryption-key/old"] {
            seen.read(api, &format!("transit/{path}")).await;
        }
        for name in ["ed25519", "ecdsa-p521", "rsa-2048"] {
            seen.read(api, &format!("transit/export/signing-key/{name}")).await;
        }
        seen.read(api, "transit/export/hmac-key/hmac").await;
        seen.call(api, "GET transit/export/encryption-key/derived", Value::Null).await;
        seen.add("convergent", encrypt(api, "convergent").await);
        seen.call(api, "POST transit/decrypt/old", decryption(&self.archived)).await;
        for (path, body, field, expected) in &self.proofs {
            assert_eq!(&write(api, path, body.clone()).await[field], expected, "{path} {body}");
        }
    }

    async fn after(&self, strongroom: &Api) {
        for name in ["old", "restored"] {
            let limit = json!({ "min_decryption_version": 2 });
            write(strongroom, &format!("keys/{name}/config"), limit).await;
            let path = format!("decrypt/{name}");
            assert_eq!(
                write(strongroom, &path, decryption(&self.archived)).await["plaintext"],
                input()
            );
        }
        let (wrapped, ciphertext) = &self.wrapped;
        write(strongroom, "keys/late/import", json!({ "ciphertext": wrapped })).await;
        let decrypted = write(strongroom, "decrypt/late", decryption(ciphertext)).await;
        assert_eq!(decrypted["plaintext"], input());

        write(strongroom, "keys/imported-aes256-gcm96/rotate", json!({})).await;
        let renewed = encrypt(strongroom, "imported-aes256-gcm96").await;
        assert!(renewed.as_str().unwrap().starts_with("vault:v2:"), "{renewed}");
        assert_eq!(
            strongroom.status("POST transit/keys/imported-hmac/rotate", json!({})).await,
            400
        );
    }
}
