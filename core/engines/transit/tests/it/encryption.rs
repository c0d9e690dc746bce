//! Tests of `encrypt`, `decrypt`, `rewrap` and `datakey`.

use logical::Operation;
use sdk::{Outcome, Writes};
use serde_json::{Value, json};

use crate::support::{all_refused, b64, kit, refused};

const CIPHERS: [&str; 4] =
    ["aes128-gcm96", "aes256-gcm96", "chacha20-poly1305", "xchacha20-poly1305"];

#[tokio::test]
async fn a_ciphertext_opens_only_with_its_context_and_associated_data() {
    let mut kit = kit();
    for kind in CIPHERS {
        let (encrypt, decrypt) = (format!("encrypt/{kind}"), format!("decrypt/{kind}"));
        let mut body = json!({"context": b64("a"), "associated_data": b64("row 1"), "type": kind});
        body["plaintext"] = b64("secret").into();
        let first = kit.write(&encrypt, body.clone()).await.unwrap();
        assert_ne!(first, kit.write(&encrypt, body.clone()).await.unwrap());
        assert_eq!(kit.read(&format!("keys/{kind}")).await.unwrap()["type"], kind);
        (body["plaintext"], body["type"]) = (Value::Null, Value::Null);
        body["ciphertext"] = first["ciphertext"].clone();
        assert_eq!(kit.write(&decrypt, body.clone()).await.unwrap()["plaintext"], b64("secret"));
        for field in ["context", "associated_data"] {
            let mut wrong = body.clone();
            wrong[field] = b64("b").into();
            let text = refused(&mut kit, &decrypt, wrong).await;
            assert_eq!(text, "cipher: message authentication failed");
        }
    }
}

#[tokio::test]
async fn a_convergent_key_repeats_a_ciphertext_only_for_the_same_input() {
    let mut kit = kit();
    let mut encrypt = async |plaintext: &str, context: &str| {
        let body = json!({"plaintext": b64(plaintext), "context": b64(context), "convergent_encryption": true});
        let data = kit.write("encrypt/a", body).await.unwrap();
        data["ciphertext"].as_str().unwrap().to_owned()
    };
    let first = encrypt("x", "a").await;
    assert_eq!(first, encrypt("x", "a").await);
    // The 16 characters after the prefix are the nonce.
    assert_ne!(first[..25], encrypt("y", "a").await[..25]);
    assert_ne!(first[..25], encrypt("x", "b").await[..25]);
}

#[tokio::test]
async fn a_convergent_key_does_not_encrypt_with_associated_data() {
    let mut kit = kit();
    kit.write("keys/a", json!({"derived": true, "convergent_encryption": true})).await.unwrap();

    let data_key = json!({"context": b64("a"), "associated_data": b64("row 1")});
    let mut encrypt = data_key.clone();
    encrypt["plaintext"] = b64("x").into();
    for (path, body) in [("encrypt/a", encrypt), ("datakey/wrapped/a", data_key)] {
        let text = refused(&mut kit, path, body).await;
        assert!(text.contains("put that data into context"), "{path}: {text}");
    }
}

#[tokio::test]
async fn only_the_creation_of_a_key_writes() {
    let mut kit = kit();
    for path in ["encrypt/a", "decrypt/a", "rewrap/a", "datakey/wrapped/a"] {
        let endpoint = kit.backend.endpoint(path, Operation::Update);
        assert_eq!(endpoint.writes_of(Operation::Update), Writes::Nothing, "{path}");
    }
    kit.write("encrypt/a", json!({"batch_input": [{"plaintext": "%"}]})).await.unwrap();
    assert!(kit.storage.entries().is_empty());
    kit.write("encrypt/a", json!({"plaintext": ""})).await.unwrap();
    kit.write("config/keys", json!({"disable_upsert": true})).await.unwrap();
    assert_eq!(kit.write("config/keys", json!({})).await.unwrap()["disable_upsert"], true);
    // The seal sends this type, so that it never creates a key.
    kit.write("encrypt/a", json!({"plaintext": "", "type": "existing"})).await.unwrap();
    let text = refused(&mut kit, "encrypt/b", json!({"plaintext": ""})).await;
    assert_eq!(text, "encryption key not found");
}

