//! Tests of the conditions of disks and certificates.

use std::{
    fs,
    path::Path,
    time::{Duration, SystemTime},
};

use testkit::authority::{AUTHORITY, Authority};
use tls::Identity;

use super::{ServedCertificate, of_space};

const DAY: Duration = Duration::from_hours(24);

#[test]
fn a_disk_is_nearly_full_before_it_is_full() {
    let code = |free, is_clustered| of_space(Path::new("/d"), free, is_clustered).map(|it| it.code);
    assert_eq!(code(1 << 30, false), None);
    assert_eq!(code(1 << 29, false).unwrap(), "disk-space");
    assert_eq!(code(0, false).unwrap(), "storage");
    assert_eq!(code(0, true).unwrap(), "disk-space");
}

#[test]
fn a_certificate_needs_its_name_its_authority_and_time() {
    let authority = Authority::default();
    authority.issue("node", "root", "/CN=node", &["subjectAltName=DNS:node"]);
    authority.issue("other", "other", "/CN=other", &[AUTHORITY]);
    let codes = |host: &str, ca: &str, is_own, now| {
        let (chain, key) =
            (authority.read("node.pem"), fs::read(authority.path("node.key")).unwrap());
        let identity = Identity::from_pem(chain.as_bytes(), &key, None).unwrap();
        let (host, ca_file) = (Some(host.to_owned()), Some(authority.path(ca)));
        let served = ServedCertificate { subject: String::new(), identity, host, ca_file, is_own };
        served.conditions(now).into_iter().map(|it| it.code).collect::<Vec<_>>()
    };
    let now = SystemTime::now();
    assert_eq!(codes("node", "root.pem", false, now), [""; 0]);
    assert_eq!(codes("node", "missing.pem", true, now), [""; 0]);
    assert_eq!(codes("moved", "root.pem", false, now), ["certificate-mismatch"]);
    assert_eq!(codes("moved", "other.pem", true, now), ["certificate", "certificate"]);
    assert_eq!(codes("node", "root.pem", false, now + 25 * DAY), ["certificate-expiry"]);
    assert_eq!(codes("node", "root.pem", false, now + 23 * DAY), [""; 0]);
}
