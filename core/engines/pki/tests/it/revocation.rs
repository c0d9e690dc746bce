//! Tests of revocation, and the helpers of the tests of CRLs, OCSP and tidy. OpenSSL is the judge.

mod lists;
mod ocsp;
mod tidy;

use std::process::Command;

use jiff::SignedDuration;
use logical::Operation;
use sdk::{Code, Result, testing::Kit};
use serde_json::{Value, json};
use x509_cert::{
    crl::{CertificateList, TbsCertList},
    der::Decode,
};

/// Returns a mount with the issuer `root` and the role `any`, and the root in PEM.
async fn prepared() -> (Kit, String) {
    let (mut kit, root) = crate::support::with_root().await;
    let role = json!({ "allow_any_name": true, "key_type": "ec", "ttl": "1h" });
    kit.write("roles/any", role).await.unwrap();
    (kit, root)
}

fn text(data: &Value, field: &str) -> String {
    data[field].as_str().unwrap_or_else(|| panic!("no {field} in {data}")).to_owned()
}

fn pass(kit: &mut Kit, hours: i64) {
    kit.now += SignedDuration::from_hours(hours);
}

/// Issues a certificate that is valid for an hour.
async fn issue(kit: &mut Kit, issuer: &str) -> Value {
    let path = format!("issuer/{issuer}/issue/any");
    kit.write(&path, json!({ "common_name": "web.example.com" })).await.unwrap()
}

async fn revoke(kit: &mut Kit, issued: &Value) -> Result<Value> {
    kit.write("revoke", json!({ "serial_number": issued["serial_number"] })).await
}

async fn issue_revoked(kit: &mut Kit, issuer: &str) -> Value {
    let issued = issue(kit, issuer).await;
    revoke(kit, &issued).await.unwrap();
    issued
}

/// Generates another root. `settings` replace the defaults.
async fn add_root(kit: &mut Kit, name: &str, settings: Value) -> Value {
    let names = json!({ "common_name": name, "issuer_name": name });
    crate::support::generate_root(kit, crate::support::merged(names, settings)).await
}

/// Returns the parameter `certificate` with a cross-signed root, which keeps its serial number.
async fn cross_sign(kit: &mut Kit, issuer: &str, root: &Value) -> Value {
    let path = format!("issuer/{issuer}/sign-self-issued");
    let signed = kit.write(&path, json!({ "certificate": root["certificate"] })).await.unwrap();
    json!({ "certificate": signed["certificate"] })
}

/// Imports an issuer, and returns its ID.
async fn import(kit: &mut Kit, pem: &Value) -> String {
    let imported = kit.write("issuers/import/cert", json!({ "pem_bundle": pem })).await.unwrap();
    crate::support::text(&imported["imported_issuers"][0])
}

/// Returns the status and the body of a response that is not JSON.
async fn raw(kit: &mut Kit, path: &str) -> (u16, Vec<u8>) {
    let raw = kit.send(Operation::Read, path, Value::Null).await.unwrap().raw.unwrap();
    (raw.status, raw.body.to_vec())
}

async fn crl(kit: &mut Kit, path: &str) -> TbsCertList {
    let list: CertificateList = CertificateList::from_der(&raw(kit, path).await.1).unwrap();
    list.tbs_cert_list
}

fn serials(list: &TbsCertList) -> Vec<String> {
    let entries = list.revoked_certificates.iter().flatten();
    entries.map(|entry| entry.serial_number.to_string().to_lowercase()).collect()
}

async fn listed(kit: &mut Kit, issuer: &str) -> Vec<String> {
    serials(&crl(kit, &format!("issuer/{issuer}/crl/der")).await)
}

fn serials_of<const N: usize>(issued: [&Value; N]) -> Vec<String> {
    let mut serials = issued.map(|it| text(it, "serial_number"));
    serials.sort();
    serials.into()
}

async fn keys(kit: &mut Kit, path: &str, paging: Value) -> Vec<String> {
    let data = kit.send(Operation::List, path, paging).await.unwrap().data.unwrap_or_default();
    data.get("keys").map(|it| serde_json::from_value(it.clone()).unwrap()).unwrap_or_default()
}

#[track_caller]
fn assert_refused(result: Result<Value>, part: &str) {
    let error = result.unwrap_err();
    assert_eq!(error.code, Code::InvalidRequest, "{}", error.with_cause());
    assert!(error.public.contains(part), "{}", error.public);
}

/// A folder in which `openssl` runs, also with commands that fail.
struct OpenSsl(testkit::authority::Authority);

impl OpenSsl {
    fn new() -> Self {
        Self(Default::default())
    }

    fn put(&self, name: &str, content: impl AsRef<[u8]>) {
        std::fs::write(self.0.path(name), content).unwrap();
    }

