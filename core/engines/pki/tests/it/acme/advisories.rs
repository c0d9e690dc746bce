//! Tests for the advisories about ACME. `tests/it/tests/advisories/README.md` lists them.

use engine_pki::AddressRules;
use rcgen::{CertificateParams, CustomExtension, DnType, KeyPair, SanType};
use serde_json::json;
use testkit::network::is_isolated;

use super::{
    client::{Site, assert_problem, csr, csr_with},
    web::{Web, attempt, page, redirect},
};
use crate::support::Openssl;

/// CVE-2026-105818, CVE-2026-104092
#[tokio::test]
async fn an_acme_certificate_has_only_verified_names() {
    let (mut site, key) = (Site::new().await, KeyPair::generate().unwrap());
    let client = site.account("acme/").await;
    let order = site.ready_order(&client, &["a.test"]).await;
    let with =
        |name: SanType| csr_with(&["a.test"], &key, |it| it.subject_alt_names.push(name.clone()));
    let named =
        |it: &mut CertificateParams| it.distinguished_name.push(DnType::CommonName, "admin");
    let principal = (vec![1, 3, 6, 1, 4, 1, 311, 20, 2, 3], "admin@a.test".into());
    for request in [
        csr(&["a.test", "b.test"]),
        csr(&["a.test", "*.a.test"]),
        csr(&["a.test", "127.0.0.1"]),
        csr(&["a.test."]),
        csr(&[]),
        csr_with(&["a.test"], &key, named),
        with(SanType::Rfc822Name("admin@a.test".try_into().unwrap())),
        with(SanType::URI("spiffe://a.test/admin".try_into().unwrap())),
        with(SanType::OtherName(principal)),
    ] {
        site.finalize(&client, &order, &request).await.assert_problem("badCSR", "");
    }
    let partial = site.order(&client, &["a.test", "b.test"]).await;
    let challenge = site.challenge(&client, &partial["authorizations"][0], "dns-01").await;
    site.dns.set("_acme-challenge.a.test", &client.record(&challenge));
    assert_eq!(site.start(&client, &challenge).await["status"], "valid");
    let early = site.finalize(&client, &partial, &csr(&["a.test", "b.test"])).await;
    early.assert_problem("orderNotReady", "not ready");

    let decorated = csr_with(&["a.test"], &key, |it| {
        it.distinguished_name.push(DnType::CommonName, "A.test");
        it.distinguished_name.push(DnType::OrganizationName, "admin");
        it.custom_extensions
            .push(CustomExtension::from_oid_content(&[1, 2, 3], b"\x0c\x05admin".into()));
    });
    let fields = Openssl::default().describe(&site.complete(&client, &order, &decorated).await);
    assert!(fields.contains("Subject: CN=a.test ") && !fields.contains("admin"), "{fields}");
}

/// CVE-2026-5052
#[tokio::test]
async fn an_acme_challenge_connects_to_no_local_address() {
    if !is_isolated() {
        return;
    }
    let mut site = Site::new().await;
    let (local, front) = (Web::start("127.0.0.1").await, Web::start("127.0.0.2").await);
    site.dns.set("local.test", "A 127.0.0.1");
    site.dns.set("alias.test", "CNAME local.test");
    site.dns.set("mapped.test", "AAAA ::ffff:127.0.0.1");
    site.dns.set("front.test", "A 127.0.0.2");
    let client = site.account("acme/").await;
    let publish = |proof: &str| local.serve("", page("200 OK", proof));
    for name in
        ["local.test", "alias.test", "mapped.test", "localhost", "127.0.0.1", "::ffff:127.0.0.1"]
    {
        let (result, _) = attempt(&mut site, &client, name, publish).await;
        assert_problem(&result["error"], "rejectedIdentifier", "disallowed ip range");
    }
    for (permitted, excluded) in [("127.0.0.2", ""), ("127.0.0.0/8", "127.0.0.1")] {
        let ranges = json!({"challenge_permitted_ip_ranges": permitted, "challenge_excluded_ip_ranges": excluded});
        site.configure(ranges).await;
        for target in ["local.test", "127.0.0.1", "0x7f.1", "[::ffff:127.0.0.1]"] {
            front.serve("", redirect(&format!("http://{target}/")));
            let (result, _) = attempt(&mut site, &client, "front.test", publish).await;
            assert_problem(&result["error"], "rejectedIdentifier", "disallowed ip range");
        }
    }
    assert_eq!((local.connections(), front.connections()), (0, 8));
    site.configure(json!({"challenge_excluded_ip_ranges": []})).await;
    assert_eq!(attempt(&mut site, &client, "front.test", publish).await.0["status"], "valid");
}

/// CVE-2026-5052. This test calls only the rule, which opens no connection.
#[test]
fn the_addresses_of_acme_challenges_exclude_special_networks() {
    let rules = AddressRules { permitted: Vec::new(), excluded: Vec::new() };
    let special = "0.0.0.0 0.1.2.3 127.9.9.9 169.254.1.1 224.0.0.1 255.255.255.255 :: ::1 fe80::1 \
                   ff02::1 ::ffff:169.254.1.1 64:ff9b::7f00:1";
    for (addresses, is_allowed) in
        [(special, false), ("10.0.0.1 192.0.2.1 fd00::1 2001:db8::1", true)]
    {
        for address in addresses.split(' ') {
            assert_eq!(rules.allow(address.parse().unwrap()), is_allowed, "{address}");
        }
    }
}
