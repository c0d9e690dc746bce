//! Tests of CRLs: their content, their numbers and times, delta CRLs, and CRLs from the client.

use base64::{Engine as _, prelude::BASE64_STANDARD};
use jiff::fmt::rfc2822::DateTimePrinter;
use sdk::testing::request;

use super::*;

const CRL_NUMBER: &str = "2.5.29.20";
const DELTA_BASE: &str = "2.5.29.27";

fn number(list: &TbsCertList, oid: &str) -> u64 {
    let extensions = list.crl_extensions.as_ref().unwrap();
    let extension = extensions.iter().find(|it| it.extn_id.to_string() == oid).unwrap();
    u64::from_der(extension.extn_value.as_bytes()).unwrap()
}

/// Returns the hours for which a CRL is still valid.
fn hours_left(kit: &Kit, list: &TbsCertList) -> i64 {
    assert!(list.this_update.to_unix_duration().as_secs().cast_signed() <= kit.now.as_second());
    let end = list.next_update.unwrap().to_unix_duration().as_secs().cast_signed();
    (end - kit.now.as_second()) / 3600
}

/// Returns what OpenSSL says about a certificate, given CRLs in PEM.
fn verify(kit: &Kit, issued: &Value, crls: &[u8], options: &str) -> String {
    let openssl = OpenSsl::new();
    openssl.put("root.pem", text(issued, "issuing_ca"));
    openssl.put("leaf.pem", text(issued, "certificate"));
    openssl.put("crls.pem", crls);
    let time = kit.now.as_second();
    openssl.run(&format!(
        "verify -attime {time} -CAfile root.pem -CRLfile crls.pem {options} leaf.pem"
    ))
}

#[tokio::test]
async fn openssl_rejects_exactly_the_revoked_certificates_for_each_kind_of_key() {
    let (mut kit, _) = prepared().await;
    add_root(&mut kit, "p521", json!({ "key_bits": 521 })).await;
    add_root(&mut kit, "ed", json!({ "key_type": "ed25519" })).await;
    add_root(&mut kit, "pss", json!({ "key_type": "rsa", "key_bits": 2048 })).await;
    let algorithm = json!({ "revocation_signature_algorithm": "SHA384WithRSAPSS" });
    kit.send(Operation::Patch, "issuer/pss", algorithm).await.unwrap();
    for issuer in ["root", "p521", "ed", "pss"] {
        let (good, bad) = (issue(&mut kit, issuer).await, issue_revoked(&mut kit, issuer).await);
        let (_, pem) = raw(&mut kit, &format!("issuer/{issuer}/crl/pem")).await;
        assert_eq!(verify(&kit, &good, &pem, "-crl_check"), "leaf.pem: OK\n", "{issuer}");
        assert!(verify(&kit, &bad, &pem, "-crl_check").contains("certificate revoked"), "{issuer}");
        assert_eq!(listed(&mut kit, issuer).await, serials_of([&bad]));
    }
    let pss = crl(&mut kit, "issuer/pss/crl/der").await;
    assert_eq!(pss.signature.oid.to_string(), "1.2.840.113549.1.1.10");
}

#[tokio::test]
async fn all_paths_return_the_same_crl() {
    let mut empty = crate::support::mount();
    assert_eq!(raw(&mut empty, "crl").await, (204, Vec::new()));
    assert_refused(empty.read("issuer/none/crl").await, "none");
    let (mut kit, _) = prepared().await;
    issue_revoked(&mut kit, "root").await;
    for (delta, name) in [("", "crl"), ("/delta", "delta-crl")] {
        let der = raw(&mut kit, &format!("crl{delta}")).await.1;
        assert_eq!(raw(&mut kit, &format!("issuer/root/crl{delta}/der")).await.1, der);
        let pem = keypair::pem::encode("X509 CRL", &der);
        assert_eq!(raw(&mut kit, &format!("crl{delta}/pem")).await.1, pem.trim_end().as_bytes());
        assert_eq!(raw(&mut kit, &format!("issuer/root/crl{delta}/pem")).await.1, pem.as_bytes());
        assert_eq!(kit.read(&format!("issuer/default/crl{delta}")).await.unwrap()["crl"], pem);
        assert_eq!(kit.read(&format!("cert/{name}")).await.unwrap()["certificate"], pem.trim_end());
    }
}

