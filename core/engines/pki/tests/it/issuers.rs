//! Tests of roots, keys, defaults and the settings of issuers.

use logical::Operation;
use sdk::{Code, testing::request};
use serde_json::{Value, json};

use crate::support::{
    Openssl, assert_refused, generate_root, merged, mount, mount_now, text, with_root,
};

#[tokio::test]
async fn roots_of_each_key_type_pass_openssl() {
    let (mut kit, openssl) = (mount_now(), Openssl::default());
    for (key, algorithm, revocation) in [
        (json!({"key_type": "ec"}), "ecdsa-with-SHA256", "ECDSAWithSHA256"),
        (json!({"key_type": "ec", "key_bits": 384}), "ecdsa-with-SHA384", "ECDSAWithSHA384"),
        (json!({"key_type": "ec", "key_bits": 521}), "ecdsa-with-SHA512", "ECDSAWithSHA512"),
        (json!({"key_type": "ed25519"}), "ED25519", "Ed25519"),
        (json!({"key_name": "rsa", "signature_bits": 384}), "sha384WithRSA", "SHA384WithRSA"),
        (json!({"key_ref": "rsa", "use_pss": true}), "rsassaPss", "SHA256WithRSAPSS"),
    ] {
        let kind = if key["key_ref"].is_null() { "exported" } else { "existing" };
        let parameters = merged(json!({"common_name": algorithm}), key);
        let root = kit.write(&format!("root/generate/{kind}"), parameters).await.unwrap();
        let certificate = text(&root["certificate"]);
        openssl.verify(&certificate, &[], &certificate);
        assert!(openssl.describe(&certificate).contains(&format!("Algorithm: {algorithm}")));
        let issuer = kit.read(&format!("issuer/{}", text(&root["issuer_id"]))).await.unwrap();
        assert_eq!(issuer["revocation_signature_algorithm"], revocation);
        assert_eq!(root["private_key"].is_string(), kind == "exported");
        if let Some(key) = root["private_key"].as_str() {
            let public = openssl.run("x509 -in in.pem -noout -pubkey", &certificate);
            assert_eq!(openssl.run("pkey -in in.pem -pubout", key), public);
        }
    }
}

#[tokio::test]
async fn a_root_has_the_requested_fields() {
    let (mut kit, openssl) = (mount_now(), Openssl::default());
    let urls = json!({
        "issuing_certificates": "{{cluster_aia_path}}/issuer/{{issuer_id}}/der",
        "crl_distribution_points": "{{cluster_path}}/crl", "ocsp_servers": "http://o.test/",
        "delta_crl_distribution_points": "http://d.test/", "enable_templating": true,
    });
    kit.write("config/urls", urls).await.unwrap();
    assert_refused(&mut kit, "root/generate/internal", json!({}), "config/cluster").await;
    let cluster = json!({"path": "https://a.test/v1/pki", "aia_path": "http://b.test/"});
    kit.write("config/cluster", cluster).await.unwrap();
    let parameters = json!({
        "common_name": "ca.example.com", "organization": "Müller", "ou": "b,a,b", "country": "DE",
        "alt_names": "bücher.example.com, ca@example.com", "ip_sans": "::1", "uri_sans": "urn:x:y",
        "other_sans": "1.3.6.1.4.1.311.20.2.3;UTF8:ca", "not_after": "9999-12-31T23:59:59Z",
        "max_path_length": 2, "key_usage": "DigitalSignature,KeyAgreement",
        "permitted_dns_domains": "example.com", "excluded_ip_ranges": "10.0.0.0/8",
    });
    let root = generate_root(&mut kit, parameters).await;
    assert_eq!(root["expiration"], 253_402_300_799_i64);
    let described = openssl.describe(&text(&root["certificate"]));
    for part in [
        "Subject: C=DE,O=Müller,OU=a+OU=b,CN=ca.example.com",
        "Not After : Dec 31 23:59:59 9999",
        "critical Digital Signature, Certificate Sign, CRL Sign",
        "critical CA:TRUE, pathlen:2",
        "DNS:ca.example.com, DNS:xn--bcher-kva.example.com, email:ca@example.com",
        "IP Address:0:0:0:0:0:0:0:1, URI:urn:x:y",
        "othername",
        "critical Permitted: DNS:example.com Excluded: IP:10.0.0.0/255.0.0.0",
        &format!("CA Issuers - URI:http://b.test/issuer/{}/der", text(&root["issuer_id"])),
        "OCSP - URI:http://o.test/",
        "Distribution Points: Full Name: URI:https://a.test/v1/pki/crl",
        "Freshest CRL: Full Name: URI:http://d.test/",
    ] {
        assert!(described.contains(part), "{part:?} is not in {described}");
    }
}

#[tokio::test]
async fn the_mount_limits_the_ttl_of_a_root() {
    let mut kit = mount();
    let root = generate_root(&mut kit, json!({"ttl": "87600h"})).await;
    assert_eq!(root["expiration"], kit.now.as_second() + 32 * 24 * 3600);
}

