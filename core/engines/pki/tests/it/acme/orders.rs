//! Orders, the challenge `dns-01`, certificates and their revocation.

use jiff::SignedDuration;
use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair, SerialNumber};
use serde_json::{Value, json};

use super::client::{Client, Site, assert_problem, csr, csr_with, key_pair, leaf};
use crate::support::{Openssl, text};

#[tokio::test]
async fn an_order_ends_with_a_certificate_that_openssl_accepts() {
    let (mut site, names) = (Site::new().await, ["*.a.test", "A.test", "xn--bcher-kva.test"]);
    let client = site.account("acme/").await;
    let order = site.ready_order(&client, &names).await;
    assert_eq!(order["status"], "pending");
    assert_eq!(site.fetch(&client, &order["url"]).await["status"], "ready");
    let wildcard = site.fetch(&client, &order["authorizations"][0]).await;
    assert_eq!(wildcard["identifier"], json!({"type": "dns", "value": "a.test"}));
    assert_eq!((&wildcard["wildcard"], &wildcard["status"]), (&json!(true), &json!("valid")));

    let chain = site.complete(&client, &order, &csr(&names)).await;
    assert!(chain.ends_with(&format!("-----\n{}\n", site.root)), "{chain}");
    let openssl = Openssl::default();
    openssl.verify(&chain, &[], &site.root);
    let fields = openssl.describe(&chain);
    assert!(fields.contains("DNS:*.a.test, DNS:a.test, DNS:xn--bcher-kva.test "), "{fields}");
    assert!(fields.contains("Server Authentication") && !fields.contains("Client Auth"));
    assert_eq!(site.fetch(&client, &order["url"]).await["status"], "valid");
    site.finalize(&client, &order, &csr(&names)).await.assert_problem("orderNotReady", "not ready");
    let account = site.fetch(&client, &json!(client.account)).await;
    assert_eq!(site.fetch(&client, &account["orders"]).await["orders"], json!([order["url"]]));
}

#[tokio::test]
async fn malformed_identifiers_are_refused() {
    let mut site = Site::new().await;
    let client = site.account("acme/").await;
    let long = format!("{}.test", "a".repeat(64));
    let names = [
        "",
        "*",
        "*.",
        "a.*.test",
        "a*.test",
        "*.*.test",
        "a.test.",
        ".a.test",
        "a..test",
        "a.test:81",
        "a.test/x",
        "me@a.test",
        "a b.test",
        "a.test\0",
        "bücher.test",
        "xn--a.test",
        "127.1",
        "0x7f.1",
        "2130706433",
        "[::1]",
        "*.127.0.0.1",
        "-a.test",
        &long,
    ];
    for name in names {
        site.try_order(&client, &[name]).await.assert_problem("malformed", "no DNS name");
    }
}

#[tokio::test]
async fn an_order_has_up_to_100_identifiers_of_known_types() {
    let mut site = Site::new().await;
    let client = site.account("acme/").await;
    let one = |kind: &str, value: &str| json!({"identifiers": [{"type": kind, "value": value}]});
    let dated = json!({"identifiers": [], "notAfter": "2099-01-01T00:00:00Z"});
    for (payload, kind, part) in [
        (one("dns", "127.0.0.1"), "malformed", "no DNS name"),
        (one("ip", "a.test"), "malformed", "no IP address"),
        (one("email", "me@a.test"), "unsupportedIdentifier", "dns or ip"),
        (dated, "malformed", "notAfter"),
        (json!({"identifiers": "a.test"}), "malformed", "payload"),
        (Value::Null, "malformed", "payload"),
    ] {
        site.post(&client, "new-order", payload).await.assert_problem(kind, part);
    }
    for count in [0, 101] {
        site.try_order(&client, &vec!["a.test"; count])
            .await
            .assert_problem("malformed", "1 to 100");
    }
    let names: Vec<String> = (0..100).map(|index| format!("host{index}.test")).collect();
    let order = site.order(&client, &names.iter().map(String::as_str).collect::<Vec<_>>()).await;
    assert_eq!(order["authorizations"].as_array().unwrap().len(), 100);
}

#[tokio::test]
async fn a_wildcard_needs_dns_and_an_address_needs_http() {
    let mut site = Site::new().await;
    let client = site.account("acme/").await;
    let order = site.order(&client, &["*.a.test", "127.0.0.1"]).await;
    for (index, own, other) in [(0, "dns-01", "http-01"), (1, "http-01", "dns-01")] {
        let offered =
            site.fetch(&client, &order["authorizations"][index]).await["challenges"].take();
        assert_eq!((offered.as_array().unwrap().len(), &offered[0]["type"]), (1, &json!(own)));
        let url = text(&offered[0]["url"]).replace(own, other);
        site.post(&client, &url, json!({})).await.assert_problem("malformed", "no challenge");
    }
}

#[tokio::test]
async fn only_the_record_of_this_account_fulfills_a_dns_challenge() {
    let mut site = Site::new().await;
    let client = site.account("acme/").await;
    for (is_missing, kind, part) in [(true, "dns", "no TXT"), (false, "incorrectResponse", "value")]
    {
        let order = site.order(&client, &["a.test"]).await;
        let challenge = site.challenge(&client, &order["authorizations"][0], "dns-01").await;
        let record = if is_missing { String::new() } else { Client::new("").record(&challenge) };
        site.dns.set("_acme-challenge.a.test", &record);
        assert_eq!(site.fetch(&client, &challenge["url"]).await["status"], "pending");
        assert_problem(&site.start(&client, &challenge).await["error"], kind, part);
        // A failure is final.
        site.dns.set("_acme-challenge.a.test", &client.record(&challenge));
        assert_eq!(site.start(&client, &challenge).await["status"], "invalid");
        assert_eq!(site.fetch(&client, &order["url"]).await["status"], "invalid");
        site.finalize(&client, &order, &csr(&["a.test"])).await.assert_problem("orderNotReady", "");
    }
    let order = site.order(&client, &["a.test"]).await;
    let challenge = site.challenge(&client, &order["authorizations"][0], "dns-01").await;
    site.dns.set("_acme-challenge.a.test", "CNAME delegated.test");
    site.dns.set("delegated.test", &format!("TXT other\n{}", client.record(&challenge)));
    assert_eq!(site.start(&client, &challenge).await["status"], "valid");
}

