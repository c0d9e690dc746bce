//! Tests of intermediate CAs, cross-signing and chains.

use logical::Operation;
use sdk::testing::Kit;
use serde_json::{Value, json};

use crate::support::{Openssl, assert_refused, generate_root, merged, mount_now, text};

const SIGN: &str = "root/sign-intermediate";

/// Generates a key in a mount, and returns its signing request.
async fn csr(kit: &mut Kit, parameters: Value) -> String {
    let parameters = merged(json!({"common_name": "Issuing CA", "key_type": "ec"}), parameters);
    text(&kit.write("intermediate/generate/internal", parameters).await.unwrap()["csr"])
}

/// Returns a new mount whose default issuer `parent` has signed with these parameters.
async fn below(parent: &mut Kit, parameters: Value) -> Kit {
    let mut kit = mount_now();
    let csr = csr(&mut kit, json!({})).await;
    let parameters = merged(json!({"csr": csr, "format": "pem_bundle"}), parameters);
    let signed = parent.write(SIGN, parameters).await.unwrap();
    let bundle = json!({"certificate": signed["certificate"]});
    kit.write("intermediate/set-signed", bundle).await.unwrap();
    kit
}

async fn chain(kit: &mut Kit, reference: &str) -> Vec<String> {
    let issuer = kit.read(&format!("issuer/{reference}/json")).await.unwrap();
    issuer["ca_chain"].as_array().unwrap().iter().map(|it| text(it).trim().to_owned()).collect()
}

#[tokio::test]
async fn a_chain_of_three_passes_openssl_and_uses_up_the_path_length() {
    let (mut top, openssl) = (mount_now(), Openssl::default());
    let root = text(&generate_root(&mut top, json!({"max_path_length": 2})).await["certificate"]);
    let mut middle = below(&mut top, json!({"common_name": "Middle CA"})).await;
    let mut bottom = below(&mut middle, json!({"skid": "01:02"})).await;
    let chain = chain(&mut bottom, "default").await;
    assert_eq!((chain.len(), &chain[2]), (3, &root));
    openssl.verify(&chain[0], &[&chain[1]], &root);
    let described = openssl.describe(&chain[0]);
    assert!(described.contains("pathlen:0") && described.contains("Key Identifier: 01:02 "));
    assert_eq!(bottom.read("cert/ca_chain").await.unwrap()["ca_chain"], chain.join("\n"));

    let csr = csr(&mut mount_now(), json!({})).await;
    assert_refused(&mut bottom, SIGN, json!({"csr": csr}), "path length of zero").await;
    for length in [-1, 2] {
        let parameters = json!({"csr": csr, "max_path_length": length});
        assert_refused(&mut top, SIGN, parameters, "from 0 to 1").await;
    }
}

#[tokio::test]
async fn a_signing_request_passes_openssl() {
    let parameters = json!({
        "alt_names": "ca.example.com", "add_basic_constraints": true, "key_usage": "CertSign",
    });
    let csr = csr(&mut mount_now(), parameters).await;
    let described = Openssl::default().run("req -in in.pem -verify -noout -text", &csr);
    for part in ["Issuing CA", "DNS:ca.example.com", "CA:TRUE", "Certificate Sign"] {
        assert!(described.contains(part), "{part} is not in {described}");
    }
}

#[tokio::test]
async fn the_values_of_a_request_cannot_widen_the_limits_of_the_operator() {
    let (mut kit, openssl) = (mount_now(), Openssl::default());
    generate_root(&mut kit, json!({})).await;
    let line = "req -new -newkey ed25519 -nodes -keyout key.pem -subj /DC=corp/CN=Theirs \
                -addext basicConstraints=CA:TRUE,pathlen:9 -addext subjectAltName=DNS:a.test \
                -addext nameConstraints=permitted;DNS:com -addext 1.2.3.4=DER:0500";
    let csr = openssl.run(line, "");
    let limits = json!({"csr": csr, "max_path_length": 0, "permitted_dns_domains": "a.test"});
    for uses_values in [true, false] {
        let parameters = merged(limits.clone(), json!({"use_csr_values": uses_values}));
        let signed = kit.write(SIGN, parameters).await.unwrap();
        let described = openssl.describe(&text(&signed["certificate"]));
        assert!(described.contains("pathlen:0") && described.contains("Permitted: DNS:a.test "));
        for part in ["DC=corp", "Alternative Name: DNS:a.test", "1.2.3.4"] {
            assert_eq!(described.contains(part), uses_values, "{part} in {described}");
        }
        let stored = kit.read(&format!("cert/{}", text(&signed["serial_number"]))).await.unwrap();
        assert_eq!(text(&stored["certificate"]).trim(), text(&signed["certificate"]));
    }
}

