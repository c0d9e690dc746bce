//! Tests of `backup` and `restore` that need no Vault.

use serde_json::{Value, json};

use crate::support::{b64, kit, open, pack, refused, unpack};

#[tokio::test]
async fn a_restore_replaces_a_key_only_with_force() {
    let mut kit = kit();
    kit.write("keys/a", open(json!({"type": "xchacha20-poly1305"}))).await.unwrap();
    let encrypted = kit.write("encrypt/a", json!({"plaintext": "eA=="})).await.unwrap();
    let mut backup = kit.read("backup/a").await.unwrap();
    kit.write("keys/a/rotate", json!({})).await.unwrap();
    let error = kit.write("restore", backup.clone()).await.unwrap_err();
    assert!(error.public.contains("already exists"), "{error}");
    backup["force"] = true.into();
    kit.write("restore", backup).await.unwrap();
    let key = kit.read("keys/a").await.unwrap();
    assert!(key["latest_version"] == 1 && key["restore_info"]["version"] == 1, "{key}");
    assert_eq!(
        kit.write("decrypt/a", crate::support::ciphertext_of(&encrypted)).await.unwrap()["plaintext"],
        "eA=="
    );
}

#[tokio::test]
async fn the_number_of_openbao_for_hmac_keys_is_read() {
    let mut kit = kit();
    kit.write("keys/a", open(json!({"type": "hmac", "key_size": 32}))).await.unwrap();
    let mut document = unpack(&kit.read("backup/a").await.unwrap());
    document["policy"]["type"] = 10.into();
    kit.write("restore/b", pack(&document)).await.unwrap();
    let input = json!({"input": "eA=="});
    let expected = kit.write("hmac/a", input.clone()).await.unwrap();
    assert_eq!(kit.write("hmac/b", input).await.unwrap(), expected);
}

#[tokio::test]
async fn a_damaged_backup_is_refused() {
    let mut kit = kit();
    kit.write("keys/a", open(json!({"type": "ecdsa-p256"}))).await.unwrap();
    let good = unpack(&kit.read("backup/a").await.unwrap());
    let long: Value = serde_json::from_str(&"9".repeat(5000)).unwrap();
    for (pointer, value, expected) in [
        ("/type", json!(14), "type 14 is not supported"),
        ("/type", json!(0), "no key"),
        ("/type", json!(6), "version 1"),
        ("/latest_version", json!(0), "no versions"),
        ("/latest_version", json!(u32::MAX), "version 2: it is missing"),
        ("/min_decryption_version", json!(2), "latest key version is 1"),
        ("/min_available_version", json!(u32::MAX), "no versions"),
        ("/derived", json!(true), "not supported"),
        ("/kdf", json!(2), "kdf"),
        ("/version_template", json!("x{{version}}:"), "version_template"),
        ("/keys/1/ec_d", json!(1), "version 1"),
        ("/keys/1/ec_d", json!(-1), "number of the key"),
        ("/keys/1/ec_x", long, "number of the key"),
        ("/keys/1/hmac_key", json!("canary%"), "JSON"),
    ] {
        let mut document = good.clone();
        *document["policy"].pointer_mut(pointer).unwrap() = value;
        let text = refused(&mut kit, "restore/b", pack(&document)).await;
        assert!(text.contains(expected) && !text.contains("canary"), "{pointer}: {text}");
    }
    for text in [String::new(), "%".to_owned(), b64("{}"), b64([0xff]), "A".repeat(9 << 20)] {
        assert!(refused(&mut kit, "restore/b", json!({ "backup": text })).await.contains("backup"));
    }
}
