//! Revocation lists, by value and by URL.

use jiff::SignedDuration;
use logical::Operation;
use serde_json::{Value, json};
use testkit::authority::{AUTHORITY, Publisher};

use crate::support::{Mount, assert_fails};

const REVOKED: &str = "a CRL revokes";

impl Mount {
    fn crl(&self, issuer: &str, revoked: &[&str]) -> String {
        let serials: Vec<_> = revoked.iter().map(|name| self.ca.serial(name)).collect();
        self.ca.record(issuer, &[], &serials);
        self.ca.crl(issuer, true)
    }

    /// Publishes a file, and lets the time pass after which the mount downloads it.
    async fn publish(&mut self, publisher: &Publisher, file: Option<String>) {
        publisher.answer(move |_| file.clone().map(String::into_bytes));
        self.kit.now += SignedDuration::from_hours(1);
        self.kit.work().await.unwrap();
    }
}

#[tokio::test]
async fn a_list_revokes_the_clients_and_authorities_of_its_issuer() {
    let mut mount = Mount::new();
    mount.role("a", &["root"], json!({})).await;
    mount.role("b", &["middle"], json!({})).await;
    mount.role("c", &["ada"], json!({})).await;
    mount.role("d", &["bob", "middle"], json!({})).await;
    let token = mount.login(&["ada"]).await.unwrap();
    let saved = format!("\u{feff}{}", mount.crl("root", &["ada"]).replace('\n', "\r\n"));
    mount.kit.write("crls/Root", json!({ "crl": saved })).await.unwrap();
    assert_fails(mount.kit.renew_login("login", &token).await, REVOKED);
    assert_fails(mount.login(&["ada"]).await, REVOKED);
    // Bob has the same serial number from another issuer.
    mount.login(&["bob", "middle"]).await.unwrap();
    assert_eq!(
        mount.kit.read("crls/root").await.unwrap(),
        json!({"cdp": null, "serials": {"4096": {}}})
    );
    mount.kit.write("crls/root", json!({"crl": mount.crl("root", &["middle"])})).await.unwrap();
    assert_fails(mount.login(&["bob", "middle"]).await, REVOKED);
    mount.login(&["ada"]).await.unwrap();
    let listed = mount.kit.send(Operation::List, "crls", Value::Null).await.unwrap();
    assert_eq!(listed.data.unwrap()["keys"], json!(["root"]));
    mount.kit.send(Operation::Delete, "crls/ROOT", Value::Null).await.unwrap();
    mount.login(&["bob"]).await.unwrap();
    assert_fails(mount.kit.read("crls/root").await, "no such CRL root");
}

#[tokio::test]
async fn a_large_list_is_stored_in_small_parts() {
    let mut mount = Mount::new();
    mount.role("r", &["root"], json!({})).await;
    let serials: Vec<_> = (0x1000..0x6000).map(|serial| format!("{serial:04X}")).collect();
    mount.ca.record("root", &[], &serials);
    mount.kit.write("crls/big", json!({"crl": mount.ca.crl("root", false)})).await.unwrap();
    assert_fails(mount.login(&["ada"]).await, REVOKED);
    mount.login(&["bob", "middle"]).await.unwrap();
    assert!(mount.kit.storage.entries().values().all(|value| value.len() < 32 << 10));
    let shown = mount.kit.read("crls/big").await.unwrap();
    assert_eq!(shown["serials"].as_object().unwrap().len(), serials.len());
    mount.kit.write("crls/big", json!({"crl": mount.crl("root", &[])})).await.unwrap();
    mount.login(&["ada"]).await.unwrap();
    assert_eq!(mount.kit.storage.keys().iter().filter(|it| it.starts_with("revoked/")).count(), 1);
}

#[tokio::test]
async fn a_list_with_a_url_is_refreshed_only_by_its_issuer() {
    let (mut mount, publisher) = (Mount::new(), Publisher::default());
    mount.role("r", &["root"], json!({})).await;
    let source = json!({"url": publisher.url()});
    assert_fails(mount.kit.write("crls/r", source.clone()).await, "answers with 500");
    let first = mount.crl("root", &[]);
    let der = tls::pem_contents(first.as_bytes(), "X509 CRL").unwrap().pop();
    publisher.answer(move |_| der.clone());
    mount.kit.write("crls/r", source).await.unwrap();
    assert_eq!(mount.kit.read("crls/r").await.unwrap()["cdp"]["url"], publisher.url());
    mount.kit.work().await.unwrap();
    mount.login(&["ada"]).await.unwrap();
    assert_eq!(publisher.requests(), 2);
    mount.publish(&publisher, Some(mount.crl("root", &["ada"]))).await;
    assert_fails(mount.login(&["ada"]).await, REVOKED);
    mount.ca.issue("false", "false", "/CN=root", &[AUTHORITY]);
    let (forged, foreign) = (mount.crl("false", &[]), mount.crl("middle", &[]));
    mount.crl("root", &[]);
    let line = "ca -config ca.cnf -gencrl -crldays 7 -md sha256 -cert root.pem -keyfile root.key";
    let older = String::from_utf8(mount.ca.openssl(line, &["-crl_lastupdate", "200101000000Z"]));
    for file in [None, Some("<html>".to_owned()), Some(forged), Some(foreign), older.ok()] {
        let before = publisher.requests();
        mount.publish(&publisher, file).await;
        assert!(publisher.requests() > before);
        assert_fails(mount.login(&["ada"]).await, REVOKED);
    }
    mount.publish(&publisher, Some(mount.crl("root", &[]))).await;
    mount.login(&["ada"]).await.unwrap();
}