#[tokio::test]
async fn a_damaged_request_is_refused() {
    let mut kit = mount_now();
    generate_root(&mut kit, json!({})).await;
    let der =
        keypair::pem::blocks(csr(&mut kit, json!({})).await.as_bytes()).unwrap().remove(0).der;
    let pem = |der: &[u8]| json!({"csr": keypair::pem::encode("CERTIFICATE REQUEST", der)});
    assert_refused(&mut kit, SIGN, json!({"csr": "csr.pem"}), "contains no data").await;
    assert_refused(&mut kit, SIGN, pem(&der[..100]), "could not be parsed").await;
    for position in 0..der.len() {
        let mut changed = der.to_vec();
        changed[position] ^= 1;
        assert_refused(&mut kit, SIGN, pem(&changed), "csr").await;
    }
}

#[tokio::test]
async fn an_intermediate_ends_with_its_issuer_unless_that_permits_more() {
    let mut kit = mount_now();
    let root = generate_root(&mut kit, json!({"ttl": "1h"})).await;
    let long = json!({"csr": csr(&mut kit, json!({})).await, "ttl": "2h"});
    assert_eq!(kit.write(SIGN, long.clone()).await.unwrap()["expiration"], root["expiration"]);
    let enforced = merged(long.clone(), json!({"enforce_leaf_not_after_behavior": true}));
    assert_refused(&mut kit, SIGN, enforced, "beyond the expiration").await;
    let behavior = |value: &str| json!({"leaf_not_after_behavior": value});
    kit.send(Operation::Patch, "issuer/default", behavior("always_enforce_err")).await.unwrap();
    assert_refused(&mut kit, SIGN, long.clone(), "beyond the expiration").await;
    kit.send(Operation::Patch, "issuer/default", behavior("permit")).await.unwrap();
    assert_eq!(kit.write(SIGN, long).await.unwrap()["expiration"], kit.now.as_second() + 7200);
}

#[tokio::test]
async fn name_constraints_hold_for_all_issuers_below() {
    let mut top = mount_now();
    let limits = json!({
        "permitted_dns_domains": "example.com,.example.org", "excluded_dns_domains": "x.example.com",
        "permitted_ip_ranges": "10.0.0.0/8", "permitted_email_addresses": "example.com",
        "permitted_uri_domains": ".example.com",
    });
    generate_root(&mut top, limits).await;
    let mut kit = below(&mut top, json!({})).await;
    let csr = csr(&mut kit, json!({})).await;
    for (field, name, is_allowed) in [
        ("alt_names", "example.com,A.Example.COM,a.example.org,a@example.com", true),
        ("alt_names", "example.org", false),
        ("alt_names", "badexample.com", false),
        ("alt_names", "a.X.example.com", false),
        ("alt_names", "*.example.com", false),
        ("alt_names", "a@sub.example.com", false),
        ("ip_sans", "10.1.2.3", true),
        ("ip_sans", "11.1.2.3", false),
        ("ip_sans", "::1", false),
        ("uri_sans", "spiffe://a.example.com/web", true),
        ("uri_sans", "https://a.example.com@other.test/", false),
        ("uri_sans", "urn:a.example.com", false),
    ] {
        let parameters = json!({"csr": csr, field: name});
        match is_allowed {
            true => drop(kit.write(SIGN, parameters).await.unwrap()),
            false => assert_refused(&mut kit, SIGN, parameters, "name constraint").await,
        }
    }
}

#[tokio::test]
async fn roots_that_cross_sign_each_other_have_finite_chains() {
    let (mut kit, openssl) = (mount_now(), Openssl::default());
    let mut roots = Vec::new();
    for name in ["old", "new"] {
        let names = json!({"common_name": name, "issuer_name": name, "key_name": name});
        roots.push(text(&generate_root(&mut kit, names).await["certificate"]));
    }
    let request = json!({"key_ref": "new", "common_name": "new"});
    let csr = kit.write("intermediate/cross-sign", request).await.unwrap()["csr"].take();
    let new_by_old = kit.write("issuer/old/sign-intermediate", json!({"csr": csr})).await.unwrap();
    let old = json!({"certificate": roots[0]});
    let old_by_new = kit.write("issuer/new/sign-self-issued", old).await.unwrap();
    let crossed = [text(&new_by_old["certificate"]), text(&old_by_new["certificate"])];
    kit.write("issuers/import/cert", json!({"pem_bundle": crossed.join("\n")})).await.unwrap();

    let expected = [&roots[1], &crossed[0], &roots[0], &crossed[1]].map(String::as_str);
    assert_eq!(chain(&mut kit, "new").await, expected);
    let csr = json!({"csr": self::csr(&mut mount_now(), json!({})).await});
    for (issuer, bridge, root) in [("new", &crossed[0], &roots[0]), ("old", &crossed[1], &roots[1])]
    {
        let path = format!("issuer/{issuer}/sign-intermediate");
        let signed = kit.write(&path, csr.clone()).await.unwrap();
        openssl.verify(&text(&signed["certificate"]), &[bridge], root);
    }
    let foreign = json!({"certificate": crossed[0]});
    assert_refused(&mut kit, "root/sign-self-issued", foreign, "not self-issued").await;
}