#[tokio::test]
async fn issuers_share_a_crl_only_with_the_same_name_and_key() {
    let (mut kit, root) = prepared().await;
    let key = kit.read("issuer/root").await.unwrap()["key_id"].clone();
    let twin = json!({ "common_name": "Test Root", "issuer_name": "delta", "key_ref": key });
    kit.write("issuers/generate/root/existing", twin).await.unwrap();
    add_root(&mut kit, "rotated", json!({ "common_name": "Test Root" })).await;
    let (one, two) = (issue_revoked(&mut kit, "root").await, issue(&mut kit, "delta").await);
    let usage = json!({ "usage": "read-only" });
    kit.send(Operation::Patch, "issuer/root", usage).await.unwrap();
    assert_eq!(listed(&mut kit, "root").await, serials_of([&one]));
    assert_eq!(listed(&mut kit, "delta").await, serials_of([&one]));
    assert!(listed(&mut kit, "rotated").await.is_empty());

    // The second revocation happens while the mount lacks the issuer.
    for name in ["root", "delta"] {
        kit.send(Operation::Delete, &format!("issuer/{name}"), Value::Null).await.unwrap();
    }
    revoke(&mut kit, &two).await.unwrap();
    let imported = kit.write("issuers/import/cert", json!({ "pem_bundle": root })).await.unwrap();
    let id = imported["imported_issuers"][0].as_str().unwrap();
    assert_eq!(listed(&mut kit, id).await, serials_of([&one, &two]));
}

#[tokio::test]
async fn a_crl_never_expires_and_its_number_grows_with_each_change() {
    let (mut kit, _) = prepared().await;
    let mut last = crl(&mut kit, "crl").await;
    for step in 0..60 {
        match step % 6 {
            0 => drop(issue_revoked(&mut kit, "root").await),
            1 => drop(kit.read("crl/rotate").await.unwrap()),
            2 => {
                let expiry = ["48h", "500h", "72h"][step / 6 % 3];
                kit.write("config/crl", json!({ "expiry": expiry })).await.unwrap();
            }
            _ => pass(&mut kit, 17),
        }
        let list = crl(&mut kit, "crl").await;
        assert!(hours_left(&kit, &list) >= 24);
        let has_grown = number(&list, CRL_NUMBER) > number(&last, CRL_NUMBER);
        assert!(has_grown || step % 6 > 2 && list == last, "step {step}");
        // Another node has the same storage, but nothing in its memory.
        let mut other = crate::support::mount();
        (other.storage, other.now) = (kit.storage.fork(), kit.now);
        assert_eq!(crl(&mut other, "crl").await, list);
        last = list;
    }
}

#[tokio::test]
async fn a_delta_crl_completes_an_older_crl() {
    let (mut kit, _) = prepared().await;
    let urls = json!({ "delta_crl_distribution_points": ["http://127.0.0.1/v1/pki/crl/delta"] });
    kit.write("config/urls", urls).await.unwrap();
    kit.write("config/crl", json!({ "auto_rebuild": true, "enable_delta": true })).await.unwrap();
    issue_revoked(&mut kit, "root").await;
    kit.read("crl/rotate").await.unwrap();
    let (base, old) = (crl(&mut kit, "crl").await, raw(&mut kit, "issuer/root/crl/pem").await.1);
    let new = issue_revoked(&mut kit, "root").await;
    kit.read("crl/rotate-delta").await.unwrap();
    kit.work().await.unwrap();
    let delta = crl(&mut kit, "crl/delta").await;
    assert_eq!(serials(&delta), serials_of([&new]));
    assert_eq!(number(&delta, DELTA_BASE), number(&base, CRL_NUMBER));
    let options = "-crl_check -use_deltas -extended_crl";
    assert_eq!(verify(&kit, &new, &old, options), "leaf.pem: OK\n");
    let both = [old, raw(&mut kit, "issuer/root/crl/delta/pem").await.1].concat();
    assert!(verify(&kit, &new, &both, options).contains("certificate revoked"));

    pass(&mut kit, 60);
    kit.work().await.unwrap();
    assert!(serials(&crl(&mut kit, "crl/delta").await).is_empty());
    assert_eq!(listed(&mut kit, "root").await.len(), 2);
}

