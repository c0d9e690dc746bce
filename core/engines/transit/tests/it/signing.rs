//! Signatures, HMACs, hashes, random bytes and certificates.

use sdk::testing::Kit;
use serde_json::{Value, json};

use crate::{b64, kit, refused};

mod certificates;
mod vault;

async fn kit_with(keys: &[&str]) -> Kit {
    let mut kit = kit();
    for kind in keys {
        kit.write(&format!("keys/{kind}"), json!({ "type": kind })).await.unwrap();
    }
    kit
}

/// Returns the parameters with further ones.
fn with(parameters: &Value, further: Value) -> Value {
    let mut all = parameters.as_object().unwrap().clone();
    all.extend(further.as_object().unwrap().clone());
    all.into()
}

pub(crate) async fn assert_refused(kit: &mut Kit, path: &str, parameters: Value, cause: &str) {
    let text = refused(kit, path, parameters).await;
    assert!(text.contains(cause), "{path}: {text:?} lacks {cause:?}");
}

#[tokio::test]
async fn signatures_and_hmacs_follow_the_limits_of_versions() {
    let mut kit = kit_with(&["ecdsa-p256"]).await;
    kit.write("keys/ecdsa-p256/rotate", json!({})).await.unwrap();
    let (input, mut old) = (json!({ "input": b64("text") }), Vec::new());
    let first = with(&input, json!({ "key_version": 1 }));
    let operations = [("sign/ecdsa-p256", "signature"), ("hmac/ecdsa-p256", "hmac")];
    for (path, field) in operations {
        let latest = kit.write(path, input.clone()).await.unwrap();
        let text = latest[field].as_str().unwrap();
        assert!(text.starts_with("vault:v2:"), "{text}");
        let relabeled = with(&input, json!({ field: text.replace(":v2:", ":v1:") }));
        assert_eq!(kit.write("verify/ecdsa-p256", relabeled).await.unwrap()["valid"], false);
        let made = kit.write(path, first.clone()).await.unwrap();
        let check = with(&input, json!({ field: made[field] }));
        assert_eq!(kit.write("verify/ecdsa-p256", check.clone()).await.unwrap()["valid"], true);
        old.push(check);
    }
    kit.write("keys/ecdsa-p256/config", json!({ "min_encryption_version": 2 })).await.unwrap();
    for (path, _) in operations {
        assert_refused(&mut kit, path, first.clone(), "minimum encryption key version").await;
    }
    assert_refused(&mut kit, "keys/ecdsa-p256/csr", json!({ "version": 1 }), "minimum").await;
    kit.write("keys/ecdsa-p256/config", json!({ "min_decryption_version": 2 })).await.unwrap();
    for check in old {
        assert_refused(&mut kit, "verify/ecdsa-p256", check, "too old").await;
    }
}

#[tokio::test]
async fn a_shortened_hmac_is_not_valid() {
    let mut kit = kit_with(&["aes256-gcm96"]).await;
    let made = kit.write("hmac/aes256-gcm96", json!({ "input": "" })).await.unwrap();
    let hmac = made["hmac"].as_str().unwrap();
    for (text, is_valid) in [(hmac, true), (&hmac[..9 + 40], false), ("vault:v1:", false)] {
        let result = kit.write("verify/aes256-gcm96", json!({ "hmac": text })).await.unwrap();
        assert_eq!(result, json!({ "valid": is_valid }));
    }
}

