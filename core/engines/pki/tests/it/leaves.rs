//! Tests of `issue`, `sign` and `sign-verbatim`, and of the store of certificates.

use base64::{Engine as _, prelude::BASE64_STANDARD};
use jiff::SignedDuration;
use logical::Operation;
use rcgen::{CustomExtension, DnType, KeyPair, SanType};
use sdk::testing::Kit;
use serde_json::{Value, json};
use x509_cert::ext::pkix::{
    BasicConstraints, CertificatePolicies, ExtendedKeyUsage, KeyUsage, KeyUsages,
};

use crate::{
    requests::{alt_names, content, csr, extension, parsed, put_role, subject},
    support::{assert_refused, merged, with_root},
};

/// Returns a mount with a root and the role `r`, which allows all names.
async fn with_role(settings: Value) -> (Kit, String) {
    let (mut kit, root) = with_root().await;
    put_role(&mut kit, merged(json!({"allow_any_name": true}), settings)).await;
    (kit, root)
}

async fn issue(kit: &mut Kit, parameters: Value) -> sdk::Result<Value> {
    kit.write("issue/r", merged(json!({"common_name": "a.org"}), parameters)).await
}

async fn assert_not_issued(kit: &mut Kit, parameters: Value, text: &str) {
    assert_refused(kit, "issue/r", merged(json!({"common_name": "a.org"}), parameters), text).await;
}

async fn list(kit: &mut Kit, path: &str, paging: Value) -> Value {
    kit.send(Operation::List, path, paging).await.unwrap().data.unwrap().into()
}

fn in_hours(kit: &Kit, hours: i64) -> String {
    (kit.now + SignedDuration::from_hours(hours)).to_string()
}

#[tokio::test]
async fn a_certificate_has_the_names_of_the_request_and_the_profile_of_the_role() {
    let role = json!({
        "organization": "Shop,Shop", "country": "DE", "allowed_uri_sans": "*", "allowed_other_sans": "*",
        "allowed_user_ids": "*", "client_flag": false, "ext_key_usage": "timestamping,ServerAuth",
        "ext_key_usage_oids": "1.2.3", "basic_constraints_valid_for_non_ca": true,
        "policy_identifiers": r#"[{"oid": "1.2.4", "cps": "https://a.org/cps", "notice": "a, b"}]"#,
    });
    let (mut kit, root) = with_role(role).await;
    let request = json!({
        "common_name": "bücher.de", "alt_names": "b.org,u@b.org,b.org", "ip_sans": "::ffff:10.0.0.1",
        "uri_sans": "urn:x", "other_sans": "1.2.5;utf8:o", "user_ids": "ann",
    });
    let issued = issue(&mut kit, request).await.unwrap();
    assert_eq!(subject(&issued), "UID=ann,CN=bücher.de,O=Shop,C=DE");
    let names = "1.2.5:o DNS:b.org DNS:xn--bcher-kva.de email:u@b.org IP:[10, 0, 0, 1] URI:urn:x";
    assert_eq!(alt_names(&issued).join(" "), names);
    let usages = extension::<ExtendedKeyUsage>(&issued).unwrap().0;
    let usages: Vec<String> = usages.iter().map(ToString::to_string).collect();
    assert_eq!(usages, ["1.3.6.1.5.5.7.3.1", "1.3.6.1.5.5.7.3.8", "1.2.3"]);
    assert!(!extension::<BasicConstraints>(&issued).unwrap().ca);
    let policy = &extension::<CertificatePolicies>(&issued).unwrap().0[0];
    assert_eq!(policy.policy_identifier.to_string(), "1.2.4");
    assert_eq!(policy.policy_qualifiers.as_ref().unwrap().len(), 2);
    assert_eq!([&issued["issuing_ca"], &issued["ca_chain"]], [&json!(root), &json!([root])]);

    let issued = issue(&mut kit, json!({"exclude_cn_from_sans": true})).await.unwrap();
    assert!(alt_names(&issued).is_empty());
}

#[tokio::test]
async fn the_default_key_usages_fit_the_key() {
    use KeyUsages::{DigitalSignature, KeyAgreement, KeyEncipherment};
    for (role, usages) in [
        (json!({}), Some(DigitalSignature | KeyAgreement)),
        (json!({"key_type": "ed25519", "key_bits": 2048}), Some(DigitalSignature.into())),
        (json!({"key_usage": "keyencipherment"}), Some(KeyEncipherment.into())),
        (json!({"key_usage": []}), None),
    ] {
        let issued = issue(&mut with_role(role).await.0, json!({})).await.unwrap();
        assert_eq!(extension::<KeyUsage>(&issued).map(|usage| usage.0), usages);
    }
}