#[tokio::test]
async fn a_batch_keeps_its_order_and_reports_each_failure() {
    let mut kit = kit();
    // So many items run on a separate thread.
    let item = |n: usize| json!({"plaintext": b64(n.to_string()), "reference": n.to_string()});
    let items: Vec<Value> = (0..300).map(item).collect();
    let encrypted = kit.write("encrypt/a", json!({ "batch_input": items })).await.unwrap();
    kit.write("keys/a/rotate", json!({})).await.unwrap();
    let body = json!({"batch_input": encrypted["batch_results"], "key_version": 2});
    assert!(refused(&mut kit, "rewrap/a", body).await.contains("key_version has no effect"));
    let body = json!({"batch_input": encrypted["batch_results"]});
    let response = kit.send(Operation::Update, "rewrap/a", body).await.unwrap();
    let mut batch = response.data.unwrap()["batch_results"].clone();
    batch[1]["ciphertext"] = "vault:v1:AAAA".into();
    let body = json!({"batch_input": batch, "partial_failure_response_code": 207});
    let response = kit.send(Operation::Update, "decrypt/a", body).await.unwrap();
    assert_eq!(response.outcome, Outcome::FailedItems(207));
    let mut expected = items;
    expected[1] = json!({"plaintext": "", "error": "invalid ciphertext length", "reference": "1"});
    assert_eq!(response.data.unwrap()["batch_results"], json!(expected));
    let body = json!({"batch_input": [{}], "partial_failure_response_code": 207});
    let response = kit.send(Operation::Update, "encrypt/a", body).await.unwrap();
    assert_eq!(response.outcome, Outcome::FailedItems(400));
}

#[tokio::test]
async fn a_data_key_has_the_requested_size_and_is_shown_only_on_request() {
    let mut kit = kit();
    kit.write("keys/a", json!({})).await.unwrap();
    for (bits, characters) in [(128, 24), (256, 44), (512, 88)] {
        let wrapped = kit.write("datakey/wrapped/a", json!({ "bits": bits })).await.unwrap();
        assert!(wrapped.get("plaintext").is_none());
        let key = kit.write("decrypt/a", crate::support::ciphertext_of(&wrapped)).await.unwrap();
        assert_eq!(key["plaintext"].as_str().unwrap().len(), characters);
    }
}

#[tokio::test]
async fn text_from_files_reads_like_clean_text() {
    let mut kit = kit();
    let data = kit.write("encrypt/a", json!({"plaintext": "\u{feff}c2Vj\r\ncmV0 \r\n"})).await;
    let saved = format!("\u{feff}{} \r\n", data.unwrap()["ciphertext"].as_str().unwrap());
    let data = kit.write("decrypt/a", json!({ "ciphertext": saved })).await.unwrap();
    assert_eq!(data["plaintext"], b64("secret"));
}

#[tokio::test]
async fn bad_input_is_refused() {
    let mut kit = kit();
    kit.write("keys/a", json!({})).await.unwrap();
    kit.write("keys/c", json!({"derived": true, "convergent_encryption": true})).await.unwrap();
    let (nonce, many) = (b64([0; 12]), vec![json!({"plaintext": ""}); 10_001]);
    let mixed = json!([{"plaintext": "", "context": "eA=="}, {"plaintext": ""}]);
    let cases = [
        ("encrypt/a", json!({"plaintext": "", "nonce": nonce}), "nonce not allowed"),
        ("encrypt/c", json!({"plaintext": "", "nonce": nonce, "context": "eA=="}), "nonce not"),
        ("datakey/wrapped/a", json!({ "nonce": nonce }), "nonce not allowed"),
        ("encrypt/a", json!({"plaintext": "eA"}), "illegal base64"),
        ("encrypt/a", json!({"plaintext": "", "associated_data": "%"}), "illegal base64"),
        ("encrypt/a", json!({"plaintext": "", "key_version": -1}), "negative"),
        ("encrypt/a", json!({"plaintext": "", "key_version": 1_u64 << 32}), "higher than"),
        ("encrypt/a", json!({"plaintext": "", "padding_scheme": "oaep"}), "padding scheme"),
        ("encrypt/a", json!({ "batch_input": many }), "the limit for this key is 10000"),
        ("encrypt/a", json!({"batch_input": "x"}), "batch_input"),
        ("encrypt/a", json!({"batch_input": [{"plaintext": 1}]}), "batch_input"),
        ("encrypt/c", json!({ "batch_input": mixed }), "context should be set"),
        ("encrypt/c", json!({"plaintext": ""}), "missing 'context'"),
        ("encrypt/new", json!({"plaintext": "%"}), "illegal base64"),
        ("encrypt/new", json!({"plaintext": "", "type": "existing"}), "unknown key type"),
        ("encrypt/new", json!({"plaintext": "", "type": "ed25519"}), "not supported"),
        ("encrypt/new", json!({"plaintext": "", "convergent_encryption": true}), "derivation"),
        ("decrypt/a", json!({"ciphertext": "vault:v1"}), "wrong number of fields"),
        ("decrypt/a", json!({"ciphertext": "vault:v-1:AAAA"}), "version number"),
        ("decrypt/a", json!({"ciphertext": "vault:v1:%"}), "could not decode base64"),
        ("decrypt/a", json!({"ciphertext": format!("vault:v1:{nonce}")}), "authentication"),
        ("rewrap/a", json!({}), "missing ciphertext"),
    ];
    all_refused(&mut kit, &cases).await;
}