#[tokio::test]
async fn the_issuer_after_a_trusted_client_certificate_verifies_downloads() {
    let (mut mount, publisher) = (Mount::new(), Publisher::default());
    mount.role("r", &["ada", "root"], json!({})).await;
    mount.publish(&publisher, Some(mount.crl("root", &["ada"]))).await;
    mount.kit.write("crls/r", json!({"url": publisher.url()})).await.unwrap();
    mount.ca.issue("false", "false", "/CN=root", &[AUTHORITY]);
    mount.publish(&publisher, Some(mount.crl("false", &[]))).await;
    assert_fails(mount.login(&["ada"]).await, REVOKED);
}

#[tokio::test]
async fn a_list_from_the_future_blocks_no_later_one() {
    let (mut mount, publisher) = (Mount::new(), Publisher::default());
    mount.role("r", &["root"], json!({})).await;
    mount.crl("root", &[]);
    let line = "ca -config ca.cnf -gencrl -crldays 7 -md sha256 -cert root.pem -keyfile root.key";
    let future = String::from_utf8(mount.ca.openssl(line, &["-crl_lastupdate", "490101000000Z"]));
    mount.publish(&publisher, future.ok()).await;
    mount.kit.write("crls/r", json!({"url": publisher.url()})).await.unwrap();
    mount.publish(&publisher, Some(mount.crl("root", &["ada"]))).await;
    assert_fails(mount.login(&["ada"]).await, REVOKED);
}

#[tokio::test]
async fn wrong_lists_are_not_stored() {
    let mut mount = Mount::new();
    let crl = mount.crl("root", &["ada"]);
    for (given, text) in [
        (json!({}), "one of 'crl' or 'url'"),
        (json!({"crl": "x"}), "give one block"),
        (json!({"crl": crl.repeat(2)}), "give one block"),
        (json!({"crl": mount.ca.pem(&["root"]).replace("CERTIFICATE", "X509 CRL")}), "damaged"),
        (json!({"url": "file:///crl"}), "url needs a URL"),
    ] {
        assert_fails(mount.kit.write("crls/r", given).await, text);
    }
    assert!(mount.kit.storage.keys().is_empty());
}

#[tokio::test]
async fn an_imported_list_applies_to_all_issuers_until_its_next_download() {
    let (mut mount, publisher) = (Mount::new(), Publisher::default());
    mount.role("r", &["root"], json!({})).await;
    let download = auth_cert::import::Download { url: publisher.url().into(), next_update: None };
    let serials = ["4096"].into_iter();
    auth_cert::import::crl(&mount.kit.storage, "r", serials, Some(download)).await.unwrap();
    assert_fails(mount.login(&["ada"]).await, REVOKED);
    assert_fails(mount.login(&["bob", "middle"]).await, REVOKED);
    mount.publish(&publisher, Some(mount.crl("root", &["ada"]))).await;
    assert_fails(mount.login(&["ada"]).await, REVOKED);
    mount.login(&["bob", "middle"]).await.unwrap();
}

#[tokio::test]
async fn a_list_revokes_a_certificate_that_spells_its_issuer_differently() {
    let mut mount = Mount::new();
    mount.ca.issue("team", "root", "/CN=a team", &[AUTHORITY]);
    let line = "req -x509 -key team.key -nodes -keyout twin.key -out twin.pem";
    mount.ca.openssl(line, &["-subj", "/CN=A  Team"]);
    mount.ca.issue("cy", "twin", "/CN=cy", &[]);
    mount.role("r", &["team"], json!({})).await;
    mount.login(&["cy"]).await.unwrap();
    mount.ca.issue("di", "team", "/CN=di", &[]);
    mount.role("r", &["twin"], json!({})).await;
    mount.login(&["di"]).await.unwrap();
    let publisher = Publisher::default();
    mount.ca.issue("false", "false", "/CN=a team", &[AUTHORITY]);
    mount.publish(&publisher, Some(mount.crl("false", &[]))).await;
    let forged = mount.kit.write("crls/team", json!({"url": publisher.url()})).await;
    assert_fails(forged, "not signed by the trusted authority");
    mount.role("r", &["root"], json!({})).await;
    mount.login(&["cy", "team"]).await.unwrap();
    mount.kit.write("crls/team", json!({"crl": mount.crl("team", &["cy"])})).await.unwrap();
    assert_fails(mount.login(&["cy", "team"]).await, REVOKED);
}
