//! Tests of the generation, the import and the rotation of issuers.

use logical::Operation;
use sdk::testing::Kit;
use serde_json::{Value, json};

use crate::{Keygen, PUBLIC_KEY, merged, refuses, request, set_role, sign, with_role};

async fn replace_ca(kit: &mut Kit, fields: Value) -> Value {
    kit.send(Operation::Delete, "config/ca", Value::Null).await.unwrap();
    kit.write("config/ca", fields).await.unwrap()
}

async fn plain_key(kit: &mut Kit, path: &str) -> Option<String> {
    let raw = kit.send(Operation::Read, path, Value::Null).await.unwrap().raw?;
    Some(String::from_utf8(raw.body.to_vec()).unwrap())
}

/// Checks with `ssh-keygen` that the role signs with this key and this algorithm.
async fn assert_signs(kit: &mut Kit, public_key: &Value, algorithm: &str) {
    let keygen = Keygen::new();
    keygen.write("ca.pub", public_key);
    let fingerprint = keygen.run("-l -f ca.pub").split(' ').nth(1).unwrap().to_owned();
    let description = keygen.describe(&kit.write("sign/r", request(json!({}))).await.unwrap());
    assert!(description.contains(&format!("{fingerprint} (using {algorithm})")), "{description}");
}

#[tokio::test]
async fn generated_issuers_of_each_type_sign() {
    let mut kit = with_role(json!({})).await;
    for (key_type, key_bits, algorithm) in [
        ("ssh-ed25519", 0, "ssh-ed25519"),
        ("ec", 0, "ecdsa-sha2-nistp256"),
        ("ec", 384, "ecdsa-sha2-nistp384"),
        ("ecdsa-sha2-nistp521", 0, "ecdsa-sha2-nistp521"),
        ("ssh-rsa", 2048, "rsa-sha2-256"),
    ] {
        let issuer =
            replace_ca(&mut kit, json!({"key_type": key_type, "key_bits": key_bits})).await;
        assert_eq!(kit.read("config/ca").await.unwrap(), issuer);
        assert_eq!(plain_key(&mut kit, "public_key").await.unwrap(), issuer["public_key"]);
        assert_signs(&mut kit, &issuer["public_key"], algorithm).await;
    }
    set_role(&mut kit, json!({"algorithm_signer": "rsa-sha2-512"})).await;
    let issuer = kit.read("config/ca").await.unwrap();
    assert_signs(&mut kit, &issuer["public_key"], "rsa-sha2-512").await;
}

#[tokio::test]
async fn keys_of_openssh_are_imported_in_each_format() {
    let (mut kit, keygen) = (with_role(json!({})).await, Keygen::new());
    for (name, options, algorithm, formats) in [
        ("a", "-t ed25519", "ssh-ed25519", [].as_slice()),
        ("b", "-t ecdsa -b 521", "ecdsa-sha2-nistp521", &["PEM", "PKCS8"]),
        ("c", "-t rsa -b 2048", "rsa-sha2-256", &["PEM", "PKCS8"]),
    ] {
        let pair = keygen.pair(name, options);
        let own = keygen.read(name);
        let mut texts = vec![format!("\u{feff}{}", own.replace('\n', " \r\n")), own];
        for format in formats {
            keygen.run(&format!("-p -N '' -m {format} -f {name}"));
            texts.push(keygen.read(name));
        }
        for text in texts {
            let issuer =
                replace_ca(&mut kit, merged(pair.clone(), json!({"private_key": text}))).await;
            assert_eq!(issuer["public_key"], pair["public_key"]);
            assert_signs(&mut kit, &pair["public_key"], algorithm).await;
        }
    }
}

#[tokio::test]
async fn bad_issuers_are_refused() {
    let (mut kit, keygen) = (with_role(json!({})).await, Keygen::new());
    refuses(&mut kit, "config/ca", json!({}), "keys are already configured").await;
    kit.send(Operation::Delete, "config/ca", Value::Null).await.unwrap();
    assert_eq!(kit.storage.keys(), ["config/issuers", "roles/r"]);
    assert_eq!(kit.read("config/ca").await.unwrap_err().public, "keys haven't been configured yet");
    assert_eq!(plain_key(&mut kit, "public_key").await, None);
    refuses(&mut kit, "sign/r", request(json!({})), "no default issuer").await;
    let (pair, locked) =
        (keygen.pair("a", "-t ed25519"), keygen.pair("b", "-t ed25519 -N hidden -a 1"));
    let whole = keygen.read("a");
    let mut cut: Vec<_> = whole.lines().collect();
    cut.drain(2..4);
    for (fields, text) in [
        (json!({"generate_signing_key": false}), "give both"),
        (json!({"public_key": PUBLIC_KEY}), "give both"),
        (request(json!({"private_key": pair["private_key"]})), "does not belong"),
        (request(json!({"private_key": cut.join("\n")})), "damaged"),
        (request(json!({"private_key": PUBLIC_KEY})), "unable to parse private_key"),
        (locked, "passphrase"),
        (json!({"key_type": "dsa"}), "key_type"),
        (json!({"key_bits": 1024}), "key_bits"),
        (json!({"key_type": "ec", "key_bits": 224}), "key_bits"),
        (json!({"managed_key_name": "hsm"}), "managed keys are not supported"),
    ] {
        refuses(&mut kit, "config/ca", fields, text).await;
    }
}

#[tokio::test]
async fn a_second_issuer_takes_over() {
    let mut kit = with_role(json!({})).await;
    let old = kit.write("issuer/default", json!({"issuer_name": "old"})).await.unwrap();
    let pair = Keygen::new().pair("a", "-t ed25519");
    let new = kit.write("issuers/import/new", pair.clone()).await.unwrap();
    assert_eq!(kit.write("issuers/import", pair).await.unwrap(), new);
    assert_eq!(plain_key(&mut kit, "issuer/new/public_key").await.unwrap(), new["public_key"]);
    assert_signs(&mut kit, &old["public_key"], "ssh-ed25519").await;
    kit.write("config/issuers", json!({"default": "new"})).await.unwrap();
    assert_eq!(kit.read("config/issuers").await.unwrap()["default"], new["issuer_id"]);
    assert_signs(&mut kit, &new["public_key"], "ssh-ed25519").await;
    let listed = kit.send(Operation::List, "issuers", Value::Null).await.unwrap().data.unwrap();
    let info = |issuer: &Value| &listed["key_info"][issuer["issuer_id"].as_str().unwrap()];
    assert_eq!([&info(&old)["is_default"], &info(&new)["is_default"]], [false, true]);

    set_role(&mut kit, json!({"issuer_ref": "old"})).await;
    assert_eq!(kit.read("issuer/old").await.unwrap(), old);
    assert_signs(&mut kit, &old["public_key"], "ssh-ed25519").await;
    for (name, text) in [("new", "already in use"), ("Default", "default"), ("a/b", "ASCII")] {
        refuses(&mut kit, "issuer/old", json!({"issuer_name": name}), text).await;
    }
    let deleted = kit.send(Operation::Delete, "issuer/old", Value::Null).await.unwrap();
    assert!(deleted.warnings.body()[0].contains("\"r\""), "{:?}", deleted.warnings.body());
    assert!(sign(&mut kit, json!({})).await.unwrap_err().public.contains("no issuer has the name"));
    for _ in 1..16 {
        kit.write("issuers/import", json!({"key_type": "ed25519"})).await.unwrap();
    }
    refuses(&mut kit, "issuers/import", json!({"key_type": "ec"}), "at most 16").await;
    refuses(&mut kit, "config/issuers", json!({"default": ""}), "no issuer has the name").await;
}
