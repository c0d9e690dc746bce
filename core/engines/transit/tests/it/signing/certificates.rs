//! Certificate requests and chains, with `openssl` as the authority.

use std::{fs, process::Command};

use serde_json::json;
use tempfile::TempDir;

use super::{assert_refused, kit_with};

/// Runs `openssl` in a folder, and returns its output and its messages.
#[track_caller]
fn openssl(folder: &TempDir, line: &str) -> (String, String) {
    let output =
        Command::new("openssl").args(line.split(' ')).current_dir(folder).output().unwrap();
    let [out, messages] = [output.stdout, output.stderr].map(|it| String::from_utf8(it).unwrap());
    assert!(output.status.success(), "{line}: {messages}");
    (out, messages)
}

#[tokio::test]
async fn a_key_gets_a_certificate() {
    let (folder, kinds) = (TempDir::new().unwrap(), ["ecdsa-p384", "ed25519", "rsa-2048"]);
    let mut kit = kit_with(&kinds).await;
    openssl(&folder, "genpkey -algorithm ed25519 -out key");
    let line = "req -x509 -key key -subj /CN=ca -addext basicConstraints=critical,CA:TRUE";
    let root = openssl(&folder, &format!("{line} -config /dev/null")).0;
    fs::write(folder.path().join("root"), &root).unwrap();
    let line = "req -new -key key -subj /CN=signer -addext subjectAltName=DNS:signer.test";
    let template = openssl(&folder, line).0.replace('\n', "\r\n");

    for kind in kinds {
        for csr in ["", &template] {
            let made = kit.write(&format!("keys/{kind}/csr"), json!({ "csr": csr })).await.unwrap();
            fs::write(folder.path().join("csr"), made["csr"].as_str().unwrap()).unwrap();
            let (text, messages) = openssl(&folder, "req -in csr -verify -noout -text");
            assert!(format!("{text}{messages}").contains("verify OK"), "{messages}");
            assert_eq!(text.contains("DNS:signer.test"), !csr.is_empty(), "{text}");
        }
        let leaf = openssl(&folder, "x509 -req -in csr -CA root -CAkey key -set_serial 1").0;
        let (path, chain) = (format!("keys/{kind}/set-certificate"), format!("{leaf}{root}"));
        let other = if kind == "ed25519" { "rsa-2048" } else { "ed25519" };
        for (path, chain, cause) in [
            (&path, format!("{root}{leaf}"), "put the leaf certificate first"),
            (&path, format!("{leaf}{leaf}"), "only one leaf certificate"),
            (&path, leaf[..100].to_owned(), "has no END line"),
            (&path, template.clone(), "with the label CERTIFICATE"),
            (&path, root.repeat(200), "is longer than"),
            (&format!("keys/{other}/set-certificate"), chain.clone(), "does not match"),
        ] {
            assert_refused(&mut kit, path, json!({ "certificate_chain": chain }), cause).await;
        }
        let saved = format!("\u{feff}{}", chain.replace('\n', "\r\n"));
        kit.write(&path, json!({ "certificate_chain": saved })).await.unwrap();
        let exported = kit.read(&format!("export/certificate-chain/{kind}")).await.unwrap();
        assert_eq!(exported["keys"]["1"].as_str().unwrap().trim(), chain.trim());
    }
}

#[tokio::test]
async fn only_plain_signing_keys_make_requests() {
    let mut kit = kit_with(&["aes256-gcm96", "ed25519"]).await;
    kit.write("keys/derived", json!({ "type": "ed25519", "derived": true })).await.unwrap();
    let damaged = "-----BEGIN CERTIFICATE REQUEST-----\nAAAA\n-----END CERTIFICATE REQUEST-----";
    for (name, csr, cause) in [
        ("missing", "", "not found"),
        ("aes256-gcm96", "", "does not support signing"),
        ("derived", "", "derivation enabled"),
        ("ed25519", damaged, "csr is damaged"),
    ] {
        assert_refused(&mut kit, &format!("keys/{name}/csr"), json!({ "csr": csr }), cause).await;
    }
}