#[tokio::test]
async fn a_path_length_below_minus_one_is_refused() {
    let mut kit = mount();
    let given =
        |length: i64| json!({"common_name": "Root", "key_type": "ec", "max_path_length": length});
    assert_refused(&mut kit, "root/generate/internal", given(-2), "-1 for no limit").await;
    kit.write("root/generate/internal", given(-1)).await.unwrap();
}

#[tokio::test]
async fn bad_parameters_of_a_root_are_refused() {
    let (mut kit, _) = with_root().await;
    for (parameters, part) in [
        (json!({"key_type": "rsa", "key_bits": 1024}), "unsafe"),
        (json!({"key_bits": 224}), "unsupported bit length"),
        (json!({"key_type": "dsa"}), "unknown key type"),
        (json!({"signature_bits": 160}), "signature_bits"),
        (json!({"issuer_name": "root"}), "already in use"),
        (json!({"issuer_name": "default"}), "reserved"),
        (json!({"key_name": "a/b"}), "key_name"),
        (json!({"ttl": "1h", "not_after": "2040-01-01T00:00:00Z"}), "Either ttl or not_after"),
        (json!({"not_after": "tomorrow"}), "not_after"),
        (json!({"not_after": "2001-01-01T00:00:00Z"}), "before it becomes valid"),
        (json!({"not_before_duration": "900000h"}), "1970"),
        (json!({"common_name": "a\u{0}b"}), "control character"),
        (json!({"alt_names": "a b"}), "alt_names"),
        (json!({"ip_sans": "1.2.3"}), "ip_sans"),
        (json!({"uri_sans": "no uri"}), "uri_sans"),
        (json!({"other_sans": "1;UTF8:x"}), "not an OID"),
        (json!({"permitted_dns_domains": "*.example.com"}), "not a domain"),
        (json!({"ext_key_usage": "Server"}), "unknown"),
        (json!({"max_path_length": 256}), "max_path_length"),
        (json!({"managed_key_name": "hsm"}), "not supported"),
    ] {
        let parameters = merged(json!({"key_type": "ec"}), parameters);
        assert_refused(&mut kit, "root/generate/internal", parameters, part).await;
    }
    assert_refused(&mut kit, "root/generate/kms", json!({}), "not supported").await;
    assert_refused(&mut kit, "root/generate/other", json!({}), "must end in").await;
    assert_refused(&mut kit, "root/generate/existing", json!({"key_ref": "x"}), "PKI key").await;
}

#[tokio::test]
async fn a_rotation_changes_the_default_only_when_asked() {
    let (mut kit, first) = with_root().await;
    let new = json!({"common_name": "Second", "key_type": "ec"});
    let next = kit.write("root/rotate/internal", new).await.unwrap();
    assert_eq!(next["issuer_name"], "next");
    assert_eq!(kit.read("cert/ca").await.unwrap()["certificate"], first);
    kit.write("root/replace", json!({})).await.unwrap();
    assert_eq!(kit.read("cert/ca").await.unwrap()["certificate"], next["certificate"]);

    let follow = json!({"default": "root", "default_follows_latest_issuer": true});
    kit.write("config/issuers", follow).await.unwrap();
    let third = generate_root(&mut kit, json!({"common_name": "Third"})).await;
    assert_eq!(kit.read("config/issuers").await.unwrap()["default"], third["issuer_id"]);
    let listed = kit.send(Operation::List, "issuers", Value::Null).await.unwrap().data.unwrap();
    let info = &listed["key_info"][text(&third["issuer_id"])];
    assert_eq!((&info["common_name"], &info["is_default"]), (&json!("Third"), &json!(true)));
    assert_eq!(info["not_after"], "2027-02-16T08:00:00Z");

    kit.send(Operation::Delete, "issuer/default", Value::Null).await.unwrap();
    assert!(kit.read("cert/ca").await.unwrap_err().public.contains("no default issuer"));
    let empty = kit.send(Operation::Read, "ca/pem", Value::Null).await.unwrap();
    assert_eq!(empty.raw.unwrap().status, 204);
}