#[tokio::test]
async fn a_disabled_crl_is_empty_but_forgets_nothing() {
    let (mut kit, _) = prepared().await;
    let before = issue_revoked(&mut kit, "root").await;
    kit.write("config/crl", json!({ "disable": true })).await.unwrap();
    let during = issue_revoked(&mut kit, "root").await;
    assert!(listed(&mut kit, "root").await.is_empty());
    kit.write("config/crl", json!({ "disable": false })).await.unwrap();
    assert_eq!(listed(&mut kit, "root").await, serials_of([&before, &during]));
}

#[tokio::test]
async fn a_read_during_a_change_of_the_settings_leaves_no_outdated_crl() {
    use logical::View as _;
    let (mut kit, _) = prepared().await;
    let issued = issue_revoked(&mut kit, "root").await;
    kit.write("config/crl", json!({ "disable": true })).await.unwrap();
    let old = kit.storage.entries()["config/crl"].clone();
    kit.write("config/crl", json!({ "disable": false })).await.unwrap();
    let committed = kit.storage.fork();
    // This read sees the old settings with the new journal.
    kit.storage.put("config/crl", old).unwrap();
    assert!(listed(&mut kit, "root").await.is_empty());
    kit.storage = committed;
    assert_eq!(listed(&mut kit, "root").await, serials_of([&issued]));
}

#[tokio::test]
async fn bad_settings_of_crls_are_refused() {
    let (mut kit, _) = prepared().await;
    let before = kit.read("config/crl").await.unwrap();
    for (settings, part) in [
        (json!({ "expiry": "soon" }), "expiry"),
        (json!({ "expiry": 0 }), "expiry"),
        (json!({ "expiry": "2000000h" }), "expiry"),
        (json!({ "ocsp_expiry": "-1h" }), "ocsp_expiry"),
        (json!({ "auto_rebuild": true, "expiry": "12h" }), "auto_rebuild_grace_period"),
        (json!({ "enable_delta": true }), "auto_rebuild"),
        (json!({ "unified_crl": true }), "unified_crl"),
        (json!({ "cross_cluster_revocation": true }), "cross_cluster_revocation"),
    ] {
        assert_refused(kit.write("config/crl", settings).await, part);
    }
    assert_eq!(kit.read("config/crl").await.unwrap(), before);
}

#[tokio::test]
async fn a_client_gets_304_only_for_the_crl_that_it_has() {
    let (mut kit, _) = prepared().await;
    add_root(&mut kit, "next", json!({})).await;
    let status = async |kit: &mut Kit, since: jiff::Timestamp| {
        let mut read = request(Operation::Read, "crl", Value::Null);
        let since = DateTimePrinter::new().timestamp_to_rfc9110_string(&since).unwrap();
        read.headers.push(("if-modified-since".to_owned(), since));
        kit.handle(&read).await.unwrap().raw.unwrap().status
    };
    for change in 0..2 {
        // A client may have read the old CRL after the start of a change, but before its commit.
        kit.now += SignedDuration::from_mins(5);
        let since = kit.now;
        assert_eq!(status(&mut kit, since).await, 200);
        kit.now += SignedDuration::from_secs(1);
        let since = kit.now;
        assert_eq!(status(&mut kit, since).await, 304);
        match change {
            0 => issue_revoked(&mut kit, "root").await,
            _ => kit.write("config/issuers", json!({ "default": "next" })).await.unwrap(),
        };
        assert_eq!(status(&mut kit, since).await, 200);
    }
}