#[tokio::test]
async fn the_response_has_the_requested_format() {
    let (mut kit, root) = with_role(json!({})).await;
    let text = |issued: &Value, field: &str| issued[field].as_str().unwrap().to_owned();
    let issued = issue(&mut kit, json!({"format": "pem_bundle"})).await.unwrap();
    let (bundle, key) = (text(&issued, "certificate"), text(&issued, "private_key"));
    assert!(key.starts_with("-----BEGIN EC PRIVATE KEY") && issued["private_key_type"] == "ec");
    let stored = kit.read(&format!("cert/{}", text(&issued, "serial_number"))).await.unwrap();
    assert_eq!(bundle, [key, text(&stored, "certificate"), root].join("\n"));

    let request =
        json!({"format": "der", "private_key_format": "pkcs8", "remove_roots_from_chain": true});
    let issued = issue(&mut kit, request).await.unwrap();
    let der = |field: &str| BASE64_STANDARD.decode(text(&issued, field)).unwrap();
    let key = KeyPair::try_from(der("private_key")).unwrap();
    assert!(der("certificate").windows(65).any(|bytes| bytes == key.public_key_raw()));
    assert!(der("issuing_ca").starts_with(&[0x30]) && issued.get("ca_chain").is_none());
    assert_not_issued(&mut kit, json!({"format": "jks"}), "format").await;
}

#[tokio::test]
async fn the_role_and_the_issuer_limit_the_validity() {
    let (mut kit, _) = with_role(json!({"max_ttl": "2h", "not_before_duration": "5m"})).await;
    let now = kit.now.as_second();
    let (soon, later) = (json!({"not_after": in_hours(&kit, 1)}), in_hours(&kit, 3));
    for (request, seconds) in [
        (json!({}), 3600),
        (json!({"ttl": "90m"}), 5400),
        (json!({"ttl": "9000h"}), 7200),
        (json!({"not_after": in_hours(&kit, 2)}), 7200),
    ] {
        let issued = issue(&mut kit, request).await.unwrap();
        let validity = *parsed(&issued).tbs_certificate().validity();
        let times =
            [validity.not_before, validity.not_after].map(|it| it.to_unix_duration().as_secs());
        assert_eq!(json!(times), json!([now - 300, now + seconds]));
        assert_eq!(json!(times), json!([issued["not_before"], issued["expiration"]]));
    }
    for (request, text) in [
        (json!({"ttl": "1h", "not_after": later}), "Either ttl or not_after"),
        (json!({"not_after": in_hours(&kit, -1)}), "notAfter before notBefore"),
        (json!({"not_after": later}), "not_after exceeds the maximum TTL of 2h"),
    ] {
        assert_not_issued(&mut kit, request, text).await;
    }
    let distant = json!({"not_after": in_hours(&kit, 800_000)});
    for (role, text) in [
        (json!({}), "or set max_ttl in the role"),
        (json!({"max_ttl": "2h", "not_after_bound": "9999-01-01T00:00:00Z"}), "or raise max_ttl"),
        (json!({"max_ttl": "900000h"}), "beyond the expiration of the CA"),
    ] {
        put_role(&mut kit, merged(json!({"allow_any_name": true}), role)).await;
        assert_not_issued(&mut kit, distant.clone(), text).await;
    }
    for (bound, allows_soon) in
        [("forbid", false), ("ttl-limited", true), (&in_hours(&kit, 2), true)]
    {
        put_role(&mut kit, json!({"allow_any_name": true, "not_after_bound": bound})).await;
        assert_eq!(issue(&mut kit, soon.clone()).await.is_ok(), allows_soon, "{bound}");
        assert_not_issued(&mut kit, json!({"not_after": later}), "not_after").await;
    }
    put_role(&mut kit, json!({"allow_any_name": true, "not_after": later})).await;
    assert_eq!(issue(&mut kit, soon).await.unwrap()["expiration"], now + 10_800);
}

