//! Tests of the single checks, as the wizard calls them.

use std::{collections::BTreeMap, fs, net::TcpListener, path::Path, time::Duration};

use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, date_time_ymd};
use server::{Catalog, ProviderKind, Providers, available_providers};

use super::*;

fn catalog() -> Catalog {
    Providers::new().into_catalog().unwrap()
}

#[track_caller]
fn expect(outcome: Finding, status: Severity, text: &str) {
    assert!(outcome.severity == status && outcome.message().contains(text), "{outcome:?}");
}

#[test]
fn a_warning_does_not_become_the_remedy_of_a_failure() {
    let found = with_warnings(failure("it fails"), &["a typo; correct it".to_owned()]);
    assert_eq!(found.cause, "it fails (a typo; correct it)");
    assert_eq!(found.remedy, "");
}

#[test]
fn an_address_must_be_ours_and_free() {
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let text = taken.local_addr().unwrap().to_string();
    expect(address(&text), Severity::Problem, "another process uses");
    expect(address(" 127.0.0.1:0 "), Severity::Note, "is free");
    // Binding an address sends no packet.
    expect(address("192.0.2.1:8200"), Severity::Problem, "not an address of this machine");
    expect(address("127.0.0.1"), Severity::Problem, "the port is missing");
    expect(host("127.0.0.1"), Severity::Note, "belongs to this machine");
    expect(host("192.0.2.1"), Severity::Problem, "not an address of this machine");
}

#[test]
fn the_disk_check_creates_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let outcome = disk(&folder.path().join("new/data"));
    assert!(!outcome.is_failure(), "{outcome:?}");
    assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0);
    fs::write(folder.path().join("file"), "").unwrap();
    expect(disk(&folder.path().join("file/data")), Severity::Problem, "is not a folder");
    expect(disk(Path::new("")), Severity::Problem, "name a folder");
}

#[tokio::test]
async fn a_blocked_check_ends_at_its_time_limit() {
    let (_sender, receiver) = std::sync::mpsc::channel::<()>();
    let blocked = move |_| async move { Ok(passed(format!("{:?}", receiver.recv()))) };
    let outcome = limit::run("the HSM", Duration::from_millis(1), blocked);
    expect(outcome, Severity::Problem, "the HSM did not answer within 1ms");
}

#[test]
fn a_provider_is_checked_with_its_settings() {
    let check = |kind, name: &str, settings: &[(&str, &str)]| {
        let all = available_providers(&catalog(), None);
        let info = all.iter().find(|it| it.kind == kind && it.name == name).unwrap();
        let owned = settings.iter().map(|(key, value)| (key.to_string(), value.to_string()));
        provider(&catalog(), info, &owned.collect::<BTreeMap<_, _>>())
    };
    let seal = |key| check(ProviderKind::Seal, "static", &[("current_key_id", "a"), key]);
    let key = "ab".repeat(32);
    expect(seal(("current_key", &key)), Severity::Note, "wraps and unwraps");
    let short = seal(("current_key", "canary"));
    assert!(short.is_failure() && !short.message().contains("canary"), "{short:?}");
    expect(check(ProviderKind::Seal, "shamir", &[]), Severity::Note, "no KMS");

    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("da\"ta ${x");
    let path = ("path", path.to_str().unwrap());
    expect(check(ProviderKind::Storage, "file", &[path]), Severity::Note, path.1);
    let misspelled = check(ProviderKind::Storage, "file", &[path, ("pth", "")]);
    expect(misspelled, Severity::Problem, "\"pth\" is not known");
    assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0);
}

/// Writes `ca.pem`, and `cert.pem` and `key.pem` for the host `a.example`, valid until this year.
fn issue(folder: &Path, year: i32) -> CertificateSource {
    let mut authority = CertificateParams::default();
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    authority.distinguished_name.push(DnType::CommonName, format!("authority {year}"));
    let (ca_key, key) = (KeyPair::generate().unwrap(), KeyPair::generate().unwrap());
    fs::write(folder.join("ca.pem"), authority.self_signed(&ca_key).unwrap().pem()).unwrap();
    let mut params = CertificateParams::new(["a.example".to_owned()]).unwrap();
    params.not_after = date_time_ymd(year, 1, 1);
    let made = params.signed_by(&key, &Issuer::new(authority, ca_key)).unwrap();
    let (cert_file, key_file) = (folder.join("cert.pem"), folder.join("key.pem"));
    fs::write(&cert_file, made.pem()).unwrap();
    fs::write(&key_file, key.serialize_pem()).unwrap();
    CertificateSource::Pem { cert_file, key_file }
}

#[test]
fn a_certificate_needs_its_key_its_names_its_authority_and_validity() {
    let [ours, other] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let (source, expired) = (issue(ours.path(), 2200), issue(other.path(), 2001));
    let (ca, other_ca) = (ours.path().join("ca.pem"), other.path().join("ca.pem"));
    let (name, wrong) = (["a.example".to_owned()], ["b.example".to_owned()]);
    expect(
        certificate(&source, &name, Some(&ca)),
        Severity::Note,
        "for a.example until 2200-01-01",
    );
    expect(certificate(&source, &wrong, Some(&ca)), Severity::Problem, "only for a.example");
    expect(certificate(&source, &name, None), Severity::Problem, "give the file of its authority");
    expect(certificate(&source, &name, Some(&other_ca)), Severity::Problem, "does not lead to");
    expect(certificate(&expired, &name, Some(&other_ca)), Severity::Problem, "expired at 2001");
    fs::copy(other.path().join("key.pem"), ours.path().join("key.pem")).unwrap();
    expect(certificate(&source, &name, Some(&ca)), Severity::Problem, "does not belong");
}

#[test]
fn a_plugin_in_the_folder_can_be_checked() {
    let folder = tempfile::tempdir().unwrap();
    let component = include_bytes!("../../../../../tests/components/storage-rust-mem.wasm");
    std::fs::write(folder.path().join("storage-rust-mem.wasm"), component).unwrap();
    let offered = server::available_providers(&catalog(), Some(folder.path()));
    let plugin = offered.iter().find(|it| it.plugin_stanza.is_some()).unwrap();
    let outcome = super::provider(&catalog(), plugin, &Default::default());
    assert_eq!(outcome.severity, super::Severity::Note, "{}", outcome.message());
}