#[tokio::test]
async fn an_order_belongs_to_its_account_and_can_end_without_a_certificate() {
    let (mut site, request) = (Site::new().await, csr(&["a.test"]));
    let (client, other) = (site.account("acme/").await, site.account("acme/").await);
    let order = site.ready_order(&client, &["a.test"]).await;
    site.finalize(&other, &order, &request).await.assert_problem("malformed", "does not exist");
    let (url, end) = (text(&order["authorizations"][0]), json!({"status": "deactivated"}));
    site.post(&other, &url, end.clone()).await.assert_problem("malformed", "does not exist");
    let early = site.post(&client, &format!("{}/cert", text(&order["url"])), Value::Null).await;
    early.assert_problem("orderNotReady", "finalize");
    assert_eq!(site.post(&client, &url, end).await.ok()["status"], "deactivated");
    site.finalize(&client, &order, &request).await.assert_problem("orderNotReady", "not ready");

    let order = site.ready_order(&client, &["a.test"]).await;
    site.kit.now += SignedDuration::from_hours(24);
    assert_eq!(site.fetch(&client, &order["authorizations"][0]).await["status"], "expired");
    site.finalize(&client, &order, &request).await.assert_problem("orderNotReady", "not ready");
    assert_eq!(site.post(&client, "orders", Value::Null).await.ok()["orders"], json!([]));
}

#[tokio::test]
async fn the_orders_of_an_account_come_in_pages() {
    let mut site = Site::new().await;
    let (client, other) = (site.account("acme/").await, site.account("acme/").await);
    site.order(&other, &["a.test"]).await;
    let mut urls = Vec::new();
    for _ in 0..52 {
        urls.push(text(&site.order(&client, &["a.test"]).await["url"]));
    }
    urls.sort();
    let first = site.post(&client, "orders", Value::Null).await;
    assert_eq!(first.body["orders"], json!(urls[..50]));
    let (next, _) = first.headers["Link"].split_once(">;rel=\"next\"").unwrap();
    let last = site.post(&client, next.trim_start_matches('<'), Value::Null).await;
    assert_eq!(last.body["orders"], json!(urls[50..]));
    assert!(!last.headers["Link"].contains("\"next\""), "{last:?}");
    site.post(&client, "orders/x", Value::Null).await.assert_problem("malformed", "page");
}

#[tokio::test]
async fn a_bad_signing_request_leaves_the_order_ready() {
    let (mut site, names) = (Site::new().await, ["a.test"]);
    let client = site.account("acme/").await;
    let order = site.ready_order(&client, &names).await;
    let authority =
        |it: &mut CertificateParams| it.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    for (request, kind, part) in [
        (csr_with(&names, &key_pair(&client), |_| ()), "badCSR", "account key"),
        (csr_with(&names, &KeyPair::generate().unwrap(), authority), "badCSR", "CA certificates"),
        ("AAAA".to_owned(), "badCSR", "could not be parsed"),
        ("-----BEGIN".to_owned() + " x", "malformed", "base64url"),
    ] {
        site.finalize(&client, &order, &request).await.assert_problem(kind, part);
    }
    site.complete(&client, &order, &csr(&names)).await;
}

#[tokio::test]
async fn only_the_account_or_the_key_of_a_certificate_revokes_it() {
    let (mut site, openssl) = (Site::new().await, Openssl::default());
    let (client, other) = (site.account("acme/").await, site.account("acme/").await);
    let (holder, stranger) = (Client::new("acme/"), Client::new("acme/"));
    for revoker in [&client, &holder] {
        let order = site.ready_order(&client, &["a.test"]).await;
        let request = csr_with(&["a.test"], &key_pair(&holder), |_| ());
        let chain = site.complete(&client, &order, &request).await;
        let payload = json!({"certificate": leaf(&chain)});
        for wrong in [&other, &stranger] {
            let answer = site.post(wrong, "revoke-cert", payload.clone()).await;
            answer.assert_problem("unauthorized", "sign the request");
        }
        let serial = openssl.run("x509 -in in.pem -noout -serial", &chain);
        let serial = serial.trim().trim_start_matches("serial=");
        let mut copy = CertificateParams::default();
        copy.serial_number = Some(SerialNumber::from(hex::decode(serial).unwrap()));
        let copy =
            json!({"certificate": leaf(&copy.self_signed(&key_pair(&stranger)).unwrap().pem())});
        site.post(&stranger, "revoke-cert", copy).await.assert_problem("malformed", "not stored");
        let reasoned = json!({"certificate": leaf(&chain), "reason": 1});
        site.post(revoker, "revoke-cert", reasoned)
            .await
            .assert_problem("badRevocationReason", "0");

        let revoked = site.post(revoker, "revoke-cert", payload.clone()).await;
        assert_eq!((revoked.status, revoked.body), (200, json!("")));
        site.post(revoker, "revoke-cert", payload)
            .await
            .assert_problem("alreadyRevoked", "already");
        let crl = text(&site.kit.read("cert/crl").await.unwrap()["certificate"]);
        assert!(openssl.run("crl -in in.pem -noout -text", &crl).contains(serial));
    }
}