#[tokio::test]
async fn only_the_role_or_the_path_chooses_the_issuer() {
    let (mut kit, root) = with_role(json!({})).await;
    let second = json!({"common_name": "Second", "key_type": "ed25519", "issuer_name": "second"});
    let second = kit.write("root/generate/internal", second).await.unwrap()["certificate"].clone();
    let request = json!({"common_name": "a.org", "csr": csr(&content("a.org", Vec::new()))});
    for path in ["issue/r", "sign/r", "sign-verbatim/r", "sign-verbatim"] {
        let mut request = merged(request.clone(), json!({"issuer_ref": "second", "ttl": "1h"}));
        if path == "issue/r" {
            request.as_object_mut().unwrap().remove("csr");
        }
        assert_refused(&mut kit, path, request.clone(), &format!("issuer/REF/{path}")).await;
        let accepted = merged(request.clone(), json!({"issuer_ref": "root"}));
        assert_eq!(kit.write(path, accepted).await.unwrap()["issuing_ca"], root, "{path}");
        let issued = kit.write(&format!("issuer/second/{path}"), request).await.unwrap();
        assert_eq!(issued["issuing_ca"], second, "{path}");
    }
    put_role(&mut kit, json!({"allow_any_name": true, "issuer_ref": "second"})).await;
    assert_eq!(issue(&mut kit, json!({})).await.unwrap()["issuing_ca"], second);
    let with_role = merged(request, json!({"role": "r"}));
    for path in ["sign-verbatim", "issuer/root/sign-verbatim"] {
        assert_refused(&mut kit, path, with_role.clone(), "role must be in the path").await;
    }
}

#[tokio::test]
async fn the_max_ttl_of_a_role_replaces_that_of_the_mount() {
    for (max_ttl, seconds) in [("0", 3600), ("2h", 7200)] {
        let (mut kit, _) = with_role(json!({"max_ttl": max_ttl})).await;
        kit.mount.max_ttl = std::time::Duration::from_secs(3600);
        let issued = issue(&mut kit, json!({"ttl": "3h"})).await.unwrap();
        assert_eq!(issued["expiration"], kit.now.as_second() + seconds);
    }
}

#[tokio::test]
async fn an_expired_issuer_signs_no_leaf() {
    let (mut kit, _) = with_role(json!({})).await;
    kit.now += SignedDuration::from_hours(33 * 24);
    for behavior in ["truncate", "permit"] {
        let setting = json!({"leaf_not_after_behavior": behavior});
        kit.send(Operation::Patch, "issuer/root", setting).await.unwrap();
        assert_not_issued(&mut kit, json!({}), "the issuer has expired").await;
    }
}

#[tokio::test]
async fn a_wrong_request_stores_nothing() {
    let (mut kit, _) = with_role(json!({})).await;
    let good = csr(&content("a.org", Vec::new()));
    for (role, request, text) in [
        (json!({}), json!({}), "\"csr\" is empty"),
        (json!({}), json!({"csr": "zz"}), "csr contains no data"),
        (json!({}), json!({"csr": good.replacen("MI", "MA", 1)}), "csr"),
        (json!({}), json!({"csr": good, "cert_metadata": "eA=="}), "cert_metadata"),
        (json!({}), json!({"csr": csr(&content("", Vec::new()))}), "common_name field is required"),
        (json!({"key_type": "rsa"}), json!({"csr": good}), "role requires keys of type rsa"),
        (json!({"key_bits": 384}), json!({"csr": good}), "minimum of a 384-bit key"),
    ] {
        put_role(&mut kit, merged(json!({"allow_any_name": true}), role)).await;
        assert_refused(&mut kit, "sign/r", request, text).await;
    }
    let many = json!({"alt_names": vec!["a.org"; 1001].join(",")});
    assert_not_issued(&mut kit, many, "the limit is 1000").await;
    put_role(&mut kit, json!({"allow_any_name": true, "key_type": "any"})).await;
    assert_not_issued(&mut kit, json!({}), "only signing").await;
    let saved_on_windows = format!("\u{feff}{}", good.replace('\n', " \r\n"));
    kit.write("sign/r", json!({"csr": saved_on_windows})).await.unwrap();
}