#[tokio::test]
async fn wrong_parameters_are_refused_with_their_cause() {
    let mut kit = kit_with(&["rsa-2048", "ecdsa-p256", "ed25519", "aes256-gcm96"]).await;
    let raw = json!({ "hash_algorithm": "none", "prehashed": true });
    let raw = with(&raw, json!({ "signature_algorithm": "pkcs1v15" }));
    let mixed = json!({ "batch_input": [{ "signature": "a" }, { "hmac": "b" }] });
    let rsa_batch = json!({ "batch_input": vec![json!({}); 8000] });
    for (path, parameters, cause) in [
        ("sign/missing", json!({}), "signing key not found"),
        ("sign/aes256-gcm96", json!({}), "does not support signing"),
        ("sign/ed25519", json!({ "input": "!" }), "unable to decode input as base64"),
        ("sign/ed25519", json!({ "context": "!" }), "failed to base64-decode context"),
        ("sign/ed25519", json!({ "prehashed": true }), "prehashed must be false"),
        ("sign/ed25519", json!({ "signature_context": "YQ==" }), "must be empty"),
        ("sign/ed25519", json!({ "key_version": 2 }), "higher than the latest"),
        ("sign/ed25519", json!({ "batch_input": [] }), "missing batch input"),
        ("sign/ecdsa-p256/md5", json!({}), "invalid hash algorithm \"md5\""),
        ("sign/ecdsa-p256", json!({ "marshaling_algorithm": "x" }), "invalid marshaling type"),
        ("sign/ecdsa-p256", json!({ "prehashed": true, "input": "" }), "32 bytes, not 0"),
        ("sign/rsa-2048", json!({ "prehashed": true }), "32 bytes, not 4"),
        ("sign/rsa-2048", json!({ "signature_algorithm": "x" }), "use pss or pkcs1v15"),
        ("sign/rsa-2048", json!({ "salt_length": -2 }), "salt_length \"-2\" is invalid"),
        ("sign/rsa-2048", json!({ "salt_length": 223 }), "at most 222 bytes"),
        ("sign/rsa-2048", json!({ "hash_algorithm": "none" }), "requires both prehashed=true"),
        ("sign/rsa-2048", raw, "must be a DigestInfo"),
        ("sign/rsa-2048", rsa_batch, "split the batch"),
        ("sign/rsa-2048/sha1", json!({}), "do not support the hash algorithm sha1"),
        ("verify/rsa-2048/sha1", json!({ "signature": "vault:v1:AAAA" }), "do not support"),
        ("verify/ecdsa-p256", json!({}), "neither a 'signature' nor an 'hmac'"),
        ("verify/ecdsa-p256", json!({ "cmac": "vault:v1:AAAA" }), "cmac is not supported"),
        ("verify/ecdsa-p256", json!({ "signature": "AAAA" }), "no prefix"),
        ("verify/ecdsa-p256", json!({ "signature": "vault:v1:!" }), "invalid base64 signature"),
        ("verify/ecdsa-p256", json!({ "signature": "vault:v1:AAAA" }), "signature is invalid"),
        ("verify/ecdsa-p256", json!({ "hmac": "vault:v2:AAAA" }), "version is too new"),
        ("verify/ecdsa-p256", mixed, "must all provide"),
        ("hmac/ed25519/none", json!({}), "invalid hash algorithm"),
        ("hash", json!({ "input": null }), "input missing"),
        ("random/all/all", json!({ "input": null }), "not a number"),
        ("random/0", json!({ "input": null }), "cannot be less than 1"),
        ("random/16", json!({ "input": null, "bytes": 3 }), "differs from the number in the path"),
    ] {
        let parameters = with(&json!({ "input": b64("text") }), parameters);
        assert_refused(&mut kit, path, parameters, cause).await;
    }
}

#[tokio::test]
async fn a_large_batch_keeps_its_order() {
    let mut kit = kit_with(&["ed25519"]).await;
    let item = |number: usize| json!({ "input": b64(number.to_string()), "reference": number });
    let batch = json!({ "batch_input": (0..100).map(item).collect::<Vec<_>>() });
    let signed = kit.write("sign/ed25519", batch).await.unwrap();
    // Each third item gets the signature of the first.
    let check = |number: usize| {
        let result = &signed["batch_results"][if number.is_multiple_of(3) { 0 } else { number }];
        with(&item(number), json!({ "signature": result["signature"] }))
    };
    let batch = json!({ "batch_input": (0..100).map(check).collect::<Vec<_>>() });
    let expected = (0..100_usize).map(|number| {
        json!({ "valid": number == 0 || !number.is_multiple_of(3), "reference": number.to_string() })
    });
    let verified = kit.write("verify/ed25519", batch).await.unwrap();
    assert_eq!(verified["batch_results"], expected.collect::<Value>());
}

#[tokio::test]
async fn hashes_and_random_bytes_need_no_key() {
    let mut kit = kit();
    let hash = kit.write("hash/sha2-224", json!({ "input": b64("abc") })).await.unwrap();
    assert_eq!(hash["sum"], "23097d223405d8228642a477bda255b32aadbce4bda0b3f7e36c9da7");
    let body = json!({ "input": b64("abc"), "algorithm": "sha2-224", "urlalgorithm": "" });
    assert_eq!(kit.write("hash", body).await.unwrap(), hash);
    let first = kit.write("random/all/16", json!({ "format": "hex" })).await.unwrap();
    assert_eq!(first["random_bytes"].as_str().unwrap().len(), 32);
    for path in ["random", "random/platform", "random/all"] {
        let body = json!({ "source": "platform", "bytes": 3, "urlbytes": "" });
        assert_eq!(kit.write(path, body).await.unwrap()["random_bytes"].as_str().unwrap().len(), 4);
    }
    assert_ne!(kit.write("random/16", json!({ "format": "hex" })).await.unwrap(), first);
}
