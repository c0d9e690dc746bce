//! The import of keys, and their encrypted export.

use aws_lc_rs::key_wrap::{AES_256, AesKek, KeyWrapPadded};
use keypair::{Curve, Digest, Encryption, KeyKind, PrivateKey, PublicKey};
use sdk::testing::Kit;
use serde_json::{Value, json};
use testkit::vault::Vault;

use crate::{b64, kit, signing::assert_refused};

const SECRET: [u8; 32] = [7; 32];

/// Returns the parameter `ciphertext` for key material.
fn wrap(receiver: &PublicKey, digest: Digest, material: &[u8]) -> String {
    let (secret, mut buffer) = ([9; 32], vec![0; material.len() + 15]);
    let first = receiver.encrypt(Encryption::Oaep(digest), &secret).unwrap();
    let second = AesKek::new(&AES_256, &secret).unwrap().wrap_with_padding(material, &mut buffer);
    b64([first, second.unwrap().to_vec()].concat())
}

fn p256() -> PrivateKey {
    PrivateKey::generate(KeyKind::Ecdsa(Curve::P256)).unwrap()
}

/// This is one test, because the generation of the wrapping key can take seconds.
#[tokio::test]
async fn wrapped_keys_are_imported_and_exported() {
    let mut kit = kit();
    let early = json!({ "ciphertext": b64([0; 552]) });
    assert_refused(&mut kit, "keys/early/import", early, "read wrapping_key").await;
    let read = kit.read("wrapping_key").await.unwrap();
    assert_eq!(kit.read("wrapping_key").await.unwrap(), read);
    let receiver = PublicKey::parse(read["public_key"].as_str().unwrap().as_bytes()).unwrap();
    assert_eq!(receiver.kind(), KeyKind::Rsa(4096));

    symmetric_keys(&mut kit, &receiver).await;
    wrong_imports(&mut kit, &receiver).await;
    private_key_completes_public_key(&mut kit, &receiver).await;
    encrypted_export(&mut kit, &receiver).await;
}

async fn symmetric_keys(kit: &mut Kit, receiver: &PublicKey) {
    let ciphertext = wrap(receiver, Digest::Sha256, &SECRET);
    kit.write("keys/aes/import", json!({ "ciphertext": ciphertext, "exportable": true }))
        .await
        .unwrap();
    let ciphertext = wrap(receiver, Digest::Sha1, &[8; 32]);
    let second = json!({ "ciphertext": format!("{ciphertext}\r\n"), "hash_function": "sha1" });
    kit.write("keys/aes/import_version", second).await.unwrap();
    let exported = kit.read("export/encryption-key/aes").await.unwrap();
    assert_eq!(exported["keys"], json!({ "1": b64(SECRET), "2": b64([8; 32]) }));
    assert_refused(kit, "keys/aes/rotate", json!({}), "does not allow rotation").await;

    let ciphertext = wrap(receiver, Digest::Sha256, &[5; 50]);
    let hmac = json!({ "ciphertext": ciphertext, "type": "hmac", "allow_rotation": true });
    kit.write("keys/hmac/import", hmac).await.unwrap();
    let made = kit.write("hmac/hmac", json!({ "input": b64("text") })).await.unwrap();
    let expected = b64(Digest::Sha256.hmac(&[5; 50], b"text").unwrap());
    assert_eq!(made["hmac"], format!("vault:v1:{expected}"));
    kit.write("keys/hmac/rotate", json!({})).await.unwrap();
}

async fn wrong_imports(kit: &mut Kit, receiver: &PublicKey) {
    let secret = wrap(receiver, Digest::Sha256, &SECRET);
    let private = wrap(receiver, Digest::Sha256, &p256().to_pkcs8_der().unwrap());
    let damaged = format!("{}AAAAAAAA", &secret[..secret.len() - 8]);
    for (mut parameters, cause) in [
        (json!({ "ciphertext": "!" }), "as base64"),
        (json!({ "ciphertext": b64([0; 512]) }), "too short"),
        (json!({ "ciphertext": damaged }), "cannot be unwrapped"),
        (json!({ "ciphertext": "A".repeat(20_000) }), "send one key"),
        (json!({ "hash_function": "SHA512" }), "check hash_function"),
        (json!({ "hash_function": "MD5" }), "unknown hash function"),
        (json!({ "type": "aes128-gcm96" }), "invalid key size 32"),
        (json!({ "type": "ed25519" }), "error parsing asymmetric key"),
        (json!({ "type": "ecdsa-p384", "ciphertext": private }), "got ECDSA P-256"),
        (json!({ "type": "ecdsa-p256", "ciphertext": private, "derived": true }), "derivation"),
        (json!({ "public_key": "text" }), "exactly one of"),
        (json!({ "convergent_encryption": true }), "convergent"),
        (json!({ "auto_rotate_period": "1h" }), "allow_rotation must be set"),
    ] {
        parameters.as_object_mut().unwrap().entry("ciphertext").or_insert(json!(secret));
        assert_refused(kit, "keys/new/import", parameters, cause).await;
    }
    kit.write("keys/generated", json!({})).await.unwrap();
    for (path, cause) in [
        ("keys/aes/import", "existing key"),
        ("keys/../import", "a name must not be"),
        ("keys/a b/import", "the name of a key"),
        ("keys/new/import_version", "no key found"),
        ("keys/generated/import_version", "only be used with an imported key"),
    ] {
        assert_refused(kit, path, json!({ "ciphertext": secret }), cause).await;
    }
    let replacing = json!({ "ciphertext": secret, "version": 1 });
    assert_refused(kit, "keys/aes/import_version", replacing, "cannot be updated").await;
}