    fn get(&self, name: &str) -> Vec<u8> {
        std::fs::read(self.0.path(name)).unwrap()
    }

    /// Returns the standard output and the standard error.
    fn run(&self, arguments: &str) -> String {
        let mut command = Command::new("openssl");
        let output = command.args(arguments.split(' ')).current_dir(self.0.path("")).output();
        let output = output.unwrap();
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
    }
}

#[tokio::test]
async fn a_revocation_is_recorded_once_in_any_spelling() {
    let (mut kit, _) = prepared().await;
    let issued = issue(&mut kit, "root").await;
    let (serial, first) =
        (text(&issued, "serial_number"), revoke(&mut kit, &issued).await.unwrap());
    assert_eq!(first["revocation_time"], kit.now.as_second());
    assert_eq!(first["state"], "revoked");
    pass(&mut kit, 2);
    let other = format!(" {}\r\n", serial.to_uppercase().replace(':', "-"));
    assert_eq!(kit.write("revoke", json!({ "serial_number": other })).await.unwrap(), first);
    let pem = format!("\u{feff}{}", text(&issued, "certificate").replace('\n', "\r\n"));
    assert_eq!(kit.write("revoke", json!({ "certificate": pem })).await.unwrap(), first);
    let stored = kit.read(&format!("cert/{serial}")).await.unwrap();
    assert_eq!(stored["revocation_time_rfc3339"], first["revocation_time_rfc3339"]);
    assert_eq!(listed(&mut kit, "root").await, [serial]);
}

#[tokio::test]
async fn revoked_certificates_are_listed_in_pages() {
    let (mut kit, _) = prepared().await;
    let (one, two) = (issue_revoked(&mut kit, "root").await, issue_revoked(&mut kit, "root").await);
    let all = serials_of([&one, &two]);
    assert_eq!(keys(&mut kit, "certs/revoked", Value::Null).await, all);
    assert_eq!(keys(&mut kit, "certs/revoked", json!({ "limit": 1 })).await, all[..1]);
    assert_eq!(keys(&mut kit, "certs/revoked", json!({ "after": all[0] })).await, all[1..]);
}

#[tokio::test]
async fn bad_revocations_are_refused_and_store_nothing() {
    let (mut kit, root) = prepared().await;
    // This root has the same name, but another key.
    let foreign = issue(&mut prepared().await.0, "root").await;
    let before = kit.storage.entries();
    for (parameters, part) in [
        (json!({}), "must be provided"),
        (json!({ "serial_number": "01", "certificate": root }), "not both"),
        (json!({ "serial_number": "00:11" }), "certificate with serial 00:11 not found."),
        (json!({ "serial_number": "../issuers" }), "not found"),
        (json!({ "certificate": "web.pem" }), "certificate"),
        (json!({ "certificate": foreign["certificate"] }), "unable to verify signature"),
        (json!({ "certificate": root }), "to its own CRL is not allowed"),
    ] {
        assert_refused(kit.write("revoke", parameters).await, part);
    }
    assert_eq!(kit.storage.entries(), before);
}

#[tokio::test]
async fn only_the_holder_of_the_key_revokes_with_it() {
    let (mut kit, _) = prepared().await;
    let (own, other) = (issue(&mut kit, "root").await, issue(&mut kit, "root").await);
    let with = |key: &Value| json!({ "serial_number": own["serial_number"], "private_key": key });
    let path = "revoke-with-key";
    assert_refused(kit.write(path, with(&other["private_key"])).await, "does not match");
    for key in [&Value::Null, &json!(""), &own["certificate"]] {
        assert_refused(kit.write(path, with(key)).await, "private_key");
    }
    assert!(listed(&mut kit, "root").await.is_empty());
    kit.write(path, with(&own["private_key"])).await.unwrap();
    assert_eq!(listed(&mut kit, "root").await, serials_of([&own]));
}

#[tokio::test]
async fn a_certificate_that_is_not_stored_is_revoked_by_its_content() {
    let (mut kit, _) = prepared().await;
    kit.send(Operation::Patch, "roles/any", json!({ "no_store": true })).await.unwrap();
    let issued = issue(&mut kit, "root").await;
    assert_refused(revoke(&mut kit, &issued).await, "not found");
    kit.write("revoke", json!({ "certificate": issued["certificate"] })).await.unwrap();
    assert_eq!(listed(&mut kit, "root").await, serials_of([&issued]));
    let stored = kit.read(&format!("cert/{}", text(&issued, "serial_number"))).await.unwrap();
    assert_eq!(stored["revocation_time"], kit.now.as_second());
}

