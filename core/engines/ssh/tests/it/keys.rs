//! Tests of the keys of clients: their formats, types and sizes, and their generation.

use base64::{Engine, prelude::BASE64_STANDARD};
use serde_json::json;
use ssh_key::{PublicKey, encoding::Encode};

use crate::{Keygen, PUBLIC_KEY, refuses, set_role, sign, with_role};

/// Returns the base64 part of a key with these fields.
fn encoded(fields: &[&[u8]]) -> String {
    let fields: Vec<_> = fields.iter().map(|field| field.encode_vec().unwrap()).collect();
    BASE64_STANDARD.encode(fields.concat())
}

#[tokio::test]
async fn public_keys_are_read_as_people_save_them() {
    let (mut kit, keygen) = (with_role(json!({})).await, Keygen::new());
    let expected = PublicKey::from_openssh(PUBLIC_KEY).unwrap();
    keygen.write("a.pub", &PUBLIC_KEY.into());
    let wide: String = PUBLIC_KEY.chars().flat_map(|it| [it, '\0']).collect();
    for text in [
        format!("\u{feff}{PUBLIC_KEY} a comment é \r\n"),
        format!("# AAAA\n\n  {}\n", PUBLIC_KEY.replace(' ', "\t")),
        format!("\u{fffd}\u{fffd}{wide}\r\0\n\0"),
        PUBLIC_KEY.replace("ssh-ed25519 ", ""),
        format!("{}\r\n{} comment\n", &PUBLIC_KEY[..40], &PUBLIC_KEY[40..]),
        keygen.run("-e -f a.pub").replace('\n', "\r\n"),
    ] {
        let signed = sign(&mut kit, json!({"public_key": text})).await.unwrap();
        assert_eq!(signed.public_key(), expected.key_data(), "{text}");
    }
}

#[tokio::test]
async fn malformed_public_keys_are_refused() {
    let mut kit = with_role(json!({})).await;
    let issued = kit.write("issue/r", json!({"key_type": "ed25519"})).await.unwrap();
    for (key, text) in [
        (json!(""), "missing public_key"),
        (json!("hello"), "damaged"),
        (json!("A".repeat(70_000)), "more than 65536 bytes"),
        (issued["private_key"].clone(), "it is a private key"),
        (issued["signed_key"].clone(), "it is a certificate"),
        (json!(encoded(&[b"new@example.com", b"key"])), "type is unknown"),
        (json!(encoded(&[b"ssh-rsa", &[1, 0, 1], &[0x7f; 64]])), "at least 1024 bits"),
        (json!(encoded(&[b"ecdsa-sha2-nistp256", b"nistp256", &[4; 65]])), "not on the curve"),
    ] {
        refuses(&mut kit, "sign/r", json!({"public_key": key}), text).await;
    }
    for length in 1..PUBLIC_KEY.len() {
        refuses(&mut kit, "sign/r", json!({"public_key": PUBLIC_KEY[..length]}), "damaged").await;
    }
}

#[tokio::test]
async fn issued_keys_fit_their_certificates() {
    let (mut kit, keygen) = (with_role(json!({})).await, Keygen::new());
    for (key_type, bits) in [("ed25519", 256), ("ec", 256), ("ec", 521), ("rsa", 2048)] {
        let fields = json!({"key_type": key_type, "key_bits": bits});
        let issued = kit.write("issue/r", fields).await.unwrap();
        assert_eq!(issued["private_key_type"], key_type);
        keygen.write("key", &issued["private_key"]);
        keygen.write("key.pub", &keygen.run("-y -f key").into());
        let summary = keygen.run("-l -f key.pub");
        let words: Vec<_> = summary.split(' ').collect();
        assert_eq!(words[0], bits.to_string());
        assert!(keygen.describe(&issued).contains(&format!("-CERT {}", words[1])), "{summary}");
    }
}

#[tokio::test]
async fn the_role_limits_types_and_sizes() {
    let (mut kit, keygen) = (with_role(json!({})).await, Keygen::new());
    let keys = [
        PUBLIC_KEY.into(),
        encoded(&[b"sk-ssh-ed25519@openssh.com", &[9; 32], b"ssh:"]).into(),
        keygen.pair("a", "-t ecdsa -b 384")["public_key"].clone(),
        keygen.pair("b", "-t rsa -b 1024")["public_key"].clone(),
    ];
    for (lengths, expected) in [
        (json!({}), [true; 4]),
        (json!({"ed25519": 0}), [true, true, false, false]),
        (json!({"ec": [256], "rsa": "2048,1024"}), [false, false, false, true]),
        (json!({"ecdsa": ["384"], "ssh-rsa": 2048, "ed25519": []}), [false, false, true, false]),
        (json!({"ecdsa-sha2-nistp384": 0}), [false, false, true, false]),
    ] {
        set_role(&mut kit, json!({"allowed_user_key_lengths": lengths})).await;
        for (key, is_allowed) in keys.iter().zip(expected) {
            match kit.write("sign/r", json!({"public_key": key})).await {
                Ok(signed) => assert!(is_allowed, "{lengths}: {}", keygen.describe(&signed)),
                Err(error) => assert!(!is_allowed && error.public.contains("key requirements")),
            }
        }
    }
    refuses(&mut kit, "issue/r", json!({}), "key of type rsa is not allowed").await;
    refuses(&mut kit, "issue/r", json!({"key_type": "ec"}), "key requirements").await;
    kit.write("issue/r", json!({"key_type": "ec", "key_bits": 384})).await.unwrap();
}