#[tokio::test]
async fn only_sign_verbatim_copies_extensions_and_no_leaf_is_an_authority() {
    let (mut kit, _) = with_role(json!({})).await;
    let mut request = content("a.org", vec![SanType::DnsName("b.org".try_into().unwrap())]);
    request.distinguished_name.push(DnType::OrganizationName, "Shop");
    request.custom_extensions.push(CustomExtension::from_oid_content(&[1, 2, 3], vec![5, 0]));
    let has_custom = |issued: &Value| {
        let extensions = parsed(issued).tbs_certificate().extensions().unwrap().clone();
        extensions.iter().any(|extension| extension.extn_id.to_string() == "1.2.3")
    };
    let copied = kit.write("sign-verbatim/r", json!({"csr": csr(&request)})).await.unwrap();
    assert_eq!([subject(&copied), alt_names(&copied).concat()], ["O=Shop,CN=a.org", "DNS:b.org"]);
    assert!(has_custom(&copied) && extension::<ExtendedKeyUsage>(&copied).is_none());
    assert_eq!(copied["expiration"], kit.now.as_second() + 3600);

    let authority = vec![0x30, 3, 1, 1, 0xff];
    request.custom_extensions.push(CustomExtension::from_oid_content(&[2, 5, 29, 19], authority));
    let request = json!({"csr": csr(&request)});
    assert_refused(&mut kit, "sign-verbatim", request.clone(), "isCA=true").await;
    let signed = kit.write("sign/r", request).await.unwrap();
    assert_eq!([subject(&signed), alt_names(&signed).concat()], ["CN=a.org", "DNS:a.orgDNS:b.org"]);
    assert!(!has_custom(&signed) && extension::<BasicConstraints>(&signed).is_none());
}

#[tokio::test]
async fn stored_certificates_are_read_and_listed_with_names_and_expiry() {
    let (mut kit, _) = with_role(json!({})).await;
    let issued = issue(&mut kit, json!({"alt_names": "b.org"})).await.unwrap();
    let serial = issued["serial_number"].as_str().unwrap();
    let path = format!("cert/{}", serial.to_uppercase().replace(':', "-"));
    let stored = kit.read(&path).await.unwrap();
    assert_eq!(
        [&stored["certificate"], &stored["revocation_time"]],
        [&issued["certificate"], &json!(0)]
    );
    let mut file = async |path: &str| {
        let raw = kit.send(Operation::Read, path, Value::Null).await.unwrap().raw.unwrap();
        (raw.status, raw.body)
    };
    assert_eq!(file(&format!("{path}/raw/pem")).await.1, issued["certificate"].as_str().unwrap());
    assert_eq!(file(&format!("{path}/raw")).await.1[0], 0x30);
    assert_eq!(file("cert/00:11/raw").await.0, 204);
    assert_eq!(kit.read("cert/00:11").await.unwrap(), Value::Null);

    put_role(&mut kit, json!({"allow_any_name": true, "no_store": true})).await;
    issue(&mut kit, json!({})).await.unwrap();
    // The other certificate is the root.
    let all = list(&mut kit, "certs", Value::Null).await["keys"].clone();
    assert_eq!(all.as_array().unwrap().len(), 2);
    assert_eq!(list(&mut kit, "certs", json!({"limit": 1})).await["keys"], json!([all[0]]));
    let rest = list(&mut kit, "certs/detailed", json!({"after": all[0]})).await;
    assert_eq!(rest["keys"], json!([all[1]]));
    let details = list(&mut kit, "certs/detailed", Value::Null).await["key_info"][serial].clone();
    assert_eq!(details["not_after"], in_hours(&kit, 1));
    assert_eq!([&details["common_name"], &details["issuer"]], ["a.org", "CN=Test Root"]);
    assert_eq!(details["dns_names"], json!(["a.org", "b.org"]));
}

#[tokio::test]
async fn the_revocation_of_a_lease_revokes_its_certificate() {
    let (mut kit, _) = with_role(json!({"generate_lease": true})).await;
    let request = json!({"common_name": "a.org"});
    let response = kit.send(Operation::Update, "issue/r", request.clone()).await.unwrap();
    let lease = response.lease.unwrap();
    assert_eq!((lease.ttl.as_secs(), lease.renewable), (3600, false));
    kit.revoke(&lease).await.unwrap();
    let path = format!("cert/{}", response.data.unwrap()["serial_number"].as_str().unwrap());
    assert_eq!(kit.read(&path).await.unwrap()["revocation_time"], kit.now.as_second());

    put_role(&mut kit, json!({"allow_any_name": true})).await;
    assert!(kit.send(Operation::Update, "issue/r", request).await.unwrap().lease.is_none());
}
