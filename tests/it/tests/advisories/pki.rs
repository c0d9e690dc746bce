//! Advisories about the roles of the engine `pki`.

use rcgen::{CertificateParams, DnType, KeyPair, SanType};
use serde_json::{Value, json};

use super::Shared;

impl Shared {
    /// Mounts the engine with a root and the role `r`.
    async fn mount_pki(&self, path: &str, mut role: Value) {
        (role["key_type"], role["ttl"], role["require_cn"]) =
            ("ec".into(), "1h".into(), false.into());
        let root = json!({"common_name": "Root", "key_type": "ec"});
        self.root.write(&format!("sys/mounts/{path}"), &json!({"type": "pki"})).await.unwrap();
        self.root.write(&format!("{path}/root/generate/internal"), &root).await.unwrap();
        self.root.write(&format!("{path}/roles/r"), &role).await.unwrap();
    }

    async fn status_of_write(&self, token: &str, path: &str, body: Value) -> u16 {
        self.send(token, &format!("PUT /v1/{path}"), &body.to_string()).await.status
    }
}

/// CVE-2026-115369: the IP addresses of a CSR were not compared with `allowed_ip_sans_cidr`.
#[tokio::test]
async fn addresses_in_a_signing_request_are_checked() {
    let shared = Shared::get().await;
    let role = json!({"allowed_ip_sans_cidr": "10.0.0.0/8", "use_csr_common_name": false});
    shared.mount_pki("pki-addresses", role).await;
    for (address, status) in [("10.0.0.1", 200), ("11.0.0.1", 400), ("::ffff:11.0.0.1", 400)] {
        let content = CertificateParams::new(["10.0.0.2".to_owned(), address.to_owned()]).unwrap();
        let csr = content.serialize_request(&KeyPair::generate().unwrap()).unwrap();
        let body = json!({"csr": csr.pem().unwrap()});
        let got = shared.status_of_write(&shared.root_token, "pki-addresses/sign/r", body).await;
        assert_eq!(got, status, "{address}");
    }
}

/// Returns a CSR. A SAN with `@` is an email address, and one with `//` a URI.
fn csr(common_name: &str, sans: &[&str]) -> String {
    let san = |text: &&str| match text.parse() {
        Ok(address) => SanType::IpAddress(address),
        Err(_) if text.contains('@') => SanType::Rfc822Name((*text).try_into().unwrap()),
        Err(_) if text.contains("//") => SanType::URI((*text).try_into().unwrap()),
        Err(_) if text.contains(';') => SanType::OtherName((vec![1, 2, 3], (*text).into())),
        Err(_) => SanType::DnsName((*text).try_into().unwrap()),
    };

    let mut content = CertificateParams::default();
    content.subject_alt_names = sans.iter().map(san).collect();
    content.distinguished_name.push(DnType::CommonName, common_name);
    content.serialize_request(&KeyPair::generate().unwrap()).unwrap().pem().unwrap()
}

/// GHSA-6746-jjxj-w8mv: parameter constraints missed values that a request gave in another form.
#[tokio::test]
async fn parameter_constraints_see_the_names_in_a_csr() {
    let shared = Shared::get().await;
    let role = json!({"allow_any_name": true, "allowed_uri_sans": "*", "allowed_other_sans": "*"});
    shared.mount_pki("pki-names", role).await;
    let token_with = async |name: &str, mut rule: Value| {
        rule["capabilities"] = json!(["update"]);
        let policy = json!({"policy": json!({"path": {"pki-names/*": rule}}).to_string()});
        shared.root.write(&format!("sys/policies/acl/{name}"), &policy).await.unwrap();
        let created = shared.root.write("auth/token/create", &json!({"policies": [name]})).await;
        created.unwrap().json.unwrap()["auth"]["client_token"].as_str().unwrap().to_owned()
    };

    let listed = json!({"csr": [], "ttl": [], "common_name": ["shop.test"], "ip_sans": ["0::0:1"]});
    let allowing = token_with("csr-allowing", json!({"allowed_parameters": listed})).await;
    let denied = json!({
        "common_name": ["bank.test"], "alt_names": ["*bank.test"], "ip_sans": ["::ffff:a00:1"],
        "uri_sans": ["*//bank.test"], "other_sans": ["1.2.3;UTF8:bank*"],
    });
    let denying = token_with("csr-denying", json!({"denied_parameters": denied})).await;
    let nameless = json!({"allowed_parameters": {"csr": [], "ttl": []}});
    let nameless = token_with("csr-nameless", nameless).await;

    for (common_name, sans, want) in [
        ("shop.test", &["shop.test", "::1"][..], [200, 200, 200]),
        ("shop.test", &["www.shop.test"], [403, 200, 200]),
        ("bank.test", &[], [403, 403, 200]),
        ("shop.test", &["shop.test", "BANK.test"], [403, 403, 200]),
        ("shop.test", &["a@bank.test"], [403, 403, 200]),
        ("shop.test", &["::1", "10.0.0.1"], [403, 403, 200]),
        ("shop.test", &["spiffe://bank.test"], [403, 403, 200]),
        ("shop.test", &["bank;a"], [403, 403, 200]),
    ] {
        let body = json!({"csr": csr(common_name, sans), "ttl": "1h"});
        for path in ["sign/r", "issuer/default/sign/r", "sign-verbatim", "root/sign-intermediate"] {
            let path = format!("pki-names/{path}");
            for (token, want) in [&allowing, &denying, &nameless].into_iter().zip(want) {
                let got = shared.status_of_write(token, &path, body.clone()).await;
                assert_eq!(got, want, "{path} {common_name} {sans:?}");
            }
        }
    }
}

/// CVE-2022-25243: a role for a bare domain also gave certificates for its wildcard.
#[tokio::test]
async fn a_wildcard_needs_the_permission_for_subdomains() {
    let shared = Shared::get().await;
    let role = json!({"allowed_domains": "a.test", "allow_bare_domains": true});
    shared.mount_pki("pki-bare", role).await;
    for (name, status) in [("a.test", 200), ("*.a.test", 400), ("*.localhost", 400)] {
        let body = json!({"common_name": name});
        let got = shared.status_of_write(&shared.root_token, "pki-bare/issue/r", body).await;
        assert_eq!(got, status, "{name}");
    }
}

/// CVE-2026-71543: a `*` in metadata made a template of a role allow all names.
#[tokio::test]
async fn a_value_in_a_template_of_a_pki_role_is_no_pattern() {
    let shared = Shared::get().await;
    let role = json!({
        "allowed_domains": "{{identity.entity.metadata.team}}.a.test",
        "allowed_uri_sans": "spiffe://a.test/{{identity.entity.metadata.team}}",
        "allowed_domains_template": true, "allowed_uri_sans_template": true,
        "allow_bare_domains": true, "allow_glob_domains": true,
    });
    shared.mount_pki("pki-filled", role).await;
    let policy = json!({"policy": r#"path "pki-filled/issue/r" { capabilities = ["update"] }"#});
    let (token, entity) = shared.entity_with("pki-filled", policy).await;
    for (team, status) in [("web", 200), ("db", 400), ("*", 400), ("w*", 400)] {
        shared.root.write(&entity, &json!({"metadata": {"team": team}})).await.unwrap();
        for body in [json!({"alt_names": "web.a.test"}), json!({"uri_sans": "spiffe://a.test/web"})]
        {
            let got = shared.status_of_write(&token, "pki-filled/issue/r", body.clone()).await;
            assert_eq!(got, status, "{team}: {body}");
        }
    }
}