#[tokio::test]
async fn the_crls_of_two_clusters_are_combined() {
    let (mut kit, _) = prepared().await;
    let mut secondary = crate::support::mount();
    (secondary.storage, secondary.now) = (kit.storage.fork(), kit.now);
    let one = issue_revoked(&mut kit, "root").await;
    let two = issue_revoked(&mut secondary, "root").await;
    let pem = async |kit: &mut Kit| kit.read("issuer/root/crl").await.unwrap()["crl"].clone();
    let (own, other) = (pem(&mut kit).await, pem(&mut secondary).await);
    let path = "issuer/root/resign-crls";
    let all = json!({ "crls": [own, other, own], "crl_number": 7, "format": "der" });
    let der = BASE64_STANDARD.decode(text(&kit.write(path, all).await.unwrap(), "crl")).unwrap();
    let list: CertificateList = CertificateList::from_der(&der).unwrap();
    assert_eq!(serials(&list.tbs_cert_list), serials_of([&one, &two]));
    assert_eq!(number(&list.tbs_cert_list, CRL_NUMBER), 7);

    let foreign = pem(&mut prepared().await.0).await;
    for (parameters, part) in [
        (json!({ "crls": [own, foreign] }), "index: 1 was not signed by requested issuer"),
        (json!({ "crls": [one["certificate"]] }), "X509 CRL"),
        (json!({ "crl_number": -1 }), "crl_number"),
        (json!({ "next_update": 0 }), "next_update"),
        (json!({ "format": "text" }), "format"),
    ] {
        assert_refused(kit.write(path, parameters).await, part);
    }
}

#[tokio::test]
async fn a_crl_is_signed_with_the_entries_of_the_client() {
    let (mut kit, _) = prepared().await;
    let issued = issue(&mut kit, "root").await;
    let entry =
        |serial: &str, time: Value| json!({ "serial_number": serial, "revocation_time": time });
    let mut first = entry(&text(&issued, "serial_number"), json!("2020-02-03T04:05:06Z"));
    first["extensions"] = json!([{ "id": "2.5.29.21", "critical": "false", "value": "CgEB" }]);
    let entries = json!([first, entry(&"ff".repeat(20), json!(1_600_000_000))]);
    let path = "issuer/root/sign-revocation-list";
    let signed = kit.write(path, json!({ "crl_number": 3, "revoked_certs": entries })).await;
    let pem = text(&signed.unwrap(), "crl");
    assert!(verify(&kit, &issued, pem.as_bytes(), "-crl_check").contains("certificate revoked"));
    let openssl = OpenSsl::new();
    openssl.put("crl.pem", pem);
    let shown = openssl.run("crl -in crl.pem -noout -text");
    for part in ["Key Compromise", "Feb  3 04:05:06 2020", "Sep 13 12:26:40 2020"] {
        assert!(shown.contains(part), "{shown}");
    }
    let single = kit.write(path, json!({ "revoked_certs": first })).await;
    let pem = text(&single.unwrap(), "crl");
    assert!(verify(&kit, &issued, pem.as_bytes(), "-crl_check").contains("certificate revoked"));
    for (parameters, part) in [
        (
            json!({ "revoked_certs": [entry("01", json!(1)), entry("00:01", json!(2))] }),
            "duplicate",
        ),
        (json!({ "revoked_certs": [entry("xy", json!(1))] }), "serial_number"),
        (json!({ "revoked_certs": [entry(&"ff".repeat(21), json!(1))] }), "20 bytes"),
        (json!({ "revoked_certs": [entry("01", json!(-1))] }), "revocation_time"),
        (json!({ "revoked_certs": [{ "serial_number": "01" }] }), "revocation_time"),
        (json!({ "extensions": [{ "id": CRL_NUMBER, "value": "AgEB" }] }), "reserved"),
    ] {
        assert_refused(kit.write(path, parameters).await, part);
    }
}

#[tokio::test]
async fn a_clock_that_was_ahead_leaves_no_crl_in_the_future() {
    for (ahead, changes_settings) in [(1, false), (240, false), (240, true)] {
        let (mut kit, _) = prepared().await;
        let order = json!({ "common_name": "web.example.com", "ttl": "600h" });
        let role = json!({ "allow_any_name": true, "key_type": "ec", "ttl": 0 });
        kit.write("roles/any", role).await.unwrap();
        let issued = kit.write("issue/any", order).await.unwrap();
        pass(&mut kit, ahead);
        revoke(&mut kit, &issued).await.unwrap();
        if changes_settings {
            kit.write("config/crl", json!({ "expiry": "48h" })).await.unwrap();
        }
        crl(&mut kit, "crl").await;
        pass(&mut kit, -ahead);
        for _ in 0..3 {
            let list = crl(&mut kit, "crl").await;
            assert!(hours_left(&kit, &list) > 0);
            assert_eq!(serials(&list).len(), 1);
            pass(&mut kit, 72);
        }
    }
}