async fn private_key_completes_public_key(kit: &mut Kit, receiver: &PublicKey) {
    let (keys, path) = ([p256(), p256()], "keys/pair/import_version");
    let [first, second] = keys.each_ref().map(|key| key.public_key().to_pem());
    let wrapped = keys.map(|key| wrap(receiver, Digest::Sha256, &key.to_pkcs8_der().unwrap()));
    let parameters = json!({ "type": "ecdsa-p256", "public_key": first });
    kit.write("keys/pair/import", parameters).await.unwrap();
    kit.write(path, json!({ "public_key": second })).await.unwrap();
    let hmac = kit.write("hmac/pair", json!({ "input": "" })).await.unwrap();
    assert_refused(kit, "sign/pair", json!({}), "private part").await;

    let mismatch = json!({ "ciphertext": wrapped[1], "version": 1 });
    assert_refused(kit, path, mismatch, "key pair does not match").await;
    kit.write(path, json!({ "ciphertext": wrapped[0], "version": 1 })).await.unwrap();
    kit.write(path, json!({ "ciphertext": wrapped[1] })).await.unwrap();
    assert_eq!(kit.read("keys/pair").await.unwrap()["latest_version"], 2);
    assert_eq!(kit.write("hmac/pair", json!({ "input": "" })).await.unwrap(), hmac);
    for version in [1, 2] {
        kit.write("sign/pair", json!({ "key_version": version })).await.unwrap();
    }
}

async fn encrypted_export(kit: &mut Kit, receiver: &PublicKey) {
    let parameters = json!({ "type": "rsa-4096", "public_key": receiver.to_pem() });
    kit.write("keys/target/import", parameters).await.unwrap();
    kit.write("keys/aes/config", json!({ "min_decryption_version": 2 })).await.unwrap();
    let exported = kit.read("byok-export/target/aes").await.unwrap();
    assert_eq!(exported["keys"].as_object().unwrap().len(), 1);
    let parameters = json!({ "ciphertext": exported["keys"]["2"], "exportable": true });
    kit.write("keys/copy/import", parameters).await.unwrap();
    assert_eq!(kit.read("export/encryption-key/copy").await.unwrap()["keys"]["1"], b64([8; 32]));
    for (path, cause) in [
        ("target/hmac", "not exportable"),
        ("target/aes/1", "below minimum decryption version"),
        ("target/aes/v3", "does not exist"),
        ("target/missing", "no such source"),
        ("pair/aes", "use an RSA key"),
    ] {
        let error = kit.read(&format!("byok-export/{path}")).await.unwrap_err();
        assert!(error.public.contains(cause), "{path}: {}", error.public);
    }
}

#[tokio::test]
async fn a_public_key_verifies_and_is_checked() {
    let (mut kit, key) = (kit(), p256());
    let pem = key.public_key().to_pem();
    for (parameters, cause) in [
        (json!({ "public_key": pem }), "does not support public_key"),
        (json!({ "public_key": pem, "type": "ed25519" }), "expected ed25519"),
        (json!({ "public_key": pem, "type": "ed25519", "derived": true }), "needs its private key"),
        (json!({ "public_key": "text", "type": "ed25519" }), "no public key was found"),
    ] {
        assert_refused(&mut kit, "keys/public/import", parameters, cause).await;
    }
    let saved = format!("\u{feff}{}", pem.replace('\n', "\r\n"));
    let parameters = json!({ "public_key": saved, "type": "ecdsa-p256" });
    kit.write("keys/public/import", parameters).await.unwrap();
    let signature = b64(key.sign(keypair::Scheme::new(Digest::Sha256), b"text").unwrap());
    let check = json!({ "input": b64("text"), "signature": format!("vault:v1:{signature}") });
    assert_eq!(kit.write("verify/public", check).await.unwrap()["valid"], true);
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn keys_move_to_and_from_vault() {
    let (mut kit, vault) = (kit(), Vault::start(""));
    vault.write("sys/mounts/transit", &json!({ "type": "transit" }));
    let read = |path: &str| {
        let line = format!("GET /v1/transit/{path}");
        let reply = testkit::http::call(vault.address(), &line, vault.root_token(), &json!({}));
        reply.unwrap().1["data"].take()
    };
    let target = |key: Value| json!({ "type": "rsa-4096", "public_key": key["public_key"] });
    kit.write("keys/target/import", target(read("wrapping_key"))).await.unwrap();
    vault.write("transit/keys/target/import", &target(kit.read("wrapping_key").await.unwrap()));

    for (kind, export) in [
        ("aes128-gcm96", "encryption-key"),
        ("chacha20-poly1305", "encryption-key"),
        ("hmac", "hmac-key"),
        ("ed25519", "signing-key"),
        ("ecdsa-p521", "signing-key"),
        ("rsa-2048", "signing-key"),
    ] {
        let size = if kind == "hmac" { 45 } else { 0 };
        let parameters = json!({ "type": kind, "exportable": true, "key_size": size });
        kit.write(&format!("keys/{kind}"), parameters).await.unwrap();
        let import = |from: Value| json!({ "type": kind, "exportable": true, "ciphertext": from["keys"]["1"] });
        let sent = kit.read(&format!("byok-export/target/{kind}")).await.unwrap();
        vault.write(&format!("transit/keys/{kind}/import"), &import(sent));
        let returned = import(read(&format!("byok-export/target/{kind}")));
        kit.write(&format!("keys/{kind}-back/import"), returned).await.unwrap();

        let path = format!("export/{export}/{kind}");
        let original = kit.read(&path).await.unwrap()["keys"].take();
        assert_eq!(read(&path)["keys"], original, "{kind}");
        assert_eq!(kit.read(&format!("{path}-back")).await.unwrap()["keys"], original, "{kind}");
    }
}