#[tokio::test]
async fn a_patch_keeps_the_settings_that_a_write_resets() {
    let (mut kit, _) = with_root().await;
    generate_root(&mut kit, json!({"issuer_name": "other", "common_name": "Other"})).await;
    let changes = json!({
        "usage": "crl-signing", "manual_chain": "self,other", "ocsp_servers": "http://o.test/",
        "leaf_not_after_behavior": "truncate",
    });
    kit.send(Operation::Patch, "issuer/root", changes).await.unwrap();
    kit.send(Operation::Patch, "issuer/root", json!({"issuer_name": "old"})).await.unwrap();
    let issuer = kit.read("issuer/old").await.unwrap();
    assert_eq!(issuer["usage"], "crl-signing,read-only");
    assert_eq!(issuer["ca_chain"].as_array().unwrap().len(), 2);
    assert_eq!(issuer["ocsp_servers"], json!(["http://o.test/"]));
    assert_refused(&mut kit, "root/sign-intermediate", json!({}), "issuing-certificates").await;

    for (parameters, part) in [
        (json!({"usage": "all"}), "unknown value"),
        (json!({"issuer_name": "other"}), "already in use"),
        (json!({"manual_chain": "other"}), "self-reference"),
        (json!({"manual_chain": "self,gone"}), "unable to find PKI issuer"),
        (json!({"revocation_signature_algorithm": "SHA256WithRSA"}), "ECDSAWithSHA256"),
        (json!({"ocsp_servers": "{{cluster_path}}/ocsp"}), "invalid URL"),
    ] {
        assert_refused(&mut kit, "issuer/old", parameters, part).await;
    }
    assert_refused(&mut kit, "issuer/old", json!({}), "this write omits usage").await;
    let issuer = kit.write("issuer/old", json!({"usage": "read-only"})).await.unwrap();
    assert_eq!((&issuer["issuer_name"], &issuer["manual_chain"]), (&json!(""), &Value::Null));
    assert_eq!(issuer["leaf_not_after_behavior"], "err");
}

#[tokio::test]
async fn the_deletion_of_an_issuer_warns_of_its_roles() {
    let (mut kit, _) = with_root().await;
    kit.write("roles/web", json!({"issuer_ref": "root"})).await.unwrap();
    let deleted = kit.send(Operation::Delete, "issuer/root", Value::Null).await.unwrap();
    assert!(deleted.warnings.body().iter().any(|it| it.ends_with("issuer_ref: web")));
    assert_eq!(kit.read("issuer/root").await.unwrap_err().code, Code::NotFound);
}

#[tokio::test]
async fn keys_are_named_and_deleted_unless_an_issuer_has_them() {
    let (mut kit, _) = with_root().await;
    let new = json!({"key_type": "ed25519", "key_name": "spare"});
    let key = kit.write("keys/generate/exported", new.clone()).await.unwrap();
    assert_refused(&mut kit, "keys/generate/internal", new, "already in use").await;
    let hidden = kit.write("keys/generate/internal", json!({"key_type": "ec"})).await.unwrap();
    assert_eq!(hidden.get("private_key"), None);
    let again = kit.write("keys/import", json!({"pem_bundle": key["private_key"]})).await.unwrap();
    assert_eq!(again["key_id"], key["key_id"]);

    let used = kit.send(Operation::Delete, "key/default", Value::Null).await.unwrap_err();
    assert!(used.public.contains("in use"));
    kit.write("key/spare", json!({"key_name": "new"})).await.unwrap();
    kit.write("config/keys", json!({"default": "new"})).await.unwrap();
    let read = kit.read("key/default").await.unwrap();
    assert_eq!((&read["key_type"], read.get("private_key")), (&json!("ed25519"), None));
    kit.send(Operation::Delete, "key/new", Value::Null).await.unwrap();
    assert_eq!(kit.read("config/keys").await.unwrap()["default"], "");
    assert!(!kit.storage.keys().contains(&format!("keys/{}", text(&key["key_id"]))));
}

#[tokio::test]
async fn deleting_the_root_removes_more_keys_than_one_commit_takes() {
    let (mut kit, _) = with_root().await;
    for _ in 0..100 {
        kit.write("keys/generate/internal", json!({"key_type": "ed25519"})).await.unwrap();
    }
    kit.send(Operation::Delete, "root", Value::Null).await.unwrap();
    kit.work().await.unwrap();
    assert!(!kit.storage.keys().iter().any(|it| it.starts_with("keys/")));
    assert_eq!(kit.send(Operation::List, "issuers", Value::Null).await.unwrap().data, None);
}

#[tokio::test]
async fn a_full_mount_refuses_issuers_but_deletes_them() {
    let (mut kit, _) = with_root().await;
    let units: Vec<String> = (0..28).map(|it| format!("{it:01000}")).collect();
    for _ in 0..3 {
        generate_root(&mut kit, json!({"ou": units})).await;
    }
    let large = json!({"ou": units, "key_type": "ec"});
    assert_refused(&mut kit, "root/generate/internal", large, "256 KiB").await;
    kit.send(Operation::Delete, "issuer/root", Value::Null).await.unwrap();
}

#[tokio::test]
async fn an_unchanged_issuer_gets_status_304() {
    let (mut kit, _) = with_root().await;
    for (since, status) in
        [("Fri, 15 Jan 2027 08:00:01 GMT", 304), ("Fri, 15 Jan 2027 07:59:59 GMT", 200), ("x", 200)]
    {
        let mut request = request(Operation::Read, "issuer/root/der", Value::Null);
        request.headers.push(("if-modified-since".to_owned(), since.to_owned()));
        assert_eq!(kit.handle(&request).await.unwrap().raw.unwrap().status, status);
    }
}