#[tokio::test]
async fn an_expired_certificate_is_revoked_only_if_the_mount_allows_it() {
    let (mut kit, _) = prepared().await;
    let issued = issue(&mut kit, "root").await;
    pass(&mut kit, 1);
    assert_eq!(revoke(&mut kit, &issued).await.unwrap(), Value::Null);
    assert!(listed(&mut kit, "root").await.is_empty());
    kit.write("config/crl", json!({ "allow_expired_cert_revocation": true })).await.unwrap();
    revoke(&mut kit, &issued).await.unwrap();
    assert_eq!(listed(&mut kit, "root").await, serials_of([&issued]));
}

#[tokio::test]
async fn a_revoked_issuer_stays_on_the_crl_of_its_parent() {
    let (mut kit, _) = prepared().await;
    let name = json!({ "common_name": "Team", "key_type": "ec" });
    let request = kit.write("intermediate/generate/internal", name).await.unwrap();
    let request = json!({ "csr": request["csr"], "common_name": "Team", "ttl": "24h" });
    let signed = kit.write("root/sign-intermediate", request).await.unwrap();
    let certificate = json!({ "certificate": signed["certificate"] });
    let imported = kit.write("intermediate/set-signed", certificate).await.unwrap();
    let team = imported["imported_issuers"][0].as_str().unwrap();
    let leaf = issue(&mut kit, team).await;

    let revoked = kit.write(&format!("issuer/{team}/revoke"), Value::Null).await.unwrap();
    assert_eq!(revoked["revoked"], true);
    assert_eq!(listed(&mut kit, "root").await, serials_of([&signed]));
    let another = json!({ "common_name": "web.example.com" });
    assert_refused(kit.write(&format!("issuer/{team}/issue/any"), another).await, "revoked");
    revoke(&mut kit, &leaf).await.unwrap();
    assert_eq!(listed(&mut kit, team).await, serials_of([&leaf]));

    kit.send(Operation::Delete, &format!("issuer/{team}"), Value::Null).await.unwrap();
    let root = kit.send(Operation::Update, "issuer/root/revoke", Value::Null).await.unwrap();
    assert_eq!(root.warnings.body().len(), 2, "{:?}", root.warnings.body());
    assert_eq!(listed(&mut kit, "root").await, serials_of([&signed]));
    assert_eq!(keys(&mut kit, "certs/revoked", Value::Null).await.len(), 3);
}

#[tokio::test]
async fn a_revoked_issuer_is_still_revoked_after_another_import() {
    let (mut kit, root) = prepared().await;
    let revoked = kit.write("issuer/root/revoke", Value::Null).await.unwrap();
    kit.send(Operation::Delete, "issuer/root", Value::Null).await.unwrap();
    pass(&mut kit, 1);
    let id = import(&mut kit, &json!(root)).await;
    let issuer = kit.read(&format!("issuer/{id}")).await.unwrap();
    assert_eq!(issuer["revocation_time"], revoked["revocation_time"]);
    let name = json!({ "common_name": "web.example.com" });
    assert_refused(kit.write(&format!("issuer/{id}/issue/any"), name).await, "revoked");
}

#[tokio::test]
async fn a_cross_signed_root_is_revoked_apart_from_the_root_with_its_serial_number() {
    for as_issuer in [false, true] {
        let (mut kit, _) = prepared().await;
        let other = add_root(&mut kit, "other", json!({})).await;
        let crossed = cross_sign(&mut kit, "root", &other).await;
        if as_issuer {
            let id = import(&mut kit, &crossed["certificate"]).await;
            kit.write("issuer/other/revoke", Value::Null).await.unwrap();
            kit.write(&format!("issuer/{id}/revoke"), Value::Null).await.unwrap();
        } else {
            kit.write("revoke", crossed).await.unwrap();
            issue(&mut kit, "other").await;
        }
        assert_eq!(listed(&mut kit, "root").await, serials_of([&other]));
        let shown = kit.read(&format!("cert/{}", text(&other, "serial_number"))).await.unwrap();
        assert_eq!(shown["certificate"], other["certificate"]);
        assert_eq!(shown["revocation_time"] != 0, as_issuer);
    }
}

#[tokio::test]
async fn a_revocation_changes_three_small_entries_however_many_exist() {
    let (mut kit, _) = prepared().await;
    kit.write("config/crl", json!({ "max_crl_entries": 19 })).await.unwrap();
    for number in 1..=20 {
        let target = json!({ "serial_number": issue(&mut kit, "root").await["serial_number"] });
        let before = kit.storage.entries();
        let response = kit.send(Operation::Update, "revoke", target).await.unwrap();
        assert_eq!(response.warnings.body().len(), usize::from(number == 20));
        let after = kit.storage.entries();
        let changed: Vec<_> = after.iter().filter(|it| before.get(it.0) != Some(it.1)).collect();
        assert_eq!(changed.len(), 3);
        assert!(changed.iter().all(|(key, value)| key.starts_with("local/") && value.len() < 1200));
        assert_eq!(listed(&mut kit, "root").await.len(), number);
    }
}