#[tokio::test]
async fn a_parent_needs_the_key_and_not_only_the_name() {
    let mut top = mount_now();
    let root = generate_root(&mut top, json!({})).await;
    let mut kit = below(&mut top, json!({})).await;
    generate_root(&mut kit, json!({})).await;
    assert_eq!(chain(&mut kit, "default").await[1..], [text(&root["certificate"])]);
}

#[tokio::test]
async fn name_constraints_hold_for_the_names_in_a_subject() {
    let (mut kit, openssl) = (mount_now(), Openssl::default());
    let limits = json!({"permitted_dns_domains": "a.test", "permitted_email_addresses": "a.test"});
    let root = text(&generate_root(&mut kit, limits).await["certificate"]);
    let role = json!({"allow_any_name": true, "key_type": "ec", "ttl": "1h"});
    kit.write("roles/r", role).await.unwrap();
    let order =
        |name, more| json!({"common_name": name, "alt_names": more, "exclude_cn_from_sans": true});
    for (name, more) in [("web.a.test", ""), ("web", ""), ("b.test", "a.test")] {
        let issued = kit.write("issue/r", order(name, more)).await.unwrap();
        openssl.verify(&text(&issued["certificate"]), &[], &root);
    }
    for (name, more) in [("b.test", ""), ("b.test.", ""), ("*.b.test", ""), ("b.test", "me@a.test")]
    {
        assert_refused(&mut kit, "issue/r", order(name, more), "name constraint").await;
    }
    for subject in ["/CN=b.test/CN=a.test", "/emailAddress=me@b.test"] {
        let csr = openssl.run(&format!("req -new -key root.key -subj {subject}"), "");
        assert_refused(&mut kit, "sign-verbatim/r", json!({ "csr": csr }), "name constraint").await;
    }
}

#[tokio::test]
async fn principal_names_are_constrained_like_email_addresses() {
    const UPN: &str = "1.3.6.1.4.1.311.20.2.3;UTF8:";
    let (mut kit, openssl) = (mount_now(), Openssl::default());
    let root = openssl.run(
        &format!(
            "req -config /dev/null -x509 -newkey ed25519 -nodes -keyout - -subj /CN=root \
             -addext basicConstraints=CA:TRUE -addext nameConstraints=permitted;otherName:{UPN}@a.test,permitted;otherName:{UPN}@k.test,\
             excluded;otherName:{UPN}admin@a.test"
        ),
        "",
    );
    kit.write("issuers/import/bundle", json!({"pem_bundle": root})).await.unwrap();
    let role =
        json!({"allow_any_name": true, "allowed_other_sans": "*", "key_type": "ec", "ttl": "1h"});
    kit.write("roles/r", role).await.unwrap();
    let order = |name: &str| json!({"common_name": "ada", "other_sans": format!("{UPN}{name}")});
    assert!(kit.write("issue/r", order("ada@A.test")).await.unwrap()["certificate"].is_string());
    for name in ["ada@b.test", "ada@sub.a.test", "ada", "Admin@a.test", "ada@\u{212a}.test"] {
        assert_refused(&mut kit, "issue/r", order(name), "name constraint").await;
    }
}

#[tokio::test]
async fn a_malformed_authority_is_neither_imported_nor_cross_signed() {
    let (mut kit, openssl) = (mount_now(), Openssl::default());
    generate_root(&mut kit, json!({"permitted_dns_domains": "a.test"})).await;
    let line = "req -config /dev/null -x509 -key root.key -subj /CN=other \
                -addext basicConstraints=CA:TRUE";
    let long = openssl.run(&format!("{line} -set_serial 0x{}", "11".repeat(30)), "");
    assert_refused(&mut kit, "issuers/import/cert", json!({"pem_bundle": long}), "INTEGER").await;
    // The DNS name "b" is followed by a NULL.
    let damaged = openssl.run(&format!("{line} -addext subjectAltName=DER:30058201620500"), "");
    let given = json!({ "certificate": damaged });
    assert_refused(&mut kit, "root/sign-self-issued", given, "names are malformed").await;
}
