//! Tests of the import of issuers and keys that `openssl` has made.

use logical::Operation;
use serde_json::{Value, json};
use testkit::authority::AUTHORITY;

use crate::support::{Openssl, assert_refused, mount_now, text};

/// Returns a folder with the CAs `top` and `ca`, and the leaf `web`.
fn files() -> Openssl {
    let openssl = Openssl::default();
    openssl.0.issue("top", "top", "/CN=Top", &[AUTHORITY]);
    openssl.0.issue("ca", "top", "/CN=Issuing", &[AUTHORITY, "keyUsage=keyCertSign"]);
    openssl.0.issue("web", "ca", "/CN=web", &["basicConstraints=CA:FALSE"]);
    openssl
}

#[tokio::test]
async fn certificates_and_keys_find_each_other_in_any_order() {
    let (mut kit, files) = (mount_now(), files().0);
    let bundle = |text: String| json!({"pem_bundle": text});
    let first = kit.write("issuers/import/cert", bundle(files.pem(&["ca"]))).await.unwrap();
    let id = text(&first["imported_issuers"][0]);
    assert_eq!(first["mapping"], json!({&id: ""}));
    let sign = format!("issuer/{id}/sign-intermediate");
    assert_refused(&mut kit, &sign, json!({}), "corresponding key").await;

    let key = kit.write("keys/import", bundle(files.read("ca.key"))).await.unwrap();
    kit.write("config/ca", bundle(files.pem(&["top"]))).await.unwrap();
    let issuer = kit.read("issuer/default").await.unwrap();
    assert_eq!((&issuer["issuer_id"], &issuer["key_id"]), (&json!(id), &key["key_id"]));
    assert_eq!(issuer["ca_chain"], json!([files.pem(&["ca"]), files.pem(&["top"])]));
    assert_eq!(issuer["usage"], "issuing-certificates,ocsp-signing,read-only");
    assert_refused(&mut kit, "issuer/default", json!({"usage": "crl-signing"}), "CRLSign").await;

    let all = files.read("ca.key") + &files.pem(&["ca"]);
    let again = kit.write("issuers/import/bundle", bundle(all)).await.unwrap();
    assert_eq!((&again["existing_issuers"], &again["imported_keys"]), (&json!([id]), &Value::Null));
    let listed = kit.send(Operation::List, "keys", Value::Null).await.unwrap();
    assert_eq!(listed.data.unwrap()["keys"], json!([key["key_id"]]));
}

#[tokio::test]
async fn a_bundle_is_read_as_people_save_it() {
    let files = files().0;
    let clean = files.pem(&["ca"]) + &files.read("ca.key");
    for saved in [
        format!("\u{feff}{}", clean.replace('\n', "\r\n")),
        clean.replace('\n', " \n  "),
        format!("Bag Attributes\nsubject=CN = Issuing\n{}", clean.replace("\n-----B", "-----B")),
        clean.chars().flat_map(|it| [it, '\0']).collect(),
    ] {
        let mut kit = mount_now();
        kit.write("config/ca", json!({"pem_bundle": saved})).await.unwrap();
        let issuer = kit.read("issuer/default").await.unwrap();
        assert_eq!(issuer["certificate"], files.pem(&["ca"]));
    }
}

#[tokio::test]
async fn a_bad_bundle_stores_nothing() {
    let (mut kit, openssl) = (mount_now(), files());
    let (ca, key) = (openssl.0.pem(&["ca"]), openssl.0.read("ca.key"));
    let locked = openssl.run("pkey -in in.pem -aes128 -passout pass:word", &key);
    let cut = keypair::pem::encode("CERTIFICATE", &[0x30; 80]);
    for (bundle, part) in [
        ("@ca.pem".to_owned(), "too short"),
        ("no PEM ".repeat(20), "no certificate or key"),
        (key.clone() + &openssl.0.pem(&["ca", "web"]), "certificate 2: Refusing to import non-CA"),
        (ca.clone() + &cut, "certificate 2: error parsing"),
        (ca.clone() + &locked, "passphrase"),
        (ca.repeat(65), "the limit is 64"),
        (ca[..ca.len() / 2].to_owned(), "pem_bundle"),
    ] {
        assert_refused(&mut kit, "config/ca", json!({"pem_bundle": bundle}), part).await;
    }
    for path in ["issuers/import/cert", "intermediate/set-signed"] {
        assert_refused(&mut kit, path, json!({"pem_bundle": key}), "not allowed by the path").await;
    }
    assert_refused(&mut kit, "keys/import", json!({"pem_bundle": key.repeat(2)}), "several").await;
}

/// Returns a new root certificate for a private key.
fn root_for(openssl: &Openssl, key: &str) -> String {
    let line = format!(
        "req -config /dev/null -x509 -key in.pem -subj /CN=Root -addext {AUTHORITY} \
         -addext keyUsage=critical,keyCertSign,cRLSign -addext subjectKeyIdentifier=hash"
    );
    openssl.run(&line, key)
}

const PSS_WITH_SHA384: &str = "genpkey -algorithm RSA-PSS -pkeyopt rsa_pss_keygen_md:sha384";

#[tokio::test]
async fn a_ca_signs_with_an_rsa_pss_key_or_a_compressed_point() {
    let openssl = files();
    for line in [
        "genpkey -algorithm RSA-PSS".to_owned(),
        format!("{PSS_WITH_SHA384} -pkeyopt rsa_pss_keygen_mgf1_md:sha384"),
        "ec -in ca.key -conv_form compressed".to_owned(),
    ] {
        let key = openssl.run(&line, "");
        let root = root_for(&openssl, &key);
        let mut kit = mount_now();
        kit.write("config/ca", json!({"pem_bundle": format!("{key}{root}")})).await.unwrap();
        kit.write("roles/web", json!({"allow_any_name": true, "key_type": "ec"})).await.unwrap();
        let request = json!({"common_name": "web.test", "ttl": "1h"});
        let leaf = kit.write("issue/web", request).await.unwrap();
        openssl.verify(&text(&leaf["certificate"]), &[], &root);
    }
}

#[tokio::test]
async fn unsupported_pss_parameters_get_a_warning() {
    let (mut kit, openssl) = (mount_now(), Openssl::default());
    let key = openssl.run(&format!("{PSS_WITH_SHA384} -pkeyopt rsa_pss_keygen_mgf1_md:sha256"), "");
    let bundle = json!({"pem_bundle": root_for(&openssl, &key)});
    let reply = kit.send(Operation::Update, "config/ca", bundle).await.unwrap();
    assert!(reply.warnings.body().iter().any(|it| it.contains("unsupported parameters")));
}
